/**
 * The reference implementation of `OutboxPort`, written for clarity and not for speed.
 *
 * The simulator uses it, and tests compare the addon with it operation by operation, so the two
 * share no code. It only counts the addon's memory (a chain of 4 KiB blocks per channel), so that
 * both become full at the same batch.
 */

import { ClosedError } from '../api/errors.js'
import type { OutboxPort, OutboxRecord, OutboxSent, OutboxStatus } from '../ports/outbox.js'
import { crc32c } from '../wire/crc32c.js'

const blockBytes = 4096
const blockPayload = blockBytes - 16

const roundUp = (value: number, unit: number) => Math.ceil(value / unit) * unit
const entryBytes = (stored: number) => 16 + roundUp(stored, 16)
const outputRecordBytes = (length: number) => roundUp(16 + length, 8)
const sentRecordBytes = 24

/** A channel's memory in the addon: the offset in its first block, and the bytes in use. */
interface Chain {
  readonly first: number
  readonly used: number
}

const emptyChain: Chain = { first: 0, used: 0 }
const blocksOf = ({ first, used }: Chain) =>
  used === 0 ? 0 : Math.ceil((first + used) / blockPayload)
const longer = ({ first, used }: Chain, by: number): Chain => ({ first, used: used + by })
const shorter = ({ first, used }: Chain, by: number): Chain =>
  used === by ? emptyChain : { first: (first + by) % blockPayload, used: used - by }

class Channel {
  produced: number
  sent: number
  /** Outputs up to this number are known to be sent, but their digests are unknown. */
  unseen: number
  /** Outputs produced here and not yet sent. */
  readonly pending = new Map<number, { data: Uint8Array; digest: number }>()
  /** Notices of outputs that the peer has sent and this member has not yet produced. */
  readonly ahead = new Map<number, { bytes: number; digest: number }>()
  chain: Chain = emptyChain

  constructor(produced: number, sent: number) {
    this.produced = produced
    this.sent = sent
    this.unseen = sent
  }
}

/** Opens an outbox that behaves like the addon's with the same limit. */
export function openReferenceOutbox(limitBytes: number): OutboxPort {
  if (!(limitBytes >= blockBytes)) {
    throw new RangeError(`the limit must be at least ${blockBytes} bytes, not ${limitBytes}`)
  }
  return new ReferenceOutbox(limitBytes)
}

class ReferenceOutbox implements OutboxPort {
  readonly limitBytes: number
  readonly #channels = new Map<number, Channel>()
  #divergence: { channel: number; number: number } | undefined
  #isClosed = false

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  get bytes(): number {
    this.#checkOpen()
    return this.#blocks() * blockBytes
  }

  produce(records: readonly OutboxRecord[]): { status: OutboxStatus; digests: Uint32Array } {
    this.#checkOpen()
    const digests = new Uint32Array(records.length)
    const size = records.reduce((sum, { data }) => sum + outputRecordBytes(data.length), 0)
    const refusal = size > this.limitBytes ? 'full' : this.#checkProduce(records)
    if (refusal) return { status: refusal, digests }
    let status: OutboxStatus = 'ok'
    for (const [index, record] of records.entries()) {
      const digest = crc32c(record.data)
      digests[index] = digest
      if (!this.#takeProduced(record, digest)) status = this.#diverged(record)
    }
    return { status, digests }
  }

  peerSent(records: readonly OutboxSent[]): { status: OutboxStatus } {
    this.#checkOpen()
    const isTooLarge = records.length * sentRecordBytes > this.limitBytes
    const refusal = isTooLarge ? 'full' : this.#checkPeerSent(records)
    if (refusal) return { status: refusal }
    let status: OutboxStatus = 'ok'
    for (const record of records) {
      if (!this.#takePeerSent(record)) status = this.#diverged(record)
    }
    return { status }
  }

  sent(channel: number, number: number): void {
    this.#checkOpen()
    const state = this.#channel(channel)
    if (number <= state.sent) return
    if (number > state.produced) {
      throw new RangeError('an output cannot be sent before it was produced')
    }
    while (state.sent < number) this.#dropPending(state)
  }

  divergence(): { channel: number; number: number } | undefined {
    this.#checkOpen()
    return this.#divergence
  }

  pending(channel: number, from: number, maxBytes: number): OutboxRecord[] {
    this.#checkOpen()
    const records: OutboxRecord[] = []
    let left = maxBytes
    for (const [number, { data }] of this.#channel(channel).pending) {
      if (number < from) continue
      left -= outputRecordBytes(data.length)
      if (left < 0 && records.length > 0) break
      records.push({ channel, number, data: data.slice() })
      if (left < 0) break
    }
    return records
  }

  reset(channel: number, produced: number, sent: number): void {
    this.#checkOpen()
    if (produced > sent) {
      throw new RangeError(
        'outputs that were not sent must be produced again, not skipped by reset',
      )
    }
    this.#channels.set(channel, new Channel(produced, sent))
    if (this.#divergence?.channel === channel) this.#divergence = undefined
  }

  clear(): void {
    this.#checkOpen()
    this.#channels.clear()
    this.#divergence = undefined
  }

  close(): void {
    this.#isClosed = true
    this.#channels.clear()
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new ClosedError('the outbox is closed')
  }

  #channel(channel: number): Channel {
    const known = this.#channels.get(channel) ?? new Channel(0, 0)
    this.#channels.set(channel, known)
    return known
  }

  #blocks(): number {
    let sum = 0
    for (const { chain } of this.#channels.values()) sum += blocksOf(chain)
    return sum
  }

  #checkProduce(records: readonly OutboxRecord[]): OutboxStatus | undefined {
    const last = new Map<number, number>()
    const kept: { channel: number; bytes: number }[] = []
    for (const { channel, number, data } of records) {
      const { produced, sent } = this.#channel(channel)
      if (number !== (last.get(channel) ?? produced) + 1) return 'gap'
      last.set(channel, number)
      if (number > sent) kept.push({ channel, bytes: entryBytes(data.length) })
    }
    return this.#checkSize(kept)
  }

  #checkPeerSent(records: readonly OutboxSent[]): OutboxStatus | undefined {
    const last = new Map<number, number>()
    const kept: { channel: number; bytes: number }[] = []
    for (const { channel, number } of records) {
      const { produced, sent } = this.#channel(channel)
      const before = last.get(channel) ?? sent
      if (number <= before) continue
      if (number > before + 1) return 'gap'
      last.set(channel, number)
      if (number > produced) kept.push({ channel, bytes: entryBytes(0) })
    }
    return this.#checkSize(kept)
  }

  // Counts only the entries that the batch adds, not those that it frees.
  #checkSize(kept: readonly { channel: number; bytes: number }[]): OutboxStatus | undefined {
    const chains = new Map<number, Chain>()
    let blocks = this.#blocks()
    for (const { channel, bytes } of kept) {
      const before = chains.get(channel) ?? this.#channel(channel).chain
      const after = longer(before, bytes)
      chains.set(channel, after)
      blocks += blocksOf(after) - blocksOf(before)
    }
    return blocks > Math.floor(this.limitBytes / blockBytes) ? 'full' : undefined
  }

  /** False if the output differs from the peer's notice. */
  #takeProduced({ channel, number, data }: OutboxRecord, digest: number): boolean {
    const state = this.#channel(channel)
    state.produced = number
    if (number > state.sent) {
      state.pending.set(number, { data: data.slice(), digest })
      state.chain = longer(state.chain, entryBytes(data.length))
      return true
    }
    if (number <= state.unseen) return true
    const notice = state.ahead.get(number)
    state.ahead.delete(number)
    state.chain = shorter(state.chain, entryBytes(0))
    return notice?.bytes === data.length && notice.digest === digest
  }

  /** False if the notice differs from the output produced here. */
  #takePeerSent({ channel, number, bytes, digest }: OutboxSent): boolean {
    const state = this.#channel(channel)
    if (number <= state.sent) return true
    if (number > state.produced) {
      state.sent = number
      state.ahead.set(number, { bytes, digest })
      state.chain = longer(state.chain, entryBytes(0))
      return true
    }
    const produced = this.#dropPending(state)
    return produced?.data.length === bytes && produced.digest === digest
  }

  #dropPending(state: Channel): { data: Uint8Array; digest: number } | undefined {
    state.sent += 1
    const dropped = state.pending.get(state.sent)
    state.pending.delete(state.sent)
    state.chain = shorter(state.chain, entryBytes(dropped?.data.length ?? 0))
    return dropped
  }

  #diverged({ channel, number }: { channel: number; number: number }): OutboxStatus {
    this.#divergence ??= { channel, number }
    return 'diverged'
  }
}
