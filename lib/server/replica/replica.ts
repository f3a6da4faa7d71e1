/**
 * What both members hold alike: the application's state and all that must travel with it.
 *
 * State, deduplication table, timers, pair time, channels and pending outputs, as of one frame. It
 * is changed by `apply`, frame after frame, whoever rules; it is taken out as one image and put in
 * as one.
 */

import { PairError } from '../../api/errors.js'
import type { SkippedFrame } from '../../api/events.js'
import type { App } from '../../api/options.js'
import type { JournalPort } from '../../ports/journal.js'
import type { OutboxPort } from '../../ports/outbox.js'
import type { LoopPort, ServerEvents } from '../../ports/server.js'
import { Arena } from '../../util/arena.js'
import { type Epoch, epochOf, frameNo, type HistoryId, type Instant } from '../../util/branded.js'
import type { SegmentCause } from '../../wire/journal.js'
import type { Channel, ChannelEntry } from '../output/channels.js'
import { Ledger, type Produced } from '../output/ledger.js'
import { Application, type Applied } from './application.js'
import { DedupTable } from './dedup.js'
import { type EpochHistory, type EpochStart, withEpoch } from './epoch-history.js'
import type { LoggedFrame } from './frame-log.js'
import { PairClock } from './pair-clock.js'
import type { PendingEntry, SnapshotMeta, SnapshotVersion } from './snapshot.js'
import { createStateStore, type Pages, type Restored, type StateStore } from './state-store.js'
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
  readonly sources: DedupTable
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
  readonly #stateStore: StateStore<State>
  readonly #journal: JournalPort | undefined
  #skipped: readonly SkippedFrame[] = []
  #frameNo = 0
  #formerFrames = 0
  #reigns: readonly EpochStart[] = []
  #faultAt = 0

  constructor(
    app: App<State>,
    outbox: OutboxPort,
    limits: ReplicaLimits,
    loop: LoopPort,
    events: ReplicaEvents,
    holding: StateStore<State> = createStateStore(app, undefined),
    journal?: JournalPort,
  ) {
    this.#stateStore = holding
    this.#journal = journal
    this.#limits = limits
    this.#loop = loop
    this.#events = events
    this.sources = new DedupTable(limits.sources, (error) => events.fault(error))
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
  get epochHistory(): EpochHistory {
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
    const begin = () => this.#stateStore.begin()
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
    if (this.#journal)
      beginSegment(this.#journal, this, this.#stateStore.isInSnapshot ? 'image' : 'init')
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
  beginEpoch(epoch: Epoch): void {
    this.#reigns = withEpoch(this.epochHistory, epoch)
  }

  /** As of the last frame both members are equal, in the reign `epoch`, whose primary has told. */
  markEqual(epoch: Epoch): void {
    this.#stateStore.mark([this.history, epoch, this.#frameNo])
  }

  /** Of the state and the timers, as of the last frame. */
  digest(): bigint {
    const digest = this.blocking(() =>
      this.#stateStore.digest(this.held?.state, this.timers.list()),
    )
    this.#journal?.digest(this.#frameNo, digest)
    return digest
  }

  /** Processes the next frame; its outputs wait in the ledger for a flush. */
  apply(frame: LoggedFrame): void {
    if (this.#journal?.isFull) goOnElsewhere(this.#journal, this, this.#stateStore)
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
  snapshot(
    epoch: Epoch,
    pending: (channel: Channel) => Iterable<{ frameNo: number; data: Uint8Array }>,
    maxVersion?: SnapshotVersion,
  ): Uint8Array {
    const entries = pendingIn(this.ledger, pending)
    return this.blocking(() => {
      return this.#stateStore.image(metaOf(this, epoch, entries), this.held?.state, maxVersion)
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
    const check = ({ history, frameNo }: SnapshotMeta) => {
      if (history === expected.history && frameNo === expected.frameNo) return
      const text = 'the load cannot be used: it is not the announced one'
      throw new PairError('ERR_HOTPAIR_LOAD', text)
    }
    const holding = this.#stateStore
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

  #adopt(meta: SnapshotMeta, now: Instant): void {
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

/* MERGED meta-of.ts:
 * All that an image has beside the state, gathered from the replica as of its last frame.
 */

type Gathered = Pick<
  Replica<unknown>,
  | 'history'
  | 'frameNo'
  | 'formerFrames'
  | 'epochHistory'
  | 'clock'
  | 'sources'
  | 'ledger'
  | 'timers'
  | 'skipped'
>

export function metaOf(
  replica: Gathered,
  epoch: Epoch,
  pending: Iterable<PendingEntry>,
): Omit<SnapshotMeta, 'digest'> {
  const {
    history,
    frameNo,
    formerFrames,
    epochHistory: line,
    clock,
    sources,
    ledger,
    timers,
    skipped,
  } = replica
  return {
    ...{ history, epoch, frameNo, formerFrames, skipped, pending },
    reigns: line.reigns,
    stamp: clock.last,
    sources: sources.list(),
    archivedSources: sources.archive.rows(),
    channels: ledger.channels.list(),
    series: ledger.channels.series,
    timers: timers.list(),
  }
}

/* MERGED stretch.ts:
 * Begins a stretch of the journal with the state that is there: where a history begins, where a
 * file has reached its bound, and where another state was loaded.
 *
 * It costs what an image costs. `init()` may read a clock or a file, for it is called on one member
 * only: so what it has made is written down where that can be done, and not made anew.
 */

type Begun = Pick<Replica<unknown>, 'history' | 'frameNo' | 'ledger' | 'snapshot'>

/** `state`: how it can be had again; `image` where an image holds it. */
export function beginSegment(journal: JournalPort, replica: Begun, state: SegmentCause): void {
  const image = state === 'image' ? made(() => replica.snapshot(epochOf(0), () => [])) : undefined
  journal.begin(state === 'image' && image === undefined ? 'unknown' : state, replica, image)
  // Nothing that is pending is in that image: the journal has it already.
  journal.rename(replica.history, replica.ledger.channels.numbers())
}

/** The file is full. What was produced is written down before: the stretch that ends is whole. */
export function goOnElsewhere(
  journal: JournalPort,
  replica: Begun,
  { isInSnapshot }: Pick<StateStore<unknown>, 'isInSnapshot'>,
): void {
  if (!replica.ledger.isFull) beginSegment(journal, replica, isInSnapshot ? 'image' : 'unknown')
}

/**
 * A load has put another state in place. `image`: of that state; undefined: `migrate` has made it
 * of what came, so that it is in no image yet.
 */
export function beginLoaded<State>(
  journal: JournalPort,
  holding: StateStore<State>,
  { meta, state }: Restored<State>,
  image: Uint8Array | undefined,
): void {
  const own = holding.isInSnapshot ? (image ?? made(() => holding.image(meta, state))) : undefined
  journal.begin(own === undefined ? 'unknown' : 'image', meta, own)
}

/** Undefined: the state holds what no load takes either, and whoever loads is told so. */
function made(image: () => Uint8Array): Uint8Array | undefined {
  try {
    return image()
  } catch {
    return undefined
  }
}

/* MERGED pending.ts:
 * Outputs that are not sent, on their way from one ledger to another: into a load and out of it, or
 * from one history to the next.
 */

/** What a load takes of them, in order by channel. `unsent`: those in the outbox. */
export function* pendingIn(
  ledger: Ledger,
  unsent: (channel: Channel) => Iterable<{ readonly frameNo: number; readonly data: Uint8Array }>,
): Generator<PendingEntry> {
  for (const channel of ledger.channels) {
    for (const { frameNo, data } of unsent(channel)) {
      yield { channel: channel.name, frameNo, data }
    }
  }
  // The outbox may be full: what waits for room comes behind what has found some.
  for (const { owner, frameNo, data } of ledger.waiting) {
    yield { channel: owner.name, frameNo, data }
  }
}

/** Puts into `ledger` what a load has brought. */
export function adoptPending(ledger: Ledger, pending: Iterable<PendingEntry>): void {
  for (const { channel, frameNo, data } of pending) {
    ledger.add(frameNo, [{ channel, data }])
    if (ledger.isBatchLarge) ledger.store()
  }
  ledger.store()
}
