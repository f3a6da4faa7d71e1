/**
 * The top level of `hotpair replay` (docs/REPLAY.md). Compares the journals with each other, then
 * replays them in turn until two runs differ. A run is a child process that replays one journal.
 */

import { PairError } from '../api/errors.js'
import { type Millis, millis } from '../util/branded.js'
import type { Settings } from '../wire/settings.js'
import { compareJournals } from './compare-journals.js'
import { JournalFile, type JournalSummary } from './journal-file.js'
import {
  type ComparedJournals,
  type ReplayedJournal,
  type ReplayReport,
  reportDifference,
  reportJournal,
  reportRecordedDifference,
} from './report.js'
import { search } from './search.js'

/** Far more than a frame may take in a working pair. */
const defaultTimeout: Millis = millis(30_000)

/** Runtime versions that can make a run differ from the member, even with the same application. */
const runtimeVersions = ['node', 'v8', 'icu', 'tz'] as const

interface ReplayOptions {
  readonly apps: readonly [string, string]
  readonly timeout: Millis
  /** Receives the notes for the report. */
  readonly notes: string[]
}

/**
 * `apps` has one module for each run, or one for both. If it is empty, two journals are only
 * compared. `timeout` limits the time for one frame.
 *
 * @throws PairError if a journal or an application cannot be used.
 */
export async function replayJournals(
  paths: readonly string[],
  apps: readonly string[],
  timeout: Millis = defaultTimeout,
): Promise<ReplayReport> {
  const journals = paths.map((path) => new JournalFile(path))
  const summaries = journals.map((journal) => journal.summarize())
  const compared = compare(journals, summaries)
  const notes: string[] = []
  const replayed: ReplayedJournal[] = []
  const [first, second = first] = apps
  for (const [index, summary] of summaries.entries()) {
    const journal = journals[index]
    if (journal === undefined || first === undefined || second === undefined) break
    replayed.push(await replay(journal, summary, { apps: [first, second], timeout, notes }))
    // The other journal would show the same difference.
    if (replayed.at(-1)?.difference?.between === 'runs') break
  }
  const isEqual = [compared, ...replayed].every((each) => each?.difference === undefined)
  return { isEqual, journals: summaries.map(reportJournal), compared, replayed, notes }
}

function compare(
  [one, other]: readonly JournalFile[],
  summaries: readonly JournalSummary[],
): ComparedJournals | undefined {
  if (one === undefined || other === undefined) return undefined
  const [pair, otherPair] = summaries.map(({ head }) => head.pair)
  if (pair !== otherPair) {
    throw journalError(`${one.path} belongs to pair '${pair}', but ${other.path} to '${otherPair}'`)
  }
  const { common, partings, difference } = compareJournals(one, other)
  if (common === 0) throw journalError(`${one.path} and ${other.path} have no frame in common`)
  return { common, partings, difference: difference && reportRecordedDifference(difference) }
}

async function replay(
  journal: JournalFile,
  summary: JournalSummary,
  { apps, timeout, notes }: ReplayOptions,
): Promise<ReplayedJournal> {
  const { path, frames, playable } = summary
  const { settings } = summary.head
  if (frames === 0) throw journalError(`${path} contains no frames`)
  if (playable === 0) {
    const reason =
      settings['state'] === 'plain'
        ? 'the state held a value that cannot be transferred'
        : 'shared state is not saved in journals; use the journal in which the history begins'
    throw journalError(`${path} has no snapshot of its initial state: ${reason}`)
  }
  notes.push(...notesOn(summary))
  const timeZone = settings['timeZone'] ?? 'UTC'
  const result = await search({ journal: path, apps, timeout, frames, timeZone })
  if (result.restartFailure !== undefined) {
    notes.push(`the second run could not simulate a state transfer: ${result.restartFailure}`)
  }
  const versions = new Set(result.migrations.filter((version) => version !== undefined))
  for (const version of versions) {
    const recorded = JSON.stringify(settings['appVersion'] ?? '')
    notes.push(
      `version ${JSON.stringify(version)} converted the states of ${path} with app.migrate, ` +
        `so only outputs were compared with version ${recorded}`,
    )
  }
  const compared = versions.size === 0 ? 'outputs and state' : 'outputs'
  return { path, compared, difference: reportDifference(journal, result) }
}

function notesOn({ path, frames, playable, head }: JournalSummary): readonly string[] {
  const notes = runtimeNotes(path, head.settings)
  if (playable !== frames) {
    const subject = `${frames - playable} of ${frames} frames of ${path}`
    notes.push(`${subject} were not replayed: the journal has no snapshot of the state before them`)
  }
  return notes
}

/** Names the runtime versions that are not those of the member which wrote `path`. */
export function runtimeNotes(path: string, settings: Settings): string[] {
  return runtimeVersions.flatMap((name) => {
    const [recorded, current] = [settings[name], process.versions[name]]
    if (recorded === current) return []
    return [`${path} was written with ${name} ${recorded}, but is replayed with ${current}`]
  })
}

function journalError(message: string): PairError {
  return new PairError('ERR_HOTPAIR_JOURNAL', message)
}
