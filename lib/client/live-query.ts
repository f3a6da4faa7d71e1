/**
 * The results of one live query, as an async iterator (docs/PROTOCOL.md#live-queries). It asks for a
 * result only while a reader waits, so a slow reader gets the latest and costs the pair nothing.
 */

import { CallError, type ErrorCode } from '../api/errors.js'
import type { Codec } from '../calls/codec.js'
import type { Link } from '../calls/link.js'
import {
  callerBytes,
  callOverheadBytes,
  isFailure,
  maxLiveArgsBytes,
  packTexts,
  readFailure,
  requestTypes,
} from '../calls/messages.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import type { Endpoints } from './endpoints.js'
import { noLiveText } from './options.js'
import type { Reader } from './subscription.js'

/** What the live queries of one client share. */
export interface LiveOwner {
  readonly clock: ClockPort
  readonly codec: Codec
  readonly endpoints: Endpoints
  /** By their current IDs. Each query adds and removes itself. */
  readonly queries: Map<number, LiveQuery<unknown>>
  nextId(): number
}

export interface LiveReading<Value> {
  /** Converts an encoded result. */
  readonly read: (reply: string) => Value
  /** Keeps no copy of the last result, and so repeats it on a new connection. */
  readonly mayRepeat?: boolean
}

interface LiveCall<Value> extends LiveReading<Value> {
  readonly name: string
  readonly args: string
  readonly caller: string | undefined
  /** For the first result. */
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

export class LiveQuery<Value> implements AsyncIterableIterator<Value> {
  readonly #owner: LiveOwner
  readonly #call: LiveCall<Value>
  readonly #readers: Reader<Value>[] = []
  #id: number
  /** The connection on which a member knows `#id`. */
  #link: Link | undefined
  #isAsking = false
  #lastReply: string | undefined
  #timer: Timer | undefined
  #isEnded = false
  /** Thrown once. */
  #error: unknown

  constructor(owner: LiveOwner, call: LiveCall<Value>) {
    this.#owner = owner
    this.#call = call
    this.#id = owner.nextId()
    owner.queries.set(this.#id, this)
    call.signal?.addEventListener('abort', this.#onAbort)
    if (call.signal?.aborted) this.end()
  }

  /** The client may return to this connection. With a new ID, it ignores the old results there. */
  rewind(): void {
    this.#leave()
    this.#id = this.#owner.nextId()
    this.#owner.queries.set(this.#id, this)
  }

  poll(): void {
    const { link } = this.#owner.endpoints
    if (this.#isAsking || this.#readers.length === 0 || link === undefined) return
    this.#isAsking = true
    if (this.#link) this.#send([requestTypes.liveNext, this.#id])
    else this.#open(link)
  }

  onReply(reply: string): void {
    this.#timer?.clear()
    this.#isAsking = false
    try {
      if (isFailure(reply)) throw readFailure(this.#owner.codec, reply)
      if (reply !== this.#lastReply) {
        const value = this.#call.read(reply)
        this.#readers.shift()?.resolve({ done: false, value })
      }
      if (!this.#call.mayRepeat) this.#lastReply = reply
      this.poll()
    } catch (error) {
      this.end(error)
    }
  }

  end(error?: unknown): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#error = error
    this.#lastReply = undefined
    this.#timer?.clear()
    this.#call.signal?.removeEventListener('abort', this.#onAbort)
    this.#leave()
    for (const reader of this.#readers.splice(0)) this.#dismiss(reader)
  }

  next(): Promise<IteratorResult<Value>> {
    return new Promise((resolve, reject) => {
      if (this.#isEnded) return this.#dismiss({ resolve, reject })
      const { clock, endpoints } = this.#owner
      const { timeoutMs } = this.#call
      this.#readers.push({ resolve, reject })
      if (Number.isFinite(timeoutMs)) {
        this.#timer ??= clock.setTimer(millis(timeoutMs), () =>
          this.#fail('ERR_HOTPAIR_TIMEOUT', `timed out (${endpoints.describe()})`),
        )
      }
      this.poll()
    })
  }

  async return(): Promise<IteratorResult<Value>> {
    this.end()
    return { done: true, value: undefined }
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  readonly #onAbort = (): void => this.end()

  #open(link: Link): void {
    const { takesLive, maxBytes } = this.#owner.endpoints
    const { name, args, caller } = this.#call
    if (!takesLive) return this.#fail('ERR_HOTPAIR_LIVE_UNSUPPORTED', `failed: ${noLiveText}`)
    const room = Math.min(maxLiveArgsBytes, maxBytes - callOverheadBytes - callerBytes(caller))
    if (Buffer.byteLength(args) > room)
      return this.#fail('ERR_HOTPAIR_INPUT_TOO_LARGE', `may have ${room} bytes of arguments`)
    this.#link = link
    const texts = caller === undefined ? [args] : [args, JSON.stringify(caller)]
    this.#send([requestTypes.live, this.#id, name, ...packTexts(texts)])
  }

  #leave(): void {
    this.#send([requestTypes.unsubscribe, this.#id])
    this.#owner.queries.delete(this.#id)
    this.#link = undefined
    this.#isAsking = false
  }

  #send(request: readonly unknown[]): void {
    this.#link?.send(this.#owner.codec.messages.encode(request))
  }

  #fail(code: ErrorCode, text: string): void {
    const message = `the live query ${JSON.stringify(this.#call.name)} ${text}`
    this.end(new CallError(code, 'not-executed', message))
  }

  #dismiss(reader: Reader<Value>): void {
    if (this.#error === undefined) reader.resolve({ done: true, value: undefined })
    else reader.reject(this.#error)
    this.#error = undefined
  }
}
