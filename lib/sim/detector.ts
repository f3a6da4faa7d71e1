/**
 * The failure detection of a simulated heartbeat thread: `SimDetector` judges the peer, and
 * `SimLoopWatch` watches the member's own event loop. Neither sends anything. Times are host times.
 *
 * Models freshness.cpp, suspicion.cpp, beat_receive.cpp and beat_vouch.cpp in `native/heartbeat`,
 * and must change with them. `test/native/heartbeat-model.test.ts` compares both, and lists the
 * known differences.
 */

import type { HeartbeatView } from '../native/heartbeat.js'
import type { HeartbeatState, HeartbeatTiming, PeerMarks } from '../ports/heartbeat.js'
import type { Incarnation } from '../util/branded.js'
import { decodeStall } from '../util/heartbeat-stall.js'
import type { CallMark } from '../wire/call-mark.js'

/** Offsets and role codes of the presence blob; see `lib/wire/presence.ts`. */
const roleAt = 1
const epochAt = 8
const steppedDownAt = 56
const askStepDownAt = 64
const primaryRole = 3

/** The fields of a native heartbeat packet that affect the protocol. */
export interface SimPacket {
  readonly from: Incarnation
  readonly seq: number
  /** On the sender's clock. */
  readonly sentAt: number
  /** The last heartbeat received from the peer. `of` is undefined before the first. */
  readonly echo: {
    readonly of: Incarnation | undefined
    readonly seq: number
    readonly sentAt: number
  }
  readonly presence: Uint8Array
  /** The state of the sender's event loop; see `HeartbeatState`. */
  readonly loopStallMs: number
  readonly isBusy: boolean
  readonly frameNo: number | CallMark
  /** The sender's interval. Not in a native packet: it stands in for probes; see `receive`. */
  readonly intervalMs: number
  /** The sender's unit has seen its server die. */
  readonly isGone: boolean
  /** If set, this packet is not a heartbeat: it carries the delivery marks of a dead server. */
  readonly marks: PeerMarks | undefined
}

interface SimDetectorOptions {
  readonly now: () => number
  readonly self: Incarnation
  /** A peer incarnation to monitor from the start, as if it had just been heard. */
  readonly known: Incarnation | undefined
  /**
   * The highest sequence number heard per peer incarnation, or infinity once it was replaced.
   * Outlives the detector, so that replays are still rejected after the heartbeat has moved.
   */
  readonly highestSeq: Map<Incarnation, number>
  /** The timing at the start. */
  readonly timing: HeartbeatTiming
  readonly hangLimit: SimHangLimit
  /**
   * Sends a heartbeat at once. `echo` challenges a sender that has not yet proved freshness, and
   * applies to this one heartbeat only.
   */
  readonly reply: (echo?: SimPacket['echo']) => void
  /** The sequence number of this member's latest heartbeat. */
  readonly ownSeq: () => number
}

/** The part of `HeartbeatView` that describes the peer. */
type PeerView = Omit<HeartbeatView, 'ownSeq' | 'stallCount' | 'gateLapses' | 'steppedDownEpoch'>

const nothing = new Uint8Array(0)

/** The stall that counts as a hang. A lower limit applies after its own length (hang_limit.hpp). */
export class SimHangLimit {
  readonly #now: () => number
  #limitMs: number
  /** Applies before `#interimUntil`. Never below `#limitMs`. */
  #interimMs: number
  #interimUntil = 0

  constructor(limitMs: number, now: () => number) {
    this.#now = now
    this.#limitMs = limitMs
    this.#interimMs = limitMs
  }

  get ms(): number {
    return this.#now() < this.#interimUntil ? this.#interimMs : this.#limitMs
  }

  change(limitMs: number): void {
    if (limitMs === this.#limitMs) return
    this.#interimMs = Math.max(this.ms, limitMs)
    this.#interimUntil = this.#now() + limitMs
    this.#limitMs = limitMs
  }

  /** When a stall that began at `since` becomes a hang. */
  reachedAt(since: number): number {
    return Math.max(since + this.#limitMs, Math.min(since + this.#interimMs, this.#interimUntil))
  }
}

export class SimDetector {
  readonly #options: SimDetectorOptions
  #timing: HeartbeatTiming
  /** The peer incarnation that has echoed one of this member's heartbeats. */
  known: Incarnation | undefined
  presence: Uint8Array = nothing
  echo: SimPacket['echo'] = { of: undefined, seq: 0, sentAt: 0 }
  marks: PeerMarks | undefined
  verdict: HeartbeatState['verdict'] = 'none'
  #suspicion: 'alive' | 'late' = 'alive'
  #answeredSeq = 0
  #loopStallMs = 0
  #isBusy = false
  /** The verdict `process-gone` rests on a firewall's refusals. */
  #isRejected = false
  #inFrame: number | CallMark = 0
  #heardAt = 0
  #silentSince = 0
  #verdictAt = 0
  /** A new peer incarnation must echo a sequence number above this one (freshness.cpp). */
  #echoFloor = 0

  constructor(options: SimDetectorOptions) {
    this.#options = options
    this.#timing = options.timing
    this.known = options.known
    this.echo = { of: options.known, seq: 0, sentAt: 0 }
    this.#silentSince = options.now()
  }

  view(): PeerView {
    return {
      suspicion: this.known === undefined ? 'unheard' : this.#suspicion,
      verdict: this.verdict,
      verdictAtMs: this.#verdictAt,
      peerIncarnation: this.known ?? 0n,
      answeredSeq: BigInt(this.#answeredSeq),
      heardAtMs: this.#heardAt,
      presence: this.presence,
      ...decodeStall(this.#loopStallMs),
      isPeerBusy: this.#isBusy,
      ...(typeof this.#inFrame === 'number'
        ? { peerInFrame: this.#inFrame }
        : { peerInFrame: 0, peerInCall: this.#inFrame }),
      // The rest is not simulated.
      goneIncarnation: 0n,
      stallSeq: 0n,
      peerCounters: nothing,
      sameMember: 0,
      refused: 0,
      badMac: 0,
      malformed: 0,
      replayed: 0,
      otherPair: 0,
      unauthenticatedConnections: 0,
      lastRejectedFrom: undefined,
      peerKey: 1,
      roundTripMs: 0,
      linksUp: 1,
    }
  }

  /** Discounts `ms` for which this thread was stalled: that is not the peer's silence. */
  discountStall(ms: number): void {
    this.#silentSince = Math.min(this.#options.now(), this.#silentSince + ms)
  }

  /** A shorter window ends when the previous one would, or one new window from now if earlier. */
  retime(timing: HeartbeatTiming): void {
    this.discountStall(Math.max(0, this.#timing.windowMs - timing.windowMs))
    this.#timing = timing
  }

  /** All connections to `incarnation` are refused. True if the verdict changed. */
  onRefused(incarnation: Incarnation): boolean {
    if (this.known === incarnation) this.#isRejected = false
    if (this.known !== incarnation || this.verdict === 'process-gone') return false
    this.#setVerdict('process-gone')
    return true
  }

  /** A firewall refuses all connections. True if the verdict changed. */
  onRejected(): boolean {
    if (this.known === undefined || this.verdict === 'process-gone') return false
    this.#setVerdict('process-gone')
    this.#isRejected = true
    return true
  }

  /** Declares the peer late, and unreachable after a window of silence. True if either changed. */
  checkSilence(): boolean {
    const isUndecided = this.verdict === 'none' || this.verdict === 'hung'
    if (this.known === undefined || !isUndecided) return false
    const silenceMs = this.#options.now() - this.#silentSince
    const previous = this.#suspicion
    this.#suspicion = silenceMs >= 1.5 * this.#timing.heartbeatMs ? 'late' : 'alive'
    if (silenceMs < this.#timing.windowMs) return this.#suspicion !== previous
    this.#setVerdict('unreachable')
    return true
  }

  /** Processes one packet. `changed` means that the event loop must be notified. */
  receive(packet: SimPacket): 'ignored' | 'fresh' | 'changed' {
    if (packet.marks !== undefined) return this.#receiveMarks(packet)
    const { self, highestSeq, reply } = this.#options
    const isKnown = packet.from === this.known
    // A reordered or replayed heartbeat proves nothing.
    if (packet.seq <= (highestSeq.get(packet.from) ?? 0)) return 'ignored'
    const isFirst = !isKnown || this.echo.seq === 0
    const echo = { of: packet.from, seq: packet.seq, sentAt: packet.sentAt }
    if (packet.echo.of !== self || (isFirst && !this.#isRecent(packet.echo))) {
      reply(echo)
      return 'ignored'
    }
    // The C++ would revoke the verdict and probe again, but the model learns of refusals only once.
    const isDead = isKnown && this.verdict === 'process-gone' && !this.#isRejected
    if (isDead && !packet.isGone) return 'ignored'
    this.#isRejected = false
    this.echo = echo
    const verdict = verdictOf(packet, this.#options.hangLimit.ms)
    const hasChanged =
      !isKnown ||
      this.verdict !== verdict ||
      this.#isBusy !== packet.isBusy ||
      Buffer.compare(packet.presence, this.presence) !== 0
    if (!isKnown && this.known) highestSeq.set(this.known, Number.POSITIVE_INFINITY)
    this.known = packet.from
    highestSeq.set(packet.from, packet.seq)
    this.#answeredSeq = Math.max(isKnown ? this.#answeredSeq : 0, packet.echo.seq)
    this.#echoFloor = this.#options.ownSeq()
    this.presence = packet.presence
    this.#heardAt = this.#options.now()
    this.#silentSince = this.#heardAt
    this.#suspicion = 'alive'
    this.#loopStallMs = packet.loopStallMs
    this.#isBusy = packet.isBusy
    this.#inFrame = packet.frameNo
    // A native peer with a shorter interval would find this member late, probe it and be answered.
    if (isFirst || packet.intervalMs < this.#timing.heartbeatMs) reply()
    if (verdict === 'none') this.verdict = 'none'
    else if (this.verdict !== verdict || !isKnown) this.#setVerdict(verdict)
    return hasChanged ? 'changed' : 'fresh'
  }

  /** True if `echo` proves that its packet was made now, so that the sender may be adopted. */
  #isRecent({ seq, sentAt }: SimPacket['echo']): boolean {
    return seq > this.#echoFloor && sentAt + this.#timing.windowMs >= this.#options.now()
  }

  /** Delivery marks neither identify a peer nor count as a sign of life. */
  #receiveMarks({ from, echo, marks }: SimPacket): 'ignored' {
    if (from === this.known && echo.of === this.#options.self) this.marks = marks
    return 'ignored'
  }

  #setVerdict(verdict: HeartbeatState['verdict']): void {
    this.verdict = verdict
    this.#verdictAt = this.#options.now()
  }
}

/**
 * Measures how long the member's own event loop has stalled, not counting announced blocks, and
 * steps down on its behalf. When the peer requests a step-down from the armed epoch, a follower
 * complies at once, and a primary only to its standby and if its loop hangs
 * (docs/PROTOCOL.md#stalls-and-hangs).
 */
export class SimLoopWatch {
  readonly #hangLimit: SimHangLimit
  readonly #now: () => number
  #stalledSince: number | undefined
  #blockUntil = 0
  #armed = 0n
  /** The epoch given up since `arm` and not yet collected by `disarm`, or 0. */
  #uncollected = 0n
  steppedDown = 0n
  #frameNo: number | CallMark = 0
  /** The frame that was being processed when the loop stalled. */
  #stalledInFrame: number | CallMark = 0

  constructor(hangLimit: SimHangLimit, now: () => number) {
    this.#hangLimit = hangLimit
    this.#now = now
  }

  /** The current frame, as reported in heartbeats. */
  get frameNo(): number | CallMark {
    return this.#stalledSince === undefined ? this.#frameNo : this.#stalledInFrame
  }

  set frameNo(frameNo: number | CallMark) {
    this.#frameNo = frameNo
  }

  /** The stall time in whole milliseconds, as reported in heartbeats. */
  get stallMs(): number {
    const since = this.#stalledSince
    return since === undefined
      ? 0
      : Math.max(0, Math.floor(this.#now() - Math.max(since, this.#blockUntil)))
  }

  get isBusy(): boolean {
    return this.#now() < this.#blockUntil
  }

  get isHung(): boolean {
    return this.stallMs >= this.#hangLimit.ms
  }

  /** The gate stays closed until the event loop has collected the step-down. */
  get isFenced(): boolean {
    return this.#uncollected !== 0n
  }

  /** When the current stall will count as a hang. Undefined while the loop runs. */
  get hungAt(): number | undefined {
    const since = this.#stalledSince
    return since === undefined
      ? undefined
      : this.#hangLimit.reachedAt(Math.max(since, this.#blockUntil))
  }

  /** The event loop stalls now, but the stall time only starts `unnoticedMs` later. */
  loopStalled(unnoticedMs = 0): void {
    if (this.#stalledSince !== undefined) return
    this.#stalledSince = this.#now() + unnoticedMs
    // The rest of the simulated turn still runs, so remember the current frame. A process that is
    // stopped as a whole reports no frame.
    this.#stalledInFrame = unnoticedMs > 0 ? 0 : this.#frameNo
  }

  loopResumed(): void {
    this.#stalledSince = undefined
  }

  /** Discounts `ms` for which the heartbeat thread itself was stalled. */
  discountStall(ms: number): void {
    if (this.#stalledSince === undefined) return
    const since = Math.max(this.#stalledSince, this.#blockUntil)
    this.#stalledSince = Math.max(this.#stalledSince, Math.min(since + ms, this.#now()))
  }

  announceBlock(ms: number): void {
    this.#blockUntil = ms === 0 ? 0 : this.#now() + ms
  }

  arm(epoch: bigint): void {
    if (!this.isFenced) this.#armed = epoch
  }

  disarm(): bigint {
    const epoch = this.#uncollected
    this.#armed = 0n
    this.#uncollected = 0n
    return epoch
  }

  /** Steps down if the presence `peer` requests it and that is allowed. True if it did. */
  tryStepDown(own: Uint8Array | undefined, peer: Uint8Array): boolean {
    if (this.#armed === 0n || own === undefined) return false
    if (read64(peer, askStepDownAt) !== this.#armed) return false
    // A peer that has itself stepped down from this epoch cannot take over.
    if (read64(peer, steppedDownAt) === this.#armed) return false
    if (read64(own, epochAt) !== this.#armed) return false
    const isByStandby = read64(peer, epochAt) === this.#armed && peer[roleAt] !== primaryRole
    if (own[roleAt] === primaryRole && !(isByStandby && this.isHung)) return false
    this.steppedDown = this.#armed
    this.#uncollected = this.#armed
    this.#armed = 0n
    return true
  }

  /**
   * True if this member hangs, has stepped down and has a closed gate, while a healthy peer is
   * primary in a later epoch. Only then may the unit kill the server.
   */
  isSuperseded(own: Uint8Array, peer: SimDetector, isGateOpen: boolean): boolean {
    const epoch = this.isHung ? read64(own, epochAt) : 0n
    if (epoch === 0n || this.steppedDown !== epoch || isGateOpen) return false
    const { verdict, presence } = peer
    const peerEpoch = read64(presence, epochAt)
    const isPrimary =
      presence[roleAt] === primaryRole && read64(presence, steppedDownAt) < peerEpoch
    return verdict === 'none' && isPrimary && peerEpoch > epoch
  }

  /** The server has died: steps down from the last epoch that it announced. */
  serverDied(presence: Uint8Array): void {
    this.#uncollected = read64(presence, epochAt)
    this.steppedDown = this.#uncollected
    this.#armed = 0n
    this.#stalledSince = undefined
  }

  /** Returns `presence` with this thread's step-down written into it, if it is of that epoch. */
  overlay(presence: Uint8Array): Uint8Array {
    const epoch = this.steppedDown
    if (epoch === 0n || read64(presence, epochAt) !== epoch) return presence
    if (read64(presence, steppedDownAt) >= epoch) return presence
    const copy = presence.slice()
    new DataView(copy.buffer).setBigUint64(steppedDownAt, epoch, true)
    return copy
  }
}

/** The verdict that follows from what the peer reports about itself. */
function verdictOf(
  { isGone, loopStallMs }: SimPacket,
  hangAfterMs: number,
): HeartbeatState['verdict'] {
  if (isGone) return 'process-gone'
  return decodeStall(loopStallMs).peerLoopStallMs >= hangAfterMs ? 'hung' : 'none'
}

function read64(bytes: Uint8Array, at: number): bigint {
  if (bytes.length < at + 8) return 0n
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getBigUint64(at, true)
}
