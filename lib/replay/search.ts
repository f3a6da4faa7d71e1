/**
 * Finds the first frame at which two runs differ from each other or from their journal.
 *
 * A state digest costs as much as many frames, so the search works in passes. Each pass compares
 * the runs at about a hundred positions, and the next narrows the interval in which they diverged,
 * down to one frame. Each pass starts new processes, because a snapshot cannot restore what an
 * application keeps outside its state. To expose such data, the second run is also restarted from
 * a checkpoint a few times, like a standby after a state transfer.
 */

import type { Millis } from '../util/branded.js'
import type { FrameDetails, NondeterministicCall, RunStatus } from './messages.js'
import type { Checkpoint, JournalMismatch } from './player.js'
import { Runner } from './runner.js'

/**
 * Comparisons per pass, each costing two digests. Three passes find one frame in a million. Ten
 * times as many would save one pass, but make each ten times as expensive in digests.
 */
const stopsPerPass = 100
/** Each pass narrows the range 100-fold, so only runs that differ at random need this many. */
const maxPasses = 10
/**
 * The fractions of the journal after which the second run restarts. Each restart costs a process
 * start, and data kept outside the state usually shows soon after one.
 */
const restartFractions = [1 / 32, 1 / 8, 1 / 2] as const

/** The second run's clock offset: about 400 days, chosen so that every date field differs. */
const shiftMs = ((400 * 24 + 3) * 60 + 7) * 60_000 + 11_013

export interface SearchOptions {
  readonly journal: string
  /** The application module of each run: the same one twice, or two versions. */
  readonly apps: readonly [string, string]
  /** The number of frames in the journal. */
  readonly frames: number
  readonly timeZone: string
  /** How long one frame may take. */
  readonly timeout: Millis
}

/** The journal positions after `from`, up to and including `to`. */
interface PositionRange {
  readonly from: number
  readonly to: number
}

export interface Difference {
  readonly range: PositionRange
  /** The runs differ from each other, not only from the journal. */
  readonly isBetweenRuns: boolean
  readonly mismatch: JournalMismatch | undefined
  /** Each run's result for the frame; undefined until the search has isolated one frame. */
  readonly details: readonly [FrameDetails, FrameDetails] | undefined
  /** The calls since the last comparison that matched, and those before it. */
  readonly calls: readonly NondeterministicCall[]
  readonly earlierCalls: readonly NondeterministicCall[]
}

/** The `Runner.migratesTo` of each run. */
type Migrations = readonly [string | undefined, string | undefined]

export interface SearchResult {
  readonly migrations: Migrations
  readonly difference: Difference | undefined
  /** The runs differ only after a restart, so the application keeps data outside its state. */
  readonly isCausedByRestart: boolean
  /** Why the second run could never be restarted, if so. */
  readonly restartFailure: string | undefined
}

type Statuses = readonly [RunStatus, RunStatus]

/** Rejects with `ERR_HOTPAIR_JOURNAL` if a run fails. */
export async function search(options: SearchOptions): Promise<SearchResult> {
  let range: PositionRange = { from: 0, to: options.frames }
  let difference: Difference | undefined
  let restartFailure: string | undefined
  let migrations: Migrations = [undefined, undefined]
  for (let pass = 0; pass < maxPasses && difference?.details === undefined; pass += 1) {
    await using runs = await RunPair.open(options)
    migrations = runs.migrations
    const found = await runs.compare(range)
    restartFailure = runs.restartFailure
    // A difference from an earlier pass is reported even if it does not recur.
    if (found === undefined) break
    difference = found
    range = found.range
  }
  const isCausedByRestart = await vanishesWithoutRestart(options, difference)
  return { migrations, difference, isCausedByRestart, restartFailure }
}

/** States can be compared only if both runs migrate to the same version, or neither migrates. */
export function areStatesComparable([first, second]: Migrations): boolean {
  return first === second
}

async function vanishesWithoutRestart(
  options: SearchOptions,
  difference: Difference | undefined,
): Promise<boolean> {
  if (difference?.details === undefined || !difference.isBetweenRuns) return false
  if (!restartPositions(options.frames).some((at) => at < difference.range.to)) return false
  await using runs = await RunPair.open(options)
  // The `await` is needed, because leaving this scope kills the runs.
  return await runs.areEqualAt(difference.range.to)
}

/** Two runs that advance in lockstep. */
class RunPair {
  /** Why the second run could not be restarted; undefined once a restart has succeeded. */
  restartFailure: string | undefined
  #hasRestarted = false
  readonly #options: SearchOptions
  readonly #runners: [Runner, Runner]
  readonly #calls: NondeterministicCall[] = []

  private constructor(options: SearchOptions, runners: [Runner, Runner]) {
    this.#options = options
    this.#runners = runners
  }

  static async open(options: SearchOptions): Promise<RunPair> {
    const starting = [startRun(options, 0), startRun(options, 1)] as const
    try {
      return new RunPair(options, await Promise.all(starting))
    } catch (error) {
      for (const started of await Promise.allSettled(starting)) {
        if (started.status === 'fulfilled') started.value.kill()
      }
      throw error
    }
  }

  get migrations(): Migrations {
    const [first, second] = this.#runners
    return [first.migratesTo, second.migratesTo]
  }

  /** Makes one pass over the journal, comparing most often within `range`. */
  async compare(range: PositionRange): Promise<Difference | undefined> {
    const { frames } = this.#options
    const restarts = restartPositions(frames)
    let from = 0
    for (const to of stopPositions(range, frames, restarts)) {
      const statuses = await this.#advance(to)
      const difference = await this.#differenceIn({ from, to }, statuses)
      if (difference !== undefined) return difference
      this.#calls.push(...distinctCalls(statuses))
      if (restarts.includes(to)) await this.#restartSecond()
      from = to
    }
    return undefined
  }

  /** Advances directly to `to`, without a restart. */
  async areEqualAt(to: number): Promise<boolean> {
    return !this.#haveDiverged(await this.#advance(to))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const runner of this.#runners) runner.kill()
  }

  #advance(to: number): Promise<Statuses> {
    const [first, second] = this.#runners
    return Promise.all([first.advance(to), second.advance(to)])
  }

  #haveDiverged([first, second]: Statuses): boolean {
    if (first.resultsDigest !== second.resultsDigest) return true
    return areStatesComparable(this.migrations) && first.stateDigest !== second.stateDigest
  }

  async #differenceIn(
    { from, to }: PositionRange,
    statuses: Statuses,
  ): Promise<Difference | undefined> {
    const isBetweenRuns = this.#haveDiverged(statuses)
    const mismatch = earliestMismatch(statuses)
    if (!isBetweenRuns && mismatch === undefined) return undefined
    const last = Math.min(to, mismatch?.at ?? to)
    const isSingleFrame = to - from === 1
    const [first, second] = this.#runners
    return {
      // If only the journal differs, the mismatch already names the frame.
      range: { from: isBetweenRuns ? from : last - 1, to: last },
      isBetweenRuns,
      mismatch,
      details: isSingleFrame ? [await first.details(), await second.details()] : undefined,
      calls: distinctCalls(statuses),
      earlierCalls: this.#calls,
    }
  }

  /** Replaces the second run with a new process that resumes from its checkpoint. */
  async #restartSecond(): Promise<void> {
    const [, second] = this.#runners
    const checkpoint = await second.checkpoint()
    if (typeof checkpoint === 'string') {
      if (!this.#hasRestarted) this.restartFailure = checkpoint
      return
    }
    this.#hasRestarted = true
    this.restartFailure = undefined
    const next = await startRun(this.#options, 1, checkpoint)
    second.kill()
    this.#runners[1] = next
  }
}

function startRun(options: SearchOptions, index: 0 | 1, checkpoint?: Checkpoint): Promise<Runner> {
  const { apps, journal, timeZone, timeout } = options
  const perRun = { app: apps[index], seed: index + 1, shiftMs: index * shiftMs }
  return Runner.open({ ...perRun, journal, checkpoint, timeZone, timeout })
}

function restartPositions(frames: number): readonly number[] {
  return restartFractions.map((part) => Math.floor(frames * part)).filter((at) => at > 0)
}

/** The positions at which a pass compares: densely within the range, and sparsely after it. */
function stopPositions(
  { from, to }: PositionRange,
  frames: number,
  restarts: readonly number[],
): readonly number[] {
  const stops = new Set([from, ...restarts])
  for (let index = 1; index <= stopsPerPass; index += 1) {
    stops.add(from + Math.ceil(((to - from) * index) / stopsPerPass))
    stops.add(to + Math.ceil(((frames - to) * index) / stopsPerPass))
  }
  return [...stops].filter((stop) => stop > 0).sort((one, other) => one - other)
}

function earliestMismatch([first, second]: Statuses): JournalMismatch | undefined {
  const [one, other] = [first.mismatch, second.mismatch]
  if (one === undefined || other === undefined) return one ?? other
  return one.at <= other.at ? one : other
}

/** The calls of both runs, one per call site. */
function distinctCalls([first, second]: Statuses): readonly NondeterministicCall[] {
  const known = new Set(first.calls.map(({ message }) => message))
  return [...first.calls, ...second.calls.filter(({ message }) => !known.has(message))]
}
