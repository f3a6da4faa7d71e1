/**
 * The timeout for disk I/O. Calls to a stalled disk, such as an unreachable file server, neither
 * return nor can be cancelled, so the caller can only stop waiting.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

export const diskTimeoutMs: Millis = millis(1_000)

/** Whether `work` finishes in time. Rejects if `work` rejects first. */
export async function waitForDisk(
  work: Promise<unknown>,
  clock: ClockPort,
  timeout: Millis = diskTimeoutMs,
): Promise<boolean> {
  let timer: Timer | undefined
  const timedOut = new Promise<false>((resolve) => {
    timer = clock.setTimer(timeout, () => resolve(false))
  })
  try {
    return await Promise.race([work.then(() => true), timedOut])
  } finally {
    timer?.clear()
  }
}
