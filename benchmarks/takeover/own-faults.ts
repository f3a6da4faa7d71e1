/**
 * Faults that a process injects into itself: blocking its event loop, allocating garbage, and
 * holding memory that the kernel must free when it dies.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'

/** Blocks the event loop; answers when it began, on the monotonic clock. */
export function block(milliseconds: number): number {
  const began = process.hrtime.bigint()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)
  return Number(began) / 1e6
}

/** Throws an uncaught exception at `atMs` on the monotonic clock. */
export function throwAt(atMs: number): void {
  const remainingMs = () => atMs - Number(process.hrtime.bigint()) / 1e6
  const crash = () => {
    while (remainingMs() > 0);
    throw new Error('a planned crash')
  }
  setTimeout(crash, remainingMs() - 2)
}

const garbage: unknown[] = []

/**
 * Makes some 100 MB of objects that live for a while, so that the collector has much to do. It
 * yields in between: on a busy host, one burst can exceed `hangAfterMs`, which is a real hang.
 */
export async function litter(): Promise<void> {
  garbage.length = 0
  for (let index = 1; index <= 400_000; index++) {
    garbage.push({ index, text: `${index}`, more: [] })
    if (index % 100_000 === 0) await nextTurn()
  }
}

const ballast: Uint8Array[] = []

/** Holds so much memory from now on, touched. */
export function holdBallast(mebibytes: number): void {
  ballast.length = 0
  if (mebibytes > 0) ballast.push(new Uint8Array(mebibytes * 1_048_576).fill(1))
}
