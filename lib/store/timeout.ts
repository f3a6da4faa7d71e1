/**
 * How long a disk is waited for. One that stands still, as that of a file server which is away,
 * answers no call, and none can be called off.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

export const patience: Millis = millis(1_000)

/** Whether `work` ends in that time; rejects if it does. */
export async function isDoneInTime(work: Promise<unknown>, clock: ClockPort): Promise<boolean> {
  let timer: Timer | undefined
  const late = new Promise<false>((resolve) => {
    timer = clock.setTimer(patience, () => resolve(false))
  })
  try {
    return await Promise.race([work.then(() => true), late])
  } finally {
    timer?.clear()
  }
}
