/**
 * Keeps a service's call that has hung or crashed one process from doing it to the next
 * (docs/PROTOCOL.md#suspect-calls).
 *
 * Nothing here is replicated. A logged call is refused by removing it from its frame's data, so
 * whoever processes that frame later, in any release, does the same.
 */

import { PairError } from '../../api/errors.js'
import { labelOf, type NamedCall, type ProgramCalls, type ReadGuard } from '../../api/program.js'
import type { LoopPort, ServerEvents } from '../../ports/server.js'
import { sourceKindOf } from '../../wire/broker-input.js'
import { type CallMark, digestOf, frameOf, hashOf, partsOf } from '../../wire/call-mark.js'
import type { LoggedFrame } from './frame-log.js'
import { PeerQueries } from './peer-queries.js'
import { patienceMs, pauseFactor, Quarantine, type QuarantineEntry } from './quarantine.js'

const refusal = 'the same call is refused for up to 10 minutes'

export type FrameData = Pick<LoggedFrame, 'kind' | 'source' | 'data'>

export interface SuspectsOptions {
  /** Undefined unless the application is a service. */
  readonly calls: ProgramCalls | undefined
  readonly loop: LoopPort
  readonly fault: ServerEvents['fault']
  now(): number
  state(): unknown
}

/** A frame in which a process has hung or crashed. */
export interface Evidence {
  readonly frameNo: number
  /** That of the call. Without it, each call of the frame may be the cause. */
  readonly index: number | undefined
  /** The whole frame is skipped, and so are its commands. */
  readonly isSkipped: boolean
  readonly victim: 'the former primary' | 'an earlier start of this member'
}

/** The peer's current hang or crash. */
interface Hang {
  readonly since: number
  readonly hasCrashed: boolean
  readonly isInCall: boolean
  /** Those that it has caused. */
  readonly entries: QuarantineEntry[]
}

export class Suspects implements ReadGuard {
  /** The calls in which earlier processes of this member have hung or crashed. */
  readonly inherited: CallMark[] = []
  readonly peerQueries: PeerQueries
  readonly #options: SuspectsOptions
  readonly #quarantine: Quarantine
  /** The logged queries from which the former primary has just returned. */
  readonly #slow: Quarantine
  /** Where the followed primary hangs or has crashed. */
  #primaryAt: { readonly frameNo: number; readonly mark: CallMark | undefined } | undefined
  #hang: Hang | undefined

  constructor(options: SuspectsOptions) {
    this.#options = options
    this.#quarantine = new Quarantine(options.now)
    this.#slow = new Quarantine(options.now)
    this.peerQueries = new PeerQueries(options.now, () => options.loop.isPeerStalled?.() ?? false)
  }

  /** Whether `mark` is that of a handler which runs before its frame is replicated. */
  isHandler(_mark: CallMark | undefined): boolean {
    return false
  }

  /** No frame may run, because the peer may still show that such a handler was only slow. */
  get isAwaitingPeer(): boolean {
    return false
  }

  /** The peer has just hung or crashed outside any call, as it would in an effect. */
  get hasPeerFailedBetweenCalls(): boolean {
    return this.#hang?.isInCall === false && this.#options.now() < this.#hang.since + patienceMs
  }

  /** `frameNo` is 0 unless the peer is the primary that this member follows. */
  onPeerHung(frameNo: number, mark: CallMark | undefined, hasCrashed: boolean): void {
    const isInCall = frameNo > 0 || mark !== undefined
    this.#hang = { since: this.#options.now(), hasCrashed, isInCall, entries: [] }
    this.#primaryAt = frameNo > 0 ? { frameNo, mark } : undefined
    // A crash outside any call may be the application's `process.exit()`, as after a signal.
    this.peerQueries.onPeerHung(isInCall || hasCrashed)
    if (mark === undefined || !partsOf(mark).isRead) return
    this.#add({ digest: partsOf(mark).digest })
    const name = this.#options.calls?.queries.find((each) => hashOf(each) === mark.low)
    const label = name === undefined ? 'a query' : labelOf({ kind: 'query', name })
    this.report(`the peer hung or crashed in ${label}; ${refusal}`)
  }

  /** The call was slow but not endless, or a pause of the process fell into it. */
  onPeerResumed(): void {
    const now = this.#options.now()
    const { since = now, entries = [] } = this.#hang ?? {}
    for (const entry of entries) {
      const isAwaited = entry.isProvisional?.()
      if (isAwaited) this.#slow.add(entry, patienceMs)
      entry.until = Math.min(entry.until, isAwaited ? now : now + pauseFactor * (now - since))
    }
    this.#hang = undefined
    this.peerQueries.onPeerResumed()
    this.forgetFrame()
  }

  /** Call when another stream begins, in which the frame's number means something else. */
  forgetFrame(): void {
    this.#primaryAt = undefined
  }

  /** The primary has completed the frames up to `frameNo`. */
  acquit(frameNo: number): void {
    if (this.#primaryAt && this.#primaryAt.frameNo <= frameNo) this.forgetFrame()
  }

  inherit(mark: CallMark, label: string, ms: number): void {
    const { digest } = partsOf(mark)
    const text = `an earlier start of this member hung or crashed in ${label}`
    if (digest === 0 || this.isHandler(mark)) return this.report(text)
    this.inherited.push(mark)
    this.#quarantine.add({ digest }, ms)
    this.report(`${text}; ${refusal}`)
  }

  /** The index of the query in `frame` in which an earlier process has last hung or crashed. */
  findInherited(frame: FrameData, frameNo: number): number | undefined {
    for (const mark of this.inherited.toReversed()) {
      const { index, digest } = partsOf(mark)
      const call = frameOf(mark, frameNo) === frameNo ? this.#callsOf(frame)[index] : undefined
      if (call?.kind === 'query' && digestOf(call) === digest) return index
    }
    return undefined
  }

  /**
   * Returns a lost primary's last frames without the call in which it hung. `skip` is the frame that
   * is skipped as a whole. A frame that needs no change is returned itself.
   */
  review(frames: readonly LoggedFrame[], skip: number | undefined): LoggedFrame[] {
    const { frameNo = skip, mark } = this.#primaryAt ?? {}
    if (frameNo === undefined) return [...frames]
    const { index, digest = 0 } = mark ? partsOf(mark) : {}
    const suspect = frames.find((frame) => frame.frameNo === frameNo)
    const victim = 'the former primary'
    this.forgetFrame()
    if (suspect) this.blame(suspect, { frameNo, index, isSkipped: frameNo === skip, victim })
    else if (digest !== 0) {
      const report = (label: string) =>
        this.report(`${victim} hung or crashed in ${label}; ${refusal}`)
      this.#add({ digest, onIdentified: (call) => report(labelOf(call)) }, true)
      report('a query that it had not replicated')
    }
    return frames.map((frame) =>
      frame.frameNo < frameNo || frame.frameNo === skip ? frame : this.screen(frame),
    )
  }

  /** Names the calls that `evidence` points to, and refuses those that are skipped. */
  blame(frame: FrameData, { frameNo, index, isSkipped, victim }: Evidence): void {
    const calls = this.callsAt(frame, index)
    const refused = calls.filter(({ kind }) => isSkipped || kind === 'query')
    if (calls.length === 0) return
    for (const call of refused) this.#add({ digest: digestOf(call), call }, !isSkipped)
    const labels = [...new Set(calls.map(labelOf))].join(' or ')
    const outcome =
      refused.length === 0
        ? "it runs again here because onSuspect is 'retry'"
        : `${isSkipped ? 'its frame' : 'the query'} is skipped, and ${refusal}`
    this.report(`${victim} hung or crashed in ${labels}; ${outcome}`, frameNo)
  }

  /** The call with this index, or else all. */
  callsAt(frame: FrameData, index: number | undefined): readonly NamedCall[] {
    return this.#callsOf(frame).flatMap((call, at) => (call && at === (index ?? at) ? [call] : []))
  }

  /** Names `frame` and, for a service, its call: by default the one in which the primary hung. */
  describe(frame: FrameData | undefined, frameNo: number, index?: number): string {
    const mark = this.#primaryAt?.mark
    const calls = frame ? this.callsAt(frame, index ?? (mark && partsOf(mark).index)) : []
    const labels = [...new Set(calls.map(labelOf))].join(' or ')
    return labels === '' ? `frame ${frameNo}` : `frame ${frameNo} (${labels})`
  }

  /** Returns `frame` itself unless it has calls that are refused. */
  screen<Frame extends FrameData>(frame: Frame): Frame {
    if (this.#quarantine.isEmpty || !this.runsCalls(frame)) return frame
    const { calls, state } = this.#options
    const data = calls?.remove(frame.data, state(), (call) => {
      const entry = this.#quarantine.find(call)
      return entry && (entry.isProvisional?.() ? 'postponed' : 'refused')
    })
    return data ? { ...frame, data } : frame
  }

  isRefused(call: NamedCall): boolean {
    return this.#quarantine.find(call) !== undefined
  }

  read(call: NamedCall, run: () => void): 'done' | 'refused' | 'interrupted' {
    if (this.isRefused(call)) return 'refused'
    const { loop } = this.#options
    const limitMs = loop.runRead ? loop.runRead(call, run) : void run()
    if (limitMs === undefined) return 'done'
    const known = { digest: digestOf(call), call, isPerCaller: true }
    this.#quarantine.add(known, pauseFactor * limitMs)
    return 'interrupted'
  }

  markRead(call: NamedCall | undefined): number | undefined {
    return this.#options.loop.markRead?.(call)
  }

  runLogged<Result>(call: NamedCall, run: () => Result): Result {
    if (!this.#slow.find(call)) return run()
    const end = this.#options.loop.announceBlock(2 * patienceMs)
    try {
      return run()
    } finally {
      end()
    }
  }

  #callsOf(frame: FrameData): readonly (NamedCall | undefined)[] {
    return (this.runsCalls(frame) && this.#options.calls?.list(frame.data)) || []
  }

  #add(known: Omit<QuarantineEntry, 'until'>, mayWait = false): void {
    const hang = this.#hang
    const waitsUntil = mayWait && hang && !hang.hasCrashed ? hang.since + patienceMs : 0
    const isProvisional = () => this.#options.now() < waitsUntil
    const entry = this.#quarantine.add({ ...known, isProvisional })
    hang?.entries.push(entry)
  }

  protected report(text: string, frameNo?: number): void {
    this.#options.fault(new PairError('ERR_HOTPAIR_SUSPECT', text), frameNo)
  }

  /** Whether processing `frame` runs the calls in its data. */
  protected runsCalls({ kind, source }: FrameData): boolean {
    return kind === 'input' && sourceKindOf(source) === 'sender'
  }
}
