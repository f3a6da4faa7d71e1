/**
 * A simulated pair for application tests: the production core and server run the application twice,
 * in one process and in virtual time. A run uses no sockets or real timers and depends only on its
 * seed, so a takeover takes a few real milliseconds.
 *
 * The application's `deliver`, `wasReceived` and `prepare` are never called, because they reach the
 * outside world. Simulated receivers record the outputs instead.
 */

import { AssertionError } from 'node:assert'
import type { PairError } from '../api/errors.js'
import type {
  App,
  Frame,
  InDoubtPolicy,
  Limits,
  Output,
  PlainApp,
  SharedApp,
} from '../api/options.js'
import { program, type WithProgram } from '../api/program.js'
import { statusIntervalMs } from '../calls/messages.js'
import { checkString, invalidValue } from '../config/check.js'
import { parseLimits } from '../config/index.js'
import { keepDatesPlain, prepareGlobals } from '../globals/fake-timers.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { areEqualByValue } from '../server/inspect/sliced-digest.js'
import {
  type Announcing,
  announcements,
  type SkipAware,
  skipFrame,
} from '../server/replica/application.js'
import { expectsEqualState } from '../server/verification/policy.js'
import { VirtualClock } from '../sim/clock.js'
import type { SimMember, SimOptions } from '../sim/member.js'
import { SimPair } from '../sim/pair.js'
import { referenceSnapshot } from '../sim/snapshot.js'
import { type MemberId, type Millis, millis, peerOf } from '../util/branded.js'
import { packMessage, streamSourcePrefix } from '../wire/broker-input.js'
import { type Delivered, Receivers, Sender } from './clients.js'

/** The time that a kernel takes to refuse connections to a dead process. */
const detectMs = 0.5

const ids: readonly MemberId[] = ['a', 'b']
/** Virtual milliseconds between two checks of a condition. */
const stepMs = 1
/** Long enough to recover from any fault: several windows and a state transfer. */
const defaultTimeoutMs = 10_000
/** A skip draws no random numbers, so it changes the rest of a seed's run. */
const maxUnskippedMs = 60_000

/** A member's role, or `down` if its process is not running. */
export type SimulatedRole = SimMember<unknown>['role'] | 'down'

/** The parts of an application that the simulation uses. A complete application is accepted. */
export type SimulatedApp<State> =
  Omit<PlainApp<State>, OutsideHooks> | Omit<SharedApp<State>, OutsideHooks>

type OutsideHooks = 'deliver' | 'wasReceived' | 'prepare'

/** Options of {@link simulatePair}. Durations are in virtual milliseconds. */
export interface SimulatedPairOptions<State> {
  /**
   * The application, or a factory that is called at each start of a member. Prefer the factory:
   * with a single object, anything kept outside the state is shared by both members and survives
   * restarts.
   */
  readonly app: SimulatedApp<State> | ((member: MemberId) => SimulatedApp<State>)
  /** The version of `app`. Default: `''`. */
  readonly appVersion?: string
  /** A safe integer that determines all delays and random IDs. Default: 1. */
  readonly seed?: number
  /** The mean one-way network delay. Above 0 and at most `windowMs / 4`. Default: 0.2. */
  readonly latencyMs?: number
  /** As in `openMember`. At least 1. Default: 20. */
  readonly heartbeatMs?: number
  /** As in `openMember`. At least 3 × `heartbeatMs`. Default: 5 × `heartbeatMs`. */
  readonly windowMs?: number
  /** As in `openMember`. Default: 500, or `windowMs` if that is larger. */
  readonly hangAfterMs?: number
  /** As in `openMember`. Default: 10,000. */
  readonly deliverTimeoutMs?: number
  /** This and the following options are as in `openMember`, with the same defaults. */
  readonly inFlight?: number
  readonly onLoss?: 'wait' | 'go'
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver?: 'retry' | 'switch'
  readonly onResultsDiffer?: 'wait' | 'continue'
  readonly reunion?: 'more-work' | 'halt'
  readonly inDoubt?: Readonly<Record<string, InDoubtPolicy>>
  readonly limits?: Partial<Limits>
}

/** One version of an application, for {@link SimulatedPair.install}. */
export interface Program<State> {
  readonly app: SimulatedPairOptions<State>['app']
  readonly appVersion: string
  /** Default: the pair's option. It has an effect only on a service. */
  readonly onResultsDiffer?: 'wait' | 'continue' | undefined
}

/** The simulator options that do not depend on the `SimulatedPair` instance. */
type Settings<State> = Omit<SimOptions<State>, 'app' | 'clock' | 'onFault' | 'onEvent'>

/**
 * Creates a simulated pair, starts both members and resolves once they are paired.
 *
 * @throws ConfigError `ERR_HOTPAIR_CONFIG` if an option is invalid.
 * @throws AssertionError if the members are not paired within 10,000 virtual ms.
 */
export async function simulatePair<State>(
  options: SimulatedPairOptions<State>,
): Promise<SimulatedPair<State>> {
  const pair = new SimulatedPair(options)
  for (const id of ids) pair.start(id)
  await pair.until(() => pair.isPaired, defaultTimeoutMs)
  return pair
}

/** Runs code of its own inside each simulated member, as a service does. */
export interface MemberHooks<State> {
  /** The virtual time of the first work that has no timer yet. */
  readonly dueAt: number
  /** Replaces these `limits` at the next start of `id`. */
  limitsOf(id: MemberId): { readonly timers: number; readonly channels: number }
  /** Replaces the program's application. */
  appOf(member: SimMember<State>): SimulatedApp<State>
  onEvent(member: SimMember<State>, event: UntimedEvent): void
  onClosing(id: MemberId): void
  onExit(id: MemberId): void
}

/**
 * Two members in virtual time, with methods to inject faults and inspect outputs. Time passes only
 * inside `advance`, `until` and `assertWhole`.
 */
export class PairSimulation<State> {
  /** The events of both members, with their virtual time. Faults are in `faults` instead. */
  readonly events: {
    readonly member: MemberId
    readonly atMs: number
    readonly event: UntimedEvent
  }[] = []
  /** The errors that the members have reported as `fault` events. */
  readonly faults: { readonly member: MemberId; readonly error: PairError }[] = []
  protected readonly clock: VirtualClock = new VirtualClock()
  readonly #pair: SimPair<State>
  protected readonly senders: Map<string, Sender> = new Map()
  readonly #receivers = new Receivers()
  /** The program that each member runs at its next start. */
  protected readonly programs: Record<MemberId, Program<State>>
  readonly #hooks: MemberHooks<State> | undefined

  constructor(options: SimulatedPairOptions<State>, hooks: MemberHooks<State> | undefined) {
    prepareGlobals()
    this.#hooks = hooks
    const { app, appVersion = '', latencyMs = 0.2 } = options
    this.programs = { a: { app, appVersion }, b: { app, appVersion } }
    this.#pair = new SimPair<State>({
      ...settingsOf(options),
      clock: this.clock,
      app: (member) => this.#appOf(member, millis(latencyMs)),
      appVersion: (id) => this.programs[id].appVersion,
      onResultsDiffer: (id) => this.programs[id].onResultsDiffer ?? options.onResultsDiffer,
      ...(hooks && { overrides: (id) => hooks.limitsOf(id) }),
      onFault: ({ id }, error) => this.faults.push({ member: id, error }),
      onEvent: (member, event) => {
        this.events.push({ member: member.id, atMs: this.nowMs, event })
        hooks?.onEvent(member, event)
      },
      onExit: (id) => hooks?.onExit(id),
    })
  }

  /** Virtual milliseconds since the pair was created. */
  get nowMs(): number {
    return this.clock.now()
  }

  /** The primary, if there is exactly one. */
  get primary(): MemberId | undefined {
    return this.#pair.primary?.id
  }

  /** True if one member is primary and its peer is an in-sync standby. */
  get isPaired(): boolean {
    return this.#pair.isPaired
  }

  /** The current role of `id`. */
  role(id: MemberId): SimulatedRole {
    return this.#pair.member(id)?.role ?? 'down'
  }

  /** The last frame that `id` has processed, or undefined if it has no state. */
  frameNo(id: MemberId): number | undefined {
    return this.#pair.member(id)?.server.current?.frameNo
  }

  /** The outputs received on `channel`, in order and without repeats. */
  outputs(channel = 'default'): readonly Delivered[] {
    return this.#receivers.stream(channel)
  }

  /** The outputs received on all channels in order of arrival, including repeats. */
  get delivered(): readonly Delivered[] {
    return this.#receivers.delivered
  }

  /** Makes deliveries on `channel` fail until {@link accept} is called. */
  refuse(channel = 'default'): void {
    this.#receivers.refuse(channel)
  }

  /** Lets deliveries on `channel` succeed again after {@link refuse}. */
  accept(channel = 'default'): void {
    this.#receivers.accept(channel)
  }

  /** Starts `id` as a new, empty process, unless it is running. Calls `app` if it is a factory. */
  start(id: MemberId): void {
    if (this.#pair.member(id) === undefined) this.#pair.start(id)
  }

  /** Kills `id`, as SIGKILL would. */
  kill(id: MemberId): void {
    this.#pair.kill(id)
  }

  /** Kills `id` if it is running, and starts it again at once. */
  restart(id: MemberId): void {
    this.kill(id)
    this.start(id)
  }

  /** Pauses `id` for `ms`, including its heartbeats, as SIGSTOP and SIGCONT would. */
  stop(id: MemberId, ms: number): void {
    this.#pair.stall(id, ms)
  }

  /** Blocks the event loop of `id` for `ms`. Its heartbeats continue. */
  hang(id: MemberId, ms: number): void {
    this.#pair.block(id, ms)
  }

  /** Starts a clean shutdown of `id`, as `member.close()` does. */
  close(id: MemberId): void {
    this.#pair.member(id)?.close(() => this.#hooks?.onClosing(id))
  }

  /**
   * Asks the primary to switch roles with the standby within `deadlineMs` (default 5,000). The
   * result appears in `events` as a `switchover` event.
   */
  switchover(deadlineMs = 5_000): void {
    this.#pair.primary?.switchover(deadlineMs)
  }

  /** Blocks all traffic from `from` to its peer, or in both directions if `from` is omitted. */
  cut(from?: MemberId): void {
    for (const id of from === undefined ? ids : [from]) this.#pair.cutFrom(id)
  }

  /** Ends all partitions made by {@link cut}. */
  heal(): void {
    for (const id of ids) if (this.#pair.net.isCutFrom(id)) this.#pair.heal(id)
  }

  /** Breaks the data connection, which the members then reopen. Heartbeats continue. */
  breakLink(): void {
    this.#pair.breakLink()
  }

  /** Runs the simulation for `ms` of virtual time. Above a minute, it skips the idle parts. */
  async advance(ms: number): Promise<void> {
    keepDatesPlain()
    const end = this.nowMs + ms
    while (this.nowMs < end) {
      if (!this.#isAllAccepted) await this.clock.run(Math.min(end, this.nowMs + stepMs))
      else if (ms <= maxUnskippedMs) await this.clock.run(end)
      else await this.#runAndSkip(end)
      this.sendInputs()
    }
  }

  /** Every periodic check runs before and after a skip, so that it notices what has become due. */
  async #runAndSkip(end: number): Promise<void> {
    const roundMs = millis(Math.max(1.1 * statusIntervalMs, 2 * this.#pair.options.windowMs))
    const progress = () => [this.events.length, this.frameNo('a'), this.frameNo('b')].join()
    const before = progress()
    await this.clock.run(Math.min(end, this.nowMs + roundMs))
    if (progress() === before && this.#isAllAccepted)
      this.#pair.skipIdleTime(Math.min(end, this.#hooks?.dueAt ?? end), roundMs)
  }

  /**
   * Runs the simulation until `condition` returns true, checking every virtual millisecond.
   *
   * @throws AssertionError if that takes longer than `withinMs` (default 10,000).
   */
  async until(condition: () => boolean, withinMs: number = defaultTimeoutMs): Promise<void> {
    const end = this.nowMs + withinMs
    while (!condition()) {
      if (this.nowMs >= end) {
        const message = `the condition was not met within ${withinMs} ms: ${this.describe()}`
        throw new AssertionError({ message, operator: 'until' })
      }
      await this.advance(stepMs)
    }
  }

  /**
   * Waits until the members are paired, every input is accepted and every output is delivered. Then
   * checks that members of the same version never diverged, and that no channel had a gap, two
   * different outputs under one number, or an unmarked repeat.
   *
   * @throws AssertionError if a check fails, or the wait exceeds `withinMs` (default 10,000).
   */
  async assertWhole(withinMs: number = defaultTimeoutMs): Promise<void> {
    await this.until(() => this.#isSettled, withinMs)
    const problems = [...this.#receivers.violations, ...this.#divergences()]
    if (problems.length === 0) return
    throw new AssertionError({ message: problems.join('; '), operator: 'assertWhole' })
  }

  /** A one-line summary of roles, outstanding work and faults, for assertion messages. */
  describe(): string {
    const members = ids.map((id) => `${id} is ${this.role(id)} at frame ${this.frameNo(id) ?? 0}`)
    const open = [...this.senders.values()].reduce(
      (sum, { unacceptedCount: openCount }) => sum + openCount,
      0,
    )
    const { pending = 0 } = this.#pair.primary?.server.counts ?? {}
    const faults = this.faults.map(({ member, error }) => `${member}: ${error.code}`)
    const rest = faults.length > 0 ? `, faults ${faults.join(', ')}` : ''
    const work = `${open} inputs not accepted, ${pending} outputs not sent`
    return `at ${this.nowMs} ms ${members.join(', ')}, ${work}${rest}`
  }

  /**
   * Finds evidence that `process` is not deterministic. A reported divergence is checked first,
   * because the standby has resynchronized since and the states are equal again.
   */
  #divergences(): readonly string[] {
    const help = 'node_modules/hotpair/docs/DETERMINISM.md lists deterministic alternatives'
    const reported = this.faults.find(({ error }) => error.code === 'ERR_HOTPAIR_DIVERGED')
    if (reported !== undefined)
      return [`${reported.member} reported: ${reported.error.message} ${help}`]
    if (this.#pair.members.some(({ server }) => !expectsEqualState(server.versions.policy.mode)))
      return []
    const [a, b] = ids.map((id) => this.#pair.member(id)?.server.stateData())
    if (areEqualByValue(a, b)) return []
    const where = `the states of a and b differ after frame ${this.frameNo('a')}`
    return [`${where}. Look for a clock, randomness or I/O in process(). ${help}`]
  }

  get #isSettled(): boolean {
    const { primary } = this.#pair
    if (primary === undefined || !this.isPaired) return false
    if (!this.#isAllAccepted) return false
    const { pending, frameNo } = primary.server.counts
    return pending === 0 && this.frameNo(peerOf(primary.id)) === frameNo
  }

  get #isAllAccepted(): boolean {
    return [...this.senders.values()].every(({ isDone }) => isDone)
  }

  protected wholeState(id: MemberId): State | undefined {
    return this.#pair.member(id)?.server.current?.state
  }

  /**
   * Sends a message as a connector would, so that its frame has a `topic`. Each is processed once.
   *
   * @throws ConfigError if `topic` is invalid.
   */
  publish(
    topic: string,
    data: Uint8Array | string,
    { isRetained = false, headers }: Pick<Frame, 'isRetained' | 'headers'> = {},
  ): void {
    checkString('topic', topic, 1, 10_000)
    const payload = typeof data === 'string' ? Buffer.from(data) : data
    const packed = packMessage(
      { topic, payload, isRetained },
      Number.POSITIVE_INFINITY,
      headers && { time: 0, headers },
    )
    if (packed) this.enqueue(packed, `${streamSourcePrefix}1/test`)
  }

  /** Returns the input's sequence number within `source`. */
  protected enqueue(data: Uint8Array, source: string): number {
    const sender = this.senders.get(source) ?? new Sender(source)
    this.senders.set(source, sender)
    const seq = sender.add(data)
    this.sendInputs()
    return seq
  }

  protected sendInputs(): void {
    for (const member of this.#pair.members) {
      for (const sender of this.senders.values()) sender.sendTo(member)
    }
  }

  /** The application for one start of `id`, connected to the simulated receivers. */
  #appOf(member: SimMember<State>, latency: Millis): App<State> {
    const { id } = member
    const { app } = this.programs[id]
    const trip = () => new Promise<void>((arrive) => this.clock.setTimer(latency, arrive))
    return {
      ...programOf(this.#hooks?.appOf(member) ?? (typeof app === 'function' ? app(id) : app)),
      deliver: async (output: Output) => {
        const copy = { ...output, data: Uint8Array.from(output.data) }
        await trip()
        if (!this.#receivers.take(copy, id))
          throw new Error('the simulated receiver refused the output')
        await trip()
      },
      wasReceived: async (output: Output) => {
        await trip()
        return this.#receivers.has(output)
      },
    }
  }
}

/** A simulated pair of an `app`, whose inputs come from {@link feed}. */
export class SimulatedPair<State> extends PairSimulation<State> {
  /** Creates a pair with both members down. {@link simulatePair} also starts them. */
  constructor(options: SimulatedPairOptions<State>) {
    super(options, undefined)
  }

  /** The live state of `id`, or undefined if it has none. Do not modify it. */
  state(id: MemberId): State | undefined {
    return this.wholeState(id)
  }

  /**
   * Sends an input to both members, and resends it until one accepts it. Returns its sequence
   * number within `source` (default `'test'`), starting at 1.
   */
  feed(data: Uint8Array | string, source = 'test'): number {
    return this.enqueue(
      typeof data === 'string' ? Buffer.from(data) : Uint8Array.from(data),
      source,
    )
  }

  /** Whether the pair has confirmed input `seq` of `source` to its sender. */
  isAccepted(seq: number, source = 'test'): boolean {
    return this.senders.get(source)?.isAccepted(seq) ?? false
  }

  /**
   * Sets the program that `id` runs from its next start, to test an upgrade (docs/UPGRADING.md).
   */
  install(id: MemberId, program: Program<State>): void {
    this.programs[id] = program
  }
}

/** Validates the options and applies the defaults: a fast pair on a lossless network. */
export function settingsOf<State>(
  options: Omit<SimulatedPairOptions<State>, 'app'>,
): Settings<State> {
  const { seed = 1, latencyMs = 0.2, heartbeatMs = 20 } = options
  const { windowMs = 5 * heartbeatMs } = options
  const { hangAfterMs = Math.max(500, windowMs), deliverTimeoutMs = 10_000 } = options
  if (!Number.isSafeInteger(seed)) throw invalidValue('seed', 'must be a whole number', seed)
  const isTooShort = !(heartbeatMs >= 1 && windowMs >= 3 * heartbeatMs)
  if (isTooShort) throw invalidValue('windowMs', 'must be at least 3 × heartbeatMs', windowMs)
  const isBadLatency = !(latencyMs > 0 && latencyMs * 4 <= windowMs)
  if (isBadLatency)
    throw invalidValue('latencyMs', 'must be above 0 and at most a quarter of windowMs', latencyMs)
  const random = seededRandom(seed)
  const delay = () => millis(latencyMs * (0.5 + random()))
  const drift = { rate: 1, wallOffsetMs: 0 }
  return {
    random,
    limits: parseLimits(options.limits),
    snapshot: referenceSnapshot,
    heartbeatMs,
    windowMs,
    hangAfterMs,
    ackTimeoutMs: Math.max(500, windowMs),
    deliverTimeoutMs,
    inFlight: options.inFlight ?? 64,
    onLoss: options.onLoss ?? 'wait',
    onSuspect: options.onSuspect ?? 'retry',
    onStuckDeliver: options.onStuckDeliver ?? 'retry',
    // One slice covers any state, and slices compare by value.
    digestSliceWork: 2 ** 30,
    reunion: options.reunion ?? 'more-work',
    inDoubt: options.inDoubt ?? {},
    linkDelay: delay,
    heartbeatDelay: delay,
    heartbeatLoss: 0,
    heartbeatDuplicates: 0,
    maxHeartbeatsLostInRow: 0,
    drift: { a: drift, b: drift },
    pieceMs: 0,
    highWaterPieces: 64,
    detectMs,
  }
}

/** Validates `app` and keeps only the functions that the simulation calls. */
function programOf<State>(
  app: SimulatedApp<State> & SkipAware<State> & Announcing<State> & WithProgram,
): SimulatedApp<State> {
  // A JavaScript caller can easily pass a factory that returns nothing.
  const hasState = typeof app?.init === 'function' || app?.state !== undefined
  if (!hasState || typeof app.process !== 'function') {
    throw invalidValue('app', 'must be, or return, an object with init (or state) and process', app)
  }
  const { state, init, replicateGlobals = false } = app
  const internal = {
    [skipFrame]: app[skipFrame],
    [announcements]: app[announcements],
    [program]: app[program],
  }
  const common = { process: app.process.bind(app), replicateGlobals, ...internal }
  if (state === undefined) {
    const { migrate, snapshot, restore } = app
    const isConverted = typeof snapshot === 'function' && typeof restore === 'function'
    return {
      ...common,
      init: () => app.init(),
      ...(migrate && { migrate: migrate.bind(app) }),
      ...(isConverted && { snapshot: snapshot.bind(app), restore: restore.bind(app) }),
    }
  }
  return { ...common, state, ...(init && { init: (initial: State) => init.call(app, initial) }) }
}

/** A seeded generator of numbers in [0, 1) (mulberry32). */
export function seededRandom(seed: number): () => number {
  let state = Math.imul(seed, 0x9e37_79b1)
  return () => {
    state = (state + 0x6d2b_79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
