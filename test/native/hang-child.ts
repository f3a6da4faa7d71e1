/**
 * A primary's heartbeat in a child process that stalls its event loop on request: with one block,
 * with many short ones under GC pressure, or with an announced block. It replies afterwards.
 *
 * Arguments: own port, peer port, the epoch for which it is armed.
 */

import { readSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { openHeartbeat } from '#lib/native/heartbeat.js'
import { heartbeatOptions, presenceOf } from './heartbeat-options.js'

/** The event loop phase in which to block. Each looks different to libuv. */
export type Phase = 'timer' | 'poll' | 'immediate' | 'microtask'

/** Times are in milliseconds. */
export type Command =
  | { readonly type: 'block'; readonly frameNo: number }
  | { readonly type: 'block-in'; readonly phase: Phase }
  | { readonly type: 'announced'; readonly ms?: number; readonly atMost: number }
  | { readonly type: 'storm'; readonly ms: number; readonly blockMs: number }

/** The child's reply. */
export interface Done {
  readonly wasOpen: boolean
  readonly opensAgain: boolean
  readonly renounced: string
  /** The longest turn of a storm, which on a busy machine may exceed `blockMs`. */
  readonly longestMs: number
}

const [ownPort = '', peerPort = '', epoch = ''] = process.argv.slice(2)
const heartbeat = openHeartbeat(
  heartbeatOptions('a', Number(ownPort), Number(peerPort)),
  () => undefined,
)
heartbeat.announce(presenceOf(Number(epoch), 'primary'))
heartbeat.openGate()
heartbeat.arm(BigInt(epoch))

/** Blocks for `ms`, or else until the test writes a byte to standard input. */
function block(ms?: number): void {
  if (ms === undefined) return void readSync(0, Buffer.alloc(1))
  const end = performance.now() + ms
  while (performance.now() < end);
}

/**
 * Blocks repeatedly while allocating garbage that survives a scavenge. Returns the longest turn.
 */
async function storm(ms: number, blockMs: number): Promise<number> {
  const end = performance.now() + ms
  let kept: object[] = []
  let longestMs = 0
  // Leave the poll phase, or the first two blocks would fall into one turn.
  await new Promise((resolve) => setImmediate(resolve))
  while (performance.now() < end) {
    const begun = performance.now()
    const until = begun + blockMs
    while (performance.now() < until) {
      kept.push({ garbage: kept.length.toString().repeat(8) })
      if (kept.length > 200_000) kept = []
    }
    await new Promise((resolve) => setImmediate(resolve))
    longestMs = Math.max(longestMs, performance.now() - begun)
  }
  return longestMs
}

const enter = {
  timer: () => new Promise<void>((resolve) => setTimeout(resolve, 1)),
  poll: () => stat('.'),
  immediate: () => new Promise<void>((resolve) => setImmediate(resolve)),
  microtask: () => Promise.resolve(),
}

process.on('message', async (command: Command) => {
  let longestMs = 0
  if (command.type === 'block') {
    heartbeat.markFrame(command.frameNo)
    block()
    heartbeat.markFrame(0)
  } else if (command.type === 'block-in') {
    await enter[command.phase]()
    block()
  } else if (command.type === 'announced') {
    heartbeat.announceBlock(command.atMost)
    block(command.ms)
    heartbeat.announceBlock(0)
  } else {
    longestMs = await storm(command.ms, command.blockMs)
  }
  const wasOpen = heartbeat.isGateOpen()
  // A core that has not yet learned of the step-down would try this.
  heartbeat.openGate()
  const opensAgain = heartbeat.isGateOpen()
  const renounced = heartbeat.disarm().toString()
  process.send?.({ wasOpen, opensAgain, renounced, longestMs } satisfies Done)
})
process.on('disconnect', () => process.exit(0))
process.send?.('ready')
