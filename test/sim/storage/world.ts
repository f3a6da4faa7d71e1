/**
 * A simulated pair with `storage`, its application, sources and receiver. Seeds (`trial.ts`) and
 * scenario tests drive it.
 *
 * The state is a hash chain over all frames. `Judge` remembers every link that any member has
 * computed, so it can list the inputs in a state without trusting that member.
 */

import { InputError, type PairError } from '#lib/api/errors.js'
import type { App, Frame, Output, ProcessContext } from '#lib/api/options.js'
import { parseLimits } from '#lib/config/index.js'
import { createReceiver } from '#lib/receiver/index.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { SimDisk } from '#lib/sim/disk.js'
import type { SimMember, SimOptions, SimWraps } from '#lib/sim/member.js'
import { SimPair } from '#lib/sim/pair.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { SimStorageDisk } from '#lib/sim/storage-disk.js'
import { sharedState } from '#lib/state/shared-state.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { SimArbiter } from '../arbiter.js'
import { streamOf } from '../swarm/random.js'
import { Judge, type State } from './judge.js'

export interface Settings {
  readonly seed: number
  readonly sync: 'interval' | 'always'
  readonly kind: 'plain' | 'shared' | 'converted'
  readonly hasArbiter: boolean
  readonly hasFolder: boolean
  readonly diskMs: number
  readonly compactBytes: number
  readonly maxQueuedBytes: number
  /** Between two inputs of a source. */
  readonly paceMs: number
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onLoss: 'wait' | 'go'
}

const calm: Settings = {
  seed: 1,
  sync: 'interval',
  kind: 'plain',
  hasArbiter: false,
  hasFolder: false,
  diskMs: 0.3,
  compactBytes: 1_048_576,
  maxQueuedBytes: 1_048_576,
  paceMs: 10,
  onSuspect: 'retry',
  onLoss: 'wait',
}

export const ids = ['a', 'b'] as const
/** Inputs that a source sends beyond the last one that is accepted. */
const ahead = 30
const numbers = { count: 0, hash: 0, now: 0, timersSet: 0, timersFired: 0 }
const layout = sharedState({
  count: 'u32',
  hash: 'u32',
  now: 'f64',
  timersSet: 'u32',
  timersFired: 'u32',
})

export class World {
  readonly settings: Settings
  readonly clock = new VirtualClock()
  readonly judge: Judge
  readonly pair: SimPair<State>
  readonly disks: Readonly<Record<MemberId, SimStorageDisk>>
  readonly recordDisks: Readonly<Record<MemberId, SimDisk>>
  readonly arbiter: SimArbiter | undefined
  readonly faults: { readonly id: MemberId; readonly error: PairError }[] = []
  readonly trail: string[] = []
  /** Read whenever a member starts. */
  readonly versions = { a: '', b: '' }
  readonly hasStorage = { a: true, b: true }
  /** Lets a test change the application of a starting member. */
  changeApp: (app: App<State>, member: SimMember<State>) => App<State> = (app) => app
  /** Snapshots that primaries have sent. */
  snapshotsSent = 0
  takeovers = 0
  isFeeding = true
  isReceiverDown = false
  #epoch = 0
  readonly #random: () => number
  readonly #receiver = createReceiver()
  readonly #sources = [0, 1].map((index) => new Source(this, index))

  constructor(given: Partial<Settings> = {}, wraps: SimWraps<State> = {}) {
    const settings = { ...calm, ...given }
    const { clock } = this
    this.settings = settings
    this.#random = streamOf(settings.seed, 'world')
    const around = (ms: number) => () => millis(ms * (0.5 + this.#random()))
    const disk = () => new SimStorageDisk(around(settings.diskMs), this.#random)
    const recordDisk = () => new SimDisk(around(settings.diskMs))
    this.judge = new Judge(clock, settings)
    this.disks = { a: disk(), b: disk() }
    this.recordDisks = { a: recordDisk(), b: recordDisk() }
    this.arbiter = settings.hasArbiter
      ? new SimArbiter({ clock, delay: around(0.3), timeoutMs: 500, pushesChanges: true })
      : undefined
    this.pair = new SimPair({ ...this.#pairOptions(around(0.2)), ...this.#callbacks(), wraps })
    this.#feed()
  }

  /** The members are paired, and everything is accepted, fired and delivered. */
  get isSettled(): boolean {
    const { isPaired, primary, members } = this.pair
    const state = primary?.server.current?.state
    if (!isPaired || state === undefined || state.timersFired < state.timersSet) return false
    const isDelivered = members.every(
      ({ server }) => server.counts.unsent + server.counts.lag === 0,
    )
    return isDelivered && this.#sources.every((source) => source.isDone)
  }

  note(text: string): void {
    this.trail.push(`${this.clock.now().toFixed(3)} ${text}`)
  }

  run(ms: number): Promise<void> {
    return this.clock.run(this.clock.now() + ms)
  }

  /** Resolves with whether `holds` became true in time. */
  async until(holds: () => boolean, withinMs = 15_000): Promise<boolean> {
    const deadline = this.clock.now() + withinMs
    while (!holds() && this.clock.now() < deadline) await this.run(10)
    return holds()
  }

  start(...which: MemberId[]): void {
    for (const id of which.filter((each) => this.pair.member(each) === undefined)) {
      this.note(`start ${id}`)
      this.pair.start(id)
    }
  }

  kill(id: MemberId): void {
    this.note(`kill ${id}`)
    if (this.pair.member(id)) this.judge.onCrash()
    this.pair.kill(id)
  }

  cutPower(id: MemberId): void {
    this.kill(id)
    this.note(`cut the power of ${id}`)
    this.disks[id].cutPower()
    this.recordDisks[id].cutPower()
  }

  /** Resolves once the processes have exited. */
  async close(...which: MemberId[]): Promise<void> {
    this.note(`close ${which}`)
    for (const id of which) {
      const member = this.pair.member(id)
      if (member?.isBegun) member.act(() => member.close())
      else this.pair.kill(id)
    }
    await this.until(() => which.every((id) => this.pair.member(id) === undefined), 60_000)
  }

  force(id: MemberId): void {
    this.note(`force ${id}`)
    const member = this.pair.member(id)
    member?.act(() => member.runtime.post({ type: 'force-asked' }))
  }

  /** Stops the sources, waits until the pair has settled, and judges the result. */
  async finish(): Promise<void> {
    this.isFeeding = false
    const isSettled = await this.until(() => this.isSettled, 60_000)
    const states = this.pair.members.flatMap(({ server }) => server.current?.state ?? [])
    if (isSettled) return this.judge.atEnd(states)
    this.judge.report('S6', `the pair has not settled: ${this.describe()}`)
  }

  describe(): string {
    const members = this.pair.members.map(({ id, state, server }) => {
      return { id, state, storage: server.storage?.status, causes: server.causes, ...server.counts }
    })
    return JSON.stringify(members, (_, value) => (typeof value === 'bigint' ? `${value}` : value))
  }

  #feed(): void {
    this.clock.setTimer(millis(this.settings.paceMs * 2 * this.#random()), () => {
      for (const source of this.#sources) source.feed()
      this.#feed()
    })
  }

  #app(member: SimMember<State>): App<State> {
    const common = {
      process: (state: State, frame: Frame, ctx: ProcessContext) =>
        this.#process(state, frame, ctx),
      deliver: (output: Output) => this.#deliver(output, member),
    }
    const init = () => ({ ...numbers })
    const converted = {
      snapshot: (state: State) => JSON.stringify(state),
      restore: (data: unknown) => JSON.parse(String(data)),
    }
    const { kind } = this.settings
    if (kind === 'shared') return { ...common, state: layout }
    return { ...common, init, ...(kind === 'converted' && converted) }
  }

  #process(state: State, frame: Frame, ctx: ProcessContext): void {
    const before = { count: state.count, hash: state.hash }
    const input = frame.timer === undefined ? `${frame.source} ${frame.seq}` : undefined
    if (ctx.now < state.now) this.judge.report('S5', 'pair time went back')
    if (ctx.now > this.clock.wall() + 3_000) this.judge.report('S5', 'pair time jumped ahead')
    state.count += 1
    state.now = ctx.now
    state.hash = (Math.imul(state.hash, 31) + ctx.random() * 2 ** 32 + (frame.seq ?? 0)) >>> 0
    state.hash = (state.hash + Number(frame.source?.at(-1) ?? 7) * 1_000_003 + ctx.now) >>> 0
    if (frame.timer !== undefined) state.timersFired += 1
    else if (state.count % 16 === 0) {
      state.timersSet += 1
      ctx.setTimer(`timer ${state.count}`, state.hash % 400)
    }
    ctx.send(Buffer.from(this.judge.processed(before, state, input)), {
      channel: `channel ${state.count % 2}`,
    })
  }

  #deliver(output: Output, member: SimMember<State>): Promise<void> {
    const after = (run: () => void) => this.clock.setTimer(millis(0.3), run)
    this.judge.began(output)
    return new Promise((resolve, reject) => {
      after(() => {
        const verdict = this.isReceiverDown ? 'down' : this.#receiver.take(output).type
        if (verdict === 'new') this.judge.received(output)
        const isTaken = verdict === 'new' || verdict === 'known'
        after(() => member.act(() => (isTaken ? resolve() : reject(new Error(verdict)))))
      })
    })
  }

  #pairOptions(delay: () => ReturnType<typeof millis>): SimOptions<State> {
    const { settings, arbiter } = this
    const { sync, compactBytes, maxQueuedBytes, onSuspect, onLoss } = settings
    const sizes = { compactBytes, maxQueuedBytes, segmentBytes: compactBytes / 4 }
    const drift = () => ({ rate: 1, wallOffsetMs: (this.#random() - 0.5) * 4_000 })
    return {
      clock: this.clock,
      random: streamOf(settings.seed, 'pair'),
      app: (member) => this.changeApp(this.#app(member), member),
      appVersion: (id) => this.versions[id],
      storage: (id) => (this.hasStorage[id] ? { disk: this.disks[id], sync, ...sizes } : undefined),
      limits: parseLimits({ outboxBytes: 2_097_152 }),
      snapshot: {
        stage: referenceSnapshot.stage,
        cut: (...args) => {
          this.snapshotsSent += 1
          return referenceSnapshot.cut(...args)
        },
      },
      heartbeatMs: 20,
      windowMs: 100,
      hangAfterMs: 500,
      ackTimeoutMs: 200,
      deliverTimeoutMs: 10_000,
      inFlight: 8,
      onLoss,
      onSuspect,
      onStuckDeliver: 'retry',
      reunion: 'more-work',
      inDoubt: {},
      linkDelay: delay,
      heartbeatDelay: delay,
      heartbeatLoss: 0,
      heartbeatDuplicates: 0,
      maxHeartbeatsLostInRow: 0,
      drift: { a: drift(), b: drift() },
      pieceMs: 0.01,
      highWaterPieces: 16,
      detectMs: 0.5,
      ...(settings.hasFolder && { disks: this.recordDisks }),
      ...(arbiter && { arbiter: (id: MemberId) => arbiter.client(id) }),
    }
  }

  #callbacks(): Pick<SimOptions<State>, 'onFault' | 'onEvent' | 'onTakeover'> {
    return {
      onFault: ({ id }, error) => {
        if (error.code !== 'ERR_HOTPAIR_DELIVER') this.note(`${id} ${error.code} ${error.message}`)
        this.faults.push({ id, error })
        if (error.code === 'ERR_HOTPAIR_STORAGE_LOSS') this.judge.isLossReported = true
      },
      onTakeover: () => {
        this.takeovers += 1
      },
      onEvent: (member, event) => {
        if (event.type === 'mode') this.note(`${member.id} is ${event.mode}`)
        if (event.type !== 'role') return
        const { current } = member.server
        const where = `${event.history?.slice(0, 4)} ${event.epoch} at ${current?.state.count}`
        this.note(`${member.id} is ${event.role} (${event.cause}) in ${where}`)
        if (event.role !== 'primary' || current === undefined) return
        // A hand-over can reach a stalled member after its sender has taken the role back. That
        // primary is paired, so it commits nothing before it learns of the later epoch.
        if (event.cause === 'switchover' && event.epoch < this.#epoch) return
        this.#epoch = event.epoch
        this.judge.becamePrimary(current.state, String(event.history))
        for (const source of this.#sources) source.rewind()
      },
    }
  }
}

/** Source 0 feeds both members, and source 1 only the standby if there is one. */
class Source {
  readonly #world: World
  readonly #index: number
  readonly #name: string
  readonly #next = new WeakMap<SimMember<State>, number>()
  #produced = 0
  #accepted = 0

  constructor(world: World, index: number) {
    this.#world = world
    this.#index = index
    this.#name = `source ${index}`
  }

  get isDone(): boolean {
    return this.#accepted === this.#produced
  }

  /** Sends again what the judge has found to be lost. */
  rewind(): void {
    this.#accepted = 0
    this.#advance()
    for (const member of this.#world.pair.members) this.#next.delete(member)
  }

  feed(): void {
    const { members } = this.#world.pair
    if (this.#world.isFeeding && this.#produced < this.#accepted + ahead) this.#produced += 1
    const standby = members.filter(({ role }) => role === 'standby')
    // A new source may start with any number, so the first input goes alone.
    const last = Math.min(this.#produced, this.#accepted === 0 ? 1 : this.#accepted + ahead)
    for (const member of this.#index === 1 && standby.length > 0 ? standby : members) {
      const first = Math.max(this.#accepted + 1, this.#next.get(member) ?? 0)
      this.#next.set(member, last + 1)
      for (let seq = first; seq <= last; seq += 1) this.#send(member, seq)
    }
  }

  #send(member: SimMember<State>, seq: number): void {
    member.receive(new Uint8Array(seq % 200), this.#name, seq, this.#index === 1).then(
      () => {
        this.#world.judge.accepted(`${this.#name} ${seq}`)
        this.#advance()
      },
      (error: unknown) => {
        const expected = error instanceof InputError ? error.expectedSeq : undefined
        this.#next.set(member, Math.min(this.#next.get(member) ?? seq, expected ?? seq))
      },
    )
  }

  #advance(): void {
    while (this.#world.judge.isAccepted(`${this.#name} ${this.#accepted + 1}`)) this.#accepted += 1
  }
}
