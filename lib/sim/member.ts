/**
 * One incarnation of a simulated member: the production core, runtime and server in a simulated
 * process. All its work goes through `act`, so it waits while the process is stopped and ends when
 * the process dies.
 */

import { agreementOf, settingsOf } from '../api/agreement.js'
import { asPairError } from '../api/errors.js'
import type { Received } from '../api/member.js'
import { programOf as serviceProgramOf, tablesSetting } from '../api/program.js'
import type { Agreement } from '../api/status.js'
import { Assembly, type AssemblyOptions, type CoreSettings } from '../assembly/assembly.js'
import type { State } from '../core/state.js'
import { PermitStore } from '../files/permit-store.js'
import { RecordStore } from '../files/record-store.js'
import { VoteStore } from '../files/vote-store.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { PeerHello, PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions, WatchdogPort } from '../ports/server.js'
import type { StorageOptions } from '../ports/storage.js'
import type { ArbiterClaims } from '../runtime/arbiter-claims.js'
import type { Runtime } from '../runtime/runtime.js'
import { outboxCapacity } from '../server/input/flow-control.js'
import type { Server } from '../server/server.js'
import { settingsDigest } from '../unit/keys.js'
import { type Incarnation, type MemberId, millis } from '../util/branded.js'
import { crc32c } from '../wire/crc32c.js'
import { protocolVersion } from '../wire/hello.js'
import { PacketDecoder } from '../wire/packet.js'
import {
  codeKey,
  continueSetting,
  migrateSetting,
  observeSetting,
  packetLimitOf,
  twoCopiesSetting,
} from '../wire/settings.js'
import { processClock, type SimTime } from './clock.js'
import type { SimHost } from './host.js'
import type { SimEndOwner } from './network.js'
import type { GenericSimOptions, GenericSimWraps, SimDisk, SimStorage } from './options.js'
import { openReferenceOutbox } from './outbox.js'
import { placeHeartbeat, type SimPlacement } from './placement.js'
import { SimProcess, SimSocket } from './process.js'
import { openReferenceRegion } from './region.js'

/** The default of the `closeTimeoutMs` option. */
const closeTimeoutMs = 20_000
/** How long a service manager takes to restart a process. */
const restartMs = millis(100)

/** Frames between state digests. Low, so that a short run compares many. */
const defaultDigestEvery = 50

export type SimOptions<App> = GenericSimOptions<App, SimMember<App>>
export type SimWraps<App> = GenericSimWraps<App, SimMember<App>>

/** The part of `SimPair` that a member uses; an interface to avoid an import cycle. */
export interface SimWorld<App> {
  readonly options: SimOptions<App>
  readonly hosts: Readonly<Record<MemberId, SimHost>>
  timeOf(id: MemberId): SimTime
  diskOf(id: MemberId): SimDisk | undefined
  random64(): bigint
  dial(): void
  block(id: MemberId, ms: number): void
  end(id: MemberId): void
  kill(id: MemberId): void
}

/** The server options that differ between members. */
type MemberParts<App> = Pick<
  ServerOptions<App>,
  'app' | 'settings' | 'configured' | 'clock' | 'marks' | 'storage' | 'memory'
>

/** The application that a member runs, and the handshake that describes it to the peer. */
interface Program<App> extends Pick<ServerOptions<App>, 'app'> {
  readonly hello: PeerHello
  readonly configured: Agreement
  readonly arbiter: string
}

export class SimMember<App> implements SimEndOwner {
  readonly id: MemberId
  readonly incarnation: Incarnation
  /** Identifies this incarnation in messages and map keys. */
  readonly name: string
  readonly hello: PeerHello
  readonly server: Server<App>
  readonly runtime: Runtime
  readonly heartbeat: HeartbeatPort
  /** This process's clock. Its timers fire only while the process runs. */
  readonly clock: ClockPort
  readonly threadHost: SimProcess | undefined
  readonly #pair: SimWorld<App>
  readonly #assembly: Assembly<App>
  readonly #process: SimProcess
  readonly #placement: SimPlacement
  /** Host time at which the latest blocking call returns. */
  #callEndsAt = 0
  #claims: ArbiterClaims | undefined
  #isArbiterDown = false
  #decoder: PacketDecoder | undefined
  /** The raw connection, and the wrapped one that the server uses. */
  #socket: PeerLink | undefined
  #link: PeerLink | undefined

  constructor(pair: SimWorld<App>, id: MemberId, incarnation: Incarnation) {
    this.#pair = pair
    this.id = id
    this.incarnation = incarnation
    this.name = `${id}.${incarnation.toString(36)}`
    this.#process = new SimProcess(pair.options.clock)
    this.threadHost = pair.options.hasNativeLink?.(id) ? this.#process : undefined
    const own = { act: (run: () => void) => this.act(run), callEndsAt: () => this.#callEndsAt }
    this.clock = processClock(pair.options.clock, pair.timeOf(id), own)
    const program = programOf(pair.options, this)
    this.hello = program.hello
    this.#placement = this.#placeHeartbeat()
    this.heartbeat =
      pair.options.wraps?.heartbeat?.(this.#placement.heartbeat, this) ?? this.#placement.heartbeat
    this.#assembly = this.#assemble(program)
    this.server = this.#assembly.server
    this.runtime = this.#assembly.runtime
    this.#attachArbiter(program.arbiter)
    this.#assembly.attachHeartbeat(this.heartbeat)
    this.heartbeat.retime(program.configured)
  }

  watchCalls(watchdog: WatchdogPort): void {
    this.#assembly.marks.watchdog = watchdog
  }

  /** The identity of the arbiter in use. */
  get arbiter(): string {
    return this.#assembly.negotiation.arbiter
  }

  #attachArbiter(identity: string): void {
    const { options } = this.#pair
    const arbiter = identity === 'none' ? undefined : options.arbiter?.(this.id, identity)
    this.#isArbiterDown = false
    this.#claims =
      arbiter &&
      this.#assembly.attachArbiter({
        arbiter: options.wraps?.arbiter?.(arbiter) ?? arbiter,
        post: (input) => this.act(() => this.#assembly.post(input)),
        reach: ({ isReachable }) => {
          this.#isArbiterDown = !isReachable
        },
      })
  }

  /** The stored record has been read and the core has started. */
  get isBegun(): boolean {
    return this.#assembly.isBegun
  }

  brokenInvariant(): string | undefined {
    return this.#assembly.brokenInvariant()
  }

  get isAlive(): boolean {
    return this.#process.isAlive
  }

  get isRunning(): boolean {
    return this.#process.isRunning
  }

  /** Both the server and its heartbeat thread are running. */
  get isSendingHeartbeats(): boolean {
    return this.isRunning && this.#placement.isSending
  }

  /** Callbacks are waiting for the event loop. */
  get hasBacklog(): boolean {
    return this.#process.backlogCount > 0
  }

  get state(): State {
    return this.runtime.state
  }

  get role(): string {
    return this.state.role
  }

  get mode(): string | undefined {
    return this.state.role === 'primary' ? this.state.mode : undefined
  }

  get isLinked(): boolean {
    return this.#link !== undefined
  }

  /** Inspects the storage and reads the stored record, if there are any, and starts the core. */
  open(): void {
    const stored = this.#pair.options.recover?.(this)
    if (stored) {
      this.runtime.reconfigure({ hasStorage: true })
      this.#assembly.begin()
      this.#assembly.post({ type: 'recovered', stored })
      return this.runtime.reconfigure({ hasStorage: false })
    }
    const { storage } = this.server
    if (storage === undefined) return this.#openRecord()
    storage.open().then(
      () => this.act(() => this.#openRecord()),
      (error) => {
        this.fault(asPairError(error, 'ERR_HOTPAIR_STORAGE'))
        this.clock.setTimer(restartMs, () => this.#pair.kill(this.id))
      },
    )
  }

  #openRecord(): void {
    const { id, clock } = this
    const disk = this.#pair.diskOf(id)
    const files = (disk ?? this.#pair.options.storage?.(id)?.disk.permits)?.filesOf(clock)
    if (files === undefined) return this.#assembly.begin()
    const place = { files, clock, folder: '/kept', pair: 'simulated', member: id }
    const failed = (error: unknown) => this.fault(error)
    Promise.resolve(disk && RecordStore.open({ ...place, onError: failed })).then(
      async (store) => {
        this.#assembly.store = store
        this.#assembly.permits = await PermitStore.open(place)
        const storage = this.#pair.options.storage?.(id)
        const votes = storage?.hasVoteFile && storage.disk.permits.filesOf(clock)
        const hasOneCopy = !this.runtime.config.hasTwoCopies
        if (votes)
          this.#assembly.votes = await VoteStore.open({ ...place, files: votes, hasOneCopy })
        this.act(() => this.#assembly.begin())
      },
      // Equivalent to an exit and a restart, because no peer knows this incarnation yet.
      (error) => {
        failed(error)
        clock.setTimer(restartMs, () => this.#openRecord())
      },
    )
  }

  receive(data: Uint8Array, source?: string, seq = 0, forward = false): Promise<Received> {
    return new Promise((resolve, reject) => {
      const input = { data, source, seq, answer: { resolve, reject }, forward }
      this.act(() => this.server.receive(input))
    })
  }

  /** The result arrives as a `switchover` event. */
  switchover(deadlineMs: number): void {
    this.act(() => this.#assembly.handover.switchover(deadlineMs))
  }

  cancelSwitchover(): void {
    this.#assembly.handover.cancel()
  }

  close(refuseCalls: () => void = () => {}, timeoutMs: number = closeTimeoutMs): void {
    const isArbiterUnavailable = () => this.#isArbiterDown
    this.#assembly.handover.stop({ timeoutMs, isArbiterUnavailable, refuseCalls })
  }

  /** SIGKILL. */
  die(): void {
    this.#claims?.close()
    this.#process.die()
    this.#placement.die()
  }

  /** Exits after a clean close. */
  leave(): void {
    this.#assembly.unit?.close()
    this.#process.die()
  }

  /** SIGSTOP. */
  stop(): void {
    if (this.#process.stop()) this.#placement.stop()
  }

  /** Blocks the event loop. The heartbeat thread keeps running. */
  block(): void {
    if (this.#process.block()) this.#placement.loopStalled()
  }

  unblock(): void {
    if (this.#process.unblock()) this.#placement.loopResumed()
  }

  /** Delays every callback by `ms` from now on; 0 restores normal speed. */
  slow(ms: number): void {
    this.#process.slow(ms)
  }

  /** SIGCONT. Either the heartbeat thread or the event loop resumes first, at random. */
  wake(): void {
    const isHeartbeatFirst = this.#pair.options.random() < 0.5
    if (!this.#process.wake()) return
    if (isHeartbeatFirst) return this.#placement.wake()
    this.#pair.options.clock.nextTurn(() => this.#process.isStopped || this.#placement.wake())
  }

  act(run: () => void): void {
    this.#process.act(run)
  }

  linkUp(socket: PeerLink): void {
    const end = new SimSocket(socket, this.#process)
    const link = this.#pair.options.wraps?.link?.(end, this.id) ?? end
    this.#socket = socket
    this.#link = link
    const limits = [this.hello, socket.hello].map(({ settings }) => packetLimitOf(settings))
    this.#decoder = new PacketDecoder(Math.max(...limits))
    this.#assembly.linkUp(link)
  }

  arrive(socket: PeerLink, bytes: Uint8Array): boolean {
    const link = this.#link
    if (this.#socket !== socket || link === undefined) return true
    try {
      const { onData } = this.#pair.options
      const pass = (body: Uint8Array) => this.server.onPacket(link, body)
      const fault = this.#decoder?.push(
        bytes,
        onData ? (body) => onData(body, this.id, pass) : pass,
      )
      return fault === undefined
    } catch (error) {
      this.fault(error)
      return false
    }
  }

  drained(socket: PeerLink): void {
    if (this.#socket === socket) this.server.onLinkWritable()
  }

  linkDown(socket: PeerLink): void {
    if (this.#socket !== socket) return
    this.#socket = undefined
    this.#link = undefined
    this.#decoder?.stop()
    this.#assembly.linkDown(socket, 'the simulated connection ended')
    this.#pair.dial()
  }

  fault(error: unknown): void {
    this.#pair.options.onFault?.(this, asPairError(error, 'ERR_HOTPAIR_INVARIANT'))
  }

  #emit(event: UntimedEvent): void {
    this.#pair.options.onEvent?.(this, event)
  }

  #placeHeartbeat(): SimPlacement {
    const { options, hosts } = this.#pair
    return placeHeartbeat({
      host: hosts[this.id],
      incarnation: this.incarnation,
      clock: this.clock,
      act: (run) => this.act(run),
      nextTurn: (run) => options.clock.nextTurn(run),
      onChange: () => this.#assembly?.onHeartbeatChange(),
      blockFor: (ms) => this.blockInCall(ms),
      moved: (place, reason) => this.#emit({ type: 'unit', place, reason }),
      stuck: (error) => this.fault(asPairError(error, 'ERR_HOTPAIR_UNIT')),
      wraps: options.wraps,
    })
  }

  /** Simulates a call, such as one into the addon, that blocks for `ms`. */
  blockInCall(ms: number): void {
    this.#callEndsAt = this.clock.now() + ms
    this.#pair.block(this.id, ms)
    this.#pair.options.onBlocked?.(this, ms)
  }

  #assemble(program: Program<App>): Assembly<App> {
    const { app, hello, configured } = program
    const pair = this.#pair
    const { options } = pair
    const { server: wrapServer, ...wraps } = options.wraps ?? {}
    const { clock } = this
    const storage = storageOf(options.storage?.(this.id), hello, clock)
    const own = {
      app,
      configured,
      settings: hello.settings,
      clock,
      marks: this.#placement.marks,
      storage,
      memory: options.memory?.(this.id),
    }
    return new Assembly(
      {
        core: coreSettingsOf(options, program),
        server: serverOptionsOf(options, own),
        wraps: { ...wraps, server: (server) => wrapServer?.(server, this) ?? server },
      },
      {
        emit: (event) => this.#emit(event),
        fault: (error) => this.fault(error),
        takeover: (report) => options.onTakeover?.(this, report),
        orphaned: (orphans) => options.onOrphaned?.(this, orphans),
        peerHeard: () => pair.dial(),
        changeArbiter: (identity) => this.#attachArbiter(identity),
        entropy: () => (pair.random64() << 64n) | pair.random64(),
        trace: () => {},
        ended: () => pair.end(this.id),
        isAlive: () => this.isAlive,
      },
    )
  }
}

function serverOptionsOf<App>(
  options: SimOptions<App>,
  own: MemberParts<App>,
): AssemblyOptions<App>['server'] {
  const { ackTimeoutMs, snapshot, deliverTimeoutMs, inDoubt } = options
  const { windowMs, inFlight, inputBytes, outboxBytes, sources, channels, timers } = own.configured
  const limits = { ...options.limits, inputBytes, outboxBytes, sources, channels, timers }
  return {
    ...own,
    pair: 'simulated',
    limits,
    inFlight,
    deliverTimeoutMs,
    askReceiverTimeoutMs: deliverTimeoutMs,
    inDoubt,
    windowMs,
    ackTimeoutMs,
    digestEvery: options.digestEvery ?? defaultDigestEvery,
    digestSliceWork: options.digestSliceWork,
    digestOf: options.wraps?.digestOf,
    openOutbox: () =>
      (options.openOutbox ?? openReferenceOutbox)(outboxCapacity(limits.outboxBytes)),
    snapshot,
    region: regionOf(options, own),
    journal: options.wraps?.journal?.(),
  }
}

function storageOf(
  storage: SimStorage | undefined,
  { pair, member, incarnation, settings }: PeerHello,
  clock: ClockPort,
): StorageOptions | undefined {
  const head = { pair, member, incarnation, settings, begunAt: clock.wall() }
  return storage && { ...storage, disk: storage.disk.diskOf(clock), folder: '/data', head, crc32c }
}

/** The memory for the application's shared state, if it has one. */
function regionOf<App>(
  { wraps }: SimOptions<App>,
  { app, clock }: MemberParts<App>,
): RegionPort | undefined {
  if (app.state === undefined) return undefined
  const region = openReferenceRegion(app.state.bytes, clock)
  return wraps?.region?.(region) ?? region
}

function coreSettingsOf<App>(
  options: SimOptions<App>,
  { hello, configured, arbiter }: Program<App>,
): CoreSettings {
  const { onLoss, onStuckDeliver } = options
  const { windowMs, heartbeatMs, onSuspect, reunion } = configured
  return {
    self: hello.member,
    isObserver: options.observer === hello.member,
    incarnation: hello.incarnation,
    settings: settingsDigest({ ...settingsOf(configured), arbiter }),
    hasArbiter: arbiter !== 'none',
    startWindowMs: 2 * windowMs,
    windowMs,
    heartbeatMs,
    onLoss,
    onSuspect,
    onStuckDeliver,
    reunion,
  }
}

/** Call before binding a port: this may throw, and the next start needs the port. */
function programOf<App>(options: SimOptions<App>, member: SimMember<App>): Program<App> {
  const { id, incarnation } = member
  const app = options.app(member)
  const appVersion = options.appVersion?.(id) ?? ''
  const { sync, copies } = options.storage?.(id) ?? {}
  const canMigrate = app.state === undefined && app.migrate !== undefined
  const defaults = {
    ...agreementOf(options),
    arbiter: options.arbiter ? 'witness' : 'none',
    node: '',
  }
  const { arbiter, node, ...configured } = { ...defaults, ...options.overrides?.(id) }
  const { code, tables } = serviceProgramOf(app) ?? {}
  const settings = {
    appVersion,
    arbiter,
    node,
    ...settingsOf(configured),
    state: tables ? tablesSetting : 'plain',
    ...(code !== undefined && { [codeKey]: code }),
    ...(canMigrate &&
      (options.onResultsDiffer?.(id) === 'continue' ? continueSetting : migrateSetting)),
    ...(options.observer === id && observeSetting),
    ...(sync && { storage: sync }),
    ...(copies === 2 && twoCopiesSetting),
  }
  const hello: PeerHello = {
    protocol: protocolVersion,
    pair: 'simulated',
    member: id,
    incarnation,
    settings,
  }
  return { app, hello, configured, arbiter }
}
