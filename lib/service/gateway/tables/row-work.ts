/** What a gateway does with rows besides calls: long queries, expiry, exports and imports. */

import type { ProblemMessages } from '../../../api/problems.js'
import { Background } from '../load/background.js'
import type { Load } from '../load/load.js'
import type { SessionParts } from '../own-session.js'
import { ExpiryDriver } from './expiry-driver.js'
import { type LongParts, LongQueries } from './long-queries.js'
import { Readers } from './readers.js'
import { RowOperations } from './row-operations.js'
import { StepPacer } from './step-pacer.js'

export class RowWork {
  readonly longQueries: LongQueries
  readonly control: RowOperations
  readonly steps: StepPacer
  readonly #readers: Readers
  readonly #expiry: ExpiryDriver | undefined

  constructor(given: Omit<LongParts, 'readers'> & SessionParts, load: Load) {
    const parts = { ...given, background: new Background(given.clock, load) }
    const { tables, limits } = parts.service
    const readers = new Readers(parts)
    this.#readers = readers
    this.steps = new StepPacer({ ...parts, load })
    this.longQueries = new LongQueries({ ...parts, readers })
    this.control = new RowOperations({ ...parts, readers })
    if ([...(tables?.schema.values() ?? [])].some(({ expires }) => expires))
      this.#expiry = new ExpiryDriver({ ...parts, limits })
  }

  get problems(): ProblemMessages {
    return this.#expiry?.problems ?? {}
  }

  /** See `ExpiryDriver.dueAt`. */
  get dueAt(): number {
    return this.#expiry?.dueAt ?? Infinity
  }

  /** Call after each change of the role or the rows. It may be called in a frame. */
  update(): void {
    this.#readers.check()
    this.control.update()
    this.#expiry?.update()
  }

  onInterval(): void {
    this.update()
    this.longQueries.update()
    this.steps.onInterval()
  }

  close(): void {
    this.longQueries.close()
    this.#readers.close()
    this.#expiry?.close()
  }
}
