/**
 * One incarnation of one side of a simulated pair: the shipped server, runtime and unit in a
 * process of virtual time, which can be stopped, woken, killed and closed. All that it does goes
 * through `act`: it waits while the process is stopped and never happens after its death.
 */

import { asPairError } from '../api/errors.js'
import type { CoreInput } from '../core/event.js'
import type { CoreConfig, Remembered, State } from '../core/state.js'
import { step } from '../core/step.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { PeerHello, PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { RuntimePorts, StorePort, UnitPort, UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions } from '../ports/server.js'
import { ArbiterClaims } from '../runtime/arbiter-claims.js'
import { Runtime } from '../runtime/runtime.js'
import { coreInputsFromServer } from '../runtime/server-events.js'
import { afterTransfer } from '../runtime/shutdown.js'
import { outboxRoom } from '../server/input/flow-control.js'
import type { Received } from '../server/input/queue.js'
import { Server } from '../server/server.js'
import { RecordStore } from '../store/record-store.js'
import { AnnouncedBlocks } from '../unit/announced-blocks.js'
import { Unit } from '../unit/unit.js'
import { type Incarnation, type MemberId, millis } from '../util/branded.js'
import { protocolVersion } from '../wire/hello.js'
import { packetLimit } from '../wire/limits.js'
import { PacketDecoder } from '../wire/packet.js'
import { migrateSetting, observeSetting } from '../wire/settings.js'
import { processClock } from './clock.js'
import type { SimDisk } from './disk.js'
import { type SimSeat, takeSeat } from './host.js'
import type { SimEndOwner } from './network.js'
import type { SimOptions } from './options.js'
import { openReferenceOutbox } from './outbox.js'
import type { SimPair } from './pair.js'
import { SimProcess, SimSocket } from './process.js'
import { openReferenceRegion } from './region.js'

/** How long a closed member stays, so that its last word leaves. */
const farewellMs = 20
/** The default of the option. */
const closeTimeoutMs = 20_000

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
  readonly #pair: SimPair<App>
  readonly #unit: Unit
  readonly #blocks: AnnouncedBlocks
  readonly #process: SimProcess
  readonly #seat: SimSeat
  /** On the clock of the host: when the call ends in which the loop stands. */
  #callEndsAt = 0
  readonly #right: SimRight<App>
  /** It has read what it kept: from here on it is somebody. */
  isBegun = false
  #decoder: PacketDecoder | undefined
  /** As it came, and as the server has it. */
  #socket: PeerLink | undefined
  #link: PeerLink | undefined

  constructor(pair: SimPair<App>, id: MemberId, incarnation: Incarnation) {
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
    this.#blocks = new AnnouncedBlocks(this.clock, (ms) => this.beats.announceBlock(ms))
    this.server = this.#makeServer(program)
    const post = (happening: CoreInput) => this.#post(happening)
    this.#right = new SimRight(this, pair, post)
    this.runtime = this.#makeRuntime()
    this.#unit = new Unit(this.beats, {
      ...{ post, clock: this.clock, heartbeatMs: pair.options.heartbeatMs },
      emit: (event) => this.#tell(event),
      peerHeard: () => pair.dial(),
      lastWords: (marks) => this.server.takeover.lastWords.tell(marks),
    })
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

  open(): void {
    this.#right.open(() => {
      this.isBegun = true
      // As `Host` does: what the beat thread counts from here on is news.
      this.#unit.look()
    })
  }

  receive(data: Uint8Array, source?: string, seq = 0): Promise<Received> {
    return new Promise((resolve, reject) => {
      this.act(() => this.server.receive({ data, source, seq, answer: { resolve, reject } }))
    })
  }

  /** How it ends comes as an event `switchover`. */
  switchover(deadlineMs: number): void {
    this.act(() => this.#post({ type: 'switchover-asked', deadline: millis(deadlineMs) }))
  }

  close(): void {
    const { clock, runtime } = this
    const close = () => this.#post({ type: 'close-asked' })
    afterTransfer({ clock, runtime, timeoutMs: closeTimeoutMs }, close)
  }

  /** kill -9. */
  die(): void {
    this.#right.claims?.close()
    this.#process.die()
    this.#seat.die()
  }

  /** It has ended in order. */
  leave(): void {
    this.#unit.close()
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
    this.server.linkUp(link)
    this.#post({ type: 'link-up', incarnation: link.hello.incarnation })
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
    this.server.linkDown()
    this.#unit.probe()
    this.#post({ type: 'link-down', incarnation: socket.hello.incarnation })
    this.#pair.dial()
  }

  fault(error: unknown): void {
    this.#pair.options.onFault?.(this, asPairError(error, 'ERR_HOTPAIR_INVARIANT'))
  }

  /** The rules have ended, as `Member` does it: the last word leaves, then the process ends. */
  #end(): void {
    this.server.close()
    this.clock.setTimer(millis(farewellMs), () => this.#pair.end(this.id))
  }

  #post(happening: CoreInput): void {
    if (this.isAlive) this.runtime.post(happening)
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
      look: () => this.isBegun && this.#unit.look(),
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

  #makeServer({ app, hello }: Program<App>): Server<App> {
    const { options } = this.#pair
    const isGateOpen = () => this.#unit.isGateOpen()
    const own = {
      ...{ app, settings: hello.settings, clock: this.clock, marks: this.#seat.marks },
      loop: loopOf(this.beats, this.#blocks),
      isGateOpen: options.wraps?.isGateOpen?.(isGateOpen) ?? isGateOpen,
    }
    return new Server<App>(serverOptionsOf(options, own), {
      ...coreInputsFromServer(this.incarnation, (happening) => this.#post(happening)),
      fault: (error) => this.fault(error),
      skipped: (frame) => this.#tell({ type: 'skipped', ...frame }),
      takeover: (report) => options.onTakeover?.(this, report),
      orphaned: (orphans) => options.onOrphaned?.(this, orphans),
    })
  }

  #makeRuntime(): Runtime {
    const { wraps } = this.#pair.options
    const ports: RuntimePorts = {
      clock: this.clock,
      entropy: () => (this.#pair.random64() << 64n) | this.#pair.random64(),
      unit: unitPortOf(() => this.#unit),
      store: this.#right.store,
      server: wraps?.server?.(this.server, this) ?? this.server,
      arbiter: this.#right.claims,
      emit: (event) => this.#tell(event),
      ...{ trace: () => {}, stopped: () => this.#end() },
      failed: (error) => this.fault(error),
    }
    const config = coreConfigOf(this.#pair.options, this)
    return new Runtime(config, ports, wraps?.step?.(step) ?? step)
  }
}

/* MERGED sim-parts.ts:
 * What the shipped parts of a simulated member are opened with: the rules and the server.
 */

/** Frames from one digest to the next: many digests in a short run. */
const usualDigestEvery = 50

/** What differs from member to member. */
type Own<App> = Pick<
  ServerOptions<App>,
  'app' | 'settings' | 'clock' | 'marks' | 'loop' | 'isGateOpen'
>

export function serverOptionsOf<App>(options: SimOptions<App>, own: Own<App>): ServerOptions<App> {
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

/** What the server tells the beat thread of the event loop. */
export function loopOf(
  beats: HeartbeatPort,
  blocks: AnnouncedBlocks,
): ServerOptions<unknown>['loop'] {
  return {
    markFrame: (no) => beats.markFrame(no),
    announceBlock: (atMostMs) => blocks.announce(atMostMs),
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

export function coreConfigOf<App>(
  options: SimOptions<App>,
  { id, incarnation }: { readonly id: MemberId; readonly incarnation: Incarnation },
): CoreConfig {
  const { windowMs, heartbeatMs, arbiter, onLoss, onSuspect, onStuckDeliver, reunion } = options
  return {
    self: id,
    isObserver: options.observer === id,
    incarnation,
    settings: 1n,
    startWindow: millis(2 * windowMs),
    window: millis(windowMs),
    hasArbiter: arbiter !== undefined,
    headStart: millis(2 * heartbeatMs),
    onLoss,
    onSuspect,
    onStuckDeliver,
    reunion,
  }
}

/** The unit as the runtime has it, which is there before it. */
export function unitPortOf(unit: () => UnitPort): UnitPort {
  return {
    announce: (presence) => unit().announce(presence),
    openGate: () => unit().openGate(),
    closeGate: () => unit().closeGate(),
    arm: (epoch) => unit().arm(epoch),
    disarm: () => unit().disarm(),
    watch: (isAwaiting) => unit().watch(isAwaiting),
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

/* MERGED sim-right.ts:
 * What the right of a simulated member rests on beside the other one, as `lib/member/right.ts`: its
 * record on the disk of its host, and the arbiter.
 *
 * What either says reaches the process like anything else: when its loop runs.
 */

/** What a service manager takes to start a process again. */
const restart = millis(100)

export class SimRight<App> {
  readonly claims: ArbiterClaims | undefined
  /** What the runtime has the store do. */
  readonly store: StorePort
  readonly #member: SimMember<App>
  readonly #disk: SimDisk | undefined
  readonly #post: (happening: CoreInput) => void
  #kept: RecordStore | undefined

  constructor(member: SimMember<App>, pair: SimPair<App>, post: (happening: CoreInput) => void) {
    const { wraps, arbiter: reached } = pair.options
    this.#member = member
    this.#disk = pair.diskOf(member.id)
    this.#post = post
    const own: StorePort = {
      save: (record) => this.#kept?.save(record),
      note: (record, highest) => this.#kept?.note(record, highest),
    }
    this.store = wraps?.store?.(own) ?? own
    const arbiter = reached?.(member.id)
    this.claims =
      arbiter &&
      new ArbiterClaims({
        arbiter: wraps?.arbiter?.(arbiter) ?? arbiter,
        clock: member.clock,
        post: (happening) => member.act(() => post(happening)),
        reach: () => {},
      })
  }

  /** The rules begin when what was kept is known, at once where there is no disk; then `begun`. */
  open(begun: () => void): void {
    if (this.#disk === undefined) return this.#begin(undefined, begun)
    const { id, clock } = this.#member
    const place = { files: this.#disk.filesOf(clock), clock, folder: '/kept', pair: 'simulated' }
    const failed = (error: unknown) => this.#member.fault(error)
    RecordStore.open({ ...place, member: id, failed }).then(
      (kept) => {
        this.#kept = kept
        this.#member.act(() => this.#begin(kept.remembered, begun))
      },
      // The process ends, and is started again: nobody has heard of this incarnation yet.
      (error) => {
        failed(error)
        clock.setTimer(restart, () => this.open(begun))
      },
    )
  }

  #begin(remembered: Remembered | undefined, begun: () => void): void {
    this.claims?.open()
    this.#post(remembered === undefined ? { type: 'opened' } : { type: 'opened', remembered })
    begun()
  }
}
