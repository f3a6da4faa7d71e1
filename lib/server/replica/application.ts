/**
 * Runs the application's `process` function, one frame at a time and identically on both members.
 *
 * If `process` throws or returns a promise, the frame is a fault: its outputs are dropped and its
 * state changes are kept (docs/PROTOCOL.md#guarantees-for-process). The application sees no clock, role or peer here.
 * Its outputs are collected and returned to the caller.
 */

import { type ErrorCode, PairError, reasonOf } from '../../api/errors.js'
import type { App, Frame, ProcessContext } from '../../api/options.js'
import { type NamedCall, program, type ReadGuard } from '../../api/program.js'
import { installGlobals, withGlobals } from '../../globals/replicated-globals.js'
import { Arena } from '../../util/arena.js'
import type { HistoryId } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import { sourceKindOf, unpackMessage } from '../../wire/broker-input.js'
import type { Channels } from '../output/channels.js'
import type { ProducedOutput } from '../output/ledger.js'
import type { LoggedFrame } from './frame-log.js'
import type { Results } from './results.js'
import {
  maxDelayMs,
  maxTimerDataBytes,
  maxTimerNameLength,
  TimerChanges,
  type Timers,
} from './timers.js'

const defaultChannel = 'default'
/** In UTF-16 code units. The name is repeated in every snapshot and envelope. */
export const maxChannelNameLength = 64
/** Mixing rounds before the first random number. sfc32's author recommends 12 to 20. */
const warmUpRounds = 16

const noOutputs: readonly ProducedOutput[] = []
const noData = new Uint8Array(0)

/** Shared by the contexts of all frames. */
interface ContextParts {
  readonly timers: Timers
  /** Maximum total size of one frame's outputs. */
  readonly outputBytes: number
  /** `process` only reads its input, so that needs no copy. */
  readonly sharesInput?: boolean
  readonly results?: Results
  /** Holds the copies of outputs. */
  readonly arena: Arena
  readonly channels?: Pick<Channels, 'open' | 'has' | 'room'>
  /** The epoch of the current frame. */
  readonly epoch?: () => number
  readonly leastHandlerRules?: () => number
  readonly readGuard?: () => ReadGuard
  readonly markCall?: (call: NamedCall, index: number) => void
}

/**
 * An application's method under this key is called instead of `process` for a frame that a takeover
 * skips. Its outputs are dropped. It is not public: a service uses it to fail the frame's calls.
 */
export const skipFrame: unique symbol = Symbol('skipFrame')

export interface SkipAware<State> {
  readonly [skipFrame]?: App<State>['process']
}

/** Where the primary's next frame belongs, and who must be able to process it. */
export interface EpochInfo {
  readonly history: HistoryId
  readonly epoch: number
  /** The history in which `init()` made the state. */
  readonly origin: HistoryId
  /** The newest version of a service's rules that the most recent peer knows. */
  readonly peerRules: number
}

/**
 * An application has `Announcements` under this key if it can process frames in a way that older
 * peers cannot. It is not public: a service uses it for the version of its rules.
 */
export const announcements: unique symbol = Symbol('announcements')

export interface Announcements<State> {
  /** The data of an input that must precede any further frame, if there is one. */
  next(state: State, info: EpochInfo): Uint8Array | undefined
  /** The newest version of the rules that frames in the log may follow. */
  newest(state: State): number
}

export interface Announcing<State> {
  readonly [announcements]?: Announcements<State>
}

/** The result of processing one frame. */
export interface FrameResult {
  readonly outputs: readonly ProducedOutput[]
  /** If set, there are no outputs. */
  readonly fault: PairError | undefined
}

export class Application<State> {
  readonly #app: App<State> & SkipAware<State> & Announcing<State>
  readonly #parts: ContextParts
  /**
   * Separate from the arena for outputs, because `process` may overwrite the buffer of its input.
   */
  readonly #inputArena = new Arena()
  #current: { readonly state: State } | undefined
  #history: HistoryId | undefined

  constructor(app: App<State>, parts: ContextParts) {
    this.#app = app
    this.#parts = parts
    if (app.replicateGlobals === true) installGlobals()
  }

  /** The state, or undefined before `begin`. */
  get current(): { readonly state: State } | undefined {
    return this.#current
  }

  get history(): HistoryId {
    if (this.#history === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', 'no history has been started')
    return this.#history
  }

  release(): void {
    this.#current = undefined
  }

  begin(history: HistoryId, state: State): void {
    this.#current = { state }
    this.#history = history
  }

  /** Changes the history and keeps the state. */
  setHistory(history: HistoryId): void {
    this.#history = history
  }

  /** See `Announcements.next`. */
  nextAnnouncement(info: EpochInfo): Uint8Array | undefined {
    return this.#current && this.#app[announcements]?.next(this.#current.state, info)
  }

  /** See `Announcements.newest`. */
  get newestRules(): number {
    const current = this.#current
    return (current && this.#app[announcements]?.newest(current.state)) ?? 1
  }

  /** Calls `process`. Requires a state. */
  apply(logged: LoggedFrame): FrameResult {
    const { history } = this
    const current = this.#current
    if (current === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', 'cannot process a frame: there is no state')
    const frame = this.#frameOf(logged)
    if (typeof frame === 'string') {
      return { outputs: noOutputs, fault: new PairError('ERR_HOTPAIR_MESSAGE', frame) }
    }
    const context = new FrameContext(frame, history, this.#parts)
    try {
      const app = this.#app
      const returned: unknown =
        app.replicateGlobals === true
          ? withGlobals(context, () => app.process(current.state, frame, context))
          : app.process(current.state, frame, context)
      context.end()
      if (isThenable(returned)) {
        // An unhandled rejection would end the process.
        returned.then(undefined, () => {})
        return this.#fault(
          frame,
          'ERR_HOTPAIR_PROCESS_ASYNC',
          `returned a promise; it must be synchronous${context.advice}`,
        )
      }
      return { outputs: context.outputs, fault: undefined }
    } catch (error) {
      context.end()
      return this.#fault(
        frame,
        'ERR_HOTPAIR_PROCESS_THREW',
        `threw: ${reasonOf(error)}${context.advice}`,
        error,
      )
    }
  }

  /** Reports a skipped frame to an application that asks for that. */
  skip(logged: LoggedFrame): void {
    const onSkip = this.#app[skipFrame]
    if (onSkip === undefined || this.#current === undefined) return
    const frame = this.#frameOf(logged)
    if (typeof frame === 'string') return
    onSkip(this.#current.state, frame, new FrameContext(frame, this.history, this.#parts))
  }

  /** Returns the reason instead if a connector has skipped the message. */
  #frameOf({ frameNo, stamp, kind, source, seq, data }: LoggedFrame): Frame | string {
    const hasIdentity = kind === 'input' && source !== ''
    if (hasIdentity && sourceKindOf(source) !== 'sender') {
      const message = unpackMessage(data)
      if (typeof message === 'string') return message
      const { topic, isRetained = false, payload, headers } = message
      const copy = this.#inputArena.copy(payload)
      const frame = {
        frameNo,
        now: stamp,
        source,
        seq,
        timer: undefined,
        data: copy,
        topic,
        isRetained,
      }
      return headers ? Object.assign(frame, { headers }) : frame
    }
    return {
      frameNo,
      now: stamp,
      source: hasIdentity ? source : undefined,
      seq: hasIdentity ? seq : undefined,
      timer: kind === 'timer' ? source : undefined,
      // `process` may decode in place, but the peer, the journal and a retrying sender need the
      // original bytes.
      data: this.#parts.sharesInput ? data : this.#inputArena.copy(data),
    }
  }

  #fault(frame: Frame, code: ErrorCode, problem: string, cause?: unknown): FrameResult {
    const { frameNo, timer, topic } = frame
    const [kind, name] =
      timer === undefined ? (['onMessage', topic] as const) : (['onTimer', timer] as const)
    const detail =
      name === undefined
        ? ''
        : ` (${timer === undefined ? 'topic' : 'timer'} ${JSON.stringify(name)})`
    const handler = program in this.#app && name !== undefined ? kind : 'process'
    const text = `${handler}() of frame ${frameNo} ${problem}${detail}`
    return { outputs: noOutputs, fault: new PairError(code, text, { cause }) }
  }
}

/**
 * The third argument of `process`: outputs, and deterministic time, randomness and timers. Results
 * depend only on the history, the frame, the order of calls and replicated tables.
 *
 * A context is valid only during its `process` call. Misuse throws, and the application may catch.
 */
export class FrameContext implements ProcessContext {
  readonly frameNo: number
  readonly now: number
  readonly history: HistoryId
  /** Added to the message if this frame is a fault. */
  advice = ''
  readonly #parts: ContextParts
  #random: FrameRandom | undefined
  #outputs: ProducedOutput[] | undefined
  /** Total size of the outputs so far. */
  #bytes = 0
  #isEnded = false
  #isAtomic = false
  /** What waits for `endAtomic`. */
  #timerChanges: TimerChanges | undefined
  #newChannels: Set<string> | undefined

  constructor(frame: Frame, history: HistoryId, parts: ContextParts) {
    this.frameNo = frame.frameNo
    this.now = frame.now
    this.history = history
    this.#parts = parts
  }

  get outputs(): readonly ProducedOutput[] {
    return this.#outputs ?? noOutputs
  }

  /** Takes a service's replies and events. */
  get results(): Results | undefined {
    return this.#parts.results
  }

  get readGuard(): ReadGuard | undefined {
    return this.#parts.readGuard?.()
  }

  get epoch(): number {
    return this.#parts.epoch?.() ?? 0
  }

  /** See `Replica.leastHandlerRules`. */
  get leastHandlerRules(): number {
    return this.#parts.leastHandlerRules?.() ?? 1
  }

  /** In a timer's frame, when that timer was due. */
  get timerDue(): number {
    return this.#parts.timers.firedDue
  }

  end(): void {
    this.#isEnded = true
  }

  /** Call before a service runs the call with this index, so that a hang or crash names it. */
  markCall(call: NamedCall, index: number): void {
    this.#parts.markCall?.(call, index)
  }

  /** Holds back changes to the timers, and new channels, until `endAtomic`. */
  beginAtomic(): void {
    this.#isAtomic = true
  }

  endAtomic(hasSucceeded: boolean): void {
    if (hasSucceeded) {
      this.#timerChanges?.apply()
      this.#newChannels?.forEach((name) => void this.#parts.channels?.open(name))
    }
    this.#isAtomic = false
    this.#timerChanges = undefined
    this.#newChannels = undefined
  }

  /** Keeps only the first `count` outputs. With this, one call of a frame can fail alone. */
  truncateOutputs(count: number): void {
    for (const { data } of this.#outputs?.splice(count) ?? []) this.#bytes -= data.length
  }

  /** Rejects the last output now if its channel would make the ledger drop the whole frame's. */
  checkLastChannel(): void {
    const last = this.outputs.at(-1)
    if (last === undefined || this.#openChannel(last.channel)) return
    this.truncateOutputs(this.outputs.length - 1)
    const text =
      "too many channels: each name that was ever used counts; use fewer, or raise limits.channels in the service's definition"
    throw new PairError('ERR_HOTPAIR_OUTPUT', text)
  }

  random(): number {
    return this.#generator().random()
  }

  uuid(): string {
    return this.#generator().uuid()
  }

  send(data: Uint8Array, options?: { readonly channel?: string }): void {
    if (this.#isEnded) {
      throw new PairError(
        'ERR_HOTPAIR_SEND_OUTSIDE',
        `send() was called after process() of frame ${this.frameNo} had returned; the output was dropped`,
      )
    }
    // Without this check, `send(data, 'name')` would silently use the default channel.
    if (typeof options === 'string') {
      throw new PairError('ERR_HOTPAIR_OUTPUT', 'pass the channel as send(data, { channel })')
    }
    const channel = options?.channel ?? defaultChannel
    if (!(data instanceof Uint8Array)) {
      throw new PairError('ERR_HOTPAIR_OUTPUT', 'an output must be a Uint8Array or a Buffer')
    }
    const bytes = this.#bytes + data.length
    if (bytes > this.#parts.outputBytes) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `an output of ${data.length} bytes brings its frame's total to ${bytes}, above the limit of ${this.#parts.outputBytes}; send less per frame, or raise limits.outboxBytes`,
      )
    }
    if (
      typeof channel !== 'string' ||
      channel.length < 1 ||
      channel.length > maxChannelNameLength
    ) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `a channel name must have 1 to ${maxChannelNameLength} characters`,
      )
    }
    this.#bytes = bytes
    // The application may reuse its buffer before the output is flushed.
    const output = { channel, data: this.#parts.arena.copy(data) }
    // The first `push` to an empty array would allocate room for 17.
    if (this.#outputs) this.#outputs.push(output)
    else this.#outputs = [output]
  }

  setTimer(name: string, delayMs: number, data: Uint8Array = noData): void {
    this.#checkTimer(name)
    if (!(delayMs >= 0 && delayMs <= maxDelayMs)) {
      throw timerError(`a timer delay must be 0 to ${maxDelayMs} ms, not ${String(delayMs)}`)
    }
    if (!(data instanceof Uint8Array) || data.length > maxTimerDataBytes) {
      throw timerError(`timer data must be a Uint8Array of at most ${maxTimerDataBytes} bytes`)
    }
    const due = this.now + Math.ceil(delayMs)
    if (this.#timers.set(name, due, new Uint8Array(data))) return
    throw timerError(
      `${this.#timers.size} timers are already set; clear some, or raise limits.timers`,
    )
  }

  clearTimer(name: string): void {
    this.#checkTimer(name)
    this.#timers.clear(name)
  }

  get #timers(): Timers | TimerChanges {
    if (this.#isAtomic) this.#timerChanges ??= new TimerChanges(this.#parts.timers)
    return this.#timerChanges ?? this.#parts.timers
  }

  /** Returns false if a new channel would exceed the limit. */
  #openChannel(name: string): boolean {
    const { channels } = this.#parts
    if (channels === undefined) return true
    if (!this.#isAtomic) return channels.open(name) !== undefined
    if (channels.has(name)) return true
    this.#newChannels ??= new Set()
    if (this.#newChannels.size < channels.room) this.#newChannels.add(name)
    return this.#newChannels.has(name)
  }

  #checkTimer(name: string): void {
    if (this.#isEnded) {
      throw timerError(
        `timers cannot be changed after process() of frame ${this.frameNo} has returned`,
      )
    }
    const isName = typeof name === 'string' && name.length >= 1 && name.length <= maxTimerNameLength
    // A lone surrogate does not survive UTF-8, so the peer would see a different name.
    if (isName && !/\p{Surrogate}/u.test(name)) return
    throw timerError(`a timer name must have 1 to ${maxTimerNameLength} well-formed characters`)
  }

  #generator(): FrameRandom {
    this.#random ??= new FrameRandom(this.history, this.frameNo)
    return this.#random
  }
}

function timerError(message: string): PairError {
  return new PairError('ERR_HOTPAIR_TIMER', message)
}

/**
 * A random generator seeded by history and frame number, so that both members draw the same values.
 *
 * The algorithm is sfc32 (C. Doty-Humphrey, PractRand). It has 128 bits of state, passes PractRand
 * and BigCrush, and uses only 32-bit integer operations, which every JavaScript engine computes
 * alike. It is unsuitable for secrets: anyone who knows the history ID can predict it.
 */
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

  /** A number in [0, 1) with 53 random bits. */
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
