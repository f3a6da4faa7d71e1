/**
 * Drives the core: adds time and randomness to each input, calls `step` and executes the effects.
 *
 * Inputs are queued and run to completion, so one that an effect causes is handled afterwards. A
 * barrier delays all later effects, including those of later inputs, so "stored before announced"
 * always holds. Every transition is checked against the invariants, in production too, and a
 * violation stops the member.
 *
 * The heartbeat thread must not step down while a decision is being made or executed. It is
 * disarmed before each input and rearmed after the last effect. If it has already stepped down,
 * that is handled first, so no decision contradicts it (docs/PROTOCOL.md#stalls-and-hangs).
 */

import { PairError } from '../api/errors.js'
import { type BarrierEffect, type Effect, type InstantEffect, isBarrier } from '../core/effect.js'
import type { CoreInput, Event, TimerName } from '../core/event.js'
import { brokenInvariant } from '../core/invariants.js'
import { armedEpoch } from '../core/presence.js'
import type { CoreConfig, State } from '../core/state.js'
import { initialState, step } from '../core/step.js'
import { drawFrom } from '../core/transition.js'
import type { Timer } from '../ports/clock.js'
import type { RuntimePorts } from '../ports/runtime.js'
import type { TakeoverTimes } from '../ports/server.js'
import { after, type Epoch, elapsed, instant, type Millis, millis } from '../util/branded.js'
import { applyServerEffect, emitResync, emitSplitBrain } from './effects.js'

/** Limit for reading what remains on a lost primary's link. This normally takes one turn. */
const readOutMs = 100

/**
 * A timer runs in this many slices. With one, a member that was suspended for its whole start
 * window would become primary on waking. With four, it still listens for three quarters of it.
 */
const timerSlices = 4

/** Timer lateness that a busy event loop explains without a stall. */
const toleratedLatenessMs = 5

/** How long a closing primary waits for running deliveries. */
const settleMs = 2_000

export class Runtime {
  #config: CoreConfig
  readonly #ports: RuntimePorts
  readonly #inputs: CoreInput[] = []
  readonly #effects: Effect[] = []
  readonly #timers = new Map<TimerName, Timer>()
  #state: State
  #isRunning = false
  /** A barrier is pending: inputs are still decided, but their effects wait. */
  #isAtBarrier = false
  /** What was armed before a close. The peer sees a paired primary until that has settled. */
  #closingEpoch: Epoch | undefined
  /** The timestamps of the effects being executed, for the takeover report. */
  #times: TakeoverTimes = { decidedAt: instant(0), recordedAt: instant(0) }
  readonly #step: typeof step

  /** Tests may replace `stepFunction`. */
  constructor(config: CoreConfig, ports: RuntimePorts, stepFunction: typeof step = step) {
    this.#config = config
    this.#ports = ports
    this.#step = stepFunction
    this.#state = initialState(drawFrom({ entropy: ports.entropy() }, config))
  }

  get state(): State {
    return this.#state
  }

  get config(): CoreConfig {
    return this.#config
  }

  /** Takes effect from the next input. */
  reconfigure(changes: Partial<CoreConfig>): void {
    this.#config = { ...this.#config, ...changes }
  }

  /** Handles `input` synchronously, or queues it if called while another is being handled. */
  post(input: CoreInput): void {
    this.#inputs.push(input)
    if (!this.#isRunning) this.#run()
  }

  #run(): void {
    this.#isRunning = true
    for (;;) {
      if (!this.#isAtBarrier && this.#effects.length > 0) {
        this.#runNextEffect()
        continue
      }
      if (this.#inputs.length > 0) this.#disarm()
      const input = this.#inputs.shift()
      if (input === undefined) break
      this.#decide(input)
    }
    const armed = this.#isAtBarrier ? this.#closingEpoch : armedEpoch(this.#state)
    if (armed !== undefined) this.#ports.unit.arm(armed)
    this.#isRunning = false
  }

  #disarm(): void {
    const epoch = this.#ports.unit.disarm()
    if (epoch !== 0) this.#inputs.unshift({ type: 'fenced', epoch })
  }

  #decide(input: CoreInput): void {
    const { clock, entropy, trace, unit, store, failed } = this.#ports
    const event: Event = {
      ...input,
      now: clock.now(),
      wall: clock.wall(),
      entropy: entropy(),
    }
    const from = this.#state
    const { state, effects } = this.#step(from, event, this.config)
    const broken = brokenInvariant(from, state, this.config)
    if (broken !== undefined && input.type !== 'broken') {
      failed(
        new PairError(
          'ERR_HOTPAIR_INVARIANT',
          `${broken} (${from.role} to ${state.role} on ${event.type})`,
        ),
      )
      this.#fail()
      return
    }
    this.#state = state
    if (!this.#isAtBarrier && effects.some(({ type }) => type === 'settle'))
      this.#closingEpoch = armedEpoch(from)
    if (this.#effects.length === 0) this.#times = { decidedAt: event.now, recordedAt: event.now }
    this.#effects.push(...effects)
    if (state !== from) {
      trace(from, input, state)
      store.note(state.record, state.highest, state.diskEpoch)
    }
    unit.watch('distrustsBefore' in state && state.distrustsBefore !== undefined)
  }

  #runNextEffect(): void {
    const effect = this.#effects.shift()
    if (effect === undefined) return
    try {
      if (isBarrier(effect)) this.#enterBarrier(effect)
      else this.#execute(effect)
    } catch (error) {
      this.#ports.failed(error)
      this.#fail()
    }
  }

  /** Discards the pending effects, whose order is no longer guaranteed, and stops the member. */
  #fail(): void {
    this.#effects.length = 0
    this.#isAtBarrier = false
    this.#inputs.unshift({ type: 'broken' })
  }

  #enterBarrier(effect: BarrierEffect): void {
    const done = this.#startBarrier(effect)
    if (done === undefined) return
    this.#isAtBarrier = true
    const proceed = () => {
      this.#isAtBarrier = false
      const recordedAt = this.#ports.clock.now()
      if (effect.type === 'store-record') this.#times = { ...this.#times, recordedAt }
      if (!this.#isRunning) this.#run()
    }
    done.then(proceed, (error) => {
      this.#ports.failed(error)
      this.#fail()
      if (!this.#isRunning) this.#run()
    })
  }

  #startBarrier(effect: BarrierEffect): Promise<void> | undefined {
    switch (effect.type) {
      case 'store-record':
        return this.#ports.store.save(effect.record)
      case 'read-out':
        return this.#ports.server.readOut(readOutMs)
      case 'settle':
        return this.#ports.server.settle(settleMs)
    }
  }

  #execute(effect: InstantEffect): void {
    const { server, unit, emit } = this.#ports
    switch (effect.type) {
      case 'announce':
        return unit.announce(effect.presence)
      case 'set-timer':
        return this.#setTimer(effect.name, effect)
      case 'clear-timer':
        return this.#clearTimer(effect.name)
      case 'open-gate':
        unit.openGate()
        return server.openGate()
      case 'close-gate':
        unit.closeGate()
        return server.closeGate()
      case 'store-permit':
        return this.#ports.permits?.store(effect.permit)
      case 'remove-permit':
        return this.#ports.permits?.remove(() => this.post({ type: 'permit-removed' }))
      case 'store-vote':
        return this.#ports.votes?.store(effect.vote, (vote) =>
          this.post({ type: 'vote-stored', vote }),
        )
      case 'store-witness':
        return this.#ports.votes?.storeWitness(effect.isCurrent)
      case 'store-folders':
        return this.#ports.votes?.storeFolders(effect.folders, (folders) =>
          this.post({ type: 'folders-stored', folders }),
        )
      case 'bypass-folders':
        if (this.#ports.votes?.tryBypass()) this.post({ type: 'folders-bypassed' })
        return
      case 'store-history':
        return this.#ports.votes?.storeHistory(effect.history)
      case 'read-arbiter':
        return this.#ports.arbiter?.read()
      case 'claim':
        return this.#ports.arbiter?.claim(effect.expected, effect.next, effect.delay, effect.log)
      case 'withdraw-claim':
        return this.#ports.arbiter?.withdraw(effect.endsDelay)
      case 'stop':
        this.#ports.arbiter?.close()
        for (const name of [...this.#timers.keys()]) this.#clearTimer(name)
        return this.#ports.stopped()
      case 'emit-role': {
        const { role, from, epoch, history, cause, verdict } = effect
        return emit({ type: 'role', role, from, epoch, history, cause, verdict })
      }
      case 'emit-mode':
        return emit({ type: 'mode', mode: effect.mode, epoch: effect.epoch })
      case 'emit-resync':
        return emitResync(effect, emit)
      case 'emit-split-brain':
        return emitSplitBrain(effect, emit)
      case 'emit-observed':
        return emit({ type: 'observed', verdict: effect.verdict, epoch: effect.epoch })
      case 'emit-switchover': {
        const { outcome, epoch, tookMs } = effect
        return emit({ type: 'switchover', outcome, epoch, tookMs })
      }
      default:
        return applyServerEffect(server, effect, this.#state, this.#times)
    }
  }

  #setTimer(name: TimerName, { delay }: Extract<Effect, { type: 'set-timer' }>): void {
    this.#clearTimer(name)
    this.#runSlices(name, millis(delay / timerSlices), timerSlices)
  }

  /**
   * Timers measure time spent listening to the peer. A slice that ends late does not count, because
   * the process stalled and messages from that time may still be unread.
   */
  #runSlices(name: TimerName, slice: Millis, left: number): void {
    const { clock } = this.#ports
    const due = after(clock.now(), slice)
    const timer = clock.setTimer(slice, () => {
      const isLate = elapsed(due, clock.now()) > Math.max(slice / 2, toleratedLatenessMs)
      const stillLeft = isLate ? left : left - 1
      if (stillLeft > 0) return this.#runSlices(name, slice, stillLeft)
      this.#timers.delete(name)
      this.post({ type: 'timer', name })
    })
    this.#timers.set(name, timer)
  }

  #clearTimer(name: TimerName): void {
    this.#timers.get(name)?.clear()
    this.#timers.delete(name)
  }
}
