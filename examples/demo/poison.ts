/**
 * The poison record: an input on which `process` hangs, on any member.
 *
 * It simulates a rare input that sends an application into an infinite loop. Without a policy it
 * would hang each member in turn. The demo uses `onSuspect: 'skip'`, so the new primary skips the
 * frame in which its peer hung.
 *
 * Unlike a real loop, this hang can be released. The member reports it over a pipe and blocks on
 * the reply. The main process replies only if the standby cannot take over, because the run could
 * not continue without the hung member's state.
 */

import { readSync, writeSync } from 'node:fs'
import type { App } from 'hotpair'

export const poison = '{"poison":"whoever processes this record hangs"}'

/** The file descriptor of that pipe in the member's process. */
export const hangPipeFd = 4

const bytes = Buffer.from(poison)

/** Wraps `process` so that it hangs on the poison record. */
export function withPoison<State>(process: App<State>['process']): App<State>['process'] {
  return (state, frame, ctx) => {
    if (bytes.equals(frame.data)) hang()
    else process(state, frame, ctx)
  }
}

/** Blocks until released. End of file means that the main process has exited. */
function hang(): void {
  writeSync(hangPipeFd, 'hangs')
  const isEndOfFile = readSync(hangPipeFd, Buffer.alloc(1)) === 0
  if (isEndOfFile) process.exit(1)
}
