/**
 * The changes of one handler. They go straight into the store, so the handler reads its own writes, and
 * are undone if it fails. Nothing else can see the store meanwhile, because handlers are synchronous.
 */

import type { ByteString, RowStore } from '../ports/rows.js'
import { recordHeaderBytes, recordOf } from './records.js'
import type { Room } from './room.js'
import { TableError } from './table-error.js'
import type { Change, UndoLog } from './undo-log.js'

export interface TransactionLimits {
  readonly transactionBytes: number
  readonly room: Room
  /** The share of `room` to which the transaction may fill the tables. */
  readonly maxShare: number
  /** That holds for its changes as a whole, and not for each write. */
  readonly isNet: boolean
}

export class RowTransaction {
  /** The changes, as another store applies them. */
  records: ByteString = ''
  readonly #store: RowStore
  readonly #limits: TransactionLimits
  /** Undefined if the changes are neither replicated nor undone. */
  readonly #undo: UndoLog | undefined
  readonly #startBytes: number
  /** Writes that a stack overflow has interrupted, which the handler may catch. */
  #unfinished = 0

  constructor(store: RowStore, limits: TransactionLimits, undo: UndoLog | undefined) {
    this.#store = store
    this.#limits = limits
    this.#undo = undo
    this.#startBytes = store.bytes
  }

  /** Makes all of `changes`, or throws and makes none. */
  write(changes: readonly Change[]): void {
    const { room, maxShare, isNet } = this.#limits
    let bytes = 0
    for (const { key, after } of changes) bytes += sizeOf(key, after ?? '')
    this.#checkSize(bytes)
    const growth = growthOf(changes)
    if (growth > 0 && !isNet && room.share(growth) > maxShare) throw room.fullError()
    this.#unfinished += 1
    for (const change of changes) {
      const { space, key, after } = change
      this.#undo?.add(change)
      this.#store.set(space, key, after)
      if (this.#undo) this.records += recordOf(space, key, after)
    }
    this.#unfinished -= 1
  }

  /** Throws unless the transaction can commit with `moreBytes` of results. */
  checkCommit(moreBytes: number): void {
    const { room, maxShare, isNet } = this.#limits
    this.#checkSize(moreBytes)
    if (isNet && this.#store.bytes > this.#startBytes && room.share() > maxShare)
      throw room.fullError()
  }

  #checkSize(moreBytes: number): void {
    const { transactionBytes } = this.#limits
    if (this.#unfinished > 0) throw new RangeError('the stack overflowed while a row was written')
    if (this.records.length + moreBytes <= transactionBytes) return
    const text = `the handler's changes and results exceed limits.transactionBytes (${transactionBytes}); split the work over several calls`
    throw new TableError('ERR_HOTPAIR_TRANSACTION_TOO_LARGE', text)
  }

  end(isKept: boolean): void {
    if (!isKept) {
      this.#undo?.rollBack(this.#store)
      this.records = ''
    }
    this.#undo?.close()
  }
}

export function growthOf(changes: readonly Change[]): number {
  let growth = 0
  for (const { key, before, after } of changes) growth += sizeOf(key, after) - sizeOf(key, before)
  return growth
}

function sizeOf(key: ByteString, value: ByteString | undefined): number {
  return value === undefined ? 0 : recordHeaderBytes + key.length + value.length
}
