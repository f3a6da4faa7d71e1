/**
 * One member in production: the shared assembly plus the real clock, sockets, addon and disk, and
 * the monitors that report on them. No role decision is made here.
 */

import { randomBytes } from 'node:crypto'
import { asPairError, PairError } from '../api/errors.js'
import type { BeatStatistics } from '../api/status.js'
import { Assembly, type CoreSettings } from '../assembly/assembly.js'
import type { Address } from '../config/addresses.js'
import type { Config } from '../config/index.js'
import type { CoreInput } from '../core/event.js'
import { holdsLastCopy } from '../core/last-copy.js'
import type { State as CoreState } from '../core/state.js'
import type { Heartbeat } from '../native/heartbeat.js'
import { noStatistics } from '../native/heartbeat-statistics.js'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { type KeyedRegion, openRegion } from '../native/region.js'
import { nativeSnapshot } from '../native/snapshot.js'
import { Certificates } from '../peer/certificates.js'
import { Peer } from '../peer/peer.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatState } from '../ports/heartbeat.js'
import type { PeerHandlers } from '../ports/peer.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions, TakeoverReport } from '../ports/server.js'
import { systemClock, wallText } from '../runtime/clock.js'
import { setTrap, type TrapUser } from '../runtime/determinism-guard.js'
import { traceTransition } from '../runtime/diagnostics.js'
import { outboxRoom } from '../server/input/flow-control.js'
import type { Server } from '../server/server.js'
import { Journal } from '../store/journal.js'
import { systemDisk } from '../store/journal-files.js'
import { regionKey, settingsDigest } from '../unit/keys.js'
import type { RemoteHeartbeat } from '../unit/remote-heartbeat.js'
import {
  elapsed,
  frameNo,
  type Incarnation,
  type Instant,
  incarnationOf,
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
  readonly #assembly: Assembly<State>
  readonly #names: PeerNames
  readonly #warmup = new Warmup(systemClock, () => this.state.role !== 'primary')
  readonly #detection = new DetectionTimes(systemClock)
  readonly #closed: Promise<void>
  #setClosed: () => void = () => {}
  #beats: Heartbeat | RemoteHeartbeat | undefined
  #guard: TrapUser | undefined
  readonly memory: Memory<State>
  #isClosing = false
  #expectsTakeover = false
  readonly health: Health<State>
  readonly stateLoss: StateLoss = new StateLoss()

  constructor(config: Config<State>, publish: (event: UntimedEvent) => void) {
    this.#config = config
    this.health = new Health(config, this)
    const emit = (event: UntimedEvent) => {
      this.#detection.note(event)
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
    this.memory = createMemory(config, this)
    this.#assembly = this.#assemble()
    this.server = this.#assembly.server
    const fault = (error: PairError) => this.fault(error)
    const heard = () => this.beatStatistics().links.map(({ udp, tcp }) => udp.heard + tcp.heard)
    this.#peer = createPeer(config, this.incarnation, heard, fault)
    this.orphans = new OrphanReporter(config, { emit, fault })
    this.arbitration = new Arbitration(config, this.#assembly, { emit, fault })
    const seen = { peer: this.#peer, beats: () => this.#beats?.view() }
    this.rejections = new RejectionReporter({ clock: systemClock, ...seen, emit })
    this.secrets = new Secrets(config, this.memory.region, seen)
  }

  get state(): CoreState {
    return this.#assembly.runtime.state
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
      this.#openGuard()
      const hosts = await this.#names.hosts(addresses.self, systemClock, signal)
      this.#beats = await openBeats(this.#config, this.incarnation, hosts, this.#beatsOwner())
      this.#assembly.attachHeartbeat(this.#beats)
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
    this.#assembly.close(this.#config.closeTimeoutMs, {
      isHopeless: () => this.server.replicator.isStuck || this.health.has('peer-refused'),
      closing: () => {
        if (holdsLastCopy(this.state)) this.#reportLastCopy()
        else this.#expectsTakeover = this.state.role === 'primary'
      },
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
    this.#assembly.post(wish)
  }

  /** Returns what ends the block early. */
  announceBlock(atMostMs: number): () => void {
    return this.#assembly.announceBlock(atMostMs)
  }

  fault(error: PairError, frame?: number, channel?: string): void {
    const no = frame === undefined ? undefined : frameNo(frame)
    this.#emit({ type: 'fault', error, frameNo: no, channel })
  }

  #begin(): void {
    if (this.#beats?.hasKilledFormer) this.#emit({ type: 'unit', ...killedFormer })
    this.#assembly.begin()
    this.arbitration.begin()
    this.#warmup.begin()
    this.rejections.open()
    this.health.open()
    this.#names.follow(systemClock, {
      isAway: () => this.state.peer?.condition !== 'alive',
      changed: (link, host) => this.#assembly.unit?.setPeerHost(link, host),
      refused: ({ host, port }, message) => {
        const address = `${host}:${port}`
        this.#emit({ type: 'refused', code: 'ERR_HOTPAIR_ADDRESS', message, address })
      },
    })
  }

  #assemble(): Assembly<State> {
    const config = this.#config
    const marks = config.unit === 'process' ? marksIn(() => this.#beats) : undefined
    const server = { ...config, ...this.memory, clock: systemClock, marks }
    return new Assembly(
      { core: coreSettingsOf(config, this.incarnation), server },
      {
        emit: this.#emit,
        fault: (error, frame, channel) => this.fault(error, frame, channel),
        takeover: (report) => this.#emit(this.#detection.takeover(report)),
        orphaned: (orphans) => this.orphans.report(orphans),
        peerHeard: () => this.#peer.dialNow(),
        linkChanged: ({ address }, reason) =>
          this.#emit({ type: 'link', up: reason === undefined, address, reason }),
        entropy: () => {
          const bytes = randomBytes(16)
          return (bytes.readBigUInt64LE(0) << 64n) | bytes.readBigUInt64LE(8)
        },
        trace: (from, input, to) => {
          traceTransition(from, input, to)
          this.arbitration.note(to)
          this.stateLoss.note(to)
        },
        ended: () => void this.#end(),
      },
    )
  }

  #openGuard(): void {
    const mode = this.#config.trap
    if (mode === 'off') return
    this.#guard = setTrap({ mode, report: (error, frame) => this.fault(error, frame) })
    this.#assembly.guard = this.#guard
  }

  #beatsOwner(): HeartbeatOwner {
    return {
      ring: () => this.#assembly.onHeartbeatChange(),
      moved: (place, reason) => this.#emit({ type: 'unit', place, reason }),
      stuck: (error) => this.fault(asPairError(error, 'ERR_HOTPAIR_UNIT')),
    }
  }

  #peerHandlers(): PeerHandlers {
    return {
      linkUp: (link) => {
        this.secrets.linkUp()
        this.#assembly.linkUp(link)
      },
      packet: (link, body) => this.server.packet(link, body),
      drained: () => this.server.drained(),
      linkDown: (link, reason) => this.#assembly.linkDown(link, reason),
      refused: (refusal) => {
        // The names of data addresses are those of the beats: told once for both.
        const isTold = refusal.code === 'ERR_HOTPAIR_ADDRESS' && this.#names.hasUnknown
        if (!isTold) this.#emit({ type: 'refused', ...refusal })
      },
    }
  }

  async #end(): Promise<void> {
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
    this.#guard?.close()
    await this.#peer.close()
    this.server.release()
    this.#assembly.unit?.close()
    await Promise.all([
      this.arbitration.close(),
      this.orphans.close(),
      this.memory.journal?.close(),
    ])
  }
}

function coreSettingsOf<State>(config: Config<State>, incarnation: Incarnation): CoreSettings {
  const { startWindowMs, windowMs, heartbeatMs, onLoss, onSuspect, onStuckDeliver } = config
  // Members of different versions may be compatible; the handshake decides that.
  const settings = { ...config.settings }
  for (const key of [...versionKeys, ...laterKeys]) delete settings[key]
  return {
    self: config.member,
    isObserver: config.observe,
    incarnation,
    settings: settingsDigest(settings),
    hasArbiter: config.arbiter.kind !== 'none',
    startWindowMs,
    windowMs,
    heartbeatMs,
    onLoss,
    onSuspect,
    onStuckDeliver,
    reunion: config.reunion,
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
