/** Converts the addon's errors, which are plain errors with a `code`, to `NativeError`. */

import { isPairError, NativeError, reasonOf } from '../api/errors.js'

/**
 * Calls the addon. An error with a hotpair code is rethrown as a `NativeError` with that code and
 * the original as its cause. Any other error means that this library passed an invalid argument,
 * and is rethrown unchanged.
 *
 * Pass `context` if the arguments may come from the user. Every error then becomes a `NativeError`,
 * and its message starts with that text.
 */
export function callNative<Value>(call: () => Value, context?: () => string): Value {
  try {
    return call()
  } catch (cause) {
    const code = isPairError(cause) ? cause.code : undefined
    if (context !== undefined) {
      const message = `${context()}: ${reasonOf(cause)}`
      throw new NativeError(code ?? 'ERR_HOTPAIR_NATIVE', message, { cause })
    }
    if (code === undefined) throw cause
    throw new NativeError(code, reasonOf(cause), { cause })
  }
}
