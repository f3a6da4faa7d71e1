/**
 * Traces an unhandled rejection to the code that has caused it, and keeps it from ending the process.
 * Uncaught exceptions are left alone, because they may have interrupted the member's own work.
 *
 * Tracing slows every promise on Node.js 20, so it is on only while a guard is open.
 */

import { AsyncLocalStorage } from 'node:async_hooks'

export interface RejectionGuard {
  /** Covers `work` and everything that it starts. */
  run<Result>(work: () => Result): Result
  /** Idempotent. */
  close(): void
}

type Listener = (error: Error) => void

const current = new AsyncLocalStorage<Listener>()
const open = new Set<Listener>()

/** `onRejection` gets only those that the application's own process listeners would not. */
export function guardRejections(onRejection: Listener): RejectionGuard {
  if (open.size === 0) process.on('uncaughtExceptionMonitor', onUncaught)
  open.add(onRejection)
  return {
    run: (work) => current.run(onRejection, work),
    close() {
      if (!open.delete(onRejection) || open.size > 0) return
      process.off('uncaughtExceptionMonitor', onUncaught)
      current.disable()
    },
  }
}

function onUncaught(_error: Error, origin: string): void {
  const listener = current.getStore()
  if (origin !== 'unhandledRejection' || listener === undefined || !open.has(listener)) return
  // Node.js looks for listeners right after the monitors, so this one gets only that error.
  if (process.listenerCount('uncaughtException') === 0) process.once('uncaughtException', listener)
}
