/**
 * The report of a replay: what a developer needs to find the nondeterministic line, with data and
 * lists truncated. `hotpair replay --json` prints it, so its keys and union values are public.
 */

import { deserialize } from 'node:v8'
import { wallText } from '../runtime/clock.js'
import type { RecordedDifference } from './compare-journals.js'
import type { JournalFile, JournalSummary } from './journal-file.js'
import type { FrameDetails } from './messages.js'
import type { JournalMismatch } from './player.js'
import { areStatesComparable, type Difference, type SearchResult } from './search.js'
import { firstDifference, type PathDifference } from './state-diff.js'
import type { FrameStep, RecordedOutput } from './steps.js'

/** The maximum bytes shown of an input or an output. */
const maxBytes = 200
/** The maximum length of a list of outputs, calls or ranges. */
const maxItems = 20

export interface ReplayReport {
  readonly isEqual: boolean
  readonly journals: readonly ReportedJournal[]
  /** Undefined if only one journal was given. */
  readonly compared: ComparedJournals | undefined
  /** Empty if no application was given. */
  readonly replayed: readonly ReplayedJournal[]
  /** Ways in which the replay may have differed from the member's conditions. */
  readonly notes: readonly string[]
}

/** The header of a journal and its `JournalSummary`. */
export interface ReportedJournal {
  readonly path: string
  readonly pair: string
  readonly member: string
  readonly appVersion: string
  readonly begunAt: string
  readonly frames: number
  readonly playable: number
  /** Only the most recent ones. */
  readonly ranges: JournalSummary['ranges']
  readonly end: string | undefined
  readonly tornBytes: number
}

/** The comparison of the frames that two journals share. */
export interface ComparedJournals {
  /** The number of shared frames examined. */
  readonly common: number
  /** The frame numbers at which the members' inputs forked, as in a takeover. */
  readonly partings: readonly number[]
  readonly difference: ReportedRecordedDifference | undefined
}

/** The first frame for which two journals record different results. */
interface ReportedRecordedDifference {
  readonly frame: ReportedFrame
  readonly in: 'outputs' | 'state'
  /** The last frame after which the state digests were equal, or 0. */
  readonly equalAt: number
  readonly recorded: readonly [ReportedOutcome, ReportedOutcome]
}

export interface ReplayedJournal {
  readonly path: string
  /** Only outputs if `app.migrate` was used, because a migrated state has another digest. */
  readonly compared: 'outputs' | 'outputs and state'
  readonly difference: ReportedDifference | undefined
}

/** The first frame at which the runs differ from each other or from the journal. */
export interface ReportedDifference {
  readonly between: 'runs' | 'journal'
  /** The difference lies after position `from` and at or before `to`, counting frames from 1. */
  readonly from: number
  readonly to: number
  /** The frame at position `to`. */
  readonly frame: ReportedFrame
  /** The first mismatch between a run and the journal. */
  readonly departure: JournalMismatch | undefined
  /** Empty if the search could not isolate one frame. */
  readonly runs: readonly ReportedOutcome[]
  readonly recorded: ReportedOutcome
  readonly state: PathDifference | undefined
  /** The runs differ only after a state transfer: the application keeps data outside its state. */
  readonly isByLoad: boolean
  /** Nondeterministic calls in the differing frames, and before them. */
  readonly calls: readonly string[]
  readonly earlierCalls: readonly string[]
}

export interface ReportedFrame {
  readonly history: string
  readonly frameNo: number
  readonly kind: string
  /** The source of an input, or the name of a timer. */
  readonly source: string
  readonly seq: number
  /** Pair time. */
  readonly time: string
  readonly data: ReportedBytes
}

/** The result of a frame. */
export interface ReportedOutcome {
  readonly fault: string | undefined
  /** Undefined if the journal does not list them. */
  readonly outputs: readonly ReportedOutput[] | undefined
}

export interface ReportedOutput extends Partial<ReportedBytes> {
  readonly channel: string
  readonly number: number
  readonly bytes: number
  /** CRC-32C, in hexadecimal. */
  readonly digest: string
}

/** The full length of some data, and its start as text if printable, or else in hexadecimal. */
export interface ReportedBytes {
  readonly bytes: number
  readonly text?: string
  readonly hex?: string
}

export function reportJournal(summary: JournalSummary): ReportedJournal {
  const { path, head, frames, playable, ranges, end, tornBytes } = summary
  return {
    path,
    pair: head.pair,
    member: head.member,
    appVersion: head.settings['appVersion'] ?? '',
    begunAt: wallText(head.begunAt),
    frames,
    playable,
    ranges: ranges.slice(-maxItems),
    end,
    tornBytes,
  }
}

export function reportRecordedDifference(found: RecordedDifference): ReportedRecordedDifference {
  const [one, other] = found.frames
  const recorded = [recordedOutcome(one), recordedOutcome(other)] as const
  return { frame: reportFrame(one), in: found.in, equalAt: found.equalAt, recorded }
}

/** `journal` is the one that was searched. */
export function reportDifference(
  journal: JournalFile,
  { migrations, difference, isCausedByRestart }: SearchResult,
): ReportedDifference | undefined {
  if (difference === undefined) return undefined
  const { range, details, mismatch, isBetweenRuns } = difference
  const step = frameAt(journal, range.to)
  return {
    between: isBetweenRuns ? 'runs' : 'journal',
    from: range.from,
    to: range.to,
    frame: reportFrame(step),
    departure: mismatch,
    runs: (details ?? []).map(replayedOutcome),
    recorded: recordedOutcome(step),
    state: isBetweenRuns && areStatesComparable(migrations) ? stateDifference(details) : undefined,
    isByLoad: isCausedByRestart,
    calls: difference.calls.slice(0, maxItems).map(({ message }) => message),
    earlierCalls: difference.earlierCalls.slice(0, maxItems).map(({ message }) => message),
  }
}

function stateDifference(details: Difference['details']): PathDifference | undefined {
  const [one, other] = (details ?? []).map(({ stateAndTimers }): unknown => {
    return stateAndTimers && deserialize(stateAndTimers)
  })
  if (!Array.isArray(one) || !Array.isArray(other)) return undefined
  return firstDifference('state', one[0], other[0]) ?? firstDifference('timers', one[1], other[1])
}

function frameAt(journal: JournalFile, position: number): FrameStep {
  let at = 0
  for (const step of journal.steps()) {
    if (step.type !== 'frame') continue
    at += 1
    if (at === position) return step
  }
  throw new Error(`${journal.path} changed during the replay: it has fewer than ${position} frames`)
}

function reportFrame({ history, frame }: FrameStep): ReportedFrame {
  const { frameNo, kind, source, seq, stamp, data } = frame
  return { history, frameNo, kind, source, seq, time: wallText(stamp), data: reportBytes(data) }
}

function recordedOutcome({ isSkipped, outcome }: FrameStep): ReportedOutcome {
  const fault = isSkipped ? 'the frame was skipped' : outcome.fault
  const outputs = outcome.outputs?.slice(0, maxItems).map(reportOutput)
  return { fault: fault || undefined, outputs }
}

function replayedOutcome({ fault, outputs }: FrameDetails): ReportedOutcome {
  const listed = outputs.slice(0, maxItems)
  return {
    fault,
    outputs: listed.map((output) => ({ ...reportOutput(output), ...reportBytes(output.data) })),
  }
}

function reportOutput({ channel, number, bytes, digest }: RecordedOutput): ReportedOutput {
  return { channel, number, bytes, digest: digest.toString(16).padStart(8, '0') }
}

function reportBytes(data: Uint8Array): ReportedBytes {
  const { length } = data
  const head = Buffer.from(data.subarray(0, maxBytes))
  const text = head.toString()
  // Ignore a trailing U+FFFD, because the truncation may have split a character.
  const isText = !/[\p{Cc}\ufffd]/u.test(text.replace(/[\t\r\n]|\ufffd$/g, ''))
  return isText ? { bytes: length, text } : { bytes: length, hex: head.toString('hex') }
}
