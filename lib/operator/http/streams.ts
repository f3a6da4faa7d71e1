/** Long-lived responses: the event stream, and JSON that takes long to produce. */

import type { ServerResponse } from 'node:http'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Millis, millis } from '../../util/branded.js'
import type { EventLog } from '../event-log.js'

export const jsonHeaders = {
  'content-type': 'application/json',
  'cache-control': 'no-store',
} as const

/** Regular writes keep proxies from closing the connection, and reveal a broken one. */
const keepAliveMs: Millis = millis(15_000)

/**
 * Sends the entries after `after`, then new ones, as server-sent events. The entry number is the
 * event ID, so a client can resume.
 *
 * Unsent entries stay in the event log only, so a slow client costs no memory; it sees a gap in
 * the numbers if the log drops them. A client that reads nothing for a whole keep-alive interval
 * is disconnected.
 */
export function streamEvents(
  response: ServerResponse,
  eventLog: EventLog,
  after: number,
  clock: ClockPort,
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
  // Numbering restarts with the member, so a higher number comes from an earlier incarnation.
  let lastSent = Math.min(after, eventLog.last)
  let isStalled = false
  let timer: Timer
  const flush = () => {
    for (const entry of eventLog.after(lastSent)) {
      if (response.writableNeedDrain) return
      response.write(`id: ${entry.no}\ndata: ${JSON.stringify(entry)}\n\n`)
      lastSent = entry.no
    }
  }
  const keepAlive = () => {
    if (isStalled) return void response.destroy()
    isStalled = response.writableNeedDrain
    if (!isStalled) response.write(': still here\n\n')
    timer = clock.setTimer(keepAliveMs, keepAlive)
  }
  flush()
  keepAlive()
  const unsubscribe = eventLog.follow(flush)
  response.on('drain', () => {
    isStalled = false
    flush()
  })
  response.once('close', () => {
    unsubscribe()
    timer.clear()
  })
}

/**
 * Sends the result of `produce`, and until then spaces, which JSON allows before a value. The
 * signal aborts when the client disconnects. Rejects if `produce` does.
 */
export async function sendSlowJson(
  response: ServerResponse,
  clock: ClockPort,
  produce: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const disconnected = new AbortController()
  response.once('close', () => disconnected.abort())
  const keepAlive = () => {
    if (!response.headersSent) response.writeHead(200, jsonHeaders)
    response.write(' ')
    timer = clock.setTimer(keepAliveMs, keepAlive)
  }
  let timer = clock.setTimer(keepAliveMs, keepAlive)
  try {
    const body = await produce(disconnected.signal)
    if (!response.headersSent) response.writeHead(200, jsonHeaders)
    response.end(`${JSON.stringify(body)}\n`)
  } catch (error) {
    // Status 200 has been sent, so only a broken connection can signal the failure.
    if (response.headersSent) response.destroy()
    throw error
  } finally {
    timer.clear()
  }
}
