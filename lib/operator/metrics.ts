/**
 * Prometheus metrics, through the optional peer dependency prom-client. Values are read from the
 * status at each scrape; only events are counted as they occur.
 */

import type { ServerResponse } from 'node:http'
import type { Registry } from 'prom-client'
import { errorCodes } from '../api/errors.js'
import type {
  ResyncReason,
  ReunionOutcome,
  SwitchoverOutcome,
  TakeoverEvent,
} from '../api/events.js'
import { problemKinds } from '../api/problems.js'
import type { Usage } from '../api/service-status.js'
import { callMetrics } from './call-metrics.js'
import type { Entry, EventLog } from './event-log.js'
import type { MemberStatus } from './status.js'
import { tableMetrics } from './table-metrics.js'
import { resourcesOf } from './text/service.js'

type Client = typeof import('prom-client')
/** `read` returns one value, one per value of `label`, or undefined to omit the metric. */
type Metric = readonly [
  name: string,
  help: string,
  read: (status: MemberStatus) => number | undefined | Values,
  label?: string,
]
type Values = readonly (readonly [labelValue: string, value: number])[]

const roles = ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped'] as const
const modes = ['solo', 'paired', 'waiting'] as const
const storageStates = ['empty', 'recovering', 'unusable', 'ok', 'failing'] as const

const gauges: readonly Metric[] = [
  ['role', '1 for the current role, otherwise 0', ({ role }) => oneOf(roles, role), 'role'],
  [
    'mode',
    '1 for the current mode of a primary, otherwise 0',
    ({ mode }) => oneOf(modes, mode),
    'mode',
  ],
  [
    'takeover_ready',
    'Whether this member considers the pair ready for a takeover',
    ({ readiness }) => Number(readiness.isReady),
  ],
  [
    'problem',
    'Whether this member has a problem of this kind',
    ({ member, problems = [] }) =>
      problemKinds.map((kind) => [
        kind,
        Number(problems.some((each) => each.kind === kind && each.member === member)),
      ]),
    'kind',
  ],
  [
    'state_lost',
    'Whether the pair started with empty state although an earlier history is known',
    ({ stateLost }) => Number(stateLost !== undefined),
  ],
  ['epoch', 'Current epoch', ({ epoch }) => epoch],
  ['frame_number', 'Last frame processed in this history', ({ counts }) => counts.frameNo],
  [
    'unacknowledged_frames',
    'Frames that the standby has not acknowledged',
    ({ counts }) => counts.unacknowledged,
  ],
  [
    'unacknowledged_seconds',
    'Time since the last acknowledgement while frames are unacknowledged',
    ({ counts }) => counts.unacknowledgedMs / 1_000,
  ],
  ['lag_frames', 'Frames received but not yet processed', ({ counts }) => counts.lag],
  [
    'lag_seconds',
    'Pair time spanned by the unprocessed frames',
    ({ counts }) => counts.lagMs / 1_000,
  ],
  [
    'pending_outputs',
    'Outputs queued for delivery or being delivered',
    ({ counts }) => counts.pending,
  ],
  [
    'begun_outputs',
    'Unconfirmed deliveries, which would be in doubt if this member failed now',
    ({ counts }) => counts.begun,
  ],
  [
    'queue_used_ratio',
    'Queue usage as a share of its limit',
    ({ queues }) => queues.map(({ name, used, most }) => [name, used / most]),
    'queue',
  ],
  [
    'peer_silence_seconds',
    'Time since the last heartbeat from the peer',
    ({ peer }) => peer && peer.silentMs / 1_000,
  ],
  [
    'peer_vouch_age_seconds',
    'Length of the current event loop stall of the peer',
    ({ peer }) => peer && peer.vouchAgeMs / 1_000,
  ],
  ['link_up', 'Whether the data link is up', ({ isLinked }) => Number(isLinked)],
  [
    'link_round_trip_seconds',
    'Median heartbeat round trip over about the last minute',
    ({ links }) => links.map(({ roundTripMs }, link) => [`${link}`, roundTripMs.p50 / 1_000]),
    'link',
  ],
  [
    'link_jitter_seconds',
    '99th percentile of heartbeat jitter over about the last minute',
    ({ links }) => links.map(({ jitterMs }, link) => [`${link}`, jitterMs.p99 / 1_000]),
    'link',
  ],
  [
    'link_lost_ratio',
    'Share of heartbeats lost over about the last minute',
    ({ links }) =>
      links.map(({ lost, heard }, link) => [`${link}`, lost / Math.max(1, lost + heard)]),
    'link',
  ],
  [
    'arbiter_reachable',
    'Whether the arbiter is reachable; absent without one',
    ({ arbiter }) => arbiter && Number(arbiter.isReachable),
  ],
  [
    'certificate_expiry_timestamp_seconds',
    'When the certificate of this member expires; absent without one',
    ({ certificate }) => certificate && certificate.validUntil / 1_000,
  ],
  [
    'record_failing',
    'Whether the record cannot be written; absent without a folder',
    ({ record }) => record && Number(record.isFailing),
  ],
  [
    'storage_state',
    '1 for the current state of the storage, otherwise 0',
    ({ storage }) => storage && oneOf(storageStates, storage.state),
    'state',
  ],
  [
    'storage_durable_frame_number',
    'Last frame of this history that is on the disk',
    ({ storage }) => storage?.durableFrameNo,
  ],
  [
    'storage_unwritten_frames',
    'Frames that this member has and its disk does not',
    ({ storage }) => storage?.unwrittenFrames,
  ],
  ['storage_bytes', 'Size of the snapshot and the logs', ({ storage }) => storage?.diskBytes],
  [
    'storage_recovered_ratio',
    'Share of the snapshot and the logs that is read; absent except during a recovery',
    ({ storage }) =>
      storage?.recovery && storage.recovery.bytes / Math.max(1, storage.recovery.totalBytes),
  ],
  [
    'storage_loss',
    'Whether this member began a new history because the last inputs may be lost',
    ({ storage }) => storage && Number(storage.loss !== undefined),
  ],
  [
    'tail_quota_ratio',
    'The share of its quota that the log tail at the witness uses, as the primary sees it',
    ({ storage }) =>
      storage?.secondCopy?.at &&
      storage.secondCopy.tailBytes / Math.max(1, storage.secondCopy.quotaBytes),
  ],
  [
    'archive_lag_seconds',
    'Age of the oldest committed frame that the archive lacks',
    ({ storage }) => storage?.archive && storage.archive.lagMs / 1_000,
  ],
  [
    'archive_gaps',
    'Spans of time that the archive cannot restore',
    ({ storage }) => storage?.archive?.gaps,
  ],
  [
    'resource_used',
    'Use of memory and timers, and the longest stall',
    resourceOf('used'),
    'resource',
  ],
  ['resource_limit', 'Limit of memory, timers and stalls', resourceOf('limit'), 'resource'],
  ['service_used', 'Use of a bounded resource of the service', usageOf('used'), 'resource'],
  ['service_limit', 'Limit of a bounded resource of the service', usageOf('limit'), 'resource'],
  [
    'service_live_lag_seconds',
    'How long the oldest due live query has waited for its run',
    ({ service }) => service?.liveLagMs && service.liveLagMs / 1_000,
  ],
  [
    'service_subscriptions',
    'Subscriptions and watches that read from this member',
    ({ service }) => service?.subscriptions,
  ],
  [
    'service_certificate_expiry_timestamp_seconds',
    'When the certificate for clients expires; absent without one',
    ({ service }) => service?.certificate && service.certificate.validUntil / 1_000,
  ],
]

/** Counters that the member keeps itself. */
const counters: readonly Metric[] = [
  [
    'storage_compactions_total',
    'Snapshots that have replaced a log',
    ({ storage }) => storage?.compactions,
  ],
  [
    'outputs_suppressed_total',
    'Outputs not sent because the peer had sent them',
    ({ counts }) => counts.suppressed,
  ],
  [
    'outputs_repeated_total',
    'Outputs sent again although they may have been delivered',
    ({ counts }) => counts.repeated,
  ],
  [
    'orphaned_frames_total',
    'Frames discarded with a superseded state',
    ({ orphanedFrames }) => orphanedFrames,
  ],
  [
    'refused_total',
    'Refused heartbeats, connections and data links',
    ({ refused }) => Object.entries(refused),
    'what',
  ],
  [
    'service_events_delivered_total',
    'Events sent, counted once for each subscription',
    ({ service }) => service?.eventsDelivered,
  ],
  [
    'service_shed_calls_total',
    'Calls that were refused or dropped under load',
    ({ service }) => service?.shed && Object.entries(service.shed),
    'reason',
  ],
  [
    'service_refused_total',
    'Connections and HTTP requests that were refused before they became calls',
    ({ service }) => service && Object.entries(service.refused),
    'reason',
  ],
]

/** Counters of events, by event type. `label` is also the event field that gives its value. */
const eventCounters: Readonly<
  Record<string, readonly [name: string, help: string, label: string]>
> = {
  takeover: ['takeovers_total', 'Takeovers by this member', 'verdict'],
  switchover: ['switchovers_total', 'Switchovers requested of this member', 'outcome'],
  resync: ['resyncs_total', 'Times that the standby lost sync', 'reason'],
  reunion: ['reunions_total', 'Split-brain resolutions', 'outcome'],
  fault: ['faults_total', 'Fault events', 'code'],
}

/** Every series starts at 0, so that `increase()` in an alert detects the first event. */
const initialCounts: Readonly<Record<string, Readonly<Record<string, 0>>>> = {
  takeover: { 'process-gone': 0, unreachable: 0, hung: 0, renounced: 0 } satisfies Record<
    TakeoverEvent['verdict'],
    0
  >,
  switchover: {
    done: 0,
    refused: 0,
    timeout: 0,
    unknown: 0,
    'not-possible': 0,
    cancelled: 0,
    'standby-lost': 0,
    closed: 0,
  } satisfies Record<SwitchoverOutcome, 0>,
  resync: {
    divergence: 0,
    gap: 0,
    lag: 0,
    overflow: 0,
    state: 0,
    protocol: 0,
    asked: 0,
    dropped: 0,
    refused: 0,
  } satisfies Record<ResyncReason, 0>,
  reunion: { 'goes-on': 0, yields: 0, halts: 0 } satisfies Record<ReunionOutcome, 0>,
  fault: Object.fromEntries(Object.keys(errorCodes).map((code) => [code, 0])),
}

export class Metrics {
  readonly #status: () => MemberStatus
  /** By event, then by label. */
  readonly #counts = new Map<string, Map<string, number>>()
  /** Loaded at once: by the first scrape there may be no free descriptor. */
  readonly #client = import('prom-client').catch(() => undefined)
  #registry: Registry | undefined
  /** Taken once per scrape, because its cost grows with a service's commands. */
  #scraped: MemberStatus | undefined

  constructor(eventLog: EventLog, status: () => MemberStatus) {
    this.#status = status
    for (const [type, labels] of Object.entries(initialCounts)) {
      this.#counts.set(type, new Map(Object.entries(labels)))
    }
    eventLog.follow((entry) => this.#count(entry))
  }

  async respond(response: ServerResponse): Promise<void> {
    this.#registry ??= await this.#createRegistry()
    if (this.#registry === undefined) {
      const text = 'metrics need the package prom-client; run: npm install prom-client\n'
      return void response.writeHead(501, { 'content-type': 'text/plain' }).end(text)
    }
    this.#scraped = this.#status()
    const text =
      (await this.#registry.metrics()) + callMetrics(this.#scraped) + tableMetrics(this.#scraped)
    const headers = { 'content-type': this.#registry.contentType, 'cache-control': 'no-store' }
    response.writeHead(200, headers).end(text)
  }

  #count(entry: Entry): void {
    const label = eventCounters[entry.type]?.[2]
    const counts = this.#counts.get(entry.type)
    if (label === undefined || counts === undefined) return
    const value = entry.type === 'fault' ? errorCodeOf(entry['error']) : String(entry[label])
    counts.set(value, (counts.get(value) ?? 0) + 1)
  }

  async #createRegistry(): Promise<Registry | undefined> {
    const client = await this.#client
    if (client === undefined) return undefined
    const registry = new client.Registry()
    const { pair, member } = this.#status()
    registry.setDefaultLabels({ pair, member })
    for (const metric of gauges) this.#register(client, registry, 'Gauge', metric)
    for (const metric of counters) this.#register(client, registry, 'Counter', metric)
    for (const [type, [name, help, label]] of Object.entries(eventCounters)) {
      const values = () => [...(this.#counts.get(type) ?? [])]
      this.#register(client, registry, 'Counter', [name, help, values, label])
    }
    return registry
  }

  /** Each scrape resets the metric, so that series without a current value disappear. */
  #register(
    client: Client,
    registry: Registry,
    kind: 'Gauge' | 'Counter',
    [name, help, read, label]: Metric,
  ): void {
    const values = (): readonly (readonly [Record<string, string>, number])[] => {
      const value = this.#scraped && read(this.#scraped)
      if (value === undefined) return []
      if (typeof value === 'number') return [[{}, value]]
      return value.map(([key, each]) => [label === undefined ? {} : { [label]: key }, each])
    }
    const labelNames = label === undefined ? [] : [label]
    const options = { name: `hotpair_${name}`, help, labelNames, registers: [registry] }
    if (kind === 'Gauge') {
      new client.Gauge({
        ...options,
        collect() {
          this.reset()
          // `reset` leaves an unlabelled gauge at 0, which would misreport an unknown value.
          if (label === undefined) this.remove()
          for (const [labels, value] of values()) this.set(labels, value)
        },
      })
    } else {
      new client.Counter({
        ...options,
        collect() {
          this.reset()
          // Unlike these, `storage_compactions_total` is 0 without its source.
          if (label === undefined && name.startsWith('service_')) this.remove()
          for (const [labels, value] of values()) this.inc(labels, value)
        },
      })
    }
  }
}

function resourceOf(field: keyof Usage): Metric[2] {
  return ({ resources }) =>
    resources && Object.entries(resources).map(([name, usage]) => [name, usage[field]])
}

function usageOf(field: keyof Usage): Metric[2] {
  return ({ service }) =>
    service && resourcesOf(service).map(([name, usage]) => [name, usage[field]])
}

function errorCodeOf(error: unknown): string {
  const hasCode = typeof error === 'object' && error !== null && 'code' in error
  return hasCode ? String(error.code) : 'none'
}

function oneOf<Name extends string>(names: readonly Name[], current: Name | undefined): Values {
  return names.map((name) => [name, Number(name === current)])
}
