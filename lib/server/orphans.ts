/**
 * What is lost when the state of one member gives way to that of another: frames that only the
 * former one had, and their outputs.
 *
 * That is nothing as long as both are of one line. After both have ruled apart, or when a history
 * has ended with work in it, it is told in full as far as it is still there, and counted beyond.
 */

import type { Orphans } from '../api/events.js'
import type { LoggedFrame } from '../sync/frame-log.js'
import type { Alone } from './alone.js'
import { commonFrames } from './reigns.js'
import type { Replica } from './replica.js'

/**
 * Has `restore` put another state into `replica`, and returns what only the former one had;
 * undefined when that is nothing. What `restore` throws is thrown, and nothing has changed then.
 */
export function replaceState<State>(
  replica: Replica<State>,
  alone: Alone,
  restore: () => void,
): Orphans | undefined {
  const isBlank = replica.held === undefined
  const { line } = replica
  const history = isBlank ? undefined : replica.history
  const sent = new Map(Array.from(replica.ledger.channels, (one) => [one.name, one.sent] as const))
  restore()
  const accepted = Math.min(line.frames, alone.acceptedTo)
  const kept = alone.list()
  alone.cover()
  const common = commonFrames(line, replica.line)
  const epoch = line.reigns.at(-1)?.epoch
  if (history === undefined || epoch === undefined || common >= accepted) return undefined
  const frames = kept.filter(({ at }) => at >= common && at < accepted)
  return {
    history,
    epoch,
    frameCount: accepted - common,
    frames: frames.map(({ frame, outputs }) => ({
      ...frame,
      isTaken: isTaken(replica, frame),
      outputs: outputs.map((output) => ({
        ...output,
        wasSent: output.number <= (sent.get(output.channel) ?? 0),
      })),
    })),
  }
}

function isTaken<State>(
  { sources }: Replica<State>,
  { kind, source, seq }: LoggedFrame,
): boolean | undefined {
  if (kind !== 'input' || source === '') return undefined
  return sources.classify(source, seq).type === 'known'
}
