/**
 * Keeps a callback that outlives its handler from ending the process. Its error would otherwise end
 * both members at once, and again at each recovery from the same log.
 */

import { systemClock } from './clock.js'

/** Limit on the stacks that are remembered in order to warn of each only once. */
const maxWarnings = 1_000

const tolerated = new WeakSet<Error>()
const warned = new Set<string | undefined>()
let isListening = false

/** Returns `error`, to be thrown. If it goes uncaught in this turn, it becomes a process warning. */
export function tolerate(error: Error): Error {
  tolerated.add(error)
  if (isListening) return error
  isListening = true
  process.on('uncaughtException', onUncaught)
  systemClock.nextTurn(stopListening)
  return error
}

function stopListening(): void {
  isListening = false
  process.off('uncaughtException', onUncaught)
}

function onUncaught(error: Error): void {
  if (!tolerated.has(error)) {
    if (process.listenerCount('uncaughtException') === 1) throw error
    return
  }
  if (warned.has(error.stack) || warned.size >= maxWarnings) return
  warned.add(error.stack)
  process.emitWarning(
    'a callback was stopped because its handler had ended; use ctx.setTimer() or an effect',
    {
      code: 'ERR_HOTPAIR_NONDETERMINISM',
      detail: error.stack,
    },
  )
}
