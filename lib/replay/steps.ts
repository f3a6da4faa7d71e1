/**
 * A journal as the steps that a replica went through: where it began, each frame, and what came of
 * that frame.
 *
 * Outputs are listed in the file some frames behind the one that produced them, for they got their
 * digests in batches. Here they are put to their frame. What was not listed before the journal
 * ended, or before another state took the place of this one, is not known.
 */

import type { ChannelNumber } from '../ports/journal.js'
import type { HistoryId } from '../util/branded.js'
import type {
  JournalBegin,
  JournalEntry,
  JournalFrame,
  JournalOutput,
  SegmentCause,
} from '../wire/journal.js'

/** One output, as the member that wrote the journal produced it. */
export interface RecordedOutput {
  readonly channel: string
  readonly number: number
  readonly bytes: number
  /** CRC-32C. */
  readonly digest: number
}

/** What came of a frame. */
export interface Outcome {
  /** The code of what went wrong; empty: nothing did. */
  readonly fault: string
  /** Undefined: not known. */
  readonly outputs: readonly RecordedOutput[] | undefined
  /** Of the state after it; undefined: none was taken. */
  readonly state: bigint | undefined
}

export interface BeginStep {
  readonly type: 'begin'
  readonly state: SegmentCause
  readonly history: HistoryId
  readonly frameNo: number
  /** Where `state` is `image`. */
  readonly image: Uint8Array
}

export interface FrameStep {
  readonly type: 'frame'
  readonly history: HistoryId
  readonly frame: JournalFrame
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

/**
 * Whether they have the same numbers and, by their digests, the same bytes. Where one side is not
 * known, nothing speaks against it.
 */
export function areSameOutputs(
  ones: readonly RecordedOutput[] | undefined,
  others: readonly RecordedOutput[] | undefined,
): boolean {
  if (ones === undefined || others === undefined) return true
  if (ones.length !== others.length) return false
  return ones.every((one, index) => {
    const other = others[index]
    const isSamePlace = one.channel === other?.channel && one.number === other.number
    return isSamePlace && one.bytes === other.bytes && one.digest === other.digest
  })
}

/** The steps in `entries`; the head and the end are none. */
export function* stepsOf(entries: Iterable<JournalEntry>): Generator<Step> {
  const collector = new Collector()
  for (const entry of entries) yield* collector.take(entry)
  yield* collector.rest()
}

type FrameEntry = Extract<JournalEntry, { type: 'frame' }>

/** A frame whose outputs are still to come. */
interface Waiting {
  readonly history: HistoryId
  readonly entry: FrameEntry
  readonly outputs: RecordedOutput[]
  state: bigint | undefined
}

const none: readonly Step[] = []
const nothing = new Uint8Array(0)

class Collector {
  #history: HistoryId | undefined
  #waiting: Waiting[] = []
  #names: string[] = []
  #begin: JournalBegin | undefined
  /** Of its image, what has come: a length alone costs no memory. */
  #parts: Uint8Array[] = []
  #missingBytes = 0

  take(entry: JournalEntry): readonly Step[] {
    switch (entry.type) {
      case 'begin':
        return [...this.rest(), ...this.#beginWith(entry)]
      case 'part':
        return this.#addPart(entry.bytes)
      case 'rename':
        this.#history = entry.history
        return [...this.rest(), entry]
      case 'frame':
        return this.#addFrame(entry)
      case 'channel':
        this.#names[entry.index] = entry.name
        return none
      case 'outputs':
        for (const output of entry.outputs) this.#addOutput(output)
        return none
      case 'digest': {
        const newest = this.#waiting.at(-1)
        if (newest?.entry.frameNo === entry.frameNo) newest.state = entry.digest
        return none
      }
      case 'head':
      case 'end':
        return none
    }
  }

  /** What waits for outputs that will not come any more. */
  rest(): readonly Step[] {
    return this.#waiting.splice(0).map(stepOf)
  }

  #beginWith(begin: JournalBegin): readonly Step[] {
    this.#history = begin.history
    this.#begin = begin
    this.#parts = []
    this.#missingBytes = begin.imageBytes
    return this.#addPart(nothing)
  }

  #addPart(bytes: Uint8Array): readonly Step[] {
    const begin = this.#begin
    if (begin === undefined || bytes.length > this.#missingBytes) return none
    this.#parts.push(bytes)
    this.#missingBytes -= bytes.length
    if (this.#missingBytes > 0) return none
    this.#begin = undefined
    return [{ ...begin, image: Buffer.concat(this.#parts.splice(0)) }]
  }

  #addFrame(entry: FrameEntry): readonly Step[] {
    // Whoever comes next has the digests of all before it.
    const unknown = this.#waiting.findIndex(({ outputs, entry }) => {
      return outputs.length < entry.outputCount
    })
    const known = unknown < 0 ? this.#waiting.length : unknown
    const steps = known === 0 ? none : this.#waiting.splice(0, known).map(stepOf)
    if (this.#history === undefined) return steps
    this.#waiting.push({ history: this.#history, entry, outputs: [], state: undefined })
    return steps
  }

  /** In the order of the frames, but for what was pending when the stretch began. */
  #addOutput({ frameNo, channel, number, bytes, digest }: JournalOutput): void {
    const first = this.#waiting[0]?.entry.frameNo ?? 0
    const waiting = this.#waiting[frameNo - first]
    waiting?.outputs.push({ channel: this.#names[channel] ?? `#${channel}`, number, bytes, digest })
  }
}

/** Field by field: this is done for every frame, and a spread costs as much as `process`. */
function stepOf({ history, entry, outputs, state }: Waiting): FrameStep {
  const { isSkipped, fault, outputCount } = entry
  const known = outputs.length === outputCount ? outputs : undefined
  return {
    type: 'frame',
    history,
    frame: entry,
    isSkipped,
    outcome: { fault, outputs: known, state },
  }
}
