/**
 * The status model as Prometheus reads it, by its maintained client, which is an optional peer of
 * this package: without it `/metrics` says what to install.
 *
 * Names and units follow the conventions of Prometheus: seconds, bytes, ratios, `_total` for what
 * only grows. Everything is read when it is asked for; only events are counted as they come.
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
import type { Entry, EventLog } from './event-log.js'
import type { MemberStatus } from './status.js'

type Client = typeof import('prom-client')
/** One metric that is read: its name, what it means, its value or values, and what these are by. */
type Reading = readonly [
  name: string,
  help: string,
  of: (sight: MemberStatus) => number | undefined | Values,
  label?: string,
]
type Values = readonly (readonly [by: string, value: number])[]

const roles = ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped'] as const
const modes = ['solo', 'paired', 'waiting'] as const

const gauges: readonly Reading[] = [
  ['role', 'Role of this member: 1 for the one it has', ({ role }) => oneOf(roles, role), 'role'],
  ['mode', 'Mode of a primary: 1 for the one it has', ({ mode }) => oneOf(modes, mode), 'mode'],
  [
    'takeover_ready',
    'Whether the standby could take over now, as this member can tell',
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
  ['epoch', 'Number of the reign that this member rules or follows', ({ epoch }) => epoch],
  ['frame_number', 'Last frame processed, in this history', ({ counts }) => counts.frameNo],
  [
    'unacknowledged_frames',
    'Frames that the standby has not acknowledged',
    ({ counts }) => counts.unacknowledged,
  ],
  [
    'unacknowledged_seconds',
    'Time since the standby has acknowledged anything, while something waits for it',
    ({ counts }) => counts.unacknowledgedMs / 1_000,
  ],
  ['lag_frames', 'Frames held and not processed', ({ counts }) => counts.lag],
  ['lag_seconds', 'Pair time that these frames span', ({ counts }) => counts.lagMs / 1_000],
  ['pending_outputs', 'Outputs in line for delivery', ({ counts }) => counts.pending],
  [
    'begun_outputs',
    'Outputs begun and not confirmed: in doubt if this member died now',
    ({ counts }) => counts.begun,
  ],
  [
    'queue_used_ratio',
    'How much of a bound is used',
    ({ queues }) => queues.map(({ name, used, most }) => [name, used / most]),
    'queue',
  ],
  [
    'peer_silence_seconds',
    'Time since the newest beat of the other member',
    ({ peer }) => peer && peer.silentMs / 1_000,
  ],
  [
    'peer_vouch_age_seconds',
    'Time for which the event loop of the other member has not come round',
    ({ peer }) => peer && peer.vouchAgeMs / 1_000,
  ],
  ['link_up', 'Whether the data link is up', ({ isLinked }) => Number(isLinked)],
  [
    'link_round_trip_seconds',
    'Median round trip of the beats in about the last minute',
    ({ links }) => links.map(({ roundTripMs }, at) => [`${at}`, roundTripMs.p50 / 1_000]),
    'link',
  ],
  [
    'link_jitter_seconds',
    'How far 99 of 100 beats were from their interval in about the last minute, at most',
    ({ links }) => links.map(({ jitterMs }, at) => [`${at}`, jitterMs.p99 / 1_000]),
    'link',
  ],
  [
    'link_lost_ratio',
    'Share of the beats that were lost in about the last minute',
    ({ links }) => links.map(({ lost, heard }, at) => [`${at}`, lost / Math.max(1, lost + heard)]),
    'link',
  ],
  [
    'arbiter_reachable',
    'Whether the arbiter answers; absent without one',
    ({ arbiter }) => arbiter && Number(arbiter.isReachable),
  ],
  [
    'certificate_expiry_timestamp_seconds',
    'When the certificate of this member ends; absent without one',
    ({ certificate }) => certificate && certificate.validUntil / 1_000,
  ],
  [
    'record_failing',
    'Whether the record cannot be written; absent without a folder',
    ({ record }) => record && Number(record.isFailing),
  ],
]

/** What only grows, as the member itself counts it. */
const totals: readonly Reading[] = [
  [
    'outputs_suppressed_total',
    'Outputs that the other member has sent',
    (s) => s.counts.suppressed,
  ],
  [
    'outputs_repeated_total',
    'Outputs begun again that may have been sent',
    (s) => s.counts.repeated,
  ],
  ['orphaned_frames_total', 'Frames lost with a state that gave way', (s) => s.orphanedFrames],
  [
    'refused_total',
    'What was turned away: beats, connections, links',
    ({ refused }) => Object.entries(refused),
    'what',
  ],
]

/** Events by what distinguishes them. */
const counted: Readonly<Record<string, readonly [name: string, help: string, label: string]>> = {
  takeover: ['takeovers_total', 'Takeovers by this member', 'verdict'],
  switchover: ['switchovers_total', 'Switchovers asked of this member', 'outcome'],
  resync: ['resyncs_total', 'Standbys that have lost step', 'reason'],
  reunion: ['reunions_total', 'Meetings with another member that ruled too', 'outcome'],
  fault: ['faults_total', 'Faults that were told', 'code'],
}

/** These stand there with 0 from the start: the first one is an increase, which alerts look for. */
const awaited: Readonly<Record<string, Readonly<Record<string, 0>>>> = {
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
  readonly #sight: () => MemberStatus
  /** By event, then by label. */
  readonly #counts = new Map<string, Map<string, number>>()
  /** Loaded at once: by the first scrape there may be no free descriptor. */
  readonly #client = import('prom-client').catch(() => undefined)
  #registry: Registry | undefined

  constructor(eventLog: EventLog, sight: () => MemberStatus) {
    this.#sight = sight
    for (const [type, labels] of Object.entries(awaited)) {
      this.#counts.set(type, new Map(Object.entries(labels)))
    }
    eventLog.follow((entry) => this.#count(entry))
  }

  async answer(response: ServerResponse): Promise<void> {
    this.#registry ??= await this.#open()
    if (this.#registry === undefined) {
      const text = 'metrics need the package prom-client: npm install prom-client\n'
      return void response.writeHead(501, { 'content-type': 'text/plain' }).end(text)
    }
    const text = await this.#registry.metrics()
    const headers = { 'content-type': this.#registry.contentType, 'cache-control': 'no-store' }
    response.writeHead(200, headers).end(text)
  }

  #count(entry: Entry): void {
    const label = counted[entry.type]?.[2]
    const counts = this.#counts.get(entry.type)
    if (label === undefined || counts === undefined) return
    const value = entry.type === 'fault' ? codeIn(entry['error']) : String(entry[label])
    counts.set(value, (counts.get(value) ?? 0) + 1)
  }

  async #open(): Promise<Registry | undefined> {
    const client = await this.#client
    if (client === undefined) return undefined
    const registry = new client.Registry()
    const { pair, member } = this.#sight()
    registry.setDefaultLabels({ pair, member })
    for (const reading of gauges) this.#read(client, registry, 'Gauge', reading)
    for (const reading of totals) this.#read(client, registry, 'Counter', reading)
    for (const [type, [name, help, label]] of Object.entries(counted)) {
      const values = () => [...(this.#counts.get(type) ?? [])]
      this.#read(client, registry, 'Counter', [name, help, values, label])
    }
    return registry
  }

  /** Set anew each time it is asked for: what is gone meanwhile is not shown any more. */
  #read(
    client: Client,
    registry: Registry,
    kind: 'Gauge' | 'Counter',
    [name, help, of, label]: Reading,
  ): void {
    const values = (): readonly (readonly [Record<string, string>, number])[] => {
      const value = of(this.#sight())
      if (value === undefined) return []
      if (typeof value === 'number') return [[{}, value]]
      return value.map(([by, one]) => [label === undefined ? {} : { [label]: by }, one])
    }
    const labelNames = label === undefined ? [] : [label]
    const options = { name: `hotpair_${name}`, help, labelNames, registers: [registry] }
    if (kind === 'Gauge') {
      new client.Gauge({
        ...options,
        collect() {
          this.reset()
          // Without a label it would stand there as 0, which says something else than 'unknown'.
          if (label === undefined) this.remove()
          for (const [labels, value] of values()) this.set(labels, value)
        },
      })
    } else {
      new client.Counter({
        ...options,
        collect() {
          this.reset()
          for (const [labels, value] of values()) this.inc(labels, value)
        },
      })
    }
  }
}

/** Of an error as it stands in the chronicle. */
function codeIn(error: unknown): string {
  const hasCode = typeof error === 'object' && error !== null && 'code' in error
  return hasCode ? String(error.code) : 'none'
}

function oneOf<Name extends string>(names: readonly Name[], present: Name | undefined): Values {
  return names.map((name) => [name, Number(name === present)])
}
