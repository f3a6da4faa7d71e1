/**
 * `openMember` and the public `Member`. This module validates arguments and turns events into
 * promises; `host.ts` does the work.
 */

import { Writable } from 'node:stream'
import type { OpenConnector } from '../api/connector.js'
import { ClosedError, InputError, PairError, reasonOf } from '../api/errors.js'
import type { Mode, PairEvent, PairEvents, Role } from '../api/events.js'
import type {
  ForceOptions,
  InputId,
  Member,
  Milestone,
  PrimaryTask,
  Received,
  ReceivedBatch,
  ReceiveOptions,
  Status,
  SwitchoverOptions,
  SwitchoverResult,
} from '../api/member.js'
import type { App, BatchOptions, ConnectedOptions, MemberOptions } from '../api/options.js'
import type { BeatStatistics } from '../api/status.js'
import { checkNumber, invalidValue } from '../config/check.js'
import { type Config, parseMemberOptions } from '../config/index.js'
import type { State as CoreState } from '../core/state.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { systemClock } from '../runtime/clock.js'
import type { Input } from '../server/input/queue.js'
import { attempt } from '../util/attempt.js'
import { isThenable } from '../util/thenable.js'
import { maxSourceNameBytes } from '../wire/limits.js'
import { maxU48 } from '../wire/packet.js'
import { BatchAnswer } from './batch.js'
import { connectorHostOf } from './connector-host.js'
import { Emitter } from './emitter.js'
import { force } from './force.js'
import { Host, type HostConfig } from './host.js'
import { PrimaryWork } from './primary-work.js'
import { statusOf } from './status.js'
import { Switchovers } from './switchover.js'

/** The longest block that the heartbeat thread accepts. */
const maxBlockMs = 600_000

/** The default number of pending inputs in an intake stream. */
const defaultHighWaterMark = 256

/** Opens a member whose connector publishes the outputs, so that `app.deliver` is optional. */
export function openMember<State>(options: ConnectedOptions<State>): Promise<Member<State>>
/** Opens a member with `batchOutputs`, so that `app.deliver` is optional. */
export function openMember<State>(options: BatchOptions<State>): Promise<Member<State>>
/**
 * Opens one member of a pair. Resolves once its ports are open; use `until` or the `role` event to
 * learn its role. Listeners added directly after the `await` receive every event. If it rejects,
 * nothing is left open.
 *
 * @throws ConfigError if an option is invalid.
 * @throws PairError `ERR_HOTPAIR_ADDRESS` or `ERR_HOTPAIR_ADDRESS_IN_USE` if this member's address
 * cannot be used (see `addressWaitMs`). A peer name that does not resolve is retried later.
 * @throws PairError `ERR_HOTPAIR_NATIVE`, `ERR_HOTPAIR_NO_MEMORY`, `ERR_HOTPAIR_SHARED_MEMORY`,
 * `ERR_HOTPAIR_UNIT`, `ERR_HOTPAIR_FOLDER` or `ERR_HOTPAIR_JOURNAL` if that resource fails.
 * @throws PairError `ERR_HOTPAIR_STORAGE`, `ERR_HOTPAIR_STORAGE_IN_USE`,
 * `ERR_HOTPAIR_STORAGE_FOREIGN` or `ERR_HOTPAIR_STORAGE_FORMAT` if `storage.folder` cannot be used.
 * @throws PairError `ERR_HOTPAIR_MISSING_PACKAGE` or `ERR_HOTPAIR_BROKER_REFUSED` with a `connector`.
 */
export function openMember<State>(options: MemberOptions<State>): Promise<Member<State>>
export async function openMember<State>(
  options: MemberOptions<State> | ConnectedOptions<State> | BatchOptions<State>,
): Promise<Member<State>> {
  // `parseMemberOptions` requires `deliver` unless something replaces it.
  return await openPairMember(options as MemberOptions<State>)
}

export function openPairMember<State>(options: MemberOptions<State>): Promise<PairMember<State>> {
  return new PairMember(parseMemberOptions(options), (state) => state).open()
}

/** `read` shows the part of the state that `select` returns. A service hides its tables that way. */
export class PairMember<State, Shown = State> implements Member<Shown> {
  readonly #config: Config<State>
  readonly #select: (state: State) => Shown
  readonly #onClosing: (() => void) | undefined
  readonly #primaryWork = new PrimaryWork(systemClock, (error) => this.report(error))
  /** For a service. Unlike a listener, it leaves the warnings of unhandled faults on. */
  onFault: (() => void) | undefined
  readonly #emitter = new Emitter()
  readonly #host: Host<State>
  readonly #connector: OpenConnector | undefined
  readonly #switchovers: Switchovers
  /** Provides the signal of `app.prepare`. */
  readonly #prepareAbort = new AbortController()
  readonly #onAbort = () => void this.close()
  /** The role in the last `role` event. */
  #emittedRole: Role = 'starting'
  #onOpened: () => void = () => {}
  #isPrepared = false
  #closed: Promise<void> | undefined

  /** `onClosing` is called when `close` is, by whichever way. */
  constructor(config: HostConfig<State>, select: (state: State) => Shown, onClosing?: () => void) {
    config.signal?.throwIfAborted()
    this.#onClosing = onClosing
    this.#config = config
    this.#select = select
    const publish: OpenConnector['deliver'] = (outputs, context) =>
      this.#connector?.deliver(outputs, context) ?? Promise.reject(new ClosedError())
    const { hasOutput, takesBatches } = config.connector ?? {}
    const deliverBatch = hasOutput && takesBatches ? publish : config.deliverBatch
    const deliver: App<State>['deliver'] = (output, context) => publish([output], context)
    this.#host = new Host(
      { ...config, deliverBatch },
      (event) => this.#emit(event),
      hasOutput ? deliver : undefined,
    )
    const roleOf = () => (this.#host.isClosing ? undefined : this.role)
    const opened = new Promise<void>((resolve) => {
      this.#onOpened = resolve
    })
    this.#connector = config.connector?.create(connectorHostOf(config, this.#host, roleOf, opened))
    this.#switchovers = new Switchovers({
      request: (ms) => this.#host.handover.switchover(ms),
      cancel: () => this.#host.handover.cancel(),
      stepDownIfBlocked: () => this.#host.server.stepDownIfBlocked(),
      untilPeerIsPrimary: (signal) =>
        this.#waitFor(() => this.role === 'loading', signal).then(() => this.epoch),
      isArbiterUnavailable: () => this.#host.isArbiterUnavailable,
      refusal: () => this.#host.health.switchoverRefusal,
    })
  }

  /** A new primary shows its old role until its record is written and it accepts inputs. */
  get role(): Role {
    const { role } = this.#state()
    return role === 'primary' && !this.#host.server.isPrimary ? this.#emittedRole : role
  }

  get mode(): Mode | undefined {
    const state = this.#state()
    if (state.role !== 'primary' || this.role !== 'primary') return undefined
    if (state.mode !== 'paired') return 'solo'
    return state.link === state.mirror ? 'paired' : 'waiting'
  }

  get epoch(): number {
    const state = this.#state()
    return 'epoch' in state ? state.epoch : 0
  }

  get history(): string | undefined {
    const state = this.#state()
    return 'history' in state ? state.history : undefined
  }

  #state(): CoreState {
    return this.#host.state
  }

  /** The whole state and the last frame processed; undefined while the member is empty. */
  get current(): { readonly state: State; readonly frameNo: number } | undefined {
    return this.#host.server.current
  }

  /** For a service: its peer, the link on which it relays calls, and what its effects wait for. */
  get server(): Pick<
    Host<State>['server'],
    | 'agreement'
    | 'versions'
    | 'peerHello'
    | 'peer'
    | 'relayListener'
    | 'maySend'
    | 'storage'
    | 'hasDiverged'
  > {
    return this.#host.server
  }

  /** For a problem that the peer must know before the next switchover. */
  shareProblems(): void {
    this.#host.health.share()
  }

  /** See `ServiceMember.isOverdue`. */
  get isOverdue(): boolean {
    return this.#host.health.isOverdue
  }

  /** See `ServiceMember.peerNames`. */
  get peerNames(): ReadonlySet<string> | undefined {
    return this.#host.server.peerNames
  }

  /** Runs `first` before anything is opened. If either fails, the member is released. */
  async open(first?: () => Promise<void>): Promise<this> {
    const connector = this.#connector
    const connectFirst = async () => {
      await connector?.open()
      await first?.()
    }
    try {
      await this.#host.open(connector ? connectFirst : first)
    } catch (error) {
      await connector?.close()
      throw error
    }
    if (connector) systemClock.nextTurn(this.#onOpened)
    this.#config.signal?.addEventListener('abort', this.#onAbort, { once: true })
    return this
  }

  receive(data: Uint8Array, id?: InputId, options?: ReceiveOptions): Promise<Received> {
    return new Promise((resolve, reject) => {
      const error = this.#validateInput(data, id)
      if (error) return reject(error)
      const { source, seq } = id ?? { source: undefined, seq: 0 }
      const answer = { resolve, reject }
      this.#host.server.receive({ data, source, seq, answer, forward: options?.forward })
    })
  }

  /** See `ServiceMember.submit`. */
  submit(input: Input): void {
    const error = this.#validateInput(input.data, undefined)
    if (error) input.answer.reject(error)
    else this.#host.server.receive(input)
  }

  receiveBatch(
    inputs: readonly Uint8Array[],
    id?: InputId,
    options?: ReceiveOptions,
  ): Promise<ReceivedBatch> {
    return new Promise((resolve, reject) => {
      const error = this.#validateBatch(inputs, id)
      if (error) return reject(error)
      if (inputs.length === 0) return resolve({ epoch: this.epoch, duplicates: 0 })
      const answer = new BatchAnswer(inputs.length, resolve, reject)
      const { source, seq } = id ?? { source: undefined, seq: 0 }
      const forward = options?.forward
      this.#host.server.receiveAll(
        inputs.map((data, index) => ({ data, source, seq: id ? seq + index : 0, answer, forward })),
      )
    })
  }

  intake(options?: { readonly highWaterMark?: number }): Writable {
    return createIntake((data, id) => this.receive(data, id), options?.highWaterMark)
  }

  position(source: string): number | undefined {
    if (typeof source !== 'string') throw invalidValue('source', 'must be a string', source)
    const isCurrent = this.role === 'primary' || this.role === 'standby'
    return isCurrent ? this.#host.server.sources.position(source) : undefined
  }

  /** See `Host.movePeer`. */
  movePeer(host: string): void {
    this.#host.movePeer(host)
  }

  read<Result>(reader: (state: Shown, frameNo: number) => Result): Result | undefined {
    const { current } = this
    return current && reader(this.#select(current.state), current.frameNo)
  }

  whilePrimary(task: PrimaryTask): Disposable {
    if (typeof task !== 'function') throw invalidValue('task', 'must be a function', task)
    return this.#primaryWork.add(task)
  }

  until(milestone: Milestone, options?: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#waitFor(() => this.#isReached(milestone), options?.signal)
  }

  #waitFor(isReached: () => boolean, signal: AbortSignal | undefined): Promise<void> {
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
    const end = this.#host.announceBlock(checkNumber('atMost', atMost, 1, maxBlockMs, false))
    return { [Symbol.dispose]: end }
  }

  beatStatistics(since?: BeatStatistics): BeatStatistics {
    return this.#host.beatStatistics(since)
  }

  switchover(options?: SwitchoverOptions): Promise<SwitchoverResult> {
    if (this.role === 'stopped') return Promise.reject(new ClosedError())
    return this.#switchovers.request(options)
  }

  force(options: ForceOptions = {}): Promise<void> {
    const untilPrimaryAbove = (epoch: number, signal: AbortSignal) =>
      this.#waitFor(() => this.role === 'primary' && this.epoch > epoch, signal)
    return force({ host: this.#host, isObserver: this.#config.observe, untilPrimaryAbove }, options)
  }

  report(error: PairError): void {
    this.#host.fault(error)
  }

  close(): Promise<void> {
    const closed = this.#host.close(() => {
      this.#onClosing?.()
      this.#primaryWork.setPrimary(false)
      this.#connector?.onRole()
    })
    // Pending outputs are published while the host closes.
    this.#closed ??= closed.then(() => this.#connector?.close())
    return this.#closed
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
        return this.role === 'primary' || this.#state().peer?.presence.role === 'primary'
    }
  }

  #validateInput(data: Uint8Array, id: InputId | undefined): Error | undefined {
    if (this.#host.isClosing || this.#state().role === 'stopped') return new ClosedError()
    return this.#validateData(data) ?? validateId(id, 1)
  }

  #validateBatch(inputs: readonly Uint8Array[], id: InputId | undefined): Error | undefined {
    if (this.#host.isClosing || this.#state().role === 'stopped') return new ClosedError()
    if (!Array.isArray(inputs))
      return new InputError('ERR_HOTPAIR_INPUT', 'a batch must be an array of inputs')
    for (const data of inputs) {
      const error = this.#validateData(data)
      if (error) return error
    }
    return validateId(id, inputs.length)
  }

  #validateData(data: Uint8Array): Error | undefined {
    const { inputBytes } = this.#config.limits
    if (!(data instanceof Uint8Array)) {
      return new InputError('ERR_HOTPAIR_INPUT', 'an input must be a Uint8Array (a Buffer is one)')
    }
    if (isDetached(data)) {
      const message = "the input's buffer is detached because it was transferred"
      return new InputError('ERR_HOTPAIR_INPUT', message)
    }
    if (data.length > inputBytes) {
      const message = `an input of ${data.length} bytes exceeds limits.inputBytes = ${inputBytes}`
      return new InputError('ERR_HOTPAIR_INPUT_TOO_LARGE', message)
    }
    return undefined
  }

  #emit(event: UntimedEvent): void {
    if (event.type === 'role') this.#onRole(event.role)
    if (event.type === 'role' && (event.cause === 'disk-failed' || event.cause === 'broker-lost')) {
      this.#switchovers.onStepDown()
    }
    if (event.type === 'switchover') this.#switchovers.settle(event)
    if (event.type === 'fault') this.onFault?.()
    this.#emitter.emit({ ...event, at: systemClock.wall() })
  }

  #onRole(role: Role): void {
    this.#emittedRole = role
    this.#primaryWork.setPrimary(role === 'primary' && !this.#host.isClosing)
    if (role === 'loading' || role === 'primary') this.#prepare()
    const connector = this.#connector
    // A later turn, so that it does not lengthen a takeover.
    if (connector) systemClock.nextTurn(() => connector.onRole())
    if (role !== 'stopped') return
    void connector?.close()
    this.#prepareAbort.abort(new ClosedError())
    this.#switchovers.close()
    this.#config.signal?.removeEventListener('abort', this.#onAbort)
  }

  /** Calls `app.prepare` once, so that its connections are open before a takeover needs them. */
  #prepare(): void {
    const { app } = this.#config
    if (this.#isPrepared || app.prepare === undefined) return
    this.#isPrepared = true
    const failed = (cause: unknown) => {
      const message = `prepare() failed: ${reasonOf(cause)}`
      this.#host.fault(new PairError('ERR_HOTPAIR_DELIVER', message, { cause }))
    }
    try {
      const result: unknown = app.prepare({ signal: this.#prepareAbort.signal })
      if (isThenable(result)) result.then(undefined, failed)
    } catch (error) {
      failed(error)
    }
  }
}

/** `id` is that of the first of `count` inputs. */
function validateId(id: InputId | undefined, count: number): Error | undefined {
  if (id === undefined) return undefined
  const { source, seq } = id
  if (isSourceName(source) && Number.isSafeInteger(seq) && seq >= 0 && seq + count - 1 <= maxU48) {
    return undefined
  }
  const message =
    `source must be a well-formed string of 1 to ${maxSourceNameBytes} bytes, ` +
    'and seq a whole number from 0 to 2^48 - 1'
  return new InputError('ERR_HOTPAIR_INPUT', message)
}

function isSourceName(source: unknown): boolean {
  if (typeof source !== 'string' || source === '') return false
  // A lone surrogate would not survive UTF-8 on its way to the peer. The first test is cheaper.
  if (/[\ud800-\udfff]/.test(source) && /\p{Surrogate}/u.test(source)) return false
  return Buffer.byteLength(source) <= maxSourceNameBytes
}

/** A transferred buffer has length 0 like an empty one, but copying from it throws. */
function isDetached(data: Uint8Array): boolean {
  return data.length === 0 && attempt(() => data.buffer.slice(0, 0)) === undefined
}

/**
 * A Writable of `{ data, source, seq }` over `receive`. A write completes at once while fewer than
 * `highWaterMark` inputs are pending, and otherwise when one of them is accepted. The first
 * rejection destroys the stream with its error.
 */
export function createIntake(
  receive: (data: Uint8Array, id?: InputId) => Promise<Received>,
  highWaterMark: number = defaultHighWaterMark,
): Writable {
  let pending = 0
  let blockedWrite: (() => void) | undefined
  let finish: (() => void) | undefined
  const onAccepted = () => {
    pending -= 1
    // Clear it first: the callback may write the next input, which then blocks in its place.
    const resume = blockedWrite
    blockedWrite = undefined
    resume?.()
    if (pending === 0) finish?.()
  }
  return new Writable({
    objectMode: true,
    // Inputs beyond the window wait in the writer, not in the stream's buffer.
    highWaterMark: 1,
    write({ data, source, seq }: Partial<InputId> & { data: Uint8Array }, _encoding, done) {
      const hasId = source !== undefined || seq !== undefined
      // Pass an incomplete ID on, so that `receive` rejects it instead of ignoring it.
      const id = hasId ? ({ source, seq } as InputId) : undefined
      pending += 1
      receive(data, id).then(onAccepted, (error) => this.destroy(error))
      if (pending < highWaterMark) done()
      else blockedWrite = done
    },
    // The stream finishes once all of its inputs are accepted.
    final(done) {
      if (pending === 0) done()
      else finish = done
    },
  })
}
