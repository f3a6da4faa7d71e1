/**
 * Bounds the work that a gateway does for its clients in one turn of the event loop, so that no load
 * looks like a hang. Work is counted in the bytes that could be sent in the same time.
 */

import type { ClockPort } from '../../ports/clock.js'

const bytesPerTurn = 1_048_576
/** What a message costs apart from its content. */
export const messageCost = 4_096
/** What it costs to begin or end an HTTP request. */
export const requestCost = 8_192
/** A reply or request up to this size never waits. The bound on calls per turn covers it. */
export const smallBytes = 16_384

/** Bounds how long a flood of connections can hold up the work. */
const maxExtraTurns = 64

export class TurnBudget {
  readonly #clock: ClockPort
  /** Empty unless the budget is spent. */
  readonly #waiting = new Set<() => void>()
  /** Since the last renewal, which may be many turns ago. An idle member thus schedules nothing. */
  #spent = 0
  #limit = bytesPerTurn
  #isPostponed = false
  #extraTurns = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  get isSpent(): boolean {
    return this.#spent >= this.#limit
  }

  spend(bytes: number): void {
    const wasSpent = this.isSpent
    this.#spent += bytes
    if (!wasSpent && this.isSpent) this.#clock.nextTurn(this.#renew)
  }

  /** Calls `work` now, or in a later turn after the others that wait. It waits only once at a time. */
  run(work: () => void): void {
    if (this.isSpent) this.#waiting.add(work)
    else work()
  }

  /** Resolves in a turn that has room for `bytes`. */
  take(bytes: number): Promise<void> {
    return new Promise((resolve) => this.run(() => resolve(this.spend(bytes))))
  }

  /** Lowers the budget to `bytes`, from where each renewal doubles it. */
  slowStart(bytes: number): void {
    this.#limit = bytes
    // A spent budget awaits its renewal, and new work must not overtake what waits for that.
    this.#spent = this.#waiting.size > 0 ? bytes : 0
  }

  /** Lets one more turn pass before the next renewal. */
  postpone(): void {
    this.#isPostponed = true
  }

  readonly #renew = (): void => {
    const waits = this.#isPostponed && this.#extraTurns < maxExtraTurns
    this.#isPostponed = false
    this.#extraTurns = waits ? this.#extraTurns + 1 : 0
    if (waits) return this.#clock.nextTurn(this.#renew)
    this.#spent = 0
    this.#limit = Math.min(bytesPerTurn, 2 * this.#limit)
    for (const work of this.#waiting) {
      if (this.isSpent) break
      this.#waiting.delete(work)
      work()
    }
  }
}

/**
 * Sends a short message to each of `receivers`, over as many turns as that takes. It does not wait for
 * a budget, because clients take late heartbeats for a failure.
 */
export function broadcast<Receiver>(
  clock: ClockPort,
  receivers: Iterable<Receiver>,
  send: (receiver: Receiver) => void,
): void {
  const rest = [...receivers]
  const sendSome = () => {
    for (const receiver of rest.splice(0, bytesPerTurn / messageCost)) send(receiver)
    if (rest.length > 0) clock.nextTurn(sendSome)
  }
  sendSome()
}
