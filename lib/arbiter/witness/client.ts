/**
 * A member's client for a witness. It connects on demand and reconnects with backoff.
 *
 * A request waits for the connection and is sent at most once, because only the caller can resolve
 * a lost response. A request that times out closes the connection: the responses behind it would be
 * late too, and a new connection may find a working route. While there are watchers, a read is sent
 * every half timeout, so that a partition is noticed even when the member is idle.
 */

import type { PairError } from '../../api/errors.js'
import { Resolver } from '../../peer/address.js'
import { Backoff } from '../../peer/backoff.js'
import { type PacketReceiver, PacketSocket } from '../../peer/packet-socket.js'
import type {
  ArbiterNotice,
  ArbiterPort,
  ArbiterRecord,
  PingListener,
  SwapOutcome,
} from '../../ports/arbiter.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type MemberId, type Millis, millis } from '../../util/branded.js'
import type { LogPoint } from '../../util/log-point.js'
import { type Address, formatAddress } from '../../util/net.js'
import { areSameBytes, decodeRecord, encodeRecord } from '../../wire/record.js'
import type { TailReply, TailRequest } from '../../wire/tail.js'
import { decodeWitnessResponse, encodeWitness } from '../../wire/witness.js'
import { closedError, invalidRecordError, unreachableError } from '../failures.js'
import { Watchers } from '../watchers.js'
import { Dial } from './dial.js'
import { PendingRequests, type RecordRequest, witnessError } from './requests.js'
import { deriveKey, type PreSharedKey } from './tls.js'

export interface WitnessClientOptions {
  readonly address: Address
  readonly pair: string
  readonly member: MemberId
  /**
   * The pair's secret, or two during a rotation: if one is refused, the other is offered. May be
   * empty only on loopback.
   */
  readonly secrets: readonly string[]
  /** For each step of a connection attempt, and for each request. */
  readonly timeout: Millis
  /** The member has `storage.copies: 2`, and cannot use a witness that stores no tail. */
  readonly needsTail?: boolean
  readonly clock: ClockPort
  /** Returns a number in [0, 1), for backoff jitter. */
  readonly random: () => number
}

interface EncodedRecord {
  readonly record: ArbiterRecord
  readonly bytes: Uint8Array
}

export class WitnessClient implements ArbiterPort, PacketReceiver {
  readonly name: string
  readonly #options: WitnessClientOptions
  readonly #keys: readonly PreSharedKey[]
  readonly #resolver = new Resolver()
  readonly #backoff: Backoff
  readonly #watchers: Watchers
  readonly #requests: PendingRequests
  /** The key that is offered next. */
  #keyIndex = 0
  /** Keys refused in a row. */
  #refusedCount = 0
  // At most one of these three is set: connecting, connected or backing off.
  #dial: Dial | undefined
  #channel: PacketSocket | undefined
  #backoffTimer: Timer | undefined
  #pollTimer: Timer | undefined
  #carriesPings = false
  #pingNumber = 0
  #pingListener: PingListener | undefined
  /** The records last received and last proposed. A takeover then converts only one, and once. */
  #received: EncodedRecord | undefined
  #proposed: EncodedRecord | undefined
  #isClosed = false

  constructor(options: WitnessClientOptions) {
    const { address, secrets, pair, clock, random, timeout } = options
    this.name = `witness ${formatAddress(address)}`
    this.#options = options
    this.#keys = secrets.map((secret) => deriveKey(secret, pair))
    this.#backoff = new Backoff(random)
    this.#watchers = new Watchers(clock)
    const onTimeout = (): void => this.#disconnect(`no response within ${timeout} ms`)
    this.#requests = new PendingRequests(this.name, clock, timeout, onTimeout)
  }

  async read(signal?: AbortSignal): Promise<ArbiterRecord | undefined> {
    const response = await this.#request((number) => ({ type: 'read', number }), signal)
    if (response.type !== 'record')
      throw unreachableError(this.name, 'it answered a read as if it were a swap')
    return this.#decode(response.record)
  }

  async swap(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    signal?: AbortSignal,
    log?: LogPoint,
  ): Promise<SwapOutcome> {
    const before = expected === undefined ? new Uint8Array(0) : this.#bytesOf(expected)
    const after = encodeRecord(next)
    this.#proposed = { record: next, bytes: after }
    const response = await this.#request(
      (number) => ({ type: 'swap', number, expected: before, next: after, log }),
      signal,
    )
    if (response.type !== 'record') return { isSwapped: true }
    return { isSwapped: false, found: this.#decode(response.record) }
  }

  async tail(request: TailRequest, signal?: AbortSignal): Promise<TailReply> {
    const response = await this.#request((number) => ({ type: 'tail', number, request }), signal)
    if (response.type === 'tail') return response.reply
    throw unreachableError(this.name, 'it sent an unexpected response')
  }

  pingPeer(listener: PingListener): void {
    if (!this.#carriesPings) return
    this.#pingNumber = (this.#pingNumber + 1) >>> 0
    this.#pingListener = listener
    this.#channel?.write(encodeWitness({ type: 'ping', number: this.#pingNumber }))
  }

  watch(listener: (notice: ArbiterNotice) => void): () => void {
    if (this.#isClosed) return () => {}
    const unwatch = this.#watchers.add(listener)
    this.#connect()
    if (this.#channel !== undefined) this.#poll()
    return unwatch
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#watchers.close()
    this.#backoffTimer?.clear()
    this.#pollTimer?.clear()
    this.#dial?.cancel()
    this.#channel?.finish()
    this.#channel = undefined
    this.#requests.failAll(closedError())
  }

  async #request(build: (number: number) => RecordRequest, signal: AbortSignal | undefined) {
    if (this.#isClosed) throw closedError()
    signal?.throwIfAborted()
    const response = this.#requests.add(build, signal)
    this.#connect()
    if (this.#channel !== undefined) this.#requests.flush(this.#channel)
    return await response
  }

  #connect(): void {
    const isNeeded = this.#watchers.count > 0 || this.#requests.count > 0
    if (!isNeeded || this.#isClosed) return
    if (this.#channel ?? this.#dial ?? this.#backoffTimer) return
    const key = this.#keys[this.#keyIndex]
    const options = { ...this.#options, name: this.name, key, resolver: this.#resolver }
    this.#requests.onConnecting()
    this.#dial = new Dial(options, (result) => {
      this.#carriesPings = this.#dial?.carriesPings === true
      this.#dial = undefined
      if (result instanceof PacketSocket) this.#onConnected(result)
      else if (this.#switchKey(result)) this.#connect()
      else this.#backOff(result)
    })
  }

  /** After a refusal, selects the next key. Returns false if no untried key is left. */
  #switchKey({ code }: PairError): boolean {
    if (code !== 'ERR_HOTPAIR_ARBITER_REFUSED') return false
    this.#refusedCount += 1
    if (this.#refusedCount < this.#keys.length) {
      this.#keyIndex = (this.#keyIndex + 1) % this.#keys.length
      return true
    }
    this.#refusedCount = 0
    return false
  }

  #onConnected(channel: PacketSocket): void {
    this.#channel = channel
    channel.receiver = this
    this.#backoff.reset()
    this.#refusedCount = 0
    this.#requests.flush(channel)
    this.#poll()
  }

  #backOff(error: PairError): void {
    this.#watchers.reportReachability(error)
    // A refusal is definite, but an unreachable witness may return before the requests time out.
    if (error.code === 'ERR_HOTPAIR_ARBITER_REFUSED') this.#requests.failAll(error)
    this.#requests.onConnectionFailed(error)
    const { clock, timeout } = this.#options
    // At most half the timeout, so that a request made meanwhile gets a connection attempt.
    this.#backoffTimer = clock.setTimer(this.#backoff.next(millis(timeout / 2)), () => {
      this.#backoffTimer = undefined
      this.#connect()
    })
  }

  #disconnect(reason: string): void {
    const channel = this.#channel
    if (channel === undefined) return
    this.#channel = undefined
    this.#pollTimer?.clear()
    channel.destroy()
    this.#requests.failSent(reason)
    this.#backOff(unreachableError(this.name, reason))
  }

  #poll(): void {
    this.#pollTimer?.clear()
    if (this.#isClosed || this.#watchers.count === 0) return
    const { clock, timeout } = this.#options
    this.#pollTimer = clock.setTimer(millis(timeout / 2), () => this.#poll(), 'periodic')
    // `body` reports the result to the watchers, and `#disconnect` a failure.
    this.read().catch(() => {})
  }

  body(body: Uint8Array): void {
    const response = decodeWitnessResponse(body)
    if (response === undefined) return this.#disconnect('it sent an invalid packet')
    if (response.type === 'ping')
      return this.#channel?.write(encodeWitness({ type: 'pong', number: response.number }))
    if (response.type === 'pinged' || response.type === 'pong') {
      if (response.number !== this.#pingNumber) return
      return this.#pingListener?.(response.type === 'pong' ? 'answered' : 'forwarded')
    }
    if (response.type === 'record' && response.number === 0) return this.#publish(response.record)
    const request = this.#requests.complete(response)
    if (request === undefined) return this.#disconnect('it sent an unexpected response')
    if (response.type === 'failed') {
      // A witness that fails only a write is still reachable; the caller gets the error.
      if (request.isRead) this.#watchers.reportReachability(witnessError(this.name, response))
      return
    }
    this.#watchers.reportReachability(undefined)
    if (response.type === 'tail') return
    if (response.type === 'record') this.#publish(response.record)
    else if (request.next !== undefined) this.#publish(request.next)
    // An aborted swap was applied. Its record is no longer at hand, so read it back.
    else this.#poll()
  }

  fault(): void {
    this.#disconnect('it sent an invalid packet')
  }

  drained(): void {}

  ended(reason: string): void {
    this.#disconnect(reason)
  }

  #bytesOf(record: ArbiterRecord): Uint8Array {
    return record === this.#received?.record ? this.#received.bytes : encodeRecord(record)
  }

  #recordOf(bytes: Uint8Array): ArbiterRecord | undefined {
    if (bytes === this.#proposed?.bytes) this.#received = this.#proposed
    else if (this.#received === undefined || !areSameBytes(bytes, this.#received.bytes)) {
      const record = decodeRecord(bytes)
      this.#received = record && { record, bytes: new Uint8Array(bytes) }
    }
    return this.#received?.record
  }

  #publish(bytes: Uint8Array): void {
    if (bytes.length === 0) return this.#watchers.reportRecord(undefined)
    const record = this.#recordOf(bytes)
    if (record !== undefined) this.#watchers.reportRecord(record)
  }

  #decode(bytes: Uint8Array): ArbiterRecord | undefined {
    if (bytes.length === 0) return undefined
    const record = this.#recordOf(bytes)
    if (record !== undefined) return record
    const remedy = 'check the hotpair version of the witness and both members'
    throw invalidRecordError(this.name, 'its format is not supported', remedy)
  }
}
