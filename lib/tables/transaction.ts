/**
 * The changes of one handler. They go straight into the store, so the handler reads its own writes, and
 * are undone if it fails. Nothing else can see the store meanwhile, because handlers are synchronous.
 */

import type { ByteString, RowStore } from '../ports/rows.js'
import { recordHeaderBytes, recordOf } from './records.js'
import { TableError } from './table-error.js'

export interface Change {
  readonly space: number
  readonly key: ByteString
  /** Undefined for no entry. */
  readonly before: ByteString | undefined
  readonly after: ByteString | undefined
}

export interface TransactionLimits {
  readonly transactionBytes: number
  readonly tableBytes: number
}

export class RowTransaction {
  /** The changes, as another store applies them. */
  records: ByteString = ''
  readonly #store: RowStore
  readonly #limits: TransactionLimits
  /** Undefined if the changes are neither replicated nor undone. */
  readonly #changes: Change[] | undefined
  /** Writes that a stack overflow has interrupted, which the handler may catch. */
  #unfinished = 0

  constructor(store: RowStore, limits: TransactionLimits, isRecorded = true) {
    this.#store = store
    this.#limits = limits
    this.#changes = isRecorded ? [] : undefined
  }

  /** Makes all of `changes`, or throws and makes none. */
  write(changes: readonly Change[]): void {
    let bytes = 0
    let growth = 0
    for (const { key, before, after } of changes) {
      bytes += sizeOf(key, after ?? '')
      growth += sizeOf(key, after) - sizeOf(key, before)
    }
    this.checkSize(bytes)
    if (growth > 0 && this.#store.bytes + growth > this.#limits.tableBytes) throw tablesFull()
    this.#unfinished += 1
    for (const change of changes) {
      const { space, key, after } = change
      this.#changes?.push(change)
      this.#store.set(space, key, after)
      if (this.#changes) this.records += recordOf(space, key, after)
    }
    this.#unfinished -= 1
  }

  /** Throws unless the transaction can commit with `moreBytes`. */
  checkSize(moreBytes: number): void {
    const { transactionBytes } = this.#limits
    if (this.#unfinished > 0) throw new RangeError('the stack overflowed while a row was written')
    if (this.records.length + moreBytes <= transactionBytes) return
    const text = `the handler's changes and results exceed limits.transactionBytes (${transactionBytes}); split the work over several calls`
    throw new TableError('ERR_HOTPAIR_TRANSACTION_TOO_LARGE', text)
  }

  rollBack(): void {
    for (const { space, key, before } of this.#changes?.reverse() ?? []) {
      this.#store.set(space, key, before)
    }
    this.records = ''
  }
}

export function tablesFull(): TableError {
  const text = 'the tables have reached limits.tableBytes; delete rows, or raise it'
  return new TableError('ERR_HOTPAIR_TABLES_FULL', text)
}

function sizeOf(key: ByteString, value: ByteString | undefined): number {
  return value === undefined ? 0 : recordHeaderBytes + key.length + value.length
}
