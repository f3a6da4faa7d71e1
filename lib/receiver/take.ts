/**
 * The receiver's helper: what to hand on, what to drop, what is wrong.
 *
 * Per (pair, history, channel) it keeps the last number taken, the highest epoch with the first
 * number of its reign, and the digests of the last numbers. An envelope is judged by these alone:
 * no clock, no I/O, and never by whether it is marked as a repeat.
 *
 * The order of the questions matters. A lower epoch at or past the first number of a higher one is
 * stale even if its bytes are the same: the higher epoch sends that number itself, and only its
 * confirmation may be given. Below that first number a lower epoch is as good as any: it is the
 * late half of a stream that the higher epoch goes on from.
 */

import { PairError } from '../api/errors.js'
import { checkEnvelope, type Envelope, isWhole } from './envelope.js'

/** What to do with an envelope. */
export type Verdict =
  /** Hand it on, then confirm. `formerHistory` is set on the first output of a history when
   *  outputs of another one were taken before: the pair has begun anew and counts from 1. */
  | { readonly type: 'new'; readonly formerHistory: string | undefined }
  /** Confirm, do not hand on. `isCompared` is false when its digest is no longer remembered. */
  | { readonly type: 'known'; readonly isCompared: boolean }
  /** Refuse it, which is not to be silent: `expected` has not come yet. The pair sends that one,
   *  then this one again; without an answer only when `deliverTimeoutMs` is over. */
  | { readonly type: 'gap'; readonly expected: number }
  /** Refuse it: epoch `epoch` rules and sends this number itself. */
  | { readonly type: 'stale'; readonly epoch: number }
  /** Report: other bytes (`digest`) were handed on under this number, so two primaries have ruled.
   *  Confirm when that is dealt with, else the channel stands still; a repeat is `known`. */
  | { readonly type: 'fork'; readonly digest: number }

/** How far one channel of one history has come: plain data, to be kept over a restart. */
export interface Position {
  readonly pair: string
  readonly history: string
  readonly channel: string
  /** The last number taken. */
  readonly last: number
  /** The highest epoch seen. */
  readonly epoch: number
  /** The first number of that epoch. */
  readonly firstOfEpoch: number
  /** Digests of the last numbers taken, that of `last` at the end. */
  readonly digests: readonly number[]
  /** Where it did not begin with number 1: the first number taken, then the lower ones that came
   *  behind it. */
  readonly begun?: readonly number[]
}

export interface ReceiverOptions {
  /** Where a former receiver stood, longest unused first. Default: nowhere. */
  readonly positions?: readonly Position[]
  /** Digests remembered a channel, 1 to 4,096. At least the pair's `inFlight`. Default 64. */
  readonly keep?: number
  /** Positions remembered, 1 to 1,048,576: one bound for pairs, histories and channels together.
   *  Beyond, those of replaced histories are forgotten first. Then, with `begin: 'any'`, the one
   *  unused for longest; otherwise a further channel is refused, because one that is forgotten
   *  would wait for its number 1 for ever. Default 4,096: about 2 MiB. */
  readonly maxPositions?: number
  /** What an unknown history or channel begins with: number 1, so that nothing can be missed
   *  unseen, or whatever comes first, for a receiver that may forget. Several outputs are under way
   *  at once: with `'any'` each of the `keep` numbers below the first is `new` when it comes, late
   *  and perhaps a second time, because it may never have been handed on. Default `'one'`. */
  readonly begin?: 'one' | 'any'
}

/** Knows what was taken. Make one for all connections of a pair, not one a connection. */
export interface Receiver {
  /**
   * Judges the envelope and, where the verdict is `new` or `fork`, steps forward.
   * @throws PairError `ERR_HOTPAIR_ENVELOPE` when a field is out of its bounds;
   *   `ERR_HOTPAIR_POSITIONS` when its channel is one more than `maxPositions` allows.
   */
  take(envelope: Envelope): Verdict
  /** Everything it remembers, longest unused first, to be given to `createReceiver`. */
  positions(): Position[]
}

// The state of one channel. `digests[n % keep]` is the digest of number n for the `held` last n.
interface Channel {
  readonly pair: string
  readonly history: string
  readonly channel: string
  last: number
  epoch: number
  firstOfEpoch: number
  held: number
  readonly digests: Uint32Array
  // As in Position; empty where it began with number 1. At most `keep` + 1 numbers.
  readonly begun: number[]
}

/** @throws PairError `ERR_HOTPAIR_CONFIG` when an option is out of its bounds. */
export function createReceiver(options: ReceiverOptions = {}): Receiver {
  const keep = bounded('keep', options.keep ?? 64, 4096)
  const maxPositions = bounded('maxPositions', options.maxPositions ?? 4096, 1_048_576)
  const begin = options.begin ?? 'one'
  if (begin !== 'one' && begin !== 'any') {
    throw configError(`begin must be 'one' or 'any', not ${JSON.stringify(begin)}`)
  }
  // In the order of use: a Map walks its keys as they were set.
  const channels = new Map<string, Channel>()
  for (const position of options.positions ?? []) remember(restore(position, keep))
  forgetSurplus()
  if (channels.size > maxPositions) {
    const none = 'and none of them may be forgotten'
    throw configError(`maxPositions is ${maxPositions}, positions has ${channels.size}, ${none}`)
  }

  function remember(channel: Channel): void {
    const key = keyOf(channel)
    channels.delete(key)
    channels.set(key, channel)
  }

  // Forgets what it may, longest unused first, until the bound is kept or nothing is left that may.
  function forgetSurplus(): void {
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

  // The history in which the pair was heard last, unless `history` itself is known already.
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
      const channel = blank(envelope, keep)
      if (number !== 1) channel.begun.push(number)
      advance(channel, envelope)
      remember(channel)
      forgetSurplus()
      const key = keyOf(channel)
      // It is forgotten itself where it alone is of a replaced history: a late output.
      const isKept = channels.has(key) && channels.size <= maxPositions
      if (isKept || begin === 'any') return { type: 'new', formerHistory }
      channels.delete(key)
      throw noPosition(channel, maxPositions)
    }
    remember(known)
    if (envelope.epoch > known.epoch) {
      known.epoch = envelope.epoch
      known.firstOfEpoch = envelope.firstOfEpoch
    } else if (envelope.epoch < known.epoch && number >= known.firstOfEpoch) {
      return { type: 'stale', epoch: known.epoch }
    }
    if (number > known.last + 1) return { type: 'gap', expected: known.last + 1 }
    if (isOwed(known, number)) known.begun.push(number)
    else if (number <= known.last) return compare(known, envelope)
    else advance(known, envelope)
    return { type: 'new', formerHistory: undefined }
  }

  return { take, positions: () => Array.from(channels.values(), positionOf) }
}

// Of each pair the channel with the highest epoch: its history has replaced all others.
function latestOf(channels: Iterable<Channel>): Map<string, Channel> {
  const latest = new Map<string, Channel>()
  for (const channel of channels) {
    const { epoch = -1 } = latest.get(channel.pair) ?? {}
    if (channel.epoch > epoch) latest.set(channel.pair, channel)
  }
  return latest
}

function advance(channel: Channel, { number, digest }: Envelope): void {
  channel.last = number
  channel.digests[number % channel.digests.length] = digest
  channel.held = Math.min(channel.held + 1, channel.digests.length)
}

// Whether `number` was overtaken by the one that the channel began with, and comes for the first
// time. What lies further below was confirmed before that one was sent.
function isOwed({ begun, digests }: Channel, number: number): boolean {
  const [first = 1] = begun
  return number < first && number >= first - digests.length && !begun.includes(number)
}

function compare(channel: Channel, { number, digest }: Envelope): Verdict {
  if (number <= channel.last - channel.held) return { type: 'known', isCompared: false }
  const slot = number % channel.digests.length
  const taken = channel.digests[slot]
  if (taken === undefined || taken === digest) return { type: 'known', isCompared: true }
  channel.digests[slot] = digest
  return { type: 'fork', digest: taken }
}

function blank(envelope: Envelope, keep: number): Channel {
  checkEnvelope(envelope)
  const { pair, history, channel, epoch, firstOfEpoch } = envelope
  const digests = new Uint32Array(keep)
  return { pair, history, channel, last: 0, epoch, firstOfEpoch, held: 0, digests, begun: [] }
}

// Requires: `position` comes from `positions()`, of this version or a later one with more fields.
function restore(position: Position, keep: number): Channel {
  const { last, firstOfEpoch, digests, begun = [] } = position
  if (!isWhole(last, 1) || !isWhole(firstOfEpoch, 1) || !Array.isArray(digests)) {
    throw configError('a position must have last and firstOfEpoch from 1, and a list of digests')
  }
  if (!Array.isArray(begun) || !begun.every((each) => isWhole(each, 1) && each <= last)) {
    throw configError('begun of a position must be a list of numbers from 1 to its last')
  }
  const number = Math.max(last, firstOfEpoch)
  const channel = blank({ ...position, number, digest: 0, data: new Uint8Array() }, keep)
  const held = digests.slice(-Math.min(keep, last))
  channel.last = last
  channel.held = held.length
  for (const [index, digest] of held.entries()) {
    if (!isWhole(digest, 0) || digest > 0xffff_ffff) {
      throw configError(`a digest of a position must be a whole number below 2^32, not ${digest}`)
    }
    channel.digests[(last - held.length + 1 + index) % keep] = digest
  }
  const [first = 1] = begun
  channel.begun.push(...begun.filter((each) => each >= first - keep))
  return channel
}

function positionOf({ pair, history, channel, ...state }: Channel): Position {
  const { last, epoch, firstOfEpoch, held, digests, begun } = state
  const list: number[] = []
  for (let n = last - held + 1; n <= last; n++) list.push(digests[n % digests.length] ?? 0)
  const position = { pair, history, channel, last, epoch, firstOfEpoch, digests: list }
  return begun.length === 0 ? position : { ...position, begun: [...begun] }
}

function keyOf(of: { pair: string; history: string; channel: string }): string {
  return `${of.history} ${of.pair.length} ${of.pair} ${of.channel}`
}

function bounded(name: string, value: number, most: number): number {
  if (isWhole(value, 1) && value <= most) return value
  throw configError(`${name} must be a whole number from 1 to ${most}, not ${value}`)
}

function noPosition({ pair, channel }: Channel, maxPositions: number): PairError {
  const what = `channel ${JSON.stringify(channel)} of pair ${JSON.stringify(pair)} is not taken`
  const why = `${maxPositions} positions are remembered and none may be forgotten`
  return new PairError('ERR_HOTPAIR_POSITIONS', `${what}: ${why}; raise maxPositions`)
}

function configError(message: string): PairError {
  return new PairError('ERR_HOTPAIR_CONFIG', message)
}
