/**
 * Decides whether `update` hands out `initial` or a copy, in a table without a schema.
 *
 * Only the object itself can be recognized, but a change to it must not reach the next key. So a
 * function gets a copy unless it needs the object, and a change to the object is undone when the
 * handler ends. It cannot be undone sooner, because the handler may still use it.
 */

import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { RecordedContents, resistsChange } from './object-contents.js'
import { rowUseOf } from './row-use.js'
import { decodeRow, encodeRow } from './rows.js'
import { TableError } from './table-error.js'

/** An initial row that the running handler has got back. */
interface Loan {
  readonly first: ByteString
  readonly contents: RecordedContents
  /** Its contents when it was last handed out. */
  last: ByteString
  /** How often it has been handed out since `set` last stored it. */
  uses: number
  /** Its contents when it was last stored as a row. Any others are meant for the next `initial`. */
  stored?: ByteString | undefined
  isInFunction?: boolean
}

/** A migration is one handler, and may create an object for each row. A shared one stays recent. */
const maxLoans = 1_024

/** What is no row is returned as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  if (typeof row !== 'object') return row
  return attempt(() => decodeRow(encodeRow(row, 1))) ?? row
}

export class InitialRows {
  /** The running handler, if it is a command. */
  command: ((...args: never[]) => unknown) | undefined
  /** The least recently used comes first. */
  readonly #loans = new Map<unknown, Loan>()
  /** The former contents of rows that a handler has frozen after changing them. */
  readonly #unrestored = new WeakMap<object, ByteString>()

  /** Calls `change` once, and returns its result. */
  pass(initial: unknown, change: (row: unknown) => unknown): unknown {
    if (typeof initial !== 'object' || initial === null) return change(initial)
    const encoded = encodingOf(initial)
    const former = this.#formerEncodingOf(initial, encoded)
    if (former !== undefined) return change(decodeRow(former))
    if (encoded === undefined) return change(initial)
    const { needsIdentity, assigns, mayChangeNew } = rowUseOf(change)
    // An assignment to a frozen object fails, and in non-strict code leaves no trace.
    if (needsIdentity && !(mayChangeNew && resistsChange(initial)))
      return this.#passItself(initial, encoded, change)
    const copy = decodeRow(encoded)
    const row = change(copy)
    if (row !== copy || assigns || encodingOf(row) !== encoded) return row
    if (resistsChange(initial) && !(this.command && rowUseOf(this.command).onlyCompares)) return row
    this.#lend(initial, encoded)
    return initial
  }

  /** Throws if the handler takes one object for the rows of several keys. */
  checkSet(row: unknown): void {
    const loan = this.#loans.size > 0 ? this.#loans.get(row) : undefined
    if (loan === undefined) return
    const encoded = encodingOf(row)
    if (loan.uses > 1 && encoded !== loan.last) {
      const text =
        'update() has returned the same initial row for several keys, and the handler has changed it. Pass a new object each time'
      throw new TableError('ERR_HOTPAIR_STATE', text)
    }
    loan.uses = 0
    loan.stored = encoded
  }

  onHandlerEnd(): void {
    this.command = undefined
    if (this.#loans.size === 0) return
    for (const [initial, { contents, first }] of this.#loans)
      if (!contents.restore()) this.#unrestored.set(Object(initial), first)
    this.#loans.clear()
  }

  #passItself(initial: object, encoded: ByteString, change: (row: unknown) => unknown): unknown {
    const loan = this.#lend(initial, encoded)
    const { isInFunction = false } = loan
    loan.isInFunction = true
    try {
      const row = change(initial)
      if (row !== initial) loan.uses -= 1
      return row
    } finally {
      loan.isInFunction = isInFunction
      loan.stored = encodingOf(initial)
    }
  }

  /** Set if `initial` now holds the row of another key. */
  #formerEncodingOf(initial: object, encoded: ByteString | undefined): ByteString | undefined {
    const loan = this.#loans.get(initial)
    const isRow = loan && encoded !== loan.last && (loan.isInFunction || encoded === loan.stored)
    if (!isRow) return this.#unrestored.get(initial)
    this.#keep(initial, loan)
    return loan.last
  }

  #lend(initial: object, last: ByteString): Loan {
    const loan = this.#loans.get(initial) ?? {
      ...{ first: last, last, uses: 0 },
      contents: new RecordedContents(initial),
    }
    loan.last = last
    loan.uses += 1
    this.#keep(initial, loan)
    return loan
  }

  #keep(initial: object, loan: Loan): void {
    const loans = this.#loans
    loans.delete(initial)
    loans.set(initial, loan)
    if (loans.size > maxLoans) loans.delete(loans.keys().next().value)
  }
}

function encodingOf(row: unknown): ByteString | undefined {
  return attempt(() => encodeRow(row, 1))
}
