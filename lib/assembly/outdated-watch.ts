/**
 * With two copies, a primary whose code is older than a table hands over to a standby that can read it
 * (docs/RECOVERY.md#code-older-than-a-table). That standby and the witness must serve without an operator.
 */

import type { ClockPort } from '../ports/clock.js'
import type { Runtime } from '../runtime/runtime.js'
import type { Server } from '../server/server.js'
import type { Handover } from './handover.js'

/** A new standby reports its problems within this time. */
const patienceMs = 1_000
const deadlineMs = 5_000
/** A failed attempt holds up the calls on other tables. */
const retryAfterMs = 3 * deadlineMs

interface WatchParts<State> {
  readonly clock: Pick<ClockPort, 'now'>
  readonly runtime: Pick<Runtime, 'state'>
  readonly server: Pick<Server<State>, 'needsSwitchover'>
  readonly handover: Pick<Handover<State>, 'switchover' | 'isStopping'>
}

export class OutdatedWatch<State> {
  readonly #parts: WatchParts<State>
  #dueAt: number | undefined

  constructor(parts: WatchParts<State>) {
    this.#parts = parts
  }

  /** Call periodically. */
  check(): void {
    const now = this.#parts.clock.now()
    this.#dueAt = this.#wouldHelp ? (this.#dueAt ?? now + patienceMs) : undefined
    if (this.#dueAt === undefined || now < this.#dueAt) return
    this.#dueAt = now + retryAfterMs
    this.#parts.handover.switchover(deadlineMs)
  }

  get #wouldHelp(): boolean {
    const { runtime, server, handover } = this.#parts
    const { state } = runtime
    if (!state.twoCopies || state.role !== 'primary' || state.mode !== 'paired') return false
    return state.outage === undefined && !handover.isStopping && server.needsSwitchover
  }
}
