/** Keeps a connection to a broker open, and reports why it is not. */

import { asPairError, PairError } from '../api/errors.js'
import { Backoff } from '../peer/backoff.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'

const maxRetryMs = millis(1_000)
/**
 * A primary that wakes from a freeze learns within this time that it was replaced, and so does not
 * take an MQTT session back. It also bounds how fast two clients with one ID displace each other.
 */
const minRetryMs = 100

export interface Link {
  /** Resolves with the cause when the connection has ended. */
  readonly ended: Promise<PairError>
  close(): Promise<void>
}

export interface ConnectionOwner<Open extends Link> {
  /**
   * Rejects with `ERR_HOTPAIR_BROKER_UNREACHABLE` or `ERR_HOTPAIR_BROKER_REFUSED`. `signal` aborts
   * on `close`, which waits for the attempt to end.
   */
  dial(signal: AbortSignal): Promise<Open>
  /** `link` has changed. */
  onChange(): void
  setProblem(error: PairError | undefined): void
}

export class Connection<Open extends Link> {
  /** Undefined while the broker is away. */
  link: Open | undefined
  /** Why the broker is away. */
  failure: PairError = new PairError('ERR_HOTPAIR_BROKER_UNREACHABLE', 'not connected yet')
  readonly #owner: ConnectionOwner<Open>
  readonly #closing = new AbortController()
  #running: Promise<void> | undefined

  constructor(owner: ConnectionOwner<Open>) {
    this.#owner = owner
  }

  /** Resolves after the first attempt. Rejects, and tries no more, if the broker refuses that. */
  async open(): Promise<void> {
    await this.#dial()
    if (this.link === undefined && this.failure.code === 'ERR_HOTPAIR_BROKER_REFUSED') {
      throw this.failure
    }
    this.#running = this.#keepOpen()
  }

  /** Like `open`, but keeps trying after a refusal. */
  start(): void {
    this.#running = this.#dial().then(() => this.#keepOpen())
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#owner.setProblem(undefined)
    await this.link?.close()
    await this.#running
  }

  async #keepOpen(): Promise<void> {
    const { signal } = this.#closing
    const retry = new Retry(minRetryMs)
    for (;;) {
      if (this.link) {
        const cause = await this.link.ended
        this.link = undefined
        this.#fail(cause)
        this.#owner.onChange()
        retry.reset()
      }
      await retry.wait(signal)
      if (signal.aborted) return
      await this.#dial()
    }
  }

  async #dial(): Promise<void> {
    try {
      const link = await this.#owner.dial(this.#closing.signal)
      if (this.#closing.signal.aborted) return await link.close()
      this.link = link
    } catch (error) {
      return this.#fail(asPairError(error, 'ERR_HOTPAIR_BROKER_UNREACHABLE'))
    }
    this.#owner.setProblem(undefined)
    this.#owner.onChange()
  }

  #fail(error: PairError): void {
    this.failure = error
    if (!this.#closing.signal.aborted) this.#owner.setProblem(error)
  }
}

/** The waits between the attempts of one operation. */
export class Retry {
  readonly #backoff = new Backoff(Math.random)
  readonly #minMs: number

  constructor(minMs = 0) {
    this.#minMs = minMs
  }

  /** Resolves early if `signal` aborts. */
  wait(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const end = () => {
        timer.clear()
        signal.removeEventListener('abort', end)
        resolve()
      }
      const delay = Math.max(this.#minMs, this.#backoff.next(maxRetryMs))
      const timer = systemClock.setTimer(millis(delay), end)
      signal.addEventListener('abort', end)
    })
  }

  reset(): void {
    this.#backoff.reset()
  }
}
