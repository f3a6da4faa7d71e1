/**
 * The whole of a replay: the journals are looked through and compared with each other, then one
 * after the other is gone through with the application, until two runs differ.
 */

import { PairError } from '../api/errors.js'
import { type Millis, millis } from '../util/branded.js'
import { compareJournals } from './compare-journals.js'
import { JournalFile, type Survey } from './journal-file.js'
import {
  type ComparedJournals,
  type ReplayedJournal,
  type ReplayReport,
  shownDifference,
  shownJournal,
  shownRecorded,
} from './report.js'
import { type Plan, search } from './search.js'

/** An application that takes longer for one frame would not be fit for a pair. */
const usualPatience: Millis = millis(30_000)

/** What may make a run differ from the member, beside the program. */
const versions = ['node', 'v8', 'icu', 'tz'] as const

/**
 * `apps`: the modules of the two runs, or one for both, or none: then two journals are compared and
 * nothing is replayed. `patience`: how long a run may take for one frame.
 *
 * @throws PairError for a journal or an application that cannot be used.
 */
export async function replayJournals(
  paths: readonly string[],
  apps: readonly string[],
  patience: Millis = usualPatience,
): Promise<ReplayReport> {
  const journals = paths.map((path) => new JournalFile(path))
  const surveys = journals.map((journal) => journal.survey())
  const compared = comparedJournals(journals, surveys)
  const notes: string[] = []
  const replayed: ReplayedJournal[] = []
  const [one, other = one] = apps
  for (const [index, survey] of surveys.entries()) {
    const journal = journals[index]
    if (journal === undefined || one === undefined || other === undefined) break
    replayed.push(await replay(journal, survey, { apps: [one, other], patience, notes }))
    // The other journal would show the same.
    if (replayed.at(-1)?.difference?.between === 'runs') break
  }
  const isEqual = [compared, ...replayed].every((each) => each?.difference === undefined)
  return { isEqual, journals: surveys.map(shownJournal), compared, replayed, notes }
}

function comparedJournals(
  [one, other]: readonly JournalFile[],
  surveys: readonly Survey[],
): ComparedJournals | undefined {
  if (one === undefined || other === undefined) return undefined
  const [pair, another] = surveys.map(({ head }) => head.pair)
  if (pair !== another)
    throw unusable(`${one.path} is of pair '${pair}', ${other.path} of '${another}'`)
  const { common, partings, difference } = compareJournals(one, other)
  if (common === 0) throw unusable(`${one.path} and ${other.path} have no frame in common`)
  return { common, partings, difference: difference && shownRecorded(difference) }
}

async function replay(
  journal: JournalFile,
  survey: Survey,
  { notes, ...how }: Pick<Plan, 'apps' | 'patience'> & { readonly notes: string[] },
): Promise<ReplayedJournal> {
  const { path, frames, playable, head } = survey
  if (frames === 0) throw unusable(`${path} holds no frame`)
  if (playable === 0) {
    const why =
      head.settings['state'] === 'plain'
        ? 'that state held something that no load takes either'
        : 'it is a shared one. Give the journal in which its history begins'
    throw unusable(`${path} begins in the middle of a state of which it has no image: ${why}`)
  }
  notes.push(...notesOn(survey))
  const { settings } = head
  const plan = { journal: path, ...how, frames, timeZone: settings['timeZone'] ?? 'UTC' }
  const finding = await search(plan)
  if (finding.unloaded !== undefined) {
    notes.push(`the second run was never loaded, as a standby is: ${finding.unloaded}`)
  }
  const versions = new Set(finding.migrations.filter((version) => version !== undefined))
  for (const version of versions) {
    notes.push(
      `version ${JSON.stringify(version)} has taken the states of ${path} through app.migrate. What it made of them was not compared with those of version ${JSON.stringify(settings['appVersion'] ?? '')}: only outputs were`,
    )
  }
  const compared = versions.size === 0 ? 'outputs and state' : 'outputs'
  return { path, compared, difference: shownDifference(journal, finding) }
}

function notesOn({ path, frames, playable, head }: Survey): readonly string[] {
  const others = versions.filter((name) => head.settings[name] !== process.versions[name])
  const notes = others.map((name) => {
    return `${path} was written with ${name} ${head.settings[name]}, and this is ${process.versions[name]}`
  })
  if (playable === frames) return notes
  const missing = `${frames - playable} of ${frames} frames of ${path} were left out: they stand behind a state of which it has no image`
  return [...notes, missing]
}

function unusable(why: string): PairError {
  return new PairError('ERR_HOTPAIR_JOURNAL', why)
}
