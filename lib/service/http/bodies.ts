/**
 * Reads the bodies of requests within a bound on their total size. A body counts until its call is
 * answered. Small ones have their own allowance, so that uploads never hold up ordinary calls.
 */

import type { IncomingMessage } from 'node:http'
import type { Usage } from '../../api/service-status.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { smallBytes, TurnBudget } from '../gateway/turn-budget.js'
import { Refusal } from './responses.js'
import { Semaphore } from './semaphore.js'

const allowanceBytes = 32 * 1_048_576
/** What a byte of JSON costs of a turn's budget. */
export const parseCost = 4
/** Node.js buffers up to 64 KiB for each. */
const maxWaiting = 1_024
/** While others wait, an upload must bring `smallBytes` in this time. */
const progressMs = millis(5_000)

export class Bodies {
  readonly maxBytes: number
  readonly small: Semaphore = new Semaphore(allowanceBytes)
  readonly large: Semaphore
  readonly parseBudget: TurnBudget = new TurnBudget(systemClock)

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
    this.large = new Semaphore(Math.max(allowanceBytes, 2 * maxBytes))
  }

  get usage(): Usage {
    return { used: this.small.used + this.large.used, limit: this.small.limit + this.large.limit }
  }
}

/** One request's share of `Bodies`. */
export class Body {
  /** Set it before the first reservation. */
  caller: string | undefined
  readonly #bodies: Bodies
  readonly #request: IncomingMessage
  readonly #timeoutMs: number
  #held: { readonly allowance: Semaphore; readonly bytes: number } | undefined

  constructor(bodies: Bodies, request: IncomingMessage, timeoutMs: number) {
    this.#bodies = bodies
    this.#request = request
    this.#timeoutMs = timeoutMs
  }

  /** Undefined if the body is chunked. */
  get declaredBytes(): number | undefined {
    const { headers, httpVersionMajor } = this.#request
    if (headers['content-length'] !== undefined) return Number(headers['content-length'])
    return headers['transfer-encoding'] || httpVersionMajor > 1 ? undefined : 0
  }

  /** The whole body, if it is small, has arrived with its headers, and has room. */
  readAtOnce(): Buffer | undefined {
    const request = this.#request
    const { maxBytes, small } = this.#bodies
    const bytes = request.readableLength
    if (bytes !== this.declaredBytes || bytes > Math.min(smallBytes, maxBytes)) return undefined
    // Other middleware may have begun to use the stream.
    if (request.readableFlowing !== null || request.readableEncoding || request.destroyed)
      return undefined
    if (!small.tryAcquire(bytes, this.caller)) return undefined
    this.#held = { allowance: small, bytes }
    const content: Buffer = request.read(bytes)
    request.resume()
    return content
  }

  /** Rejects with a Refusal. */
  async read(): Promise<Buffer> {
    const { maxBytes } = this.#bodies
    const chunks: Buffer[] = []
    const { declaredBytes } = this
    for (const bytes of declaredBytes === undefined
      ? [Math.min(smallBytes, maxBytes), maxBytes]
      : [declaredBytes]) {
      if (bytes > maxBytes) break
      await this.reserve(bytes)
      if (await this.#collect(chunks, bytes)) return Buffer.concat(chunks)
    }
    throw new Refusal(
      413,
      `the body exceeds ${maxBytes} bytes (limits.inputBytes)`,
      'ERR_HOTPAIR_INPUT_TOO_LARGE',
    )
  }

  /** Replaces an earlier reservation. Rejects with a Refusal. */
  async reserve(wanted: number): Promise<void> {
    const bytes = Math.min(wanted, this.#bodies.maxBytes)
    const allowance = bytes > smallBytes ? this.#bodies.large : this.#bodies.small
    this.release()
    if (!allowance.tryAcquire(bytes, this.caller) && !(await this.#wait(allowance, bytes))) {
      throw new Refusal(
        503,
        'too many bytes of requests are in progress; try again',
        'ERR_HOTPAIR_QUEUE_FULL',
      )
    }
    this.#held = { allowance, bytes }
  }

  /** Resolves in a turn that has time to parse `bytes`. */
  async untilParseTurn(bytes: number): Promise<void> {
    if (bytes > smallBytes) await this.#bodies.parseBudget.take(parseCost * bytes)
  }

  release(): void {
    this.#held?.allowance.release(this.#held.bytes, this.caller)
    this.#held = undefined
  }

  /** A body that a parser has read would take memory while it waited. */
  async #wait(allowance: Semaphore, bytes: number): Promise<boolean> {
    if (!allowance.mayWait(maxWaiting, this.caller) || this.#request.readableEnded) return false
    const waiting = new AbortController()
    const timer = systemClock.setTimer(millis(this.#timeoutMs), () => waiting.abort())
    this.#request.once('close', () => waiting.abort())
    return await allowance.acquire(bytes, waiting.signal, this.caller).finally(() => timer.clear())
  }

  /** Resolves with true at the end of the body, or with false once `chunks` exceed `maxBytes`. */
  #collect(chunks: Buffer[], maxBytes: number): Promise<boolean> {
    const request = this.#request
    let bytes = chunks.reduce((sum, { length }) => sum + length, 0)
    let checkedBytes = bytes
    return new Promise((resolve, reject) => {
      const finish = (refusal?: Refusal) => {
        timer.clear()
        request.pause().off('data', onData).off('end', finish).off('error', onCut)
        if (refusal) reject(refusal)
        else resolve(bytes <= maxBytes)
      }
      const onCut = () => finish(new Refusal(400, 'the request was cut off'))
      const onData = (chunk: Buffer) => {
        chunks.push(chunk)
        bytes += chunk.length
        if (bytes > maxBytes) finish()
      }
      const check = () => {
        const isSlow = bytes - checkedBytes < smallBytes && this.#held?.allowance.waitingCount
        if (isSlow)
          return finish(new Refusal(408, 'the body arrives too slowly while other requests wait'))
        checkedBytes = bytes
        timer = systemClock.setTimer(progressMs, check)
      }
      let timer = systemClock.setTimer(progressMs, check)
      if (request.readableEnded || bytes > maxBytes) finish()
      else if (request.destroyed) onCut()
      else request.on('data', onData).on('end', finish).on('error', onCut).resume()
    })
  }
}
