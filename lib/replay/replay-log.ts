/**
 * The top level of `hotpair replay` for a backup or storage folder (docs/REPLAY.md). This process
 * reads the files, and sends the same entries to one run per version.
 */

import { isPairError, PairError } from '../api/errors.js'
import type { Rehearsed } from '../service/table-app/offline.js'
import type { Millis } from '../util/branded.js'
import { hasTables } from '../wire/settings.js'
import type { StorageEntry } from '../wire/storage-entries.js'
import { type DifferingResult, ResultComparison, type ResultCount } from './compare-results.js'
import type { PlayedEntries, RunSummary } from './log-run.js'
import { runtimeNotes } from './replay.js'
import { Runner } from './runner.js'
import { type OpenLog, readStoredLog, type StoredLog } from './stored-log.js'

/** What `--json` prints. */
export interface LogReport {
  readonly isEqual: boolean
  readonly log: StoredLog & Record<'pair' | 'member' | 'appVersion', string>
  /** In the order of `--app`, so the new version is the last. */
  readonly apps: readonly ReportedApp[]
  readonly frames: number
  readonly commands: number
  readonly queries: number
  readonly comparedCalls: number
  readonly differingCalls: number
  readonly results: readonly ResultCount[]
  /** The first few. */
  readonly differences: readonly DifferingResult[]
  readonly notes: readonly string[]
  /** Only for the files of a service with tables, of which no call is replayed. */
  readonly rehearsal?: Omit<Rehearsed, 'notes'>
}

export interface ReportedApp extends RunSummary {
  readonly path: string
}

export interface VersionRun {
  /** Of its module. */
  readonly path: string
  readonly play: (entries: readonly StorageEntry[]) => PlayedEntries | Promise<PlayedEntries>
}

/** These bound the memory for the results of one request. */
const maxBatchEntries = 256
const maxBatchBytes = 1_048_576

/**
 * `apps` is the module of the new version, after that of the former one if it is given. `timeout`
 * limits the time for one frame.
 *
 * @throws PairError if the files or an application cannot be used.
 */
export function replayLog(
  stored: StoredLog,
  apps: readonly string[],
  timeout: Millis,
): Promise<LogReport> {
  return readStoredLog(stored, async (log) => {
    const { settings } = log.head
    const options = { settings, timeout, seed: 1, timeZone: settings['timeZone'] ?? 'UTC' }
    const runners: Runner[] = []
    const runs: VersionRun[] = []
    try {
      for (const path of hasTables(settings) ? apps.slice(-1) : apps) {
        const runner = await Runner.openLog({ ...options, app: path }).catch(blame(path))
        runners.push(runner)
        runs.push({ path, play: (entries) => runner.play(entries).catch(blame(path)) })
      }
      const report = await compareRuns(log, runs)
      const [runner] = runners
      const isRehearsed = runner && hasTables(settings) && !report.apps.at(-1)?.error
      if (!isRehearsed) return report
      const rehearsed = await runner.rehearse().catch(blame(apps.at(-1) ?? ''))
      const { notes, ...rehearsal } = rehearsed
      return { ...report, isEqual: rehearsal.state === 'passed', notes, rehearsal }
    } finally {
      for (const runner of runners) runner.kill()
    }
  })
}

/** Names the module in the error of a run that has hung or exited. */
function blame(path: string): (cause: unknown) => never {
  return (cause) => {
    if (!isPairError(cause) || cause.code !== 'ERR_HOTPAIR_JOURNAL') throw cause
    throw new PairError(cause.code, `${path}: ${cause.message}`, { cause })
  }
}

export async function compareRuns(log: OpenLog, runs: readonly VersionRun[]): Promise<LogReport> {
  const comparison = new ResultComparison()
  let apps: readonly ReportedApp[] = []
  for await (const entries of batchesOf(log)) {
    const played = await Promise.all(
      runs.map(async ({ path, play }) => ({ path, ...(await play(entries)) })),
    )
    apps = played.map(({ path, summary }) => ({ path, ...summary }))
    const [present, former] = [played.at(-1), played.at(-2)]
    if (former?.summary.error) {
      const { code, message } = former.summary.error
      const text = `${former.path} cannot use the state: ${message}; the first --app must be the version that wrote ${log.path}`
      throw new PairError(code, text)
    }
    if (present === undefined || present.summary.error) break
    for (const [index, frame] of present.frames.entries()) {
      const formerFrame = former?.frames[index]
      comparison.count(frame)
      if (formerFrame) comparison.compareVersions({ former: formerFrame, new: frame })
      else if (log.hasDigests) comparison.awaitDigests(frame)
    }
    for (const digests of present.logged) comparison.compareWithLog(digests)
  }
  return reportOf(log, apps, comparison)
}

async function* batchesOf(log: OpenLog): AsyncGenerator<readonly StorageEntry[]> {
  const batch: StorageEntry[] = []
  let bytes = 0
  for await (const { entries, body } of log.blocks()) {
    bytes += body.length
    for (const entry of entries) {
      if (batch.push(entry) < maxBatchEntries && bytes < maxBatchBytes) continue
      bytes = 0
      yield batch.splice(0)
    }
  }
  yield batch
}

function reportOf(log: OpenLog, apps: readonly ReportedApp[], found: ResultComparison): LogReport {
  const { path, kind, head } = log
  const { counts: results, examples: differences, frames, commands, queries } = found
  const calls = results.filter((count) => count.kind === 'command' || count.kind === 'query')
  const present = apps.at(-1)
  const matchesLog = present?.framesDifferingFromLog === 0 && present.outputMismatch === undefined
  const appVersion = head.settings['appVersion'] ?? ''
  return {
    isEqual: matchesLog && present.error === undefined && differences.length === 0,
    log: { path, kind, pair: head.pair, member: head.member, appVersion },
    apps,
    frames,
    commands,
    queries,
    comparedCalls: calls.reduce((sum, { compared }) => sum + compared, 0),
    differingCalls: calls.reduce((sum, { differing }) => sum + differing, 0),
    results,
    differences,
    notes: [
      ...(present === undefined || present.error ? [] : gapNotes(log, apps, found)),
      ...apps.flatMap((app) => app.nondeterministicCalls.map((call) => `${app.path}: ${call}`)),
      ...runtimeNotes(path, head.settings),
    ],
  }
}

/** What could not be compared, and how to compare it. */
function gapNotes(log: OpenLog, apps: readonly ReportedApp[], found: ResultComparison): string[] {
  const { frames, comparedFrames, commands, queries, faults } = found
  if (apps.at(-1)?.hasTables)
    return [
      'only migrate has run, on the snapshot, because the handlers of a service with tables are never replayed',
    ]
  const isService = apps.some((app) => app.isService)
  if (frames === 0 || (isService && commands + queries + found.counts.length === 0)) {
    const what = isService ? 'calls' : 'inputs'
    return [
      `the ${log.kind} holds no ${what} after its snapshot, as after a clean stop or a compaction; ` +
        `to get some, take a backup of a running member that has processed ${what}`,
    ]
  }
  if (apps.length > 1) return []
  const remedy = 'pass the former version as the first of two --app'
  const notes: string[] = []
  if (!isService) {
    notes.push(`the log has checksums of only some delivered outputs; to compare all, ${remedy}`)
  } else if (!log.hasDigests) {
    notes.push(`the log has no digests of replies, as release 0.2.0 wrote none; ${remedy}`)
  } else if (comparedFrames < frames) {
    const subject = `${frames - comparedFrames} of ${frames} frames`
    notes.push(`the log has no digests for ${subject}; to compare those, ${remedy}`)
  }
  if (log.hasDigests && queries > 0) {
    notes.push(`the log has no digests of queries; to compare them, ${remedy}`)
  }
  if (faults.count > 0) {
    const subject = `${faults.count} of ${frames} frames failed`
    notes.push(
      `${subject}, and the log does not say if they did before. The first: ${faults.first}`,
    )
  }
  return notes
}
