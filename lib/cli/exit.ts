/** Ends a process that has closed its members, even if a disk does not answer. */

import { setTimeout as sleep } from 'node:timers/promises'
import { printError } from './output.js'

const pollMs = 50
/** The members have already waited for their disks. */
const patienceMs = 2_000

/** Without it, a busy thread pool is the application's own work. */
let isDiskFailing = false

export function noteFailingDisk(): void {
  isDiskFailing = true
}

/** `process.exit` waits for the thread pool, and so for a call to a stalled disk. */
export async function exitAfterClose(code: number): Promise<never> {
  const isBusy = () => process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'))
  for (let waitedMs = 0; isDiskFailing && isBusy(); waitedMs += pollMs) {
    if (waitedMs >= patienceMs) {
      printError('the disk does not answer, so this process can end only by SIGKILL')
      process.kill(process.pid, 'SIGKILL')
    }
    await sleep(pollMs)
  }
  process.exit(code)
}
