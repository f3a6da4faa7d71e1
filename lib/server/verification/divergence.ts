/**
 * The follower of a service whose state has come to differ although the code is equal. A service may
 * differ in every call, and would never have a standby if that resynchronized at once. It therefore
 * stays able to take over until a *repair* is due (docs/PROTOCOL.md#verifying-a-service).
 */

import { PairError } from '../../api/errors.js'
import type { SyncLossReason } from '../../core/event.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { ServerContext } from '../context.js'

const serviceAdvice =
  'Look for a clock, randomness, a file, the environment or a module variable in the handler; ' +
  'strict: true replicates the first two'

/** A verdict on a failed primary comes within one window, and must find the standby in sync. */
const repairAfterWindows = 2
/** Between two repairs: long enough that the core does not count them as consecutive resyncs. */
const repairEveryWindows = 12
/** The rest after a repair as a multiple of its duration, so that repairs take 5 % of the time. */
const repairRestFactor = 19
const maxRepairRestMs = 600_000

interface Finding {
  readonly cause: string
  readonly reason: SyncLossReason
  /** The last frame before the difference. */
  readonly matched: number
}

export class Divergence<State> {
  /** Set until the state is replaced or takes over. */
  found: Finding | undefined
  readonly #context: ServerContext<State>
  readonly #clock: ClockPort
  #repairTimer: Timer | undefined
  #hasAskedForRepair = false
  #repairStartedAt: number | undefined
  #nextRepairAt = 0

  constructor(context: ServerContext<State>) {
    this.#context = context
    this.#clock = context.options.clock
  }

  /** A new stream begins, which completes any repair. */
  begin(): void {
    this.#forget()
    this.stop()
    if (this.#repairStartedAt === undefined) return
    const now = this.#clock.now()
    const restMs = Math.min(maxRepairRestMs, repairRestFactor * (now - this.#repairStartedAt))
    this.#nextRepairAt = now + repairEveryWindows * this.#context.agreed.current.windowMs + restMs
    this.#repairStartedAt = undefined
  }

  /** The stream has ended. */
  stop(): void {
    this.#repairTimer?.clear()
    this.#repairTimer = undefined
    this.#hasAskedForRepair = false
  }

  onPromotion(): void {
    const { found } = this
    if (found === undefined) return
    this.#forget()
    const text = `this member has taken over although ${found.cause}; its state may contradict answers that clients were given`
    this.#context.events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text))
  }

  #forget(): void {
    if (this.found === undefined) return
    this.found = undefined
    this.#context.events.diverged(false)
  }

  report(found: Finding): void {
    const { durability, events, replica } = this.#context
    this.found = found
    durability.mark('diverged')
    events.diverged(true)
    this.#scheduleRepair()
    const text = `${found.cause}; the standby will resynchronize, and a failover until then keeps its own results. ${serviceAdvice}`
    events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text), replica.frameNo)
  }

  /**
   * Asks for a check, whose arrival makes this member step down. The primary may have failed since its
   * last message, and this member must then still be in sync.
   */
  #scheduleRepair(): void {
    const minMs = repairAfterWindows * this.#context.agreed.current.windowMs
    const delayMs = Math.max(minMs, this.#nextRepairAt - this.#clock.now())
    this.#repairTimer = this.#clock.setTimer(millis(delayMs), () => {
      this.#scheduleRepair()
      if (!this.#context.canRejoin()) return
      this.#hasAskedForRepair = true
      this.#context.peer.send({ type: 'diverged' })
    })
  }

  /** The primary's check has arrived. Returns why this member must now give up its stream, if it must. */
  onCheck(): SyncLossReason | undefined {
    if (this.#hasAskedForRepair) this.#repairStartedAt = this.#clock.now()
    return this.found?.reason
  }
}
