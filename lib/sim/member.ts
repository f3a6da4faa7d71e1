/**
 * One incarnation of one side of a simulated pair: the shipped server, runtime and unit in a
 * process of virtual time, which can be stopped, woken, killed and closed. All that it does goes
 * through `act`: it waits while the process is stopped and never happens after its death.
 */

import { asPairError } from '../api/errors.js'
import type { Received } from '../api/member.js'
import { Assembly, type AssemblyOptions, type CoreSettings } from '../assembly/assembly.js'
import type { State } from '../core/state.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { PeerHello, PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions } from '../ports/server.js'
import type { ArbiterClaims } from '../runtime/arbiter-claims.js'
import type { Runtime } from '../runtime/runtime.js'
import { outboxRoom } from '../server/input/flow-control.js'
import type { Server } from '../server/server.js'
import { RecordStore } from '../store/record-store.js'
import { type Incarnation, type MemberId, millis } from '../util/branded.js'
import { protocolVersion } from '../wire/hello.js'
import { packetLimit } from '../wire/limits.js'
import { PacketDecoder } from '../wire/packet.js'
import { migrateSetting, observeSetting } from '../wire/settings.js'
import { processClock, type SimTime } from './clock.js'
import type { SimDisk } from './disk.js'
import { type SimHost, type SimSeat, takeSeat } from './host.js'
import type { SimEndOwner } from './network.js'
import type { GenericSimOptions, GenericSimWraps } from './options.js'
import { openReferenceOutbox } from './outbox.js'
import { SimProcess, SimSocket } from './process.js'
import { openReferenceRegion } from './region.js'

/** The default of the option. */
const closeTimeoutMs = 20_000
/** How long a service manager takes to restart a process. */
const restartMs = millis(100)

export type SimOptions<App> = GenericSimOptions<App, SimMember<App>>
export type SimWraps<App> = GenericSimWraps<SimMember<App>>

/** What a member needs of the simulated pair around it. */
export interface SimWorld<App> {
  readonly options: SimOptions<App>
  readonly hosts: Readonly<Record<MemberId, SimHost>>
  timeOf(id: MemberId): SimTime
  diskOf(id: MemberId): SimDisk | undefined
  random64(): bigint
  dial(): void
  block(id: MemberId, ms: number): void
  end(id: MemberId): void
}

export class SimMember<App> implements SimEndOwner {
  readonly id: MemberId
  readonly incarnation: Incarnation
  /** Of this incarnation, in sentences and keys. */
  readonly name: string
  readonly hello: PeerHello
  readonly server: Server<App>
  readonly runtime: Runtime
  readonly beats: HeartbeatPort
  /** Time as this process has it: timers fire while it runs. */
  readonly clock: ClockPort
  readonly #pair: SimWorld<App>
  readonly #assembly: Assembly<App>
  readonly #process: SimProcess
  readonly #seat: SimSeat
  /** On the clock of the host: when the call ends in which the loop stands. */
  #callEndsAt = 0
  readonly #claims: ArbiterClaims | undefined
  #decoder: PacketDecoder | undefined
  /** As it came, and as the server has it. */
  #socket: PeerLink | undefined
  #link: PeerLink | undefined

  constructor(pair: SimWorld<App>, id: MemberId, incarnation: Incarnation) {
    this.#pair = pair
    this.id = id
    this.incarnation = incarnation
    this.name = `${id}.${incarnation.toString(36)}`
    this.#process = new SimProcess(pair.options.clock)
    const own = { act: (run: () => void) => this.act(run), callEndsAt: () => this.#callEndsAt }
    this.clock = processClock(pair.options.clock, pair.timeOf(id), own)
    const program = programOf(pair.options, this)
    this.hello = program.hello
    this.#seat = this.#takeSeat()
    this.beats = pair.options.wraps?.beats?.(this.#seat.beats, this) ?? this.#seat.beats
    this.#assembly = this.#assemble(program)
    this.server = this.#assembly.server
    this.runtime = this.#assembly.runtime
    const arbiter = pair.options.arbiter?.(id)
    this.#claims =
      arbiter &&
      this.#assembly.attachArbiter({
        arbiter: pair.options.wraps?.arbiter?.(arbiter) ?? arbiter,
        post: (input) => this.act(() => this.#assembly.post(input)),
        reach: () => {},
      })
    this.#assembly.attachHeartbeat(this.beats)
  }

  /** The stored record has been read and the core has started. */
  get isBegun(): boolean {
    return this.#assembly.isBegun
  }

  get isAlive(): boolean {
    return this.#process.isAlive
  }

  get isRunning(): boolean {
    return this.#process.isRunning
  }

  /** It runs, and so does what sends its beats. */
  get isBeating(): boolean {
    return this.isRunning && this.#seat.isBeating
  }

  /** Something waits for its event loop. */
  get isBehind(): boolean {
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

  /** Reads the stored record, if the host has a disk, and starts the core. */
  open(): void {
    const { id, clock } = this
    const disk = this.#pair.diskOf(id)
    if (disk === undefined) return this.#assembly.begin()
    const place = { files: disk.filesOf(clock), clock, folder: '/kept', pair: 'simulated' }
    const failed = (error: unknown) => this.fault(error)
    RecordStore.open({ ...place, member: id, failed }).then(
      (store) => {
        this.#assembly.store = store
        this.act(() => this.#assembly.begin())
      },
      // Stands for an exit and a restart: no peer knows this incarnation yet.
      (error) => {
        failed(error)
        clock.setTimer(restartMs, () => this.open())
      },
    )
  }

  receive(data: Uint8Array, source?: string, seq = 0): Promise<Received> {
    return new Promise((resolve, reject) => {
      this.act(() => this.server.receive({ data, source, seq, answer: { resolve, reject } }))
    })
  }

  /** How it ends comes as an event `switchover`. */
  switchover(deadlineMs: number): void {
    this.act(() => this.#assembly.post({ type: 'switchover-asked', deadline: millis(deadlineMs) }))
  }

  close(): void {
    this.#assembly.close(closeTimeoutMs)
  }

  /** kill -9. */
  die(): void {
    this.#claims?.close()
    this.#process.die()
    this.#seat.die()
  }

  /** It has ended in order. */
  leave(): void {
    this.#assembly.unit?.close()
    this.#process.die()
  }

  /** SIGSTOP. */
  stop(): void {
    if (this.#process.stop()) this.#seat.stop()
  }

  /** The event loop stands still; the beat thread does not. */
  block(): void {
    if (this.#process.block()) this.#seat.loopStands()
  }

  unblock(): void {
    if (this.#process.unblock()) this.#seat.loopRuns()
  }

  /** Each thing that this process does takes `ms` from now on; 0: no time, as before. */
  slow(ms: number): void {
    this.#process.slow(ms)
  }

  /** SIGCONT. Which thread runs first is chance; what waits runs in the order in which it came. */
  wake(): void {
    const isBeatThreadFirst = this.#pair.options.random() < 0.5
    if (!this.#process.wake()) return
    if (isBeatThreadFirst) return this.#seat.wake()
    this.#pair.options.clock.nextTurn(() => this.#process.isStopped || this.#seat.wake())
  }

  act(run: () => void): void {
    this.#process.act(run)
  }

  linkUp(socket: PeerLink): void {
    const end = new SimSocket(socket, this.#process)
    const link = this.#pair.options.wraps?.link?.(end, this.id) ?? end
    this.#socket = socket
    this.#link = link
    this.#decoder = new PacketDecoder(packetLimit(this.#pair.options.limits.inputBytes))
    this.#assembly.linkUp(link)
  }

  arrive(socket: PeerLink, bytes: Uint8Array): boolean {
    const link = this.#link
    if (this.#socket !== socket || link === undefined) return true
    try {
      const fault = this.#decoder?.push(bytes, (body) => this.server.packet(link, body))
      return fault === undefined
    } catch (error) {
      this.fault(error)
      return false
    }
  }

  drained(socket: PeerLink): void {
    if (this.#socket === socket) this.server.drained()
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

  #tell(event: UntimedEvent): void {
    this.#pair.options.onEvent?.(this, event)
  }

  #takeSeat(): SimSeat {
    const { options, hosts } = this.#pair
    return takeSeat({
      host: hosts[this.id],
      incarnation: this.incarnation,
      clock: this.clock,
      act: (run) => this.act(run),
      nextTurn: (run) => options.clock.nextTurn(run),
      look: () => this.#assembly?.onHeartbeatChange(),
      hold: (ms) => this.#standInCall(ms),
      moved: (place, reason) => this.#tell({ type: 'unit', place, reason }),
      stuck: (error) => this.fault(asPairError(error, 'ERR_HOTPAIR_UNIT')),
      wraps: options.wraps,
    })
  }

  /** A call into the addon that takes `ms`: time passes inside it. */
  #standInCall(ms: number): void {
    this.#callEndsAt = this.clock.now() + ms
    this.#pair.block(this.id, ms)
    this.#pair.options.onHold?.(this, ms)
  }

  #assemble({ app, hello }: Program<App>): Assembly<App> {
    const pair = this.#pair
    const { options } = pair
    const { server: wrapServer, ...wraps } = options.wraps ?? {}
    const own = { app, settings: hello.settings, clock: this.clock, marks: this.#seat.marks }
    return new Assembly(
      {
        core: coreSettingsOf(options, this),
        server: serverOptionsOf(options, own),
        wraps: { ...wraps, server: (server) => wrapServer?.(server, this) ?? server },
      },
      {
        emit: (event) => this.#tell(event),
        fault: (error) => this.fault(error),
        takeover: (report) => options.onTakeover?.(this, report),
        orphaned: (orphans) => options.onOrphaned?.(this, orphans),
        peerHeard: () => pair.dial(),
        entropy: () => (pair.random64() << 64n) | pair.random64(),
        trace: () => {},
        ended: () => pair.end(this.id),
        isAlive: () => this.isAlive,
      },
    )
  }
}

/* MERGED sim-parts.ts:
 * What the shipped parts of a simulated member are opened with: the rules and the server.
 */

/** Frames from one digest to the next: many digests in a short run. */
const usualDigestEvery = 50

/** What differs from member to member. */
type Own<App> = Pick<ServerOptions<App>, 'app' | 'settings' | 'clock' | 'marks'>

function serverOptionsOf<App>(
  options: SimOptions<App>,
  own: Own<App>,
): AssemblyOptions<App>['server'] {
  const { limits, windowMs, ackTimeoutMs, inFlight, snapshot, deliverTimeoutMs, inDoubt } = options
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
    digestEvery: options.digestEvery ?? usualDigestEvery,
    digestOf: options.wraps?.digestOf,
    outbox: openReferenceOutbox(outboxRoom(limits.outboxBytes)),
    snapshot,
    region: regionOf(options, own),
    journal: options.wraps?.journal?.(),
  }
}

/** Where a shared state of the application lies. */
function regionOf<App>(
  { wraps }: SimOptions<App>,
  { app, clock }: Own<App>,
): RegionPort | undefined {
  if (app.state === undefined) return undefined
  const region = openReferenceRegion(app.state.bytes, clock)
  return wraps?.region?.(region) ?? region
}

function coreSettingsOf<App>(options: SimOptions<App>, member: SimMember<App>): CoreSettings {
  const { windowMs, heartbeatMs, arbiter, onLoss, onSuspect, onStuckDeliver, reunion } = options
  return {
    self: member.id,
    isObserver: options.observer === member.id,
    incarnation: member.incarnation,
    settings: 1n,
    hasArbiter: arbiter !== undefined,
    startWindowMs: 2 * windowMs,
    windowMs,
    heartbeatMs,
    onLoss,
    onSuspect,
    onStuckDeliver,
    reunion,
  }
}

/* MERGED sim-program.ts:
 * What one simulated member runs: the application, its version, and what the other one is told.
 */

export interface Program<App> extends Pick<ServerOptions<App>, 'app'> {
  readonly hello: PeerHello
}

/** Called before the process takes a port: it may throw, and the next start needs that port. */
export function programOf<App>(options: SimOptions<App>, member: SimMember<App>): Program<App> {
  const { id, incarnation } = member
  const app = options.app(member)
  const appVersion = options.appVersion?.(id) ?? ''
  const canMigrate = app.state === undefined && app.migrate !== undefined
  const settings = {
    appVersion,
    ...(canMigrate && migrateSetting),
    ...(options.observer === id && observeSetting),
  }
  const hello: PeerHello = {
    protocol: protocolVersion,
    pair: 'simulated',
    member: id,
    incarnation,
    settings,
  }
  return { app, hello }
}
