/**
 * The replicated state machine: the application's state, the deduplication table, the timers, pair
 * time, the channels and the pending outputs, all as of one frame.
 *
 * The primary and the standby both advance it with `apply`. A snapshot saves or restores all parts
 * together.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { SkippedFrame } from '../../api/events.js'
import type { NamedCall, WaitingWork } from '../../api/program.js'
import type { JournalPort } from '../../ports/journal.js'
import type { OutboxPort } from '../../ports/outbox.js'
import type { LoopPort, ServerEvents } from '../../ports/server.js'
import { Arena } from '../../util/arena.js'
import { attempt } from '../../util/attempt.js'
import { type Epoch, epochOf, frameNo, type HistoryId, type Instant } from '../../util/branded.js'
import type { SegmentCause } from '../../wire/journal.js'
import type { RenumberEntry } from '../../wire/storage-entries.js'
import type { DigestScope } from '../../wire/verification.js'
import { StateDigests } from '../inspect/state-digests.js'
import type { OtherProgram, RestoredSnapshot, StateMachine } from '../machine/state-machine.js'
import type { Channel, ChannelEntry } from '../output/channels.js'
import { Ledger, type ProducedOutput } from '../output/ledger.js'
import { baseOfUnsent } from '../output/series-spans.js'
import type { ReceivedPages } from '../transfer/method.js'
import { Application, type FrameResult } from './application.js'
import { DedupTable } from './dedup.js'
import { type EpochCause, type EpochHistory, type EpochStart, withEpoch } from './epoch-history.js'
import type { LoggedFrame } from './frame-log.js'
import type { FrameLine } from './lost-frames.js'
import { PairClock } from './pair-clock.js'
import { Results } from './results.js'
import {
  type PendingEntry,
  type ReplicaLimits,
  type SnapshotMeta,
  type SnapshotVersion,
  snapshotRejected,
} from './snapshot.js'
import type { Suspects } from './suspects.js'
import { Timers } from './timers.js'

type ReplicaEvents = Pick<ServerEvents, 'fault' | 'skipped'>

/** Lists, in order, the outputs of a channel that are in the outbox and not yet sent. */
type ListUnsent = (channel: Channel) => Iterable<{ frameNo: number; data: Uint8Array }>

const notApplied: FrameResult = { outputs: [], fault: undefined }

/** Skipped frames to remember. Each stems from a takeover after the primary hung or crashed. */
const maxSkipped = 1_000

/**
 * How long a snapshot, a restore or a digest may block the event loop before the member counts as
 * hung. A state of 1 GiB takes several seconds.
 */
const maxBlockMs = 30_000
/** A transfer that is faster than this leaves little garbage. */
const minCollectedMs = 100

export class Replica<State> {
  readonly sources: DedupTable
  readonly timers: Timers
  readonly clock: PairClock = new PairClock()
  readonly ledger: Ledger
  readonly digests: StateDigests
  readonly suspects: Suspects
  readonly machine: StateMachine<State>
  /** Called before each call of a service, with its index in the frame. */
  onCall: ((index: number) => void) | undefined
  /** Those of the last frame. */
  readonly results: Results = new Results()
  /** Called after each frame, with its position since `init()`. */
  onLoggedResults: ((position: number, digests: readonly number[]) => void) | undefined
  /** Called at a change that no frame describes, so that a replay would not repeat it. */
  onAltered: (() => void) | undefined
  /** If it is set, a change of the limits calls this instead. */
  onLimitsChanged: ((limits: ReplicaLimits) => void) | undefined
  /** Faults are not reported, because they were when the frames were first processed. */
  isMuted = false
  /** Above 1 while a frame is replayed whose writer knew no earlier rules for a service's handlers. */
  leastHandlerRules = 1
  /** Whether to refuse a snapshot that does not descend from the same `init()` as the current state. */
  isOriginProtected: () => boolean = () => false
  /** May throw to refuse a snapshot with these frames. */
  checkSuccessor: ((next: FrameLine) => void) | undefined
  readonly #application: Application<State>
  readonly #contextParts: { outputBytes: number }
  readonly #configuredLimits: ReplicaLimits
  #limits: ReplicaLimits
  readonly #loop: LoopPort
  readonly #events: ReplicaEvents
  readonly #journal: JournalPort | undefined
  #skipped: readonly SkippedFrame[] = []
  #frameNo = 0
  #formerFrames = 0
  #epochs: readonly EpochStart[] = []
  /** The history in which `init()` made the state. A 0.1.0 primary does not always tell it. */
  #origin: HistoryId | undefined
  /** Per channel, the outputs that were sent before the last renumbering. */
  #formerOutputs = new Map<string, number>()
  #lastFaultFrame = 0
  #endCollections: (() => void) | undefined

  constructor(
    machine: StateMachine<State>,
    outbox: OutboxPort,
    limits: ReplicaLimits,
    loop: LoopPort,
    events: ReplicaEvents,
    journal?: JournalPort,
  ) {
    this.machine = machine
    this.#journal = journal
    this.#configuredLimits = limits
    this.#limits = replicaLimitsOf(limits)
    this.#loop = loop
    this.#events = events
    this.sources = new DedupTable(limits.sources, (error) => events.fault(error))
    this.timers = new Timers(limits.timers)
    this.ledger = new Ledger(outbox, limits.channels, journal)
    const outputBytes = maxOutputBytes(limits)
    const { channels } = this.ledger
    const { timers, results } = this
    const parts = {
      timers,
      results,
      outputBytes,
      sharesInput: !machine.traits.changesInput,
      arena: new Arena(),
      channels,
      epoch: () => this.epoch,
      leastHandlerRules: () => this.leastHandlerRules,
      readGuard: () => this.suspects,
      markCall: (call: NamedCall, index: number) => {
        this.onCall?.(index)
        loop.markCall?.(call, index)
      },
    }
    this.#contextParts = parts
    this.#application = new Application(machine.app, parts)
    this.suspects = machine.createSuspects({
      loop,
      fault: events.fault,
      now: () => loop.now?.() ?? 0,
      state: () => this.current?.state,
    })
    this.digests = new StateDigests({
      instances: machine.instances,
      journal,
      isConverted: machine.isConverted,
      frameNo: () => this.#frameNo,
      whole: () => machine.digest(this.current?.state, timers.list()),
      root: (scope) => this.#rootOf(scope),
      runBlocking: (run) => this.runBlocking(run),
    })
  }

  #rootOf(scope: DigestScope): unknown {
    if (scope === 'none') return undefined
    const all = this.walkedData()
    const { userKey } = this.machine.traits
    const data: unknown = userKey && scope !== 'all' ? Reflect.get(Object(all), userKey) : all
    return scope === 'state' ? [data] : [data, this.timers.list()]
  }

  get limits(): ReplicaLimits {
    return this.#limits
  }

  hasLimits(limits: ReplicaLimits): boolean {
    return JSON.stringify(replicaLimitsOf(limits)) === JSON.stringify(this.#limits)
  }

  /** The following frames are processed under `limits`. A replay needs a snapshot or an entry here. */
  changeLimits(limits: ReplicaLimits): void {
    this.#setLimits(limits)
    if (this.onLimitsChanged) this.onLimitsChanged(this.#limits)
    else this.onAltered?.()
    if (this.#journal && this.current) this.#rotateJournal(this.#journal)
  }

  #setLimits(limits: ReplicaLimits): void {
    this.#limits = replicaLimitsOf(limits)
    this.#contextParts.outputBytes = maxOutputBytes(limits)
    this.sources.setLimit(limits.sources)
    this.timers.maxTimers = limits.timers
    this.ledger.channels.maxChannels = limits.channels
  }

  /** The last frame processed. */
  get frameNo(): number {
    return this.#frameNo
  }

  /** How many frames were applied to this state in earlier histories. */
  get formerFrames(): number {
    return this.#formerFrames
  }

  /** The number of frames since `init()`. */
  get frames(): number {
    return this.#formerFrames + this.#frameNo
  }

  get epochHistory(): EpochHistory {
    return { epochs: this.#epochs, frames: this.frames }
  }

  /** The last epoch that was begun, or 0. */
  get epoch(): Epoch {
    return epochOf(this.#epochs.at(-1)?.epoch ?? 0)
  }

  /** The epoch of the last frame, or the earliest that it can be. */
  get frameEpoch(): number {
    return (this.#epochs.findLast(({ at }) => at < this.frames) ?? this.#epochs[0])?.epoch ?? 0
  }

  /** The last frame of this history in which `process` failed, or 0. */
  get lastFaultFrame(): number {
    return this.#lastFaultFrame
  }

  /** The application's state, or undefined while the member is empty. */
  get current(): { readonly state: State } | undefined {
    return this.#application.current
  }

  /** Unlike `current`, this leaves no reference on the caller's stack for a collection to find. */
  get hasState(): boolean {
    return this.current !== undefined
  }

  /** The application's state was dropped, and the other parts still say where it was. */
  get isReleased(): boolean {
    return this.current === undefined && this.#epochs.length > 0
  }

  /** Undefined while the member is empty, but not after `release`. */
  get heldHistory(): HistoryId | undefined {
    return this.current || this.isReleased ? this.history : undefined
  }

  /** What a walk with `instances` reads in place of `stateData`. */
  walkedData(): unknown {
    return this.machine.instances ? this.current?.state : this.stateData()
  }

  /** The state as a snapshot holds it. Throws `ERR_HOTPAIR_STATE` if `app.snapshot` fails. */
  stateData(): unknown {
    const { current } = this
    return current && this.machine.dataOf(current.state)
  }

  /** The most recently skipped frames of this history. */
  get skipped(): readonly SkippedFrame[] {
    return this.#skipped
  }

  get history(): HistoryId {
    return this.#application.history
  }

  /** The history in which `init()` made the state, or else the current one. */
  get origin(): HistoryId {
    return this.#origin ?? this.history
  }

  /** Added to an output's number, this gives a number that continues across histories. */
  formerOutputs(channel: string): number {
    return (this.#formerOutputs.get(channel) ?? 0) + this.ledger.channels.baseOf(channel)
  }

  /** The data of an input that the application needs before any further frame, if there is one. */
  nextAnnouncement(peerRules: number): Uint8Array | undefined {
    const { history, epoch, origin } = this
    return this.#application.nextAnnouncement({ history, epoch, origin, peerRules })
  }

  /** See `Announcements.newest`. */
  get newestRules(): number {
    return this.#application.newestRules
  }

  /** Whether a snapshot calls the application. */
  get isConverted(): boolean {
    return this.machine.isConverted || this.machine.instances !== undefined
  }

  /** Starts `history` with a new state from the application's `init()`. */
  init(history: HistoryId): void {
    const init = () => this.machine.init()
    // Clearing a large existing state, or converting a large new one, can take long.
    const isQuick = this.current === undefined && !this.isConverted
    const state = isQuick ? init() : this.runBlocking(init)
    this.release()
    this.#application.begin(history, state)
    this.clearPosition()
    this.#origin = history
    this.#formerOutputs.clear()
    this.#skipped = []
    this.#lastFaultFrame = 0
    this.sources.reset([])
    this.sources.archive.reset()
    this.timers.reset({ settings: 0, entries: [] })
    this.ledger.reset([], history)
    this.onAltered?.()
    // `init()` may read a clock or a file, so a replay uses its result wherever that can be stored.
    const journal = this.#journal
    if (journal) this.#beginSegment(journal, this.machine.traits.isInSnapshot ? 'image' : 'init')
  }

  /** Frees the application's state. A replacement is still checked against its position. */
  release(): void {
    const { machine, current } = this
    if (machine.release && current) this.runBlocking(() => machine.release?.(current.state))
    this.#application.release()
    this.digests.cancelPasses()
  }

  /** After `release`, this makes the replica an empty one. */
  clearPosition(): void {
    this.#frameNo = 0
    this.#formerFrames = 0
    this.#epochs = []
  }

  /** Starts a history or a series of output numbers, or adopts the numbers of a switchover. */
  renumber({ kind, id, channels }: Omit<RenumberEntry, 'type'>): void {
    const { ledger } = this
    ledger.store()
    if (kind === 'history') this.switchHistory(id)
    else if (kind === 'series') this.#beginSeries(id)
    else if (kind === 'split') ledger.channels.split(id, channels)
    else {
      const adopted = channels.map(({ name, sent }) => ({
        name,
        produced: sent,
        sent,
        firstOfEpoch: 1,
      }))
      this.#countFormerOutputs(baseOfUnsent)
      ledger.reset(adopted, id)
      this.#journal?.rename(this.history, ledger.channels.numbers())
    }
    ledger.store()
  }

  /** Starts `history` from the current state. Pending outputs become its first outputs. */
  switchHistory(history: HistoryId): void {
    this.#application.setHistory(history)
    this.#formerFrames += this.#frameNo
    this.#frameNo = 0
    this.#skipped = []
    this.#lastFaultFrame = 0
    this.sources.reset(this.sources.list().map((entry) => ({ ...entry, frameNo: 0 })))
    this.#beginSeries(history)
  }

  /** Numbers the outputs from 1 in a new `series`, starting with the pending ones. */
  #beginSeries(series: HistoryId): void {
    this.#countFormerOutputs(({ sent }) => sent)
    this.#resetChannels([], series)
  }

  /**
   * Makes the channels count as receivers do, which changes no output's identity. No channel may be
   * `behind`. This is not logged, so the log must be replaced.
   */
  endSplit(): void {
    const { channels } = this.ledger
    this.#countFormerOutputs(baseOfUnsent)
    this.#resetChannels(channels.listInSeries(), channels.series)
    this.ledger.store()
  }

  #countFormerOutputs(countOf: (channel: Channel) => number): void {
    for (const channel of this.ledger.channels) {
      const count = (this.#formerOutputs.get(channel.name) ?? 0) + countOf(channel)
      if (count > 0) this.#formerOutputs.set(channel.name, count)
    }
  }

  /** The pending outputs continue after the numbers in `entries`. */
  #resetChannels(entries: readonly ChannelEntry[], series: HistoryId): void {
    const pending = [...this.#pendingOutputs((channel) => this.ledger.pending(channel))]
    this.ledger.reset(entries, series)
    for (const entry of pending) this.ledger.add(Math.min(entry.frameNo, this.#frameNo), [entry])
    this.#journal?.rename(this.history, this.ledger.channels.numbers())
  }

  /** Records that the following frames belong to `epoch`. */
  beginEpoch(epoch: Epoch, cause?: EpochCause): void {
    this.#epochs = withEpoch(this.epochHistory, epoch, cause)
  }

  /** Forgets the epochs after `epoch`, which must have no frames. */
  cutEpochs(epoch: number): void {
    this.#epochs = this.#epochs.filter((start) => start.epoch <= epoch)
  }

  /** Records that both members have the same state as of the last frame, in `epoch`. */
  markEqual(epoch: Epoch): void {
    this.machine.mark([this.history, epoch, this.#frameNo])
  }

  /** Processes the next frame. Its outputs wait in the ledger until that is flushed. */
  apply(frame: LoggedFrame): void {
    const { current } = this
    if (current) this.machine.apply(current.state, frame, this.#apply)
    else this.#apply(frame)
  }

  /** On a primary that replicates outcomes, this takes the place of `apply`, and adds the outcome. */
  execute(frame: LoggedFrame): LoggedFrame {
    const { frameNo, stamp, kind, source, seq, data } = frame
    const outcome = this.current && this.machine.execute?.(this.current.state, frame, this.#apply)
    return { frameNo, stamp, kind, source, seq, data, outcome }
  }

  /** See `StateMachine.nextStep`. */
  get nextStep(): Uint8Array | undefined {
    const { current } = this
    return current && this.machine.nextStep(current.state)
  }

  /** See `StateMachine.admits`. */
  admits(work: WaitingWork): boolean {
    const { current } = this
    return !current || this.machine.admits(current.state, work)
  }

  readonly #apply = (frame: LoggedFrame): void => {
    if (this.#journal?.isFull) this.#rotateJournal(this.#journal)
    if (frame.kind === 'skip') return this.skip(frame)
    const { frameNo } = frame
    this.#frameNo = frameNo
    this.results.beginFrame()
    const { outputs, fault } = this.#process(frame)
    if (fault) this.#lastFaultFrame = frameNo
    const error = fault ?? this.#addOutputs(frameNo, outputs)
    if (error && !this.isMuted) this.#events.fault(error, frameNo)
    if (this.results.recordsAll) this.#addResults(outputs, error)
    this.onLoggedResults?.(this.frames, this.results.loggedDigests)
    const outputCount = error ? 0 : outputs.length
    this.#journal?.frame(frame, { isSkipped: false, outputCount, fault: error?.code ?? '' })
  }

  /** Counts and reports `frame` without calling `process`. A skipped timer counts as fired. */
  skip(frame: LoggedFrame): void {
    // Its handlers have ended, and later frames build on their changes.
    if (this.machine.traits.replicates === 'outcomes' && frame.kind !== 'skip')
      return this.apply(frame)
    const { kind, source, seq } = frame
    this.#frameNo = frame.frameNo
    this.results.beginFrame()
    if (kind === 'timer') this.timers.fire(source, seq)
    else this.#application.skip(frame)
    this.onLoggedResults?.(this.frames, this.results.loggedDigests)
    const skipped: SkippedFrame = {
      frameNo: frameNo(frame.frameNo),
      kind: kind === 'timer' ? 'timer' : 'input',
      source,
      seq,
    }
    this.#skipped = [...this.#skipped, skipped].slice(-maxSkipped)
    this.onAltered?.()
    this.#events.skipped(skipped)
    this.#journal?.frame(frame, { isSkipped: true, outputCount: 0, fault: '' })
  }

  /** Serializes the replica as of the last frame. */
  snapshot(epoch: Epoch, listUnsent: ListUnsent, maxVersion?: SnapshotVersion): Uint8Array {
    return this.runBlocking(() => {
      const meta = this.#meta(epoch, listUnsent)
      return this.machine.snapshot(meta, this.current?.state, maxVersion)
    })
  }

  #meta(epoch: Epoch, listUnsent: ListUnsent): Omit<SnapshotMeta, 'digest'> {
    return {
      history: this.history,
      epoch,
      frameNo: this.#frameNo,
      formerFrames: this.#formerFrames,
      skipped: this.#skipped,
      pending: this.#pendingOutputs(listUnsent),
      reigns: this.#epochs,
      stamp: this.clock.last,
      sources: this.sources.list(),
      archivedSources: this.sources.archive.rows(),
      channels: this.ledger.channels.list(),
      series: this.ledger.channels.series,
      timers: this.timers.list(),
      limits: this.#limits,
      ...(this.#origin && this.#origin !== this.history && { origin: this.#origin }),
      ...(this.#formerOutputs.size > 0 && { formerOutputs: [...this.#formerOutputs] }),
    }
  }

  /**
   * Replaces the replica's contents with `snapshot` and its `pages`.
   * A rejected snapshot throws as in `StateMachine.restore` and changes nothing.
   */
  restore(
    snapshot: Uint8Array,
    expected: { history: HistoryId; frameNo: number },
    now: Instant,
    pages?: ReceivedPages<State>,
    from?: OtherProgram,
  ): void {
    const check = (meta: SnapshotMeta) => {
      if (meta.history !== expected.history || meta.frameNo !== expected.frameNo) {
        throw snapshotRejected('its history or frame is not the announced one')
      }
      this.#checkReplacement(meta)
    }
    const { machine } = this
    const restored = this.runBlocking(() => machine.restore(snapshot, check, pages, from))
    this.#install(restored, from?.version === undefined ? snapshot : undefined, now)
  }

  /** Takes the contents of `other`, which must not be used afterwards. Throws as `restore` does. */
  adopt(other: Replica<State>, now: Instant): void {
    const { current } = other
    if (current === undefined) throw snapshotRejected('it has no state')
    const live = other.#meta(other.epoch, (channel) => other.ledger.pending(channel))
    const meta = { ...live, pending: [...live.pending], digest: undefined }
    this.#checkReplacement(meta)
    this.runBlocking(() => this.#install({ meta, state: current.state }, undefined, now))
  }

  /**
   * Unless `other` was adopted, restores this state anew, because the application's `restore` may
   * have kept references to that one's. Returns the error if that fails.
   */
  discard(other: Replica<State>): PairError | undefined {
    const [own, built, machine] = [this.current, other.current, this.machine]
    const isDiscarded = built ? built.state !== own?.state : other.isReleased
    if (!machine.isConverted || !own || !isDiscarded) return undefined
    try {
      this.runBlocking(() => this.#application.begin(this.history, machine.reload(own.state)))
      this.digests.cancelPasses()
      return undefined
    } catch (cause) {
      return asPairError(cause, 'ERR_HOTPAIR_STATE')
    }
  }

  /** Takes the causes of its epochs from the primary's history, because a log has none. */
  learnCauses(known: readonly EpochStart[]): void {
    const find = ({ epoch, at }: EpochStart) =>
      known.find((each) => each.epoch === epoch && each.at === at)
    this.#epochs = this.#epochs.map((start) => ({ ...find(start), ...start }))
  }

  #install(
    restored: RestoredSnapshot<State>,
    snapshot: Uint8Array | undefined,
    now: Instant,
  ): void {
    this.release()
    this.#application.begin(restored.meta.history, restored.state)
    const journal = this.#journal
    if (journal) this.runBlocking(() => this.#beginRestoredSegment(journal, restored, snapshot))
    this.#restoreMeta(restored.meta, now)
  }

  /**
   * Extends the announced block of a transfer that took `tookMs`. Serializing or restoring a large
   * state is followed by garbage collections that can each exceed `hangAfterMs`.
   */
  expectCollections(tookMs: number): void {
    if (tookMs < minCollectedMs) return
    this.endExpectedCollections()
    this.#endCollections = this.#loop.announceBlock(Math.min(maxBlockMs, 2 * tookMs))
  }

  /** Call before a standby relies on this member's hangs being detected. */
  endExpectedCollections(): void {
    this.#endCollections?.()
    this.#endCollections = undefined
  }

  /** Runs long synchronous work as an announced block, so that it is not mistaken for a hang. */
  runBlocking<Result>(run: () => Result): Result {
    const end = this.#loop.announceBlock(maxBlockMs)
    try {
      return run()
    } finally {
      end()
    }
  }

  #checkReplacement(meta: SnapshotMeta): void {
    this.#checkOrigin(meta)
    const { history, reigns: epochs } = meta
    this.checkSuccessor?.({ history, epochs, frames: meta.formerFrames + meta.frameNo })
  }

  #checkOrigin(meta: SnapshotMeta): void {
    const origin = originOf(meta)
    const isUnrelated = origin && this.#origin && origin !== this.#origin
    if (this.frames === 0 || !isUnrelated || !this.isOriginProtected()) return
    const text =
      `the primary started from init() instead of the ${this.frames} frames that this member has ` +
      `stored, and has ${meta.formerFrames + meta.frameNo} others; both are kept until you choose; ` +
      'stop it and empty the storage folder of the member whose state you do not want'
    throw new PairError('ERR_HOTPAIR_STORAGE_FOREIGN', text)
  }

  #process(frame: LoggedFrame): FrameResult {
    // An earlier frame may have cleared or replaced the timer after this frame was numbered.
    if (frame.kind === 'timer' && !this.timers.fire(frame.source, frame.seq)) return notApplied
    this.#loop.markFrame(frame.frameNo)
    const applied = this.#application.apply(frame)
    this.#loop.markFrame(0)
    return applied
  }

  #addResults(outputs: readonly ProducedOutput[], error: PairError | undefined): void {
    if (error) this.results.add('fault', error.code, '')
    else for (const { channel, data } of outputs) this.results.add('output', channel, data)
  }

  /** Returns an error if the outputs had to be dropped. */
  #addOutputs(frameNo: number, outputs: readonly ProducedOutput[]): PairError | undefined {
    if (outputs.length === 0 || this.ledger.add(frameNo, outputs)) return undefined
    return new PairError(
      'ERR_HOTPAIR_OUTPUT',
      `frame ${frameNo} exceeds the limit of ${this.#limits.channels} channels, so its outputs were dropped; use fewer channels, or raise limits.channels`,
    )
  }

  /** All unsent outputs, in order within each channel. */
  *#pendingOutputs(listUnsent: ListUnsent): Generator<PendingEntry> {
    for (const channel of this.ledger.channels) {
      for (const { frameNo, data } of listUnsent(channel)) {
        yield { channel: channel.name, frameNo, data }
      }
    }
    // Outputs that wait for room in the outbox are newer than those in it.
    for (const { owner, frameNo, data } of this.ledger.waiting) {
      yield { channel: owner.name, frameNo, data }
    }
  }

  #restoreMeta(meta: SnapshotMeta, now: Instant): void {
    this.#frameNo = meta.frameNo
    this.#formerFrames = meta.formerFrames
    this.#epochs = meta.reigns
    this.#origin = originOf(meta)
    this.#formerOutputs = new Map(meta.formerOutputs)
    this.#lastFaultFrame = 0
    this.clock.reset(meta.stamp, now)
    this.#setLimits(meta.limits ?? this.#configuredLimits)
    this.sources.reset(meta.sources)
    this.sources.archive.reset(meta.archivedSources)
    this.timers.reset(meta.timers)
    this.#skipped = meta.skipped
    this.ledger.reset(meta.channels, meta.series)
    for (const { channel, frameNo, data } of meta.pending) {
      this.ledger.add(frameNo, [{ channel, data }])
      if (this.ledger.isBatchLarge) this.ledger.store()
    }
    this.ledger.store()
  }

  /**
   * Starts a journal segment at the current state. `cause` tells a replay where to get that state.
   * With `'image'`, the segment starts with a snapshot. A state transfer reports why that fails.
   */
  #beginSegment(journal: JournalPort, cause: SegmentCause): void {
    // The snapshot omits pending outputs, because the journal already has them.
    const snapshot =
      cause === 'image' ? attempt(() => this.snapshot(epochOf(0), () => [])) : undefined
    journal.begin(cause === 'image' && snapshot === undefined ? 'unknown' : cause, this, snapshot)
    journal.rename(this.history, this.ledger.channels.numbers())
  }

  /** Starts a new segment because the journal file is full, or the limits have changed. */
  #rotateJournal(journal: JournalPort): void {
    // Outputs are journaled when they enter the outbox, and the old segment must contain them all.
    if (this.ledger.isFull) return
    this.#beginSegment(journal, this.machine.traits.isInSnapshot ? 'image' : 'unknown')
  }

  /** Starts a segment after a restore. `received` is undefined if `migrate` changed the state. */
  #beginRestoredSegment(
    journal: JournalPort,
    { meta, state }: RestoredSnapshot<State>,
    received: Uint8Array | undefined,
  ): void {
    const { machine } = this
    const snapshot = machine.traits.isInSnapshot
      ? (received ?? attempt(() => machine.snapshot(meta, state)))
      : undefined
    journal.begin(snapshot === undefined ? 'unknown' : 'image', meta, snapshot)
  }
}

function replicaLimitsOf(limits: ReplicaLimits): ReplicaLimits {
  const { outboxBytes, sources, channels, timers, inFlight } = limits
  return { outboxBytes, sources, channels, timers, inFlight }
}

/** The outbox must have room for the outputs of two frames. */
function maxOutputBytes({ outboxBytes }: ReplicaLimits): number {
  return Math.floor(outboxBytes / 2)
}

function originOf({ origin, formerFrames, history }: SnapshotMeta): HistoryId | undefined {
  return origin ?? (formerFrames === 0 ? history : undefined)
}
