/**
 * `hotpair replay`: runs an application twice over a member's journal and reports the first frame
 * at which the runs differ, or shows which results of a new version differ in a backup or storage
 * folder (docs/REPLAY.md).
 */

import { inspect } from 'node:util'
import { ConfigError, isPairError } from '../../api/errors.js'
import { count } from '../../operator/text/format.js'
import { replayJournals } from '../../replay/replay.js'
import { replayLog } from '../../replay/replay-log.js'
import type {
  ComparedJournals,
  ReplayReport,
  ReportedBytes,
  ReportedDifference,
  ReportedFrame,
  ReportedJournal,
  ReportedOutcome,
  ReportedOutput,
} from '../../replay/report.js'
import { findStoredLog } from '../../replay/stored-log.js'
import { millis } from '../../util/branded.js'
import { printable } from '../../util/printable.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { printError, printJson } from '../output.js'
import { logReportText } from '../replay-text.js'

const usage = `usage: hotpair replay --app MODULE [--app MODULE] [OPTION...] BACKUP|FOLDER
       hotpair replay --app MODULE [--app MODULE] [OPTION...] JOURNAL [JOURNAL]

With a backup or a storage folder, run the logged calls through a new version, and show which replies
and events differ from those that were given. With the former version as the first --app, also show
the former replies, and compare queries and outputs. Nothing is written, and the member may be running.
For a service with tables, try the new version's migrate, schemas and indexes on the stored rows instead.

With a journal, run an application twice, and report the first frame at which the runs differ from
each other or from the journal. Members write journals if they have the \`journal\` option. Two
journals are first compared with each other, then replayed in turn until a difference is found.

options:
  --app MODULE  A module that exports a service or \`app\`, and optionally \`appVersion\`. Repeat it to
                compare two versions, the former first. Omit it to only compare two journals
  --patience S  Timeout for one frame, in seconds (default: 30)
  --json        Print the report as one line of JSON

examples:
  hotpair replay --app new.js line-4.hotpair               # which replies would change?
  hotpair replay --app old.js --app new.js /var/lib/line-4 # from what to what?
  hotpair replay --app app.js a.journal                    # is the application deterministic?
  hotpair replay --app app.js a.journal b.journal          # where did the members diverge?

exit codes:
  0  no difference was found
  1  a difference was found, the rehearsal has failed, or the new version cannot use the stored state
  2  invalid arguments, or an unusable file, folder or application`

const matchLines = {
  'outputs and state': 'Both runs match the journal in outputs and state.',
  outputs: 'Both runs match the journal in outputs; states were not compared.',
}

export async function replayCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  try {
    const { report, text } = await replay(options)
    if (options.isJson) printJson(report)
    else console.log(text)
    process.exitCode = report.isEqual ? 0 : 1
  } catch (error) {
    // An unexpected error is a bug, so it keeps its stack. Code 1 is reserved for a difference.
    printError(isPairError(error) ? `${error.message} (${error.code})` : inspect(error))
    process.exitCode = 2
  }
}

async function replay({ paths, apps, frameTimeout }: Options) {
  const stored = await findStoredLog(paths)
  if (stored === undefined) {
    const report = await replayJournals(paths, apps, frameTimeout)
    return { report, text: replayText(report) }
  }
  const report = await replayLog(stored, apps, frameTimeout)
  return { report, text: logReportText(report) }
}

type Options = Exclude<ReturnType<typeof parseOptions>, 'help'>

function parseOptions(args: readonly string[]) {
  const { values, positionals: paths } = parseFlags(args, {
    app: { type: 'string', multiple: true },
    patience: { type: 'string' },
  })
  const { app: apps = [], json: isJson } = values
  if (values.help) return 'help'
  if (paths.length < 1 || paths.length > 2) {
    const text = `expected one or two journals, got ${paths.length}; or pass one backup or storage folder`
    throw new ConfigError('journal', text)
  }
  if (apps.length > 2) {
    throw new ConfigError('--app', `expected --app at most twice, got ${apps.length}`)
  }
  if (apps.length === 0 && paths.length === 1) {
    throw new ConfigError('--app', 'missing --app MODULE')
  }
  const seconds = integerFlag('--patience', values.patience, { default: 30, min: 1, max: 999_999 })
  return { apps, paths, isJson, frameTimeout: millis(seconds * 1_000) }
}

/** The report in paragraphs: what was compared, the first difference, and its likely cause. */
export function replayText(report: ReplayReport): string {
  const { journals, compared, replayed, notes } = report
  const paragraphs = [
    journals.flatMap(journalLines),
    compared === undefined ? [] : comparedLines(compared),
    ...replayed.map(({ path, compared, difference }) => [
      ...(journals.length > 1 ? [`Replay of ${path}:`] : []),
      ...(difference === undefined ? [matchLines[compared]] : differenceLines(difference)),
    ]),
    notes.map((note) => `Note: ${note}`),
  ]
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(printable).join('\n'))
    .join('\n\n')
}

function journalLines(journal: ReportedJournal): readonly string[] {
  const { path, pair, member, appVersion, begunAt, frames, end, tornBytes } = journal
  const version = appVersion === '' ? '' : `, version ${appVersion}`
  const torn = tornBytes === 0 ? '' : `, ends with ${count(tornBytes)} bytes of a partial entry`
  const ending = end === undefined ? `; not closed${torn}` : end && `; ${end}`
  return [
    path,
    `  ${pair}, member ${member}${version}, started ${begunAt}: ${count(frames)} frames${ending}`,
  ]
}

function comparedLines({ common, partings, difference }: ComparedJournals): readonly string[] {
  const skipped = partings.slice(0, 3).map((frameNo) => {
    return `  Not compared from frame ${count(frameNo)} on: the inputs differ, as after a failover.`
  })
  if (difference === undefined)
    return [`The journals match in their ${count(common)} common frames.`, ...skipped]
  const { frame, equalAt, recorded } = difference
  const frameNo = count(frame.frameNo)
  if (difference.in === 'state') {
    const lastMatch = equalAt === 0 ? '' : `; they last matched after frame ${count(equalAt)}`
    return [`The members' states differ after frame ${frameNo}${lastMatch}.`, ...skipped]
  }
  return [
    `The members' results differ at frame ${frameNo}.`,
    inputLine(frame),
    ...outcomeLines('first journal', recorded[0]),
    ...outcomeLines('second journal', recorded[1]),
    ...skipped,
  ]
}

function differenceLines(difference: ReportedDifference): readonly string[] {
  const { from, to, frame, runs, state } = difference
  if (runs.length === 0) {
    const range = `frames ${count(from + 1)} to ${count(to)} of the journal`
    const result = `The runs differ within ${range}, but not at the same frame each time.`
    return [result, ...causeLines(difference)]
  }
  if (difference.between === 'journal') return journalMismatchLines(difference)
  const outcomesDiffer = JSON.stringify(runs[0]) !== JSON.stringify(runs[1])
  return [
    `The runs differ at frame ${count(frame.frameNo)}.`,
    inputLine(frame),
    ...(outcomesDiffer ? runs.flatMap((run, index) => outcomeLines(`run ${index + 1}`, run)) : []),
    ...(outcomesDiffer ? outcomeLines('journal', difference.recorded) : []),
    ...(state === undefined
      ? []
      : [
          `  ${state.path}`,
          ...state.values.map((value, index) => `    run ${index + 1}: ${value}`),
        ]),
    ...causeLines(difference),
  ]
}

/** The runs agree with each other, but not with what the member recorded. */
function journalMismatchLines(difference: ReportedDifference): readonly string[] {
  const { departure, frame, runs, recorded } = difference
  const frameNo = count(frame.frameNo)
  const explanation = [
    'The runs agree with each other. Either a different application wrote the journal, or this one',
    'depends on a file, the environment, or data kept outside its state before the journal began.',
  ]
  if (departure?.in === 'state') {
    const suspects = `one of the last ${count(departure.at - departure.since)} frames`
    return [
      `The state differs from the journal after frame ${frameNo}. The cause is ${suspects}.`,
      ...explanation,
      'To find the value that differs, pass the original application as a second --app.',
    ]
  }
  return [
    `The result of frame ${frameNo} differs from the journal.`,
    inputLine(frame),
    ...runs.slice(0, 1).flatMap((run) => outcomeLines('runs', run)),
    ...outcomeLines('journal', recorded),
    ...explanation,
  ]
}

function causeLines({ calls, earlierCalls, isByLoad }: ReportedDifference): readonly string[] {
  if (calls.length > 0) return calls
  if (isByLoad) {
    return [
      'The runs differ only if the second is restored from a snapshot, as a standby is.',
      'This means that process() keeps data outside the state.',
    ]
  }
  const earlier = earlierCalls.length === 0 ? [] : ['Earlier calls:', ...earlierCalls]
  return ['At that point process() used no clock, random numbers or timers.', ...earlier]
}

function inputLine({ kind, source, seq, time, data }: ReportedFrame): string {
  const timer = `timer ${JSON.stringify(source)}`
  const input =
    source === '' ? 'input without a source' : `input ${seq} of ${JSON.stringify(source)}`
  return `  ${kind === 'timer' ? timer : input}, ${time}, ${bytesText(data)}`
}

function outcomeLines(label: string, { fault, outputs }: ReportedOutcome): readonly string[] {
  if (fault !== undefined) return [`  ${label}: ${fault}`]
  if (outputs === undefined) return [`  ${label}: outputs unknown`]
  if (outputs.length === 0) return [`  ${label}: no output`]
  return outputs.map((output) => `  ${label}: ${outputText(output)}`)
}

function outputText({ channel, number, digest, ...shown }: ReportedOutput): string {
  const hasData = shown.text !== undefined || shown.hex !== undefined
  const data = hasData ? bytesText(shown) : `${count(shown.bytes)} bytes with CRC-32C ${digest}`
  return `output ${count(number)} of ${JSON.stringify(channel)}, ${data}`
}

function bytesText({ bytes, text, hex }: ReportedBytes): string {
  const size = `${count(bytes)} bytes`
  if (bytes === 0) return size
  const shown = text === undefined ? Buffer.from(hex ?? '', 'hex') : Buffer.from(text)
  const rest = shown.length < bytes ? ' …' : ''
  return `${size}: ${text === undefined ? `hex ${hex}` : JSON.stringify(text)}${rest}`
}
