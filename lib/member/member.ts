/**
 * `openMember`: from options to a member that works. What a user holds is this class; the parts
 * behind it are joined in `member/host.ts`.
 */

import { Writable } from 'node:stream'
import { ClosedError, InputError, PairError, reasonOf } from '../api/errors.js'
import type { Mode, PairEvent, PairEvents, Role } from '../api/events.js'
import type {
  ForceOptions,
  InputId,
  Member,
  Milestone,
  Received,
  Status,
  SwitchoverOptions,
  SwitchoverResult,
} from '../api/member.js'
import type { MemberOptions } from '../api/options.js'
import type { BeatStatistics } from '../api/status.js'
import { within } from '../config/check.js'
import { type Config, configOf } from '../config/index.js'
import type { State as CoreState } from '../core/state.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { isThenable } from '../util/thenable.js'
import { sourceNameBytes } from '../wire/limits.js'
import { maxU48 } from '../wire/packet.js'
import { Emitter } from './emitter.js'
import { force } from './force.js'
import { Host } from './host.js'
import { statusOf } from './status.js'
import { Switchovers } from './switchover.js'

/**
 * Opens one member of a pair. Resolves when its ports are open; the role comes by events.
 *
 * @throws ConfigError before anything is opened; NativeError (`ERR_HOTPAIR_ADDRESS_IN_USE`,
 * `ERR_HOTPAIR_ADDRESS`, `ERR_HOTPAIR_NATIVE`) when it cannot be, and nothing is left open.
 */
export async function openMember<State>(options: MemberOptions<State>): Promise<Member<State>> {
  const config = configOf(options)
  config.signal?.throwIfAborted()
  const member = new PairMember(config)
  await member.open()
  return member
}

/** Longest block that can be announced: the bound of the beat thread. */
const longestBlockMs = 600_000

class PairMember<State> implements Member<State> {
  readonly #config: Config<State>
  readonly #emitter = new Emitter()
  readonly #host: Host<State>
  readonly #switchovers: Switchovers
  readonly #preparing = new AbortController()
  readonly #abort = () => void this.close()
  #toldRole: Role = 'starting'
  #isPrepared = false
  #isClosing = false

  constructor(config: Config<State>) {
    this.#config = config
    this.#host = new Host(config, (event) => this.#emit(event))
    this.#switchovers = new Switchovers({
      ask: (ms) => this.#host.ask({ type: 'switchover-asked', deadline: millis(ms) }),
      cancel: () => this.#host.ask({ type: 'switchover-cancelled' }),
      isArbiterAway: () =>
        this.#host.arbitration.isArbiterAway || this.#host.health.has('arbiter-unwritable'),
    })
  }

  /** A new primary takes nothing before its record is written, and is none for a caller yet. */
  get role(): Role {
    const { role } = this.#state
    return role === 'primary' && !this.#host.server.isActive ? this.#toldRole : role
  }

  get mode(): Mode | undefined {
    const state = this.#state
    if (state.role !== 'primary' || this.role !== 'primary') return undefined
    if (state.mode !== 'paired') return 'solo'
    return state.link === state.mirror ? 'paired' : 'waiting'
  }

  get epoch(): number {
    const state = this.#state
    return 'epoch' in state ? state.epoch : 0
  }

  get history(): string | undefined {
    const state = this.#state
    return 'history' in state ? state.history : undefined
  }

  get #state(): CoreState {
    return this.#host.state
  }

  async open(): Promise<void> {
    await this.#host.open()
    this.#config.signal?.addEventListener('abort', this.#abort, { once: true })
  }

  receive(data: Uint8Array, id?: InputId): Promise<Received> {
    return new Promise((resolve, reject) => {
      const wrong = this.#wrongInput(data, id)
      if (wrong) return reject(wrong)
      const { source, seq } = id ?? { source: undefined, seq: 0 }
      this.#host.server.receive({ data, source, seq, answer: { resolve, reject } })
    })
  }

  intake(options?: { readonly highWaterMark?: number }): Writable {
    return intakeOf((data, id) => this.receive(data, id), options?.highWaterMark)
  }

  read<Result>(reader: (state: State, frameNo: number) => Result): Result | undefined {
    const { held } = this.#host.server
    return held && reader(held.state, held.frameNo)
  }

  until(milestone: Milestone, options?: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#when(() => this.#isReached(milestone), options?.signal)
  }

  #when(isReached: () => boolean, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error?: unknown) => {
        this.#emitter.off('role', check)
        this.#emitter.off('mode', check)
        signal?.removeEventListener('abort', abort)
        if (error === undefined) resolve()
        else reject(error)
      }
      const abort = () => settle(signal?.reason)
      const check = () => {
        if (isReached()) settle()
        else if (this.role === 'stopped') settle(new ClosedError())
      }
      if (signal?.aborted) return abort()
      signal?.addEventListener('abort', abort)
      this.#emitter.on('role', check)
      this.#emitter.on('mode', check)
      check()
    })
  }

  on<Name extends PairEvent['type']>(
    name: Name,
    listener: (event: PairEvents[Name]) => void,
  ): this {
    this.#emitter.on(name, listener)
    return this
  }

  off<Name extends PairEvent['type']>(
    name: Name,
    listener: (event: PairEvents[Name]) => void,
  ): this {
    this.#emitter.off(name, listener)
    return this
  }

  events(options?: { readonly signal?: AbortSignal }): AsyncIterable<PairEvent> {
    return this.#emitter.events(options?.signal)
  }

  status(): Status {
    return statusOf(this.#config, this.#host, this)
  }

  announceBlock({ atMost }: { readonly atMost: number }): Disposable {
    const end = this.#host.announceBlock(within('atMost', atMost, 1, longestBlockMs, false))
    return { [Symbol.dispose]: end }
  }

  beatStatistics(since?: BeatStatistics): BeatStatistics {
    return this.#host.beatStatistics(since)
  }

  switchover(options?: SwitchoverOptions): Promise<SwitchoverResult> {
    if (this.role === 'stopped') return Promise.reject(new ClosedError())
    return this.#switchovers.begin(options)
  }

  force(options: ForceOptions = {}): Promise<void> {
    const rulesAbove = (epoch: number, signal: AbortSignal) =>
      this.#when(() => this.role === 'primary' && this.epoch > epoch, signal)
    return force({ host: this.#host, isObserver: this.#config.observe, rulesAbove }, options)
  }

  report(error: PairError): void {
    this.#host.fault(error)
  }

  close(): Promise<void> {
    this.#isClosing = true
    return this.#host.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #isReached(milestone: Milestone): boolean {
    switch (milestone) {
      case 'primary':
      case 'standby':
        return this.role === milestone
      case 'paired':
        return this.role === 'standby' || this.mode === 'paired'
      case 'has-primary':
      case 'ruled':
        return this.role === 'primary' || this.#state.peer?.presence.role === 'primary'
    }
  }

  #wrongInput(data: Uint8Array, id: InputId | undefined): Error | undefined {
    const { inputBytes } = this.#config.limits
    if (this.#isClosing || this.role === 'stopped') return new ClosedError()
    if (!(data instanceof Uint8Array)) {
      return new InputError('ERR_HOTPAIR_INPUT', 'an input must be a Uint8Array (a Buffer is one)')
    }
    if (wasTransferred(data)) {
      const text = 'the buffer of the input was transferred before, and has no bytes any more'
      return new InputError('ERR_HOTPAIR_INPUT', text)
    }
    if (data.length > inputBytes) {
      const text = `an input of ${data.length} bytes is above limits.inputBytes = ${inputBytes}; it was not taken`
      return new InputError('ERR_HOTPAIR_INPUT_TOO_LARGE', text)
    }
    if (id === undefined) return undefined
    const { source, seq } = id
    if (isSourceName(source) && Number.isSafeInteger(seq) && seq >= 0 && seq <= maxU48)
      return undefined
    const text = `source must be a well-formed text of 1 to ${sourceNameBytes} bytes and seq a whole number from 0 to 2^48 - 1`
    return new InputError('ERR_HOTPAIR_INPUT', text)
  }

  #emit(event: UntimedEvent): void {
    if (event.type === 'role') this.#onRole(event.role)
    if (event.type === 'switchover') this.#switchovers.ended(event)
    this.#emitter.emit({ ...event, at: systemClock.wall() })
  }

  #onRole(role: Role): void {
    this.#toldRole = role
    if (role === 'loading' || role === 'primary') this.#prepare()
    if (role !== 'stopped') return
    this.#preparing.abort(new ClosedError())
    this.#switchovers.close()
    this.#config.signal?.removeEventListener('abort', this.#abort)
  }

  /** Outside connections are opened before they are needed, once. */
  #prepare(): void {
    const { app } = this.#config
    if (this.#isPrepared || app.prepare === undefined) return
    this.#isPrepared = true
    const failed = (cause: unknown) => {
      const text = `prepare() failed: ${reasonOf(cause)}`
      this.#host.fault(new PairError('ERR_HOTPAIR_DELIVER', text, { cause }))
    }
    try {
      const running: unknown = app.prepare({ signal: this.#preparing.signal })
      if (isThenable(running)) running.then(undefined, failed)
    } catch (error) {
      failed(error)
    }
  }
}

function isSourceName(source: unknown): boolean {
  if (typeof source !== 'string' || source === '') return false
  // Half of a surrogate pair would be another name on the other member. Few names have any.
  if (/[\ud800-\udfff]/.test(source) && /\p{Surrogate}/u.test(source)) return false
  return Buffer.byteLength(source) <= sourceNameBytes
}

/* MERGED intake.ts:
 * Inputs as a stream: a Writable of `{ data, source, seq }` over `receive`, with a bounded window.
 *
 * A write counts as done when it is handed over, as long as fewer than the window are unanswered;
 * then it waits for an answer. The first refusal ends the stream with its error.
 */

/** Unanswered inputs that a stream has at most, unless told otherwise. */
const usualWindow = 256

/** An input as it is written to the stream. */
interface Written extends Partial<InputId> {
  readonly data: Uint8Array
}

export function intakeOf(
  receive: (data: Uint8Array, id?: InputId) => Promise<Received>,
  highWaterMark: number = usualWindow,
): Writable {
  let unanswered = 0
  let goOn: (() => void) | undefined
  let whenAnswered: (() => void) | undefined
  const answered = () => {
    unanswered -= 1
    // Going on may write the next input at once, which then waits in the same place.
    const next = goOn
    goOn = undefined
    next?.()
    if (unanswered === 0) whenAnswered?.()
  }
  return new Writable({
    objectMode: true,
    // What waits behind the window waits with its writer.
    highWaterMark: 1,
    write({ data, source, seq }: Written, _encoding, done) {
      const isNamed = source !== undefined || seq !== undefined
      // Half an identity is no `InputId`; it is for `receive` to refuse, not to be dropped here.
      const id = isNamed ? ({ source, seq } as InputId) : undefined
      unanswered += 1
      receive(data, id).then(answered, (error) => this.destroy(error))
      if (unanswered < highWaterMark) done()
      else goOn = done
    },
    // The stream has finished when every input of it is accepted.
    final(done) {
      if (unanswered === 0) done()
      else whenAnswered = done
    },
  })
}

/**
 * Whether the buffer of `data` is another thread's by now, or a reader's. It has no bytes then, but
 * differs from an empty input in that nothing can be copied from it: that throws.
 */
export function wasTransferred({ length, buffer }: Uint8Array): boolean {
  if (length > 0) return false
  try {
    buffer.slice(0, 0)
    return false
  } catch {
    return true
  }
}
