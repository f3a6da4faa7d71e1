/** One watch, subscription or live query, as an async iterator that lasts from one stream to the next. */

import { asPairError, CallError } from '../api/errors.js'
import type { Watched } from '../api/service.js'
import { bareMessage } from '../client/options.js'
import { Deque } from '../util/deque.js'
import { failureOf, isProxyRefusal } from './attempt.js'
import { backoffMs, pause, setTimer, steadyMs } from './clock.js'
import type { Message } from './event-stream.js'
import { fromTagged } from './values.js'

/**
 * A shared stream cannot wait for one reader. With this many characters unread, a watch leaves its
 * stream until they are read.
 */
const maxUnreadLength = 4 * 1_048_576
/** A proxy's refusal that lasts longer is meant, as when a login has expired. */
const maxRefusedMs = 3_000

export interface WatchSettings {
  readonly subject: string
  readonly path: string
  /** For the start. Resuming has none. */
  readonly timeoutMs: number
  readonly select: (item: Watched & { readonly result?: unknown }) => unknown
  /** Each item replaces the unread one, and is dropped if it equals the last that was read. */
  readonly keepsLatest?: boolean
  /** May replace the error that ends the watch. */
  readonly explain?: ((error: unknown) => unknown) | undefined
  /** Passes messages to `watch`, until `signal` aborts at the latest. A rejection ends the watch. */
  readonly attach: (watch: Watch, signal: AbortSignal) => Promise<void>
  readonly onEnd: () => void
  /** Called when the watch is interrupted, and when it has resumed. */
  readonly onStale: (isStale: boolean) => void
}

export class Watch {
  readonly subject: string
  readonly path: string
  readonly items: AsyncIterableIterator<unknown>
  /** Resolves once the start is fixed, or has failed. */
  readonly opened: Promise<void>
  /** Of the last message received, whether or not it has been read. Undefined before the start. */
  lastId: string | undefined
  readonly #settings: WatchSettings
  readonly #ending = new AbortController()
  readonly #unread = new Deque<string>()
  #unreadLength = 0
  /** Only with `keepsLatest`. */
  #lastRead: string | undefined
  #attachment = new AbortController()
  #messageCount = 0
  /** Attachments since one last had more than its first message. */
  #retries = 0
  #isStale = false
  #refusedSince: number | undefined
  #lastProblem = 'no answer'
  /** Thrown after the unread items. */
  #error: unknown
  #onOpened = (): void => {}
  /** Set while the reader waits. */
  #onReadable: (() => void) | undefined
  #onEmpty: (() => void) | undefined

  constructor(settings: WatchSettings) {
    this.#settings = settings
    this.subject = settings.subject
    this.path = settings.path
    const clearTimer = setTimer(settings.timeoutMs, () => {
      const text = `${this.subject} timed out (${this.#lastProblem})`
      this.fail(new CallError('ERR_HOTPAIR_TIMEOUT', 'not-executed', text))
    })
    this.opened = new Promise<void>((resolve) => {
      this.#onOpened = resolve
    }).then(clearTimer)
    const items = this.#read()
    this.items = {
      next: () => items.next(),
      return: () => {
        this.end()
        return items.return(undefined)
      },
      [Symbol.asyncIterator]: () => this.items,
    }
    this.#stayAttached().catch((error) => this.fail(error))
  }

  get isEnded(): boolean {
    return this.#ending.signal.aborted
  }

  receive({ id, event, data }: Message): void {
    if (event === 'failure') return this.#onFailure(data ?? '')
    if (this.#unreadLength > maxUnreadLength && !this.#onReadable) return this.detach()
    if (++this.#messageCount > 1) this.#retries = 0
    if (this.lastId === undefined) this.#onOpened()
    this.#refusedSince = undefined
    this.lastId = id ?? this.lastId
    this.setStale(false)
    if (!data || event) return
    if (this.#settings.keepsLatest) this.#unread.clear()
    else this.#unreadLength += data.length
    if (data !== this.#lastRead) this.#unread.push(data)
    this.#onReadable?.()
  }

  setStale(isStale: boolean): void {
    if (this.#isStale === isStale || this.lastId === undefined) return
    this.#isStale = isStale
    this.#settings.onStale(isStale)
  }

  /** Records a problem that is retried, for the message of a timeout. */
  noteProblem(text: string): void {
    if (isProxyRefusal(text)) {
      this.#refusedSince ??= steadyMs()
      const message = `${this.subject} failed (${text})`
      if (steadyMs() - this.#refusedSince >= maxRefusedMs)
        return this.fail(new CallError('ERR_HOTPAIR_CLIENT_PROTOCOL', 'not-executed', message))
    }
    this.#lastProblem = text
    if (!this.isEnded) this.setStale(true)
  }

  /** Leaves the stream, and attaches again. */
  detach(): void {
    this.#attachment.abort()
  }

  fail(error: unknown): void {
    if (this.isEnded) return
    this.#error = this.#settings.explain?.(error) ?? error
    this.#stop()
  }

  readonly end = (): void => {
    this.#error = undefined
    this.#lastRead = undefined
    this.#unread.clear()
    this.#stop()
  }

  #stop(): void {
    this.#ending.abort()
    this.detach()
    this.setStale(false)
    this.#onOpened()
    this.#onReadable?.()
    if (this.#unread.length === 0) this.#settings.onEnd()
  }

  #onFailure(data: string): void {
    try {
      const failure = failureOf(JSON.parse(data))
      if (failure?.kind === 'final') throw failure.error
      this.noteProblem(failure ? bareMessage(failure.error) : 'an unknown failure')
      this.detach()
    } catch (error) {
      this.fail(error)
    }
  }

  async #stayAttached(): Promise<void> {
    while (!this.isEnded) {
      this.#attachment = new AbortController()
      this.#messageCount = 0
      await this.#settings.attach(this, this.#attachment.signal)
      if (this.#unreadLength > maxUnreadLength) {
        this.setStale(false)
        await new Promise<void>((resolve) => {
          this.#onEmpty = resolve
        })
      } else await pause(backoffMs(this.#retries++), this.#ending.signal)
    }
  }

  async *#read(): AsyncGenerator<unknown> {
    try {
      for (;;) {
        while (this.#unread.length > 0) yield this.#take()
        if (this.#error) throw this.#error
        if (this.isEnded) return
        this.#onEmpty?.()
        await new Promise<void>((resolve) => {
          this.#onReadable = resolve
        })
        this.#onReadable = undefined
      }
    } catch (error) {
      throw asPairError(error, 'ERR_HOTPAIR_CLIENT_PROTOCOL')
    } finally {
      this.end()
    }
  }

  #take(): unknown {
    const data = this.#unread.shift() ?? ''
    if (this.#settings.keepsLatest) this.#lastRead = data
    else this.#unreadLength -= data.length
    return this.#settings.select(Object(fromTagged(JSON.parse(data))))
  }
}
