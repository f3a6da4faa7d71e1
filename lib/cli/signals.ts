/**
 * SIGTERM and SIGINT, and the duties of process 1 in a container. The kernel applies no default
 * action to that process, not even for a SIGKILL from itself, and makes it the parent of all orphans.
 */

import { constants } from 'node:os'
import { loadBinding } from '../native/load.js'
import { attempt } from '../util/attempt.js'

const stopSignals = ['SIGTERM', 'SIGINT'] as const
const isProcessOne = process.pid === 1
/** libuv reaps its own child in the next turn of the event loop. */
const reapAgainMs = 10

const stopping = new AbortController()

/** Aborts at the first SIGTERM or SIGINT, if the command stops cleanly. */
export const stopSignal: AbortSignal = stopping.signal

/** Calls `stop` when `stopSignal` aborts, or now if it has. */
export function onStop(stop: () => void): void {
  if (stopSignal.aborted) stop()
  else stopSignal.addEventListener('abort', stop)
}

/** Call before loading the command. If it `stopsCleanly`, only a second signal ends the process. */
export function handleSignals({ stopsCleanly }: { readonly stopsCleanly: boolean }): void {
  const listener = stopsCleanly ? onStopSignal : applyDefaultAction
  if (stopsCleanly || isProcessOne) for (const signal of stopSignals) process.on(signal, listener)
  if (isProcessOne) process.on('SIGCHLD', reapOrphans)
}

function onStopSignal(signal: NodeJS.Signals): void {
  if (stopSignal.aborted) exitNow(128 + constants.signals[signal])
  stopping.abort()
  // A second signal must work even while the event loop is blocked, or has ended.
  // A witness and the client commands also run without the addon, and they start no processes.
  if (isProcessOne) attempt(loadBinding)?.exitOnSignal()
  else for (const each of stopSignals) process.off(each, onStopSignal)
}

/** This listener is the first, so the count includes a `once` listener that has yet to run. */
function applyDefaultAction(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) === 1) exitNow(128 + constants.signals[signal])
}

/** Unlike `process.exit`, does not wait for calls in the thread pool. */
export function exitNow(code: number): never {
  return attempt(loadBinding)?.exitNow(code) ?? process.exit(code)
}

function reapOrphans(): void {
  if (attempt(loadBinding)?.reapOrphans() === false) setTimeout(reapOrphans, reapAgainMs).unref()
}

/** For a command that does not stop cleanly: calls `cleanUp` before a signal ends the process. */
export function beforeInterrupt(cleanUp: () => void): void {
  for (const signal of stopSignals) {
    process.once(signal, () => {
      cleanUp()
      process.kill(process.pid, signal)
    })
  }
}
