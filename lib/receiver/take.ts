/**
 * Decides whether an envelope is new, a duplicate, out of order, stale or conflicting.
 *
 * Per (pair, history, channel), the receiver keeps the last accepted number, the highest epoch with
 * its first number, and the most recent digests. A verdict depends only on these: not on time, I/O
 * or `isRepeat`.
 *
 * The epoch is checked first. An output of a lower epoch at or after the higher epoch's first
 * number is stale even if its data is the same, because the new primary sends that number itself
 * and must be the one to get the confirmation. Below that number, the lower epoch is still valid:
 * it is the delayed end of the stream that the new primary continues.
 */

import { PairError } from '../api/errors.js'
import { checkEnvelope, type Envelope, isWhole } from './envelope.js'

/** What to do with an envelope. */
export type Verdict =
  /**
   * Process it, then confirm it. `formerHistory` is set on the first output of a history that
   * follows another one: the pair has started over and counts from 1.
   */
  | { readonly type: 'new'; readonly formerHistory: string | undefined }
  /**
   * A duplicate: confirm it without processing. `isCompared` is false if the original's digest is
   * no longer remembered.
   */
  | { readonly type: 'known'; readonly isCompared: boolean }
  /**
   * Output `expected` has not arrived. Reject this one explicitly, and the pair resends both in
   * order. If you do not answer, it resends only after `deliverTimeoutMs`.
   */
  | { readonly type: 'gap'; readonly expected: number }
  /** Reject it: it is from a former primary, and the primary of `epoch` sends this number. */
  | { readonly type: 'stale'; readonly epoch: number }
  /**
   * Different data, with `digest`, was accepted under this number, so there was a split brain.
   * Report and resolve the conflict, then confirm, or the channel stalls. A repeat is `known`.
   */
  | { readonly type: 'fork'; readonly digest: number }

/** The progress of one channel in one history. Plain data that can be stored as JSON. */
export interface Position {
  readonly pair: string
  readonly history: string
  readonly channel: string
  /** The last accepted number. */
  readonly last: number
  /** The highest epoch seen. */
  readonly epoch: number
  /** The first number of that epoch. */
  readonly firstOfEpoch: number
  /** The digests of the most recently accepted outputs, ending with that of `last`. */
  readonly digests: readonly number[]
  /**
   * Present only if the channel did not start at 1: the first number accepted, followed by the
   * lower numbers that arrived after it.
   */
  readonly begun?: readonly number[]
}

/** Options for `createReceiver`. */
export interface ReceiverOptions {
  /** The result of an earlier receiver's `positions()`, to resume from. Default: none. */
  readonly positions?: readonly Position[]
  /** Digests to keep per channel, 1 to 4,096. Use at least the pair's `inFlight`. Default 64. */
  readonly keep?: number
  /**
   * Maximum number of positions over all pairs, histories and channels, 1 to 1,048,576. Default
   * 4,096, which takes about 2 MiB.
   *
   * Above the limit, positions of superseded histories are evicted first. Next, if `begin` is
   * `'any'`, the least recently used one is evicted. With `'one'`, a new channel is refused
   * instead, because an evicted channel would wait for its number 1 forever.
   */
  readonly maxPositions?: number
  /**
   * The number at which an unknown history or channel may start. Default `'one'`.
   *
   * - `'one'`: only at 1, so that no output can be missed unnoticed.
   * - `'any'`: at whichever number arrives first, for a receiver that may lose its positions.
   *   Several outputs are in flight at once, so each of the `keep` numbers below the first is also
   *   `new` when it arrives. Such an output is out of order and may have been processed before.
   */
  readonly begin?: 'one' | 'any'
}

/** Tracks accepted outputs. Use one receiver for all connections of a pair. */
export interface Receiver {
  /**
   * Classifies the envelope and, if the verdict is `new` or `fork`, records it.
   * @throws PairError `ERR_HOTPAIR_ENVELOPE` if a field is out of range, or `ERR_HOTPAIR_POSITIONS`
   * if a new channel would exceed `maxPositions`.
   */
  take(envelope: Envelope): Verdict
  /** All positions, least recently used first. Pass them to `createReceiver` to resume. */
  positions(): Position[]
}

/** `digests[n % keep]` is the digest of output n, for the last `digestCount` outputs. */
interface ChannelState {
  readonly pair: string
  readonly history: string
  readonly channel: string
  last: number
  epoch: number
  firstOfEpoch: number
  digestCount: number
  readonly digests: Uint32Array
  /** As in `Position`, but empty if the channel started at 1. At most `keep` + 1 numbers. */
  readonly begun: number[]
}

/**
 * Creates a receiver, optionally resuming from stored positions.
 * @throws PairError `ERR_HOTPAIR_CONFIG` if an option is out of range, or `ERR_HOTPAIR_ENVELOPE` if
 * a position has an invalid pair, history, channel or epoch.
 */
export function createReceiver(options: ReceiverOptions = {}): Receiver {
  const keep = bounded('keep', options.keep ?? 64, 4096)
  const maxPositions = bounded('maxPositions', options.maxPositions ?? 4096, 1_048_576)
  const begin = options.begin ?? 'one'
  if (begin !== 'one' && begin !== 'any') {
    throw configError(`begin must be 'one' or 'any', not ${JSON.stringify(begin)}`)
  }
  // Least recently used first: a Map iterates in insertion order.
  const channels = new Map<string, ChannelState>()
  for (const position of options.positions ?? []) touch(restore(position, keep))
  evict()
  if (channels.size > maxPositions) {
    throw configError(
      `positions has ${channels.size} entries that cannot be evicted, but maxPositions is ${maxPositions}`,
    )
  }

  function touch(channel: ChannelState): void {
    const key = keyOf(channel)
    channels.delete(key)
    channels.set(key, channel)
  }

  // Evicts positions until the limit is met or no other may be evicted.
  function evict(): void {
    if (channels.size <= maxPositions) return
    const latest = latestOf(channels.values())
    for (const [key, { pair, history }] of channels) {
      if (channels.size <= maxPositions) return
      if (latest.get(pair)?.history !== history) channels.delete(key)
    }
    for (const key of begin === 'any' ? channels.keys() : []) {
      if (channels.size <= maxPositions) return
      channels.delete(key)
    }
  }

  // The pair's most recently used history, or undefined if `history` is already known.
  function historyBefore(pair: string, history: string): string | undefined {
    let before: string | undefined
    for (const channel of channels.values()) {
      if (channel.pair !== pair) continue
      if (channel.history === history) return undefined
      before = channel.history
    }
    return before
  }

  function take(envelope: Envelope): Verdict {
    checkEnvelope(envelope)
    const { pair, history, number } = envelope
    const known = channels.get(keyOf(envelope))
    if (known === undefined) {
      if (begin === 'one' && number !== 1) return { type: 'gap', expected: 1 }
      const formerHistory = historyBefore(pair, history)
      const channel = createChannel(envelope, keep)
      if (number !== 1) channel.begun.push(number)
      advance(channel, envelope)
      touch(channel)
      evict()
      const key = keyOf(channel)
      // A late output of a superseded history may have evicted its own position.
      const isKept = channels.has(key) && channels.size <= maxPositions
      if (isKept || begin === 'any') return { type: 'new', formerHistory }
      channels.delete(key)
      throw positionLimitError(channel, maxPositions)
    }
    touch(known)
    if (envelope.epoch > known.epoch) {
      known.epoch = envelope.epoch
      known.firstOfEpoch = envelope.firstOfEpoch
    } else if (envelope.epoch < known.epoch && number >= known.firstOfEpoch) {
      return { type: 'stale', epoch: known.epoch }
    }
    if (number > known.last + 1) return { type: 'gap', expected: known.last + 1 }
    if (isOvertaken(known, number)) known.begun.push(number)
    else if (number <= known.last) return compare(known, envelope)
    else advance(known, envelope)
    return { type: 'new', formerHistory: undefined }
  }

  return { take, positions: () => Array.from(channels.values(), positionOf) }
}

/** Per pair, the channel with the highest epoch. Its history supersedes all others. */
function latestOf(channels: Iterable<ChannelState>): Map<string, ChannelState> {
  const latest = new Map<string, ChannelState>()
  for (const channel of channels) {
    const { epoch = -1 } = latest.get(channel.pair) ?? {}
    if (channel.epoch > epoch) latest.set(channel.pair, channel)
  }
  return latest
}

function advance(channel: ChannelState, { number, digest }: Envelope): void {
  channel.last = number
  channel.digests[number % channel.digests.length] = digest
  channel.digestCount = Math.min(channel.digestCount + 1, channel.digests.length)
}

/**
 * Whether `number` was overtaken by the channel's first output and now arrives for the first time.
 * Numbers more than `keep` below that output were confirmed before it was sent.
 */
function isOvertaken({ begun, digests }: ChannelState, number: number): boolean {
  const [first = 1] = begun
  return number < first && number >= first - digests.length && !begun.includes(number)
}

function compare(channel: ChannelState, { number, digest }: Envelope): Verdict {
  if (number <= channel.last - channel.digestCount) return { type: 'known', isCompared: false }
  const slot = number % channel.digests.length
  const taken = channel.digests[slot]
  if (taken === undefined || taken === digest) return { type: 'known', isCompared: true }
  channel.digests[slot] = digest
  return { type: 'fork', digest: taken }
}

function createChannel(envelope: Envelope, keep: number): ChannelState {
  checkEnvelope(envelope)
  const { pair, history, channel, epoch, firstOfEpoch } = envelope
  const digests = new Uint32Array(keep)
  return {
    pair,
    history,
    channel,
    last: 0,
    epoch,
    firstOfEpoch,
    digestCount: 0,
    digests,
    begun: [],
  }
}

/** Accepts the result of `positions()`, also from a later version that adds fields. */
function restore(position: Position, keep: number): ChannelState {
  const { last, firstOfEpoch, digests, begun = [] } = position
  if (!isWhole(last, 1) || !isWhole(firstOfEpoch, 1) || !Array.isArray(digests)) {
    throw configError('a position must have last and firstOfEpoch from 1, and a list of digests')
  }
  if (!Array.isArray(begun) || !begun.every((each) => isWhole(each, 1) && each <= last)) {
    throw configError("a position's begun must be a list of numbers from 1 to its last")
  }
  const number = Math.max(last, firstOfEpoch)
  const channel = createChannel({ ...position, number, digest: 0, data: new Uint8Array() }, keep)
  const digestsKept = digests.slice(-Math.min(keep, last))
  channel.last = last
  channel.digestCount = digestsKept.length
  for (const [index, digest] of digestsKept.entries()) {
    if (!isWhole(digest, 0) || digest > 0xffff_ffff) {
      throw configError(`a position's digests must be whole numbers below 2^32, not ${digest}`)
    }
    channel.digests[(last - digestsKept.length + 1 + index) % keep] = digest
  }
  const [first = 1] = begun
  channel.begun.push(...begun.filter((each) => each >= first - keep))
  return channel
}

function positionOf({ pair, history, channel, ...state }: ChannelState): Position {
  const { last, epoch, firstOfEpoch, digestCount, digests, begun } = state
  const list: number[] = []
  for (let n = last - digestCount + 1; n <= last; n++) list.push(digests[n % digests.length] ?? 0)
  const position = { pair, history, channel, last, epoch, firstOfEpoch, digests: list }
  return begun.length === 0 ? position : { ...position, begun: [...begun] }
}

function keyOf(of: { pair: string; history: string; channel: string }): string {
  return `${of.history} ${of.pair.length} ${of.pair} ${of.channel}`
}

function bounded(name: string, value: number, max: number): number {
  if (isWhole(value, 1) && value <= max) return value
  throw configError(`${name} must be a whole number from 1 to ${max}, not ${value}`)
}

function positionLimitError({ pair, channel }: ChannelState, maxPositions: number): PairError {
  const what = `channel ${JSON.stringify(channel)} of pair ${JSON.stringify(pair)} was refused`
  const reason = `${maxPositions} positions are in use and none can be evicted`
  return new PairError('ERR_HOTPAIR_POSITIONS', `${what}: ${reason}; raise maxPositions`)
}

function configError(message: string): PairError {
  return new PairError('ERR_HOTPAIR_CONFIG', message)
}
