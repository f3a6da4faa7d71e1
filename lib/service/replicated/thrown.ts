/** What handlers and effects throw, and the part of it that is the same on both members. */

import type { CallError } from '../../api/errors.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { EffectResult } from '../../api/service.js'
import type { Codec } from '../../calls/codec.js'
import { failureReply, isFailure, readFailure } from '../../calls/messages.js'

const maxThrownLength = 2_000
const maxThrownProperties = 20
/** With this, an effect's failure fits into the smallest `limits.inputBytes`. */
const shortMessageLength = 300

/** Errors that usually mean a bug in the handler, and not a refusal by it. */
export const bugNames: readonly unknown[] = [
  'TypeError',
  'ReferenceError',
  'RangeError',
  'SyntaxError',
]

/** From `ctx.start`. The call fails with this error's own code. */
export class StartError extends PairError {}

/** From `ctx.error`. A client of release 0.2.0 finds `code` and `status` in the `cause`. */
export class DeclaredError extends Error {
  readonly code: string
  readonly status: number
  readonly #data: string

  constructor(message: string, parts: Pick<DeclaredError, 'code' | 'status' | 'encodedData'>) {
    super(message)
    this.code = parts.code
    this.status = parts.status
    this.#data = parts.encodedData
  }

  get encodedData(): string {
    return this.#data
  }
}

/** The `result.error` of effects, which `done` may throw on. */
const effectErrors = new WeakSet<object>()

/** Such an error is no bug of `done`, although `fetch` names its failures TypeError. */
export function isEffectError(thrown: unknown): thrown is Error {
  return effectErrors.has(Object(thrown))
}

export function messageOf(thrown: unknown): string {
  return reasonOf(isEffectError(thrown) ? thrown.message : thrown).slice(0, maxThrownLength)
}

/** The name and primitive properties of an error, such as `code`. Stacks differ between members. */
export function propertiesOf(thrown: unknown): Record<string, unknown> {
  if (typeof thrown !== 'object' || thrown === null) return {}
  const entries: [string, unknown][] = [
    ['name', Reflect.get(thrown, 'name')],
    ...Object.entries(thrown),
  ]
  const isKept = ([key, value]: [string, unknown]) =>
    key !== 'stack' &&
    key !== '__proto__' &&
    (typeof value === 'string'
      ? value.length <= maxThrownLength
      : /^(number|boolean)$/.test(typeof value))
  return Object.fromEntries(entries.filter(isKept).slice(0, maxThrownProperties))
}

/** Encodes what an effect's `run` has thrown, in at most `maxBytes`. */
export function effectFailure(codec: Codec, cause: unknown, maxBytes: number): string {
  const message = messageOf(cause)
  const failure = { code: 'ERR_HOTPAIR_EFFECT', outcome: 'executed', message } as const
  try {
    const reply = failureReply(codec, { ...failure, thrown: propertiesOf(cause) })
    if (Buffer.byteLength(reply) <= maxBytes) return reply
  } catch {
    // A getter of the thrown value threw.
  }
  return failureReply(codec, { ...failure, message: message.slice(0, shortMessageLength) })
}

/**
 * `done` may keep the error in the state or return it, so it is plain data: an `Error` with
 * properties would survive neither a snapshot nor the codec.
 */
export function readEffectResult(codec: Codec, reply: string): EffectResult {
  if (!isFailure(reply)) return { ok: true, value: codec.decode(reply) }
  const { message, cause } = readFailure(codec, reply)
  const error = { name: 'Error', message, ...Object(cause) }
  effectErrors.add(error)
  return { ok: false, error }
}

/** Marks the error of `validated`. Registered, because the CLI may be another copy of the package. */
export const invalidArguments: unique symbol = Symbol.for('hotpair.invalidArguments')

/**
 * Whether `thrown` comes from the schema of `handler` itself. If that only called a `validated`
 * function, it may have changed the state before.
 */
export function isRefusalOf(handler: unknown, thrown: unknown): thrown is CallError {
  return Reflect.get(Object(thrown), invalidArguments) === handler
}
