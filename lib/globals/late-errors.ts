/**
 * Keeps a callback that outlives its handler from ending the process. Its error would otherwise end
 * both members at once, and again at each recovery from the same log.
 */

import { outsideRequests } from '../runtime/async-context.js'

/** A rejection may pass through several promises before it counts as unhandled. */
const listenMs = 1_000
/** Limit on the stacks that are remembered in order to warn of each only once. */
const maxWarnings = 1_000

const tolerated = new WeakSet<Error>()
const warned = new Set<string | undefined>()
let listening: NodeJS.Timeout | undefined

/** Returns `error`, to be thrown. If it goes uncaught soon, it becomes a process warning. */
export function tolerate(error: Error): Error {
  tolerated.add(error)
  if (listening === undefined) process.on('uncaughtException', onUncaught)
  listening = listening?.refresh() ?? startTimer()
  return error
}

const startTimer = outsideRequests(() => setTimeout(stopListening, listenMs).unref())

function stopListening(): void {
  listening = undefined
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
