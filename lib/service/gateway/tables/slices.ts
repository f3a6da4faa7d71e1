/** Divides one reader's work into slices, between which the event loop serves calls. */

import type { CallbackOwner, NamedCall, ReadGuard } from '../../../api/program.js'
import { tolerate } from '../../../globals/late-errors.js'
import type { ClockPort } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import type { Pace } from '../../../tables/streamed.js'
import { TableError } from '../../../tables/table-error.js'
import { millis } from '../../../util/branded.js'
import type { Background } from '../load/background.js'

const sliceMs = 1
const readsPerLook = 16
/** Where work takes no time, as in a simulation, so many rows count as a millisecond. */
const rowsPerVirtualMs = 256
/** Virtual time passes unless a turn is due, and a query may need several for the promises of one row. */
const maxIdleTurns = 16
const hangShare = 0.75

export interface SliceParts {
  readonly clock: ClockPort
  readonly background: Background
  readonly signal: AbortSignal
  readonly guard: ReadGuard | undefined
  /** What a hang or crash within a slice is blamed on. */
  readonly call?: NamedCall | undefined
  readonly afterSlice?: (() => void) | undefined
}

export class Slices implements Pace, CallbackOwner {
  readonly #parts: SliceParts
  /** Undefined between two slices. */
  #startedAt: number | undefined
  /** Of the slices since the last rest. One that awaits something else ends without a rest. */
  #usedMs = 0
  #hangAfterMs = Infinity
  #rowCount = 0
  /** Since the last row. */
  #readCount = 0
  #lookedAt = Number.NaN
  /** Zero unless a turn is scheduled. */
  #turnsLeft = 0
  #rest: Promise<void> | undefined
  /** The first row after a rest is always read, or a slow machine might never get one. */
  #isRested = false

  constructor(parts: SliceParts) {
    this.#parts = parts
  }

  /** Any code of the query belongs to a slice, whether or not it reads. */
  enter(): number {
    const { clock, guard, call } = this.#parts
    this.#hangAfterMs = (call && guard?.markRead?.(call)) ?? Infinity
    if (this.#startedAt !== undefined) return this.#startedAt
    const isTurnDue = this.#turnsLeft > 0
    this.#startedAt = clock.now()
    this.#turnsLeft = maxIdleTurns
    if (!isTurnDue) this.#awaitTurn()
    return this.#startedAt
  }

  leave(): void {
    const { guard, call } = this.#parts
    if (call) guard?.markRead?.(undefined)
  }

  pause(): Promise<void> | undefined {
    if (this.#rest !== undefined) return this.#rest
    const startedAt = this.#begin()
    this.#readCount = 0
    this.#rowCount += 1
    // Any row may be the first slow one, so each is worth a look at the clock.
    const now = this.#parts.clock.now()
    const isVirtual =
      now === this.#lookedAt && now === startedAt && this.#rowCount % rowsPerVirtualMs === 0
    this.#lookedAt = now
    const isOver = !this.#isRested && this.#usedMs + now - startedAt >= sliceMs
    this.#isRested = false
    return isVirtual || isOver ? this.#beginRest(isVirtual) : undefined
  }

  check(): void {
    const startedAt = this.#begin()
    if (++this.#readCount % readsPerLook !== 0) return
    if (this.#parts.clock.now() - startedAt < hangShare * this.#hangAfterMs) return
    const text =
      'a long query has run for 3/4 of hangAfterMs without a pause; only "for await" over a range lets other calls run'
    throw new TableError('ERR_HOTPAIR_LONG_QUERY', text)
  }

  #begin(): number {
    // The query may have left a promise behind that nobody awaits.
    if (this.#parts.signal.aborted)
      throw tolerate(new TableError('ERR_HOTPAIR_CLOSED', 'the long query has ended'))
    return this.#startedAt ?? this.enter()
  }

  #end(): void {
    if (this.#startedAt === undefined) return
    if (this.#lookedAt > this.#startedAt) this.#usedMs += this.#lookedAt - this.#startedAt
    this.#startedAt = undefined
    this.#parts.afterSlice?.()
  }

  /** Other work shares the queue, and must not count as the query's. */
  readonly #beginRest = outsideRequests((isVirtual: boolean): Promise<void> => {
    const { clock, background } = this.#parts
    this.#end()
    this.#rest = new Promise((resolve) => {
      const resume = () => {
        this.#rest = undefined
        this.#isRested = true
        resolve()
      }
      if (isVirtual) clock.setTimer(millis(1), resume)
      else background.after(this.#usedMs, resume)
    })
    this.#usedMs = 0
    return this.#rest
  })

  readonly #awaitTurn = outsideRequests(() => this.#parts.clock.nextTurn(this.#onTurn))

  readonly #onTurn = (): void => {
    this.leave()
    this.#end()
    if (--this.#turnsLeft > 0) this.#parts.clock.nextTurn(this.#onTurn)
  }
}
