/**
 * The simulated world: a pair with its disks, arbiters, clients and receivers, and the checkers.
 * Seeds, scenario files and scripted tests all drive this class. It injects no fault by itself.
 */

import './engine.js'
import { EventEmitter } from 'node:events'
import type { PairError } from '#lib/api/errors.js'
import type { Orphans } from '#lib/api/events.js'
import type { App, Limits } from '#lib/api/options.js'
import { parseLimits } from '#lib/config/index.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import type { TakeoverReport } from '#lib/ports/server.js'
import { VirtualClock } from '#lib/sim/clock.js'
import type { SimMember, SimOptions, SimWraps } from '#lib/sim/member.js'
import type { SimOverrides, SimStorage } from '#lib/sim/options.js'
import { SimPair } from '#lib/sim/pair.js'
import { buildSnapshot } from '#lib/storage/compaction.js'
import type { ClientNetwork } from '#lib/testing/client-network.js'
import { type MemberId, type Millis, millis, peerOf } from '#lib/util/branded.js'
import { SimArbiter } from './arbiter.js'
import { AvailabilityCheck, restoreMsOf } from './check/availability.js'
import { BoundCheck } from './check/bounds.js'
import { DoubtCheck } from './check/doubts.js'
import { FaultCheck } from './check/faults.js'
import { checkFence } from './check/fence.js'
import { OutputCheck } from './check/outputs.js'
import { ReplayCheck } from './check/replays.js'
import { RoleCheck } from './check/roles.js'
import { Findings } from './check/violation.js'
import { SimTail } from './copies/witness.js'
import { streamOf } from './random.js'
import { SimDisk } from './record-disk.js'
import { calm, type Settings } from './settings.js'
import { Sink } from './sink.js'
import { snapshotOf } from './snapshot.js'
import { SimStorageDisk } from './storage/disk.js'
import { diskRecoveryMs } from './storage/excuses.js'
import { Judge } from './storage/judge.js'
import { type ReleaseName, releases } from './storage/releases.js'
import { ChainWorkload } from './storage/workload.js'
import type { Order } from './swarm/order.js'
import type { Action } from './swarm/script.js'
import { LogWorkload } from './swarm/workload.js'
import { TableView } from './tables/view.js'
import { CustomWorkload, type Workload } from './workload.js'

export const ids = ['a', 'b'] as const

/** Clock entries between two samples of the bounds, and samples between two of the states. */
const entriesPerSample = 16
const samplesPerComparison = 8

/** Replacements for production parts, by which a canary injects its bug. */
export interface Wraps<State = unknown> extends SimWraps<State> {
  readonly app?: (app: App<State>, member: SimMember<State>) => App<State>
}

/** Options of the pair, such as `observer`, replace those that follow from the settings. */
export type WorldOptions<State = unknown> = Partial<Settings> &
  Partial<Omit<SimOptions<State>, 'limits'>> & {
    readonly limits?: Partial<Limits>
    readonly wraps?: Wraps<State>
    readonly segmentBytes?: number
    /** Replaces the workload that follows from the settings. */
    readonly Workload?: new (
      world: World<State>,
    ) => Workload<State>
    /** Changes the inputs of the log workload. */
    readonly changeOrder?: (order: Order) => Partial<Order>
  }

export type Outcome = World['outcome']

/**
 * Emits `event`, `takeover`, `fault`, `blocked` and `killed`, with the arguments of `SimOptions`, and
 * `exit` with a member's ID and whether it has stopped cleanly.
 */
export class World<State = unknown> extends EventEmitter {
  readonly settings: Settings & WorldOptions<State>
  readonly clock = new VirtualClock()
  readonly pair: SimPair<State>
  readonly workload: Workload<State>
  readonly sink: Sink
  readonly disks: Readonly<Record<MemberId, SimStorageDisk>>
  /** By identity. `arbiter` is the first, until `useWitness`. */
  readonly arbiters = new Map<string, SimArbiter>()
  arbiter: SimArbiter | undefined
  /** For the choices of a scripted test. */
  readonly random: () => number
  /** Connects clients to the service. Set by a workload that has one. */
  network: ClientNetwork<State> | undefined

  readonly findings = new Findings(() => this.clock.now())
  readonly outputs = new OutputCheck(this)
  readonly doubts = new DoubtCheck(this.findings)
  readonly roles = new RoleCheck(this)
  readonly availability = new AvailabilityCheck(this)
  readonly alarms = new FaultCheck(this)
  readonly judge: Judge
  readonly #bounds: BoundCheck
  readonly #replays: ReplayCheck<State>

  // Read whenever a member starts.
  readonly versions = { a: '', b: '' }
  readonly overrides: Record<MemberId, SimOverrides> = { a: {}, b: {} }
  readonly hasStorage = { a: true, b: true }
  readonly copies: Record<MemberId, 1 | 2>
  /** Replaces the setting for a member with one copy. */
  readonly syncs = {}
  changeApp: Wraps<State>['app']

  readonly events: (UntimedEvent & { readonly id: MemberId; readonly at: number })[] = []
  readonly faults: { readonly id: MemberId; readonly error: PairError }[] = []
  readonly orphans: (Orphans & { readonly id: MemberId })[] = []
  readonly takeovers: TakeoverReport[] = []
  /** The members whose service has stopped its work for a close. */
  readonly closing = new WeakSet<SimMember<State>>()
  readonly trail: string[] = []
  /** The settings, with the largest values that any member has been started with. */
  readonly largest: Settings
  injectedFaults = 0
  snapshotsSent = 0
  lastPrimary: MemberId = 'a'
  /** False once the load has ended. Transfers then suffer no more faults. */
  isFeeding = true
  #isKilling = false
  #steps = 0

  constructor(options: WorldOptions<State> = {}) {
    super()
    const settings = { ...calm, ...options }
    const { seed, diskMs } = settings
    const disk = (id: MemberId) => {
      const use = `storage of ${id}`
      const created = new SimStorageDisk(this.#delay(use, diskMs), streamOf(seed, `${use} cut`))
      created.onChanged = () => this.alarms.onCause('changed files', id)
      return created
    }
    this.settings = settings
    this.largest = { ...settings }
    this.random = streamOf(seed, 'test')
    this.changeApp = options.wraps?.app
    this.disks = { a: disk('a'), b: disk('b') }
    this.copies = { a: settings.copies, b: settings.copies }
    this.arbiter = settings.hasArbiter ? this.#arbiterAt('witness') : undefined
    this.sink = new Sink(this)
    this.pair = new SimPair({ ...this.#pairOptions(), ...this.#callbacks() })
    this.judge = new Judge(this)
    this.#bounds = new BoundCheck(this)
    this.#replays = new ReplayCheck(this)
    const Chosen = options.app ? CustomWorkload : settings.kind ? ChainWorkload : LogWorkload
    this.workload = new (options.Workload ?? Chosen)(this)
    this.clock.onStep = () => this.#onStep()
  }

  /** The members are paired, and everything is accepted and delivered. */
  get isSettled(): boolean {
    return this.pair.isPaired && this.workload.isDone
  }

  get outcome() {
    const { clock, outputs, roles, doubts } = this
    const counts = {
      virtualMs: clock.now(),
      frames: this.workload.frames,
      faults: this.injectedFaults,
      takeovers: this.takeovers.length,
      outputs: outputs.count,
      repeats: outputs.repeats,
      deadlines: roles.met,
      replays: this.#replays.count,
      samples: this.#bounds.samples + doubts.met,
      events: clock.count,
      ...(this.workload.readers && { reads: this.workload.readers.answeredCount }),
      ...this.workload.tables?.counts,
      ...this.workload.counts,
      ...this.availability.counts,
    }
    return { violations: this.findings.violations, counts, trail: this.trail }
  }

  stateOf(member = this.pair.primary): State | undefined {
    const state = member?.server.current?.state
    if (this.settings.tables && state?.rows) return new TableView(state.rows.database)
    return this.settings.kind === 'service' ? state?.state : state
  }

  eventsOf(type: UntimedEvent['type'], id?: MemberId) {
    return this.events.filter((event) => event.type === type && event.id === (id ?? event.id))
  }

  note(text: string): void {
    this.trail.push(`${this.clock.now().toFixed(3)} ${text}`)
  }

  run(ms: number): Promise<void> {
    return this.clock.run(this.clock.now() + ms)
  }

  /** Resolves with whether `holds` became true in time. */
  async until(holds: () => unknown, withinMs = 15_000, stepMs = 10): Promise<boolean> {
    const deadline = this.clock.now() + withinMs
    while (!holds() && this.clock.now() < deadline) await this.run(stepMs)
    return Boolean(holds())
  }

  start(...which: MemberId[]): void {
    for (const id of which.filter((each) => this.pair.member(each) === undefined)) {
      this.note(`start ${id}`)
      this.pair.start(id)
    }
  }

  /** Starts the members that are down, and resolves with whether they have paired. */
  pairUp(): Promise<boolean> {
    const isPaired = () => {
      this.start(...ids)
      return this.pair.isPaired
    }
    return this.until(isPaired, 5_000, 2)
  }

  /** Deploys a release of the service, which takes effect at the member's next start. */
  install(id: MemberId, name: ReleaseName, format?: number): void {
    this.network.services[id] = this.workload.service(name, id, format)
    this.versions[id] = (releases[name] ?? this.network.services[id].hooks).version ?? ''
  }

  /** Tells the checkers of a fault that is about to be injected. */
  onFault(action: Action, who?: MemberId): void {
    this.roles.onFault(action, who)
    this.availability.onFault(action, who)
    if (action.do === 'stop' || action.do === 'block')
      this.alarms.onCause('pause', who, action.forMs)
    if (action.do === 'cut' || action.do === 'break')
      this.alarms.onCause('lost contact', undefined, action.forMs)
  }

  /** Without `downMs`, the member stays down. */
  kill(id: MemberId, downMs?: number): void {
    this.note(`kill ${id}`)
    this.onFault({ do: 'kill' }, id)
    this.#noteStaleSoloFlag(id)
    this.#isKilling = true
    this.pair.kill(id)
    this.#isKilling = false
    if (downMs !== undefined) this.clock.setTimer(millis(downMs), () => this.start(id))
  }

  /** Pauses the process, or only blocks its event loop. */
  pause(id: MemberId, ms: number, how: 'stall' | 'block' = 'stall'): void {
    this.note(`${how} ${id} for ${ms.toFixed(0)} ms`)
    this.judge.excuses.onStall(id, ms)
    this.onFault({ do: how === 'stall' ? 'stop' : how, forMs: ms }, id)
    this.pair[how](id, ms)
  }

  /** `undefined` repairs the disk. `ms` is how long the fault may last. */
  failDisk(id: MemberId, fault: SimStorageDisk['fault'], ms = 0): void {
    this.note(`the disk of ${id} is ${fault ?? 'repaired'}`)
    if ([fault, this.disks[id].fault].includes('broken')) this.alarms.onCause('broken disk', id)
    this.alarms.onCause('failing disk', id, diskRecoveryMs)
    this.disks[id].fault = fault
    this.judge.excuses.onDiskFault(id, ms)
    this.roles.onUnsteady(ms + diskRecoveryMs)
  }

  /** The disk was wiped, damaged or replaced by an old copy. */
  onDiskLost(id: MemberId, isRecorded = false): void {
    this.judge.excuses.onDiskLost(id, isRecorded)
    this.availability.onDiskLost(id)
  }

  cutPower(id: MemberId): void {
    this.kill(id)
    this.note(`cut the power of ${id}`)
    this.disks[id].cutPower()
    this.pair.diskOf(id)?.cutPower()
  }

  loseRecord(): void {
    this.note('the arbiter loses its record')
    this.roles.onUnsteady(restoreMsOf(this.largest))
    this.availability.onRecordLost()
    this.alarms.onCause('lost record')
    for (const arbiter of this.arbiters.values()) arbiter.forget()
  }

  beginClose(id: MemberId, timeoutMs?: number): void {
    const member = this.pair.member(id)
    this.note(`close ${id}`)
    this.onFault({ do: 'close' }, id)
    if (!member?.isBegun) return this.pair.kill(id)
    const onClosing = () => {
      this.closing.add(member)
      this.network?.onClosing(id)
    }
    member.act(() => member.close(onClosing, timeoutMs))
  }

  /** Resolves once the processes have exited. */
  async close(...which: MemberId[]): Promise<void> {
    for (const id of which) this.beginClose(id)
    await this.until(() => which.every((id) => this.pair.member(id) === undefined), 60_000)
  }

  switchover(withinMs: number): void {
    this.note('switchover')
    this.onFault({ do: 'switchover', withinMs })
    this.pair.primary?.switchover(withinMs)
  }

  force(id: MemberId): void {
    this.note(`force ${id}`)
    this.availability.onForce()
    const member = this.pair.member(id)
    const isInSync = member?.role === 'primary' || member?.role === 'standby'
    if (isInSync && this.settings.sync) this.outputs.onForceInSync()
    member?.act(() => member.runtime.post({ type: 'force-asked' }))
  }

  /** Cuts the members off from each other until `reconnect`. */
  partition(): void {
    if (this.arbiters.size === 0) this.findings.allowSplitBrain()
    for (const id of ids) this.pair.cutFrom(id)
  }

  reconnect(): void {
    for (const id of ids) this.pair.heal(id)
  }

  /** Ends the load, waits until the pair has settled, and runs the final checks. */
  async finish(withinMs = 60_000): Promise<void> {
    this.isFeeding = false
    if (await this.until(() => this.isSettled, withinMs)) await this.workload.finish()
    else this.findings.report('S6', `the pair has not settled: ${this.describe()}`)
    this.outputs.checkRepeats()
  }

  describe(): string {
    const members = this.pair.members.map(({ id, isRunning, isLinked, state, server }) => {
      const { storage, causes, counts } = server
      return { id, isRunning, isLinked, state, storage: storage?.status, causes, ...counts }
    })
    return toText(members)
  }

  #onStep(): void {
    for (const id of ids) {
      const broken = this.pair.member(id)?.brokenInvariant()
      if (broken !== undefined) this.findings.report('invariants', `${id}: ${broken}`)
    }
    if (++this.#steps % entriesPerSample === 0) this.#sample()
  }

  #sample(): void {
    this.#bounds.sample()
    checkFence(this)
    const isDue = this.#bounds.samples % samplesPerComparison <= 1
    if (isDue && this.pair.isPaired) this.#compare('while paired')
  }

  #compare(when: string): void {
    const { primary } = this.pair
    const standby = primary && this.pair.member(peerOf(primary.id))
    if (!standby?.server.current || !primary.server.current) return
    this.workload.compare?.(this.stateOf(primary), this.stateOf(standby), when)
  }

  /** Draws between half and one and a half of `ms`. */
  #delay(use: string, ms: number): () => Millis {
    const random = streamOf(this.settings.seed, use)
    return () => millis(ms * (0.5 + random()))
  }

  /** Set with two copies. */
  get tail(): SimTail | undefined {
    return this.arbiter?.tail
  }

  /** Makes `identity` the witness that faults and checks concern, and that members start with. */
  useWitness(identity: string): void {
    this.note(`the members are set to use ${identity}`)
    this.arbiter = this.#arbiterAt(identity)
    for (const id of ids) this.overrides[id] = { ...this.overrides[id], arbiter: identity }
  }

  #newTail(): SimTail {
    const { seed, diskMs, compactBytes } = this.settings
    const disk = new SimStorageDisk(this.#delay('tail', diskMs), streamOf(seed, 'tail cut'))
    return new SimTail(this.clock, disk, compactBytes / 4)
  }

  #arbiterAt(identity: string): SimArbiter {
    const arbiter =
      this.arbiters.get(identity) ??
      new SimArbiter({
        clock: this.clock,
        delay: this.#delay('arbiter', this.settings.arbiterMs),
        timeoutMs: this.settings.arbiterTimeoutMs,
        tail: this.settings.copies === 2 ? this.#newTail() : undefined,
        pushesChanges: this.settings.arbiterPushes,
        pingDelay: this.settings.arbiterPushes
          ? this.#delay('ping', this.settings.arbiterMs)
          : undefined,
        isRunning: (id) =>
          this.settings.pollsWhilePaused || this.pair.member(id)?.isRunning !== false,
      })
    this.arbiters.set(identity, arbiter)
    return arbiter
  }

  #storageOf(id: MemberId): SimStorage | undefined {
    const { sync, compactBytes, maxQueuedBytes, onSuspect, sendsFiles } = this.settings
    const { compactsByReplay, kind } = this.settings
    if (sync === undefined || !this.hasStorage[id]) return undefined
    // Stands for the compaction process.
    const build = async (job) => {
      const { server } = this.pair.member(id)
      const spare = server.createSpare()
      await buildSnapshot(server.storage.place, spare.replica, job).finally(spare.close)
    }
    return {
      ...{ disk: this.disks[id], sync, compactBytes, maxQueuedBytes, onSuspect },
      ...(this.syncs[id] && { sync: this.syncs[id] }),
      ...(this.copies[id] === 2 && { copies: 2, sync: 'always' }),
      hasVoteFile: this.settings.copies === 2 || this.copies[id] === 2,
      segmentBytes: this.settings.segmentBytes ?? compactBytes / 4,
      inlineStateBytes: sendsFiles ? 0 : undefined,
      buildSnapshot: compactsByReplay && kind !== 'shared' ? build : undefined,
    }
  }

  #overridesOf(id: MemberId): SimOverrides {
    for (const [key, value] of Object.entries(this.overrides[id])) {
      if (typeof value === 'number' && value > this.largest[key]) this.largest[key] = value
    }
    return { arbiter: this.arbiter ? 'witness' : 'none', ...this.overrides[id] }
  }

  get #limits(): Limits {
    const { kind, limits, queueBytes, unacknowledgedBytes, lagFrames, outboxBytes } = this.settings
    const sizes = { queueBytes, unacknowledgedBytes, lagFrames, outboxBytes }
    const small = { inputBytes: 8_192, sources: 4, channels: 8, timers: 2_000 }
    return { ...parseLimits({}), ...sizes, ...(kind === undefined && small), ...limits }
  }

  #pairOptions(): SimOptions<State> {
    const { settings } = this
    const { ipcMs, joinMs, unitStartMs: startMs, portsMs, lingerMs, killsHung } = settings
    const unit = { deathMs: ipcMs, ipcMs, joinMs, startMs, portsMs, lingerMs, killsHung }
    const disk = (id: MemberId) => {
      const latency = this.#delay(`disk of ${id}`, settings.diskMs)
      return new SimDisk((clock) => new Promise((resolve) => clock.setTimer(latency(), resolve)))
    }
    const linkDraw = streamOf(settings.seed, 'native links')
    return {
      hasNativeLink: () => linkDraw() < settings.nativeLinks,
      onStuckDeliver: 'retry',
      reunion: 'more-work',
      inDoubt: {},
      detectMs: 0.5,
      snapshot: snapshotOf(this),
      ...settings,
      clock: this.clock,
      random: streamOf(settings.seed, 'pair'),
      app: (member) => {
        const app = this.workload.app(member)
        return this.changeApp?.(app, member) ?? app
      },
      appVersion: (id) => this.versions[id],
      overrides: (id) => this.#overridesOf(id),
      storage: (id) => this.#storageOf(id),
      arbiter: (id, identity) => this.#arbiterAt(identity).client(id),
      limits: this.#limits,
      linkDelay: this.#delay('link', settings.linkDelayMs),
      heartbeatDelay: this.#delay('beats', settings.heartbeatDelayMs),
      drift: {
        a: { rate: settings.rateA, wallOffsetMs: settings.wallA },
        b: { rate: settings.rateB, wallOffsetMs: settings.wallB },
      },
      units: { ...(settings.unitA && { a: unit }), ...(settings.unitB && { b: unit }) },
      ...(settings.hasFolder && { disks: { a: disk('a'), b: disk('b') } }),
    }
  }

  #callbacks(): Partial<SimOptions<State>> {
    return {
      onPacket: (packet, to) => this.#replays.heard(packet, to),
      onBlocked: (member, ms) => this.emit('blocked', member, ms),
      onKilled: (id) => this.emit('killed', id),
      onEvent: (member, event) => this.#onEvent(member, event),
      onFault: (member, error) => {
        const { id } = member
        if (!/_(DELIVER|EFFECT)$/.test(error.code))
          this.note(`${id} ${error.code} ${error.message}`)
        this.faults.push({ id, error })
        if (!this.workload.isExpected(error, id)) this.findings.reportFault(id, error)
        this.emit('fault', member, error)
      },
      onTakeover: (member, report) => {
        this.note(`${member.id} takes over in ${report.epoch} (${report.verdict})`)
        this.takeovers.push(report)
        this.outputs.takenOver(member.name, report)
        this.doubts.becamePrimary(member.name)
        this.doubts.takenOver(member.id, String(member.state.history), report)
        this.roles.found(member.id, `takes over (${report.verdict})`)
        this.emit('takeover', member, report)
      },
      onOrphaned: ({ id }, orphans) => {
        this.note(`${id} reports ${orphans.frameCount} orphaned frames`)
        this.orphans.push({ id, ...orphans })
      },
      onExit: (id) => {
        const last = this.eventsOf('role', id).at(-1)
        const stoppedAt = last?.role === 'stopped' ? last.at : this.clock.now()
        this.judge.excuses.onExit(id, this.#isKilling ? undefined : stoppedAt)
        this.#noteMissedHandover(id)
        this.availability.onExit(id)
        this.emit('exit', id, !this.#isKilling)
        if (!this.#isKilling) this.workload.tables?.onClosed(id)
        this.network?.onExit(id)
      },
    }
  }

  #onEvent(member: SimMember<State>, event: UntimedEvent): void {
    const { id, name } = member
    this.note(`${id} ${toText(event)}`)
    this.events.push({ ...event, id, at: this.clock.now() })
    this.network?.onEvent(member, event)
    this.roles.onEvent(id, event)
    this.emit('event', member, event)
    if (event.type !== 'role') return
    if (event.role === 'standby') this.#compare(`when ${id} becomes standby`)
    if (event.role !== 'primary') return
    this.doubts.becamePrimary(name)
    if (event.cause === 'recovered') this.outputs.onColdStart()
    if (event.cause === 'recovered' && this.settings.copies === 2)
      this.outputs.onElection(event.epoch)
  }

  /** A failed disk that has missed a pairing and the loss of that standby looks like an old copy. */
  #noteStaleSoloFlag(id: MemberId): void {
    const { mode, server, state } = this.pair.member(id) ?? {}
    if (mode === undefined || !server.storage?.isSoloOnDisk) return
    const { epoch } = server.storage.log.durable
    const isSoloAgain = state.epoch > epoch || state.claim?.purpose.type === 'go-solo'
    const hasPaired = (event) => event.mode === 'paired' && event.epoch >= epoch
    // PROTOCOL.md: "provided that the winner was solo, or its peer's disk or the arbiter confirms that
    // nothing is missing"
    if (isSoloAgain && this.eventsOf('mode', id).some(hasPaired))
      this.judge.excuses.isInDoubt = true
  }

  /** The disk of a member that has closed before its epoch as primary looks like an old copy. */
  #noteMissedHandover(id: MemberId): void {
    const last = this.eventsOf('role', id).at(-1)
    const isMissed = ({ role, cause, epoch }) =>
      role === 'standby' && cause === 'switchover' && epoch === last.epoch + 1
    // PROTOCOL.md: "provided that the winner was solo, or its peer's disk or the arbiter confirms that
    // nothing is missing"
    if (last?.cause === 'closed' && this.eventsOf('role', peerOf(id)).some(isMissed))
      this.judge.excuses.isInDoubt = true
  }
}

function toText(value: unknown): string {
  return JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? `${each}` : each))
}
