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
/**
 * Signals within this time count as one. A terminal or service manager signals the whole process
 * group, and a launcher in it, such as npm, forwards its own copy. Process 1 has no such launcher.
 */
const repeatMs = 1_000

const stopping = new AbortController()
let beforeForcedEnd: (() => void) | undefined

/** Aborts at the first SIGTERM or SIGINT, if the command stops cleanly. */
export const stopSignal: AbortSignal = stopping.signal

/** Calls `stop` when `stopSignal` aborts, or now if it has. */
export function onStop(stop: () => void): void {
  if (stopSignal.aborted) stop()
  else stopSignal.addEventListener('abort', stop)
}

/** Call before loading the command. If it `stopsCleanly`, only a second signal ends the process. */
export function handleSignals({ stopsCleanly }: { readonly stopsCleanly: boolean }): void {
  if (stopsCleanly) stopCleanly()
  else if (isProcessOne) for (const signal of stopSignals) process.on(signal, applyDefaultAction)
  if (isProcessOne) process.on('SIGCHLD', reapOrphans)
}

/** From now on, the first signal only aborts `stopSignal`. Call it once. */
export function stopCleanly(): void {
  for (const signal of stopSignals) process.on(signal, onStopSignal)
}

/** Calls `cleanUp` before a second signal ends the process, which then needs its event loop. */
export function beforeSecondSignal(cleanUp: () => void): void {
  beforeForcedEnd = cleanUp
}

function onStopSignal(signal: NodeJS.Signals): void {
  if (!stopSignal.aborted) {
    expectSecondSignal()
    stopping.abort()
  } else if (isProcessOne) exitNow(128 + constants.signals[signal])
}

/**
 * A second signal must work even while the event loop is blocked, or has ended, so the addon handles
 * it. A witness and the client commands also run without the addon, and rely on the timer.
 */
function expectSecondSignal(): void {
  if (isProcessOne) return attempt(loadBinding)?.exitOnSignal(0)
  if (!beforeForcedEnd && !stopSignals.some(isHandledElsewhere))
    attempt(loadBinding)?.exitOnSignal(repeatMs)
  setTimeout(() => {
    if (beforeForcedEnd) beforeInterrupt(beforeForcedEnd)
    for (const signal of stopSignals) process.off(signal, onStopSignal)
  }, repeatMs).unref()
}

/** A program with a lasting listener decides for itself. Node.js wraps a `once` listener. */
function isHandledElsewhere(signal: NodeJS.Signals): boolean {
  return process.rawListeners(signal).some((each) => each !== onStopSignal && !('listener' in each))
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
  const listener = (signal: NodeJS.Signals) => {
    // Without the listener, a launcher's copy of the signal would end the process before this returns.
    cleanUp()
    process.off(signal, listener).kill(process.pid, signal)
  }
  for (const signal of stopSignals) process.on(signal, listener)
}
