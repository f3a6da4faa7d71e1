/**
 * The settings of a simulated pair and its environment. A scenario lists what differs from `calm`.
 *
 * Times are in virtual milliseconds, sizes in bytes, and probabilities between 0 and 1.
 */

import { streamOf } from './random.js'
import type { HiddenInput } from './storage/quotes.js'

/** The defaults, which inject no fault. */
export const calm = {
  /** Of every stream of randomness of the run. */
  seed: 1,
  heartbeatMs: 20,
  windowMs: 100,
  hangAfterMs: 500,
  ackTimeoutMs: 100,
  deliverTimeoutMs: 10_000,
  onLoss: 'wait' as 'wait' | 'go',
  onSuspect: 'retry' as 'retry' | 'skip' | 'halt',
  digestEvery: 101,
  /** Small slices make a simulated state count as large. */
  digestSliceWork: undefined as number | undefined,
  /** One way, between half and one and a half of it. */
  linkDelayMs: 0.2,
  heartbeatDelayMs: 0.2,
  heartbeatLoss: 0,
  heartbeatDuplicates: 0,
  maxHeartbeatsLostInRow: 0,
  /** The probability that a heartbeat triggers the replay of an old one. */
  playedBack: 0,
  /** What the clocks of the two hosts count in a millisecond, and by what their wall clocks err. */
  rateA: 1,
  rateB: 1,
  wallA: 0,
  wallB: 0,
  /** Whether there is an arbiter, and the one-way delay to it. */
  hasArbiter: false,
  arbiterMs: 0.3,
  arbiterTimeoutMs: 500,
  /** Whether it tells of changes, as a witness does; who watches an etcd has to look. */
  arbiterPushes: true,
  /** A paused member stays connected to it, and finds its notices queued when it resumes. */
  pollsWhilePaused: true,
  /** Whether members keep their records in folders, and what one step of a disk takes. */
  hasFolder: false,
  diskMs: 0.1,
  /** Whose unit is a process of its own. */
  unitA: false,
  unitB: false,
  /** Until a unit or its server knows of a change in the other, its death too. */
  ipcMs: 0.1,
  /** How long a server stands still when it joins a new unit; how long that takes to listen. */
  joinMs: 1,
  unitStartMs: 50,
  /** How long a unit outlives its server. */
  lingerMs: 10_000,
  /** How long the ports of a killed unit stay taken. */
  portsMs: 0.1,
  /** Whether a unit kills its hung server once the peer is primary. */
  killsHung: false,
  /** What a piece on the data connection takes to leave; pieces above which a writer waits. */
  pieceMs: 0.01,
  highWaterPieces: 16,
  /** The share of member processes that support the native link, with its acknowledging thread. */
  nativeLinks: 0,
  /** Chunks per snapshot, and the size of the state apart from its log. */
  chunks: 5,
  ballastBytes: 1_000,
  queueBytes: 8_388_608,
  unacknowledgedBytes: 8_388_608,
  lagFrames: 100_000,
  outboxBytes: 2_097_152,
  inFlight: 16,
  channels: 2,
  deliverMs: 0.2,
  /** Shares of deliveries: confirmation lost, taken in the call itself, thrown in the call. */
  lost: 0,
  synchronous: 0,
  throwing: 0,
  /** The probabilities of a corrupt chunk and of an unreadable snapshot, until the faults end. */
  corruptChunks: 0,
  failedRestores: 0,
  /** The state is in a shared region, and is transferred page by page. */
  isShared: false,

  // Storage, which the members have if `sync` is set.
  sync: undefined as 'interval' | 'always' | undefined,
  /** With 2, the witness stores a log tail. */
  copies: 1 as 1 | 2,
  compactBytes: 1_048_576,
  maxQueuedBytes: 1_048_576,
  /** Even a small state reaches a follower from the primary's files. */
  sendsFiles: false,
  /** As with `storage.module`. */
  compactsByReplay: false,

  // The log workload.
  sources: 1,
  /** The first of them is a connector's stream. */
  hasStream: false,
  /** Chance that a source gives a member something in a millisecond, and how much at most. */
  pace: 1,
  rate: 3,
  /** Share of inputs that send something on a channel; that throw; that diverge on purpose. */
  sends: 0.5,
  throws: 0,
  diverges: 0,
  /** Share of inputs that put something into the state, or take out, that cannot be cloned. */
  poisons: 0,
  /** Share of inputs that set a timer for up to a second. */
  timers: 0,
  /** What one frame takes of the processor, on either member. */
  workMs: 0,
  /** Some inputs in a row, of each 256, send so much each: more than the outbox holds at once. */
  burstBytes: 0,
  /** Inputs of up to 3,000 bytes and outputs of 100,000 among the small ones. */
  isLarge: false,

  // The chain workload, which runs instead if `kind` is set.
  kind: undefined as 'plain' | 'shared' | 'converted' | 'service' | undefined,
  /** Between two inputs of a source. */
  paceMs: 10,
  /** The service's tables and some timeouts are so small that calls fail. */
  isTight: false,
  /** The service has `migrate`, and an operator deploys. */
  deploys: false,
  /** The service is atomic, and also takes orders with a payment effect. */
  hasOrders: false,
  /** The service is strict, and each member has a client that queries only it. */
  isStrict: false,
  /** Clients subscribe and watch. Their polls add frames even while the load pauses. */
  hasSubscribers: true,
  /** The service has tables, from its start or from its first deployment. */
  tables: undefined as 'always' | 'later' | undefined,
  /** A connector's inputs come beside the others. */
  broker: undefined as 'stream' | 'messages' | undefined,
  /** The service also has commands that depend on this. */
  hiddenInput: undefined as HiddenInput | undefined,
}

export type Settings = Readonly<typeof calm>

/** The base of the storage seeds and tests. */
export const withStorage = {
  kind: 'plain',
  sync: 'interval',
  diskMs: 0.3,
  deliverMs: 0.3,
  ackTimeoutMs: 200,
  inFlight: 8,
  digestEvery: 50,
  chunks: 1,
  pollsWhilePaused: false,
  wallA: -700,
  wallB: 1_300,
} as const

/** Most seeds have native links only. Some have none, and some mix in released members. */
export function nativeLinksOf(seed: number): number {
  const draw = streamOf(seed, 'kind of link')()
  return draw < 0.75 ? 1 : draw < 0.9 ? 0.7 : 0
}

/** What of `settings` differs from the calm ones: what a scenario has to say. */
export function differing(settings: Settings): Partial<Settings> {
  return Object.fromEntries(
    Object.entries(settings).filter(([key, value]) => calm[key as keyof Settings] !== value),
  )
}
