/**
 * What a simulated beat thread has heard of the other member, and what it concludes: freshness by
 * incarnation and number, silence, the verdict, and the last words of a unit whose server is dead.
 *
 * The part of the native thread that lies in freshness.cpp, suspicion.cpp and beat_receive.cpp. It
 * sends nothing. Times are those of the host.
 */

import type { HeartbeatView } from '../native/heartbeat.js'
import type { BeatView, PeerMarks } from '../ports/heartbeat.js'
import type { Incarnation } from '../util/branded.js'
import type { SimBeat } from './sim-beat.js'

export interface SimHeardOptions {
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

export class SimHeard {
  readonly #options: SimHeardOptions
  /** The incarnation that has echoed one of our beats. */
  known: Incarnation | undefined
  presence: Uint8Array = nothing
  echo: SimBeat['echo'] = { of: undefined, seq: 0 }
  marks: PeerMarks | undefined
  verdict: BeatView['verdict'] = 'none'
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

  constructor(options: SimHeardOptions) {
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
      peerVouchAgeMs: this.#vouchAgeMs,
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
    this.#vouchAgeMs = beat.vouchAgeMs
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

  #find(verdict: BeatView['verdict']): void {
    this.verdict = verdict
    this.#verdictAt = this.#options.now()
  }
}

/** Of the other member, by its own account. */
function verdictOf({ isGone, vouchAgeMs }: SimBeat, hangAfterMs: number): BeatView['verdict'] {
  if (isGone) return 'process-gone'
  return vouchAgeMs >= hangAfterMs ? 'hung' : 'none'
}
