/** Keeps the asynchronous context of one request out of work that serves many. */

import { AsyncResource } from 'node:async_hooks'

/** Has the context in which this module was loaded. */
const noRequest = new AsyncResource('hotpair')

/**
 * Many requests share a turn of the member, which inherits the `AsyncLocalStorage` context of the
 * first. The returned function runs without it.
 */
export function outsideRequests<Args extends unknown[], Result>(
  run: (...args: Args) => Result,
): (...args: Args) => Result {
  return (...args) => noRequest.runInAsyncScope(run, undefined, ...args)
}

/** A scope without a request's context, whose stores no other work shares. */
export function createScope(): AsyncResource {
  return noRequest.runInAsyncScope(() => new AsyncResource('hotpair'))
}
