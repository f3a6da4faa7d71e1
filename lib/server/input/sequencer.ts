/**
 * What becomes the next frame of a primary: timers of the program that are due, and inputs in the
 * order of their arrival.
 *
 * Timers come first, but take at most half of a turn, so that a program which sets one after the
 * other does not lock its inputs out. Between turns the clock wakes the primary when the next timer
 * is due. Numbered is not processed: what a timer's frame finds is decided by the table of timers
 * at its place in the order.
 */

import { InputError } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, instant, millis } from '../../util/branded.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Replica } from '../replica/replica.js'
import type { SoloLog } from '../replica/solo-log.js'
import type { Input, InputQueue } from './queue.js'

/** Least pause before a timer that is nearly due: none at all would be a loop without a turn. */
const leastPauseMs = 1

export interface SequencerOptions {
  readonly clock: ClockPort
  /** What is numbered while this member rules alone is kept there. */
  readonly soloLog: SoloLog
}

export class Sequencer<State> {
  readonly #replica: Replica<State>
  readonly #queue: InputQueue
  readonly #clock: ClockPort
  readonly #soloLog: SoloLog
  #timersLeft = 0
  /** When the turn began, by both clocks: one moment for all of its frames. */
  #now: Instant = instant(0)
  #wall = 0
  #isHeld = false
  #alarm: { readonly due: number; readonly timer: Timer } | undefined

  constructor(
    replica: Replica<State>,
    queue: InputQueue,
    { clock, soloLog: alone }: SequencerOptions,
  ) {
    this.#replica = replica
    this.#queue = queue
    this.#clock = clock
    this.#soloLog = alone
  }

  /** Whether a timer is due or an input waits. */
  get hasWork(): boolean {
    return this.#queue.waitingCount > 0 || this.#isTimerDue
  }

  /** No timer becomes a frame while this is so: a member that ends leaves them to the other. */
  holdTimers(isHeld: boolean): void {
    this.#isHeld = isHeld
    this.#silence()
  }

  /** A turn of at most `most` frames begins at `now`. */
  begin(most: number, now: Instant): void {
    this.#timersLeft = Math.ceil(most / 2)
    this.#now = now
    this.#wall = this.#clock.wall()
  }

  /** The next frame of the turn, which bears `frameNo`; undefined when there is none. */
  next(frameNo: number): LoggedFrame | undefined {
    const frame = this.#nextTimer(frameNo) ?? this.#nextInput(frameNo)
    return frame && this.#soloLog.keep(frame)
  }

  /**
   * Has `wake` called when the next timer is due. One that is due by now is work (`hasWork`), which
   * is to be looked at after this.
   */
  arm(wake: () => void): void {
    const due = this.#isHeld ? undefined : this.#replica.timers.earliest
    if (due === this.#alarm?.due) return
    this.#silence()
    if (due === undefined) return
    const left = due - this.#replica.clock.stamp(this.#clock.now(), this.#clock.wall())
    if (left <= 0) return
    const pause = Math.max(leastPauseMs, left)
    const timer = this.#clock.setTimer(millis(pause), () => {
      this.#alarm = undefined
      wake()
    })
    this.#alarm = { due, timer }
  }

  /** This member rules no more. */
  end(): void {
    this.#silence()
  }

  get #isTimerDue(): boolean {
    if (this.#isHeld || this.#replica.timers.size === 0) return false
    const { earliest } = this.#replica.timers
    return earliest !== undefined && earliest <= this.#replica.clock.last
  }

  #silence(): void {
    this.#alarm?.timer.clear()
    this.#alarm = undefined
  }

  #stamp(): number {
    return this.#replica.clock.stamp(this.#now, this.#wall)
  }

  #nextTimer(frameNo: number): LoggedFrame | undefined {
    const { timers } = this.#replica
    if (timers.size === 0 || this.#isHeld || this.#timersLeft === 0) return undefined
    const stamp = this.#stamp()
    const entry = timers.takeDue(stamp)
    if (entry === undefined) return undefined
    this.#timersLeft -= 1
    const { name, setting, data } = entry
    return { frameNo, stamp, kind: 'timer', source: name, seq: setting, data }
  }

  #nextInput(frameNo: number): LoggedFrame | undefined {
    for (let input = this.#queue.shift(); input; input = this.#queue.shift()) {
      const { source, seq, data } = input
      if (source !== undefined && !this.#isNext(input, source, frameNo - 1)) continue
      const stamp = this.#stamp()
      if (source !== undefined) this.#replica.sources.take(source, seq, frameNo, data)
      this.#queue.await(input, frameNo)
      return { frameNo, stamp, kind: 'input', source: source ?? '', seq, data }
    }
    return undefined
  }

  /** `last`: the frame before it. */
  #isNext(input: Input, source: string, last: number): boolean {
    const verdict = this.#replica.sources.classify(source, input.seq)
    switch (verdict.type) {
      case 'next':
        return true
      case 'gap':
        this.#queue.awaitRefusal(input, last, () => this.#gapBefore(input, source))
        return false
      case 'known':
        this.#queue.awaitDuplicate(input, verdict.frameNo, verdict.isNewest)
        this.#replica.sources.checkDuplicate(source, input.seq, input.data)
        return false
    }
  }

  /** Undefined: it was closed meanwhile. */
  #gapBefore({ seq }: Input, source: string): InputError | undefined {
    const verdict = this.#replica.sources.classify(source, seq)
    if (verdict.type !== 'gap') return undefined
    const { expected } = verdict
    const text = `source ${JSON.stringify(source)} sent ${seq} where ${expected} is next; it was not taken`
    return new InputError('ERR_HOTPAIR_INPUT_GAP', text, expected)
  }
}
