/**
 * What both members hold alike: the application's state and all that must travel with it.
 *
 * State, deduplication table, timers, pair time, channels and pending outputs, as of one frame. It
 * is changed by `apply`, frame after frame, whoever rules; it is taken out as one image and put in
 * as one.
 */

import { PairError } from '../api/errors.js'
import type { SkippedFrame } from '../api/events.js'
import type { App } from '../api/options.js'
import type { JournalPort } from '../ports/journal.js'
import type { OutboxPort } from '../ports/outbox.js'
import type { LoopPort, ServerEvents } from '../ports/server.js'
import type { LoggedFrame } from '../sync/frame-log.js'
import { Arena } from '../util/arena.js'
import { type Epoch, frameNo, type HistoryId, type Instant } from '../util/branded.js'
import { Application, type Applied } from './application.js'
import type { Channel, ChannelEntry } from './channels.js'
import type { Produced } from './frame-context.js'
import { type Holding, holdingOf, type Pages } from './holding.js'
import type { ImageMeta, ImageVersion } from './image.js'
import { Ledger } from './ledger.js'
import { metaOf } from './meta-of.js'
import { PairClock } from './pair-clock.js'
import { adoptPending, pendingIn } from './pending.js'
import { type Line, type ReignStart, withReign } from './reigns.js'
import { Sources } from './sources.js'
import { beginLoaded, beginStretch, goOnElsewhere } from './stretch.js'
import { Timers } from './timers.js'

export interface ReplicaLimits {
  readonly outboxBytes: number
  readonly sources: number
  readonly channels: number
  readonly timers: number
}

export type ReplicaEvents = Pick<ServerEvents, 'fault' | 'skipped'>

const nothing: Applied = { outputs: [], fault: undefined }

/** Skipped frames that are remembered: each was a takeover from a member that hung. */
const mostSkipped = 1_000

/**
 * Longest that an image may take, to be made or put in place. Both block the event loop; a value of
 * a GiB takes some seconds.
 */
const imageMs = 30_000

export class Replica<State> {
  readonly sources: Sources
  readonly timers: Timers
  readonly clock: PairClock = new PairClock()
  readonly ledger: Ledger
  /**
   * Milliseconds that a digest takes: of the last one, or estimated from a load by whoever has
   * timed it; 0: not known.
   */
  digestMs = 0
  readonly #application: Application<State>
  readonly #limits: ReplicaLimits
  readonly #loop: LoopPort
  readonly #events: ReplicaEvents
  readonly #holding: Holding<State>
  readonly #journal: JournalPort | undefined
  #skipped: readonly SkippedFrame[] = []
  #frameNo = 0
  #formerFrames = 0
  #reigns: readonly ReignStart[] = []
  #faultAt = 0

  constructor(
    app: App<State>,
    outbox: OutboxPort,
    limits: ReplicaLimits,
    loop: LoopPort,
    events: ReplicaEvents,
    holding: Holding<State> = holdingOf(app, undefined),
    journal?: JournalPort,
  ) {
    this.#holding = holding
    this.#journal = journal
    this.#limits = limits
    this.#loop = loop
    this.#events = events
    this.sources = new Sources(limits.sources, (error) => events.fault(error))
    this.timers = new Timers(limits.timers)
    this.ledger = new Ledger(outbox, limits.channels, journal)
    // The outputs of one frame must fit in the outbox beside those of another.
    const outputBytes = Math.floor(limits.outboxBytes / 2)
    const parts = { timers: this.timers, outputBytes, arena: new Arena() }
    this.#application = new Application(app, parts)
  }

  /** The last frame processed. */
  get frameNo(): number {
    return this.#frameNo
  }

  /** Of the histories before this one that have made the state too. */
  get formerFrames(): number {
    return this.#formerFrames
  }

  /** All frames that have made the state, since `init()`. */
  get line(): Line {
    return { reigns: this.#reigns, frames: this.#formerFrames + this.#frameNo }
  }

  /** The last frame on which `process` has failed, in this history; 0: none has. */
  get faultAt(): number {
    return this.#faultAt
  }

  /** The state, once there is one. */
  get held(): { readonly state: State } | undefined {
    return this.#application.held
  }

  /** The newest frames of this history that were left out. */
  get skipped(): readonly SkippedFrame[] {
    return this.#skipped
  }

  get history(): HistoryId {
    return this.#application.history
  }

  /** Begins `history` from the application's `init()`. */
  init(history: HistoryId): void {
    const begin = () => this.#holding.begin()
    // What is there has to be put away, which may be much.
    const state = this.held === undefined ? begin() : this.blocking(begin)
    this.#application.begin(history, state)
    this.#frameNo = 0
    this.#formerFrames = 0
    this.#reigns = []
    this.#skipped = []
    this.#faultAt = 0
    this.sources.reset([])
    this.sources.archive.reset()
    this.timers.reset({ settings: 0, entries: [] })
    this.ledger.reset([], history)
    if (this.#journal) beginStretch(this.#journal, this, this.#holding.isInImage ? 'image' : 'init')
  }

  /** Begins `history` over the state that is there; what was pending becomes its first outputs. */
  rename(history: HistoryId): void {
    this.#application.rename(history)
    this.#formerFrames += this.#frameNo
    this.#frameNo = 0
    this.#skipped = []
    this.#faultAt = 0
    this.sources.reset(this.sources.list().map((entry) => ({ ...entry, frameNo: 0 })))
    this.renumber(history)
  }

  /** Outputs count anew, in `series`: what is pending becomes the first. */
  renumber(series: HistoryId): void {
    const pending = [...pendingIn(this.ledger, (channel) => this.ledger.pending(channel))]
    this.ledger.reset([], series)
    for (const one of pending) this.ledger.add(Math.min(one.frameNo, this.#frameNo), [one])
    this.#journal?.rename(this.history, this.ledger.channels.numbers())
  }

  /** Outputs go on behind the other member's numbers: nothing is pending. */
  goOnBehind(entries: readonly ChannelEntry[], series: HistoryId): void {
    this.ledger.reset(entries, series)
    this.#journal?.rename(this.history, this.ledger.channels.numbers())
  }

  /** Frames from here on are of the reign `epoch`. */
  beginReign(epoch: Epoch): void {
    this.#reigns = withReign(this.line, epoch)
  }

  /** As of the last frame both members are equal, in the reign `epoch`, whose primary has told. */
  markEqual(epoch: Epoch): void {
    this.#holding.mark([this.history, epoch, this.#frameNo])
  }

  /** Of the state and the timers, as of the last frame. */
  digest(): bigint {
    const digest = this.blocking(() => this.#holding.digest(this.held?.state, this.timers.list()))
    this.#journal?.digest(this.#frameNo, digest)
    return digest
  }

  /** Processes the next frame; its outputs wait in the ledger for a flush. */
  apply(frame: LoggedFrame): void {
    if (this.#journal?.isFull) goOnElsewhere(this.#journal, this, this.#holding)
    if (frame.kind === 'skip') return this.skip(frame)
    const { frameNo } = frame
    this.#frameNo = frameNo
    const { outputs, fault } = this.#process(frame)
    if (fault) this.#faultAt = frameNo
    const error = fault ?? this.#number(frameNo, outputs)
    if (error) this.#events.fault(error, frameNo)
    const outputCount = error ? 0 : outputs.length
    this.#journal?.frame(frame, { isSkipped: false, outputCount, fault: error?.code ?? '' })
  }

  #process(frame: LoggedFrame): Applied {
    // Cleared or set again by a frame between its numbering and this one.
    if (frame.kind === 'timer' && !this.timers.fire(frame.source, frame.seq)) return nothing
    this.#loop.markFrame(frame.frameNo)
    const applied = this.#application.apply(frame)
    this.#loop.markFrame(0)
    return applied
  }

  /** Returns why the outputs are dropped, if they are. */
  #number(frameNo: number, outputs: readonly Produced[]): PairError | undefined {
    if (outputs.length === 0 || this.ledger.add(frameNo, outputs)) return undefined
    return new PairError(
      'ERR_HOTPAIR_OUTPUT',
      `frame ${frameNo} opens more than ${this.#limits.channels} channels; its outputs are dropped`,
    )
  }

  /** Leaves a frame out: it keeps its number, is listed, and a timer has fired by it. */
  skip(left: LoggedFrame): void {
    const { frameNo: number, kind, source, seq } = left
    this.#frameNo = number
    if (kind === 'timer') this.timers.fire(source, seq)
    const was = { kind: kind === 'timer' ? 'timer' : 'input', source, seq } as const
    const frame: SkippedFrame = { frameNo: frameNo(number), ...was }
    this.#skipped = [...this.#skipped, frame].slice(-mostSkipped)
    this.#events.skipped(frame)
    this.#journal?.frame(left, { isSkipped: true, outputCount: 0, fault: '' })
  }

  /** All of it as of the last frame, as one image. `pending`: what is not sent. */
  image(
    epoch: Epoch,
    pending: (channel: Channel) => Iterable<{ frameNo: number; data: Uint8Array }>,
    maxVersion?: ImageVersion,
  ): Uint8Array {
    const entries = pendingIn(this.ledger, pending)
    return this.blocking(() => {
      return this.#holding.image(metaOf(this, epoch, entries), this.held?.state, maxVersion)
    })
  }

  /**
   * Takes everything out of an image and the `pages` beside it; `fromVersion`: of the application
   * that has made them, if it is another one. As `Holding.restore`, it throws and changes nothing.
   */
  restore(
    image: Uint8Array,
    expected: { history: HistoryId; frameNo: number },
    now: Instant,
    pages?: Pages,
    fromVersion?: string,
  ): void {
    const check = ({ history, frameNo }: ImageMeta) => {
      if (history === expected.history && frameNo === expected.frameNo) return
      const text = 'the load cannot be used: it is not the announced one'
      throw new PairError('ERR_HOTPAIR_LOAD', text)
    }
    const holding = this.#holding
    const loaded = this.blocking(() => holding.restore(image, check, pages, fromVersion))
    this.#application.begin(loaded.meta.history, loaded.state)
    const journal = this.#journal
    const own = fromVersion === undefined ? image : undefined
    if (journal) this.blocking(() => beginLoaded(journal, holding, loaded, own))
    this.#adopt(loaded.meta, now)
  }

  /** Runs what blocks the event loop for long, and by that does not hang. */
  blocking<Result>(run: () => Result): Result {
    const end = this.#loop.announceBlock(imageMs)
    try {
      return run()
    } finally {
      end()
    }
  }

  #adopt(meta: ImageMeta, now: Instant): void {
    this.#frameNo = meta.frameNo
    this.#formerFrames = meta.formerFrames
    this.#reigns = meta.reigns
    this.#faultAt = 0
    this.clock.reset(meta.stamp, now)
    this.sources.reset(meta.sources)
    this.sources.archive.reset(meta.archivedSources)
    this.timers.reset(meta.timers)
    this.#skipped = meta.skipped
    this.ledger.reset(meta.channels, meta.series)
    adoptPending(this.ledger, meta.pending)
  }
}
