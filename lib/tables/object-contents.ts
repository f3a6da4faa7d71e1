/** Records the contents of an object at every depth, so that a change can be found and undone in place. */

import { types } from 'node:util'

/** What one object holds directly. */
interface Contents {
  /** The keys and values of a map or set in turn, the time of a date, an array's length, or bytes as text. */
  readonly inner: readonly unknown[]
  readonly fields: readonly (readonly [string, unknown])[]
}

export class RecordedContents {
  readonly #parts: readonly [object, Contents][]

  constructor(value: object) {
    this.#parts = [...collect(value, new Map())]
  }

  /** Returns false if a changed part has been frozen since. */
  restore(): boolean {
    const hasChanged = ([part, before]: [object, Contents]) => !areEqual(contentsOf(part), before)
    const changed = this.#parts.filter(hasChanged)
    for (const [part, before] of changed) restore(part, before)
    return !changed.some(hasChanged)
  }
}

/** Whether some part of `value` is frozen, sealed or read-only. */
export function resistsChange(value: object): boolean {
  return [...collect(value, new Map())].some(
    ([part, { fields }]) =>
      !Object.isExtensible(part) ||
      fields.some(([name]) => !Object.getOwnPropertyDescriptor(part, name)?.writable),
  )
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
