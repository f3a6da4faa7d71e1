/** Tells which values of a written row the handler has passed on from the rows that it has read. */

import { types } from 'node:util'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import type { Mention } from './call-values.js'
import { fieldOf, isRecord } from './checks.js'
import type { RowConversion } from './conversion.js'
import type { Database } from './database.js'
import { type Difference, idOf, isEqual, isReform, leavesOf, type Place } from './places.js'
import { versionOfRow } from './rows.js'
import type { DeclaredTable } from './schema.js'
import { type SchemaTrial, uniqueLength } from './schema-trial.js'
import { mayHold, type SeenRow, sourceOf } from './seen-rows.js'
import { SourceRow } from './source-row.js'
import type { AnyFunction } from './source-scan.js'
import type { Origin, Verdict } from './stored-values.js'

/** Beyond so many values, decoding a stored row is cheaper than searching its bytes for each. */
const maxSearchedValues = 8

/** A stored value that equals a written one, and that its own schema would change. */
interface Match {
  readonly seen: SeenRow
  readonly places: readonly Place[]
  /** In a field of the same name. */
  readonly isInPlace: boolean
}

/** See `TableRows`. */
interface WrittenTable {
  readonly database: Database
  readonly declared: DeclaredTable
  readonly conversion: RowConversion
  find(key: ByteString): ByteString | undefined
  encodeKey(key: unknown): ByteString
}

interface OwnRows {
  /** The written key's row as the handler has read it. */
  readonly read: SeenRow | undefined
  /** That, and the row as it is now. */
  readonly all: readonly SeenRow[]
}

export class HandlerOrigin implements Origin {
  readonly #rows: WrittenTable
  readonly #key: ByteString
  /** The function of `update`. */
  readonly #change: AnyFunction | undefined
  #own: OwnRows | undefined
  #written: SourceRow | undefined
  /** For each written object, the share of its stored counterpart's fields that it has. */
  #shares: Map<unknown, number> | undefined

  constructor(rows: WrittenTable, key: ByteString, change: AnyFunction | undefined) {
    this.#rows = rows
    this.#key = key
    this.#change = change
  }

  /** The key is new, and the handler has read no checked row. */
  get isEmpty(): boolean {
    const rows = this.#rows
    return !rows.database.seen.hasOtherThan(undefined) && rows.find(this.#key) === undefined
  }

  has(place: Place): boolean {
    const isIn = (seen: SeenRow) => sourceOf(seen).hasRefused(place)
    if (this.#ownRows.all.some(isIn) || this.#otherHolders(place, true).some(isIn)) return true
    return isInStoredObject(place) && this.#mayHaveDropped
  }

  passesOn(input: Place, field: Place): boolean {
    if (isInStoredObject(input)) return true
    // Another item of a list may have the same input.
    const isBeside = idOf(input.parent ?? input) === idOf(field.parent ?? field)
    const isSame = ({ parent }: Place) =>
      !isBeside || input === field || isEqual(fieldOf(parent?.value, field.field), field.value)
    const holds = (seen: SeenRow) => sourceOf(seen).placesLike(input).some(isSame)
    const seen = this.#ownRows.all.find(holds) ?? this.#otherHolders(input, true).find(holds)
    if (seen === undefined) return false
    const mention = this.#mentionOf(input)
    if (mention === undefined || mention === 'unnamed' || input === field) return true
    // A caller that sends both has probably read them.
    return this.#mentionOf(field) === 'named' || this.#isElsewhere(input, { seen })
  }

  judge(differences: readonly Difference[], trial: SchemaTrial): Verdict[] {
    const isSearched = differences.length <= maxSearchedValues
    const matches = differences.map((each) => this.#matchOf(each, trial, isSearched))
    const copied = new Set([this.#ownRows.read])
    const counts = new Map<readonly Place[], number>()
    for (const [at, { place, output }] of differences.entries()) {
      const match = matches[at]
      if (match === undefined || output === undefined) continue
      if (isUnique(place.value) && !this.#mentionOf(place)) copied.add(match.seen)
      if (match.isInPlace) counts.set(match.places, (counts.get(match.places) ?? 0) + 1)
    }
    return differences.map((difference, at) => {
      const match = matches[at]
      if (match === undefined) return this.#verdictWithoutMatch(difference, trial)
      const isSurplus = (counts.get(match.places) ?? 0) > match.places.length
      const isCopied =
        !isSurplus && (copied.has(match.seen) || this.#isCopy(difference.place, match))
      return this.#verdictOf(difference, { match, isCopied }, trial)
    })
  }

  #verdictOf(
    difference: Difference,
    { match, isCopied }: { readonly match: Match; readonly isCopied: boolean },
    trial: SchemaTrial,
  ): Verdict {
    const { place, output } = difference
    const { seen, places, isInPlace } = match
    const { read, all } = this.#ownRows
    const [isOwn, isFrozen] = [all.includes(seen), isInStoredObject(place)]
    if (output === undefined) {
      // A caller must not get a field past the schema because another object has it.
      const isPassedOn =
        this.#mentionOf(place) === 'named' ? isOwn && sourceOf(seen).has(place) : isOwn || isCopied
      return isPassedOn || isFrozen ? 'stored' : 'new'
    }
    if (sourceOf(seen).dependsOnOthers(difference, trial, places[0])) {
      const isSame = seen.schema === trial.schema && isInPlace
      return isSame && (isOwn || isFrozen || isCopied) ? 'entangled' : 'new'
    }
    const isUnread = isOwn && seen !== read
    if (isUnread && !this.#rows.database.seen.hasDropped(seen.table))
      return isInPlace ? 'ambiguous' : 'new'
    if (isFrozen && isInPlace) return 'stored'
    const mention = this.#mentionOf(place)
    if (mention === 'named') return isOwn && isInPlace ? 'ambiguous' : 'new'
    if (mention === 'possible' || (mention === 'unnamed' && !this.#isElsewhere(place, match)))
      return isInPlace ? 'ambiguous' : 'new'
    if (isInPlace && (isCopied || isUnread || isUnique(place.value))) return 'stored'
    return isUnique(place.value) ? 'stored or unconverted' : 'ambiguous'
  }

  #verdictWithoutMatch(difference: Difference, trial: SchemaTrial): Verdict {
    const { place, output } = difference
    const { read } = this.#ownRows
    if (output === undefined) return 'new'
    // A container that the schema rearranges cannot get back a part of its values.
    if (typeof place.value === 'object' && read && sourceOf(read).holdsChangedPartOf(place))
      return 'entangled'
    if (!this.#mayHaveDropped || !trial.changesAgain(difference)) return 'new'
    if (isInStoredObject(place)) return 'stored or unconverted'
    return this.#mentionOf(place) ? 'new' : 'ambiguous'
  }

  #matchOf(difference: Difference, trial: SchemaTrial, isSearched: boolean): Match | undefined {
    const { place, output } = difference
    const isRemoved = output === undefined
    const mayBeIn = ({ value }: SeenRow) =>
      !isSearched || (mayHold(value, place.value) && (!isRemoved || mayHold(value, place.field)))
    const matchIn = (seen: SeenRow, isInPlace: boolean): Match | undefined => {
      const isSame = seen.schema === trial.schema
      if (!mayBeIn(seen) || (isRemoved && !(isInPlace && seen.table === this.#rows.declared)))
        return undefined
      const source = sourceOf(seen)
      const isChanged = (each: Place) => {
        if (isRemoved) return source.removes(each)
        const outputs = source.outputsFor(each)
        return outputs === 'unknown' ? isSame : outputs !== undefined
      }
      const places = isInPlace ? source.placesLike(place) : source.leavesWith(place.value)
      const changed = isInPlace ? places.slice(0, 1).find(isChanged) : places.find(isChanged)
      return changed && { seen, places: isInPlace ? places : [changed], isInPlace }
    }
    const first = (rows: readonly SeenRow[], isInPlace: boolean) =>
      rows.reduce<Match | undefined>((found, seen) => found ?? matchIn(seen, isInPlace), undefined)
    const { read, all } = this.#ownRows
    const own = read && matchIn(read, true)
    if (own) return own
    // Another type, case or spacing is no repeated conversion of another row's value, unless the schema has made that.
    const isText = typeof place.value === 'string'
    const isHarmless =
      (isText || typeof place.value !== typeof output) && isReform(place.value, output)
    const others = isHarmless
      ? this.#makersOf(difference, trial)
      : this.#otherHolders(place, isRemoved)
    return first([...others, ...all], true) ?? first([...all, ...others], false)
  }

  /** The rows that it is copied from, if it may be a default or a computed field of theirs. The cheapest test comes first. */
  #makersOf(difference: Difference, trial: SchemaTrial): readonly SeenRow[] {
    const { place } = difference
    if (!this.#rows.database.seen.hasOtherThan(this.#ownRows.read)) return []
    if (!isInStoredObject(place) && this.#mentionOf(place)) return []
    const holders = this.#otherHolders(place, true).filter(
      (seen) =>
        isInStoredObject(place) ||
        this.#isCopy(place, { places: sourceOf(seen).placesLike(place) }),
    )
    return holders.length > 0 && trial.mayBeOwnOutput(difference) ? holders : []
  }

  #otherHolders(place: Place, isInPlace: boolean): readonly SeenRow[] {
    const { seen } = this.#rows.database
    const { read, all } = this.#ownRows
    if (!seen.hasOtherThan(read)) return []
    const [leaf = place] = leavesOf(place)
    return seen.holdersOf(leaf, { isInPlace }).filter((each) => !all.includes(each))
  }

  get #mayHaveDropped(): boolean {
    return this.#rows.database.seen.mayHaveDropped(this.#rows.declared.row)
  }

  get #ownRows(): OwnRows {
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

  /** The written object has the stored one's fields, or most of them if the code spreads it. */
  #isCopy(place: Place, { places }: Pick<Match, 'places'>): boolean {
    const [copy, stored] = [place.parent?.value, places[0]?.parent?.value]
    if (!isRecord(stored)) return false
    this.#shares ??= new Map()
    const share = this.#shares.get(copy) ?? shareOf(stored, copy)
    this.#shares.set(copy, share)
    const { callValues, handler } = this.#rows.database
    return share === 1 || (share >= 0.5 && callValues.onlySpreads(place, [handler, this.#change]))
  }

  /** The row has the value more often than the stored one, so an argument has gone to another place. */
  #isElsewhere(place: Place, { seen }: Pick<Match, 'seen'>): boolean {
    let root = place
    while (root.parent) root = root.parent
    this.#written ??= new SourceRow(root.value, seen.schema)
    const countIn = (source: SourceRow) => source.leavesWith(place.value).length
    return countIn(this.#written) > countIn(sourceOf(seen))
  }

  #mentionOf(place: Place): Mention | undefined {
    const { callValues, handler } = this.#rows.database
    const mention = callValues.mentionOf(place, [handler, this.#change])
    const isKey =
      mention === 'unnamed' && attempt(() => this.#rows.encodeKey(place.value)) === this.#key
    return isKey ? undefined : mention
  }
}

/** The handler has passed on the object around the value. Those that it reads are frozen. */
function isInStoredObject({ value, parent }: Place): boolean {
  return [value, parent?.value].some(
    (each) => typeof each === 'object' && each && Object.isFrozen(each),
  )
}

/** A single equal field shows nothing, so it counts as one of two. */
function shareOf(stored: Record<string, unknown>, copy: unknown): number {
  const fields = Object.keys(stored)
  const equal = fields.filter((field) => isEqual(stored[field], fieldOf(copy, field)))
  return equal.length / Math.max(2, fields.length)
}

function isUnique(value: unknown): boolean {
  return (typeof value === 'string' || types.isUint8Array(value)) && value.length >= uniqueLength
}
