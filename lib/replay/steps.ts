/**
 * Converts journal entries to the steps that a replica took: the start of each segment, changes of
 * history, and each frame with its result.
 *
 * The file lists outputs some frames after the one that produced them, because their digests are
 * computed in batches. This module attaches them to their frame. Outputs that were not listed
 * before the segment ended remain unknown.
 */

import type { ChannelNumber } from '../ports/journal.js'
import type { HistoryId } from '../util/branded.js'
import type { JournalBegin, JournalEntry, JournalOutput } from '../wire/journal.js'
import type { LoggedFrame, StateDigest } from '../wire/message.js'

/** An output of the member that wrote the journal. */
export interface RecordedOutput {
  readonly channel: string
  readonly number: number
  readonly bytes: number
  /** CRC-32C. */
  readonly digest: number
}

/** The recorded result of a frame. */
export interface Outcome {
  /** The error code, or empty if `process` succeeded. */
  readonly fault: string
  /** Undefined if the journal does not list all of them. */
  readonly outputs: readonly RecordedOutput[] | undefined
  /** The state digest after the frame, if one was taken. */
  readonly state: bigint | undefined
  /** The slices of a large state's digest that were computed after the frame, if any. */
  readonly slices?: readonly StateDigest[]
}

export interface BeginStep extends Omit<JournalBegin, 'snapshotBytes'> {
  /** The snapshot, if `state` is `'image'`. */
  readonly snapshot: Uint8Array
}

export interface FrameStep {
  readonly type: 'frame'
  readonly history: HistoryId
  readonly frame: LoggedFrame
  readonly isSkipped: boolean
  readonly outcome: Outcome
}

export type Step =
  | BeginStep
  | {
      readonly type: 'rename'
      readonly history: HistoryId
      readonly channels: readonly ChannelNumber[]
    }
  | FrameStep

/** Compares channels, numbers, lengths and digests. An unknown list matches anything. */
export function areSameOutputs(
  ones: readonly RecordedOutput[] | undefined,
  others: readonly RecordedOutput[] | undefined,
): boolean {
  if (ones === undefined || others === undefined) return true
  if (ones.length !== others.length) return false
  return ones.every((one, index) => {
    const other = others[index]
    const isSameId = one.channel === other?.channel && one.number === other.number
    return isSameId && one.bytes === other.bytes && one.digest === other.digest
  })
}

/** The header and the end entry produce no step. */
export function* stepsOf(entries: Iterable<JournalEntry>): Generator<Step> {
  const builder = new StepBuilder()
  for (const entry of entries) yield* builder.add(entry)
  yield* builder.flush()
}

type FrameEntry = Extract<JournalEntry, { type: 'frame' }>

/** A frame whose outputs or state digest may still follow. */
interface PendingFrame {
  readonly history: HistoryId
  readonly entry: FrameEntry
  readonly outputs: RecordedOutput[]
  state: bigint | undefined
  slices: StateDigest[] | undefined
}

const noSteps: readonly Step[] = []
const noBytes = new Uint8Array(0)

class StepBuilder {
  #history: HistoryId | undefined
  #pending: PendingFrame[] = []
  #channelNames: string[] = []
  #begin: JournalBegin | undefined
  /** The snapshot parts so far. Nothing is preallocated, since the stated length is untrusted. */
  #parts: Uint8Array[] = []
  #missingBytes = 0

  add(entry: JournalEntry): readonly Step[] {
    switch (entry.type) {
      case 'begin':
        return [...this.flush(), ...this.#beginWith(entry)]
      case 'part':
        return this.#addPart(entry.bytes)
      case 'rename':
        this.#history = entry.history
        return [...this.flush(), entry]
      case 'frame':
        return this.#addFrame(entry)
      case 'channel':
        this.#channelNames[entry.index] = entry.name
        return noSteps
      case 'outputs':
        for (const output of entry.outputs) this.#addOutput(output)
        return noSteps
      case 'digest':
        this.#addDigest(entry)
        return noSteps
      case 'head':
      case 'end':
        return noSteps
    }
  }

  /** Releases all pending frames, when no further outputs can follow. */
  flush(): readonly Step[] {
    return this.#pending.splice(0).map(stepOf)
  }

  #beginWith(begin: JournalBegin): readonly Step[] {
    this.#history = begin.history
    this.#begin = begin
    this.#parts = []
    this.#missingBytes = begin.snapshotBytes
    return this.#addPart(noBytes)
  }

  #addPart(bytes: Uint8Array): readonly Step[] {
    const begin = this.#begin
    if (begin === undefined || bytes.length > this.#missingBytes) return noSteps
    this.#parts.push(bytes)
    this.#missingBytes -= bytes.length
    if (this.#missingBytes > 0) return noSteps
    this.#begin = undefined
    return [{ ...begin, snapshot: Buffer.concat(this.#parts.splice(0)) }]
  }

  #addFrame(entry: FrameEntry): readonly Step[] {
    // No digest can follow for earlier frames, so release those whose outputs are complete.
    const incomplete = this.#pending.findIndex(({ outputs, entry }) => {
      return outputs.length < entry.outputCount
    })
    const ready = incomplete < 0 ? this.#pending.length : incomplete
    const steps = ready === 0 ? noSteps : this.#pending.splice(0, ready).map(stepOf)
    if (this.#history === undefined) return steps
    this.#pending.push({
      history: this.#history,
      entry,
      outputs: [],
      state: undefined,
      slices: undefined,
    })
    return steps
  }

  #addDigest(entry: StateDigest): void {
    const newest = this.#pending.at(-1)
    if (newest?.entry.frameNo !== entry.frameNo) return
    if (entry.slice === undefined) newest.state = entry.digest
    else if (newest.slices === undefined) newest.slices = [entry]
    else newest.slices.push(entry)
  }

  /** Pending frames are consecutive. Ignores outputs of frames from before the segment. */
  #addOutput({ frameNo, channel, number, bytes, digest }: JournalOutput): void {
    const first = this.#pending[0]?.entry.frameNo ?? 0
    const pending = this.#pending[frameNo - first]
    if (pending === undefined) return
    const name = this.#channelNames[channel] ?? `#${channel}`
    pending.outputs.push({ channel: name, number, bytes, digest })
  }
}

/** Avoids object spread: this runs for every frame, and a spread costs as much as `process`. */
function stepOf({ history, entry, outputs, state, slices }: PendingFrame): FrameStep {
  const { isSkipped, fault, outputCount } = entry
  const known = outputs.length === outputCount ? outputs : undefined
  return {
    type: 'frame',
    history,
    frame: entry,
    isSkipped,
    outcome: slices ? { fault, outputs: known, state, slices } : { fault, outputs: known, state },
  }
}
