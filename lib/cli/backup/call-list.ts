/** Lists the calls around a moment of an archive, for `hotpair archive`. */

import type { Span } from '../../archive/format.js'
import { type Archive, describeSpan, isoTime } from '../../archive/read/choice.js'
import type { Timeline } from '../../archive/timelines.js'
import { alignColumns, print, printJson } from '../output.js'
import { type Call, CallReader, type FoundCall } from './call-reader.js'

const maxShownArgs = 200
/** A busy pair has enough calls this close to the moment. */
const firstWindowMs = 1_000
/** Frames of a series with a longer pause between them get separate lines. */
const maxPauseMs = 30_000

export interface CallSearch {
  /** In pair time. Default: the end of the timeline. */
  readonly at?: number | undefined
  readonly name: string | undefined
  /** This and `limit` apply to each side of the moment. */
  readonly windowMs: number
  readonly limit: number
  readonly isJson: boolean
}

/** A call, or the first known frame of a series. */
interface Line extends FoundCall {
  /** The time of the series' last known frame. */
  readonly lastAt?: number
}

export async function printCalls(
  archive: Archive,
  timeline: Timeline,
  search: CallSearch,
): Promise<void> {
  const { at = timeline.to, windowMs } = search
  const span = { from: at - windowMs + 1, to: at + windowMs }
  const reader = new CallReader(archive, timeline)
  const lines = await linesBefore(reader, { ...search, at })
  for (const line of await linesAfter(reader, { ...search, at })) addLine(lines, line)
  const calls: Call[] = []
  for (const line of lines) calls.push(await describe(reader, line, span))
  calls.sort((one, other) => one.frame - other.frame)
  if (search.isJson) return printJson({ timeline: timeline.id, calls })
  if (calls.length > 0) return print(...alignColumns(calls.map(cellsOf)))
  const searched = describeSpan({ from: at - windowMs, to: span.to })
  print(
    `timeline ${timeline.id} has no such call from ${searched}; try another --at or more --minutes`,
  )
}

type Side = CallSearch & { readonly at: number }

async function linesBefore(reader: CallReader, side: Side): Promise<Line[]> {
  const { at, windowMs, limit } = side
  let lines: Line[] = []
  for (let doneMs = 0; doneMs < windowMs && lines.length < limit;) {
    const nextMs = Math.min(windowMs, Math.max(firstWindowMs, 8 * doneMs))
    const earlier: Line[] = []
    for await (const calls of reader.callsIn({ from: at - nextMs + 1, to: at - doneMs })) {
      for (const call of calls) if (isWanted(call, side)) addLine(earlier, call)
      earlier.splice(0, earlier.length - limit)
    }
    for (const line of lines) addLine(earlier, line)
    lines = earlier.slice(-limit)
    doneMs = nextMs
  }
  return lines
}

async function linesAfter(reader: CallReader, side: Side): Promise<Line[]> {
  const { at, windowMs, limit } = side
  const lines: Line[] = []
  for await (const calls of reader.callsIn({ from: at + 1, to: at + windowMs })) {
    for (const call of calls) {
      if (isWanted(call, side)) addLine(lines, call)
      if (lines.length === limit) return lines
    }
  }
  return lines
}

function isWanted(call: Call, { name }: CallSearch): boolean {
  return name === undefined || call.name === name
}

/** A series moves to the end with each frame, so that the latest calls include one that is still running. */
function addLine(lines: Line[], line: Line): void {
  const { series, at, lastAt = at } = line
  const index = series === undefined ? -1 : lines.findLastIndex((each) => each.series === series)
  const first = lines[index]
  const continues = first !== undefined && at - (first.lastAt ?? first.at) <= maxPauseMs
  if (continues) lines.splice(index, 1)
  lines.push(continues ? { ...first, lastAt } : line)
}

/** A series gets the time of its first frame, because a restore must end before that. */
async function describe(reader: CallReader, line: Line, span: Span): Promise<Call> {
  if (line.series === undefined) return line
  const first = await firstOf(reader, line, span)
  const { at, frame, kind, name, args, space } = first
  const table = space === undefined ? undefined : await reader.tableOf(first, space)
  const target = table === undefined ? 'into an unknown table' : `into ${table}`
  const remark = at < span.from ? ' (may have begun earlier; raise --minutes)' : ''
  return { at, frame, kind, name, args: (space === undefined ? args : target) + remark }
}

/** It ends at the first frame that it finds before `span`. */
async function firstOf(reader: CallReader, line: Line, span: Span): Promise<FoundCall> {
  let first: FoundCall = line
  for (let known: FoundCall | undefined; first !== known && first.at >= span.from;) {
    known = first
    const to = Math.floor(first.at)
    for await (const calls of reader.callsIn({ from: to - maxPauseMs, to })) {
      const found = calls.find(({ series }) => series === line.series)
      if (found && found.frame < first.frame) first = found
      if (found) break
    }
  }
  return first
}

function cellsOf({ at, frame, kind, name, args, caller }: Call): readonly string[] {
  const shown = args.length > maxShownArgs ? `${args.slice(0, maxShownArgs)}…` : args
  return [isoTime(at), `frame ${frame}`, `${kind} ${name}${caller ? ` by ${caller}` : ''}`, shown]
}
