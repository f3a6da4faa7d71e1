/**
 * Compares the journals of two members, to find the first frame that both processed with different
 * results.
 *
 * Frames are matched by history and number. However, a replaced primary may have numbered inputs
 * that its peer never received, and the new primary reuses those numbers. After such a fork,
 * nothing is compared until either member starts a new segment, as it does after a state transfer.
 */

import type { HistoryId } from '../util/branded.js'
import type { LoggedFrame } from '../wire/message.js'
import type { JournalFile } from './journal-file.js'
import { areSameOutputs, type FrameStep, type Outcome } from './steps.js'

export interface Comparison {
  /** The number of shared frames examined. */
  readonly common: number
  /** The frame numbers at which the inputs forked, one per takeover. */
  readonly partings: readonly number[]
  readonly difference: RecordedDifference | undefined
}

export interface RecordedDifference {
  readonly in: 'outputs' | 'state'
  readonly frames: readonly [FrameStep, FrameStep]
  /** The last frame after which the state digests were equal, or 0. */
  readonly equalAt: number
}

/** A frame and the number of the journal segment that contains it. */
interface SegmentFrame {
  readonly step: FrameStep
  readonly segment: number
}

export function compareJournals(one: JournalFile, other: JournalFile): Comparison {
  const partings: number[] = []
  let forkedSegments: readonly number[] | undefined
  let common = 0
  let equalAt = 0
  for (const pair of commonFrames(one, other)) {
    const segments = pair.map(({ segment }) => segment)
    common += 1
    if (forkedSegments?.every((segment, index) => segment === segments[index])) continue
    const [first, second] = [pair[0].step, pair[1].step]
    const { frameNo } = first.frame
    forkedSegments = isSameInput(first.frame, second.frame) ? undefined : segments
    if (forkedSegments !== undefined) {
      partings.push(frameNo)
      continue
    }
    const found = differenceIn(first, second)
    if (found !== undefined) {
      return { common, partings, difference: { in: found, frames: [first, second], equalAt } }
    }
    if (first.outcome.state !== undefined && second.outcome.state !== undefined) equalAt = frameNo
  }
  return { common, partings, difference: undefined }
}

/** Yields the frames that both journals contain, in order. */
function* commonFrames(
  one: JournalFile,
  other: JournalFile,
): Generator<readonly [SegmentFrame, SegmentFrame]> {
  const known = new Set(historiesIn(other))
  const histories = historiesIn(one).filter((history) => known.has(history))
  const historyIndex = ({ step }: SegmentFrame) => histories.indexOf(step.history)
  const first = framesOf(one, histories)
  const second = framesOf(other, histories)
  let [left, right] = [first.next(), second.next()]
  while (!left.done && !right.done) {
    const byHistory = historyIndex(left.value) - historyIndex(right.value)
    const order = byHistory || left.value.step.frame.frameNo - right.value.step.frame.frameNo
    if (order === 0) yield [left.value, right.value]
    if (order <= 0) left = first.next()
    if (order >= 0) right = second.next()
  }
}

function* framesOf(journal: JournalFile, histories: readonly HistoryId[]): Generator<SegmentFrame> {
  let segment = 0
  for (const step of journal.steps()) {
    if (step.type === 'begin') segment += 1
    if (step.type === 'frame' && histories.includes(step.history)) yield { step, segment }
  }
}

/** In order of first appearance. */
function historiesIn(journal: JournalFile): readonly HistoryId[] {
  const histories = new Set<HistoryId>()
  for (const entry of journal.entries()) {
    if (entry.type === 'begin' || entry.type === 'rename') histories.add(entry.history)
  }
  return [...histories]
}

function isSameInput(one: LoggedFrame, other: LoggedFrame): boolean {
  const isSameOrigin =
    one.kind === other.kind && one.source === other.source && one.seq === other.seq
  return isSameOrigin && one.stamp === other.stamp && Buffer.compare(one.data, other.data) === 0
}

function differenceIn(one: FrameStep, other: FrameStep): RecordedDifference['in'] | undefined {
  const [first, second] = [one.outcome, other.outcome]
  const isSameStatus = one.isSkipped === other.isSkipped && first.fault === second.fault
  if (!isSameStatus || !areSameOutputs(first.outputs, second.outputs)) return 'outputs'
  const areKnown = first.state !== undefined && second.state !== undefined
  const isDifferent = areKnown && first.state !== second.state
  return isDifferent || haveDifferentSlices(first, second) ? 'state' : undefined
}

/** A member that missed a slice skips the rest of that pass, so the lists may not correspond. */
function haveDifferentSlices(
  { slices: ones = [] }: Outcome,
  { slices: others = [] }: Outcome,
): boolean {
  const at = ones.findIndex(({ slice, digest }, index) => {
    return slice?.index !== others[index]?.slice?.index || digest !== others[index]?.digest
  })
  return at >= 0 && ones[at]?.slice?.index === others[at]?.slice?.index
}
