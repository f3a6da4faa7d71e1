/**
 * Chooses the primary's next frame from the due timers and the `InputQueue`, and so fixes the order
 * in which both members process them. Duplicates and gaps are filtered out here.
 *
 * Timers go first. So that a chain of them cannot starve inputs, they get at most half of a turn's
 * frames, and an input that they have kept waiting goes before those that become due later.
 * A timer may be cleared between the numbering and the processing of its frame; the replica checks
 * for that (docs/PROTOCOL.md#timers).
 */

import { InputError } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, instant, millis } from '../../util/branded.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Replica } from '../replica/replica.js'
import type { SoloLog } from '../replica/solo-log.js'
import type { Input, InputQueue } from './queue.js'
import { TurnPause } from './turn-pause.js'

/** The shortest wait for a timer that is nearly due. With none, the primary would spin. */
const minWakeUpMs = 1
/** Pair time follows the wall clock only slowly, and reading that passes through the determinism guard. */
const wallReadMs = 10

export class Sequencer<State> {
  /** The last input came from the follower, whose service answers it only after processing it. */
  isForwarded = false
  readonly #replica: Replica<State>
  readonly #queue: InputQueue
  readonly #clock: ClockPort
  readonly #soloLog: SoloLog
  readonly #hasOlderPeer: () => boolean
  readonly #pause: TurnPause
  /** How many more timer frames the current turn may have. */
  #timerBudget = 0
  /** The start of the turn on the monotonic clock. All its frames share this time. */
  #turnStartedAt: Instant = instant(0)
  #wall = 0
  #wallReadAt = Number.NEGATIVE_INFINITY
  #turnStamp: number | undefined
  /** A turn takes one step of the work in the background. */
  #dueStep: Uint8Array | undefined
  /** The last turn has had no time or room left after its step. */
  #hasEndedWithStep = false
  /** The inputs that a timer has passed at the pair time `stamp`. It ends with the turn that begins to take them. */
  #passed: { readonly stamp: number; readonly arrivals: number; isBegun: boolean } | undefined
  #areTimersStopped = false
  /** Wakes the primary when the earliest timer is due, at the pair time `due`. */
  #wakeUp: { readonly due: number; readonly timer: Timer } | undefined

  constructor(
    replica: Replica<State>,
    queue: InputQueue,
    {
      clock,
      soloLog,
      hasOlderPeer = () => false,
    }: {
      readonly clock: ClockPort
      readonly soloLog: SoloLog
      readonly hasOlderPeer?: () => boolean
    },
  ) {
    this.#replica = replica
    this.#queue = queue
    this.#clock = clock
    this.#pause = new TurnPause(clock)
    this.#soloLog = soloLog
    this.#hasOlderPeer = hasOlderPeer
  }

  /** Whether an input is waiting, or a timer or a step in the background is due. */
  get hasWork(): boolean {
    return this.#isOtherWorkDue() || this.#step() !== undefined
  }

  /** False if `next` would certainly return undefined. */
  get mayHaveWork(): boolean {
    return (
      this.#queue.waitingCount > 0 || this.#replica.timers.size > 0 || this.#dueStep !== undefined
    )
  }

  beginTurn(maxFrames: number, now: Instant): void {
    this.#timerBudget = Math.ceil(maxFrames / 2)
    this.#turnStartedAt = now
    if (now - this.#wallReadAt >= wallReadMs) {
      this.#wall = this.#clock.wall()
      this.#wallReadAt = now
    }
    this.#turnStamp = undefined
    // Steps that each take a whole turn would otherwise hold up all other work.
    this.#dueStep = this.#hasEndedWithStep && this.#isOtherWorkDue() ? undefined : this.#step()
    this.#hasEndedWithStep = false
    if (this.#passed?.isBegun) this.#passed = undefined
  }

  /** Begins a pause if one is needed, and calls `wake` at its end. `endedAt` is the end of the last frame. */
  endTurn(endedAt: Instant, wake: () => void): void {
    if (!this.#areTimersStopped) this.#pause.afterTurn(this.#turnStartedAt, endedAt, wake)
  }

  /** A cheap stand-in for a call of `next` that would find no work. Returns false if there may be some. */
  endIfIdle(): boolean {
    if (this.mayHaveWork) return false
    this.#hasEndedWithStep = false
    return true
  }

  /** Returns the next frame, numbered `frameNo`, or undefined if there is no work. */
  next(frameNo: number): LoggedFrame | undefined {
    if (this.#areInputsHeld) return undefined
    const step = this.#dueStep
    this.#hasEndedWithStep = step !== undefined
    if (step) return this.own(frameNo, step)
    // A duplicate or a gap makes no frame, and a timer may have to precede the input after it.
    do {
      const frame = this.#nextTimer(frameNo) ?? this.#nextInput(frameNo)
      if (frame) return this.#soloLog.addFrame(frame)
    } while (!this.#areInputsHeld && this.#queue.hasDue(this.#replica))
    return undefined
  }

  /** Whether this turn has a waiting input or a due timer. */
  get hasWorkInTurn(): boolean {
    this.#stamp()
    return this.hasWork
  }

  /** A frame with an input of the member's own, which nobody waits for. */
  own(frameNo: number, data: Uint8Array): LoggedFrame {
    this.#dueStep = undefined
    const stamp = this.#stamp()
    return this.#soloLog.addFrame({ frameNo, stamp, kind: 'input', source: '', seq: 0, data }, true)
  }

  /**
   * Calls `wake` when the earliest timer becomes due. It does not for one that is due already, so
   * check `hasWork` afterwards.
   */
  setWakeUp(wake: () => void): void {
    const due = this.#areTimersStopped ? undefined : this.#replica.timers.earliest
    if (due === this.#wakeUp?.due) return
    this.#clearWakeUp()
    if (due === undefined) return
    const remainingMs = due - this.#replica.clock.stamp(this.#clock.now(), this.#clock.wall())
    if (remainingMs <= 0) return
    const timer = this.#clock.setTimer(millis(Math.max(minWakeUpMs, remainingMs)), () => {
      this.#wakeUp = undefined
      wake()
    })
    this.#wakeUp = { due, timer }
  }

  /** Call when this member stops being primary. */
  reset(): void {
    this.#clearWakeUp()
    this.#pause.end()
    this.#passed = undefined
  }

  /** Permanently stops pausing, and turning timers into frames. Those that a pause has held still precede its inputs. */
  stopTimers(): void {
    if (this.#areTimersStopped) return
    const wasPaused = this.#pause.isActive
    this.#areTimersStopped = true
    this.reset()
    if (!wasPaused) return
    const stamp = this.#replica.clock.stamp(this.#clock.now(), this.#clock.wall())
    this.#passed = { stamp, arrivals: this.#queue.arrivals, isBegun: false }
  }

  #clearWakeUp(): void {
    this.#wakeUp?.timer.clear()
    this.#wakeUp = undefined
  }

  get #areTimersHeld(): boolean {
    return this.#areTimersStopped ? !this.#hasPassedInput : this.#pause.isActive
  }

  /** A pause lets only those inputs through that no timer must precede, so that they are answered in it. */
  get #areInputsHeld(): boolean {
    if (!this.#pause.isActive) return false
    const { earliest = Number.POSITIVE_INFINITY } = this.#replica.timers
    return !this.#passed || !this.#hasPassedInput || earliest <= this.#passed.stamp
  }

  get #hasPassedInput(): boolean {
    const passed = this.#passed
    return passed !== undefined && this.#queue.hasDueAmong(passed.arrivals, this.#replica)
  }

  #step(): Uint8Array | undefined {
    return this.#areTimersStopped || this.#pause.isActive ? undefined : this.#replica.nextStep
  }

  #isOtherWorkDue(): boolean {
    if (this.#areInputsHeld) return false
    return this.#queue.hasDue(this.#replica) || this.#isTimerDue()
  }

  #isTimerDue(): boolean {
    if (this.#areTimersHeld || this.#replica.timers.size === 0) return false
    const { earliest } = this.#replica.timers
    return (
      earliest !== undefined &&
      earliest <= this.#replica.clock.last &&
      this.#replica.admits('timer')
    )
  }

  #stamp(): number {
    const now = this.#turnStartedAt
    this.#turnStamp ??= this.#replica.clock.stamp(now, this.#wall + (now - this.#wallReadAt))
    return this.#turnStamp
  }

  #nextTimer(frameNo: number): LoggedFrame | undefined {
    const { timers } = this.#replica
    if (timers.size === 0 || this.#areTimersHeld || this.#timerBudget === 0) return undefined
    if (!this.#replica.admits('timer')) return undefined
    const stamp = this.#stamp()
    if (!this.#hasPassedInput) this.#passed = undefined
    const entry = timers.takeDue(this.#passed?.stamp ?? stamp)
    if (entry === undefined) return undefined
    this.#timerBudget -= 1
    const { waitingCount, arrivals } = this.#queue
    if (waitingCount > 0) this.#passed ??= { stamp, arrivals, isBegun: false }
    const { name, setting, data } = entry
    return { frameNo, stamp, kind: 'timer', source: name, seq: setting, data }
  }

  #nextInput(frameNo: number): LoggedFrame | undefined {
    const input = this.#queue.shift(this.#replica)
    if (input === undefined) return undefined
    const { source, seq, data } = input
    if (this.#passed) this.#passed.isBegun = true
    if (source !== undefined && !this.#admit(input, source, frameNo - 1)) return undefined
    const stamp = this.#stamp()
    const given: LoggedFrame = { frameNo, stamp, kind: 'input', source: source ?? '', seq, data }
    // An older peer runs a request of its own as it has submitted it, whatever the frame holds.
    const isFixed = input.isForwarded === true && this.#hasOlderPeer()
    const frame = isFixed ? given : this.#replica.suspects.screen(given)
    if (source !== undefined) this.#replica.sources.record(source, seq, frameNo, data)
    this.#queue.awaitCommit(input, frameNo)
    this.isForwarded = input.isForwarded === true
    return frame
  }

  /** Returns true if `input` is the next one of its source. Otherwise queues its answer. */
  #admit(input: Input, source: string, lastFrameNo: number): boolean {
    const match = this.#replica.sources.classify(source, input.seq, input.data)
    switch (match.type) {
      case 'next':
        return true
      case 'gap':
        this.#queue.awaitRejection(input, lastFrameNo, () => this.#gapError(input, source))
        return false
      case 'known':
        this.#queue.awaitDuplicate(input, match.frameNo, match.isNewest)
        this.#replica.sources.checkDuplicate(source, input.seq, input.data)
        return false
    }
  }

  /** Returns undefined if the gap has been filled meanwhile. */
  #gapError({ seq, data }: Input, source: string): InputError | undefined {
    const match = this.#replica.sources.classify(source, seq, data)
    if (match.type !== 'gap') return undefined
    const { expected } = match
    const text =
      `source ${JSON.stringify(source)} sent seq ${seq}, but ${expected} is next; ` +
      'the input was not accepted, so send the missing ones first'
    return new InputError('ERR_HOTPAIR_INPUT_GAP', text, expected)
  }
}
