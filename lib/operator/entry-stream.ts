/**
 * Reads events as a member streams them (server-sent events), for as long as the connection lives.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'
import type { Entry } from './chronicle.js'

/** A member sends something every 15 seconds: after twice that, and a little, it is not there. */
const silenceMs: Millis = millis(35_000)

/** Events of one member, as they come. */
export interface EntryStream extends AsyncIterable<Entry> {
  /** Ends the connection; the iteration ends with it. */
  close(): void
}

/** `connection`: aborting it ends `body`. */
export function entryStream(
  body: AsyncIterable<Uint8Array>,
  connection: AbortController,
  clock: ClockPort,
): EntryStream {
  return {
    close: () => connection.abort(),
    async *[Symbol.asyncIterator]() {
      const decoder = new TextDecoder()
      let rest = ''
      let silence: Timer | undefined
      const watch = () => {
        silence?.clear()
        silence = clock.setTimer(silenceMs, () => connection.abort())
      }
      try {
        watch()
        for await (const piece of body) {
          watch()
          const lines = (rest + decoder.decode(piece, { stream: true })).split('\n')
          rest = lines.pop() ?? ''
          for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice(6))
        }
      } catch (error) {
        // However it ends, the reader asks again.
        if (!connection.signal.aborted && !(error instanceof TypeError)) throw error
      } finally {
        silence?.clear()
        connection.abort()
      }
    },
  }
}
