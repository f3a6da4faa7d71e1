/**
 * Bounds the size of a storage folder and the time of its replay: once the log is long enough, a
 * snapshot replaces it. The log continues in a new file meanwhile, so nothing waits for the snapshot
 * to be written.
 */

import { isPairError, PairError, reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { SnapshotJob, StorageOptions, StoragePlace } from '../ports/storage.js'
import type { Traits } from '../server/machine/state-machine.js'
import type { Replica } from '../server/replica/replica.js'
import type { Room } from '../server/replica/room.js'
import type { CompactionTurns } from './compaction-turns.js'
import { StorageFolder, sizeOf } from './folder.js'
import type { StorageLog } from './log.js'
import { type StateRecorder, StateVerifier } from './logged-states.js'
import { captureSnapshot, LogPlayer } from './player.js'
import { blocksOf, type StateSnapshot, writeSnapshotFile } from './snapshot-file.js'

/**
 * The log may grow to this many times the size of the snapshot. A replay in another process costs
 * only CPU time. A snapshot on the event loop pauses the pair, so it is rarer.
 */
const growthByReplay = 1
/** A view causes no pause, and loads far faster than a log of its size. */
const growthInline = { copy: 4, view: 0.125 }
/** Pauses take at most 1 % of the time, unless the log grows to this many times its limit. */
const restFactor = 100
const maxOvergrowth = 4
/** A replay is given up at this many times the limit. It may hang, or never catch up. */
const maxReplayOvergrowth = 8

/** How many times the usual amount of old logs is kept for a running transfer, or for an archive. */
const keptForReaders = 4

/** The handlers' time that makes a compaction due. A larger `compactBytes` raises it in proportion. */
const maxWorkMs = 10_000
const maxWorkAtBytes = 64 * 1_048_576
/** A low estimate of how fast files are loaded. */
const bytesPerMs = 10_000
/** A replay is given up after this, plus a multiple of its expected time, as it has a low priority. */
const minDeadlineMs = 60_000
const deadlineFactor = 20
const noRoomRetryMs = 30_000
/** Between two attempts to replace damaged files, unless their pauses demand more. */
const repairRetryMs = 5_000
const requestEveryMs = 3_600_000

const tooSlow = 'it hangs, or is slower than the log grows'
const tooLarge = 'it was stopped near the memory limit'

/** By another process, or on the event loop. */
type Way = 'replay' | 'snapshot'

interface Attempt {
  readonly abort: AbortController
  way: Way
  /** Set while the other process runs. */
  deadline?: number | undefined
  snapshot?: StateSnapshot | undefined
}

type CompactionOptions = StorageOptions & {
  readonly clock: ClockPort
  readonly storesBy: Traits['storesBy']
  readonly states: StateRecorder
  readonly room: Room
  readonly turns: CompactionTurns
  /** A replay has failed, perhaps at a damaged file. */
  readonly onReplayFailed: () => void
  /** Resolves once a snapshot may have these frames, or `signal` is aborted. */
  readonly untilSecured?: ((frames: number, signal: AbortSignal) => Promise<void>) | undefined
}

export class Compaction {
  /** Why the last attempt failed, until one succeeds. */
  failure: string | undefined
  /** Snapshots written since this member was opened. */
  count = 0
  /** Changes whenever part of a snapshot is written. */
  writes = 0
  /** The transfers that are reading the logs. */
  readers = 0
  /** How long the frames since the snapshot took to process, and so would take to replay. */
  workMs = 0
  readonly #folder: StorageFolder
  readonly #log: StorageLog
  readonly #options: CompactionOptions
  /** Returns undefined while the replica and the log do not match. May throw. */
  readonly #capture: () => StateSnapshot | undefined
  #running: { readonly done: Promise<void>; readonly attempt: Attempt } | undefined
  /** After a failure, the length of the log at which to try again. */
  #retryAt = { bytes: 0, workMs: 0 }
  /** Set if the last attempt found no room, or one is requested. */
  #postponedUntil: number | undefined
  #hasReplayFailed = false
  /** The files do not lead to the live state, so a snapshot of that is due at once. */
  #isUrgent = false
  #restUntil = 0
  #repairAt = 0
  #requestableAt = 0

  constructor(
    folder: StorageFolder,
    log: StorageLog,
    options: CompactionOptions,
    capture: () => StateSnapshot | undefined,
  ) {
    this.#folder = folder
    this.#log = log
    this.#options = options
    this.#capture = capture
  }

  /** A shorter log would not repay the cost of a snapshot. */
  get #minBytes(): number {
    const inline = growthInline[this.#options.storesBy]
    return (this.#usesReplay ? growthByReplay : inline) * (this.#folder.snapshot?.bytes ?? 0)
  }

  get #limitBytes(): number {
    return Math.max(this.#options.compactBytes, this.#minBytes)
  }

  get #keptBytes(): number {
    const { archive } = this.#options
    const factor = this.readers > 0 || archive ? keptForReaders : 1
    return Math.max(factor * this.#limitBytes, archive?.minKeptBytes ?? 0)
  }

  get #limitMs(): number {
    const scale = Math.max(1, this.#options.compactBytes / maxWorkAtBytes)
    return Math.max(scale * maxWorkMs, this.#minBytes / bytesPerMs)
  }

  get #expectedMs(): number {
    const { chain, snapshot } = this.#folder
    return this.workMs + (sizeOf(chain) + (snapshot?.bytes ?? 0)) / bytesPerMs
  }

  get #usesReplay(): boolean {
    const { buildSnapshot, storesBy } = this.#options
    if (this.#folder.needsSnapshot) return false
    return buildSnapshot !== undefined && storesBy === 'copy' && !this.#hasReplayFailed
  }

  /** Starts a compaction if one is due, and watches a running one. Call it between frames. */
  check(): void {
    const { turns } = this.#options
    const logBytes = sizeOf(this.#folder.chain)
    if (this.#running) return this.#watch(this.#running.attempt, logBytes)
    const load = Math.max(logBytes / this.#limitBytes, this.workMs / this.#limitMs)
    const mayWait = !this.#isUrgent && !this.#folder.needsSnapshot
    if (!this.#isDue(load, logBytes)) turns.endWait()
    else if (!mayWait || turns.mayBegin(load, this.#expectedMs)) return void this.#run(false)
    turns.grant()
  }

  #isDue(load: number, logBytes: number): boolean {
    const now = this.#options.clock.now()
    if (!this.#log.hasWritten || this.#log.failure !== undefined) return false
    if (this.#postponedUntil !== undefined) return now >= this.#postponedUntil
    if (this.#folder.needsSnapshot) return now >= this.#repairAt
    const mayRetry = logBytes >= this.#retryAt.bytes || this.workMs >= this.#retryAt.workMs
    return this.#isUrgent || (mayRetry && load >= (now < this.#restUntil ? maxOvergrowth : 1))
  }

  #watch({ way, abort, deadline }: Attempt, logBytes: number): void {
    const { clock, room } = this.#options
    if (way === 'replay' && logBytes > maxReplayOvergrowth * this.#limitBytes) abort.abort(tooSlow)
    if (way === 'replay' && this.#folder.needsSnapshot) abort.abort()
    if (deadline === undefined) return
    if (clock.now() > deadline) abort.abort(tooSlow)
    if (room.isExhausted) abort.abort(tooLarge)
  }

  /** Writes the live state of a closing member, whatever the room. Never rejects. */
  runLast(): Promise<void> {
    this.#options.room.prepareSnapshot(Infinity)
    return this.#run(true)
  }

  #run(isLast: boolean): Promise<void> {
    const attempt: Attempt = { abort: new AbortController(), way: 'snapshot' }
    this.#options.turns.endWait()
    this.#postponedUntil = undefined
    const done = (isLast ? this.#compact(attempt) : this.#compactIfRoom(attempt))
      .catch((error: unknown) => {
        const { aborted, reason = error } = attempt.abort.signal
        if (aborted && reason !== tooSlow && reason !== tooLarge) return
        this.failure = `the ${attempt.way} failed: ${reasonOf(reason)}`
        // The log must not grow without limit, so the next attempt accepts the pause.
        this.#hasReplayFailed = attempt.way === 'replay'
        if (this.#hasReplayFailed) this.#options.onReplayFailed()
        if (this.#hasReplayFailed) this.#options.room.mayHaveHiddenLimit = wasReplayKilled(reason)
        this.#isUrgent = hasReplayDiffered(reason)
        this.#retryAt = {
          bytes: sizeOf(this.#folder.chain) + this.#limitBytes / 4,
          workMs: this.workMs + this.#limitMs / 4,
        }
      })
      .finally(() => {
        attempt.snapshot?.pages?.close()
        this.#running = undefined
      })
    this.#running = { done, attempt }
    return done
  }

  /** Makes a compaction due, unless it would pause the member or one has been requested lately. */
  request(): void {
    const now = this.#options.clock.now()
    if (this.#running || now < this.#requestableAt) return
    if (this.#options.storesBy === 'copy' && !this.#usesReplay) return
    this.#requestableAt = now + requestEveryMs
    this.#postponedUntil ??= now
  }

  get canReplay(): boolean {
    return this.#usesReplay
  }

  /** Builds a snapshot of a point after this call, if there is room. `act` may reject to prevent that. */
  async refresh(act: (start: () => Promise<void> | undefined) => Promise<unknown>): Promise<void> {
    let count: number | undefined
    while (count === undefined) {
      await this.#running?.done
      await act(() => {
        if (this.#running) return undefined
        count = this.count
        return this.#run(false)
      })
    }
    if (this.count === count && this.#postponedUntil === undefined)
      throw new Error(this.failure ?? 'its compaction was cancelled')
  }

  /** Call when the state is replaced or the member closes. Resolves once nothing is running. */
  async cancel(): Promise<void> {
    this.#running?.attempt.abort.abort()
    await this.#running?.done
  }

  async #compactIfRoom(attempt: Attempt): Promise<void> {
    const { room, clock } = this.#options
    const { signal } = attempt.abort
    const storedBytes = this.#folder.snapshot?.bytes ?? 0
    const isAmple = this.#usesReplay
      ? room.fitsReplay(Infinity, storedBytes)
      : room.fitsSnapshot(Infinity)
    const scannedBytes = isAmple ? Infinity : await room.scan(signal)
    signal.throwIfAborted()
    if (this.#usesReplay && room.fitsReplay(scannedBytes, storedBytes)) attempt.way = 'replay'
    const lack = attempt.way === 'replay' ? undefined : room.prepareSnapshot(scannedBytes)
    if (lack === undefined) return this.#compact(attempt)
    this.failure = lack.message
    this.#postponedUntil = clock.now() + noRoomRetryMs
  }

  async #compact(attempt: Attempt): Promise<void> {
    const [byReplay, { signal }, { workMs }] = [attempt.way === 'replay', attempt.abort, this]
    const { place } = this.#folder
    const { clock } = this.#options
    const startedAt = clock.now()
    const isRepair = this.#folder.needsSnapshot
    if (isRepair) this.#repairAt = startedAt + repairRetryMs
    const snapshot = byReplay ? undefined : this.#capture()
    attempt.snapshot = snapshot
    this.#restUntil = startedAt + restFactor * (clock.now() - startedAt)
    if (isRepair) this.#repairAt = Math.max(this.#repairAt, this.#restUntil)
    if (!byReplay && snapshot === undefined) return
    const { frames } = this.#log
    const start = await this.#log.checkpoint(true)
    if (start === undefined) return
    const slices = byReplay ? await this.#options.states.record(frames, signal) : []
    if (slices === undefined) return
    const hasAdvanced = slices.some(({ position }) => position > frames)
    const end = hasAdvanced ? await this.#log.checkpoint(true) : start
    if (end === undefined) return
    const onProgress = () => {
      this.writes += 1
      signal.throwIfAborted()
    }
    await this.#folder.addSnapshot(start.no, async (path) => {
      const { untilSecured } = this.#options
      if (untilSecured) await untilSecured(frames, signal)
      signal.throwIfAborted()
      if (snapshot) return writeSnapshotFile(place, path, blocksOf(place, snapshot), { onProgress })
      attempt.deadline = clock.now() + minDeadlineMs + deadlineFactor * this.#expectedMs
      await this.#options.buildSnapshot?.({ no: start.no, path, slices, endNo: end.no }, signal)
      attempt.deadline = undefined
      this.#options.room.mayHaveHiddenLimit = false
    })
    this.workMs = Math.max(0, this.workMs - workMs)
    if (!signal.aborted) await this.#folder.prune(this.#keptBytes)
    this.count += 1
    this.#retryAt = { bytes: 0, workMs: 0 }
    this.#isUrgent = false
    this.#repairAt = 0
    // A failed replay stays reported until one succeeds, unless damage explains it.
    if (!this.#hasReplayFailed || isRepair) this.failure = undefined
    this.#hasReplayFailed = false
  }
}

export function replayDiffers(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_RESULTS_DIFFER', reason)
}

export function hasReplayDiffered(error: unknown): boolean {
  return isPairError(error) && error.code === 'ERR_HOTPAIR_RESULTS_DIFFER'
}

export function replayKilled(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_NO_MEMORY', `${reason}, probably for lack of memory`)
}

function wasReplayKilled(error: unknown): boolean {
  return isPairError(error) && error.code === 'ERR_HOTPAIR_NO_MEMORY'
}

/** Does the job on the empty `replica`. The replay continues past the snapshot until it is verified. */
export async function buildSnapshot<State>(
  place: StoragePlace,
  replica: Replica<State>,
  { no, path, slices, endNo }: SnapshotJob,
): Promise<void> {
  const states = new StateVerifier(replica, slices)
  const player = new LogPlayer(replica, { settings: place.head.settings })
  const folder = new StorageFolder(place)
  await folder.open()
  const firstLater = folder.pathOf(no, 'log')
  let snapshot: StateSnapshot | undefined
  for await (const block of folder.read(endNo)) {
    if (block.path === firstLater) snapshot ??= captureSnapshot(replica)
    for (const entry of block.entries) {
      if (player.isNew(entry)) states.verify()
      player.apply(entry)
    }
    replica.sources.computeChecksums()
  }
  states.verify()
  const result = player.difference && `${player.difference.text} differs from the logged one`
  const difference = result ?? player.mismatch ?? states.difference
  if (difference !== undefined) {
    const advice =
      'the live state is used instead. Look for a changed file, a clock or randomness in the handlers'
    throw replayDiffers(`${difference}; ${advice}`)
  }
  if (!states.isDone) throw new Error('the log ends before the state is verified')
  await writeSnapshotFile(place, path, blocksOf(place, snapshot ?? captureSnapshot(replica)))
}
