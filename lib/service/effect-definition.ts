/** `effect`, and the defaults and validation of a service's `effects`. */

import type { CommandContext, Effect, EffectResult, NotFromContext } from '../api/service.js'
import { checkFunction, checkNumber, checkObject } from '../config/check.js'
import { checkHandler, entriesOf } from './declarations.js'
import { wrappedHandler } from './fingerprint.js'

// biome-ignore lint/suspicious/noExplicitAny: a parameter whose type cannot be inferred stays usable.
export type Loose = any

export type Effects<State, Context> = Readonly<
  Record<
    string,
    | Effect<State, Loose, Loose, unknown, Context>
    | (() => Effect<State, Loose, Loose, unknown, Context>)
  >
>

type AnyEffect = Effect<unknown>
type Retry = NonNullable<AnyEffect['retry']>

export interface ParsedEffect extends Required<Omit<AnyEffect, 'retry'>>, Required<Retry> {
  /** The present name. */
  readonly name: string
}

const effectKeys = ['run', 'done', 'retry', 'timeoutMs', 'concurrency', 'overdueMs']
const retryKeys = ['attempts', 'delayMs', 'maxDelayMs', 'when']
const dayMs = 86_400_000

/**
 * Gives the `done` of one of a service's `effects` the types of its `run`.
 *
 * @example
 * import { defineService, effect, table } from 'hotpair/service'
 *
 * defineService({
 *   tables: { paid: table<boolean, string>() },
 *   commands: { pay: (_tables, order: string, ctx) => ctx.start('charge', order) },
 *   effects: {
 *     charge: effect({
 *       async run(order: string, { key, signal }) {
 *         const request = { method: 'POST', body: order, headers: { 'Idempotency-Key': key }, signal }
 *         return (await fetch('https://pay.example/charges', request)).ok
 *       },
 *       done: ({ paid }, order, result) => paid.set(order, result.ok && result.value),
 *     }),
 *   },
 * })
 */
export function effect<State, Args, Value, Result = Value, Context = CommandContext>(
  definition: Effect<State, Args, Value, Result, Context>,
): () => Effect<
  State,
  NotFromContext<Args>,
  NotFromContext<Value>,
  NotFromContext<Result>,
  Context
> {
  // TypeScript infers a call that returns a function after `init`, when it knows the state.
  return Object.assign(() => definition, { [wrappedHandler]: definition })
}

/** Throws ConfigError. */
export function parseEffects(option: unknown): Map<string, ParsedEffect> {
  return new Map(
    entriesOf('effects', option).map(([name, each]) => [name, parseEffect(name, each)]),
  )
}

function parseEffect(name: string, option: unknown): ParsedEffect {
  const key = `effects.${name}`
  const unwrapped: unknown = Object(option)[wrappedHandler] ?? option
  // Its values are validated below.
  const given = checkObject<AnyEffect>(key, unwrapped, effectKeys) as AnyEffect
  const { run, done = passOn, retry = {}, concurrency = 64 } = given
  const { timeoutMs = 10_000, overdueMs = timeoutMs } = given
  checkObject(`${key}.retry`, retry, retryKeys)
  const { attempts = 5, delayMs = 200, maxDelayMs, when = () => true } = retry
  checkFunction(`${key}.run`, run)
  checkHandler(`${key}.done`, done)
  checkFunction(`${key}.retry.when`, when)
  const duration = (option: string, value: number) =>
    checkNumber(`${key}.${option}`, value, 1, dayMs, false)
  const isEndless = attempts === Number.POSITIVE_INFINITY
  return {
    name,
    run: run.bind(given),
    done: done.bind(given),
    when,
    attempts: isEndless ? attempts : checkNumber(`${key}.retry.attempts`, attempts, 1, 1e9, true),
    delayMs: duration('retry.delayMs', delayMs),
    maxDelayMs: duration('retry.maxDelayMs', maxDelayMs ?? Math.max(30_000, delayMs)),
    timeoutMs: duration('timeoutMs', timeoutMs),
    overdueMs: duration('overdueMs', overdueMs),
    concurrency: checkNumber(`${key}.concurrency`, concurrency, 1, 100_000, true),
  }
}

function passOn(_state: unknown, _args: unknown, result: EffectResult): unknown {
  if (result.ok) return result.value
  throw result.error
}
