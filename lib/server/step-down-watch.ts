/**
 * Makes a primary step down when its disk or its broker fails it, and its standby's works
 * (docs/PROTOCOL.md#takeover and docs/PROTOCOL.md#storage).
 */

import type { ProblemMessages } from '../api/problems.js'
import { preventedAsPrimary } from '../health/table.js'
import type { Instant } from '../util/branded.js'
import type { ServerContext } from './context.js'
import type { Primary } from './primary.js'

/** Each step-down doubles the wait up to this, so that two unreliable members do not swap roles often. */
const maxPatienceFactor = 32
/** After so long without a step-down, the wait is short again. */
const forgetMs = 600_000

interface Failure {
  /** How long it must last before the first step-down. */
  readonly patienceMs: number
  isPresent(): boolean
  /** Whether an unpaired primary steps down too. */
  readonly needsNoStandby?: boolean
  /** Whether a step-down would not help now. The wait goes on meanwhile. */
  isShared?(): boolean
  /** Whether a switchover would only wait for its deadline. */
  blocksDraining(): boolean
  /** Asks the core for the step-down. */
  report(): void
}

interface Conditions {
  isDiskBlocked(): boolean
  /** It can commit nothing, and no join would change that. */
  isStranded(): boolean
  isBrokerLost(): boolean
  hasPendingOutputs(): boolean
  peerProblems(): ProblemMessages
}

export function createStepDownWatches<State>(
  context: ServerContext<State>,
  primary: Primary<State>,
  conditions: Conditions,
): readonly StepDownWatch<State>[] {
  const onPeer = () => preventedAsPrimary(conditions.peerProblems())
  const disk: Failure = {
    // A write that fails is retried twice within this time. A stall has already lasted a second.
    patienceMs: 1_000,
    isPresent: conditions.isDiskBlocked,
    isShared: () => onPeer()('disk'),
    blocksDraining: () => true,
    report: () => context.events.diskFailed(),
  }
  const broker: Failure = {
    // Two members notice the silence or the return of a broker up to 5 s apart.
    patienceMs: 6_000,
    isPresent: () =>
      conditions.isBrokerLost() &&
      primary.isActive &&
      !primary.isSolo &&
      !onPeer()('broker', 'calls', 'connections', 'cleanStop'),
    blocksDraining: conditions.hasPendingOutputs,
    report: () => context.events.brokerLost(),
  }
  // With two copies, the peer and the witness may be able to serve where this member cannot.
  const alone: Failure = {
    patienceMs: 2_000,
    needsNoStandby: true,
    isPresent: () => primary.isActive && primary.isSolo && conditions.isStranded(),
    blocksDraining: () => false,
    report: () => context.events.diskFailed(),
  }
  const failures = context.durability.secondCopy ? [disk, broker, alone] : [disk, broker]
  return failures.map((failure) => new StepDownWatch(context, primary, failure))
}

export class StepDownWatch<State> {
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  readonly #failure: Failure
  #failingSince: Instant | undefined
  #patienceFactor = 1
  #steppedDownAt = Number.NEGATIVE_INFINITY

  constructor(context: ServerContext<State>, primary: Primary<State>, failure: Failure) {
    this.#context = context
    this.#primary = primary
    this.#failure = failure
  }

  /** Call periodically. */
  check(): void {
    const now = this.#context.options.clock.now()
    const since = this.#noteFailure()
    if (now - this.#steppedDownAt > forgetMs) this.#patienceFactor = 1
    if (this.#primary.isHandingOver && this.replaceSwitchover()) return
    const patienceMs = this.#patienceFactor * this.#failure.patienceMs
    if (now - (since ?? now) < patienceMs || !this.#stepDown()) return
    this.#steppedDownAt = now
    this.#patienceFactor = Math.min(maxPatienceFactor, 2 * this.#patienceFactor)
  }

  /** Steps down at once if the failure would block a switchover. Returns whether it has. */
  replaceSwitchover(): boolean {
    return this.#failure.blocksDraining() && this.#stepDown()
  }

  #stepDown(): boolean {
    const since = this.#noteFailure()
    const { isSolo, outbound } = this.#primary
    if (since === undefined || this.#failure.isShared?.()) return false
    // The standby must have acknowledged the frames from before the failure.
    const isInSync = !isSolo && outbound && (outbound.waitingSince ?? Infinity) > since
    if (!isInSync && !this.#failure.needsNoStandby) return false
    this.#failure.report()
    return !this.#primary.isActive
  }

  /** Since when the failure has lasted, as far as this class has seen. */
  #noteFailure(): Instant | undefined {
    const { clock } = this.#context.options
    this.#failingSince = this.#failure.isPresent() ? (this.#failingSince ?? clock.now()) : undefined
    return this.#failingSince
  }
}
