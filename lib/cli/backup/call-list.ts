/** Lists the calls around a moment of an archive, for `hotpair archive`. */

import { Damage } from '../../archive/format.js'
import { type Archive, describeSpan, isoTime } from '../../archive/read/choice.js'
import { readFrames } from '../../archive/read/frames.js'
import type { Timeline } from '../../archive/timelines.js'
import { type Cause, FrameRecorder } from '../../replay/frame-recorder.js'
import { alignColumns, print, printJson, printWarning } from '../output.js'

const maxShownArgs = 200
/** A busy pair has enough calls this close to the moment. */
const firstWindowMs = 1_000

export interface CallSearch {
  /** In pair time. Default: the end of the timeline. */
  readonly at?: number | undefined
  readonly name: string | undefined
  /** This and `limit` apply to each side of the moment. */
  readonly windowMs: number
  readonly limit: number
  readonly isJson: boolean
}

interface Call extends Cause {
  /** Pair time, in Unix milliseconds. */
  readonly at: number
  /** Counted since `init()`. */
  readonly frame: number
  readonly caller?: string
}

export async function printCalls(
  archive: Archive,
  timeline: Timeline,
  options: CallSearch,
): Promise<void> {
  const { at = timeline.to, windowMs, limit, name } = options
  const recorder = new FrameRecorder()
  async function* callsIn(from: number, to: number): AsyncGenerator<readonly Call[]> {
    for await (const piece of readFrames(archive, timeline, { from, to })) {
      if (piece instanceof Damage) printWarning(piece.message)
      else
        yield piece.frames.flatMap((frame) =>
          recorder
            .causesOf(frame, piece.isService)
            .filter((cause) => name === undefined || cause.name === name)
            .map((cause) => ({ at: frame.stamp, frame: frame.position, ...cause })),
        )
    }
  }
  let [before, after]: [Call[], Call[]] = [[], []]
  for (let doneMs = 0; doneMs < windowMs && before.length < limit; ) {
    const nextMs = Math.min(windowMs, Math.max(firstWindowMs, 8 * doneMs))
    let earlier: Call[] = []
    for await (const calls of callsIn(at - nextMs + 1, at - doneMs))
      earlier = earlier.concat(calls).slice(-limit)
    before = earlier.concat(before).slice(-limit)
    doneMs = nextMs
  }
  for await (const calls of callsIn(at + 1, at + windowMs)) {
    after = after.concat(calls).slice(0, limit)
    if (after.length === limit) break
  }
  const calls = before.concat(after)
  if (options.isJson) return printJson({ timeline: timeline.id, calls })
  if (calls.length > 0) return print(...alignColumns(calls.map(cellsOf)))
  const span = describeSpan({ from: at - windowMs, to: at + windowMs })
  print(`timeline ${timeline.id} has no such call from ${span}; try another --at or more --minutes`)
}

function cellsOf({ at, frame, kind, name, args, caller }: Call): readonly string[] {
  const shown = args.length > maxShownArgs ? `${args.slice(0, maxShownArgs)}…` : args
  return [isoTime(at), `frame ${frame}`, `${kind} ${name}${caller ? ` by ${caller}` : ''}`, shown]
}
