/**
 * Follows the events of one member for as long as somebody wants to see them: through broken
 * connections, and through new starts of the member, whose events then count anew.
 */

import type { OperatorClient } from '../operator/client.js'
import type { Entry } from '../operator/event-log.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { needsToken, whyNot } from './look.js'
import { counted } from './quantities.js'

/** From a broken connection to the next try. */
const againMs = millis(500)

/** What is asked of a member. */
export type Followed = Pick<OperatorClient, 'url' | 'follow' | 'sight'>

interface Following {
  /** The number of the last event that was seen. */
  readonly after: number
  readonly show: (entry: Entry) => void
  /** What the reader must know beside the events. */
  readonly tell: (says: string) => void
}

/** Never resolves; rejects where the member wants another token. */
export async function follow(client: Followed, following: Following): Promise<never> {
  const { show, tell } = following
  let { after } = following
  let known: string | undefined
  let trouble: string | undefined
  for (;;) {
    try {
      const stream = await client.follow(after)
      // Asked when the stream stands: so it is the same start of the member, or the stream ends.
      const { incarnation, member, lastEvent } = await client.sight()
      const isAnew = known !== undefined && (known !== incarnation || lastEvent < after)
      known = incarnation
      if (isAnew) {
        tell(`member ${member} was started anew; the last events before that may be missing`)
        stream.close()
        after = 0
        continue
      }
      if (trouble !== undefined) tell(`member ${member} answers again`)
      trouble = undefined
      for await (const entry of stream) {
        const missed = entry.no - after - 1
        if (missed > 0 && after > 0) tell(`${counted(missed, 'event')} of member ${member} missed`)
        after = entry.no
        show(entry)
      }
      trouble = `${client.url.host} has ended the connection`
      tell(`${trouble}; it is tried again`)
    } catch (error) {
      if (needsToken(error)) throw error
      const why = whyNot(error)
      if (trouble === undefined) tell(`${why}; it is tried again`)
      trouble = why
    }
    await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  }
}
