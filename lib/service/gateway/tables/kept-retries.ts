/**
 * Submits the kept results and the kept messages again, until their handlers run
 * (docs/PROTOCOL.md#kept-work). A kept timer fires by itself. Only the primary does this.
 */

import { isErrorCode, PairError } from '../../../api/errors.js'
import type { ProblemMessages } from '../../../api/problems.js'
import type { Timer } from '../../../ports/clock.js'
import type { KeptWork, Obstacle } from '../../../tables/kept.js'
import { millis } from '../../../util/branded.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import { packMessage } from '../../../wire/broker-input.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import { keptSourcePrefix, type TableState } from '../../replicated/table-state.js'
import { type InputOptions, submitResult } from '../effects/notes.js'

const restMs = millis(100)
const batchSize = 32
/** An obstacle seldom ends while the store stays the same, so it is then tried only this often. */
const unchangedRestMs = 5_000

/** The primary reads the message from the store. See `keptSourcePrefix`. */
const retryWith = (payloadBytes: number): Uint8Array =>
  packMessage({ topic: '', payload: new Uint8Array(payloadBytes) }, Infinity) ?? new Uint8Array(0)
const [ofKept, ofQueued] = [retryWith(0), retryWith(1)]

const countOf = (kept: KeptWork): number =>
  kept.resultCount + kept.queueLength + Number(kept.hasMessage)

interface RetryOptions extends InputOptions {
  readonly createId: () => string
}

/** One attempt at everything that is kept. */
interface Round {
  readonly digest: bigint
  readonly startedAt: number
  /** The key of the last result that was tried. */
  last: string | undefined
  isOver: boolean
}

export class KeptRetries {
  readonly #options: RetryOptions
  readonly #reported = new RepeatFilter()
  #round: Round | undefined
  #timer: Timer | undefined
  #isRunning = false
  #isClosed = false
  #source: { readonly name: string; seq: number } | undefined

  constructor(options: RetryOptions) {
    this.#options = options
  }

  get problems(): ProblemMessages {
    return { 'work-kept': this.#describe()?.text }
  }

  /** Call after each change of the role, each result, and periodically. It may be called in a frame. */
  update(): void {
    const rows = this.#rows
    if (rows === undefined) this.#round = undefined
    if (this.#isRunning || rows === undefined) return
    if (rows.kept.isEmpty && rows.keptTimers.size === 0) return
    this.#isRunning = true
    this.#timer = this.#options.clock.setTimer(restMs, () => void this.#run())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  get #rows(): TableState | undefined {
    const { role, current } = this.#options.member
    return role === 'primary' && !this.#isClosed ? current?.state.rows : undefined
  }

  async #run(): Promise<void> {
    this.#report()
    for (let rows = this.#rows; rows && !rows.kept.isEmpty; rows = this.#rows) {
      if (!(await this.#tryNext(rows))) break
    }
    this.#isRunning = false
    this.update()
  }

  /** Returns whether a handler has run. */
  async #tryNext({ kept, database }: TableState): Promise<boolean> {
    const now = this.#options.clock.now()
    const digest = database.store.digest()
    const former = this.#round
    if (former?.isOver && former.digest === digest && now - former.startedAt < unchangedRestMs)
      return false
    const round =
      former?.isOver === false ? former : { digest, startedAt: now, last: undefined, isOver: false }
    const results = kept.resultsAfter(round.last, batchSize)
    const pending = bookkeepingOf(this.#options.member.current?.state)?.effects?.pending
    const countBefore = countOf(kept)
    this.#round = {
      ...round,
      last: results.at(-1)?.key,
      isOver: results.length === 0 || results.length === kept.resultCount,
    }
    // A primary of release 0.4.0 may have ended the effect. Its result must not reach one with the same key.
    const due = results.filter(({ key, at }) => (pending?.get(key)?.at ?? at) === at)
    const queued = Math.min(kept.queueLength, kept.isQueueDue ? batchSize : 1)
    await Promise.allSettled([
      ...due.map((result) => submitResult(this.#options, result)),
      ...Array.from({ length: queued }, () => this.#submitMessage(ofQueued)),
      kept.hasMessage && this.#submitMessage(ofKept),
    ])
    return this.#rows?.kept === kept && countOf(kept) < countBefore
  }

  #submitMessage(data: Uint8Array): Promise<unknown> {
    const { member, createId } = this.#options
    this.#source ??= { name: keptSourcePrefix + createId(), seq: 0 }
    const [source, seq] = [this.#source.name, ++this.#source.seq]
    return new Promise((resolve) => {
      const reject = () => {
        // The source now has a gap.
        this.#source = undefined
        resolve(undefined)
      }
      member.submit({ data, source, seq, answer: { resolve, reject } })
    })
  }

  #report(): void {
    const { member, clock } = this.#options
    const found = this.#describe()
    // A pending index is part of an ordinary deployment.
    if (found === undefined || found.code === 'ERR_HOTPAIR_INDEX_PENDING') return
    if (isErrorCode(found.code) && this.#reported.admits(found.code, clock.now()))
      member.report(new PairError(found.code, found.text))
  }

  #describe(): { readonly code: string; readonly text: string } | undefined {
    const rows = this.#rows
    if (rows === undefined || (rows.kept.isEmpty && rows.keptTimers.size === 0)) return undefined
    const { kept, keptTimers } = rows
    const { failedTimers } = bookkeepingOf(this.#options.member.current?.state) ?? {}
    for (const name of keptTimers.keys()) if (!failedTimers?.has(name)) keptTimers.delete(name)
    const { message, resultCount, queueLength } = kept
    const [ofTimer] = keptTimers.values()
    const obstacle: Obstacle | undefined =
      kept.resultsAfter(undefined, 1)[0]?.obstacle ??
      (kept.firstQueued ?? message)?.obstacle ??
      ofTimer
    if (obstacle === undefined) return undefined
    const parts = [
      resultCount > 0 && `results of effects (${resultCount})`,
      keptTimers.size > 0 && `timers (${keptTimers.size})`,
      queueLength > 0 && `messages (${queueLength})`,
      message
        ? "a message and the broker's later ones"
        : kept.holdsAllMessages && "the broker's later ones",
    ]
    const held = kept.isFull ? ', and no effect starts' : ''
    const text = `${parts.filter(Boolean).join(', ')} are kept until their handlers can run${held}: ${obstacle.message}`
    return { code: obstacle.code, text }
  }
}
