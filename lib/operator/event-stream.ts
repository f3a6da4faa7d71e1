/**
 * Events as they come, for as long as somebody listens (server-sent events): the number of each is
 * its id, so that a listener that was cut off goes on where it was.
 *
 * A listener is written to as fast as it reads. What it has not come to stays in the chronicle and
 * nowhere else, so it costs the same however much there is to tell, and however slow it is. What
 * the chronicle drops meanwhile it misses, and sees that by the numbers.
 */

import type { ServerResponse } from 'node:http'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'
import type { Chronicle } from './chronicle.js'

/**
 * Something is sent at least this often, so that both sides notice a broken connection. Who takes
 * nothing from one time to the next has lost touch, and may ask again.
 */
const restMs: Millis = millis(15_000)

export function streamEvents(
  response: ServerResponse,
  chronicle: Chronicle,
  after: number,
  clock: ClockPort,
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
  // Numbers begin anew with each start of a member: a higher one is from an earlier start.
  let told = Math.min(after, chronicle.last)
  let isStuck = false
  let timer: Timer
  const tell = () => {
    for (const entry of chronicle.after(told)) {
      if (response.writableNeedDrain) return
      response.write(`id: ${entry.no}\ndata: ${JSON.stringify(entry)}\n\n`)
      told = entry.no
    }
  }
  const rest = () => {
    if (isStuck) return void response.destroy()
    isStuck = response.writableNeedDrain
    if (!isStuck) response.write(': still here\n\n')
    timer = clock.setTimer(restMs, rest)
  }
  tell()
  rest()
  const end = chronicle.follow(tell)
  response.on('drain', () => {
    isStuck = false
    tell()
  })
  response.once('close', () => {
    end()
    timer.clear()
  })
}
