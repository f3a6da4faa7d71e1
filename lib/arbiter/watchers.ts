/**
 * The listeners of an arbiter client's `watch`. Each change is delivered once, asynchronously, and
 * never after the listener has been removed.
 */

import type { PairError } from '../api/errors.js'
import type { ArbiterNotice } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import { type ArbiterRecord, areSameRecords } from '../wire/record.js'

type Listener = (notice: ArbiterNotice) => void

export class Watchers {
  readonly #clock: ClockPort
  readonly #listeners = new Map<symbol, Listener>()
  // The latest observations; undefined until the first one.
  #reach: (ArbiterNotice & { readonly kind: 'reach' }) | undefined
  #record: { readonly value: ArbiterRecord | undefined } | undefined

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  get count(): number {
    return this.#listeners.size
  }

  /** Sends `listener` the current state, then each change. Returns a function that removes it. */
  add(listener: Listener): () => void {
    const id = Symbol('watcher')
    this.#listeners.set(id, listener)
    if (this.#reach !== undefined) this.#emit(id, this.#reach)
    if (this.#record !== undefined) this.#emit(id, { kind: 'record', record: this.#record.value })
    return () => this.#listeners.delete(id)
  }

  /** Reports that the arbiter responded or, with an `error`, that it did not. */
  reportReachability(error: PairError | undefined): void {
    const isReachable = error === undefined
    // A different error code counts as a change, because the operator needs the current cause.
    if (this.#reach?.isReachable === isReachable && this.#reach.error?.code === error?.code) return
    const isSame = this.#reach?.isReachable === isReachable
    const since = isSame && this.#reach ? this.#reach.since : this.#clock.now()
    this.#reach = { kind: 'reach', isReachable, since, error }
    for (const id of this.#listeners.keys()) this.#emit(id, this.#reach)
  }

  /** Records must be reported in the order in which the arbiter stored them. */
  reportRecord(record: ArbiterRecord | undefined): void {
    if (this.#record !== undefined && areSameRecords(this.#record.value, record)) return
    this.#record = { value: record }
    for (const id of this.#listeners.keys()) this.#emit(id, { kind: 'record', record })
  }

  close(): void {
    this.#listeners.clear()
  }

  #emit(id: symbol, notice: ArbiterNotice): void {
    this.#clock.defer(() => this.#listeners.get(id)?.(notice))
  }
}
