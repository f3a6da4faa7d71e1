/** Polling for the examples that run processes. */

import { setTimeout as sleep } from 'node:timers/promises'

const timeoutMs = 60_000

export async function until(holds: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const deadline = Date.now() + timeoutMs
  while (!(await holds())) {
    if (Date.now() > deadline) throw new Error(`timeout while waiting for ${what}`)
    await sleep(50)
  }
}
