/**
 * A pair for a user's own tests: the shipped rules and server, twice, around the user's
 * application, in one process and in virtual time. A takeover takes some real milliseconds, a run
 * is a function of its seed, and nothing of it waits, listens or reads a clock.
 *
 * The application's `deliver`, `wasReceived` and `prepare` are not called: they are the way to the
 * real world. Receivers of the simulation stand in their place and keep what came.
 */

import { AssertionError } from 'node:assert'
import type { PairError } from '../api/errors.js'
import type { App, InDoubtPolicy, Limits, Output, PlainApp, SharedApp } from '../api/options.js'
import { wrong } from '../config/check.js'
import { limitsOf } from '../config/index.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { digestOf } from '../server/replica/digest.js'
import { VirtualClock } from '../sim/clock.js'
import type { SimMember, SimOptions } from '../sim/member.js'
import { SimPair } from '../sim/pair.js'
import { referenceSnapshot } from '../sim/snapshot.js'
import { type MemberId, type Millis, millis, peerOf } from '../util/branded.js'
import { type Delivered, Receivers, Sender } from './clients.js'

/** `down`: there is no such process. */
export type SimulatedRole = SimMember<unknown>['role'] | 'down'

const ids: readonly MemberId[] = ['a', 'b']
/** From one look at the pair to the next, in virtual ms. */
const stepMs = 1
/** For the pair to be whole again after anything: some windows and a load. */
const usualPatienceMs = 10_000

/** Starts both members, and resolves when they are paired. */
export async function simulatePair<State>(
  options: SimulatedPairOptions<State>,
): Promise<SimulatedPair<State>> {
  const pair = new SimulatedPair(options)
  for (const id of ids) pair.start(id)
  await pair.until(() => pair.isPaired, usualPatienceMs)
  return pair
}

export class SimulatedPair<State> {
  /** What the pair has told: `fault` events stand in `faults`. */
  readonly events: {
    readonly member: MemberId
    readonly atMs: number
    readonly event: UntimedEvent
  }[] = []
  readonly faults: { readonly member: MemberId; readonly error: PairError }[] = []
  readonly #clock = new VirtualClock()
  readonly #pair: SimPair<State>
  readonly #senders = new Map<string, Sender>()
  readonly #receivers = new Receivers()
  /** What each runs from its next start on. */
  readonly #programs: Record<MemberId, Program<State>>

  /** With no member started: see `simulatePair`. */
  constructor(options: SimulatedPairOptions<State>) {
    const { app, appVersion = '', latencyMs = 0.2 } = options
    this.#programs = { a: { app, appVersion }, b: { app, appVersion } }
    this.#pair = new SimPair<State>({
      ...settingsOf(options),
      clock: this.#clock,
      app: ({ id }) => this.#appOf(id, millis(latencyMs)),
      appVersion: (id) => this.#programs[id].appVersion,
      onFault: ({ id }, error) => this.faults.push({ member: id, error }),
      onEvent: ({ id }, event) => this.events.push({ member: id, atMs: this.nowMs, event }),
    })
  }

  /** Virtual time since the beginning, in ms. */
  get nowMs(): number {
    return this.#clock.now()
  }

  /** Who rules, if exactly one does. */
  get primary(): MemberId | undefined {
    return this.#pair.primary?.id
  }

  /** One rules and the other is in sync. */
  get isPaired(): boolean {
    return this.#pair.isPaired
  }

  role(id: MemberId): SimulatedRole {
    return this.#pair.member(id)?.role ?? 'down'
  }

  /** The state of `id`, to look at; undefined while it has none. */
  state(id: MemberId): State | undefined {
    return this.#pair.member(id)?.server.held?.state
  }

  /** The last frame that `id` has processed. */
  frameNo(id: MemberId): number | undefined {
    return this.#pair.member(id)?.server.held?.frameNo
  }

  /** One input from outside, to both members, until one has accepted it. Its number in `source`. */
  feed(data: Uint8Array | string, source = 'test'): number {
    const bytes = typeof data === 'string' ? Buffer.from(data) : Uint8Array.from(data)
    let sender = this.#senders.get(source)
    if (sender === undefined) {
      sender = new Sender(source)
      this.#senders.set(source, sender)
    }
    const seq = sender.add(bytes)
    this.#pour()
    return seq
  }

  /** Whether the sender was told that this input is kept. */
  isAccepted(seq: number, source = 'test'): boolean {
    return this.#senders.get(source)?.isAccepted(seq) ?? false
  }

  /** What the receiver of `channel` has, each output once. */
  outputs(channel = 'default'): readonly Delivered[] {
    return this.#receivers.stream(channel)
  }

  /** All that has arrived at any receiver, what was sent again too. */
  get delivered(): readonly Delivered[] {
    return this.#receivers.delivered
  }

  /** The receiver of `channel` refuses what comes, until it accepts again. */
  refuse(channel = 'default'): void {
    this.#receivers.refuse(channel)
  }

  accept(channel = 'default'): void {
    this.#receivers.accept(channel)
  }

  /** What `id` runs from its next start on: for an upgrade (docs/UPGRADING.md). */
  install(id: MemberId, program: Program<State>): void {
    this.#programs[id] = program
  }

  /** Without a state, as a new process: where `app` makes the application, it makes one. */
  start(id: MemberId): void {
    if (this.#pair.member(id) === undefined) this.#pair.start(id)
  }

  /** kill -9. */
  kill(id: MemberId): void {
    this.#pair.kill(id)
  }

  /** Killed, if it lives, and started at once. */
  restart(id: MemberId): void {
    this.kill(id)
    this.start(id)
  }

  /** SIGSTOP, and SIGCONT after `ms`. */
  stop(id: MemberId, ms: number): void {
    this.#pair.stall(id, ms)
  }

  /** Its event loop stands still for `ms`; its beats go on. */
  hang(id: MemberId, ms: number): void {
    this.#pair.block(id, ms)
  }

  /** `member.close()`. */
  close(id: MemberId): void {
    this.#pair.member(id)?.close()
  }

  /** The primary is asked to give its rule to the other; how that ends comes as an event. */
  switchover(deadlineMs = 5_000): void {
    this.#pair.primary?.switchover(deadlineMs)
  }

  /** Nothing gets from this member to the other; without one: either way. */
  cut(from?: MemberId): void {
    for (const id of from === undefined ? ids : [from]) this.#pair.cutFrom(id)
  }

  heal(): void {
    for (const id of ids) if (this.#pair.net.isCutFrom(id)) this.#pair.heal(id)
  }

  /** The data connection breaks and is made anew; beats go on. */
  breakLink(): void {
    this.#pair.breakLink()
  }

  /** Time passes; what is to happen meanwhile happens. */
  async advance(ms: number): Promise<void> {
    const end = this.nowMs + ms
    while (this.nowMs < end) {
      // In one go where no sender waits for an answer: beats alone are cheap.
      const next = this.#isAllAccepted ? end : Math.min(end, this.nowMs + stepMs)
      await this.#clock.run(next)
      this.#pour()
    }
  }

  /** Time passes until `holds` does. Rejects when it does not within so much virtual time. */
  async until(holds: () => boolean, withinMs: number = usualPatienceMs): Promise<void> {
    const end = this.nowMs + withinMs
    while (!holds()) {
      if (this.nowMs >= end) {
        const message = `it did not come within ${withinMs} ms: ${this.describe()}`
        throw new AssertionError({ message, operator: 'until' })
      }
      await this.advance(stepMs)
    }
  }

  /**
   * All is well again, within so much virtual time: both members live and are in sync, every input
   * is accepted and every output sent, the members of one version have never diverged, and each
   * channel came without a gap, without a number that had other bytes, and without a repeat that
   * was not marked. Rejects with the reason.
   */
  async assertWhole(withinMs: number = usualPatienceMs): Promise<void> {
    await this.until(() => this.#isAtRest, withinMs)
    const found = [...this.#receivers.violations, ...this.#divergences()]
    if (found.length === 0) return
    throw new AssertionError({ message: found.join('; '), operator: 'assertWhole' })
  }

  /** What there is, in a line. */
  describe(): string {
    const members = ids.map((id) => `${id} is ${this.role(id)} at frame ${this.frameNo(id) ?? 0}`)
    const open = [...this.#senders.values()].reduce((sum, { openCount }) => sum + openCount, 0)
    const { pending = 0 } = this.#pair.primary?.server.counts ?? {}
    const faults = this.faults.map(({ member, error }) => `${member}: ${error.code}`)
    const rest = faults.length > 0 ? `, faults ${faults.join(', ')}` : ''
    const work = `${open} inputs not accepted, ${pending} outputs not sent`
    return `at ${this.nowMs} ms ${members.join(', ')}, ${work}${rest}`
  }

  /**
   * Where `process` made different things of the same inputs. What the members have told comes
   * first: the standby has loaded since, and the states are equal again.
   */
  #divergences(): readonly string[] {
    const help = 'node_modules/hotpair/docs/DETERMINISM.md says what to use instead'
    const told = this.faults.find(({ error }) => error.code === 'ERR_HOTPAIR_DIVERGED')
    if (told !== undefined) return [`${told.member} told: ${told.error.message} ${help}`]
    const versions = this.#pair.members.map(({ hello }) => hello.settings['appVersion'])
    if (new Set(versions).size > 1) return []
    const [a, b] = ids.map((id) => digestOf(this.state(id)))
    if (a === b) return []
    const where = `the states of a and b differ after frame ${this.frameNo('a')}`
    return [`${where}. Look for a clock, randomness or I/O in process(). ${help}`]
  }

  get #isAtRest(): boolean {
    const { primary } = this.#pair
    if (primary === undefined || !this.isPaired) return false
    if (!this.#isAllAccepted) return false
    const { pending, frameNo } = primary.server.counts
    return pending === 0 && this.frameNo(peerOf(primary.id)) === frameNo
  }

  get #isAllAccepted(): boolean {
    return [...this.#senders.values()].every(({ isDone }) => isDone)
  }

  #pour(): void {
    for (const member of this.#pair.members) {
      for (const sender of this.#senders.values()) sender.pour(member)
    }
  }

  /** The user's program, made for this start, and receivers of the simulation. */
  #appOf(id: MemberId, latency: Millis): App<State> {
    const { app } = this.#programs[id]
    const trip = () => new Promise<void>((arrive) => this.#clock.setTimer(latency, arrive))
    return {
      ...programOf(typeof app === 'function' ? app(id) : app),
      deliver: async (output: Output) => {
        const copy = { ...output, data: Uint8Array.from(output.data) }
        await trip()
        if (!this.#receivers.take(copy, id)) throw new Error('the receiver refuses it')
        await trip()
      },
      wasReceived: async (output: Output) => {
        await trip()
        return this.#receivers.has(output)
      },
    }
  }
}

/* MERGED simulated-options.ts:
 * What a user's test says of its simulated pair. Types only.
 */

/** What is used of an application: all of it may be handed in. */
export type SimulatedApp<State> =
  | Pick<PlainApp<State>, 'state' | 'init' | 'process' | 'migrate'>
  | Pick<SharedApp<State>, 'state' | 'init' | 'process'>

export interface SimulatedPairOptions<State> {
  /**
   * Makes the application at each start of a member, as a new process does. Or one for all starts
   * of both: then what it keeps outside of the state is shared, and outlives its process.
   */
  readonly app: SimulatedApp<State> | ((member: MemberId) => SimulatedApp<State>)
  /** Of that application. Default `''`. */
  readonly appVersion?: string
  /** Another one is another run: delays and identities. A whole number; default 1. */
  readonly seed?: number
  /** One way from member to member, on average, in ms. Default 0.2. */
  readonly latencyMs?: number
  /** As in `openMember`; the defaults are those for a fast pair: 20, 100, 500 and 10,000 ms. */
  readonly heartbeatMs?: number
  readonly windowMs?: number
  readonly hangAfterMs?: number
  readonly deliverTimeoutMs?: number
  /** As in `openMember`, with the same defaults. */
  readonly inFlight?: number
  readonly onLoss?: 'wait' | 'go'
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver?: 'retry' | 'switch'
  readonly reunion?: 'more-work' | 'halt'
  readonly inDoubt?: Readonly<Record<string, InDoubtPolicy>>
  readonly limits?: Partial<Limits>
}

/** A version of an application. */
export interface Program<State> {
  readonly app: SimulatedPairOptions<State>['app']
  readonly appVersion: string
}

/* MERGED simulated-settings.ts:
 * What a simulated pair of a user's test is like: the options with their defaults, as the simulator
 * takes them. A fast pair on a quiet network; faults are what the test does to it.
 */

/** Takes the application, the clock and whom to tell from elsewhere. */
type Settings<State> = Omit<SimOptions<State>, 'app' | 'clock' | 'onFault' | 'onEvent'>

/** From the end of a process, seen from the other side, to the verdict: what a kernel takes. */
const detectMs = 0.5

export function settingsOf<State>(options: SimulatedPairOptions<State>): Settings<State> {
  const { seed = 1, latencyMs = 0.2, heartbeatMs = 20 } = options
  const { windowMs = 5 * heartbeatMs } = options
  const { hangAfterMs = Math.max(500, windowMs), deliverTimeoutMs = 10_000 } = options
  if (!Number.isSafeInteger(seed)) throw wrong('seed', 'must be a whole number', seed)
  const isTooShort = !(heartbeatMs >= 1 && windowMs >= 3 * heartbeatMs)
  if (isTooShort) throw wrong('windowMs', 'must be at least 3 × heartbeatMs', windowMs)
  const isFar = !(latencyMs > 0 && latencyMs * 4 <= windowMs)
  if (isFar)
    throw wrong('latencyMs', 'must be above 0 and at most a quarter of windowMs', latencyMs)
  const random = generator(seed)
  const delay = () => millis(latencyMs * (0.5 + random()))
  const drift = { rate: 1, wallOffsetMs: 0 }
  return {
    random,
    limits: limitsOf(options.limits),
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
    reunion: options.reunion ?? 'more-work',
    inDoubt: options.inDoubt ?? {},
    linkDelay: delay,
    beatDelay: delay,
    beatLoss: 0,
    beatDuplicates: 0,
    mostBeatsLostInRow: 0,
    drift: { a: drift, b: drift },
    pieceMs: 0,
    highWaterPieces: 64,
    detectMs,
  }
}

/** What is used of the application, apart from the rest of it. */
export function programOf<State>(
  app: SimulatedApp<State>,
):
  | Pick<PlainApp<State>, 'init' | 'process' | 'migrate'>
  | Pick<SharedApp<State>, 'state' | 'init' | 'process'> {
  // As from JavaScript, where an arrow function that returns nothing is quickly written.
  const isMade = typeof app?.init === 'function' || app?.state !== undefined
  if (!isMade || typeof app.process !== 'function') {
    throw wrong('app', 'must be, or return, an object with init (or state) and process', app)
  }
  const { state, init } = app
  const process: SimulatedApp<State>['process'] = (...given) => app.process(...given)
  if (state === undefined) {
    const { migrate } = app
    return {
      ...{ init: () => app.init(), process },
      ...(migrate && { migrate: (state, from) => migrate.call(app, state, from) }),
    }
  }
  return { state, process, ...(init && { init: (made: State) => init.call(app, made) }) }
}

/** The same numbers for the same seed, 0 ≤ number < 1 (mulberry32). */
function generator(seed: number): () => number {
  let state = Math.imul(seed, 0x9e37_79b1)
  return () => {
    state = (state + 0x6d2b_79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
