/**
 * The production environment around the shared assembly (`assembly/assembly.ts`).
 *
 * The assembly contains the core, the server and the unit, and runs unchanged in the simulator. The
 * host supplies the real clock, sockets, addon and disk, opens and closes them in order, and runs
 * the monitors that report on them. It makes no role decision.
 */

import { randomBytes, randomFillSync } from 'node:crypto'
import { agreementOf } from '../api/agreement.js'
import { asPairError, PairError } from '../api/errors.js'
import type { Status } from '../api/member.js'
import type { App } from '../api/options.js'
import { programOf } from '../api/program.js'
import type { BeatStatistics } from '../api/status.js'
import { withArchive } from '../archive/system.js'
import { Assembly, type CoreSettings } from '../assembly/assembly.js'
import type { Config } from '../config/index.js'
import { lacksRecordedState } from '../core/cold-start.js'
import type { CoreInput } from '../core/event.js'
import { holdsLastCopy } from '../core/last-copy.js'
import type { CoreConfig, State as CoreState, StartingState } from '../core/state.js'
import { systemDisk } from '../files/disk.js'
import { Journal } from '../files/journal.js'
import { setTrap, type TrapHandle } from '../globals/determinism-guard.js'
import { coldStartReason } from '../health/readiness.js'
import { preventedBy } from '../health/table.js'
import { SystemMemory } from '../memory/system.js'
import type { Heartbeat, HeartbeatView } from '../native/heartbeat.js'
import { noStatistics } from '../native/heartbeat-statistics.js'
import { nativeLinks } from '../native/link.js'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { type KeyedRegion, openRegion } from '../native/region.js'
import { nativeSnapshot } from '../native/snapshot.js'
import { Certificates } from '../peer/certificates.js'
import { Peer } from '../peer/peer.js'
import type { PeerHandlers } from '../ports/peer.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { loopIdleMs, systemClock, wallText } from '../runtime/clock.js'
import { traceTransition } from '../runtime/diagnostics.js'
import { outboxCapacity } from '../server/input/flow-control.js'
import { defaultSliceWork } from '../server/inspect/state-digests.js'
import type { Server } from '../server/server.js'
import { type FolderLock, openStorage, storageOptionsOf } from '../storage/system.js'
import { regionKey, settingsDigest } from '../unit/keys.js'
import type { RemoteHeartbeat } from '../unit/remote-heartbeat.js'
import { frameNo, type Incarnation, incarnationOf, peerOf } from '../util/branded.js'
import { type Address, hostOf } from '../util/net.js'
import { packetLimit } from '../wire/limits.js'
import { decodePresence } from '../wire/presence.js'
import {
  clientsKey,
  connectorKey,
  continueSetting,
  hasTables,
  laterKeys,
  migrateSetting,
  observeSetting,
  type Settings,
  twoCopiesSetting,
  versionKeys,
} from '../wire/settings.js'
import { Arbitration } from './arbitration.js'
import { CallWatchdog } from './call-watchdog.js'
import { DetectionTimes } from './detection-times.js'
import { PeerResolver, type ResolvedHosts, systemResolve } from './dns.js'
import { Health } from './health.js'
import { forwardMarks, openMemberHeartbeat } from './heartbeat.js'
import { Keeper } from './keeper.js'
import { OrphanReporter } from './orphans.js'
import { RejectionReporter } from './rejections.js'
import { Resources, readStarvedMs } from './resources.js'
import { Secrets } from './secrets.js'
import { hasBegunToWait, StateLoss } from './state-loss.js'
import { Warmup, type WarmupParts } from './warmup.js'

/** The core's inputs that come from the user. */
type UserRequest = Extract<CoreInput, { type: 'force-asked' | 'force-cancelled' }>

export type HostConfig<State> = Config<State> & Pick<WarmupParts, 'loadSimulation'>

/** Construct it, await `open()`, and end it with `close()`. */
export class Host<State> {
  readonly incarnation: Incarnation = incarnationOf(randomBytes(8).readBigUInt64LE() | 1n)
  readonly server: Server<State>
  /** As configured, until `movePeer`. */
  peerAddresses: readonly Address[]
  readonly #config: Config<State>
  readonly #publish: (event: UntimedEvent) => void
  readonly #assembly: Assembly<State>

  // The environment.
  readonly journal: Journal | undefined
  readonly arbitration: Arbitration<State>
  readonly #memory: SystemMemory
  readonly #peer: Peer
  readonly #resolver: PeerResolver
  /** Undefined until `open()` has started it. */
  #heartbeat: Heartbeat | RemoteHeartbeat | undefined
  #guard: TrapHandle | undefined
  #keeper: Keeper | undefined
  #watchdog: CallWatchdog | undefined
  #storageLock: FolderLock | undefined
  /** The process at the other end of the most recent data link. */
  #lastLinked: Incarnation | undefined
  /** The overridden settings that were reported last. */
  #overridden: string | undefined

  // Monitors and background work.
  readonly health: Health<State>
  readonly orphans: OrphanReporter
  readonly rejections: RejectionReporter
  readonly resources: Resources
  readonly secrets: Secrets
  readonly stateLoss: StateLoss = new StateLoss()
  readonly #detection = new DetectionTimes(systemClock)
  readonly #warmup: Warmup

  /** This member closed as primary and relies on its standby to keep the state. */
  #expectsTakeover = false
  /** This member closed with the last copy of the state, which only its storage can keep. */
  #needsStorage = false
  /** The last reason for waiting that was reported since the member became `starting`. */
  #lastWaiting: string | undefined
  #resolveClosed: () => void = () => {}
  readonly #closed = new Promise<void>((resolve) => {
    this.#resolveClosed = resolve
  })

  /**
   * `deliver` replaces that of the application.
   *
   * @throws NativeError if the shared state or the outbox cannot be allocated.
   */
  constructor(
    config: HostConfig<State>,
    publish: (event: UntimedEvent) => void,
    deliver?: App<State>['deliver'],
  ) {
    this.#config = config
    this.peerAddresses = config.addresses.peer
    this.#publish = publish
    const emit = this.#emit
    const fault = (error: PairError) => this.fault(error)
    const heartbeat = () => this.#heartbeat?.view()
    const receivedPerLink = () =>
      this.beatStatistics().links.map(({ udp, tcp }) => udp.heard + tcp.heard)

    // First, so that another runtime gets this error, and not one about its imitation of V8.
    loadBinding()
    this.#memory = new SystemMemory(config.memoryLimitBytes)
    this.health = new Health(config, this)
    const isWarmupWanted = () => this.state.role !== 'primary'
    this.#warmup = new Warmup(systemClock, isWarmupWanted, {
      hasUnit: config.unit === 'process',
      hasArbiter: config.arbiter.kind !== 'none',
      openLink: config.nativeLink ? nativeLinks(config.secrets.length > 0) : undefined,
      loadSimulation: config.loadSimulation,
    })
    this.#resolver = new PeerResolver(config.addresses.peer, systemResolve)
    // The region is the likeliest to fail, so it comes first and leaves nothing behind.
    const region = createRegion(config)
    this.journal = createJournal(config, this.incarnation, fault)
    this.#assembly = this.#assemble(region, deliver)
    this.server = this.#assembly.server
    const mayReplaceLink = () =>
      this.state.role === 'standby' || this.state.peer?.presence.role === 'standby'
    const peer = createPeer(config, this.incarnation, { receivedPerLink, mayReplaceLink, fault })
    this.#peer = peer
    this.orphans = new OrphanReporter(config, { emit, fault })
    this.arbitration = new Arbitration(config, this.#assembly, { emit, fault })
    this.rejections = new RejectionReporter({ clock: systemClock, peer, heartbeat, emit })
    this.resources = new Resources({
      clock: systemClock,
      memory: () => this.#memory.sample(),
      stateBytes: () => this.server.stateBytes,
      hasTables: hasTables(config.settings),
      timers: () => this.server.timers,
      hangAfterMs: () => this.server.agreement.hangAfterMs,
      isInSync: () => this.state.role === 'primary' || this.state.role === 'standby',
      idleMs: loopIdleMs,
      starvedMs: readStarvedMs,
      announcedMs: () => this.#assembly.announcedMs,
    })
    this.secrets = new Secrets(config, { region, peer, heartbeat })
  }

  get state(): CoreState {
    return this.#assembly.runtime.state
  }

  get coreConfig(): CoreConfig {
    return this.#assembly.runtime.config
  }

  get isClosing(): boolean {
    return this.handover.isClosing
  }

  get isArbiterUnavailable(): boolean {
    const prevents = preventedBy(this.health.problems, this.#config.member)
    return this.arbitration.isArbiterUnreachable || prevents('claims')
  }

  get handover(): Assembly<State>['handover'] {
    return this.#assembly.handover
  }

  /** Describes the settings that differ from the peer's, and what both use meanwhile. */
  get settingDifferences(): string | undefined {
    return this.#assembly.negotiation.differences
  }

  get lacksRecordedState(): boolean {
    return lacksRecordedState(this.state, this.#assembly.runtime.config)
  }

  /** What the heartbeat thread knows of the peer. Undefined until it runs. */
  get heartbeat(): HeartbeatView | undefined {
    return this.#heartbeat?.view()
  }

  setCounters(counters: Uint8Array): void {
    this.#heartbeat?.setCounters(counters)
  }

  get unit(): Status['unit'] {
    const pid = this.#heartbeat?.unitPid ?? 0
    return pid === 0 ? { place: 'embedded', pid: process.pid } : { place: 'process', pid }
  }

  get keeper(): Status['keeper'] {
    return this.#keeper?.status ?? { state: 'off', pid: undefined, reason: undefined }
  }

  beatStatistics(since?: BeatStatistics): BeatStatistics {
    return this.#heartbeat?.statistics(since) ?? noStatistics
  }

  /** Opens the sockets and files, then starts the core. If it rejects, nothing is left open. */
  async open(first?: () => Promise<void>): Promise<void> {
    const { addresses, signal } = this.#config
    try {
      if (first !== undefined) await first()
      this.#installGuard()
      if (this.#config.keeper) this.#keeper = Keeper.acquire()
      const hosts = await this.#resolver.resolveAll(addresses.self, systemClock, this.#config)
      this.#heartbeat = await this.#openHeartbeat(hosts)
      this.#assembly.attachHeartbeat(this.#heartbeat)
      signal?.throwIfAborted()
      await this.arbitration.open()
      await this.journal?.open()
      const { storage } = this.server
      if (storage) this.#storageLock = await openStorage(storage.place, () => storage.open())
      await this.#openWatchdog()
      await this.arbitration.openPermits()
      await this.#openDataLink(hosts)
      signal?.throwIfAborted()
    } catch (error) {
      await this.#release()
      throw error
    }
    // Start in the next turn, so that listeners added after `await openMember()` miss no event.
    systemClock.nextTurn(() => this.#start())
  }

  /** Stops the core, then releases everything. Idempotent. */
  close(refuseCalls: () => void): Promise<void> {
    this.handover.stop({
      timeoutMs: this.#config.closeTimeoutMs,
      hasBrokerOutput: this.#config.connector?.hasOutput,
      isArbiterUnavailable: () => this.isArbiterUnavailable,
      isPeerRefused: () => this.health.has('peer-refused'),
      refuseCalls,
      onStop: (isUnanswered) => {
        const isLastCopy = isUnanswered || holdsLastCopy(this.state)
        if (this.server.storage && this.#isStartingAlone) this.#needsStorage = true
        else if (!isLastCopy) this.#expectsTakeover = this.state.role === 'primary'
        else if (this.server.storage) this.#needsStorage = true
        else this.#reportLastCopy(isUnanswered ? 'the standby does not answer' : undefined)
      },
    })
    return this.#closed
  }

  /** No primary has taken over the state that this member may have recovered. */
  get #isStartingAlone(): boolean {
    const { role, peer } = this.state
    return role === 'starting' && !(peer?.condition === 'alive' && peer.presence.role === 'primary')
  }

  /** Passes a user's request to the core. */
  request(input: UserRequest): void {
    this.#assembly.post(input)
  }

  /** The peer will start on `host`, with the same ports. Call it while the peer is absent. */
  movePeer(host: string): void {
    this.peerAddresses = this.peerAddresses.map(({ port }) => ({ host, port }))
    this.#peer.dialInstead(this.peerAddresses.map(dataAddress))
    this.#resolver.replace(this.peerAddresses)
  }

  /** Returns a function that ends the announced block early. */
  announceBlock(atMostMs: number): () => void {
    return this.#assembly.announceBlock(atMostMs)
  }

  fault(error: PairError, frame?: number, channel?: string): void {
    const affected = frame === undefined ? undefined : frameNo(frame)
    this.#emit({ type: 'fault', error, frameNo: affected, channel })
  }

  /** Monitors see each event before the user does, so `status()` is current in a listener. */
  readonly #emit = (event: UntimedEvent): void => {
    this.#detection.onEvent(event)
    this.health.onEvent(event)
    const stateLost =
      event.type === 'role' && (event.role === 'primary' || event.role === 'standby')
        ? this.stateLoss.onJoined(event.history, this.server.counts, systemClock.wall())
        : undefined
    this.#publish(event)
    if (stateLost) this.fault(stateLost)
  }

  #assemble(
    region: KeyedRegion | undefined,
    deliver: App<State>['deliver'] | undefined,
  ): Assembly<State> {
    const config = this.#config
    return new Assembly(
      {
        core: coreSettingsOf(config, this.incarnation),
        server: {
          ...config,
          deliver,
          settings: { ...config.settings, ...migrationSettingOf(config) },
          configured: agreementOf(config),
          region,
          journal: this.journal,
          memory: this.#memory,
          storage: withArchive(
            storageOptionsOf(config, this.incarnation, this.#memory),
            config.storage?.archive,
          ),
          openOutbox: () => openOutbox(outboxCapacity(config.limits.outboxBytes)),
          snapshot: nativeSnapshot,
          clock: systemClock,
          digestSliceWork: defaultSliceWork,
          // Only a separate unit outlives this process and can send the delivery marks.
          marks: config.unit === 'process' ? forwardMarks(() => this.#heartbeat) : undefined,
        },
      },
      {
        emit: this.#emit,
        fault: (error, frame, channel) => this.fault(error, frame, channel),
        takeover: (report) => this.#emit(this.#detection.takeoverEvent(report)),
        orphaned: (orphans) => this.orphans.report(orphans),
        peerHeard: () => this.#peer.onPeerHeard(() => this.heartbeat?.peerIncarnation),
        linkChanged: ({ address }, reason) =>
          this.#emit({ type: 'link', up: reason === undefined, address, reason }),
        changeArbiter: (identity) => this.arbitration.change(identity),
        entropy: random128,
        trace: (from, input, to) => {
          traceTransition(from, input, to)
          this.arbitration.onTransition(to)
          this.stateLoss.onTransition(to, config.member)
          if (to.role !== 'starting') this.#lastWaiting = undefined
          if (!config.observe && hasBegunToWait(from, to, this.#assembly.runtime.config))
            this.#reportWaiting(to)
        },
        ended: () => void this.#onCoreStopped(),
      },
    )
  }

  /** Deferred, because the core is in the middle of a transition. */
  #reportWaiting(state: StartingState): void {
    const text = coldStartReason(state, this.#config.member, this.lacksRecordedState)
    // Each attempt to fetch the witness's tail interrupts the wait.
    if (state.twoCopies && text === this.#lastWaiting) return
    this.#lastWaiting = text
    systemClock.defer(() => this.fault(new PairError('ERR_HOTPAIR_STORAGE_WAITING', text)))
  }

  async #openWatchdog(): Promise<void> {
    const program = programOf(this.#config.app)
    if (program === undefined) return
    const hangAfterMs = () => this.server.agreement.hangAfterMs
    const folder = this.server.storage?.place.folder
    this.#watchdog = new CallWatchdog({ program, folder, hangAfterMs })
    this.#assembly.marks.watchdog = this.#watchdog
    await this.#watchdog.readNote()
  }

  #installGuard(): void {
    const mode = this.#config.trap
    if (mode === 'off') return
    const isStrict = programOf(this.#config.app)?.isStrict
    this.#guard = setTrap({ mode, isStrict, report: (error, frame) => this.fault(error, frame) })
    this.#assembly.guard = this.#guard
  }

  #openHeartbeat(hosts: ResolvedHosts): Promise<Heartbeat | RemoteHeartbeat> {
    return openMemberHeartbeat(this.#config, this.incarnation, hosts, {
      ring: () => this.#assembly.onHeartbeatChange(),
      moved: (place, reason) => this.#emit({ type: 'unit', place, reason }),
      stuck: (error) => this.fault(asPairError(error, 'ERR_HOTPAIR_UNIT')),
    })
  }

  #openDataLink(hosts: ResolvedHosts): Promise<void> {
    const handlers: PeerHandlers = {
      linkUp: (link) => {
        this.#lastLinked = link.hello.incarnation
        this.secrets.onLinkUp()
        this.#assembly.linkUp(link)
        this.#reportOverriddenSettings(link.address)
        void this.#resolver.onLinkUp(hostOf(link.address), () => this.#peer.listensAtLinkAddress())
      },
      packet: (link, body) => this.server.onPacket(link, body),
      drained: () => this.server.onLinkWritable(),
      linkDown: (link, reason) => {
        this.#resolver.onLinkDown()
        this.#assembly.linkDown(link, reason)
      },
      refused: (refusal) => {
        // Heartbeats use the same host names, so the resolver reports this failure already.
        const isReported = refusal.code === 'ERR_HOTPAIR_ADDRESS' && this.#resolver.hasUnresolved
        if (!isReported) this.#emit({ type: 'refused', ...refusal })
      },
    }
    return this.#peer.open(handlers, hosts.self)
  }

  /** Programs that watch `refused` for differing settings still learn of them. */
  #reportOverriddenSettings(address: string): void {
    const { overridden } = this.#assembly.negotiation
    const isNew = overridden !== undefined && overridden !== this.#overridden
    this.#overridden = overridden
    if (!isNew) return
    const message = `the peer's settings differ; the members pair, but use ${overridden} until both match`
    this.#emit({ type: 'refused', code: 'ERR_HOTPAIR_SETTING_OVERRIDDEN', message, address })
  }

  #start(): void {
    if (this.#heartbeat?.hasKilledFormer) {
      const reason = 'the previous server hung, and its unit has killed it'
      this.#emit({ type: 'unit', place: 'process', reason })
    }
    for (const noted of this.#watchdog?.noted ?? []) this.server.suspects.inherit(...noted)
    this.#assembly.begin()
    this.arbitration.start()
    if (this.#config.warmup) this.#warmup.start()
    this.rejections.start()
    this.#memory.start()
    this.resources.start()
    this.health.start()
    this.#watchPeerNames()
  }

  #watchPeerNames(): void {
    this.#resolver.watch(systemClock, {
      isPeerAbsent: () => {
        const { peer } = this.state
        return peer?.condition !== 'alive' || peer.incarnation !== this.#lastLinked
      },
      changed: (link, host) => {
        this.#assembly.unit?.setPeerHost(link, host)
        this.#peer.dialNow()
      },
      failed: ({ host, port }, message) => {
        const address = `${host}:${port}`
        this.#emit({ type: 'refused', code: 'ERR_HOTPAIR_ADDRESS', message, address })
      },
    })
  }

  async #onCoreStopped(): Promise<void> {
    // If the member was closed right after opening, `#start` may still be pending. Let it run
    // first, so that its timers are released too.
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve))
    const isLastCopy = this.#needsStorage || this.#hasTakeoverFailed()
    if (isLastCopy && !(await this.server.closeStorage(true))) this.#reportLastCopy()
    await this.#release().catch((error) => this.fault(asPairError(error, 'ERR_HOTPAIR_NATIVE')))
    this.#resolveClosed()
  }

  /** The standby stopped or failed while this primary closed, before it could take over. */
  #hasTakeoverFailed(): boolean {
    const { heartbeat, state } = this
    if (!this.#expectsTakeover || heartbeat === undefined || state.role !== 'stopped') return false
    const peer = decodePresence(heartbeat.presence)
    const { verdict } = heartbeat
    // Without an arbiter, a standby that has stalled through the step-down is fenced.
    const isMissed = verdict === 'unreachable' && !this.#assembly.runtime.config.hasArbiter
    return peer?.epoch === state.epoch && (peer.isBlank || verdict === 'process-gone' || isMissed)
  }

  #reportLastCopy(cause = 'no peer is in sync'): void {
    const frames = this.server.counts.whole
    if (frames === 0) return
    const message =
      `closing discards the last copy of the state (frames processed: ${frames}): ` +
      `${cause}${this.server.storage ? ', and the disk lacks the last of them' : ''}`
    this.fault(new PairError('ERR_HOTPAIR_LAST_COPY', message))
  }

  /** Closes every socket, timer and buffer that is open. */
  async #release(): Promise<void> {
    await this.#warmup.close()
    this.#resolver.close()
    this.rejections.close()
    this.health.close()
    this.resources.close()
    this.#memory.close()
    this.server.close()
    await this.server.closeStorage(false)
    await this.#assembly.permits?.close()
    await this.#storageLock?.close()
    this.#guard?.close()
    this.#watchdog?.close()
    this.#keeper?.release()
    this.#keeper = undefined
    await this.#peer.close()
    this.server.releaseState()
    this.#assembly.unit?.close()
    await Promise.all([this.arbitration.close(), this.orphans.close(), this.journal?.close()])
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

function migrationSettingOf<State>({ app, onResultsDiffer }: Config<State>): Settings {
  if (app.state !== undefined || !app.migrate) return {}
  return onResultsDiffer === 'continue' ? continueSetting : migrateSetting
}

/** The memory of a shared state; undefined for a plain state. */
function createRegion<State>({ app, pair, secrets }: Config<State>): KeyedRegion | undefined {
  return app.state && openRegion({ bytes: app.state.bytes, key: regionKey(pair, secrets[0]) })
}

function createJournal<State>(
  config: Config<State>,
  incarnation: Incarnation,
  fault: (error: PairError) => void,
): Journal | undefined {
  const { pair, member, settings, journal } = config
  if (journal === undefined) return undefined
  const binding = loadBinding()
  return new Journal({
    ...journal,
    disk: systemDisk,
    clock: systemClock,
    head: { pair, member, incarnation, settings },
    formatTime: wallText,
    crc32c: (data) => binding.crc32c(data),
    onError: fault,
  })
}

/**
 * The data link. `receivedPerLink` counts heartbeats, which show the links that work. `fault` gets
 * the problems of this member's own certificate.
 */
function createPeer<State>(
  config: Config<State>,
  incarnation: Incarnation,
  {
    receivedPerLink,
    mayReplaceLink,
    fault,
  }: {
    receivedPerLink(): readonly number[]
    mayReplaceLink(): boolean
    fault(error: PairError): void
  },
): Peer {
  const { pair, member, settings, secrets, certificate, addresses, limits, windowMs } = config
  return new Peer({
    pair,
    self: member,
    incarnation,
    settings: {
      ...settings,
      ...migrationSettingOf(config),
      ...(config.observe && observeSetting),
      ...(config.connector && { [connectorKey]: config.connector.broker }),
      ...(config.storage && { storage: config.storage.sync }),
      ...(config.storage?.copies === 2 && twoCopiesSetting),
      ...(config.clients !== undefined && { [clientsKey]: config.clients }),
    },
    secrets,
    certificates:
      certificate &&
      new Certificates(certificate, { peer: peerOf(member), clock: systemClock, onFault: fault }),
    listen: addresses.self.map(dataAddress),
    dial: addresses.peer.map(dataAddress),
    maxPacketBytes: packetLimit(limits.inputBytes),
    clock: systemClock,
    openLink: config.nativeLink ? nativeLinks(secrets.length > 0) : undefined,
    mayReplaceLink,
    paths: { windowMs, heartbeatCounts: receivedPerLink },
    random: Math.random,
  })
}

function dataAddress({ host, port }: Address): Address {
  return { host, port: port + 1 }
}

/** Every input of the core takes 128 bits, and a call into OpenSSL would slow a takeover down. */
const entropyPool = new BigUint64Array(512)
let entropyLeft = 0

function random128(): bigint {
  if (entropyLeft === 0) entropyLeft = randomFillSync(entropyPool).length
  entropyLeft -= 2
  return ((entropyPool[entropyLeft] ?? 0n) << 64n) | (entropyPool[entropyLeft + 1] ?? 0n)
}
