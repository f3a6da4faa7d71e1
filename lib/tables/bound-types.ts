/** Finds a bound whose type no stored value has in its place. Such a range has all rows, or none. */

import type { ByteString } from '../ports/rows.js'
import type { Database } from './database.js'
import { afterAll, encodedNull, tagsOfType, typeAt, valueOffsetsOf } from './keys.js'

export interface Mismatch {
  /** Where the value begins in the bound. */
  readonly offset: number
  readonly given: string
  readonly stored: string
  /** A stored key or entry that has the other type there. */
  readonly example: ByteString
}

export class BoundTypes {
  readonly #database: Database
  /** The type that was last found at each place, so that a right bound costs no lookup. */
  readonly #known: string[] = []

  constructor(database: Database) {
    this.#database = database
  }

  findMismatch(space: number, bound: ByteString): Mismatch | undefined {
    for (const [place, offset] of valueOffsetsOf(bound).entries()) {
      const given = typeAt(bound, offset)
      if (given === 'null' || given === this.#known[place]) continue
      const before = bound.slice(0, offset)
      const [first, last] = tagsOfType(given)
      if (this.#firstIn(space, before + first, before + nextTag(last)) !== undefined) {
        this.#known[place] = given
        continue
      }
      const example = this.#firstIn(space, before + nextTag(encodedNull), before + afterAll)
      if (example !== undefined) return { offset, given, stored: typeAt(example, offset), example }
      // The first value in this place may show a mismatch.
      const unknown = { from: before + nextTag(encodedNull), to: before + afterAll }
      this.#database.reads?.addRange(space, unknown, 2 * before.length)
      return undefined
    }
    return undefined
  }

  #firstIn(space: number, from: ByteString, to: ByteString): ByteString | undefined {
    return this.#database.store.scan(space, { from, to, reverse: false, limit: 1 })[0]
  }
}

function nextTag(tag: ByteString): ByteString {
  return String.fromCharCode(tag.charCodeAt(0) + 1)
}
