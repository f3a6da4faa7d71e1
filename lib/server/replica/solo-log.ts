/**
 * A bounded log of the most recent frames that only this primary has, with their outputs.
 *
 * A solo primary accepts inputs at once. If its state is later replaced by the peer's
 * (docs/PROTOCOL.md#split-brain), these frames become orphans, and the log is all that can be reported of
 * them. A sender may reuse its buffer once the input is accepted, so the log copies the data. A
 * follower that is loading meanwhile is sent the same copy.
 */

import type { Orphans } from '../../api/events.js'
import { Arena } from '../../util/arena.js'
import { Deque } from '../../util/deque.js'
import type { OutputItem } from '../output/channels.js'
import { commonFrames } from './epoch-history.js'
import type { LoggedFrame } from './frame-log.js'
import { findLostFrames, type HeldFrames, type UncertainFrame } from './lost-frames.js'
import type { Replica } from './replica.js'

/** Estimated memory per frame or output in addition to its data. */
const overheadBytes = 256

/** The field names are public in the `orphaned` event. */
interface SoloOutput {
  readonly channel: string
  readonly number: number
  readonly data: Uint8Array
}

interface SoloFrame {
  /** The number of frames before this one since `init()`, across histories. */
  readonly position: number
  readonly frame: LoggedFrame
  readonly outputs: SoloOutput[]
}

export class SoloLog {
  readonly #maxBytes: number
  readonly #arena = new Arena()
  readonly #frames = new Deque<SoloFrame>()
  #bytes = 0
  #inputCount = 0
  #startFrames = 0
  /** Logging is off while the peer has every frame. */
  #isReplicated = true
  /** How many frames were applied to the state in earlier histories. */
  #formerFrames = 0
  #acceptedFrames = Number.POSITIVE_INFINITY
  #workFrames = 0

  /** Above `maxBytes` of frames and outputs, the oldest are dropped. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Inputs numbered since this member went solo, including those dropped from the log. */
  get inputCount(): number {
    return this.#inputCount
  }

  /** The number of frames since `init()` when this member went solo. */
  get startFrames(): number {
    return this.#startFrames
  }

  /**
   * How many frames since `init()` were accepted. Later ones were numbered, but this member lost
   * the primary role before it committed them.
   */
  get acceptedFrames(): number {
    return this.#acceptedFrames
  }

  /** After this many frames since `init()`, a solo primary has numbered only inputs of its own. */
  get workFrames(): number {
    return this.#workFrames
  }

  /** The frames after `workFrames` no longer count as accepted, because nobody has waited for them. */
  disownLastFrames(): void {
    this.#acceptedFrames = Math.min(this.#acceptedFrames, this.#workFrames)
  }

  /**
   * Starts an epoch after `frames` frames, of which `formerFrames` belong to earlier histories.
   * Unless `isSolo`, a standby has all of them.
   */
  beginEpoch(frames: number, formerFrames: number, isSolo: boolean): void {
    this.#formerFrames = formerFrames
    this.#acceptedFrames = Number.POSITIVE_INFINITY
    if (!isSolo) return
    if (this.#isReplicated) this.#startFrames = frames
    if (this.#isReplicated) this.#workFrames = frames
    this.#isReplicated = false
  }

  /**
   * Logs the frames that a standby had not acknowledged when replication to it stopped. `items`
   * lists their outputs.
   */
  addUnacknowledged(frames: Iterable<LoggedFrame>, items: () => readonly OutputItem[]): void {
    if (!this.#isReplicated) return
    this.#isReplicated = false
    for (const frame of frames) this.addFrame(frame)
    this.addOutputs(items())
    this.#inputCount = 0
    this.#isReplicated = true
  }

  /** This member is no longer primary, and has accepted the frames up to `frameNo`. */
  endEpoch(frameNo: number): void {
    this.#acceptedFrames = this.#formerFrames + frameNo
  }

  /** Empties the log and stops logging, because the peer has all frames and will get later ones. */
  markReplicated(): void {
    this.#isReplicated = true
    this.#acceptedFrames = Number.POSITIVE_INFINITY
    this.#frames.clear()
    this.#bytes = 0
    this.#inputCount = 0
  }

  /** Logs a newly numbered frame and returns the copy, or returns `frame` if logging is off. */
  addFrame(frame: LoggedFrame, isOwn = false): LoggedFrame {
    if (this.#isReplicated) return frame
    if (!isOwn) this.#workFrames = this.#formerFrames + frame.frameNo
    const { frameNo, stamp, kind, source, seq } = frame
    const copy = { frameNo, stamp, kind, source, seq, data: this.#arena.copy(frame.data) }
    this.#frames.push({ position: this.#positionOf(frameNo), frame: copy, outputs: [] })
    if (kind === 'input') this.#inputCount += 1
    this.#grow(sizeOf(copy))
    return copy
  }

  /** Attaches outputs to their logged frames. Returns `items`. */
  addOutputs(items: readonly OutputItem[]): readonly OutputItem[] {
    // Outputs with frame number 0 were carried over from the previous history.
    for (const item of this.#isReplicated ? [] : items) if (item.frameNo > 0) this.#addOutput(item)
    return items
  }

  list(): readonly SoloFrame[] {
    return [...this.#frames]
  }

  #positionOf(frameNo: number): number {
    return this.#formerFrames + frameNo - 1
  }

  #addOutput({ owner, number, frameNo, data }: OutputItem): void {
    const { first } = this.#frames
    const logged = first && this.#frames.at(this.#positionOf(frameNo) - first.position)
    if (logged === undefined) return
    logged.outputs.push({ channel: owner.name, number, data })
    this.#grow(data.length + overheadBytes)
  }

  #grow(bytes: number): void {
    this.#bytes += bytes
    while (this.#bytes > this.#maxBytes) {
      const oldest = this.#frames.shift()
      if (oldest === undefined) return
      this.#bytes -= sizeOf(oldest.frame)
      for (const { data } of oldest.outputs) this.#bytes -= data.length + overheadBytes
    }
  }
}

function sizeOf({ data, source }: LoggedFrame): number {
  return data.length + source.length + overheadBytes
}

/**
 * Runs `restore`, which replaces the state of `replica`, and returns the orphans: the accepted
 * frames that only the former state had. They exist after a split brain, or when a history with
 * work in it was abandoned. Frames still in the log are listed with their outputs, and the rest are
 * counted.
 *
 * Returns undefined if nothing was lost, as when the new state has the calls of all uncertain frames.
 * If `restore` throws, nothing has changed. `held` replaces the replica's own frames for a member with
 * `storage`, whose files may have more.
 */
export function replaceState<State>(
  replica: Replica<State>,
  soloLog: SoloLog,
  restore: () => void,
  held?: HeldFrames,
): Orphans | undefined {
  const former = held ?? replica.epochHistory
  const history = replica.heldHistory
  const sent = new Map(
    Array.from(replica.ledger.channels, ({ name, sent }) => [name, sent] as const),
  )
  restore()
  const next = { ...replica.epochHistory, history: replica.history }
  const accepted = Math.min(former.frames, soloLog.acceptedFrames)
  const logged = soloLog.list()
  soloLog.markReplicated()
  const common = held
    ? held.frames - (findLostFrames(held, next)?.count ?? 0)
    : commonFrames(former, next)
  const epoch = former.epochs.at(-1)?.epoch
  if (epoch === undefined || common >= accepted) return undefined
  const repeated = held?.uncertain?.filter(
    (frame) => frame.position > common && isRepeated(replica, frame),
  )
  if (held && repeated?.length === held.frames - common) return undefined
  const frames = logged.filter(({ position }) => position >= common && position < accepted)
  return {
    history: history ?? next.history,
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

/**
 * Whether the frame's client has repeated its calls, which shows that they had no answer. The sender
 * of a plain input may also repeat an accepted one, to fill a gap.
 */
function isRepeated<State>({ machine, current }: Replica<State>, frame: UncertainFrame): boolean {
  return frame.kind === 'input' && machine.hasRunCalls(frame.data, current?.state)
}

/** Whether the new state has also accepted this input. Undefined if the frame has no identity. */
function isTaken<State>(
  { sources }: Replica<State>,
  { kind, source, seq }: LoggedFrame,
): boolean | undefined {
  if (kind !== 'input' || source === '') return undefined
  return sources.classify(source, seq).type === 'known'
}
