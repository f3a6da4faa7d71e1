/** Says when the last result of a live query may have become stale. */

import type { ClockPort } from '../../../ports/clock.js'
import type { Dependents } from '../../../tables/dependents.js'
import type { ReadSet } from '../../../tables/read-set.js'
import { Rechecks } from './rechecks.js'

interface LiveQuery {
  readonly call: { readonly name: string }
  readonly tookMs: number | undefined
}

/** With `isRecheck`, the next run should give the same result, unless a second call comes first. */
type OnStale<Query> = (query: Query, isRecheck?: boolean) => void

export class Staleness<Query extends LiveQuery> {
  readonly #onStale: OnStale<Query>
  readonly #rechecks: Rechecks<Query>
  /** Queries of these names depend on more than their read sets show. */
  readonly #untrackedNames = new Set<string>()
  /** Both hold only queries that are not stale. Any change affects the untracked ones. */
  readonly #untracked = new Set<Query>()
  readonly #tracked = new Set<Query>()
  /** A stale query keeps its read set until its next run, so that no write waits for the removal. */
  readonly #removals = new Map<Query, () => void>()
  #isClosed = false

  /** `onStale` may be called inside a frame. */
  constructor(clock: ClockPort, onStale: OnStale<Query>) {
    this.#onStale = onStale
    this.#rechecks = new Rechecks(clock, (query) => {
      if (!this.#tracked.has(query)) return 0
      onStale(query, true)
      return query.tookMs ?? 0
    })
  }

  /** Call before a run whose reads are not known. */
  addUntracked(query: Query): void {
    this.delete(query)
    this.#untracked.add(query)
  }

  /** Calls `run`, and returns its reply. */
  track(query: Query, dependents: Dependents, run: (reads: ReadSet) => string): string {
    this.delete(query)
    const reads = dependents.createReadSet()
    const reply = run(reads)
    // A query that reads no table probably reads a variable, which any command may change.
    const isUnknown = reads.spaces.size === 0 || this.#untrackedNames.has(query.call.name)
    if (reads.isVolatile || isUnknown || this.#isClosed) this.#untracked.add(query)
    else this.#addTracked(query, dependents, reads)
    return reply
  }

  #addTracked(query: Query, dependents: Dependents, reads: ReadSet): void {
    const onTouched = () => {
      if (this.#tracked.delete(query)) this.#onStale(query)
    }
    this.#tracked.add(query)
    this.#rechecks.add(query)
    this.#removals.set(query, dependents.add(reads, onTouched))
  }

  delete(query: Query): void {
    this.#untracked.delete(query)
    this.#tracked.delete(query)
    this.#rechecks.delete(query)
    this.#removals.get(query)?.()
    this.#removals.delete(query)
  }

  /** A handler runs. The tables report what it writes. */
  onChange(): void {
    this.#expire(this.#untracked)
    this.#rechecks.onChange()
  }

  /** A recheck of a query with this name has given another result. */
  stopTracking(name: string): void {
    if (this.#untrackedNames.has(name)) return
    this.#untrackedNames.add(name)
    for (const query of this.#tracked)
      if (query.call.name === name && this.#tracked.delete(query)) this.#onStale(query)
  }

  /** Any result may have changed. */
  onReset(): void {
    this.#expire(this.#untracked)
    this.#expire(this.#tracked)
  }

  close(): void {
    this.#isClosed = true
    this.#rechecks.close()
  }

  #expire(queries: Set<Query>): void {
    if (queries.size === 0) return
    for (const query of queries) this.#onStale(query)
    queries.clear()
  }
}
