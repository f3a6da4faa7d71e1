/**
 * Holds the journals of two members against each other: the first frame that both have processed
 * and of which they have made different things.
 *
 * Frames are the same where history and number are. But a primary that is taken over may have
 * numbered inputs that nobody else was given, and its successor gives those numbers to others. So
 * where the inputs differ the two have parted: nothing is compared until one of them has loaded.
 */

import type { HistoryId } from '../util/branded.js'
import type { JournalFrame } from '../wire/journal.js'
import type { JournalFile } from './journal-file.js'
import { areSameOutputs, type FrameStep } from './steps.js'

export interface Comparison {
  /** Frames that both have. */
  readonly common: number
  /** Frame numbers from which on the two were given different inputs: a takeover each. */
  readonly partings: readonly number[]
  readonly difference: RecordedDifference | undefined
}

export interface RecordedDifference {
  readonly in: 'outputs' | 'state'
  readonly frames: readonly [FrameStep, FrameStep]
  /** After this frame the digests of both states were equal; 0: none was taken before. */
  readonly equalAt: number
}

/** A frame, and behind how many beginnings it stands in its journal. */
interface Placed {
  readonly step: FrameStep
  readonly stretch: number
}

export function compareJournals(one: JournalFile, other: JournalFile): Comparison {
  const partings: number[] = []
  let parted: readonly number[] | undefined
  let common = 0
  let equalAt = 0
  for (const pair of commonFrames(one, other)) {
    const stretches = pair.map(({ stretch }) => stretch)
    common += 1
    if (parted?.every((stretch, index) => stretch === stretches[index])) continue
    const [first, second] = [pair[0].step, pair[1].step]
    const { frameNo } = first.frame
    parted = isSameInput(first.frame, second.frame) ? undefined : stretches
    if (parted !== undefined) {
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

/** The frames that both have, in their order. */
function* commonFrames(one: JournalFile, other: JournalFile): Generator<readonly [Placed, Placed]> {
  const known = new Set(historiesIn(other))
  const histories = historiesIn(one).filter((history) => known.has(history))
  const placeOf = ({ step }: Placed) => histories.indexOf(step.history)
  const first = framesOf(one, histories)
  const second = framesOf(other, histories)
  let [left, right] = [first.next(), second.next()]
  while (!left.done && !right.done) {
    const byHistory = placeOf(left.value) - placeOf(right.value)
    const order = byHistory || left.value.step.frame.frameNo - right.value.step.frame.frameNo
    if (order === 0) yield [left.value, right.value]
    if (order <= 0) left = first.next()
    if (order >= 0) right = second.next()
  }
}

function* framesOf(journal: JournalFile, histories: readonly HistoryId[]): Generator<Placed> {
  let stretch = 0
  for (const step of journal.steps()) {
    if (step.type === 'begin') stretch += 1
    if (step.type === 'frame' && histories.includes(step.history)) yield { step, stretch }
  }
}

/** In the order in which they began. */
function historiesIn(journal: JournalFile): readonly HistoryId[] {
  const histories = new Set<HistoryId>()
  for (const entry of journal.entries()) {
    if (entry.type === 'begin' || entry.type === 'rename') histories.add(entry.history)
  }
  return [...histories]
}

function isSameInput(one: JournalFrame, other: JournalFrame): boolean {
  const isSamePlace =
    one.kind === other.kind && one.source === other.source && one.seq === other.seq
  return isSamePlace && one.stamp === other.stamp && Buffer.compare(one.data, other.data) === 0
}

function differenceIn(one: FrameStep, other: FrameStep): RecordedDifference['in'] | undefined {
  const [first, second] = [one.outcome, other.outcome]
  const isSameEnd = one.isSkipped === other.isSkipped && first.fault === second.fault
  if (!isSameEnd || !areSameOutputs(first.outputs, second.outputs)) return 'outputs'
  const areKnown = first.state !== undefined && second.state !== undefined
  return areKnown && first.state !== second.state ? 'state' : undefined
}
