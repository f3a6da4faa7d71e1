/**
 * Whether a function of the application has returned something to wait for: whatever `await` would
 * wait for, so that a promise of a library counts like one of the language.
 */

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  if (typeof value !== 'object' && typeof value !== 'function') return false
  return value !== null && 'then' in value && typeof value.then === 'function'
}
