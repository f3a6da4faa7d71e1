/**
 * The parts of one member, joined: rules, server, data link, beat thread. Nothing is decided here.
 *
 * What the link and the beats bring becomes calls of the server and events of the rules; what the
 * rules want done goes to server and unit; what a user should know goes out through `tell`.
 */

import { randomBytes } from 'node:crypto'
import { asPairError, PairError } from '../api/errors.js'
import type { Address } from '../config/addresses.js'
import type { Config } from '../config/index.js'
import type { CoreInput } from '../core/event.js'
import { holdsLastCopy } from '../core/last-copy.js'
import type { CoreConfig, State as CoreState } from '../core/state.js'
import type { Heartbeat } from '../native/heartbeat.js'
import { noStatistics } from '../native/heartbeat-statistics.js'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { type KeyedRegion, openRegion } from '../native/region.js'
import { nativeSnapshot } from '../native/snapshot.js'
import { Certificates } from '../peer/certificates.js'
import { Peer } from '../peer/peer.js'
import type { ClockPort } from '../ports/clock.js'
import type { BeatStatistics, HeartbeatPort, HeartbeatState } from '../ports/heartbeat.js'
import type { PeerHandlers } from '../ports/peer.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { LoopPort, ServerEvents, ServerOptions, TakeoverReport } from '../ports/server.js'
import { systemClock, wallText } from '../runtime/clock.js'
import { setTrap, type TrapUser } from '../runtime/determinism-guard.js'
import { traceTransition } from '../runtime/diagnostics.js'
import { Runtime } from '../runtime/runtime.js'
import { coreInputsFromServer } from '../runtime/server-events.js'
import { afterTransfer } from '../runtime/shutdown.js'
import { outboxRoom } from '../server/input/flow-control.js'
import { Server } from '../server/server.js'
import { Journal } from '../store/journal.js'
import { systemDisk } from '../store/journal-files.js'
import { AnnouncedBlocks } from '../unit/announced-blocks.js'
import { regionKey, settingsDigest } from '../unit/keys.js'
import type { RemoteHeartbeat } from '../unit/remote-heartbeat.js'
import { Unit } from '../unit/unit.js'
import {
  elapsed,
  epochOf,
  frameNo,
  type Incarnation,
  type Instant,
  incarnationOf,
  millis,
  peerOf as otherOf,
} from '../util/branded.js'
import { packetLimit } from '../wire/limits.js'
import { decodePresence } from '../wire/presence.js'
import { laterKeys, migrateSetting, observeSetting, versionKeys } from '../wire/settings.js'
import { Arbitration } from './arbitration.js'
import { PeerNames, systemResolve } from './dns.js'
import { Health } from './health.js'
import { type HeartbeatOwner, killedFormer, marksIn, openBeats } from './heartbeat.js'
import { OrphanReporter } from './orphans.js'
import { RejectionReporter } from './rejections.js'
import { Secrets } from './secrets.js'
import { StateLoss } from './state-loss.js'
import { Warmup } from './warmup.js'

/** How long a stopped member's last word is given to leave before its sockets close. */
const farewellMs = 20

type CoreRequest = Extract<
  CoreInput,
  { type: 'switchover-asked' | 'switchover-cancelled' | 'force-asked' | 'force-cancelled' }
>

export class Host<State> {
  readonly incarnation: Incarnation = incarnationOf(randomBytes(8).readBigUInt64LE() | 1n)
  readonly server: Server<State>
  readonly #config: Config<State>
  readonly #emit: (event: UntimedEvent) => void
  readonly #peer: Peer
  readonly rejections: RejectionReporter
  readonly secrets: Secrets
  readonly arbitration: Arbitration
  readonly orphans: OrphanReporter
  readonly #runtime: Runtime
  readonly #names: PeerNames
  readonly #warmup = new Warmup(systemClock, () => this.state.role !== 'primary')
  readonly #detection = new DetectionTimes(systemClock)
  readonly #closed: Promise<void>
  #setClosed: () => void = () => {}
  #beats: Heartbeat | RemoteHeartbeat | undefined
  readonly #loop: Loop
  readonly memory: Memory<State>
  #unit: Unit | undefined
  #isBegun = false
  #isClosing = false
  #expectsTakeover = false
  readonly health: Health<State>
  readonly stateLoss: StateLoss = new StateLoss()

  constructor(config: Config<State>, publish: (event: UntimedEvent) => void) {
    this.#config = config
    this.health = new Health(config, this)
    const emit = (event: UntimedEvent) => {
      this.health.note(event)
      const loss = this.#stateLossAt(event)
      publish(event)
      if (loss) this.fault(loss)
    }
    this.#emit = emit
    this.#closed = new Promise((resolve) => {
      this.#setClosed = resolve
    })
    this.#names = new PeerNames(config.addresses.peer, systemResolve)
    this.#loop = new Loop(config.trap, () => this.#beats, this)
    this.memory = createMemory(config, this)
    this.server = this.#makeServer()
    const heard = () => this.beatStatistics().links.map(({ udp, tcp }) => udp.heard + tcp.heard)
    this.#peer = createPeer(config, this.incarnation, heard, (error) => this.fault(error))
    this.orphans = new OrphanReporter(config, { emit, fault: (error) => this.fault(error) })
    this.arbitration = new Arbitration(config, {
      post: (happening) => this.#runtime.post(happening),
      emit,
      fault: (error) => this.fault(error),
    })
    this.#runtime = this.#makeRuntime()
    const seen = { peer: this.#peer, beats: () => this.#beats?.view() }
    this.rejections = new RejectionReporter({ clock: systemClock, ...seen, emit })
    this.secrets = new Secrets(config, this.memory.region, seen)
  }

  get state(): CoreState {
    return this.#runtime.state
  }

  /** Undefined until the beats are open. */
  get beats(): HeartbeatState | undefined {
    return this.#beats?.view()
  }

  get unit(): { readonly place: 'embedded' | 'process'; readonly pid: number } {
    const pid = this.#beats?.unitPid ?? 0
    return pid === 0 ? { place: 'embedded', pid: process.pid } : { place: 'process', pid }
  }

  /** Of no link until the beats are open. */
  beatStatistics(since?: BeatStatistics): BeatStatistics {
    return this.#beats?.statistics(since) ?? noStatistics
  }

  /** Opens every port; rejects with nothing left open. */
  async open(): Promise<void> {
    const { addresses, signal } = this.#config
    try {
      this.#loop.open()
      const hosts = await this.#names.hosts(addresses.self, systemClock, signal)
      this.#beats = await openBeats(this.#config, this.incarnation, hosts, this.#beatsOwner())
      this.#unit = this.#makeUnit(this.#beats)
      signal?.throwIfAborted()
      await this.arbitration.open()
      await this.memory.journal?.open()
      await this.#peer.open(this.#peerHandlers())
      signal?.throwIfAborted()
    } catch (error) {
      await this.#shut()
      throw error
    }
    // In the next turn, so that who awaits `openMember` hears everything from the first event on.
    systemClock.nextTurn(() => this.#begin())
  }

  /** Ends this member in an orderly way. Idempotent. */
  close(): Promise<void> {
    if (this.#isClosing) return this.#closed
    this.#isClosing = true
    const isHopeless = () => this.server.replicator.isStuck || this.health.has('peer-refused')
    const { closeTimeoutMs: timeoutMs } = this.#config
    afterTransfer({ clock: systemClock, runtime: this.#runtime, timeoutMs, isHopeless }, () => {
      if (holdsLastCopy(this.state)) this.#reportLastCopy()
      else this.#expectsTakeover = this.state.role === 'primary'
      this.#runtime.post({ type: 'close-asked' })
    })
    return this.#closed
  }

  #reportLastCopy(): void {
    const { whole } = this.server.counts
    if (whole === 0) return
    const text = `closing discards the last copy of the state (frames processed: ${whole}): no peer is in sync`
    this.fault(new PairError('ERR_HOTPAIR_LAST_COPY', text))
  }

  /** The standby stopped or failed while this primary closed, before it could take over. */
  #hasTakeoverFailed(): boolean {
    const { beats, state } = this
    if (!this.#expectsTakeover || beats === undefined || state.role !== 'stopped') return false
    const peer = decodePresence(beats.presence)
    return peer?.epoch === state.epoch && (peer.isBlank || beats.verdict === 'process-gone')
  }

  #stateLossAt(event: UntimedEvent): PairError | undefined {
    if (event.type !== 'role' || !['primary', 'standby'].includes(event.role)) return undefined
    return this.stateLoss.joined(event.history, this.server.counts, systemClock.wall())
  }

  /** Something that its user wants of the rules. */
  ask(wish: CoreRequest): void {
    this.#runtime.post(wish)
  }

  /** Returns what ends the block early. */
  announceBlock(atMostMs: number): () => void {
    return this.#loop.announceBlock(atMostMs)
  }

  fault(error: PairError, frame?: number, channel?: string): void {
    const no = frame === undefined ? undefined : frameNo(frame)
    this.#emit({ type: 'fault', error, frameNo: no, channel })
  }

  #begin(): void {
    this.#isBegun = true
    if (this.#beats?.hasKilledFormer) this.#emit({ type: 'unit', ...killedFormer })
    this.arbitration.begin()
    this.#unit?.look()
    this.#warmup.begin()
    this.rejections.open()
    this.health.open()
    this.#names.follow(systemClock, {
      isAway: () => this.state.peer?.condition !== 'alive',
      changed: (link, host) => this.#unit?.setPeerHost(link, host),
      refused: ({ host, port }, message) => {
        const address = `${host}:${port}`
        this.#emit({ type: 'refused', code: 'ERR_HOTPAIR_ADDRESS', message, address })
      },
    })
  }

  #makeServer(): Server<State> {
    const config = this.#config
    return new Server(
      {
        ...config,
        clock: systemClock,
        ...this.memory,
        isGateOpen: () => this.#unit?.isGateOpen() ?? false,
        loop: this.#loop,
        marks: config.unit === 'process' ? marksIn(() => this.#beats) : undefined,
      },
      this.#serverEvents((happening) => this.#runtime.post(happening)),
    )
  }

  #serverEvents(post: (happening: CoreInput) => void): ServerEvents {
    return {
      ...coreInputsFromServer(this.incarnation, post),
      fault: (error, frame, channel) => this.fault(error, frame, channel),
      skipped: (frame) => this.#emit({ type: 'skipped', ...frame }),
      orphaned: (orphans) => this.orphans.report(orphans),
      takeover: (report) => this.#emit(this.#detection.takeover(report)),
    }
  }

  #makeRuntime(): Runtime {
    return new Runtime(coreConfigOf(this.#config, this.incarnation), {
      clock: systemClock,
      entropy: () => {
        const bytes = randomBytes(16)
        return (bytes.readBigUInt64LE(0) << 64n) | bytes.readBigUInt64LE(8)
      },
      unit: {
        announce: (presence) => this.#unit?.announce(presence),
        openGate: () => this.#unit?.openGate(),
        closeGate: () => this.#unit?.closeGate(),
        arm: (epoch) => this.#unit?.arm(epoch),
        disarm: () => this.#unit?.disarm() ?? epochOf(0),
        watch: (isAwaiting) => this.#unit?.watch(isAwaiting),
      },
      store: this.arbitration.store,
      server: this.server,
      arbiter: this.arbitration.questions,
      emit: this.#emit,
      trace: (from, happening, to) => {
        traceTransition(from, happening, to)
        this.arbitration.note(to)
        this.stateLoss.note(to)
      },
      stopped: () => void this.#end(),
      failed: (cause) => this.fault(asPairError(cause, 'ERR_HOTPAIR_INVARIANT')),
    })
  }

  #beatsOwner(): HeartbeatOwner {
    return {
      ring: () => void (this.#isBegun && this.#unit?.look()),
      moved: (place, reason) => this.#emit({ type: 'unit', place, reason }),
      stuck: (error) => this.fault(asPairError(error, 'ERR_HOTPAIR_UNIT')),
    }
  }

  #makeUnit(beats: HeartbeatPort): Unit {
    return new Unit(beats, {
      clock: systemClock,
      heartbeatMs: this.#config.heartbeatMs,
      post: (happening) => this.#runtime.post(happening),
      emit: (event) => {
        this.#detection.note(event)
        this.#emit(event)
      },
      peerHeard: () => this.#peer.dialNow(),
      lastWords: (marks) => this.server.takeover.lastWords.tell(marks),
    })
  }

  #peerHandlers(): PeerHandlers {
    return {
      linkUp: (link) => {
        this.secrets.linkUp()
        this.server.linkUp(link)
        this.#emit({ type: 'link', up: true, address: link.address, reason: undefined })
        this.#runtime.post({ type: 'link-up', incarnation: link.hello.incarnation })
      },
      packet: (link, body) => this.server.packet(link, body),
      drained: () => this.server.drained(),
      linkDown: (link, reason) => {
        this.server.linkDown()
        this.#unit?.probe()
        this.#emit({ type: 'link', up: false, address: link.address, reason })
        this.#runtime.post({ type: 'link-down', incarnation: link.hello.incarnation })
      },
      refused: (refusal) => {
        // The names of data addresses are those of the beats: told once for both.
        const isTold = refusal.code === 'ERR_HOTPAIR_ADDRESS' && this.#names.hasUnknown
        if (!isTold) this.#emit({ type: 'refused', ...refusal })
      },
    }
  }

  /** The rules have ended: the last word leaves, then everything is closed. */
  async #end(): Promise<void> {
    this.server.close()
    await new Promise<void>((resolve) => systemClock.setTimer(millis(farewellMs), resolve))
    // One that was closed at once and then held up begins only now: what it opens is closed, too.
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve))
    if (this.#hasTakeoverFailed()) this.#reportLastCopy()
    await this.#shut().catch((error) => this.fault(asPairError(error, 'ERR_HOTPAIR_NATIVE')))
    this.#setClosed()
  }

  /** Closes every socket, timer and buffer that is open. */
  async #shut(): Promise<void> {
    await this.#warmup.close()
    this.#names.close()
    this.rejections.close()
    this.health.close()
    this.server.close()
    this.#loop.close()
    await this.#peer.close()
    this.server.release()
    this.#unit?.close()
    await Promise.all([
      this.arbitration.close(),
      this.orphans.close(),
      this.memory.journal?.close(),
    ])
  }
}

/* MERGED core-config.ts:
 * What the rules need to know of a member's settings, which have been checked already.
 *
 * Pure; decides nothing.
 */

/** Beats for which a standby leaves a primary that may live the first claim. */
const headStartBeats = 2

export function coreConfigOf<State>(config: Config<State>, incarnation: Incarnation): CoreConfig {
  const { member, startWindowMs, windowMs, heartbeatMs, arbiter } = config
  // Members of two versions may fit: their greeting on the data link finds that out.
  const settings = { ...config.settings }
  for (const key of [...versionKeys, ...laterKeys]) delete settings[key]
  const { onLoss, onSuspect, onStuckDeliver, reunion } = config
  return {
    ...{ onLoss, onSuspect, onStuckDeliver, reunion },
    self: member,
    isObserver: config.observe,
    incarnation,
    settings: settingsDigest(settings),
    startWindow: millis(startWindowMs),
    window: millis(windowMs),
    hasArbiter: arbiter.kind !== 'none',
    headStart: millis(headStartBeats * heartbeatMs),
  }
}

/* MERGED memory.ts:
 * What one member keeps its replica in: outbox, staging of loads, the region of a shared state, and
 * the journal.
 */

export interface Memory<State> extends Pick<ServerOptions<State>, 'outbox' | 'snapshot'> {
  readonly region: KeyedRegion | undefined
  readonly journal: Journal | undefined
}

/** Whose memory it is. */
export interface MemoryOwner {
  readonly incarnation: Incarnation
  fault(error: PairError): void
}

/** @throws NativeError `ERR_HOTPAIR_SHARED_MEMORY` when the region cannot be had. */
export function createMemory<State>(config: Config<State>, owner: MemoryOwner): Memory<State> {
  const { app, limits, pair, secrets } = config
  const { state } = app
  // The one that may fail comes first, so that nothing is left behind.
  const region = state && openRegion({ bytes: state.bytes, key: regionKey(pair, secrets[0]) })
  const journal = createJournal(config, owner)
  const outbox = openOutbox(outboxRoom(limits.outboxBytes))
  return { region, journal, outbox, snapshot: nativeSnapshot }
}

function createJournal<State>(config: Config<State>, owner: MemoryOwner): Journal | undefined {
  const { pair, member, settings, journal } = config
  if (journal === undefined) return undefined
  const binding = loadBinding()
  return new Journal({
    ...journal,
    disk: systemDisk,
    clock: systemClock,
    head: { pair, member, incarnation: owner.incarnation, settings },
    timeText: wallText,
    crc32c: (data) => binding.crc32c(data),
    failed: (error) => owner.fault(error),
  })
}

/* MERGED peer.ts:
 * The data link of a member: what it is made with. Data ports lie one above control ports.
 */

/** `heard`: beats so far on each link. `fault`: of the own certificate. */
export function createPeer<State>(
  config: Config<State>,
  incarnation: Incarnation,
  heard: () => readonly number[],
  fault: (error: PairError) => void,
): Peer {
  const { pair, member, app, settings, secrets, certificate, addresses, limits, windowMs } = config
  const data = ({ host, port }: Address): Address => ({ host, port: port + 1 })
  return new Peer({
    pair,
    self: member,
    incarnation,
    settings: {
      ...settings,
      ...(app.state === undefined && app.migrate && migrateSetting),
      ...(config.observe && observeSetting),
    },
    secrets,
    certificates:
      certificate &&
      new Certificates(certificate, { other: otherOf(member), clock: systemClock, onFault: fault }),
    listen: addresses.self.map(data),
    dial: addresses.peer.map(data),
    maxPacketBytes: packetLimit(limits.inputBytes),
    clock: systemClock,
    paths: { windowMs, heard },
    random: Math.random,
  })
}

/* MERGED loop.ts:
 * What the server tells of the event loop: which frame is in process, and that it will be blocked.
 *
 * The beat thread shows both to the other member; the development trap looks only while a frame is
 * in process.
 */

/** Who is told what the trap has caught. */
export interface LoopOwner {
  fault(error: PairError, frameNo: number): void
}

export class Loop implements LoopPort {
  readonly #mode: 'off' | 'report' | 'throw'
  readonly #beats: () => HeartbeatPort | undefined
  readonly #owner: LoopOwner
  readonly #blocks: AnnouncedBlocks
  #trap: TrapUser | undefined

  constructor(
    mode: 'off' | 'report' | 'throw',
    beats: () => HeartbeatPort | undefined,
    owner: LoopOwner,
  ) {
    this.#mode = mode
    this.#beats = beats
    this.#owner = owner
    this.#blocks = new AnnouncedBlocks(systemClock, (ms) => beats()?.announceBlock(ms))
  }

  /** From here on until `close` the trap is set, if there is to be one. */
  open(): void {
    const mode = this.#mode
    if (mode === 'off') return
    this.#trap = setTrap({ mode, report: (error, frameNo) => this.#owner.fault(error, frameNo) })
  }

  markFrame(frameNo: number): void {
    this.#beats()?.markFrame(frameNo)
    this.#trap?.markFrame(frameNo)
  }

  announceBlock(atMostMs: number): () => void {
    return this.#blocks.announce(atMostMs)
  }

  close(): void {
    this.#trap?.close()
  }
}

/* MERGED finding.ts:
 * What a takeover rests on: how long the other member had been silent, and when it was found lost.
 * The unit finds it and the server takes over; only here both are known.
 */

interface Found {
  readonly at: Instant
  readonly silenceMs: number
}

export class DetectionTimes {
  readonly #clock: Pick<ClockPort, 'now'>
  /** Undefined while the other one is alive, as far as it is known. */
  #found: Found | undefined

  constructor(clock: Pick<ClockPort, 'now'>) {
    this.#clock = clock
  }

  /** Hears what the unit tells. */
  note(event: UntimedEvent): void {
    if (event.type !== 'verdict') return
    const { verdict, silenceMs } = event
    this.#found = verdict === 'alive' ? undefined : { at: this.#clock.now(), silenceMs }
  }

  /** The event of a takeover that has just been done. */
  takeover({ suspect, phases, ...report }: TakeoverReport): UntimedEvent {
    // One that gave its rule up was not found lost, and nothing was waited for.
    const found = report.verdict === 'renounced' ? undefined : this.#found
    const foundMs = found === undefined ? 0 : elapsed(found.at, this.#clock.now())
    return {
      type: 'takeover',
      ...report,
      frameNo: frameNo(report.frameNo),
      suspect: suspect === undefined ? undefined : frameNo(suspect),
      phases: {
        detectMs: found?.silenceMs ?? 0,
        confirmMs: Math.max(0, foundMs - report.tookMs),
        ...phases,
      },
    }
  }
}
