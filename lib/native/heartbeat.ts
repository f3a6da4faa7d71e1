/**
 * The beat thread of one pair, typed: opens it, reads its board, passes on what it is asked.
 *
 * The beat thread writes the board, this reads it without a call into the addon: a sequence counter
 * stands before it, odd while the thread writes, so that one look is either whole or tried again.
 * What it shows is a finding about the other process, never a decision about roles.
 */

import { NativeError } from '../api/errors.js'
import type { BeatStatistics } from '../api/status.js'
import type { Timer } from '../ports/clock.js'
import type { HeartbeatPort, HeartbeatState, PeerMarks } from '../ports/heartbeat.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import type { Binding, BoardFacts, HeartbeatHandle, HeartbeatOptions } from './binding.js'
import { native } from './failure.js'
import { between, noStatistics, readStatistics } from './heartbeat-statistics.js'
import { loadBinding } from './load.js'
import { readPeerMarks, SentMarks } from './sent-marks.js'

export type { HeartbeatLink, HeartbeatOptions } from './binding.js'

/**
 * The heartbeat of one pair. After `close` a method that would have to reach the other member
 * throws, and opening the gate; the others do nothing.
 */
export interface Heartbeat extends HeartbeatPort {
  view(): HeartbeatView
  /** Replaces the 32 bytes that each beat carries for show. */
  setCounters(counters: Uint8Array): void
  /** Where a primary writes what it begins and has sent. */
  readonly marks: SentMarks
  /** The process of the unit that sends the beats; 0: this one does. */
  readonly unitPid: number
  /**
   * The unit that sends the beats has ended, or the connection to it: nobody does any more. False
   * where there is none.
   */
  isLost(): boolean
  /** The server before this one hung, and the unit has killed it. Left out: there is no unit. */
  readonly hasKilledFormer?: boolean
  /** How the beats of each link fared since it was opened, or since the look `since`. */
  statistics(since?: BeatStatistics): BeatStatistics
}

// A write takes well under a microsecond, a try of this side about one: a hundred tries fail only
// when the beat thread was taken off its processor in the middle of a write.
const mostTries = 100
const rereadAfter = millis(1)

/**
 * Opens the sockets of `options.links` and begins to listen. Beats go out from the first `announce`
 * on. `onRing` is called some time after the board has changed in anything but numbers and times;
 * what it throws is an uncaught exception. The heartbeat does not keep the process alive, and must
 * be closed.
 *
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` when another process holds a port,
 * `ERR_HOTPAIR_ADDRESS` when an address is not numeric or not of this host, `ERR_HOTPAIR_NATIVE`
 * when the addon or the operating system refuses. With `options.unit` also
 * `ERR_HOTPAIR_SHARED_MEMORY`, and `ERR_HOTPAIR_UNIT` when no unit is there or it cannot be joined.
 */
export function openHeartbeat(options: HeartbeatOptions, onRing: () => void): Heartbeat {
  const binding = loadBinding()
  const handle = native(
    () => binding.openHeartbeat(options, onRing),
    () => {
      if (options.unit !== undefined) return `the unit at ${options.unit} cannot be joined`
      const links = options.links.map((link) => `${link.selfHost} port ${link.selfPort}`)
      return `the heartbeat cannot be opened on ${links.join(', ')}`
    },
  )
  if (options.reportsCrashes) {
    handle.watchCrashes()
    if (crashWatchers.size === 0) process.on('exit', reportExit)
    crashWatchers.add(handle)
  }
  return new BoundHeartbeat(binding, handle, { ...options, onRing })
}

/** All members of a process share one `exit` listener. */
const crashWatchers = new Set<HeartbeatHandle>()

function reportExit(): void {
  for (const handle of crashWatchers) handle.reportCrash()
}

class BoundHeartbeat implements Heartbeat {
  readonly #binding: Binding
  readonly #handle: HeartbeatHandle
  readonly marks: SentMarks
  readonly #askGate: () => boolean
  readonly #words: Int32Array
  /** The look under way, copied word by word. */
  readonly #copy: Int32Array<ArrayBuffer>
  readonly #linkCount: number
  /** Where the marks of the frame lie among the words. */
  readonly #frameLow: number
  readonly #frameHigh: number
  /** What stands in the upper half of the mark. */
  #markedHigh = 0
  readonly #onRing: () => void
  #reread: Timer | undefined
  #last: HeartbeatView
  #statistics: BeatStatistics = noStatistics

  constructor(
    binding: Binding,
    handle: HeartbeatHandle,
    { links, onRing }: HeartbeatOptions & { readonly onRing: () => void },
  ) {
    const { board } = binding.facts
    this.#binding = binding
    this.#handle = handle
    this.#onRing = onRing
    this.#askGate = handle.gateQuestion()
    this.marks = new SentMarks(handle.marks, binding.facts.sentMarks)
    this.#linkCount = links.length
    this.#frameLow = board.frameLow / Int32Array.BYTES_PER_ELEMENT
    this.#frameHigh = board.frameHigh / Int32Array.BYTES_PER_ELEMENT
    this.#words = new Int32Array(handle.board)
    this.#copy = new Int32Array(board.end / Int32Array.BYTES_PER_ELEMENT)
    this.#last = viewOf(binding, this.#copy.buffer)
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
    if (this.#words.length === 0) return this.#last
    for (let tries = 0; tries < mostTries; tries++) {
      if (!this.#tryCopy()) continue
      this.#last = viewOf(this.#binding, this.#copy.buffer)
      return this.#last
    }
    // The caller gets an old view, and the thread announces each change only once. Without another
    // notification, a new peer or a verdict could go unnoticed for good.
    this.#reread ??= systemClock.setTimer(rereadAfter, () => {
      this.#reread = undefined
      this.#onRing()
    })
    return this.#last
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

  openGate(): void {
    this.#call(() => this.#handle.openGate())
  }

  closeGate(): void {
    this.#handle.closeGate()
  }

  isGateOpen(): boolean {
    return this.#askGate()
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

  markFrame(frameNo: number): void {
    if (this.#words.length === 0) return
    // Twice a frame: the upper half is left alone while nothing stands in it.
    const high = frameNo < 2 ** 32 ? 0 : Math.floor(frameNo / 2 ** 32)
    if (high !== this.#markedHigh) {
      Atomics.store(this.#words, this.#frameHigh, high)
      this.#markedHigh = high
    }
    Atomics.store(this.#words, this.#frameLow, frameNo | 0)
  }

  statistics(since?: BeatStatistics): BeatStatistics {
    if (this.#words.length > 0) {
      const { facts } = this.#binding
      this.#statistics = readStatistics(this.#words.buffer, facts, this.#linkCount)
    }
    return since === undefined ? this.#statistics : between(since, this.#statistics)
  }

  close(): void {
    // What stands there at the end can still be read after it.
    this.view()
    this.statistics()
    this.#reread?.clear()
    crashWatchers.delete(this.#handle)
    if (crashWatchers.size === 0) process.off('exit', reportExit)
    this.#handle.close()
  }

  /** Copies the board; false when the beat thread wrote meanwhile. */
  #tryCopy(): boolean {
    const { sequence, end } = this.#binding.facts.board
    const at = sequence / Int32Array.BYTES_PER_ELEMENT
    const before = Atomics.load(this.#words, at)
    if (before % 2 !== 0) return false
    // By Atomics, word by word: only so is the order of these loads kept on every processor.
    const words = end / Int32Array.BYTES_PER_ELEMENT
    for (let i = 0; i < words; i++) this.#copy[i] = Atomics.load(this.#words, i)
    return Atomics.load(this.#words, at) === before
  }

  #call(act: () => void): void {
    native(act, () => 'the heartbeat refused')
  }
}

/* MERGED beat-view.ts:
 * One look at the beat board: bytes that the beat thread wrote, as values.
 *
 * Where each field stands is told by the addon (`facts.board`), so that the layout is written once,
 * in C++. Whether the bytes are whole is seen to by `heartbeat.ts`.
 */

const nanosPerMilli = 1e6

/** One whole look at the beat board. */
export interface HeartbeatView extends HeartbeatState {
  /** The incarnation whose place a newer one has taken; 0n if none. */
  readonly goneIncarnation: bigint
  /** The first own beat after the thread last stood still; 0n without such a stall. */
  readonly stallSeq: bigint
  /** The 32 bytes of the other's counters. */
  readonly peerCounters: Uint8Array
  /** Refused packets by kind; `refused` is their sum. */
  readonly badMac: number
  readonly malformed: number
  readonly replayed: number
  readonly otherPair: number
  /** Connections closed because they had proved nothing when their time or place was over. */
  readonly unproved: number
  /** Which of the own keys the newest fresh beat bears: 1 or 2; 0 before. */
  readonly peerKey: number
  /** `host:port` where the last of all these came from; undefined before. */
  readonly strangerFrom: string | undefined
}

/** The values in `buffer`, a whole copy of the board. */
export function viewOf(binding: Binding, buffer: ArrayBuffer): HeartbeatView {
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
    peerLoopStallMs: u32('peerVouchAge'),
    isPeerBusy: u32('peerBusy') !== 0,
    peerInFrame: count('peerInFrame'),
    renouncedNatively: u64('renouncedNatively'),
    stallCount: u32('stallCount'),
    stallSeq: u64('stallSeq'),
    gateLapses: count('gateLapses'),
    sameMember: count('sameMember'),
    badMac: count('badMac'),
    malformed: count('malformed'),
    replayed: count('replayed'),
    otherPair: count('otherPair'),
    unproved: count('unproved'),
    peerKey: count('peerKey'),
    strangerFrom: strangerIn(binding, data),
    refused: count('badMac') + count('malformed') + count('replayed') + count('otherPair'),
    roundTripMs: ms('roundTrip'),
    linksUp: u32('linksUp'),
  }
}

function strangerIn(binding: Binding, data: DataView): string | undefined {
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
  return new NativeError('ERR_HOTPAIR_NATIVE', `the beat board shows the unknown ${name} ${code}`)
}
