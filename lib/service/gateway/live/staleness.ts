/** Says when the last result of a live query may have become stale. */

import { countVolatileReads } from '../../../runtime/determinism-guard.js'
import type { Dependents } from '../../../tables/dependents.js'
import type { ReadSet } from '../../../tables/read-set.js'

export class Staleness<Query> {
  readonly #onStale: (query: Query) => void
  /** Both hold only queries that are not stale. Any change affects the untracked ones. */
  readonly #untracked = new Set<Query>()
  readonly #tracked = new Set<Query>()
  /** A stale query keeps its read set until its next run, so that no write waits for the removal. */
  readonly #removals = new Map<Query, () => void>()
  #stopCounting: (() => void) | undefined
  #isClosed = false

  /** `onStale` is called at most once for each run, possibly inside a frame. */
  constructor(onStale: (query: Query) => void) {
    this.#onStale = onStale
  }

  /** Call before a run whose reads are not known. */
  addUntracked(query: Query): void {
    this.delete(query)
    this.#untracked.add(query)
  }

  /** Calls `run`, and returns its reply. */
  track(query: Query, dependents: Dependents, run: (reads: ReadSet) => string): string {
    if (!this.#isClosed) this.#stopCounting ??= countVolatileReads()
    this.delete(query)
    const reads = dependents.createReadSet()
    const reply = run(reads)
    // A query that reads no table probably reads a variable, which any command may change.
    if (reads.isVolatile || reads.spaces.size === 0) this.#untracked.add(query)
    else this.#addTracked(query, dependents, reads)
    return reply
  }

  #addTracked(query: Query, dependents: Dependents, reads: ReadSet): void {
    const onTouched = () => {
      if (this.#tracked.delete(query)) this.#onStale(query)
    }
    this.#tracked.add(query)
    this.#removals.set(query, dependents.add(reads, onTouched))
  }

  delete(query: Query): void {
    this.#untracked.delete(query)
    this.#tracked.delete(query)
    this.#removals.get(query)?.()
    this.#removals.delete(query)
  }

  /** A handler runs. The tables report what it writes. */
  onChange(): void {
    this.#expire(this.#untracked)
  }

  /** Any result may have changed. */
  onReset(): void {
    this.#expire(this.#untracked)
    this.#expire(this.#tracked)
  }

  close(): void {
    this.#isClosed = true
    this.#stopCounting?.()
  }

  #expire(queries: Set<Query>): void {
    if (queries.size === 0) return
    for (const query of queries) this.#onStale(query)
    queries.clear()
  }
}
