/**
 * Implements `HeartbeatPort` with the addon's heartbeat thread.
 *
 * The thread publishes its state in shared memory, the board, which this module reads without
 * calling the addon. A seqlock protects it: the counter is odd during a write, and a read that
 * overlaps one is retried. The board holds observations about the peer, never role decisions.
 */

import { NativeError } from '../api/errors.js'
import type { BeatStatistics } from '../api/status.js'
import type { Timer } from '../ports/clock.js'
import type {
  CallMark,
  HeartbeatPort,
  HeartbeatState,
  HeartbeatTiming,
  PeerMarks,
} from '../ports/heartbeat.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { decodeStall } from '../util/heartbeat-stall.js'
import type {
  Binding,
  BoardFacts,
  HeartbeatHandle,
  HeartbeatOptions,
  TimingOptions,
} from './binding.js'
import { callNative } from './failure.js'
import { noStatistics, readStatistics, statisticsBetween } from './heartbeat-statistics.js'
import { loadBinding } from './load.js'
import { readPeerMarks, SentMarks } from './sent-marks.js'

export type { HeartbeatLink, HeartbeatOptions } from './binding.js'

/**
 * The heartbeat of one pair. After `close`, `openGate` and methods that would have to reach the
 * peer throw. The others do nothing.
 */
export interface Heartbeat extends HeartbeatPort {
  view(): HeartbeatView
  /** Replaces the 32 bytes that heartbeats carry for status displays. */
  setCounters(counters: Uint8Array): void
  /** Where a primary records its deliveries. */
  readonly marks: SentMarks
  /** The unit process that sends the heartbeats, or 0 if this process sends them. */
  readonly unitPid: number
  /**
   * Whether the unit process, or the connection to it, has ended, so that no heartbeats are being
   * sent. False without a unit process.
   */
  isLost(): boolean
  /** Whether the unit killed the previous server because it hung. May be absent without a unit. */
  readonly hasKilledFormer?: boolean
  /** False if the unit is from 0.2.0 or earlier, so that `retime` throws `ERR_HOTPAIR_UNIT`. */
  readonly canRetime: boolean
  /** Statistics per link since opening, or since the earlier result `since`. */
  statistics(since?: BeatStatistics): BeatStatistics
}

/** A consistent reading of the board. */
export interface HeartbeatView extends HeartbeatState {
  /** A peer incarnation that a newer one has replaced, or 0n. */
  readonly goneIncarnation: bigint
  /** The sequence number of the first heartbeat after the thread's last stall, or 0n. */
  readonly stallSeq: bigint
  /** The 32 bytes that the peer passed to `setCounters`. */
  readonly peerCounters: Uint8Array
  /** Rejected packets by cause; `refused` is their sum. */
  readonly badMac: number
  readonly malformed: number
  readonly replayed: number
  readonly otherPair: number
  /** Connections that timed out or were evicted before they authenticated. */
  readonly unauthenticatedConnections: number
  /** Which of our key sets authenticated the latest valid heartbeat: 1 or 2; 0 before any. */
  readonly peerKey: number
  /** The `host:port` of the last rejected packet or connection, if any. */
  readonly lastRejectedFrom: string | undefined
}

const nanosPerMilli = 1e6

// A write takes well under a microsecond and a read about one, so 100 attempts fail only if the
// heartbeat thread was preempted during a write.
const maxReadAttempts = 100
const rereadDelay = millis(1)

/** All members of a process share one `exit` listener. */
const crashWatchers = new Set<HeartbeatHandle>()

/**
 * Opens the sockets of `options.links` and starts listening. Heartbeats are sent from the first
 * `announce` on. `onChange` is called some time after the board has changed in anything but
 * counters and times; an exception from it is uncaught. The heartbeat does not keep the process
 * alive, and must be closed.
 *
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` if another process holds a port,
 * `ERR_HOTPAIR_ADDRESS` if an address is not numeric or not local, and `ERR_HOTPAIR_NATIVE` for
 * other failures of the addon or the operating system. With `options.unit`, also
 * `ERR_HOTPAIR_SHARED_MEMORY`, and `ERR_HOTPAIR_UNIT` if attaching to the unit fails.
 */
export function openHeartbeat(options: HeartbeatOptions, onChange: () => void): Heartbeat {
  const binding = loadBinding()
  const handle = callNative(
    () => binding.openHeartbeat(options, onChange),
    () => {
      if (options.unit !== undefined) return `cannot attach to the unit at ${options.unit}`
      const links = options.links.map((link) => `${link.selfHost} port ${link.selfPort}`)
      return `cannot open the heartbeat sockets on ${links.join(', ')}`
    },
  )
  if (options.reportsCrashes) {
    handle.watchCrashes(options.reportsAllCrashes ? 1 : 0)
    if (crashWatchers.size === 0) process.on('exit', reportExit)
    crashWatchers.add(handle)
  }
  return new NativeHeartbeat(binding, handle, { linkCount: options.links.length, onChange })
}

/** Converts a timing to the addon's units. */
export function timingOptions(timing: HeartbeatTiming): TimingOptions {
  return {
    intervalMicros: Math.round(timing.heartbeatMs * 1_000),
    windowMicros: Math.round(timing.windowMs * 1_000),
    hangAfterMs: Math.round(timing.hangAfterMs),
  }
}

function reportExit(): void {
  for (const handle of crashWatchers) handle.reportCrash()
}

class NativeHeartbeat implements Heartbeat {
  readonly #binding: Binding
  readonly #handle: HeartbeatHandle
  readonly marks: SentMarks
  readonly #isGateOpen: () => boolean
  /** The board. Its length is 0 after `close`. */
  readonly #words: Int32Array
  /** The target of `#tryCopy`. */
  readonly #copy: Int32Array<ArrayBuffer>
  readonly #linkCount: number
  /** The indexes in `#words` of the two halves of the current frame number. */
  readonly #frameLow: number
  readonly #frameHigh: number
  readonly #onChange: () => void
  #rereadTimer: Timer | undefined
  #lastView: HeartbeatView
  #statistics: BeatStatistics = noStatistics

  constructor(
    binding: Binding,
    handle: HeartbeatHandle,
    { linkCount, onChange }: { readonly linkCount: number; readonly onChange: () => void },
  ) {
    const { board } = binding.facts
    this.#binding = binding
    this.#handle = handle
    this.#onChange = onChange
    this.#isGateOpen = handle.gateQuestion()
    this.marks = new SentMarks(handle.marks, binding.facts.sentMarks)
    this.#linkCount = linkCount
    this.#frameLow = board.frameLow / Int32Array.BYTES_PER_ELEMENT
    this.#frameHigh = board.frameHigh / Int32Array.BYTES_PER_ELEMENT
    this.#words = new Int32Array(handle.board)
    this.#copy = new Int32Array(board.end / Int32Array.BYTES_PER_ELEMENT)
    this.#lastView = decodeBoard(binding, this.#copy.buffer)
  }

  get unitPid(): number {
    return this.#handle.unitPid()
  }

  isLost(): boolean {
    return this.#handle.isLost()
  }

  get hasKilledFormer(): boolean {
    return this.#handle.hasKilledFormer()
  }

  peerMarks(): PeerMarks | undefined {
    return readPeerMarks(this.#handle.peerMarks())
  }

  view(): HeartbeatView {
    if (this.#words.length === 0) return this.#lastView
    for (let attempt = 0; attempt < maxReadAttempts; attempt++) {
      if (!this.#tryCopy()) continue
      this.#lastView = decodeBoard(this.#binding, this.#copy.buffer)
      return this.#lastView
    }
    // The caller gets an old view, and the thread announces each change only once. Without another
    // notification, a new peer or a verdict could go unnoticed for good.
    this.#rereadTimer ??= systemClock.setTimer(rereadDelay, () => {
      this.#rereadTimer = undefined
      this.#onChange()
    })
    return this.#lastView
  }

  announce(presence: Uint8Array): void {
    this.#call(() => this.#handle.announce(presence))
  }

  setCounters(counters: Uint8Array): void {
    this.#call(() => this.#handle.setCounters(counters))
  }

  probe(): void {
    this.#call(() => this.#handle.probe())
  }

  setPeerHost(link: number, host: string): void {
    this.#call(() => this.#handle.setPeerHost(link, host))
  }

  get canRetime(): boolean {
    return this.#handle.canRetime()
  }

  retime(timing: HeartbeatTiming): void {
    this.#call(() => this.#handle.retime(timingOptions(timing)))
  }

  openGate(): void {
    this.#call(() => this.#handle.openGate())
  }

  closeGate(): void {
    this.#handle.closeGate()
  }

  isGateOpen(): boolean {
    return this.#isGateOpen()
  }

  arm(epoch: bigint): void {
    this.#call(() => this.#handle.arm(epoch))
  }

  disarm(): bigint {
    return this.#handle.disarm()
  }

  announceBlock(ms: number): void {
    this.#call(() => this.#handle.announceBlock(Math.ceil(ms)))
  }

  /** A mark names a frame only in a hang or a crash, when it has stopped changing. So it needs no fence. */
  markFrame(frameNo: number): void {
    this.#words[this.#frameHigh] = frameNo / 2 ** 32
    this.#words[this.#frameLow] = frameNo
  }

  markCall({ high, low }: CallMark): void {
    this.#words[this.#frameHigh] = high
    this.#words[this.#frameLow] = low
  }

  statistics(since?: BeatStatistics): BeatStatistics {
    if (this.#words.length > 0) {
      const { facts } = this.#binding
      this.#statistics = readStatistics(this.#words.buffer, facts, this.#linkCount)
    }
    return since === undefined ? this.#statistics : statisticsBetween(since, this.#statistics)
  }

  close(): void {
    // Cache the final values, so that they stay readable after the board is detached.
    this.view()
    this.statistics()
    this.#rereadTimer?.clear()
    crashWatchers.delete(this.#handle)
    if (crashWatchers.size === 0) process.off('exit', reportExit)
    this.#handle.close()
  }

  /** Copies the board. Returns false if the heartbeat thread wrote to it meanwhile. */
  #tryCopy(): boolean {
    const { sequence, end } = this.#binding.facts.board
    const at = sequence / Int32Array.BYTES_PER_ELEMENT
    const before = Atomics.load(this.#words, at)
    if (before % 2 !== 0) return false
    // Only atomic loads keep their order relative to the seqlock on every processor.
    const words = end / Int32Array.BYTES_PER_ELEMENT
    for (let i = 0; i < words; i++) this.#copy[i] = Atomics.load(this.#words, i)
    return Atomics.load(this.#words, at) === before
  }

  #call(call: () => void): void {
    callNative(call, () => 'a call to the heartbeat thread failed')
  }
}

function decodeMark(mark: bigint): Pick<HeartbeatView, 'peerInFrame' | 'peerInCall'> {
  if (mark >> 63n === 0n) return { peerInFrame: Number(mark) }
  return {
    peerInFrame: 0,
    peerInCall: { high: Number(mark >> 32n), low: Number(mark % 2n ** 32n) },
  }
}

/** Decodes a consistent copy of the board. */
export function decodeBoard(binding: Binding, buffer: ArrayBuffer): HeartbeatView {
  const { board, presenceBytes, counterBytes } = binding.facts
  const data = new DataView(buffer)
  const u32 = (field: keyof BoardFacts) => data.getUint32(board[field], true)
  const u64 = (field: keyof BoardFacts) => data.getBigUint64(board[field], true)
  const count = (field: keyof BoardFacts) => Number(u64(field))
  const ms = (field: keyof BoardFacts) => count(field) / nanosPerMilli
  const bytes = (field: keyof BoardFacts, length: number) =>
    new Uint8Array(buffer.slice(board[field], board[field] + length))
  return {
    suspicion: suspicionOf(binding, u32('suspicion')),
    verdict: verdictOf(binding, u32('verdict')),
    verdictAtMs: ms('verdictAt'),
    peerIncarnation: u64('peerIncarnation'),
    goneIncarnation: u64('goneIncarnation'),
    answeredSeq: u64('answeredSeq'),
    ownSeq: u64('ownSeq'),
    heardAtMs: ms('heardAt'),
    presence: bytes('peerPresence', presenceBytes),
    peerCounters: bytes('peerCounters', counterBytes),
    ...decodeStall(u32('peerVouchAge')),
    isPeerBusy: u32('peerBusy') !== 0,
    ...decodeMark(u64('peerInFrame')),
    steppedDownEpoch: u64('renouncedNatively'),
    stallCount: u32('stallCount'),
    stallSeq: u64('stallSeq'),
    gateLapses: count('gateLapses'),
    sameMember: count('sameMember'),
    badMac: count('badMac'),
    malformed: count('malformed'),
    replayed: count('replayed'),
    otherPair: count('otherPair'),
    unauthenticatedConnections: count('unproved'),
    peerKey: count('peerKey'),
    lastRejectedFrom: lastRejectedAddress(binding, data),
    refused: count('badMac') + count('malformed') + count('replayed') + count('otherPair'),
    roundTripMs: ms('roundTrip'),
    linksUp: u32('linksUp'),
  }
}

function lastRejectedAddress(binding: Binding, data: DataView): string | undefined {
  const { strangerFamily, strangerPort, strangerHost } = binding.facts.board
  const family = data.getUint32(strangerFamily, true)
  const port = data.getUint32(strangerPort, true)
  const at = (index: number) => data.getUint8(strangerHost + index)
  if (family === 4) return `${[0, 1, 2, 3].map(at).join('.')}:${port}`
  if (family !== 6) return undefined
  const groups = Array.from({ length: 8 }, (_, index) => data.getUint16(strangerHost + 2 * index))
  const host = groups.map((group) => group.toString(16)).join(':')
  return `${new URL(`tcp://[${host}]`).host}:${port}`
}

function suspicionOf(binding: Binding, code: number): HeartbeatState['suspicion'] {
  const { unheard, alive, late, suspect } = binding.facts.suspicion
  switch (code) {
    case unheard:
      return 'unheard'
    case alive:
      return 'alive'
    case late:
      return 'late'
    case suspect:
      return 'suspect'
    default:
      throw unknownState('suspicion', code)
  }
}

function verdictOf(binding: Binding, code: number): HeartbeatState['verdict'] {
  const { none, processGone, unreachable, hung } = binding.facts.verdict
  switch (code) {
    case none:
      return 'none'
    case processGone:
      return 'process-gone'
    case unreachable:
      return 'unreachable'
    case hung:
      return 'hung'
    default:
      throw unknownState('verdict', code)
  }
}

function unknownState(name: string, code: number): NativeError {
  return new NativeError(
    'ERR_HOTPAIR_NATIVE',
    `the heartbeat thread reported unknown ${name} ${code}`,
  )
}
