/** Collects the problems of a member, shares them with its peer, and emits a fault for new ones. */

import { type ErrorCode, PairError } from '../api/errors.js'
import {
  listProblems,
  type Problem,
  type ProblemKind,
  type ProblemMessages,
} from '../api/problems.js'
import { programOf } from '../api/program.js'
import type { Config } from '../config/index.js'
import type { State as CoreState } from '../core/state.js'
import { failoverMarginMs, isInterrupted } from '../health/readiness.js'
import type { HeartbeatView } from '../native/heartbeat.js'
import type { Timer } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { systemClock } from '../runtime/clock.js'
import type { Server } from '../server/server.js'
import { millis, peerOf } from '../util/branded.js'
import { clientsKey, connectorKey } from '../wire/settings.js'
import { findAccessDifference, findAccessProblem } from './client-access.js'
import { LoopTicks } from './loop-ticks.js'
import { StateCheck } from './state-check.js'

interface HealthOwner<State> {
  readonly server: Server<State>
  readonly state: CoreState
  readonly heartbeat: HeartbeatView | undefined
  readonly arbitration: { readonly problems: ProblemMessages }
  readonly resources: { readonly problems: ProblemMessages }
  readonly settingDifferences: string | undefined
  announceBlock(atMostMs: number): () => void
  setCounters(counters: Uint8Array): void
  fault(error: PairError): void
}

const publishEveryMs = millis(200)
/** Collecting the problems is the largest cost of an idle member, which does so only at one in this many ticks. */
const idleTicks = 5
/** Heartbeats report no stall before this part of `hangAfterMs` (`Vouch::patience` in the addon). */
const unreportedStallShare = 1 / 4

/** The other kinds have events of their own, or are not errors. */
const faultCodes: { readonly [Kind in ProblemKind]?: ErrorCode } = {
  'arbiter-unwritable': 'ERR_HOTPAIR_ARBITER_UNWRITABLE',
  'state-not-transferable': 'ERR_HOTPAIR_STATE',
  'state-altered-by-transfer': 'ERR_HOTPAIR_STATE',
  'clock-offset': 'ERR_HOTPAIR_CLOCK',
  'storage-failing': 'ERR_HOTPAIR_STORAGE',
  'storage-blocking': 'ERR_HOTPAIR_STORAGE',
  'compaction-failing': 'ERR_HOTPAIR_STORAGE',
  'no-second-copy': 'ERR_HOTPAIR_SECOND_COPY',
  'tail-failing': 'ERR_HOTPAIR_SECOND_COPY',
  'vote-failing': 'ERR_HOTPAIR_FOLDER',
  'archive-failing': 'ERR_HOTPAIR_ARCHIVE',
  'archive-behind': 'ERR_HOTPAIR_ARCHIVE',
}

/** Handshake failures of a peer that belongs to this pair. */
const mismatches: readonly ErrorCode[] = [
  'ERR_HOTPAIR_PEER_SETTINGS',
  'ERR_HOTPAIR_PEER_VERSION',
  'ERR_HOTPAIR_PEER_CERTIFICATE',
]

export class Health<State> {
  connectorProblems: ProblemMessages = {}
  /** The connector cannot reach its broker, or is refused by it. */
  isBrokerLost = false
  readonly #config: Config<State>
  readonly #owner: HealthOwner<State>
  readonly #loopTicks = new LoopTicks()
  #stateCheck: StateCheck | undefined
  #timer: Timer | undefined
  #published: ProblemMessages = {}
  /** Why the last handshake failed; cleared when a link comes up. */
  #refusal: string | undefined
  #isLinked = false
  /** The replica's position when this member last had no problem. Any event clears it. */
  #quietAt: number | undefined
  #skippedTicks = 0
  /** Sampled at each `#publish`. */
  #interruptedSince: number | undefined

  constructor(config: Config<State>, owner: HealthOwner<State>) {
    this.#config = config
    this.#owner = owner
  }

  /** This member's problems, then its peer's. */
  get problems(): readonly Problem[] {
    const { member } = this.#config
    const { peerCauses } = this.#owner.server
    return [...listProblems(member, this.#ownProblems), ...listProblems(peerOf(member), peerCauses)]
  }

  get #ownProblems(): ProblemMessages {
    const { server, arbitration, resources } = this.#owner
    const ofService = this.#config.serviceProblems?.()
    return {
      ...server.causes,
      ...ofService,
      ...arbitration.problems,
      ...resources.problems,
      ...this.connectorProblems,
      ...this.#stateCheck?.problems,
      'peer-refused': this.#refusal,
      'standby-unusable': this.#accessProblem ?? ofService?.['standby-unusable'],
      'settings-differ': this.#differences,
    }
  }

  get #differences(): string | undefined {
    const { server, settingDifferences } = this.#owner
    const ofAccess = findAccessDifference(
      this.#config.clients,
      server.peerHello?.settings[clientsKey],
    )
    return [settingDifferences, ofAccess].filter(Boolean).join('; ') || undefined
  }

  /** Reported by both members, as soon as one of them is primary. */
  get #accessProblem(): string | undefined {
    const { server, state } = this.#owner
    const { clients: own, member } = this.#config
    const peer = server.peerHello?.settings[clientsKey]
    const isPrimary = state.role === 'primary'
    if (own === undefined || peer === undefined) return undefined
    if (!isPrimary && state.peer?.presence.role !== 'primary') return undefined
    const problem = isPrimary ? findAccessProblem(own, peer) : findAccessProblem(peer, own)
    return (
      problem && `clients could not use member ${isPrimary ? peerOf(member) : member}: ${problem}`
    )
  }

  /** Calls have been waiting for longer than a failover takes. */
  get isOverdue(): boolean {
    const since = this.#interruptedSince
    const waitedMs = since === undefined ? 0 : systemClock.now() - since
    return waitedMs > this.#failoverMs && this.#isInterrupted
  }

  /** For how long the event loop of this follower's primary has not run, or 0 if a failover may take longer. */
  get primaryBlockedMs(): number {
    const blockedMs = this.#watchPrimary()
    return blockedMs > this.#failoverMs ? Math.ceil(blockedMs) : 0
  }

  get #failoverMs(): number {
    return this.#owner.server.agreement.windowMs + failoverMarginMs
  }

  /** Returns for how long the primary's event loop is known to be blocked. */
  #watchPrimary(): number {
    const { state, server } = this.#owner
    const isFollower = state.role === 'standby' || state.role === 'loading'
    if (!isFollower || !server.versions.peerSupports('loopTicks')) return 0
    const { heartbeat } = this.#owner
    return heartbeat ? this.#loopTicks.readPeer(heartbeat) : 0
  }

  /** The event loop of this primary's standby has not answered for `ackTimeoutMs`. */
  get isStandbyBlocked(): boolean {
    const { server, heartbeat } = this.#owner
    const isStalled = (heartbeat?.peerLoopStallMs ?? 0) >= this.#config.ackTimeoutMs
    return isStalled || server.replicator.probe.isOverdue
  }

  /** Sends probes only while heartbeats would not report a stall in time. */
  #watchStandby(): void {
    const { state, server } = this.#owner
    if (state.role !== 'primary' || state.mode !== 'paired') return
    const unreportedMs = unreportedStallShare * server.agreement.hangAfterMs
    const isLate = unreportedMs > this.#config.ackTimeoutMs
    server.replicator.probe.watch(isLate || this.#owner.heartbeat?.isPeerBusy === true)
  }

  get #isInterrupted(): boolean {
    const { state, server } = this.#owner
    return isInterrupted(state, {
      isAccepting: server.isPrimary,
      isAckOverdue: server.isAckOverdue,
    })
  }

  /** Only with tables, because released programs can switch over to an unusable standby. */
  get switchoverRefusal(): string | undefined {
    if (!this.#owner.server.isPrimary || !programOf(this.#config.app)?.tables) return undefined
    const { peerCauses } = this.#owner.server
    return this.#config.serviceProblems?.()['standby-unusable'] ?? peerCauses['rehearsal-failed']
  }

  has(kind: ProblemKind): boolean {
    return this.problems.some((problem) => problem.kind === kind)
  }

  start(): void {
    const { app, stateCheckMs, limits } = this.#config
    const { server } = this.#owner
    this.#publish()
    if (app.state !== undefined || stateCheckMs === 0) return
    this.#stateCheck = new StateCheck({
      clock: systemClock,
      intervalMs: stateCheckMs,
      maxBytes: limits.stateBytes,
      current: () => (server.isPrimary ? server.current : undefined),
      dataOf: () => server.stateData(),
      instances: server.replica.machine.instances,
      userKey: server.replica.machine.traits.userKey,
      findDataLoss: () => server.findDataLoss(),
      announceBlock: (ms) => this.#owner.announceBlock(ms),
      measured: (bytes) => server.setStateBytes(bytes),
    })
  }

  /** Called with every event of the member. */
  onEvent(event: UntimedEvent): void {
    this.#quietAt = undefined
    if (event.type === 'link') this.#isLinked = event.up
    if (this.#isLinked) this.#refusal = undefined
    else if (event.type === 'refused' && mismatches.includes(event.code)) {
      this.#refusal = `the last handshake failed: ${event.message}`
    }
  }

  close(): void {
    this.#timer?.clear()
    this.#stateCheck?.close()
  }

  #publish(): void {
    this.#timer = systemClock.setTimer(publishEveryMs, () => this.#publish(), 'periodic')
    if (this.#isInterrupted) this.#interruptedSince ??= systemClock.now()
    else this.#interruptedSince = undefined
    this.#loopTicks.tick(this.#owner)
    this.#watchPrimary()
    this.#watchStandby()
    if (!this.#isIdle || ++this.#skippedTicks >= idleTicks) this.share()
  }

  /** Since the problems were last shared, with none among them, there was no frame and no event. */
  get #isIdle(): boolean {
    const { replica, storage } = this.#owner.server
    // The peer decides by these whether to step down.
    if (this.isBrokerLost || Object.values(storage?.problems ?? {}).some(Boolean)) return false
    return this.#quietAt === replica.frames
  }

  /** Tells the peer of this member's problems now. */
  share(): void {
    const previous = this.#published
    this.#published = this.#ownProblems
    const { server } = this.#owner
    server.shareProblems(this.#published)
    server.isBrokerLost =
      this.isBrokerLost && server.peerHello?.settings[connectorKey] !== undefined
    const problems = listProblems(this.#config.member, this.#published)
    this.#quietAt = problems.length === 0 ? server.replica.frames : undefined
    this.#skippedTicks = 0
    for (const { kind, message } of problems) {
      const code = faultCodes[kind]
      if (code && previous[kind] === undefined) this.#owner.fault(new PairError(code, message))
    }
  }
}
