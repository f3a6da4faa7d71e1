/**
 * Lends the `initial` of `update` to its function in a table without a schema. The function gets the
 * object itself, so that it can recognize it.
 *
 * A change to it must not reach the next key, and cannot just be undone, because the handler may still
 * hold the object. So that handler is rolled back and repeated, and the function gets copies from then on.
 *
 * Non-strict code assigns to a frozen object without any trace. A function therefore gets a copy of
 * one from the start, unless it compares its row.
 */

import { types } from 'node:util'
import type { ByteString } from '../ports/rows.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { decodeRow, encodeRow } from './rows.js'

/** What one object holds directly. */
interface Contents {
  /** The keys and values of a map or set in turn, the time of a date, an array's length, or bytes as text. */
  readonly inner: readonly unknown[]
  readonly fields: readonly (readonly [string, unknown])[]
}

/** What is no row is returned as it is, for `set` to refuse. */
export function copyOfRow(row: unknown): unknown {
  if (typeof row !== 'object') return row
  return attempt(() => decodeRow(encodeRow(row, 1))) ?? row
}

export class InitialRows {
  /** A function of the running handler has turned out to need a copy. */
  mustRepeat = false
  /** The texts of those functions. */
  readonly #changing = new Set<string>()
  /** The former contents of rows that a function has frozen after changing them. */
  readonly #unrestored = new WeakMap<object, ByteString>()

  /** Returns the result of `change`, and leaves `initial` as it was. */
  pass(initial: unknown, change: (row: unknown) => unknown): unknown {
    if (typeof initial !== 'object' || initial === null) return change(initial)
    const former = this.#unrestored.get(initial)
    const encoded = former ?? attempt(() => encodeRow(initial, 1))
    if (encoded === undefined) return change(initial)
    if (former || (this.#changing.size > 0 && this.#changing.has(textOf(change))))
      return change(decodeRow(encoded))
    const parts = [...collect(initial, new Map())]
    const isLocked = parts.some(resistsChange)
    if (isLocked && !comparesParameter(textOf(change))) {
      const copy = decodeRow(encoded)
      const row = change(copy)
      return row === copy && attempt(() => encodeRow(row, 1)) === encoded ? initial : row
    }
    const changed = () => parts.filter(([part, before]) => !areEqual(contentsOf(part), before))
    try {
      const row = change(initial)
      return changed().length === 0 || isThenable(row) ? row : decodeRow(encodeRow(row, 1))
    } catch (error) {
      if (isLocked && error instanceof TypeError) this.#needsCopy(change)
      throw error
    } finally {
      const undone = changed()
      for (const [part, before] of undone) restore(part, before)
      if (undone.length > 0) this.#needsCopy(change)
      if (undone.length > 0 && changed().length > 0) this.#unrestored.set(initial, encoded)
    }
  }

  #needsCopy(change: CallableFunction): void {
    this.#changing.add(textOf(change))
    this.mustRepeat = true
  }
}

function textOf(change: CallableFunction): string {
  return Function.prototype.toString.call(change)
}

/** Whether a function compares its first parameter itself with a value other than null or undefined. */
function comparesParameter(text: string): boolean {
  const tokens: readonly string[] = text.match(/[\w$]+|[!=]==?|=>|\?\.|\S/g) ?? []
  const name = tokens[tokens[1] === '=>' ? 0 : tokens.indexOf('(') + 1]
  const isAt = (at: number, pattern: RegExp) => pattern.test(tokens[at] ?? '')
  return tokens.some((token, at) => {
    if (token !== name || isAt(at - 1, /^(\??\.|typeof)$/) || isAt(at + 1, /^(\??\.|\[)$/))
      return false
    return [-1, 1].some(
      (side) => isAt(at + side, /^[!=]=/) && !isAt(at + 2 * side, /^(null|undefined|void)$/),
    )
  })
}

function resistsChange([part, { fields }]: [object, Contents]): boolean {
  const isReadonly = (name: string) => !Object.getOwnPropertyDescriptor(part, name)?.writable
  return !Object.isExtensible(part) || fields.some(([name]) => isReadonly(name))
}

function collect(value: unknown, parts: Map<object, Contents>): Map<object, Contents> {
  if (typeof value !== 'object' || value === null || parts.has(value)) return parts
  const contents = contentsOf(value)
  parts.set(value, contents)
  for (const item of contents.inner) collect(item, parts)
  for (const [, item] of contents.fields) collect(item, parts)
  return parts
}

function contentsOf(part: object): Contents {
  if (ArrayBuffer.isView(part)) return { inner: [bytesOf(part).toString('latin1')], fields: [] }
  const fields = Object.entries(part)
  if (types.isMap(part) || types.isSet(part)) return { inner: [...part.entries()].flat(), fields }
  if (types.isDate(part)) return { inner: [part.getTime()], fields }
  return { inner: Array.isArray(part) ? [part.length] : [], fields }
}

function areEqual(one: Contents, other: Contents): boolean {
  const agree = (own: readonly unknown[], given: readonly unknown[] = []) =>
    own.length === given.length && own.every((item, at) => Object.is(item, given[at]))
  if (one.fields.length !== other.fields.length) return false
  return (
    agree(one.inner, other.inner) && one.fields.every((each, at) => agree(each, other.fields[at]))
  )
}

function restore(part: object, { inner, fields }: Contents): void {
  if (ArrayBuffer.isView(part)) return void bytesOf(part).write(String(inner[0]), 'latin1')
  // All fields go first, so that their order returns too.
  if (Object.isExtensible(part))
    for (const name of Object.keys(part)) Reflect.deleteProperty(part, name)
  for (const [name, value] of fields) Reflect.set(part, name, value)
  if (Array.isArray(part)) Reflect.set(part, 'length', inner[0])
  else if (types.isDate(part)) part.setTime(Number(inner[0]))
  else if (types.isMap(part) || types.isSet(part)) {
    part.clear()
    for (let at = 0; at < inner.length; at += 2) {
      if (types.isMap(part)) part.set(inner[at], inner[at + 1])
      else part.add(inner[at])
    }
  }
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}
