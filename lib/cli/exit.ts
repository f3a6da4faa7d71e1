/** Ends a process that has closed its members, even if a disk or DNS does not answer. */

import { setTimeout as sleep } from 'node:timers/promises'
import { printError } from './output.js'
import { exitNow } from './signals.js'

const pollMs = 50
/** The members have already waited for their disks. */
const patienceMs = 2_000

/** Without it, a busy thread pool is the application's own work. */
let isDiskFailing = false

export function noteFailingDisk(): void {
  isDiskFailing = true
}

/** `process.exit` waits for the thread pool, and so for a call to a stalled disk or name server. */
export async function exitAfterClose(code: number): Promise<never> {
  const isPending = (call: string) =>
    process.getActiveResourcesInfo().some((name) => name.startsWith(call))
  for (let waitedMs = 0; isDiskFailing && isPending('FSReq'); waitedMs += pollMs) {
    if (waitedMs >= patienceMs) {
      printError('the disk does not answer, so this process can end only by SIGKILL')
      process.kill(process.pid, 'SIGKILL')
      // Process 1 cannot kill itself.
      exitNow(137)
    }
    await sleep(pollMs)
  }
  // As the last listener, it runs after those of the application.
  if (isPending('GetAddrInfo') && !isPending('FSReq')) process.once('exit', exitNow)
  process.exit(code)
}
