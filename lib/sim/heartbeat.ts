/**
 * A simulated heartbeat thread, running in the server's process or in its unit's.
 *
 * It models what the core can observe of the native thread: sequence numbers and echoes, freshness,
 * silence counted only in its own punctual ticks, stalls and gate expiry. SIGSTOP suspends it, and
 * on resuming it records the stall before it reads queued packets, as `BeatLoop::run` does. The
 * memory that it shares with the server, including the gate, outlives the thread.
 */

import type { BeatStatistics } from '../api/status.js'
import type { SentMarksFacts } from '../native/binding.js'
import type { Heartbeat, HeartbeatView } from '../native/heartbeat.js'
import { noStatistics } from '../native/heartbeat-statistics.js'
import { SentMarks } from '../native/sent-marks.js'
import type { HeartbeatTiming, PeerMarks } from '../ports/heartbeat.js'
import { isSameTiming } from '../unit/timing.js'
import { crashAgeMs } from '../unit/unit.js'
import { type Incarnation, millis } from '../util/branded.js'
import { growthAgeMs } from '../util/heartbeat-stall.js'
import type { CallMark } from '../wire/call-mark.js'
import type { SimTime } from './clock.js'
import { SimDetector, SimHangLimit, SimLoopWatch, type SimPacket } from './detector.js'

/** The layout of the delivery marks, as in `native/heartbeat/sent_marks.hpp`. */
const layout: SentMarksFacts = {
  epoch: 0,
  lanes: 8,
  lane: 16,
  laneBytes: 16,
  begun: 0,
  sent: 8,
  mostLanes: 256,
}
const marksBytes = layout.lane + layout.laneBytes * layout.mostLanes

export interface SimHeartbeatOptions {
  /** The host's clock. */
  readonly time: SimTime
  readonly self: Incarnation
  /** The timing at the start. */
  readonly timing: HeartbeatTiming
  /** At least the sequence number of every packet sent before. */
  readonly firstSeq: number
  /** The peer's incarnation, if it was heard before the heartbeat moved here. */
  readonly known: Incarnation | undefined
  /** See `SimDetectorOptions.highestSeq`. */
  readonly highestSeq: Map<Incarnation, number>
  /** The delay until the thread starts. It neither reads nor sends before then. */
  readonly startsInMs: number
  /** The unit process that runs the thread, or 0 if the server does. */
  readonly unitPid: number
  /** Sends the packets back to back. */
  readonly send: (...packets: readonly SimPacket[]) => void
  /** Notifies the server's event loop of a change. */
  readonly ring: () => void
  /** The server has closed the heartbeat cleanly. */
  readonly closed: () => void
  /** The server hangs and has been replaced; see `SimLoopWatch.isSuperseded`. */
  readonly superseded: () => void
}

export class SimHeartbeat implements Heartbeat {
  readonly marks: SentMarks = new SentMarks(new ArrayBuffer(marksBytes), layout)
  readonly unitPid: number
  readonly canRetime = true
  readonly #options: SimHeartbeatOptions
  readonly #hangLimit: SimHangLimit
  readonly #loopWatch: SimLoopWatch
  readonly #detector: SimDetector
  readonly #gate: SimGate
  readonly #inbox: SimPacket[] = []
  #timing: HeartbeatTiming
  /** Replaces `#timing` as soon as the thread runs. */
  #requested: HeartbeatTiming | undefined
  /** The number of ticks scheduled. Only the last of them runs. */
  #ticks = 0
  /** The same for the timers of `#watchLoop`. */
  #watches = 0
  #presence: Uint8Array | undefined
  #isStopped = false
  #isClosed = false
  /** The unit process has ended, and the server knows. */
  #isLost = false
  /** The server is dead, and heartbeats report that. */
  #isGone = false
  #hasReportedGone = false
  #crash: Pick<SimPacket, 'loopStallMs' | 'isBusy' | 'frameNo'> | undefined
  /** When the thread should work next. It stays in the past while the thread is stopped. */
  #due: number
  #nextTickAt = 0
  #ownSeq: number
  #stallCount = 0
  /** A peer incarnation that ended while this thread was stopped, to be probed on `wake`. */
  #refused: Incarnation | undefined

  constructor(options: SimHeartbeatOptions) {
    const { self, known, highestSeq, timing, startsInMs, time } = options
    this.#options = options
    const now = () => this.#now
    this.unitPid = options.unitPid
    this.#ownSeq = options.firstSeq
    this.#timing = timing
    this.#hangLimit = new SimHangLimit(timing.hangAfterMs, now)
    this.#loopWatch = new SimLoopWatch(this.#hangLimit, now)
    this.#detector = new SimDetector({
      now,
      self,
      known,
      highestSeq,
      timing,
      hangLimit: this.#hangLimit,
      reply: (echo) => this.#sendHeartbeat(echo),
      ownSeq: () => this.#ownSeq,
    })
    this.#due = this.#now + startsInMs + timing.heartbeatMs
    this.#gate = new SimGate(now, timing, this.#now + startsInMs)
    this.#isStopped = startsInMs > 0
    if (!this.#isStopped) this.#tick()
    else
      time.setQuietTimer(millis(startsInMs), () => {
        this.#isStopped = false
        if (this.#requested !== undefined) return this.#work()
        if (this.#read()) options.ring()
        this.#sendHeartbeat()
        this.#tick()
      })
  }

  get self(): Incarnation {
    return this.#options.self
  }

  /** The timing that the thread uses now. */
  get timing(): HeartbeatTiming {
    return this.#timing
  }

  get isSending(): boolean {
    return !this.#isStopped && !this.#isClosed && !this.#isGone
  }

  isLost(): boolean {
    return this.#isLost
  }

  peerMarks(): PeerMarks | undefined {
    return this.#detector.marks
  }

  statistics(): BeatStatistics {
    return noStatistics
  }

  view(): HeartbeatView {
    return Object.assign(this.#detector.view(), {
      ownSeq: BigInt(this.#ownSeq),
      stallCount: this.#stallCount,
      gateLapses: this.#gate.lapses,
      steppedDownEpoch: this.#loopWatch.steppedDown,
    })
  }

  announce(presence: Uint8Array): void {
    this.#presence = presence
    this.#sendHeartbeat()
  }

  retime(timing: HeartbeatTiming): void {
    this.#requested = isSameTiming(timing, this.#timing) ? undefined : timing
    if (this.#requested !== undefined && !this.#isStopped) this.#work()
  }

  probe(): void {}
  setPeerHost(): void {}
  setCounters(): void {}

  openGate(): void {
    this.#gate.open()
  }

  closeGate(): void {
    this.#gate.close()
  }

  isGateOpen(): boolean {
    return this.#gate.isOpen && !this.#loopWatch.isFenced
  }

  arm(epoch: bigint): void {
    this.#loopWatch.arm(epoch)
  }

  disarm(): bigint {
    if (this.#loopWatch.isFenced) this.#gate.close()
    return this.#loopWatch.disarm()
  }

  announceBlock(ms: number): void {
    this.#loopWatch.announceBlock(ms)
  }

  markCall(mark: CallMark): void {
    this.#loopWatch.frameNo = mark
  }

  markFrame(frameNo: number): void {
    this.#loopWatch.frameNo = frameNo
  }

  /**
   * The server's event loop stalls while this thread keeps running. `unnoticedMs` delays the start
   * of the stall time, for a stopped server that cannot report how long its loop had been idle.
   */
  loopStalled(unnoticedMs = 0): void {
    this.#loopWatch.loopStalled(unnoticedMs)
    this.#watchLoop()
  }

  loopResumed(): void {
    this.#loopWatch.loopResumed()
  }

  close(): void {
    this.closeGate()
    if (this.#isClosed) return
    this.#isClosed = true
    this.#options.closed()
  }

  /** The process that runs this thread is killed: nothing more is sent or received. */
  end(): void {
    this.#isClosed = true
  }

  /** Reports to the server that its unit has ended. */
  lose(): void {
    this.#isLost = true
    this.#options.ring()
  }

  /** The server has died: closes the gate, sends the delivery marks, then reports the death. */
  serverGone(): void {
    if (this.#isGone || this.#isClosed) return
    this.#isGone = true
    this.#gate.close()
    this.#reportGone()
  }

  /** SIGSTOP: suspends the thread. */
  stop(): void {
    this.#isStopped = true
  }

  /** SIGCONT: runs a late tick, which also reads the queued packets. */
  wake(): void {
    this.#isStopped = false
    this.#reportGone()
    this.#work()
    if (!this.#loopWatch.isHung) this.#watchLoop()
    if (this.#refused !== undefined) this.onRefused(this.#refused)
  }

  /** The clock has skipped `ms`, in which every heartbeat counts as punctual. */
  onSkipped(ms: number): void {
    this.#due += ms
    this.#nextTickAt += ms
    this.#gate.onSkipped(ms)
    this.#detector.discountStall(ms)
  }

  arrive(packet: SimPacket): void {
    this.#inbox.push(packet)
    if (this.#isStopped || this.#isClosed) return
    if (this.#read()) this.#options.ring()
  }

  /** All connections to the peer's `incarnation` are refused. */
  onRefused(incarnation: Incarnation): void {
    // A suspended thread probes when it resumes.
    this.#refused = this.#isStopped ? incarnation : undefined
    if (!this.#isStopped && this.#detector.onRefused(incarnation)) this.#options.ring()
  }

  /** A firewall refuses all connections to the peer. */
  onRejected(): void {
    if (!this.#isStopped && this.#detector.onRejected()) this.#options.ring()
  }

  /** The server is crashing inside the marked frame, as its signal handler or watchdog would report. */
  reportCrash(isOutOfMemory = false): void {
    this.#crash = {
      loopStallMs: isOutOfMemory ? growthAgeMs : crashAgeMs,
      isBusy: isOutOfMemory,
      frameNo: this.#loopWatch.frameNo,
    }
    this.#sendHeartbeat()
  }

  get #now(): number {
    return this.#options.time.now()
  }

  #tick(): void {
    this.#ticks += 1
    const tick = this.#ticks
    this.#nextTickAt = this.#now + this.#timing.heartbeatMs
    this.#options.time.setQuietTimer(millis(this.#timing.heartbeatMs), () => {
      if (this.#isClosed || tick !== this.#ticks) return
      this.#tick()
      if (!this.#isStopped) this.#work()
    })
  }

  #work(): void {
    if (this.#isClosed) return
    const { ring } = this.#options
    const { heartbeatMs: intervalMs, windowMs } = this.#timing
    const lateness = this.#now - this.#due
    // `Timing::lateness_tolerance`
    const toleranceMs = intervalMs / 8
    const stalls = this.#stallCount + this.#gate.lapses
    if (lateness > toleranceMs) this.#detector.discountStall(lateness - toleranceMs)
    if (lateness >= windowMs) this.#stallCount += 1
    if (lateness > 0) this.#loopWatch.discountStall(lateness)
    // The time before a change is judged by the previous timing.
    this.#applyTiming()
    const hasChanged = this.#read()
    const isSilent = this.#detector.checkSilence()
    this.#gate.renew()
    this.#due = this.#nextTickAt
    this.#sendHeartbeat()
    if (hasChanged || isSilent || stalls !== this.#stallCount + this.#gate.lapses) ring()
  }

  #applyTiming(): void {
    const timing = this.#requested
    if (timing === undefined) return
    this.#requested = undefined
    this.#timing = timing
    this.#gate.retime(timing)
    this.#hangLimit.change(timing.hangAfterMs)
    this.#detector.retime(timing)
    this.#tick()
    this.#watchLoop()
  }

  /** Sends a heartbeat at the moment when the stall becomes a hang. */
  #watchLoop(): void {
    const at = this.#loopWatch.hungAt
    if (at === undefined) return
    this.#watches += 1
    const watch = this.#watches
    this.#options.time.setQuietTimer(millis(Math.max(0, at - this.#now)), () => {
      const due = this.#loopWatch.hungAt
      if (due === undefined || watch !== this.#watches || this.#isClosed || this.#isGone) return
      if (due > this.#now + 1e-6) return this.#watchLoop()
      this.#sendHeartbeat()
    })
  }

  /** Steps down if the peer requests it and that is allowed, and reports it at once. */
  #stepDownIfRequested(): boolean {
    if (!this.#loopWatch.tryStepDown(this.#presence, this.#detector.presence)) return false
    this.#sendHeartbeat()
    this.#options.ring()
    return true
  }

  /** Processes the queued packets. True if the event loop must be notified. */
  #read(): boolean {
    let hasChanged = false
    for (const packet of this.#inbox.splice(0)) {
      const result = this.#detector.receive(packet)
      if (result === 'ignored') continue
      hasChanged = this.#stepDownIfRequested() || result === 'changed' || hasChanged
      const own = this.#presence
      if (own && this.#loopWatch.isSuperseded(own, this.#detector, this.isGateOpen()))
        this.#options.superseded()
    }
    return hasChanged
  }

  /** Reports the server's death once, as soon as this thread runs. */
  #reportGone(): void {
    const isDue = this.#isGone && !this.#hasReportedGone && !this.#isStopped && !this.#isClosed
    if (!isDue || this.#presence === undefined) return
    this.#hasReportedGone = true
    this.#loopWatch.serverDied(this.#presence)
    const marks = readMarks(this.marks, this.#options.self)
    if (marks === undefined) return this.#sendHeartbeat()
    const marksPacket = this.#compose(this.#presence, marks)
    this.#options.send(marksPacket, this.#compose(this.#presence))
  }

  #sendHeartbeat(echo = this.#detector.echo): void {
    if (this.#presence === undefined || this.#isStopped || this.#isClosed) return
    this.#options.send(this.#compose(this.#presence, undefined, echo))
  }

  #compose(presence: Uint8Array, marks?: PeerMarks, echo = this.#detector.echo): SimPacket {
    this.#ownSeq += 1
    return {
      from: this.#options.self,
      seq: this.#ownSeq,
      sentAt: this.#now,
      echo,
      presence: this.#loopWatch.overlay(presence),
      loopStallMs: this.#crash?.loopStallMs ?? this.#loopWatch.stallMs,
      isBusy: this.#crash?.isBusy ?? this.#loopWatch.isBusy,
      frameNo: this.#crash?.frameNo ?? this.#loopWatch.frameNo,
      intervalMs: this.#timing.heartbeatMs,
      isGone: this.#isGone,
      marks,
    }
  }
}

/**
 * The deadline until which a member may send (`native/heartbeat/gate.cpp`). The heartbeat thread
 * renews it and anyone may close it. It expires by itself, whichever process has died.
 */
class SimGate {
  readonly #now: () => number
  #spanMs = 0
  /** The host time until which the gate is open; 0 if it is closed. */
  #until = 0
  #renewedAt: number
  /** How often the gate had already expired when it was to be renewed. */
  lapses = 0

  /** `openedAt` counts as the time of the first heartbeat. */
  constructor(now: () => number, timing: HeartbeatTiming, openedAt: number) {
    this.#now = now
    this.retime(timing)
    this.#renewedAt = openedAt
  }

  get isOpen(): boolean {
    return this.#now() < this.#until
  }

  open(): void {
    this.#until = this.#renewedAt + this.#spanMs
  }

  close(): void {
    this.#until = 0
  }

  onSkipped(ms: number): void {
    this.#renewedAt += ms
    if (this.#until > 0) this.#until += ms
  }

  /** Call `renew` next. */
  retime({ heartbeatMs, windowMs }: HeartbeatTiming): void {
    this.#spanMs = windowMs - heartbeatMs
  }

  renew(): void {
    const now = this.#now()
    if (this.#until > 0 && now >= this.#until) {
      this.#until = 0
      this.lapses += 1
    }
    this.#renewedAt = now
    if (this.#until > 0) this.#until = now + this.#spanMs
  }
}

/** Reads a dead server's delivery marks, as sent_marks.cpp does. Undefined if it was no primary. */
function readMarks(marks: SentMarks, incarnation: Incarnation): PeerMarks | undefined {
  const [epoch = 0, count = 0, ...fields] = marks.copy()
  if (epoch === 0) return undefined
  const channels = Array.from({ length: count }, (_, lane) => ({
    begun: fields[2 * lane] ?? 0,
    sent: fields[2 * lane + 1] ?? 0,
  }))
  // Like the native reader, discard all marks if one is inconsistent.
  if (channels.some(({ begun, sent }) => sent > begun)) return undefined
  return { incarnation, epoch, channels }
}
