/** The checks that the clients for Node.js and for browsers share. It imports nothing of Node.js. */

import { CallError, type ErrorCode, isPairError } from '../api/errors.js'
import type { DeclaredCallError } from '../api/service.js'
import { checkNumber, invalidValue, rejectUnknownKeys } from '../config/check.js'

export const defaultTimeoutMs = 30_000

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
