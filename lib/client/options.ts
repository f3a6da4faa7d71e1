/** The checks that the clients for Node.js and for browsers share. It imports nothing of Node.js. */

import { CallError, type ErrorCode, isPairError, reasonOf } from '../api/errors.js'
import type { DeclaredCallError } from '../api/service.js'
import { checkNumber, invalidValue, rejectUnknownKeys } from '../config/check.js'

export const defaultTimeoutMs = 30_000

export const noLiveText =
  'live queries need a service with strict: true or tables, on hotpair 0.4.0 or later'

export const queryKeys: ReadonlySet<string> = new Set(['timeoutMs', 'signal'])
export const commandKeys: ReadonlySet<string> = new Set([...queryKeys, 'idempotencyKey'])
export const subscribeKeys: ReadonlySet<string> = new Set(['signal'])
export const watchKeys: ReadonlySet<string> = new Set(['query', 'args', 'signal'])

export function isDeclaredError<Name extends string>(
  error: unknown,
  name: Name,
): error is DeclaredCallError<Name, never> {
  return isPairError(error) && 'declared' in error && error.declared === name
}

export function refusal(code: ErrorCode, reason: string, cause?: unknown): CallError {
  const options = cause === undefined ? {} : { cause }
  return new CallError(code, 'not-executed', `the call was refused: ${reason}`, options)
}

export function unencodable(cause: unknown): CallError {
  return refusal(
    'ERR_HOTPAIR_ARGUMENTS',
    `the argument cannot be encoded: ${reasonOf(cause)}`,
    cause,
  )
}

/** These refusals depend on the moment, and come before the pair has looked the key up. */
const inconclusiveCodes: readonly ErrorCode[] = [
  'ERR_HOTPAIR_TIMEOUT',
  'ERR_HOTPAIR_ABORTED',
  'ERR_HOTPAIR_CLOSED',
  'ERR_HOTPAIR_QUEUE_FULL',
  'ERR_HOTPAIR_OVERLOADED',
  'ERR_HOTPAIR_UNREACHABLE',
  'ERR_HOTPAIR_TOO_MANY_CLIENTS',
  'ERR_HOTPAIR_CLIENT_PROTOCOL',
  'ERR_HOTPAIR_UNAUTHORIZED',
  'ERR_HOTPAIR_WRONG_PAIR',
  'ERR_HOTPAIR_HTTP_REQUEST',
]

const attemptErrors = new WeakMap<CallError, CallError>()

/**
 * The error for a call with an idempotency key. An earlier call with that key may have run although
 * this attempt has not, and only the pair can rule that out.
 */
export function underKey(error: CallError): CallError {
  return inconclusiveCodes.includes(error.code) ? asUnknown(error) : error
}

/** Withdraws the claim that the call was not executed. */
export function asUnknown(error: CallError): CallError {
  if (error.outcome !== 'not-executed') return error
  const unknown = new CallError(error.code, 'unknown', bareMessage(error), error)
  attemptErrors.set(unknown, error)
  return unknown
}

/** The reverse of `asUnknown`: what has happened to this one attempt. */
export function attemptErrorOf(error: CallError): CallError {
  return attemptErrors.get(error) ?? error
}

/** The message without the outcome that `CallError` appends. */
export function bareMessage({ message }: Error): string {
  return message.replace(/ \((not executed|outcome unknown)\)$/, '')
}

/** `Infinity` means no timeout. Throws ConfigError. */
export function checkTimeout(timeoutMs: unknown): number {
  return checkNumber('timeoutMs', timeoutMs, 1, Number.POSITIVE_INFINITY, false)
}

/** Validates the keys and the signal. Throws ConfigError. */
export function checkOptions<Options extends object>(
  options: Options,
  keys: ReadonlySet<string>,
): Options {
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  rejectUnknownKeys(options, keys, '')
  const signal = 'signal' in options ? options.signal : undefined
  if (signal === undefined || signal instanceof AbortSignal) return options
  throw invalidValue('signal', 'must be an AbortSignal', signal)
}
