/**
 * What a replay has found, as values that can be written as JSON: everything that somebody needs
 * who looks for the line of code, and nothing without a bound.
 */

import { deserialize } from 'node:v8'
import { wallText } from '../runtime/clock.js'
import type { RecordedDifference } from './compare-journals.js'
import type { JournalFile, Survey } from './journal-file.js'
import type { Account } from './messages.js'
import { type Difference, type Finding, haveOneForm } from './search.js'
import { firstPath, type PathDifference } from './state-diff.js'
import type { FrameStep, RecordedOutput } from './steps.js'

/** Bytes of an input or an output that are shown. */
const mostBytes = 200
/** Outputs of a frame, and calls, that are shown. */
const mostListed = 20

/** Bytes as a person reads them: text where it is some, else hexadecimal. */
export interface ShownBytes {
  readonly bytes: number
  readonly text?: string
  readonly hex?: string
}

export interface ShownFrame {
  readonly history: string
  readonly frameNo: number
  readonly kind: string
  /** Of an input; the name of a timer. */
  readonly source: string
  readonly seq: number
  /** Pair time. */
  readonly time: string
  readonly data: ShownBytes
}

export interface ShownOutput extends Partial<ShownBytes> {
  readonly channel: string
  readonly number: number
  readonly bytes: number
  /** CRC-32C, in hexadecimal digits. */
  readonly digest: string
}

/** What was made of a frame. */
export interface ShownOutcome {
  readonly fault: string | undefined
  /** Undefined: not known. */
  readonly outputs: readonly ShownOutput[] | undefined
}

/** The first frame of which two journals say different things. */
export interface ShownRecorded {
  readonly frame: ShownFrame
  readonly in: 'outputs' | 'state'
  readonly equalAt: number
  readonly recorded: readonly [ShownOutcome, ShownOutcome]
}

/** The first frame at which runs differ, from each other or from the journal. */
export interface ShownDifference {
  readonly between: 'runs' | 'journal'
  /** Frames of the journal, counted from 1: the difference lies behind `from`, not behind `to`. */
  readonly from: number
  readonly to: number
  /** The frame `to`. */
  readonly frame: ShownFrame
  /** Where the journal says otherwise: in what, and since when that may be. */
  readonly departure: Difference['departure']
  readonly runs: readonly ShownOutcome[]
  readonly recorded: ShownOutcome
  readonly state: PathDifference | undefined
  readonly isByLoad: boolean
  readonly calls: readonly string[]
  readonly earlierCalls: readonly string[]
}

export function shownRecorded({ in: where, frames, equalAt }: RecordedDifference): ShownRecorded {
  const [one, other] = frames
  const recorded = [recordedOutcome(one), recordedOutcome(other)] as const
  return { frame: shownFrame(one), in: where, equalAt, recorded }
}

/** `journal` is the one that was replayed. */
export function shownDifference(
  journal: JournalFile,
  { migrations, difference, isByLoad }: Finding,
): ShownDifference | undefined {
  if (difference === undefined) return undefined
  const { place, accounts, departure, isBetweenRuns } = difference
  const step = frameAt(journal, place.to)
  return {
    between: isBetweenRuns ? 'runs' : 'journal',
    ...place,
    frame: shownFrame(step),
    departure,
    runs: (accounts ?? []).map(madeOutcome),
    recorded: recordedOutcome(step),
    state: isBetweenRuns && haveOneForm(migrations) ? pathIn(accounts) : undefined,
    isByLoad,
    calls: difference.calls.slice(0, mostListed).map(({ message }) => message),
    earlierCalls: difference.earlierCalls.slice(0, mostListed).map(({ message }) => message),
  }
}

function pathIn(accounts: Difference['accounts']): PathDifference | undefined {
  const [one, other] = (accounts ?? []).map(({ held }) => heldIn(held))
  if (one === undefined || other === undefined) return undefined
  return firstPath('state', one[0], other[0]) ?? firstPath('timers', one[1], other[1])
}

/** State and timers. */
function heldIn(held: Uint8Array | undefined): readonly unknown[] | undefined {
  const parts: unknown = held && deserialize(held)
  return Array.isArray(parts) ? parts : undefined
}

function frameAt(journal: JournalFile, place: number): FrameStep {
  let at = 0
  for (const step of journal.steps()) {
    if (step.type !== 'frame') continue
    at += 1
    if (at === place) return step
  }
  throw new Error(`${journal.path} has no ${place} frames any more`)
}

function shownFrame({ history, frame }: FrameStep): ShownFrame {
  const { frameNo, kind, source, seq, stamp, data } = frame
  return { history, frameNo, kind, source, seq, time: wallText(stamp), data: shownBytes(data) }
}

function recordedOutcome({ isSkipped, outcome }: FrameStep): ShownOutcome {
  const fault = isSkipped ? 'it was left out' : outcome.fault
  return { fault: fault || undefined, outputs: outcome.outputs?.slice(0, mostListed).map(shown) }
}

function madeOutcome({ fault, outputs }: Account): ShownOutcome {
  const list = outputs.slice(0, mostListed)
  return {
    fault,
    outputs: list.map((output) => ({ ...shown(output), ...shownBytes(output.data) })),
  }
}

function shown({ channel, number, bytes, digest }: RecordedOutput): ShownOutput {
  return { channel, number, bytes, digest: digest.toString(16).padStart(8, '0') }
}

function shownBytes(data: Uint8Array): ShownBytes {
  const { length } = data
  const head = Buffer.from(data.subarray(0, mostBytes))
  const text = head.toString()
  // A character that was cut through at the end is no reason to show digits.
  const isText = !/[\p{Cc}\ufffd]/u.test(text.replace(/[\t\r\n]|\ufffd$/g, ''))
  return isText ? { bytes: length, text } : { bytes: length, hex: head.toString('hex') }
}

/** A journal in the head of a report. */
export interface ShownJournal {
  readonly path: string
  readonly pair: string
  readonly member: string
  readonly appVersion: string
  readonly begunAt: string
  readonly frames: number
  readonly playable: number
  readonly ranges: Survey['ranges']
  /** Why it ends; undefined: its writer did not come to say so. */
  readonly end: string | undefined
  readonly tornBytes: number
}

export function shownJournal(survey: Survey): ShownJournal {
  const { path, head, frames, playable, ranges, end, tornBytes } = survey
  const { pair, member, begunAt, settings } = head
  const whose = { pair, member, appVersion: settings['appVersion'] ?? '' }
  const extent = { frames, playable, ranges: ranges.slice(-mostListed), end, tornBytes }
  return { path, ...whose, begunAt: wallText(begunAt), ...extent }
}

/** What two journals say of the frames that both have. */
export interface ComparedJournals {
  readonly common: number
  /** Frame numbers from which on they were given different inputs. */
  readonly partings: readonly number[]
  readonly difference: ShownRecorded | undefined
}

/** What came of one journal. */
export interface ReplayedJournal {
  readonly path: string
  /** In what: a state that `migrate` has made is another one than that in the journal. */
  readonly compared: 'outputs' | 'outputs and state'
  readonly difference: ShownDifference | undefined
}

export interface ReplayReport {
  readonly isEqual: boolean
  readonly journals: readonly ShownJournal[]
  /** Undefined: there was one journal. */
  readonly compared: ComparedJournals | undefined
  /** Empty: there was no application. */
  readonly replayed: readonly ReplayedJournal[]
  /** What else may have been otherwise than at the member. */
  readonly notes: readonly string[]
}
