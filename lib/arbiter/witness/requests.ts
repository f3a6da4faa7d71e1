/**
 * The outstanding requests of a witness client, waiting either for a connection or for a response.
 *
 * A request ends with a response, a timeout, a lost connection or an abort. A swap that fails after
 * it was sent has an unknown outcome; one that was never sent had no effect.
 *
 * The timeout starts again when a request is sent. Otherwise one that has waited for a slow connection
 * would expire at once, and close that connection.
 */

import { PairError } from '../../api/errors.js'
import type { PacketSocket } from '../../peer/packet-socket.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { Millis } from '../../util/branded.js'
import type { Refusal } from '../../wire/hello.js'
import { encodeWitness, type WitnessRequest, type WitnessResponse } from '../../wire/witness.js'
import { closedError, unknownOutcomeError, unreachableError } from '../failures.js'

export type RecordRequest = Extract<WitnessRequest, { readonly type: 'read' | 'swap' | 'tail' }>
type Success = Extract<WitnessResponse, { readonly type: 'record' | 'swapped' | 'tail' }>

interface Pending {
  readonly request: RecordRequest
  readonly signal: AbortSignal | undefined
  readonly settle: (result: Success | Error) => void
  isSent: boolean
  /** Undefined once it has fired, while the request awaits the end of a connection attempt. */
  timer: Timer | undefined
}

export class PendingRequests {
  readonly #name: string
  readonly #clock: ClockPort
  readonly #timeout: Millis
  readonly #onTimeout: () => void
  /** By request number, oldest first. */
  readonly #pending = new Map<number, Pending>()
  /** Those that have a listener. Adding and removing one for each request would delay a takeover. */
  readonly #signals = new WeakSet<AbortSignal>()
  #lastNumber = 0
  #connectionError: PairError | undefined
  #isConnecting = false

  /** `onTimeout` is called when a request that was sent has no response within `timeout`. */
  constructor(name: string, clock: ClockPort, timeout: Millis, onTimeout: () => void) {
    this.#name = name
    this.#clock = clock
    this.#timeout = timeout
    this.#onTimeout = onTimeout
  }

  get count(): number {
    return this.#pending.size
  }

  /** Numbers a request, starts its timeout and queues it for `flush`. */
  add(build: (number: number) => RecordRequest, signal: AbortSignal | undefined): Promise<Success> {
    // Number 0 is reserved for change notifications.
    this.#lastNumber = (this.#lastNumber % 0xffff_ffff) + 1
    const number = this.#lastNumber
    if (signal && !this.#signals.has(signal)) this.#listenTo(signal)
    return new Promise((resolve, reject) => {
      const settle = (result: Success | Error): void => {
        if (signal?.aborted) reject(signal.reason)
        else if (result instanceof Error) reject(result)
        else resolve(result)
      }
      const timer = this.#startTimer(number)
      this.#pending.set(number, { request: build(number), signal, settle, isSent: false, timer })
    })
  }

  /** No request expires until this attempt has ended, whose steps have their own timeouts. */
  onConnecting(): void {
    this.#isConnecting = true
  }

  /** There is no connection. Requests that time out unsent reject with `error`. */
  onConnectionFailed(error: PairError): void {
    this.#isConnecting = false
    this.#connectionError = error
    for (const [number, { timer }] of this.#pending) if (!timer) this.#settle(number, error)
  }

  /** Sends the requests that have not been sent yet. */
  flush(channel: PacketSocket): void {
    this.#isConnecting = false
    for (const [number, pending] of this.#pending) {
      if (pending.isSent) continue
      pending.isSent = true
      pending.timer?.clear()
      pending.timer = this.#startTimer(number)
      channel.write(encodeWitness(pending.request))
    }
  }

  /**
   * Settles the request that `response` belongs to. Returns undefined for a response that matches
   * no request ever made. `next` is the new record of a swap that its caller has not aborted.
   */
  complete(
    response: WitnessResponse,
  ): { readonly next: Uint8Array | undefined; readonly isRead: boolean } | undefined {
    const { type } = response
    if (type !== 'record' && type !== 'swapped' && type !== 'tail' && type !== 'failed')
      return undefined
    const { number } = response
    if (number === 0 || number > this.#lastNumber) return undefined
    const request = this.#pending.get(number)?.request
    if (type === 'swapped' && request?.type === 'read') return undefined
    if (request && type !== 'failed' && (type === 'tail') !== (request.type === 'tail'))
      return undefined
    this.#settle(number, type === 'failed' ? witnessError(this.#name, response) : response)
    return {
      next: request?.type === 'swap' ? request.next : undefined,
      isRead: request?.type === 'read',
    }
  }

  /** Fails the requests sent on a lost connection. Unsent ones wait for the next connection. */
  failSent(reason: string): void {
    for (const [number, { isSent, request }] of this.#pending) {
      if (!isSent) continue
      const toError = request.type === 'swap' ? unknownOutcomeError : unreachableError
      this.#settle(number, toError(this.#name, reason))
    }
  }

  /** Fails all requests with `error`, except that a swap already sent has an unknown outcome. */
  failAll(error: PairError): void {
    for (const [number, { isSent, request }] of this.#pending) {
      const isInDoubt = isSent && request.type === 'swap'
      this.#settle(number, isInDoubt ? unknownOutcomeError(this.#name, error.message) : error)
    }
  }

  #listenTo(signal: AbortSignal): void {
    this.#signals.add(signal)
    signal.addEventListener('abort', () => {
      for (const [number, pending] of this.#pending) {
        // The error is a placeholder: `settle` rejects with the signal's reason.
        if (pending.signal === signal) this.#settle(number, closedError())
      }
    })
  }

  #startTimer(number: number): Timer {
    return this.#clock.setTimer(this.#timeout, () => this.#expire(number))
  }

  #expire(number: number): void {
    const pending = this.#pending.get(number)
    if (pending === undefined) return
    pending.timer = undefined
    if (this.#isConnecting) return
    // The client drops the connection, which settles this request through `failSent`.
    if (pending.isSent) this.#onTimeout()
    this.#settle(number, this.#connectionError ?? unreachableError(this.#name, 'no connection'))
  }

  #settle(number: number, result: Success | Error): void {
    const pending = this.#pending.get(number)
    this.#pending.delete(number)
    pending?.timer?.clear()
    pending?.settle(result)
  }
}

/** Converts a failure that the witness reported, always about its storage, and adds the remedy. */
export function witnessError(name: string, { code, message }: Refusal): PairError {
  const remedy =
    code === 'ERR_HOTPAIR_ARBITER_RECORD'
      ? 'restore the file, or delete it while both members are stopped'
      : "check the witness's disk, and that no other witness uses its folder"
  return new PairError(code, `${name}: ${message}; ${remedy}`)
}
