/**
 * The server's side of the unit: turns the heartbeat thread's state into inputs for the core.
 *
 * After each notification it reads that state once and posts what has changed. The member's own
 * `stalled` and `fenced` come before anything about the peer, because a member that has stalled
 * must know so before it acts on a heartbeat. The unit decides no roles.
 */

import type { CoreInput } from '../core/event.js'
import type { Presence } from '../core/state.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type {
  HeartbeatPort,
  HeartbeatState,
  HeartbeatTiming,
  PeerMarks,
} from '../ports/heartbeat.js'
import type { UnitPort, UntimedEvent } from '../ports/runtime.js'
import { type Epoch, epochOf, incarnationOf, millis } from '../util/branded.js'
import { decodePresence, encodePresence, hasQuorumFields } from '../wire/presence.js'

/** The `peerLoopStallMs` that reports a crash inside `peerInFrame` (`kCrashAgeMs` in the addon). */
export const crashAgeMs: number = 2 ** 32 - 1

export interface UnitOptions {
  readonly clock: ClockPort
  readonly heartbeatMs: number
  readonly post: (input: CoreInput) => void
  readonly emit: (event: UntimedEvent) => void
  /** The peer was heard, so a data link may be possible now. */
  readonly peerHeard: () => void
  /** Receives the delivery marks of the peer's dead server, before the verdict is posted. */
  readonly peerMarks?: (marks: PeerMarks) => void
  /** Learns where the peer hangs or has crashed, before that is posted. Returns the frame, or 0. */
  readonly peerHung?: (view: HeartbeatState, hasCrashed: boolean) => number
  readonly peerResumed?: () => void
  /** Called after each look at the peer. False while it is hung, unreachable or gone. */
  readonly peerAnswers?: (isAnswering: boolean) => void
  /** A heartbeat is overdue but there is no verdict yet, or one has arrived since. */
  readonly peerLate?: (isLate: boolean) => void
}

export class Unit implements UnitPort {
  readonly #options: UnitOptions
  readonly #heartbeat: HeartbeatPort
  #lastView: HeartbeatState | undefined
  /** The peer incarnation and verdict that were last posted to the core. */
  #posted: { readonly incarnation: bigint; readonly verdict: HeartbeatState['verdict'] } | undefined
  /** The frame that was posted with the last `hung`. */
  #hungAt = ''
  #presence: Uint8Array | undefined
  #announced: Presence | undefined
  /** The digest of the settings that must match even between members that negotiate the others. */
  #fixedSettings = 0n
  /** The peer whose handshake has shown its settings to be compatible. */
  #compatiblePeer: bigint | undefined
  #answered = 0n
  /** When the peer was last heard, while it is reported as late. */
  #lateSinceMs: number | undefined
  #pollTimer: Timer | undefined
  #hasReportedDuplicate = false

  constructor(heartbeat: HeartbeatPort, options: UnitOptions) {
    this.#heartbeat = heartbeat
    this.#options = options
  }

  announce(presence: Presence): void {
    this.#announced = presence
    // Only a starting member needs `drawEcho`, and earlier releases ignore it in other roles.
    const hasRoom = presence.role !== 'starting'
    const sent = hasRoom ? { ...presence, drawEcho: this.#fixedSettings } : presence
    this.#heartbeat.announce(encodePresence(sent))
  }

  setFixedSettings(digest: bigint): void {
    this.#fixedSettings = digest
    if (this.#announced) this.announce(this.#announced)
  }

  setCompatiblePeer(incarnation: bigint | undefined): void {
    this.#compatiblePeer = incarnation
    const heard = this.#presence && decodePresence(this.#presence)
    if (heard === undefined || heard.settings === this.#announced?.settings) return
    if (isLost(this.#posted?.verdict)) return
    // The core must see the last heartbeat again.
    this.#presence = undefined
    this.poll()
  }

  retime(timing: HeartbeatTiming): void {
    this.#heartbeat.retime(timing)
  }

  openGate(): void {
    this.#heartbeat.openGate()
  }

  closeGate(): void {
    this.#heartbeat.closeGate()
  }

  arm(epoch: Epoch): void {
    this.#heartbeat.arm(BigInt(epoch))
  }

  disarm(): Epoch {
    return epochOf(Number(this.#heartbeat.disarm()))
  }

  isGateOpen(): boolean {
    return this.#heartbeat.isGateOpen()
  }

  /** The peer lives and its event loop is stalled, but not yet for long enough to count as hung. */
  get isPeerStalled(): boolean {
    const { verdict, peerLoopStallMs } = this.#heartbeat.view()
    return verdict === 'none' && peerLoopStallMs > 0
  }

  /** See `HeartbeatState.peerLoopStallMs`. */
  get peerLoopStallMs(): number {
    return this.#heartbeat.view().peerLoopStallMs
  }

  /** Whether the peer was last heard as the standby of `epoch`, and may be alive. */
  isPeerStandby(epoch: Epoch): boolean {
    const { verdict, presence } = this.#heartbeat.view()
    const peer = verdict === 'process-gone' ? undefined : decodePresence(presence)
    return peer?.role === 'standby' && peer.epoch === epoch
  }

  /** Checks at once whether the peer is gone, for example after the data link has ended. */
  probe(): void {
    this.#heartbeat.probe()
  }

  /** Updates the peer's address on heartbeat link `link` after a DNS change. */
  setPeerHost(link: number, host: string): void {
    this.#heartbeat.setPeerHost(link, host)
  }

  /** Polls four times per heartbeat interval while the core waits for the peer's reply. */
  watch(isAwaitingAnswer: boolean): void {
    if (isAwaitingAnswer === (this.#pollTimer !== undefined)) return
    this.#pollTimer?.clear()
    this.#pollTimer = undefined
    if (isAwaitingAnswer) this.#schedulePoll()
  }

  /** Reads the heartbeat thread's state and posts the changes. */
  poll(): void {
    const view = this.#heartbeat.view()
    const before = this.#lastView
    this.#lastView = view
    const stalls = view.stallCount + view.gateLapses
    if (before !== undefined && stalls > before.stallCount + before.gateLapses) {
      // The next heartbeat is the first that is certain to be sent after the stall.
      this.#options.post({ type: 'stalled', seq: view.ownSeq + 1n })
    }
    const { steppedDownEpoch } = view
    if (steppedDownEpoch !== (before?.steppedDownEpoch ?? 0n)) {
      this.#options.post({ type: 'fenced', epoch: epochOf(Number(steppedDownEpoch)) })
    }
    if (view.sameMember > (before?.sameMember ?? 0)) this.#reportDuplicate()
    this.#checkLateness(view)
    if (view.peerIncarnation === 0n) return
    this.#checkPeer(view)
    this.#options.peerAnswers?.(this.#posted?.verdict === 'none')
  }

  close(): void {
    this.watch(false)
    this.#heartbeat.close()
  }

  #schedulePoll(): void {
    const { clock, heartbeatMs } = this.#options
    this.#pollTimer = clock.setTimer(millis(heartbeatMs / 4), () => {
      this.#schedulePoll()
      this.poll()
    })
  }

  #checkLateness({ suspicion, verdict, heardAtMs }: HeartbeatState): void {
    if (heardAtMs === this.#lateSinceMs) return
    const isLate = (suspicion === 'late' || suspicion === 'suspect') && !isLost(verdict)
    if (isLate || this.#lateSinceMs !== undefined) this.#options.peerLate?.(isLate)
    this.#lateSinceMs = isLate ? heardAtMs : undefined
  }

  #checkPeer(view: HeartbeatState): void {
    const { post, emit, peerHeard } = this.#options
    const incarnation = incarnationOf(view.peerIncarnation)
    const isNewPeer = this.#posted?.incarnation !== view.peerIncarnation
    const wasLost = isLost(this.#posted?.verdict)
    const isBack = wasLost && !isLost(view.verdict)
    // A dead server's unit also answers after this member's heartbeat has moved to another process.
    // That answer must not revive the peer.
    const isAwaited = this.#pollTimer !== undefined && this.#posted?.verdict !== 'process-gone'
    const isAnswered = isAwaited && view.answeredSeq > this.#answered
    if (isNewPeer) this.#hasReportedDuplicate = false
    const isGone = view.verdict === 'process-gone' && this.#posted?.verdict !== 'process-gone'
    // If the peer restarted between two polls, its new incarnation is the only sign of its death.
    if (isNewPeer) this.#reportFinalMarks(this.#posted?.incarnation)
    if (isGone) this.#reportFinalMarks(view.peerIncarnation)
    // Post a hang before the step-down that it caused, so that the core knows the suspect frame.
    if (!isNewPeer && !wasLost) this.#checkPeerLoop(view)
    if (isNewPeer || isBack || isAnswered || !isSame(view.presence, this.#presence)) {
      const presence = this.#readPresence(view)
      this.#presence = view.presence
      this.#answered = view.answeredSeq
      const isHung = !isNewPeer && this.#posted?.verdict === 'hung'
      this.#posted = { incarnation: view.peerIncarnation, verdict: isHung ? 'hung' : 'none' }
      if (isBack && !isNewPeer) emit({ type: 'verdict', verdict: 'alive', silenceMs: 0 })
      if (presence) post({ type: 'heard', incarnation, presence, answered: view.answeredSeq })
      peerHeard()
    }
    if (!isLost(view.verdict)) return this.#checkPeerLoop(view)
    if (this.#posted?.verdict === view.verdict) return
    this.#posted = { incarnation: view.peerIncarnation, verdict: view.verdict }
    const silenceMs = Math.max(0, view.verdictAtMs - view.heardAtMs)
    emit({ type: 'verdict', verdict: view.verdict, silenceMs })
    post({ type: 'found', incarnation, verdict: view.verdict })
  }

  /** To the core, settings that the members can agree on look like its own. */
  #readPresence({ presence: bytes, peerIncarnation }: HeartbeatState): Presence | undefined {
    const presence = decodePresence(bytes, this.#fixedSettings)
    if (presence === undefined) return undefined
    const isStarting = presence.role === 'starting'
    // The quorum fields take the place of the digest, so the handshake decides.
    const isCompatible =
      isStarting || hasQuorumFields(presence)
        ? peerIncarnation === this.#compatiblePeer
        : presence.drawEcho === this.#fixedSettings && this.#fixedSettings !== 0n
    const settings = (isCompatible && this.#announced?.settings) || presence.settings
    return { ...presence, settings, drawEcho: isStarting ? presence.drawEcho : 0n }
  }

  /** Reports the delivery marks of the incarnation `ended`, if its unit sent any. */
  #reportFinalMarks(ended: bigint | undefined): void {
    const marks = this.#heartbeat.peerMarks()
    if (marks !== undefined && marks.incarnation === ended) this.#options.peerMarks?.(marks)
  }

  /** Posts hangs, crashes and recoveries of the peer's event loop. */
  #checkPeerLoop(view: HeartbeatState): void {
    const { post, emit } = this.#options
    const incarnation = incarnationOf(view.peerIncarnation)
    const wasHung = this.#posted?.verdict === 'hung'
    const at = [view.peerInFrame, view.peerInCall?.high, view.peerInCall?.low].join()
    // The process may be gone already when its crash report is read.
    const isOutOfMemory = view.isPeerGrowing === true && view.verdict === 'process-gone'
    const hasCrashed = view.peerLoopStallMs === crashAgeMs || isOutOfMemory
    if (view.verdict === 'hung' || hasCrashed) {
      if (wasHung && at === this.#hungAt) return
      this.#posted = { incarnation: view.peerIncarnation, verdict: 'hung' }
      this.#hungAt = at
      const frameNo = this.#options.peerHung?.(view, hasCrashed) ?? view.peerInFrame
      if (!wasHung && !hasCrashed)
        emit({ type: 'verdict', verdict: 'hung', silenceMs: view.peerLoopStallMs })
      return post({ type: 'hung', incarnation, frameNo })
    }
    if (view.verdict !== 'none' || !wasHung) return
    this.#posted = { incarnation: view.peerIncarnation, verdict: 'none' }
    emit({ type: 'verdict', verdict: 'alive', silenceMs: 0 })
    this.#options.peerResumed?.()
    post({ type: 'vouched', incarnation })
  }

  /** Reported once per peer incarnation, because the duplicate keeps sending. */
  #reportDuplicate(): void {
    if (this.#hasReportedDuplicate) return
    this.#hasReportedDuplicate = true
    this.#options.emit({
      type: 'refused',
      code: 'ERR_HOTPAIR_PEER_MEMBER',
      message:
        'two processes send heartbeats under the same member name; run one as a and one as b',
      address: 'heartbeat',
    })
  }
}

/** True if the verdict means that the peer is no longer heard. */
function isLost(
  verdict: HeartbeatState['verdict'] | undefined,
): verdict is 'process-gone' | 'unreachable' {
  return verdict === 'process-gone' || verdict === 'unreachable'
}

function isSame(one: Uint8Array, other: Uint8Array | undefined): boolean {
  return other !== undefined && Buffer.compare(one, other) === 0
}
