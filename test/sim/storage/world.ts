/**
 * A simulated pair with `storage`, its application or service, clients and receiver. Seeds (`trial.ts`) and
 * scenario tests drive it.
 *
 * The state is a hash chain over all frames. `Judge` remembers every link that any member has
 * computed, so it can list the inputs in a state without trusting that member.
 */

import type { PairError } from '#lib/api/errors.js'
import type { App, Output, ProcessContext } from '#lib/api/options.js'
import { sharedState } from '#lib/api/shared-state.js'
import { parseLimits } from '#lib/config/index.js'
import { createReceiver } from '#lib/receiver/index.js'
import { VirtualClock } from '#lib/sim/clock.js'
import type { SimMember, SimOptions, SimWraps } from '#lib/sim/member.js'
import type { SimOverrides } from '#lib/sim/options.js'
import { SimPair } from '#lib/sim/pair.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { buildSnapshot } from '#lib/storage/compaction.js'
import { ClientNetwork } from '#lib/testing/client-network.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { SimArbiter } from '../arbiter.js'
import { SimDisk } from '../record-disk.js'
import { streamOf } from '../swarm/random.js'
import { BrokerMessages, BrokerStream } from './broker.js'
import { type Load, ServiceClients, Source } from './clients.js'
import { SimStorageDisk } from './disk.js'
import { Judge, type State } from './judge.js'
import { Orders } from './orders.js'
import { type HiddenInput, Quotes, quoteCommands } from './quotes.js'
import { type ReleaseName, releases, serviceOf } from './releases.js'

export interface Settings {
  readonly seed: number
  readonly sync: 'interval' | 'always'
  readonly kind: 'plain' | 'shared' | 'converted' | 'service'
  /** The service's tables and some timeouts are so small that calls fail. */
  readonly isTight: boolean
  readonly hasArbiter: boolean
  /** The arbiter is a witness. Otherwise it is polled, like etcd. */
  readonly pushesChanges: boolean
  readonly hasFolder: boolean
  readonly diskMs: number
  readonly compactBytes: number
  readonly maxQueuedBytes: number
  /** Between two inputs of a source. */
  readonly paceMs: number
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onLoss: 'wait' | 'go'
  /** The service has `migrate`, and an operator deploys. */
  readonly deploys: boolean
  /** Even this small state reaches a follower from the primary's files. */
  readonly sendsFiles: boolean
  /** As with `storage.module`. */
  readonly compactsByReplay: boolean
  /** The service is atomic, and also takes orders with a payment effect. */
  readonly hasOrders: boolean
  /** A connector's inputs come beside the others. */
  readonly broker: 'stream' | 'messages' | undefined
  /** The service also has commands that depend on this. */
  readonly hiddenInput?: HiddenInput
  readonly digestSliceWork?: number
}

const calm: Settings = {
  seed: 1,
  sync: 'interval',
  kind: 'plain',
  isTight: false,
  hasArbiter: false,
  pushesChanges: true,
  hasFolder: false,
  diskMs: 0.3,
  compactBytes: 1_048_576,
  maxQueuedBytes: 1_048_576,
  paceMs: 10,
  onSuspect: 'retry',
  onLoss: 'wait',
  deploys: false,
  sendsFiles: false,
  compactsByReplay: false,
  hasOrders: false,
  broker: undefined,
}

export const ids = ['a', 'b'] as const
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
  /** The one that was used first. */
  readonly arbiter: SimArbiter | undefined
  /** By identity. */
  readonly arbiters = new Map<string, SimArbiter>()
  readonly network: ClientNetwork<State>
  readonly quotes: Quotes | undefined
  readonly orphans: { readonly id: MemberId; readonly frameCount: number }[] = []
  readonly faults: { readonly id: MemberId; readonly error: PairError }[] = []
  readonly trail: string[] = []
  /** Read whenever a member starts. */
  readonly versions = { a: '', b: '' }
  readonly overrides: Record<MemberId, SimOverrides> = { a: {}, b: {} }
  readonly hasStorage = { a: true, b: true }
  /** Lets a test change the application of a starting member. */
  changeApp: (app: App<State>, member: SimMember<State>) => App<State> = (app) => app
  /** Snapshots that primaries have sent. */
  snapshotsSent = 0
  takeovers = 0
  promotions = 0
  lastPrimary: MemberId = 'a'
  onPromotion: (member: SimMember<State>) => void = () => {}
  isFeeding = true
  isReceiverDown = false
  /** The latest primary, and the epoch in which it took the role. */
  #primary = ''
  #epoch = 0
  readonly #random: () => number
  readonly #receiver = createReceiver()
  readonly #loads: readonly Load[]
  /** The member whose exit is a kill, during that call. */
  readonly #killed = new Set<MemberId>()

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
    const { seed, kind } = settings
    this.arbiter = settings.hasArbiter ? this.#arbiterAt('witness') : undefined
    const effects = { charge: (id, context) => orders.provide(id, context) }
    this.network = new ClientNetwork(this.#service('first', 'a'), { seed, effects })
    this.install('b', 'first')
    this.pair = new SimPair({ ...this.#pairOptions(around(0.2)), ...this.#callbacks(), wraps })
    this.#loads =
      kind === 'service'
        ? [new ServiceClients(this, streamOf(seed, 'clients'))]
        : [0, 1].map((index) => new Source(this, index))
    const orders =
      kind === 'service' && settings.hasOrders && new Orders(this, streamOf(seed, 'orders'))
    if (orders) this.#loads = [...this.#loads, orders]
    const Broker = { stream: BrokerStream, messages: BrokerMessages }[settings.broker]
    if (Broker) this.#loads = [...this.#loads, new Broker(this, streamOf(seed, 'broker'))]
    this.quotes = settings.hiddenInput && new Quotes(this, streamOf(seed, 'quotes'))
    if (this.quotes) this.#loads = [...this.#loads, this.quotes]
    this.#feed()
  }

  /** The members are paired, and everything is accepted, fired and delivered. */
  get isSettled(): boolean {
    const { isPaired, primary, members } = this.pair
    const state = primary && this.stateOf(primary)
    if (!isPaired || state === undefined || state.timersFired < state.timersSet) return false
    const isDelivered = members.every(
      ({ server }) => server.counts.unsent + server.counts.lag === 0,
    )
    return isDelivered && this.#loads.every((load) => load.isDone)
  }

  stateOf({ server }: SimMember<State>): State | undefined {
    const state = server.current?.state
    return this.settings.kind === 'service' ? state?.state : state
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

  /** Takes effect at the member's next start. */
  install(id: MemberId, name: ReleaseName): void {
    this.network.services[id] = this.#service(name, id)
    this.versions[id] = releases[name].version ?? ''
  }

  kill(id: MemberId): void {
    this.note(`kill ${id}`)
    this.#killed.add(id)
    this.pair.kill(id)
    this.#killed.delete(id)
  }

  /** Pauses the process, or only blocks its event loop. */
  pause(id: MemberId, ms: number, how: 'stall' | 'block' = 'stall'): void {
    this.note(`${how} ${id} for ${ms.toFixed(0)} ms`)
    this.judge.excuses.onStall(id, ms)
    this.pair[how](id, ms)
  }

  /** `undefined` repairs the disk. `ms` is how long the fault may last. */
  failDisk(id: MemberId, fault: SimStorageDisk['fault'], ms = 0): void {
    this.note(`the disk of ${id} is ${fault ?? 'repaired'}`)
    this.disks[id].fault = fault
    this.judge.excuses.onDiskFault(id, ms)
  }

  cutPower(id: MemberId): void {
    this.kill(id)
    this.note(`cut the power of ${id}`)
    this.disks[id].cutPower()
    this.recordDisks[id].cutPower()
  }

  beginClose(id: MemberId): void {
    const member = this.pair.member(id)
    this.note(`close ${id}`)
    if (!member?.isBegun) return this.pair.kill(id)
    member.act(() => member.close(() => this.network.onClosing(id)))
  }

  /** Resolves once the processes have exited. */
  async close(...which: MemberId[]): Promise<void> {
    for (const id of which) this.beginClose(id)
    await this.until(() => which.every((id) => this.pair.member(id) === undefined), 60_000)
  }

  force(id: MemberId): void {
    this.note(`force ${id}`)
    const member = this.pair.member(id)
    member?.act(() => member.runtime.post({ type: 'force-asked' }))
  }

  /** Stops the load, waits until the pair has settled, and judges the result. */
  async finish(): Promise<void> {
    this.isFeeding = false
    const isSettled = await this.until(() => this.isSettled, 60_000)
    const { judge, settings } = this
    if (!isSettled) return judge.report('S6', `the pair has not settled: ${this.describe()}`)
    // The subscriber's last poll is answered.
    if (settings.kind === 'service') await this.run(2_500)
    // A repair may be due later.
    const isRepaired = ({ server }) => server.standby.divergence.cause === undefined
    await this.until(() => this.pair.isPaired && this.pair.members.every(isRepaired), 60_000)
    const states = this.pair.members.flatMap((member) => this.stateOf(member) ?? [])
    judge.atEnd(states, settings.kind === 'service')
    const inputs = judge.inputsOf(states[0])
    for (const text of this.#loads.flatMap((load) => load.check(inputs, states[0])))
      judge.report('S2', text)
  }

  describe(): string {
    const members = this.pair.members.map(({ id, state, server }) => {
      return { id, state, storage: server.storage?.status, causes: server.causes, ...server.counts }
    })
    return JSON.stringify(members, (_, value) => (typeof value === 'bigint' ? `${value}` : value))
  }

  #feed(): void {
    this.clock.setTimer(millis(this.settings.paceMs * 2 * this.#random()), () => {
      for (const load of this.#loads) load.feed()
      this.#noteOverflows()
      this.#feed()
    })
  }

  /** A burst can overflow the small queue of a working disk, which then counts as failing. */
  #noteOverflows(): void {
    for (const { id, server } of this.pair.members) {
      const isOverflowing = server.storage?.log.failure === 'the disk is too slow'
      if (isOverflowing) this.judge.excuses.onDiskFault(id, 0)
    }
  }

  #app(member: SimMember<State>): App<State> {
    const deliver = (output: Output) => this.#deliver(output, member)
    if (this.settings.kind === 'service') return { ...this.network.appOf(member), deliver }
    const common = {
      process: (state: State, { timer, source, seq, topic }, ctx: ProcessContext) =>
        this.#process(state, timer === undefined ? (topic ?? `${source} ${seq}`) : undefined, ctx),
      deliver,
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

  #arbiterAt(identity: string): SimArbiter {
    const arbiter =
      this.arbiters.get(identity) ??
      new SimArbiter({
        clock: this.clock,
        delay: () => millis(0.3 * (0.5 + this.#random())),
        timeoutMs: 500,
        pushesChanges: this.settings.pushesChanges,
        isRunning: (id) => this.pair.member(id)?.isRunning !== false,
      })
    this.arbiters.set(identity, arbiter)
    return arbiter
  }

  #service(name: ReleaseName, id: MemberId) {
    const { isTight, deploys: canMigrate, hasOrders } = this.settings
    const process = this.#process.bind(this)
    return serviceOf(name, {
      init: () => ({ ...numbers }),
      process,
      isTight,
      canMigrate,
      hasOrders,
      moreCommands: this.settings.hiddenInput && quoteCommands(() => this.quotes.priceAt(id)),
    })
  }

  /** `input` is undefined for a timer. */
  #process(state: State, input: string | undefined, ctx: ProcessContext, salt = 0): void {
    const before = { count: state.count, hash: state.hash }
    if (ctx.now < state.now) this.judge.report('S5', 'pair time went back')
    if (ctx.now > this.clock.wall() + 3_000) this.judge.report('S5', 'pair time jumped ahead')
    state.count += 1
    state.now = ctx.now
    state.hash = (Math.imul(state.hash, 31) + ctx.random() * 2 ** 32 + ctx.now + salt) >>> 0
    for (const letter of input ?? '')
      state.hash = (Math.imul(state.hash, 31) + letter.charCodeAt(0)) >>> 0
    if (input === undefined) state.timersFired += 1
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
    this.judge.began(
      member.name,
      output.epoch < this.#epoch && member.name !== this.#primary,
      output,
    )
    return new Promise((resolve, reject) => {
      after(() => {
        const verdict = this.isReceiverDown ? 'down' : this.#receiver.take(output).type
        if (verdict === 'new') this.judge.received(output)
        const isTaken = verdict === 'new' || verdict === 'known'
        after(() => member.act(() => (isTaken ? resolve() : reject(new Error(verdict)))))
      })
    })
  }

  /** Stands for the compaction process. */
  async #buildSnapshot(id: MemberId, job): Promise<void> {
    const { server } = this.pair.member(id)
    const spare = server.createSpare()
    await buildSnapshot(server.storage.place, spare.replica, job).finally(spare.close)
  }

  #pairOptions(delay: () => ReturnType<typeof millis>): SimOptions<State> {
    const { settings } = this
    const { sync, compactBytes, maxQueuedBytes, onSuspect, onLoss } = settings
    const sizes = { compactBytes, maxQueuedBytes, segmentBytes: compactBytes / 4 }
    const storageOf = (id: MemberId) => ({
      ...{ disk: this.disks[id], sync, ...sizes },
      inlineStateBytes: settings.sendsFiles ? 0 : undefined,
      buildSnapshot:
        settings.compactsByReplay && settings.kind !== 'shared'
          ? (job) => this.#buildSnapshot(id, job)
          : undefined,
    })
    const drift = () => ({ rate: 1, wallOffsetMs: (this.#random() - 0.5) * 4_000 })
    return {
      clock: this.clock,
      random: streamOf(settings.seed, 'pair'),
      app: (member) => this.changeApp(this.#app(member), member),
      appVersion: (id) => this.versions[id],
      storage: (id) => (this.hasStorage[id] ? storageOf(id) : undefined),
      limits: parseLimits({ outboxBytes: 2_097_152 }),
      snapshot: {
        stage: referenceSnapshot.stage,
        cut: (...args) => {
          this.snapshotsSent += 1
          return referenceSnapshot.cut(...args)
        },
      },
      digestSliceWork: settings.digestSliceWork,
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
      overrides: (id) => ({
        arbiter: settings.hasArbiter ? 'witness' : 'none',
        ...this.overrides[id],
      }),
      arbiter: (id, identity) => this.#arbiterAt(identity).client(id),
    }
  }

  #callbacks(): Pick<
    SimOptions<State>,
    'onFault' | 'onEvent' | 'onTakeover' | 'onExit' | 'onOrphaned'
  > {
    return {
      onFault: ({ id }, error) => {
        if (!/_(DELIVER|EFFECT)$/.test(error.code))
          this.note(`${id} ${error.code} ${error.message}`)
        this.faults.push({ id, error })
        this.quotes?.onFault(error.code)
        if (error.code === 'ERR_HOTPAIR_STORAGE_LOSS') this.judge.isLossReported = true
      },
      onTakeover: (_member, report) => {
        this.takeovers += 1
        if (report.uncomparedFrames) this.quotes?.onReport()
        this.judge.takenOver(report)
      },
      onOrphaned: ({ id }, { frameCount }) => {
        this.note(`${id} reports ${frameCount} orphaned frames`)
        this.orphans.push({ id, frameCount })
      },
      onExit: (id) => {
        this.judge.excuses.onExit(id, !this.#killed.has(id))
        this.network.onExit(id)
      },
      onEvent: (member, event) => {
        this.network.onEvent(member, event)
        if (event.type === 'mode') this.#onMode(member, event)
        if (event.type === 'role') this.#onRole(member, event)
      },
    }
  }

  #onMode(member: SimMember<State>, { mode, epoch }): void {
    const { id, name, state } = member
    this.note(`${id} is ${mode}`)
    // A replaced primary that goes solo has taken the role back.
    if (mode === 'solo' && name !== this.#primary && epoch > this.#epoch) {
      this.#onRole(member, { role: 'primary', cause: 'solo', epoch, history: state.history })
    }
    if (name === this.#primary) this.judge.holders = mode === 'solo' ? [id] : ids
  }

  #onRole(member: SimMember<State>, { role, cause, epoch, history }): void {
    const { id, name } = member
    const state = this.stateOf(member)
    this.note(`${id} is ${role} (${cause}) in ${history?.slice(0, 4)} ${epoch} at ${state?.count}`)
    if (role !== 'primary' || state === undefined) return
    // A hand-over can reach a stalled member after its sender has taken the role back. That
    // primary is paired, so it commits nothing before it learns of the later epoch.
    if (cause === 'switchover' && epoch < this.#epoch) return
    this.#epoch = epoch
    this.#primary = name
    this.promotions += 1
    this.lastPrimary = id
    this.onPromotion(member)
    this.quotes?.onPrimary(state, cause)
    const altered = this.#loads.flatMap((load) => load.alteredIn?.(state) ?? [])
    const isNew = this.judge.becamePrimary({ name, state, history, cause, altered })
    for (const load of this.#loads)
      load.onPromotion(() => this.judge.inputsOf(state), isNew, altered)
  }
}
