/**
 * The user's program and its state: one frame at a time, to completion, the same on both members.
 *
 * What `process` throws or wrongly returns is a fault of that frame: its outputs are dropped, what
 * it had changed stays, on both members alike (docs/PROTOCOL.md#14). The application never sees a
 * clock, a role or a peer here; what it sends is collected and handed back. What it is given is its
 * own.
 */

import { type ErrorCode, PairError, reasonOf } from '../../api/errors.js'
import type { App, Frame, ProcessContext } from '../../api/options.js'
import { Arena } from '../../util/arena.js'
import type { HistoryId } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import type { Produced } from '../output/ledger.js'
import type { LoggedFrame } from './frame-log.js'
import { longestDelayMs, type Timers, timerDataBytes, timerNameLength } from './timers.js'

export interface Applied {
  readonly outputs: readonly Produced[]
  /** What went wrong; then there are no outputs. */
  readonly fault: PairError | undefined
}

export class Application<State> {
  readonly #app: App<State>
  readonly #parts: ContextParts
  /** Not that of the outputs: nothing that is kept here lies beside what the program may change. */
  readonly #given = new Arena()
  #held: { readonly state: State } | undefined
  #history: HistoryId | undefined

  constructor(app: App<State>, parts: ContextParts) {
    this.#app = app
    this.#parts = parts
  }

  /** The state, once a history has begun here or was loaded. */
  get held(): { readonly state: State } | undefined {
    return this.#held
  }

  /** Begins `history` over `state`. */
  begin(history: HistoryId, state: State): void {
    this.#held = { state }
    this.#history = history
  }

  /** Goes on with the present state under another history. */
  rename(history: HistoryId): void {
    this.#history = history
  }

  /** Requires: a state. */
  apply(logged: LoggedFrame): Applied {
    const { history } = this
    const held = this.#held
    if (held === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', 'there is no state to process on')
    const frame = this.#frameOf(logged)
    const context = new FrameContext(frame, history, this.#parts)
    try {
      const returned: unknown = this.#app.process(held.state, frame, context)
      context.end()
      if (isThenable(returned)) {
        // Whatever becomes of the promise is not ours; unhandled, it would end the process.
        returned.then(undefined, () => {})
        return fault(
          frame,
          'ERR_HOTPAIR_PROCESS_ASYNC',
          'returned a promise; it must be synchronous',
        )
      }
      return { outputs: context.outputs, fault: undefined }
    } catch (error) {
      context.end()
      return fault(frame, 'ERR_HOTPAIR_PROCESS_THREW', `threw: ${reasonOf(error)}`, error)
    }
  }

  get history(): HistoryId {
    if (this.#history === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', 'no history has begun')
    return this.#history
  }

  #frameOf({ frameNo, stamp, kind, source, seq, data }: LoggedFrame): Frame {
    const isNamed = kind === 'input' && source !== ''
    return {
      frameNo,
      now: stamp,
      source: isNamed ? source : undefined,
      seq: isNamed ? seq : undefined,
      timer: kind === 'timer' ? source : undefined,
      // A copy, for the program may decode in place: the other member, the journal and whoever
      // gives the input again need what has arrived.
      data: this.#given.copy(data),
    }
  }
}

function fault(frame: Frame, code: ErrorCode, what: string, cause?: unknown): Applied {
  const error = new PairError(code, `process() of frame ${frame.frameNo} ${what}`, { cause })
  return { outputs: noOutputs, fault: error }
}

/* MERGED frame-context.ts:
 * What `process` is given beside state and frame: the deterministic counterparts of clock,
 * randomness and timers, and the way out.
 *
 * Alike on both members by construction: everything here follows from the history, the frame, the
 * order of calls and replicated tables. Valid during its call only; what is wrong is thrown to the
 * program's face, and it may catch it.
 */

const defaultChannel = 'default'
/** Longest channel name, in UTF-16 units: it travels in each load and envelope. */
export const channelNameLength = 64

/** What the contexts of all frames share. */
export interface ContextParts {
  readonly timers: Timers
  /** Most bytes that the outputs of one frame have together. */
  readonly outputBytes: number
  /** Where outputs are copied. */
  readonly arena: Arena
}

const noOutputs: readonly Produced[] = []
const noData = new Uint8Array(0)

export class FrameContext implements ProcessContext {
  readonly frameNo: number
  readonly now: number
  readonly #history: HistoryId
  readonly #parts: ContextParts
  #random: FrameRandom | undefined
  #outputs: Produced[] | undefined
  /** Of all outputs of the frame. */
  #bytes = 0
  #isOver = false

  constructor(frame: Frame, history: HistoryId, parts: ContextParts) {
    this.frameNo = frame.frameNo
    this.now = frame.now
    this.#history = history
    this.#parts = parts
  }

  get outputs(): readonly Produced[] {
    return this.#outputs ?? noOutputs
  }

  end(): void {
    this.#isOver = true
  }

  random(): number {
    return this.#generator().random()
  }

  uuid(): string {
    return this.#generator().uuid()
  }

  send(data: Uint8Array, options?: { readonly channel?: string }): void {
    if (this.#isOver) {
      throw new PairError(
        'ERR_HOTPAIR_SEND_OUTSIDE',
        `send() was called after process() of frame ${this.frameNo} had returned; the output was not taken`,
      )
    }
    // In JavaScript: a name by itself would be passed over, and the output go elsewhere.
    if (typeof options === 'string') {
      throw new PairError('ERR_HOTPAIR_OUTPUT', 'a channel is given as send(data, { channel })')
    }
    const channel = options?.channel ?? defaultChannel
    if (!(data instanceof Uint8Array)) {
      throw new PairError('ERR_HOTPAIR_OUTPUT', 'an output must be a Uint8Array (a Buffer is one)')
    }
    const bytes = this.#bytes + data.length
    if (bytes > this.#parts.outputBytes) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `an output of ${data.length} bytes makes those of its frame ${bytes}, above the bound of ${this.#parts.outputBytes}`,
      )
    }
    if (typeof channel !== 'string' || channel.length < 1 || channel.length > channelNameLength) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `a channel name has 1 to ${channelNameLength} characters`,
      )
    }
    this.#bytes = bytes
    this.#outputs ??= []
    // A copy: the application may use its buffer again for the next frame of this turn.
    this.#outputs.push({ channel, data: this.#parts.arena.copy(data) })
  }

  setTimer(name: string, delayMs: number, data: Uint8Array = noData): void {
    this.#checkTimer(name)
    if (!(delayMs >= 0 && delayMs <= longestDelayMs)) {
      throw wrongTimer(`a delay is a number from 0 to ${longestDelayMs} ms, not ${String(delayMs)}`)
    }
    if (!(data instanceof Uint8Array) || data.length > timerDataBytes) {
      throw wrongTimer(`the data of a timer is a Uint8Array of at most ${timerDataBytes} bytes`)
    }
    const due = this.now + Math.ceil(delayMs)
    if (this.#parts.timers.set(name, due, new Uint8Array(data))) return
    throw wrongTimer(`${this.#parts.timers.size} timers are set, and limits.timers allows no more`)
  }

  clearTimer(name: string): void {
    this.#checkTimer(name)
    this.#parts.timers.clear(name)
  }

  #checkTimer(name: string): void {
    if (this.#isOver) {
      throw wrongTimer(`process() of frame ${this.frameNo} had returned; nothing was changed`)
    }
    const isName = typeof name === 'string' && name.length >= 1 && name.length <= timerNameLength
    // Half of a surrogate pair would come out of UTF-8 as another name on the other member.
    if (isName && !/\p{Surrogate}/u.test(name)) return
    throw wrongTimer(`the name of a timer has 1 to ${timerNameLength} well-formed characters`)
  }

  #generator(): FrameRandom {
    this.#random ??= new FrameRandom(this.#history, this.frameNo)
    return this.#random
  }
}

function wrongTimer(why: string): PairError {
  return new PairError('ERR_HOTPAIR_TIMER', why)
}

/* MERGED random.ts:
 * Randomness that is alike on both members: a generator seeded by (history, frame), drawn from in
 * order.
 *
 * The generator is sfc32 (C. Doty-Humphrey, PractRand): 128 bits of state, passes PractRand and
 * BigCrush, and needs 32-bit integer operations only, so that it gives the same numbers in every
 * JavaScript engine. It is not for secrets: whoever knows the history id can compute it.
 */

/**
 * Rounds that mix the seed before the first number is drawn; the author's recommendation for a
 * 128-bit seed is 12 to 20.
 */
const warmUpRounds = 16

export class FrameRandom {
  readonly #state: [number, number, number, number]

  constructor(history: HistoryId, frame: number) {
    const word = (index: number) => Number.parseInt(history.slice(8 * index, 8 * index + 8), 16) | 0
    const low = frame | 0
    const high = Math.floor(frame / 0x1_0000_0000) | 0
    this.#state = [
      word(0) ^ low,
      word(1) ^ high,
      word(2) ^ Math.imul(low, 0x9e37_79b1),
      word(3) + 1,
    ]
    for (let round = 0; round < warmUpRounds; round += 1) this.#next()
  }

  /** 0 ≤ number < 1 with 53 random bits. */
  random(): number {
    const high = this.#next() >>> 5
    const low = this.#next() >>> 6
    return (high * 0x400_0000 + low) / 0x20_0000_0000_0000
  }

  /** A version-4 UUID (RFC 9562, section 5.4). */
  uuid(): string {
    let digits = ''
    for (let word = 0; word < 4; word += 1) {
      digits += (this.#next() >>> 0).toString(16).padStart(8, '0')
    }
    const variant = ((Number.parseInt(digits.charAt(16), 16) & 0x3) | 0x8).toString(16)
    return `${digits.slice(0, 8)}-${digits.slice(8, 12)}-4${digits.slice(13, 16)}-${variant}${digits.slice(17, 20)}-${digits.slice(20)}`
  }

  #next(): number {
    const [a, b, c, counter] = this.#state
    const result = (((a + b) | 0) + counter) | 0
    this.#state[0] = b ^ (b >>> 9)
    this.#state[1] = (c + (c << 3)) | 0
    this.#state[2] = (((c << 21) | (c >>> 11)) + result) | 0
    this.#state[3] = (counter + 1) | 0
    return result
  }
}
