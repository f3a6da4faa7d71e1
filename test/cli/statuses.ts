/** The statuses of a healthy pair, as its members report them over HTTP. */

import type { MemberStatus, PairStatus, UnreachableStatus } from '#lib/operator/status.js'
import { pairHealthOf } from '#lib/operator/status.js'
import { epochOf, frameNo } from '#lib/util/branded.js'

/** A Sunday at a quarter past three. */
export const night: number = Date.UTC(2026, 11, 20, 3, 15)

const counts: MemberStatus['counts'] = {
  frameNo: 1_204_331,
  whole: 1_204_331,
  committed: 1_204_331,
  unacknowledged: 0,
  unacknowledgedMs: 0,
  lag: 0,
  lagMs: 0,
  comparedAt: 1_204_000,
  waiting: 0,
  waitingBytes: 0,
  unacknowledgedBytes: 0,
  heldBytes: 0,
  outboxBytes: 0,
  pending: 0,
  begun: 0,
  unsent: 0,
  suppressed: 0,
  repeated: 0,
}

const span = { p50: 0.16, p99: 0.25, max: 0.3 }
const link = { sent: 600, heard: 600, lost: 0, late: 0, roundTripMs: span, jitterMs: span }

/** Member a has been primary for five minutes. */
export const primary: MemberStatus = {
  version: 1,
  hotpair: '0.2.0',
  pair: 'line-4',
  member: 'a',
  at: night,
  role: 'primary',
  mode: 'paired',
  phase: undefined,
  epoch: 7,
  history: '0123456789abcdef0123456789abcdef',
  incarnation: '00000000000000a1',
  since: night - 300_000,
  cause: 'takeover',
  verdict: 'hung',
  readiness: { isReady: true, because: 'member b is in sync in epoch 7' },
  peer: { role: 'standby', epoch: 7, condition: 'alive', silentMs: 42, vouchAgeMs: 0 },
  isLinked: true,
  roundTripMs: 0.16,
  links: [link],
  counts,
  queues: [{ name: 'outbox', used: 0, most: 1_000_000 }],
  unit: { place: 'embedded', pid: 4_711 },
  arbiter: { name: 'witness 10.0.0.3:7500', isReachable: true, isRecordLost: false },
  record: undefined,
  secrets: { accepted: 1, heard: 1, link: 1 },
  certificate: undefined,
  refused: { beats: 0, connections: 0, links: 0 },
  skipped: 0,
  orphanedFrames: 0,
  orphaned: undefined,
  resync: undefined,
  mixed: undefined,
  settings: { appVersion: '7', node: '20.20.2' },
  limits: [],
  takeover: {
    at: night - 300_000,
    epoch: epochOf(7),
    verdict: 'hung',
    frameNo: frameNo(1_100_000),
    suspect: undefined,
    inDoubt: 2,
    tookMs: 1.4,
    phases: {
      detectMs: 503,
      confirmMs: 2,
      fenceMs: 0.2,
      drainMs: 1,
      reconcileMs: 0.1,
      openMs: 0.1,
    },
  },
  lastEvent: 9,
}

export const standby: MemberStatus = {
  ...primary,
  member: 'b',
  role: 'standby',
  mode: undefined,
  incarnation: '00000000000000b1',
  since: night - 290_000,
  cause: 'paired',
  verdict: undefined,
  readiness: { isReady: true, because: 'member b is in sync with member a in epoch 7' },
  peer: { role: 'primary', epoch: 7, condition: 'alive', silentMs: 61, vouchAgeMs: 0 },
  unit: { place: 'process', pid: 4_712 },
  takeover: undefined,
  lastEvent: 5,
}

const usage = (used: number) => ({ used, limit: 100 })

/** A service with one command, whose name needs escaping everywhere. */
export const service: NonNullable<MemberStatus['service']> = {
  calls: [
    {
      kind: 'command',
      name: '<b>"\\',
      count: 200,
      errors: 3,
      totalMs: 500,
      latencyCounts: [150, 199],
    },
    { kind: 'query', name: '', count: 0, errors: 0, totalMs: 0, latencyCounts: [0, 0] },
  ],
  latencyBoundsMs: [1, 10],
  clients: usage(2),
  viewers: usage(90),
  bodyBytes: usage(0),
  subscriptions: 91,
  eventsDelivered: 4_000,
  refused: { unauthorized: 6, throttled: 0, overloaded: 0, invalid: 0 },
  tables: {
    sessions: usage(2),
    replyBytes: usage(0),
    keys: usage(100),
    keyBytes: usage(0),
    events: usage(0),
    eventBytes: usage(0),
    effects: usage(0),
    effectBytes: usage(0),
    answerBytes: usage(0),
  },
  certificate: { path: 'service.pem', validUntil: Date.UTC(2027, 5, 1), isFailing: true },
}

/** The pair as member a reports it, with changes to either member. */
export function pairOf(
  a: Partial<MemberStatus> | UnreachableStatus = {},
  b: Partial<MemberStatus> | UnreachableStatus = {},
): PairStatus {
  const change = (status: MemberStatus, change: Partial<MemberStatus> | UnreachableStatus) =>
    'unseen' in change ? change : { ...status, ...change }
  const members = { a: change(primary, a), b: change(standby, b) }
  return {
    pair: 'line-4',
    asked: 'a',
    peer: 'http://control-b:7480',
    members,
    outlook: pairHealthOf(members),
  }
}
