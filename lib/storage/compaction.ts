/**
 * Bounds the size of a storage folder: once the log is large enough, a snapshot replaces it. The log
 * continues in a new file meanwhile, so nothing waits for the snapshot to be written.
 */

import { isPairError, PairError, reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { SnapshotJob, StorageOptions, StoragePlace } from '../ports/storage.js'
import type { Replica } from '../server/replica/replica.js'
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
const growthInline = 4
/** Pauses take at most 1 % of the time, unless the log grows to this many times its limit. */
const restFactor = 100
const maxOvergrowth = 4
/** A replay is given up at this many times the limit. It may hang, or never catch up. */
const maxReplayOvergrowth = 8

/** How many times the usual amount of old logs is kept for a transfer that is still reading them. */
const keptForReaders = 4

const tooSlow = 'it hangs, or is slower than the log grows'

type CompactionOptions = StorageOptions & {
  readonly clock: ClockPort
  readonly states: StateRecorder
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
  readonly #folder: StorageFolder
  readonly #log: StorageLog
  readonly #options: CompactionOptions
  /** Returns undefined while the replica and the log do not match. May throw. */
  readonly #capture: () => StateSnapshot | undefined
  #running: { readonly done: Promise<void>; readonly abort: AbortController } | undefined
  /** After a failure, the size of the log at which to try again. */
  #retryAtBytes = 0
  #hasReplayFailed = false
  /** The files do not lead to the live state, so a snapshot of that is due at once. */
  #isUrgent = false
  #restUntil = 0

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

  get #limitBytes(): number {
    const growth = this.#usesReplay ? growthByReplay : growthInline
    return Math.max(this.#options.compactBytes, growth * (this.#folder.snapshot?.bytes ?? 0))
  }

  get #usesReplay(): boolean {
    return this.#options.buildSnapshot !== undefined && !this.#hasReplayFailed
  }

  /** Starts a compaction if one is due. Call it between frames. */
  check(): void {
    const logBytes = sizeOf(this.#folder.chain)
    if (this.#usesReplay && logBytes > maxReplayOvergrowth * this.#limitBytes) {
      this.#running?.abort.abort(tooSlow)
    }
    if (this.#running || !this.#log.hasWritten || this.#log.failure !== undefined) return
    const overgrowth = this.#options.clock.now() < this.#restUntil ? maxOvergrowth : 1
    const dueBytes = Math.max(overgrowth * this.#limitBytes, this.#retryAtBytes)
    if (logBytes >= dueBytes || this.#isUrgent) void this.run(this.#usesReplay)
  }

  /** Never rejects. */
  run(byReplay: boolean): Promise<void> {
    const abort = new AbortController()
    const done = this.#compact(byReplay, abort.signal)
      .catch((error: unknown) => {
        const { aborted, reason = error } = abort.signal
        if (aborted && reason !== tooSlow) return
        this.failure = `${byReplay ? 'the replay' : 'the snapshot'} failed: ${reasonOf(reason)}`
        // The log must not grow without limit, so the next attempt accepts the pause.
        this.#hasReplayFailed = byReplay
        this.#isUrgent = hasReplayDiffered(reason)
        this.#retryAtBytes = sizeOf(this.#folder.chain) + this.#limitBytes / 4
      })
      .finally(() => {
        this.#running = undefined
      })
    this.#running = { done, abort }
    return done
  }

  get canReplay(): boolean {
    return this.#usesReplay
  }

  /** Builds a snapshot of a point after this call, without a pause. `act` may reject to prevent that. */
  async refresh(act: (start: () => Promise<void> | undefined) => Promise<unknown>): Promise<void> {
    let count: number | undefined
    while (count === undefined) {
      await this.#running?.done
      await act(() => {
        if (this.#running) return undefined
        count = this.count
        return this.run(true)
      })
    }
    if (this.count === count) throw new Error(this.failure ?? 'its compaction was cancelled')
  }

  /** Call when the state is replaced or the member closes. Resolves once nothing is running. */
  async cancel(): Promise<void> {
    this.#running?.abort.abort()
    await this.#running?.done
  }

  async #compact(byReplay: boolean, signal: AbortSignal): Promise<void> {
    const { place } = this.#folder
    const { clock } = this.#options
    const startedAt = clock.now()
    const snapshot = byReplay ? undefined : this.#capture()
    this.#restUntil = startedAt + restFactor * (clock.now() - startedAt)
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
      signal.throwIfAborted()
      if (snapshot) await writeSnapshotFile(place, path, blocksOf(place, snapshot), { onProgress })
      else
        await this.#options.buildSnapshot?.({ no: start.no, path, slices, endNo: end.no }, signal)
    })
    if (!signal.aborted)
      await this.#folder.prune((this.readers > 0 ? keptForReaders : 1) * this.#limitBytes)
    this.count += 1
    this.#retryAtBytes = 0
    this.#isUrgent = false
    // A failed replay stays reported until one succeeds.
    if (!this.#hasReplayFailed) this.failure = undefined
    this.#hasReplayFailed = false
  }
}

export function replayDiffers(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_RESULTS_DIFFER', reason)
}

export function hasReplayDiffered(error: unknown): boolean {
  return isPairError(error) && error.code === 'ERR_HOTPAIR_RESULTS_DIFFER'
}

/** Does the job on the empty `replica`. The replay continues past the snapshot until it is verified. */
export async function buildSnapshot<State>(
  place: StoragePlace,
  replica: Replica<State>,
  { no, path, slices, endNo, region }: SnapshotJob & { readonly region?: ArrayBuffer | undefined },
): Promise<void> {
  const states = new StateVerifier(replica, slices)
  const player = new LogPlayer(replica, { settings: place.head.settings, region })
  const folder = new StorageFolder(place)
  await folder.open()
  const firstLater = folder.pathOf(no, 'log')
  let snapshot: StateSnapshot | undefined
  for await (const block of folder.read(endNo)) {
    if (block.path === firstLater) snapshot ??= captureSnapshot(replica, region)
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
  await writeSnapshotFile(
    place,
    path,
    blocksOf(place, snapshot ?? captureSnapshot(replica, region)),
  )
}
