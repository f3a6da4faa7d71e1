/**
 * What a simulated beat thread has heard of the other member, and what it concludes: freshness by
 * incarnation and number, silence, the verdict, and the last words of a unit whose server is dead.
 *
 * The part of the native thread that lies in freshness.cpp, suspicion.cpp and beat_receive.cpp. It
 * sends nothing. Times are those of the host.
 */

import type { HeartbeatView } from '../native/heartbeat.js'
import type { HeartbeatState, PeerMarks } from '../ports/heartbeat.js'
import type { Incarnation } from '../util/branded.js'
import type { SimTime } from './clock.js'

export interface SimDetectorOptions {
  readonly now: () => number
  readonly self: Incarnation
  /** Listened for from the beginning, as if it had just been heard. */
  readonly known: Incarnation | undefined
  /** See `SimBeatsOptions`. Nothing more is heard of whose place was taken. */
  readonly newest: Map<Incarnation, number>
  readonly windowMs: number
  readonly hangAfterMs: number
  /**
   * Somebody is to learn at once that it was heard. `echo`: it has not proved that it speaks now,
   * so this one beat echoes it, and no other does.
   */
  readonly answer: (echo?: SimBeat['echo']) => void
  /** The number of the newest own beat. */
  readonly ownSeq: () => number
}

/** What a view of the beats says of the other member. */
type HeardView = Omit<HeartbeatView, 'ownSeq' | 'stallCount' | 'gateLapses' | 'renouncedNatively'>

const nothing = new Uint8Array(0)
/** What a simulated thread does not see, or nobody asks it for. */
const unseen = {
  ...{ goneIncarnation: 0n, stallSeq: 0n, peerCounters: nothing, sameMember: 0, refused: 0 },
  ...{ badMac: 0, malformed: 0, replayed: 0, otherPair: 0, unproved: 0 },
  ...{ strangerFrom: undefined, peerKey: 1, roundTripMs: 0, linksUp: 1 },
}

export class SimDetector {
  readonly #options: SimDetectorOptions
  /** The incarnation that has echoed one of our beats. */
  known: Incarnation | undefined
  presence: Uint8Array = nothing
  echo: SimBeat['echo'] = { of: undefined, seq: 0 }
  marks: PeerMarks | undefined
  verdict: HeartbeatState['verdict'] = 'none'
  #answeredSeq = 0
  #vouchAgeMs = 0
  #isBusy = false
  /** The verdict `process-gone` rests on a firewall's refusals. */
  #isRejected = false
  #inFrame = 0
  #heardAt = 0
  #silentSince = 0
  #verdictAt = 0
  /** As in freshness.cpp: whoever takes a place must echo a later own beat. */
  #floor: number

  constructor(options: SimDetectorOptions) {
    this.#options = options
    this.known = options.known
    this.echo = { of: options.known, seq: 0 }
    this.#silentSince = options.now()
    this.#floor = options.ownSeq()
  }

  view(): HeardView {
    return {
      ...unseen,
      suspicion: this.known === undefined ? 'unheard' : 'alive',
      verdict: this.verdict,
      verdictAtMs: this.#verdictAt,
      peerIncarnation: this.known ?? 0n,
      answeredSeq: BigInt(this.#answeredSeq),
      heardAtMs: this.#heardAt,
      presence: this.presence,
      peerLoopStallMs: this.#vouchAgeMs,
      isPeerBusy: this.#isBusy,
      peerInFrame: this.#inFrame,
    }
  }

  /** The listener itself stood still for `ms`, which is no silence of the other. */
  excuse(ms: number): void {
    this.#silentSince = Math.min(this.#options.now(), this.#silentSince + ms)
  }

  /** Every path to `incarnation` is refused. True: that is news. */
  isFoundGone(incarnation: Incarnation): boolean {
    if (this.known === incarnation) this.#isRejected = false
    if (this.known !== incarnation || this.verdict === 'process-gone') return false
    this.#find('process-gone')
    return true
  }

  /** A firewall refuses every path. True: that is news. */
  isFoundRejected(): boolean {
    if (this.known === undefined || this.verdict === 'process-gone') return false
    this.#find('process-gone')
    this.#isRejected = true
    return true
  }

  /** True: nothing was heard for a window. */
  isFoundSilent(): boolean {
    const isOpen = this.verdict === 'none' || this.verdict === 'hung'
    if (this.known === undefined || !isOpen) return false
    if (this.#options.now() - this.#silentSince < this.#options.windowMs) return false
    this.#find('unreachable')
    return true
  }

  /** `news`: something that the event loop waits for. */
  hear(beat: SimBeat): 'nothing' | 'fresh' | 'news' {
    if (beat.marks !== undefined) return this.#hearMarks(beat)
    const { self, newest, answer } = this.#options
    const isKnown = beat.from === this.known
    // One that is late, or played back, proves nothing.
    if (beat.seq <= (newest.get(beat.from) ?? 0)) return 'nothing'
    const isProof = beat.echo.of === self && (isKnown || beat.echo.seq > this.#floor)
    if (!isProof) {
      answer({ of: beat.from, seq: beat.seq })
      return 'nothing'
    }
    if (isKnown && this.verdict === 'process-gone' && !this.#isRejected) return 'nothing'
    this.#isRejected = false
    this.echo = { of: beat.from, seq: beat.seq }
    const verdict = verdictOf(beat, this.#options.hangAfterMs)
    const isNews =
      !isKnown ||
      this.verdict !== verdict ||
      this.#isBusy !== beat.isBusy ||
      Buffer.compare(beat.presence, this.presence) !== 0
    if (!isKnown && this.known) newest.set(this.known, Number.POSITIVE_INFINITY)
    this.known = beat.from
    newest.set(beat.from, beat.seq)
    this.#answeredSeq = beat.echo.seq
    this.#floor = this.#options.ownSeq()
    this.presence = beat.presence
    this.#heardAt = this.#options.now()
    this.#silentSince = this.#heardAt
    this.#vouchAgeMs = beat.loopStallMs
    this.#isBusy = beat.isBusy
    this.#inFrame = beat.frameNo
    if (!isKnown) answer()
    if (verdict === 'none') this.verdict = 'none'
    else if (this.verdict !== verdict) this.#find(verdict)
    return isNews ? 'news' : 'fresh'
  }

  /** They make nobody known, and are no sign of life. */
  #hearMarks({ from, echo, marks }: SimBeat): 'nothing' {
    if (from === this.known && echo.of === this.#options.self) this.marks = marks
    return 'nothing'
  }

  #find(verdict: HeartbeatState['verdict']): void {
    this.verdict = verdict
    this.#verdictAt = this.#options.now()
  }
}

/** Of the other member, by its own account. */
function verdictOf(
  { isGone, loopStallMs: vouchAgeMs }: SimBeat,
  hangAfterMs: number,
): HeartbeatState['verdict'] {
  if (isGone) return 'process-gone'
  return vouchAgeMs >= hangAfterMs ? 'hung' : 'none'
}

/* MERGED sim-vouch.ts:
 * The part of a simulated beat thread that watches its own event loop and gives a reign up for it.
 *
 * The age of the vouch is how long the loop has stood still, not counting a block that was
 * announced. When the other member asks for the reign for which this one is armed, a standby gives
 * it up at once and a primary when its loop is found hung (docs/PROTOCOL.md#8). Times are those of
 * the host.
 */

/** Where the blob of `lib/wire/presence.ts` has what a beat thread reads and writes. */
const roleAt = 1
const epochAt = 8
const renouncedAt = 56
const askRenounceAt = 64
const standbyRole = 2
const primaryRole = 3

export class SimLoopWatch {
  readonly hangAfterMs: number
  readonly #now: () => number
  #standsSince: number | undefined
  #blockUntil = 0
  #armed = 0n
  /** Given up since `arm`, and not yet taken by `disarm`. */
  #untaken = 0n
  renounced = 0n
  #mark = 0
  /** The frame in whose `process` the loop stands. */
  #stoodIn = 0

  constructor(hangAfterMs: number, now: () => number) {
    this.hangAfterMs = hangAfterMs
    this.#now = now
  }

  /** The frame that is being processed, as a beat says it. */
  get frameNo(): number {
    return this.#standsSince === undefined ? this.#mark : this.#stoodIn
  }

  set frameNo(frameNo: number) {
    this.#mark = frameNo
  }

  /** Whole milliseconds, as a beat says it. */
  get ageMs(): number {
    const since = this.#standsSince
    return since === undefined
      ? 0
      : Math.max(0, Math.floor(this.#now() - Math.max(since, this.#blockUntil)))
  }

  get isBusy(): boolean {
    return this.#now() < this.#blockUntil
  }

  get isHung(): boolean {
    return this.ageMs >= this.hangAfterMs
  }

  /** The gate stays shut until the event loop has taken note. */
  get isFenced(): boolean {
    return this.#untaken !== 0n
  }

  /** When the loop, should it still stand by then, counts as hung; undefined while it runs. */
  get hungAt(): number | undefined {
    const since = this.#standsSince
    return since === undefined ? undefined : Math.max(since, this.#blockUntil) + this.hangAfterMs
  }

  /** The event loop stands still from now on, and counts as standing `unseenMs` later. */
  loopStands(unseenMs = 0): void {
    if (this.#standsSince !== undefined) return
    this.#standsSince = this.#now() + unseenMs
    // The rest of a simulated turn runs on; this thread sees where the loop stands. That a process
    // is stopped as a whole says nothing of its frame.
    this.#stoodIn = unseenMs > 0 ? 0 : this.#mark
  }

  loopRuns(): void {
    this.#standsSince = undefined
  }

  /** The thread itself stood still for `ms`, which does not count. */
  slept(ms: number): void {
    if (this.#standsSince !== undefined) this.#standsSince += ms
  }

  announceBlock(ms: number): void {
    this.#blockUntil = ms === 0 ? 0 : this.#now() + ms
  }

  arm(epoch: bigint): void {
    this.#armed = epoch
  }

  disarm(): bigint {
    const taken = this.#untaken
    this.#armed = 0n
    this.#untaken = 0n
    return taken
  }

  /** The other asks, as `peer` says; true when this thread has given its reign up for it. */
  mayRenounce(own: Uint8Array | undefined, peer: Uint8Array): boolean {
    if (this.#armed === 0n || own === undefined) return false
    if (read64(peer, askRenounceAt) !== this.#armed) return false
    // One that has given up itself cannot go on from here.
    if (read64(peer, renouncedAt) === this.#armed) return false
    const isDue = own[roleAt] === standbyRole || (own[roleAt] === primaryRole && this.isHung)
    if (!isDue) return false
    this.renounced = this.#armed
    this.#untaken = this.#armed
    this.#armed = 0n
    return true
  }

  /**
   * The loop hangs, its reign is given up, its gate is shut, and the other member, which does not
   * hang, says now that it rules a later one (`native/heartbeat/beat_vouch.cpp`).
   */
  isSuperseded(
    own: Uint8Array,
    other: { readonly verdict: string; readonly presence: Uint8Array },
    gate: { readonly isOpen: boolean },
  ): boolean {
    const epoch = read64(own, epochAt)
    if (!this.isHung || epoch === 0n || this.renounced !== epoch || gate.isOpen) return false
    const { verdict, presence } = other
    const reign = read64(presence, epochAt)
    const rules = presence[roleAt] === primaryRole && read64(presence, renouncedAt) < reign
    return verdict === 'none' && rules && reign > epoch
  }

  /** The server is dead, which acts in no reign: the one it had announced is given up. */
  diedIn(presence: Uint8Array): void {
    this.#untaken = read64(presence, epochAt)
    this.renounced = this.#untaken
    this.#armed = 0n
    this.#standsSince = undefined
  }

  /** `presence` with what this thread has given up. */
  overlay(presence: Uint8Array): Uint8Array {
    if (this.#untaken === 0n) return presence
    const said = presence.slice()
    new DataView(said.buffer).setBigUint64(renouncedAt, this.#untaken, true)
    return said
  }
}

function read64(bytes: Uint8Array, at: number): bigint {
  if (bytes.length < at + 8) return 0n
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getBigUint64(at, true)
}

/* MERGED sim-beat.ts:
 * One beat of a simulated member: what the native one says, as far as anybody reads it; and what a
 * thread is opened with that sends them.
 *
 * Apart, because the thread, its host and the network that carries it need it. Types only.
 */

/** One beat on its way. */
export interface SimBeat {
  readonly from: Incarnation
  readonly seq: number
  /** The beat of the other side that was heard last; of no incarnation before any. */
  readonly echo: { readonly of: Incarnation | undefined; readonly seq: number }
  readonly presence: Uint8Array
  /** Of the event loop behind it; see `BeatView`. */
  readonly loopStallMs: number
  readonly isBusy: boolean
  readonly frameNo: number
  /** The server is dead, as its unit has seen. */
  readonly isGone: boolean
  /** A packet of its own, which is no beat: what the dead server had begun and sent. */
  readonly marks: PeerMarks | undefined
}

export interface SimHeartbeatOptions {
  /** Of the host. */
  readonly time: SimTime
  readonly self: Incarnation
  readonly intervalMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
  /** No packet that was sent before has a higher number. */
  readonly firstSeq: number
  /** The other's incarnation, if it was heard at the place before. */
  readonly known: Incarnation | undefined
  /** The highest number that this start of the member has heard of whom, at any place. */
  readonly newest: Map<Incarnation, number>
  /** The thread begins so long after the words were made; until then it reads and says nothing. */
  readonly startsInMs: number
  /** The process that it runs in; 0: the server's. */
  readonly unitPid: number
  /** All of them leave at once, one behind the other. */
  readonly send: (...beats: readonly SimBeat[]) => void
  /** Rings the doorbell of the event loop. */
  readonly ring: () => void
  /** Its server has closed it in order. */
  readonly closed: () => void
  /** Its server hangs, has given its reign up, and the other member rules a later one. */
  readonly superseded: () => void
}
