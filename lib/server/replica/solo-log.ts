/**
 * What a primary has taken in while nobody else held it: the newest of it, in bounded memory.
 *
 * A primary that rules alone answers an input at once. If its state ever gives way to another one's
 * (docs/PROTOCOL.md#9), these frames and their outputs are all that can still be told of. The bytes
 * of an input are its sender's again once it is answered, so each is copied here; the mirror that
 * loads meanwhile is fed from the same copy.
 */

import type { Orphans } from '../../api/events.js'
import { Arena } from '../../util/arena.js'
import { Deque } from '../../util/deque.js'
import type { OutputItem } from '../output/channels.js'
import { commonFrames } from './epoch-history.js'
import type { LoggedFrame } from './frame-log.js'
import type { Replica } from './replica.js'

/** What a frame or an output takes here beside its bytes, objects of the engine included. */
const bookkeepingBytes = 256

/** An output of such a frame. */
export interface SoloOutput {
  readonly channel: string
  readonly number: number
  readonly data: Uint8Array
}

export interface SoloFrame {
  /** How many frames have come before it since `init()`, in whatever history. */
  readonly at: number
  readonly frame: LoggedFrame
  readonly outputs: readonly SoloOutput[]
}

interface Kept extends SoloFrame {
  readonly outputs: SoloOutput[]
}

export class SoloLog {
  readonly #mostBytes: number
  readonly #arena = new Arena()
  readonly #frames = new Deque<Kept>()
  #bytes = 0
  #inputs = 0
  #from = 0
  #isCovered = true
  /** Frames of the histories before this one. */
  #formerFrames = 0
  #acceptedTo = Number.POSITIVE_INFINITY

  /** `mostBytes`: of frames and outputs that are kept; beyond, the oldest are forgotten. */
  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes
  }

  /** Inputs numbered since this member began to rule alone, those that are forgotten too. */
  get inputs(): number {
    return this.#inputs
  }

  /** How many frames the state had then. */
  get from(): number {
    return this.#from
  }

  /**
   * How many frames of the state were accepted: those behind were numbered by a primary that lost
   * its rule before.
   */
  get acceptedTo(): number {
    return this.#acceptedTo
  }

  /**
   * A reign begins behind `frames` frames, `formerFrames` of them of histories before this one:
   * alone, or with a mirror that holds everything.
   */
  beginEpoch(frames: number, formerFrames: number, isAlone: boolean): void {
    this.#formerFrames = formerFrames
    this.#acceptedTo = Number.POSITIVE_INFINITY
    if (!isAlone) return
    if (this.#isCovered) this.#from = frames
    this.#isCovered = false
  }

  /**
   * A mirror is fed no more that held everything but `frames`, perhaps these too. `items`: what
   * waits for delivery, of these frames and others.
   */
  adopt(frames: Iterable<LoggedFrame>, items: () => readonly OutputItem[]): void {
    if (!this.#isCovered) return
    this.#isCovered = false
    for (const frame of frames) this.keep(frame)
    this.note(items())
    this.#inputs = 0
    this.#isCovered = true
  }

  /** This member rules no more, and has accepted its frames up to `frameNo`. */
  end(frameNo: number): void {
    this.#acceptedTo = this.#formerFrames + frameNo
  }

  /** Another member holds everything, and will hold what comes. */
  cover(): void {
    this.#isCovered = true
    this.#acceptedTo = Number.POSITIVE_INFINITY
    this.#frames.clear()
    this.#bytes = 0
    this.#inputs = 0
  }

  /** `frame`, which this primary has numbered; with bytes that do not change, where it is kept. */
  keep(frame: LoggedFrame): LoggedFrame {
    if (this.#isCovered) return frame
    const { frameNo, stamp, kind, source, seq } = frame
    const own = { frameNo, stamp, kind, source, seq, data: this.#arena.copy(frame.data) }
    this.#frames.push({ at: this.#placeOf(frameNo), frame: own, outputs: [] })
    if (kind === 'input') this.#inputs += 1
    this.#grow(sizeOf(own))
    return own
  }

  /** `items` are outputs of this primary; returned as they are. */
  note(items: readonly OutputItem[]): readonly OutputItem[] {
    // Those without a frame were pending when this history began over another one.
    for (const item of this.#isCovered ? [] : items) if (item.frameNo > 0) this.#produced(item)
    return items
  }

  /** What is kept, in order. */
  list(): readonly SoloFrame[] {
    return [...this.#frames]
  }

  #placeOf(frameNo: number): number {
    return this.#formerFrames + frameNo - 1
  }

  #produced({ owner, number, frameNo, data }: OutputItem): void {
    const { first } = this.#frames
    const kept = first && this.#frames.at(this.#placeOf(frameNo) - first.at)
    if (kept === undefined) return
    kept.outputs.push({ channel: owner.name, number, data })
    this.#grow(data.length + bookkeepingBytes)
  }

  #grow(bytes: number): void {
    this.#bytes += bytes
    while (this.#bytes > this.#mostBytes) {
      const oldest = this.#frames.shift()
      if (oldest === undefined) return
      this.#bytes -= sizeOf(oldest.frame)
      for (const { data } of oldest.outputs) this.#bytes -= data.length + bookkeepingBytes
    }
  }
}

function sizeOf({ data, source }: LoggedFrame): number {
  return data.length + source.length + bookkeepingBytes
}

/* MERGED orphans.ts:
 * What is lost when the state of one member gives way to that of another: frames that only the
 * former one had, and their outputs.
 *
 * That is nothing as long as both are of one line. After both have ruled apart, or when a history
 * has ended with work in it, it is told in full as far as it is still there, and counted beyond.
 */

/**
 * Has `restore` put another state into `replica`, and returns what only the former one had;
 * undefined when that is nothing. What `restore` throws is thrown, and nothing has changed then.
 */
export function replaceState<State>(
  replica: Replica<State>,
  alone: SoloLog,
  restore: () => void,
): Orphans | undefined {
  const isBlank = replica.held === undefined
  const { epochHistory: line } = replica
  const history = isBlank ? undefined : replica.history
  const sent = new Map(Array.from(replica.ledger.channels, (one) => [one.name, one.sent] as const))
  restore()
  const accepted = Math.min(line.frames, alone.acceptedTo)
  const kept = alone.list()
  alone.cover()
  const common = commonFrames(line, replica.epochHistory)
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
