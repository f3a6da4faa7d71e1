/**
 * The heartbeat of a member whose unit is a separate process.
 *
 * The unit sends the heartbeats, and can outlive the server. If the unit exits, the server at once
 * sends them itself under the same incarnation: the peer sees a connection end, probes and gets an
 * answer, so no role changes. The server then starts a new unit and moves the heartbeat back. The
 * process that currently sends is the heartbeat's *place*. Callers see one `HeartbeatPort`.
 */

import { NativeError, reasonOf } from '../api/errors.js'
import type { BeatStatistics } from '../api/status.js'
import type { Heartbeat, HeartbeatView } from '../native/heartbeat.js'
import { addStatistics, noStatistics, statisticsBetween } from '../native/heartbeat-statistics.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { HeartbeatPort, HeartbeatTiming, MarksPort, PeerMarks } from '../ports/heartbeat.js'
import { type Millis, millis } from '../util/branded.js'
import type { CallMark } from '../wire/call-mark.js'
import { isSameTiming } from './timing.js'

/** Exponential backoff for binding the ports while an exiting unit still holds them. */
const minBindMs = 2
const maxBindMs = 256
/** Exponential backoff for restarting a lost unit. */
const minRestartMs = 1_000
const maxRestartMs = 30_000
/** The time that a new unit is given to start listening. */
const startupMs = 500

/** More packets than the previous place can have sent since its sequence number was read. */
const seqMargin = 1n << 32n

/**
 * The minimum time between watchdog checks. Long, so that a busy host does not look like a stall.
 */
const minCheckMs = 1_000
/** The heartbeats that are due between two checks. */
const heartbeatsPerCheck = 3
/**
 * Consecutive checks without a heartbeat after which the unit counts as stalled. One is not enough:
 * the whole host may have been paused, with this process the first to resume.
 */
const maxSilentChecks = 2

/** The state with which a new place starts. */
export interface HeartbeatStart {
  /** At least the sequence number of every packet sent before. */
  readonly firstSeq: bigint
  /**
   * The peer's incarnation, or 0n if it was never heard or is lost. Without it, a new place would
   * not detect the death of a peer that it has not yet heard.
   */
  readonly knownPeer: bigint
  readonly timing: HeartbeatTiming
}

/** Opens the heartbeat in this process or in the unit, and manages the unit process. */
export interface HeartbeatPlaces {
  here(start: HeartbeatStart): Heartbeat
  atUnit(start: HeartbeatStart): Heartbeat
  /** Starts a unit, which listens a little later. Calls `ended` if it cannot start, or exits. */
  startUnit(ended: (reason: string) => void): void
  /** Kills the stalled unit `pid` with SIGKILL. */
  endUnit(pid: number): void
}

export interface RemoteHeartbeatOptions {
  readonly clock: ClockPort
  /** The timing with which the first place was opened. */
  readonly timing: HeartbeatTiming
  readonly places: HeartbeatPlaces
  /** The heartbeat has moved to `place`, or has to stay there. */
  readonly moved: (place: 'embedded' | 'process', reason: string) => void
  /**
   * No heartbeats are being sent: the ports stayed bound for longer than a unit takes to exit, or
   * the unit stalled. Called once per outage.
   */
  readonly stuck: (error: unknown) => void
  /** The heartbeat state may have changed. */
  readonly ring: () => void
}

/** The state carried from one place to the next. */
interface Carried {
  readonly view: HeartbeatView
  /** The gate was still open when the previous place closed. */
  readonly isOpen: boolean
  readonly marks: Float64Array
}

interface UnitSample {
  readonly pid: number
  /** Increases with every heartbeat. */
  readonly seq: bigint
}

export class RemoteHeartbeat implements HeartbeatPort {
  readonly #options: RemoteHeartbeatOptions
  readonly marks: MarksPort = {
    beginEpoch: (epoch, lanes) => this.#current?.marks.beginEpoch(epoch, lanes),
    begun: (channel, number) => this.#current?.marks.begun(channel, number),
    sent: (channel, number) => this.#current?.marks.sent(channel, number),
    end: () => this.#current?.marks.end(),
  }
  /** The current place. Undefined after a failed join, until the ports can be bound again. */
  #current: Heartbeat | undefined
  #previousView: HeartbeatView
  #peerMarks: PeerMarks | undefined
  #timing: HeartbeatTiming
  #isAtUnit = true
  #isClosed = false
  #presence: Uint8Array | undefined
  /** The gate state and the armed epoch that the core last requested. */
  #wantsOpen = false
  #armed = 0n
  /** An epoch from which a previous place stepped down, until `disarm` collects it. */
  #uncollectedStepDown = 0n
  readonly #peerHosts = new Map<number, string>()
  readonly #watchdog: UnitWatchdog
  /** The last step-down and the counters of previous places. */
  #previousStepDown = 0n
  #statistics = noStatistics
  #lapses = 0
  #stalls = 0
  #retry: Timer | undefined
  #bindMs = minBindMs
  #restartMs = minRestartMs

  /** `current` is the heartbeat in the unit that the server has joined. */
  constructor(options: RemoteHeartbeatOptions, current: Heartbeat) {
    this.#options = options
    this.#current = current
    this.#previousView = current.view()
    this.#timing = options.timing
    const { clock } = options
    const { heartbeatMs } = options.timing
    const onStall = (pid: number, forMs: number) => this.#killStalledUnit(pid, forMs)
    this.#watchdog = new UnitWatchdog(clock, heartbeatMs, () => this.#sampleUnit(), onStall)
  }

  /** Handles a notification from the current place. */
  onNotified(): void {
    const isLost = this.#isAtUnit && this.#current?.isLost() === true
    if (isLost && !this.#isClosed && this.#retry === undefined) this.#fallBack()
    this.#options.ring()
  }

  view(): HeartbeatView {
    const view = this.#merged(this.#current?.view() ?? this.#previousView)
    return {
      ...view,
      steppedDownEpoch: view.steppedDownEpoch || this.#previousStepDown,
      gateLapses: view.gateLapses + this.#lapses,
      stallCount: view.stallCount + this.#stalls,
    }
  }

  #merged(view: HeartbeatView): HeartbeatView {
    return mergeViews(view, this.#previousView)
  }

  /** 0 while this process sends the heartbeats. */
  get unitPid(): number {
    return this.#isAtUnit ? (this.#current?.unitPid ?? 0) : 0
  }

  /** True if the unit killed the previous server because it hung. */
  get hasKilledFormer(): boolean {
    return this.#isAtUnit && this.#current?.hasKilledFormer === true
  }

  peerMarks(): PeerMarks | undefined {
    return this.#current?.peerMarks() ?? this.#peerMarks
  }

  announce(presence: Uint8Array): void {
    this.#presence = presence
    this.#current?.announce(presence)
  }

  setCounters(counters: Uint8Array): void {
    this.#current?.setCounters(counters)
  }

  probe(): void {
    this.#current?.probe()
  }

  setPeerHost(link: number, host: string): void {
    this.#peerHosts.set(link, host)
    this.#current?.setPeerHost(link, host)
  }

  retime(timing: HeartbeatTiming): void {
    const previous = this.#timing
    if (this.#isClosed || isSameTiming(timing, previous)) return
    this.#timing = timing
    this.#watchdog.retime(timing.heartbeatMs)
    const current = this.#current
    // Without a working place, the next one is opened with the new timing.
    if (current === undefined || current.isLost()) return
    if (current.canRetime) current.retime(timing)
    // An older unit takes its timing only from a server that attaches.
    else this.#moveToUnit(previous, 'attached again to change the timing of an older unit')
  }

  openGate(): void {
    this.#wantsOpen = true
    this.#current?.openGate()
  }

  closeGate(): void {
    this.#wantsOpen = false
    this.#current?.closeGate()
  }

  isGateOpen(): boolean {
    return this.#current?.isGateOpen() ?? false
  }

  arm(epoch: bigint): void {
    this.#armed = epoch
    this.#current?.arm(epoch)
  }

  disarm(): bigint {
    this.#armed = 0n
    const steppedDown = this.#uncollectedStepDown
    this.#uncollectedStepDown = 0n
    const now = this.#current?.disarm() ?? 0n
    return now === 0n ? steppedDown : now
  }

  announceBlock(ms: number): void {
    this.#current?.announceBlock(ms)
  }

  markCall(mark: CallMark): void {
    this.#current?.markCall(mark)
  }

  markFrame(frameNo: number): void {
    this.#current?.markFrame(frameNo)
  }

  /** Summed over all places, so that no counter ever decreases. */
  statistics(since?: BeatStatistics): BeatStatistics {
    const present = this.#current?.statistics() ?? noStatistics
    const all = addStatistics(this.#statistics, present)
    return since === undefined ? all : statisticsBetween(since, all)
  }

  close(): void {
    this.#isClosed = true
    this.#watchdog.close()
    this.#retry?.clear()
    this.#current?.close()
  }

  /** Undefined unless a unit should be sending, which it does not before the first `announce`. */
  #sampleUnit(): UnitSample | undefined {
    const current = this.#current
    if (this.unitPid === 0 || current === undefined || current.isLost()) return undefined
    if (this.#presence === undefined) return undefined
    return { pid: this.unitPid, seq: current.view().ownSeq }
  }

  /** Kills a stalled unit. Its exit then moves the heartbeat here, like any other exit. */
  #killStalledUnit(pid: number, forMs: number): void {
    const { places, stuck } = this.#options
    const reason = `the unit, process ${pid}, sent no heartbeat for ${forMs} ms and was killed`
    places.endUnit(pid)
    stuck(new NativeError('ERR_HOTPAIR_UNIT', reason))
  }

  /** Moves the heartbeat here. The unit's ports are free now, or will be once it has exited. */
  #fallBack(): void {
    const previous = this.#current
    if (previous === undefined) return
    this.#openHere(
      () => this.#options.places.here(startAfter(this.#merged(previous.view()), this.#timing)),
      // Leave only once the ports are bound. Until then the old gate runs to its deadline.
      () => this.#leave(previous),
      'the unit has exited or its connection has closed',
    )
  }

  #restart(): void {
    const { clock, places, moved } = this.#options
    this.#retry = clock.setTimer(millis(this.#restartMs), () => {
      this.#restartMs = Math.min(2 * this.#restartMs, maxRestartMs)
      let failure: string | undefined
      places.startUnit((reason) => {
        failure = reason
      })
      this.#retry = clock.setTimer(millis(startupMs), () => {
        if (failure === undefined) return this.#moveToUnit(this.#timing, 'a new unit was started')
        // Keep the ports: without free descriptors they could not be opened again.
        this.#restart()
        moved('embedded', `no unit could be started: ${failure}`)
      })
    })
  }

  /**
   * Moves the heartbeat to the unit, first releasing the ports that it has to bind. `timing` is
   * that of the current place.
   */
  #moveToUnit(timing: HeartbeatTiming, cause: string): void {
    const { clock, places, moved, ring } = this.#options
    this.#retry = undefined
    if (this.#current === undefined) return
    const leftAt = clock.now()
    const carried = this.#leave(this.#current)
    this.#current = undefined
    // The old gate had at least one interval left: a window has three or more, one is the margin,
    // and the last heartbeat was less than one ago. After a slower move it counts as expired.
    const carry = () => ({
      ...carried,
      isOpen: carried.isOpen && clock.now() - leftAt < timing.heartbeatMs,
    })
    const start = () => startAfter(carried.view, this.#timing)
    try {
      this.#arrive(places.atUnit(start()), carry)
      this.#isAtUnit = true
      this.#restartMs = minRestartMs
      moved('process', cause)
    } catch (error) {
      const reason = `no unit could be joined: ${reasonOf(error)}`
      this.#openHere(() => places.here(start()), carry, reason)
    }
    ring()
  }

  /** Moves the heartbeat into this process, retrying until the ports can be bound. */
  #openHere(open: () => Heartbeat, carry: () => Carried, reason: string): void {
    const { clock, moved, ring, stuck } = this.#options
    this.#retry = undefined
    let opened: Heartbeat
    try {
      opened = open()
    } catch (error) {
      if (this.#bindMs === maxBindMs) stuck(error)
      const wait = millis(Math.min(this.#bindMs, maxBindMs))
      this.#bindMs *= 2
      this.#retry = clock.setTimer(wait, () => this.#openHere(open, carry, reason))
      return
    }
    this.#bindMs = minBindMs
    this.#isAtUnit = false
    this.#arrive(opened, carry)
    moved('embedded', reason)
    this.#restart()
    ring()
  }

  /** Closes the heartbeat at `previous` and returns the state to carry to the next place. */
  #leave(previous: Heartbeat): Carried {
    const view = this.#merged(previous.view())
    const isOpen = previous.isGateOpen()
    const steppedDown = previous.disarm()
    if (steppedDown !== 0n) this.#uncollectedStepDown = steppedDown
    if (view.steppedDownEpoch !== 0n) this.#previousStepDown = view.steppedDownEpoch
    this.#lapses += view.gateLapses
    this.#stalls += view.stallCount
    this.#previousView = { ...view, gateLapses: 0, stallCount: 0, steppedDownEpoch: 0n }
    this.#peerMarks = previous.peerMarks() ?? this.#peerMarks
    const marks = previous.marks.copy()
    previous.close()
    // Read after `close`, so that these are the final figures.
    this.#statistics = addStatistics(this.#statistics, previous.statistics())
    return { view, isOpen, marks }
  }

  /** Continues at `next` with the state of the previous place. */
  #arrive(next: Heartbeat, carry: () => Carried): void {
    const { isOpen, marks } = carry()
    this.#current = next
    next.marks.restore(marks)
    for (const [link, host] of this.#peerHosts) next.setPeerHost(link, host)
    if (this.#presence) next.announce(this.#presence)
    if (this.#wantsOpen && isOpen) next.openGate()
    // The gate expired during the move. The core must learn of that, as of any stall.
    else if (this.#wantsOpen) this.#lapses += 1
    if (this.#uncollectedStepDown === 0n) next.arm(this.#armed)
  }
}

/** The starting state for the successor of a place with the given last view. */
function startAfter(
  { ownSeq, peerIncarnation, verdict }: HeartbeatView,
  timing: HeartbeatTiming,
): HeartbeatStart {
  const isLost = verdict === 'process-gone' || verdict === 'unreachable'
  return { firstSeq: ownSeq + seqMargin, knownPeer: isLost ? 0n : peerIncarnation, timing }
}

/**
 * Until the current place has heard the peer, fills in what the previous place knew (`last`). A
 * verdict reached at the current place takes precedence.
 */
function mergeViews(view: HeartbeatView, last: HeartbeatView): HeartbeatView {
  if (view.heardAtMs > 0 || last.heardAtMs === 0) return view
  const found = view.verdict === 'none' ? last : view
  return {
    ...view,
    suspicion: last.suspicion,
    verdict: found.verdict,
    verdictAtMs: found.verdictAtMs,
    peerIncarnation: last.peerIncarnation,
    answeredSeq: last.answeredSeq,
    heardAtMs: last.heardAtMs,
    presence: last.presence,
    peerCounters: last.peerCounters,
    peerLoopStallMs: last.peerLoopStallMs,
    isPeerGrowing: last.isPeerGrowing,
    isPeerBusy: last.isPeerBusy,
    peerInFrame: last.peerInFrame,
    ...(last.peerInCall && { peerInCall: last.peerInCall }),
  }
}

function checkInterval(heartbeatMs: number): Millis {
  return millis(Math.max(minCheckMs, heartbeatsPerCheck * heartbeatMs))
}

/**
 * Detects a unit that is alive but sends no heartbeats.
 *
 * A stopped, frozen or stuck unit keeps its connection and ports, so nothing else reveals it. Its
 * gate expires and the peer takes over, but this server would learn of neither and remain a primary
 * that cannot send.
 */
class UnitWatchdog {
  readonly #clock: ClockPort
  #everyMs: Millis
  readonly #sample: () => UnitSample | undefined
  readonly #onStall: (pid: number, forMs: number) => void
  #timer: Timer | undefined
  #last: UnitSample | undefined
  #silentChecks = 0

  /** `sample` reads the unit that should be sending, if any. `onStall` reports that it is not. */
  constructor(
    clock: ClockPort,
    heartbeatMs: number,
    sample: () => UnitSample | undefined,
    onStall: (pid: number, forMs: number) => void,
  ) {
    this.#clock = clock
    this.#everyMs = checkInterval(heartbeatMs)
    this.#sample = sample
    this.#onStall = onStall
    this.#schedule()
  }

  /** Starts over, because earlier checks expected another heartbeat rate. */
  retime(heartbeatMs: number): void {
    const everyMs = checkInterval(heartbeatMs)
    if (everyMs === this.#everyMs) return
    this.#everyMs = everyMs
    this.#silentChecks = 0
    this.#timer?.clear()
    this.#schedule()
  }

  close(): void {
    this.#timer?.clear()
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(this.#everyMs, () => {
      this.#check()
      this.#schedule()
    })
  }

  #check(): void {
    const last = this.#last
    const current = this.#sample()
    this.#last = current
    const isSilent = current !== undefined && current.pid === last?.pid && current.seq === last.seq
    this.#silentChecks = isSilent ? this.#silentChecks + 1 : 0
    if (!isSilent || this.#silentChecks < maxSilentChecks) return
    this.#silentChecks = 0
    this.#onStall(current.pid, maxSilentChecks * this.#everyMs)
  }
}
