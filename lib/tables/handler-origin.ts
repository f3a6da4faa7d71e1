/** Tells which values of a written row the handler has passed on from the rows that it has read. */

import { types } from 'node:util'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { fieldOf, isRecord } from './checks.js'
import { type Difference, isEqual, leavesOf, type Place } from './places.js'
import { asciiJsonOf, versionOfRow } from './rows.js'
import { type SeenRow, sourceOf } from './seen-rows.js'
import type { SourceRow } from './source-row.js'
import type { AnyFunction } from './source-scan.js'
import { isReform, type Origin, type Trial, type Verdict } from './stored-values.js'
import type { TableRows } from './table-rows.js'

/** No text of this length equals a stored one by chance. */
const uniqueLength = 16
const maxSearchedValues = 8
const stampMs = 1_000

/** A stored value that equals a written one, and that its own schema would change. */
interface Match {
  readonly seen: SeenRow
  readonly source: SourceRow
  readonly places: readonly Place[]
  readonly isInPlace: boolean
}

export class HandlerOrigin implements Origin {
  readonly #rows: TableRows
  readonly #key: ByteString
  /** The function of `update`. */
  readonly #change: AnyFunction | undefined
  /** The written key's row as the handler has read it, and as it is now. */
  #own: { readonly read: SeenRow | undefined; readonly all: readonly SeenRow[] } | undefined

  constructor(rows: TableRows, key: ByteString, change: AnyFunction | undefined) {
    this.#rows = rows
    this.#key = key
    this.#change = change
  }

  has(place: Place): boolean {
    return this.#holdersOf(place, true).some((seen) => sourceOf(seen).hasRefused(place))
  }

  judge(differences: readonly Difference[], trial: Trial): Verdict[] {
    const isSearched = differences.length <= maxSearchedValues
    const matches = differences.map((each) => this.#matchOf(each, isSearched))
    const copied = new Set([this.#ownRows.read])
    for (const [at, { place }] of differences.entries())
      if (matches[at] && isUnique(place.value) && !this.#isGiven(place))
        copied.add(matches[at].seen)
    const counts = new Map<readonly Place[], number>()
    for (const [at, { output }] of differences.entries()) {
      const places = output !== undefined && matches[at]?.isInPlace && matches[at].places
      if (places) counts.set(places, (counts.get(places) ?? 0) + 1)
    }
    return differences.map((difference, at) => {
      const match = matches[at]
      if (match === undefined) return this.#isEntangled(difference, trial) ? 'entangled' : 'new'
      const isSurplus = (counts.get(match.places) ?? 0) > match.places.length
      const isCopied = !isSurplus && (copied.has(match.seen) || isCopyOf(difference.place, match))
      return this.#verdictOf(difference, { ...match, isCopied }, trial)
    })
  }

  #verdictOf(difference: Difference, match: Match & { isCopied: boolean }, trial: Trial): Verdict {
    const { place, output } = difference
    const { seen, source, isInPlace, isCopied } = match
    const { read, all } = this.#ownRows
    const [isOwn, isFrozen] = [all.includes(seen), isInStoredObject(place)]
    if (output === undefined) {
      const isSameTable = seen.table === this.#rows.declared
      return isInPlace && isSameTable && (isOwn || isFrozen || isCopied) ? 'stored' : 'new'
    }
    if (isTimeStamp(output)) return 'new'
    const isComputed = source.isComputed(difference, trial, match.places[0])
    if (isComputed && (source.schema !== trial.schema || !isInPlace)) return 'new'
    if (isComputed) return isOwn || isFrozen || isCopied ? 'entangled' : 'new'
    if (isOwn && seen !== read && !this.#rows.database.seen.isIncomplete)
      return isInPlace ? 'ambiguous' : 'new'
    if (isFrozen && isInPlace) return 'stored'
    if (this.#isGiven(place)) return isOwn && isInPlace ? 'ambiguous' : 'new'
    const isKnown = isInPlace && (isCopied || (isOwn && seen !== read))
    return isKnown || isUnique(place.value) ? 'stored' : 'ambiguous'
  }

  #matchOf({ place, output }: Difference, isSearched: boolean): Match | undefined {
    // To give another row's value its due form repeats no conversion.
    const mayBeOthers = !isReform(place.value, output) || typeof place.value === 'object'
    const holders = this.#holdersOf(place, mayBeOthers).filter(
      ({ value }) => !isSearched || mayHold(value, place.value),
    )
    for (const isInPlace of output === undefined ? [true] : [true, false]) {
      for (const seen of holders) {
        const source = sourceOf(seen)
        const places = isInPlace ? source.placesLike(place) : source.leavesWith(place.value)
        const changed = isInPlace ? places[0] : places.find((each) => source.outputsFor(each))
        if (changed && source.outputsFor(changed))
          return { seen, source, places: isInPlace ? places : [changed], isInPlace }
      }
    }
    return undefined
  }

  /** A container that the schema rearranges cannot get back a part of its values. */
  #isEntangled({ place, output }: Difference, trial: Trial): boolean {
    if (
      typeof place.value !== 'object' ||
      output === undefined ||
      trial.onlyReforms({ place, output })
    )
      return false
    const { read } = this.#ownRows
    return read !== undefined && sourceOf(read).holdsChangedPartOf(place)
  }

  #holdersOf(place: Place, mayBeOthers: boolean): readonly SeenRow[] {
    const { seen } = this.#rows.database
    const { read, all } = this.#ownRows
    if (!mayBeOthers || !seen.hasOtherThan(read)) return all
    const [leaf = place] = leavesOf(place)
    const other = seen.holderOf(leaf.field, leaf.value)
    return other && !all.includes(other)
      ? [...(read ? [read] : []), other, ...all.filter((each) => each !== read)]
      : all
  }

  get #ownRows(): { readonly read: SeenRow | undefined; readonly all: readonly SeenRow[] } {
    if (this.#own) return this.#own
    const [rows, key] = [this.#rows, this.#key]
    const { declared: table, conversion, database } = rows
    const read = database.seen.lastOf(table, key)
    const before = rows.find(key)
    const isOld = before !== undefined && versionOfRow(before) < table.version
    const value = isOld ? (read?.value ?? attempt(() => conversion.migrate(key, before))) : before
    const all = read ? [read] : []
    if (value !== undefined && value !== read?.value && table.row)
      all.push({ table, schema: table.row, key, value })
    this.#own = { read, all }
    return this.#own
  }

  #isGiven(place: Place): boolean {
    const { database } = this.#rows
    return database.callValues.include(place, [database.handler, this.#change])
  }
}

/** The handler has passed on the object around the value. Those that it reads are frozen. */
function isInStoredObject({ value, parent }: Place): boolean {
  return [value, parent?.value].some(
    (each) => typeof each === 'object' && each && Object.isFrozen(each),
  )
}

/** The object around the value has every field of the stored one. */
function isCopyOf({ parent }: Place, { places }: Match): boolean {
  const [copy, stored] = [parent?.value, places[0]?.parent?.value]
  if (!isRecord(stored) || Object.keys(stored).length < 2) return false
  return Object.keys(stored).every((field) => isEqual(stored[field], fieldOf(copy, field)))
}

function isUnique(value: unknown): boolean {
  return (typeof value === 'string' || types.isUint8Array(value)) && value.length >= uniqueLength
}

/** The present time is no conversion of a stored value. */
function isTimeStamp(output: unknown): boolean {
  const isText = typeof output === 'string' && /^\d{4}-\d\d-\d\dT/.test(output)
  const time = isText ? Date.parse(output) : types.isDate(output) ? output.getTime() : output
  return typeof time === 'number' && Math.abs(Date.now() - time) < stampMs
}

/** Spares most writes of a new value the decoding of a stored row. */
function mayHold(bytes: ByteString, value: unknown): boolean {
  if (typeof value === 'string' && /^[\w .:@+-]*$/.test(value)) return bytes.includes(value)
  const isNumber = Number.isFinite(value) && asciiJsonOf(bytes) !== undefined
  return !isNumber || bytes.includes(JSON.stringify(value))
}
