/**
 * Decides whether the function of `update` gets `initial` or a copy, in a table without a schema.
 *
 * Only the object itself can be recognized. But a change to it must not reach the next key, and cannot
 * just be undone, because the handler may still hold the object. So a function that changes its row
 * gets a copy, and any other the object. If the first guess is wrong, the handler runs again.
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

type Change = (row: unknown) => unknown
type Choice = 'copy' | 'itself'

interface Correction {
  /** The calls of one run count from 0. */
  readonly call: number
  readonly change: Change
  readonly choice: Choice
}

/** A handler that makes other calls in each run might never end. Its last run is like a migration. */
const maxRuns = 16

export class InitialRows {
  /** The corrected choices of a handler that can be repeated, by `keyOf`. */
  #choices: Map<string, Choice> | undefined
  #corrections: Correction[] = []
  #calls = 0
  /** The texts of functions that have changed their last row. This only saves repeats. */
  readonly #changing = new Set<string>()
  /** The former contents of rows that a function has frozen after changing them. */
  readonly #unrestored = new WeakMap<object, ByteString>()

  /** A function of the running handler has got the wrong one. */
  get mustRepeat(): boolean {
    return this.#corrections.length > 0
  }

  /** Runs a handler until each function has got the right one. A choice changes at most twice. */
  repeat<Result>(run: () => Result, rollBack: () => void): Result {
    const choices = new Map<string, Choice>()
    this.#choices = choices
    try {
      for (let runs = 1; ; runs += 1) {
        if (runs === maxRuns) this.#choices = undefined
        this.#calls = 0
        try {
          const result = run()
          if (!this.mustRepeat) return result
        } catch (error) {
          if (!this.mustRepeat) throw error
        }
        this.#applyCorrections(choices)
        rollBack()
      }
    } finally {
      this.#choices = undefined
    }
  }

  /** After a call that needed a copy, the run has seen wrong values. Only a copy is a safe choice there. */
  #applyCorrections(choices: Map<string, Choice>): void {
    let isReliable = true
    for (const { call, change, choice } of this.#corrections.sort((a, b) => a.call - b.call)) {
      if (choice === 'copy') isReliable = false
      if (choice === 'copy' || isReliable) choices.set(keyOf(call, change), choice)
    }
    this.#corrections = []
  }

  /** Returns the result of `change`, and leaves `initial` as it was. */
  pass(initial: unknown, change: Change): unknown {
    if (typeof initial !== 'object' || initial === null) return change(initial)
    const former = this.#unrestored.get(initial)
    if (former) return change(decodeRow(former))
    const encoded = attempt(() => encodeRow(initial, 1))
    if (encoded === undefined) return change(initial)
    const parts = [...collect(initial, new Map())]
    const loan = { initial, encoded, parts, change }
    // Non-strict code assigns to a frozen object without any trace, so only a copy shows a change.
    const isLocked = parts.some(resistsChange)
    const choices = this.#choices
    if (choices === undefined)
      return !isLocked && comparesParameter(change) ? this.#lend(loan) : passCopy(loan)
    const call = this.#calls++
    const correct = (choice: Choice) => {
      this.#corrections.push({ call, change, choice })
      if (choice === 'copy') this.#changing.add(textOf(change))
      else this.#changing.delete(textOf(change))
    }
    const choice = choices.size > 0 ? choices.get(keyOf(call, change)) : undefined
    if (choice === 'itself') return this.#lend(loan)
    const isChanging = this.#changing.size > 0 && this.#changing.has(textOf(change))
    if (!choice && !isLocked && !isChanging) return this.#lend(loan, () => correct('copy'))
    return passCopy(loan, () => {
      if (!isLocked || comparesParameter(change)) correct('itself')
    })
  }

  #lend({ initial, encoded, parts, change }: Loan, onChanged?: () => void): unknown {
    const changed = () => parts.filter(([part, before]) => !areEqual(contentsOf(part), before))
    try {
      const row = change(initial)
      return changed().length === 0 || isThenable(row) ? row : decodeRow(encodeRow(row, 1))
    } finally {
      const undone = changed()
      for (const [part, before] of undone) restore(part, before)
      if (undone.length > 0) onChanged?.()
      if (undone.length > 0 && changed().length > 0) this.#unrestored.set(initial, encoded)
    }
  }
}

interface Loan {
  readonly initial: object
  readonly encoded: ByteString
  readonly parts: readonly [object, Contents][]
  readonly change: Change
}

/** A function that returns its copy unchanged has `initial` as its result. */
function passCopy({ initial, encoded, change }: Loan, onUnchanged?: () => void): unknown {
  const copy = decodeRow(encoded)
  const parts = [...collect(copy, new Map())]
  const isUnchanged = () => parts.every(([part, before]) => areEqual(contentsOf(part), before))
  try {
    const row = change(copy)
    return row === copy && isUnchanged() ? initial : row
  } finally {
    if (isUnchanged()) onUnchanged?.()
  }
}

/** A repeated handler may take another branch, so the number of a call is not enough. */
function keyOf(call: number, change: Change): string {
  return `${call} ${textOf(change)}`
}

function textOf(change: Change): string {
  return Function.prototype.toString.call(change)
}

/**
 * Whether a function's source seems to compare its first parameter with a value other than null or
 * undefined. If not, a repeat just for the identity of a frozen row is not worth its cost.
 */
function comparesParameter(change: Change): boolean {
  const code = textOf(change).replace(/\/\*.*?\*\/|\/\/[^\n]*/gs, '')
  const tokens: readonly string[] = code.match(/[\w$]+|[!=]==?|=>|\?\.|\S/g) ?? []
  const name = tokens[tokens[1] === '=>' ? 0 : tokens.indexOf('(') + 1]
  const isAt = (at: number, pattern: RegExp) => pattern.test(tokens[at] ?? '')
  return tokens.some((token, at) => {
    if (token !== name || isAt(at - 1, /^(\??\.|typeof)$/) || isAt(at + 1, /^(\??\.|\[)$/))
      return false
    if (isAt(at - 2, /^(is|switch)$/)) return true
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
