/**
 * The duties of a member that does not rule: follow the primary's stream over the replica, and hold
 * inputs.
 *
 * It holds what it is given until the twin is announced, forwards what the primary never announces,
 * and hands everything over when this member rules. What a frame or notice reveals (divergence, a
 * full outbox) is reported; what follows from it is decided by the rules.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { Compared, RegionProgress } from '../api/status.js'
import type { OutOfStep } from '../core/event.js'
import type { ClockPort } from '../ports/clock.js'
import type { SnapshotPort } from '../ports/outbox.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { ServerEvents, StandbyPort } from '../ports/server.js'
import {
  type Epoch,
  elapsed,
  epochOf,
  type HistoryId,
  type Instant,
  instant,
} from '../util/branded.js'
import type { Message } from '../wire/message.js'
import { turnMs } from './input/flow-control.js'
import type { Input } from './input/queue.js'
import { refusal, StandbyBuffer } from './input/standby-buffer.js'
import { Hearing, ownTimer, type VersionComparison } from './mixed-version.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Replica } from './replica/replica.js'
import { replaceState, type SoloLog } from './replica/solo-log.js'
import {
  type InboundHandlers,
  type InboundLimits,
  InboundStream,
  type Report,
} from './replication/inbound.js'
import { Arriving, type LoadHeader } from './replication/snapshot-install.js'

/** Held inputs that are forwarded at once: what a link takes in some milliseconds. */
const forwardBytes = 1_048_576

export interface StandbyOptions extends InboundLimits {
  readonly soloLog: SoloLog
  readonly versions: VersionComparison
  readonly clock: ClockPort
  readonly snapshot: SnapshotPort
  readonly region: RegionPort | undefined
  readonly queueBytes: number
  readonly windowMs: number
}

export class Standby<State> implements StandbyPort {
  /** Why the last transfer over this link failed, until one succeeds. */
  transferFailure: string | undefined
  readonly #replica: Replica<State>
  readonly #options: StandbyOptions
  readonly #events: ServerEvents
  readonly #held: StandbyBuffer
  readonly #inbound: InboundStream
  #link: PeerLink | undefined
  /** The table of sources speaks of the pair: a load is in place, or was until step was lost. */
  #isInstalled = false
  #isClosed = false
  readonly #turn: Turn
  /** When the frames of this run of code arrived: read once, with the first of them. */
  #arrivedAt: Instant | undefined
  readonly #comparing: DivergenceCheck<State>
  /** Of a shared state. */
  readonly #arriving: Arriving<State> | undefined

  constructor(replica: Replica<State>, options: StandbyOptions, events: ServerEvents) {
    this.#replica = replica
    this.#options = options
    this.#events = events
    this.#turn = new Turn(options.clock)
    this.#held = new StandbyBuffer(options.queueBytes)
    this.#comparing = new DivergenceCheck(replica, options, events)
    const { region, snapshot } = options
    this.#arriving = region && new Arriving(region, replica, (error) => this.#loadFailed(error))
    const parts = { snapshot, pages: this.#arriving?.pages }
    this.#inbound = new InboundStream(parts, options, this.#handlers())
  }

  /** The reign that this member follows. */
  get epoch(): Epoch | undefined {
    return this.#inbound.epoch
  }

  /** Last frame that this member has acknowledged. */
  get acked(): number {
    return this.#inbound.acked
  }

  /** What was found out about the primary, and by which rules it is followed. */
  get divergence(): Findings {
    return this.#comparing
  }

  /** Frames held and not processed. */
  get waiting(): InboundStream['waiting'] {
    return this.#inbound.waiting
  }

  /** How far the pages of a load are; undefined: none are on their way. */
  get progress(): RegionProgress | undefined {
    return this.#arriving?.pages.progress
  }

  get heldBytes(): number {
    return this.#held.bytes
  }

  attach(link: PeerLink): void {
    this.#link = link
    this.#inbound.attach(link)
  }

  detach(): void {
    this.#link = undefined
    this.transferFailure = undefined
    this.#inbound.detach()
  }

  /** An input of the application, which has an identity. */
  take(input: Input, source: string): void {
    const verdict = this.#isInstalled
      ? this.#replica.sources.classify(source, input.seq)
      : undefined
    if (verdict?.type === 'known') {
      const frameNo = verdict.isNewest ? verdict.frameNo : undefined
      const epoch = this.#inbound.epoch ?? epochOf(0)
      this.#replica.sources.checkDuplicate(source, input.seq, input.data)
      return input.answer.resolve({ frameNo, epoch, duplicate: true })
    }
    this.#held.hold(input, source, this.#options.clock.now())
  }

  /** Holds what a primary that was demoted had not answered. */
  holdAgain(input: Input, source: string): void {
    this.#held.hold(input, source, this.#options.clock.now())
  }

  /** Everything that is held, in order of arrival: it is the caller's now. */
  drainHeld(): readonly Input[] {
    return this.#held.drain()
  }

  /** Gives the primary what it has not announced within a window. */
  forwardOverdue(): void {
    // What was forwarded before has to leave first.
    if (this.#link?.bufferedBytes !== 0) return
    this.#forward(instant(this.#options.clock.now() - this.#options.windowMs))
  }

  /** Gives the primary at once what is held. */
  forwardHeld(): void {
    this.#forward(this.#options.clock.now())
  }

  /** Follows from `frameNo` on, which this member holds because it ruled until then. */
  followOn(epoch: Epoch, frameNo: number): number {
    this.#isInstalled = true
    this.#options.soloLog.cover()
    this.#replica.beginEpoch(epoch)
    this.#comparing.begin()
    this.#inbound.followOn(epoch, frameNo)
    return this.#inbound.newestAsk
  }

  /** Processes all up to `frameNo` of the reign `former` at once; false when it cannot. */
  catchUp(former: Epoch, frameNo: number): boolean {
    return this.#inbound.epoch === former && this.#inbound.catchUp(frameNo)
  }

  askLoad(highest: Epoch): void {
    this.#isInstalled = false
    this.#inbound.askLoad(highest)
  }

  /** Whether `ask` is the load that this member waits for or follows. */
  isNewest(ask: number): boolean {
    return ask === this.#inbound.newestAsk
  }

  dropLoad(): void {
    this.#inbound.dropLoad()
  }

  askResume(epoch: Epoch, history: HistoryId): void {
    this.#inbound.askResume(epoch, history)
  }

  stopAcknowledging(): void {
    this.#inbound.stopAcknowledging()
  }

  /**
   * Processes all that is held, applies the notices that wait, and ends following; `skip` is left
   * out. Those from `before` on stay held.
   */
  finish({ skip, before }: { readonly skip?: number; readonly before?: number } = {}): void {
    const { ledger } = this.#replica
    this.#isInstalled = false
    const { frames, reports } = this.#inbound.drain(before)
    for (const frame of frames) {
      if (frame.frameNo === skip) this.#replica.skip(this.#comparing.own(frame))
      else this.#replica.apply(this.#comparing.own(frame))
      // What was sent makes room for what comes.
      if (ledger.isBatchLarge) this.#comparing.settle(reports)
    }
    this.#comparing.settle(reports)
    this.#replica.sources.takeBack(this.#replica.frameNo)
  }

  /** False when the message does not fit. */
  onMessage(message: Message): boolean {
    if (message.type !== 'refuse-forward') return this.#inbound.onMessage(message)
    const { source, seq, code, expected } = message
    this.#held.refused(source, seq, refusal(code, expected))
    return true
  }

  close(): void {
    this.#isClosed = true
    this.#inbound.close()
  }

  #handlers(): InboundHandlers {
    const { clock } = this.#options
    return {
      announced: (frame, epoch) => {
        const { kind, source, seq, frameNo, stamp } = frame
        this.#arrivedAt ??= clock.now()
        this.#replica.clock.observe(stamp, this.#arrivedAt)
        if (kind === 'timer' || source === '') return
        this.#replica.sources.take(source, seq, frameNo, frame.data)
        this.#held.announced(source, seq, frameNo, epoch)
      },
      givenUp: (frames) => this.#replica.sources.giveUp(frames),
      process: (frame, digest) => {
        this.#replica.apply(this.#comparing.own(frame))
        if (this.#isClosed) return undefined
        const { ledger } = this.#replica
        if (ledger.isBatchLarge && !ledger.store()) return 'overflow'
        const { epoch } = this.#inbound
        if (digest === undefined || epoch === undefined) return undefined
        return this.#comparing.state(frame.frameNo, digest, epoch)
      },
      flush: () => (this.#replica.ledger.store() ? this.#comparing.outputs() : 'overflow'),
      reported: (report) => this.#comparing.reported(report),
      install: (image, header) => {
        const begun = clock.now()
        const pages = this.#arriving?.pages.of(header.ask)
        const { otherApp } = this.#options.versions
        const restore = () => this.#replica.restore(image, header, begun, pages, otherApp)
        const orphans = replaceState(this.#replica, this.#options.soloLog, restore)
        if (orphans) this.#events.orphaned(orphans)
        // About a third of it went into the digest.
        this.#replica.digestMs = elapsed(begun, clock.now()) / 3
      },
      installed: (header) => this.#installed(header),
      loadFailed: (error) => {
        this.#arriving?.failed()
        this.#inbound.rejectLoad(error.message)
        this.#report(error)
      },
      outOfStep: (reason) => this.#events.outOfStep(reason),
      schedule: (later) => {
        const turn = () => {
          this.#arrivedAt = undefined
          this.#turn.begin()
          this.#inbound.turn()
          this.#replica.sources.seal()
        }
        if (later) clock.nextTurn(turn)
        else clock.defer(turn)
      },
      isTurnOver: () => this.#turn.isOver(),
    }
  }

  #forward(before: Instant): void {
    if (this.#inbound.epoch === undefined || this.#link === undefined) return
    const now = this.#options.clock.now()
    for (const { source, seq, data } of this.#held.overdue(before, now, forwardBytes)) {
      if (source !== undefined) this.#inbound.forward(source, seq, data)
    }
  }

  /** The pages of a load will not arrive. */
  #loadFailed(error: PairError): void {
    this.#inbound.dropLoad()
    this.#report(error)
  }

  #report(error: PairError): void {
    this.transferFailure = error.message
    this.#events.fault(error)
    // A RangeError: the state is too large or too deep.
    this.#events.loadFailed(
      error.cause instanceof RangeError || error.code === 'ERR_HOTPAIR_NO_MEMORY',
    )
  }

  #installed(header: LoadHeader): void {
    this.#isInstalled = true
    this.#arriving?.installed()
    this.#comparing.begin()
    this.#comparing.found(header.epoch)
    for (const { source, seq, frameNo } of this.#replica.sources.list()) {
      this.#held.announced(source, seq, frameNo, header.epoch)
    }
    for (const source of this.#held.sources()) {
      const archived = this.#replica.sources.archive.get(source)
      if (archived) this.#held.announced(source, archived.seq, undefined, header.epoch)
    }
    this.transferFailure = undefined
    this.#events.loadInstalled(header.epoch, header.history)
  }
}

/* MERGED turn.ts:
 * The turn of a member that follows: how long it processes before the event loop gets its turn.
 *
 * Reading the clock costs as much as a small frame. So while frames are quick it is read for one of
 * many; a program that becomes slow has processed at most that many before it is noticed.
 */

/** Frames from one look at the clock to the next, while as many take less than a quarter turn. */
const framesALook = 16

export class Turn {
  readonly #clock: ClockPort
  #begunAt: Instant = instant(0)
  #lookedAt: Instant = instant(0)
  /** Frames before the next look. */
  #unlooked = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  begin(): void {
    this.#begunAt = this.#clock.now()
    this.#lookedAt = this.#begunAt
    this.#unlooked = 0
  }

  /** Asked after each frame. */
  isOver(): boolean {
    if (this.#unlooked > 0) {
      this.#unlooked -= 1
      return false
    }
    const now = this.#clock.now()
    const areQuick = elapsed(this.#lookedAt, now) < turnMs / 4
    this.#lookedAt = now
    if (areQuick) this.#unlooked = framesALook - 1
    return elapsed(this.#begunAt, now) >= turnMs
  }
}

/* MERGED comparing.ts:
 * Whether this member's state and outputs are those of the primary: what a mirror finds out, and
 * says in sentences when they are not. Between two versions of the application they need not be:
 * then `Hearing` makes of the reports what can be made of them.
 */

/** What others may know of it. */
export type Findings = Pick<
  DivergenceCheck<unknown>,
  'equalAt' | 'failure' | 'isMixed' | 'hasOtherSpoken' | 'begunIn' | 'compared'
>

export class DivergenceCheck<State> {
  /** Why the last digest could not be taken here. */
  failure: string | undefined
  readonly #replica: Replica<State>
  readonly #clock: ClockPort
  readonly #versions: VersionComparison
  readonly #events: Pick<ServerEvents, 'fault'>
  #equalAt = 0
  #hearing: Hearing | undefined

  constructor(
    replica: Replica<State>,
    { clock, versions }: { readonly clock: ClockPort; readonly versions: VersionComparison },
    events: Pick<ServerEvents, 'fault'>,
  ) {
    this.#replica = replica
    this.#clock = clock
    this.#versions = versions
    this.#events = events
  }

  /** The last frame after which both states were found equal: by a load, or by digests. */
  get equalAt(): number {
    return this.#equalAt
  }

  /** Whether the primary that is followed, or was last, runs another version. */
  get isMixed(): boolean {
    return this.#hearing !== undefined
  }

  /** The last frame of which a primary of another version may have begun anything in `channel`. */
  begunIn(channel: string): number {
    return this.#hearing?.begunIn(channel) ?? 0
  }

  /** Whether another version may have sent anything, if frames up to `acked` are acknowledged. */
  hasOtherSpoken(acked: number): boolean {
    return this.#hearing?.hasSpoken(acked) ?? false
  }

  /** What the two versions have said; undefined: they are one. */
  get compared(): Compared | undefined {
    return this.#hearing?.compared
  }

  /** The primary is followed from the last processed frame on. */
  begin(): void {
    const { ledger, frameNo } = this.#replica
    ledger.words = undefined
    this.#hearing = this.#versions.differences && new Hearing(ledger, frameNo)
  }

  /** The next frame of the primary, as this member has to process it. */
  own(frame: LoggedFrame): LoggedFrame {
    return this.isMixed ? ownTimer(frame, this.#replica.timers) : frame
  }

  /** As of the last frame both are equal. */
  found(epoch: Epoch): void {
    this.failure = undefined
    this.#equalAt = this.#replica.frameNo
    this.#replica.markEqual(epoch)
  }

  /** The primary's state after `frameNo`, processed last, had this digest. */
  state(frameNo: number, digest: bigint, epoch: Epoch): OutOfStep | undefined {
    if (this.isMixed) return undefined
    const begun = this.#clock.now()
    let own: bigint
    try {
      own = this.#replica.digest()
    } catch (error) {
      this.failure = reasonOf(error)
      return undefined
    }
    this.#replica.digestMs = elapsed(begun, this.#clock.now())
    if (own === digest) {
      this.found(epoch)
      return undefined
    }
    const error = new PairError(
      'ERR_HOTPAIR_DIVERGED',
      `the states of the members differ after frame ${frameNo}, they were equal after ${this.#equalAt}; this one loads again. Look for a clock, randomness or I/O in process().`,
    )
    this.#events.fault(error, frameNo)
    return 'state'
  }

  /** What the primary has sent. Requires: all frames before the report are processed. */
  reported({ done, sent, said }: Report): OutOfStep | undefined {
    if (this.#hearing === undefined) this.#replica.ledger.peerSent(sent)
    else if (said !== undefined) this.#hearing.hear(said, done)
    return this.outputs()
  }

  /** Keeps what was processed; takes those off `reports` that speak of no later frame. */
  settle(reports: Report[]): void {
    const { ledger, frameNo } = this.#replica
    ledger.store()
    const next = reports.findIndex(({ done }) => done > frameNo)
    const due = reports.splice(0, next < 0 ? reports.length : next)
    for (const report of due) this.reported(report)
  }

  /** Whether an output differs from the one that the primary has sent under its number. */
  outputs(): OutOfStep | undefined {
    const found = this.#replica.ledger.divergence
    if (found === undefined) return undefined
    const { channel, number, frameNo } = found
    const where = frameNo === undefined ? 'not produced here' : `of frame ${frameNo}`
    const error = new PairError(
      'ERR_HOTPAIR_DIVERGED',
      `output ${number} of channel ${JSON.stringify(channel)}, ${where}, differs between the members; this one loads again. Look for a clock, randomness or I/O in process().`,
    )
    this.#events.fault(error, frameNo ?? this.#replica.frameNo, channel)
    return 'divergence'
  }
}
