/**
 * `hotpair replay`: goes through the journal of a member with an application, twice, and names the
 * first frame at which the two runs differ (docs/REPLAY.md).
 */

import { inspect } from 'node:util'
import { ConfigError, isPairError } from '../../api/errors.js'
import { replayJournals } from '../../replay/replay.js'
import type {
  ComparedJournals,
  ReplayReport,
  ShownBytes,
  ShownDifference,
  ShownFrame,
  ShownJournal,
  ShownOutcome,
  ShownOutput,
} from '../../replay/report.js'
import { type Millis, millis } from '../../util/branded.js'
import { printable } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag, wholeNumber } from '../args.js'
import { printError } from '../output.js'

const usage = `usage: hotpair replay --app MODULE [--app MODULE] [OPTION...] JOURNAL [JOURNAL]

  JOURNAL        what a member with the option \`journal\` has written; of both members: first
                 their journals are compared with each other, then one is replayed after
                 the other, until two runs differ
  --app MODULE   exports \`app\` as openMember takes it, and \`appVersion\`, if it has one. Given
                 twice, the first run takes the one and the second run the other: two versions
                 of a program. Without it two journals are only compared
  --patience S   seconds that one frame may take, 30 if it is not given: an application that
                 does not come back is ended then
  --json         says all of it in one line of JSON

examples:
  hotpair replay --app app.js a.journal                  does it say the same twice?
  hotpair replay --app app.js a.journal b.journal        where did the members part?
  hotpair replay --app old.js --app new.js a.journal     what does the new version change?

exit codes: 0 equal, 1 different, 2 the call is wrong, or a journal or an application cannot be
used`

interface Call {
  readonly apps: readonly string[]
  readonly journals: readonly string[]
  readonly isJson: boolean
  readonly patience: Millis
}

/** Resolves when all was said. */
export async function replayCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') {
    console.log(usage)
    return
  }
  try {
    const report = await replayJournals(call.journals, call.apps, call.patience)
    console.log(call.isJson ? printable(JSON.stringify(report)) : wordsOf(report))
    process.exitCode = report.isEqual ? 0 : 1
  } catch (error) {
    // What is no refusal of ours is a fault of ours, and shows where. Neither means 'different'.
    printError(isPairError(error) ? `${error.message} (${error.code})` : inspect(error))
    process.exitCode = 2
  }
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = {
    app: { type: 'string', multiple: true },
    json: { type: 'boolean', default: false },
    patience: { type: 'string' },
    ...helpFlag,
  } as const
  const { values, positionals: journals } = flagsIn({
    args: [...args],
    options,
    allowPositionals: true,
  })
  const { app: apps = [], json: isJson, patience } = values
  if (values.help) return 'help'
  if (journals.length < 1 || journals.length > 2) {
    throw new ConfigError('journal', `give one journal, or two, not ${journals.length}`)
  }
  if (apps.length > 2) {
    throw new ConfigError('--app', `give --app once or twice, not ${apps.length} times`)
  }
  if (apps.length === 0 && journals.length === 1) {
    throw new ConfigError('--app', 'nothing says what to replay it with: give --app MODULE')
  }
  const seconds = wholeNumber('--patience', patience, { usual: 30, least: 1, most: 999_999 })
  return { apps, journals, isJson, patience: millis(seconds * 1_000) }
}

/* MERGED replay-words.ts:
 * A report of `hotpair replay` as a person reads it: what was compared, the first frame that
 * differs, and whatever points at the line of code.
 */

const alike = {
  'outputs and state': 'Two runs have made what the journal says, in outputs and in state.',
  outputs:
    'Two runs have made what the journal says, in outputs; states were not compared with it.',
}

const grouped = new Intl.NumberFormat('en-US')

function count(number: number): string {
  return grouped.format(number)
}

/** All of it, in paragraphs. */
export function wordsOf(report: ReplayReport): string {
  const { journals, compared, replayed, notes } = report
  const paragraphs = [
    journals.flatMap(journalLines),
    compared === undefined ? [] : comparedLines(compared),
    ...replayed.map(({ path, compared, difference }) => [
      ...(journals.length > 1 ? [`Replay of ${path}:`] : []),
      ...(difference === undefined ? [alike[compared]] : differenceLines(difference)),
    ]),
    notes.map((note) => `Note: ${note}`),
  ]
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(printable).join('\n'))
    .join('\n\n')
}

function journalLines({
  path,
  pair,
  member,
  appVersion,
  ...journal
}: ShownJournal): readonly string[] {
  const version = appVersion === '' ? '' : `, version ${appVersion}`
  const { begunAt, frames, end, tornBytes } = journal
  const torn = tornBytes === 0 ? '' : `, ${count(tornBytes)} bytes behind that are not whole`
  const ending = end === undefined ? `; it ends without a word${torn}` : end && `; ${end}`
  return [
    path,
    `  ${pair}, member ${member}${version}, from ${begunAt} on: ${count(frames)} frames${ending}`,
  ]
}

function comparedLines({ common, partings, difference }: ComparedJournals): readonly string[] {
  const parted = partings.slice(0, 3).map((frameNo) => {
    return `  From frame ${count(frameNo)} on they were given different inputs, as in a takeover; that is not compared.`
  })
  if (difference === undefined)
    return [`Both members say the same of ${count(common)} frames that both have.`, ...parted]
  const { frame, equalAt, recorded } = difference
  const [one, other] = recorded
  if (difference.in === 'state') {
    const since = equalAt === 0 ? '' : `; after frame ${count(equalAt)} they were equal`
    return [
      `The states of the members differed after frame ${count(frame.frameNo)}${since}.`,
      ...parted,
    ]
  }
  return [
    `The members have made different things of frame ${count(frame.frameNo)}.`,
    ...inputLines(frame),
    ...outcomeLines('first journal', one),
    ...outcomeLines('second journal', other),
    ...parted,
  ]
}

function differenceLines(difference: ShownDifference): readonly string[] {
  const { from, to, frame, runs, state } = difference
  const place = `frame ${count(frame.frameNo)}`
  if (runs.length === 0) {
    const range = `frames ${count(from + 1)} to ${count(to)} of the journal`
    const what = `Two runs have differed in ${range}, but not at the same frame each time.`
    return [what, ...causes(difference)]
  }
  if (difference.between === 'journal') return departureLines(place, difference)
  const isVisible = JSON.stringify(runs[0]) !== JSON.stringify(runs[1])
  return [
    `Two runs differ at ${place}.`,
    ...inputLines(frame),
    ...(isVisible ? runs.flatMap((run, index) => outcomeLines(`run ${index + 1}`, run)) : []),
    ...(isVisible ? outcomeLines('journal', difference.recorded) : []),
    ...(state === undefined
      ? []
      : [
          `  ${state.path}`,
          ...state.values.map((value, index) => `    run ${index + 1}: ${value}`),
        ]),
    ...causes(difference),
  ]
}

/** Both runs have made the same, and the member something else. */
function departureLines(place: string, difference: ShownDifference): readonly string[] {
  const { departure, frame, runs, recorded } = difference
  const common =
    'Both runs agree with each other. So the program is another one than that of the journal, or it depends on what both runs have in common: a file, the environment, or what it had kept outside of its state before the journal began.'
  if (departure?.in === 'state') {
    const since = count(departure.at - departure.since)
    return [
      `After ${place} the state is another one than in the journal. The frame that did it is one of the last ${since}.`,
      common,
      'To see where in the state, give the former program as a second --app.',
    ]
  }
  return [
    `F${place.slice(1)} comes out otherwise than in the journal.`,
    ...inputLines(frame),
    ...runs.slice(0, 1).flatMap((run) => outcomeLines('runs', run)),
    ...outcomeLines('journal', recorded),
    common,
  ]
}

function causes({ calls, earlierCalls, isByLoad }: ShownDifference): readonly string[] {
  if (calls.length > 0) return calls
  const load =
    'The runs differ only when the second one has loaded its state, as a standby does: process() keeps something outside of it.'
  if (isByLoad) return [load]
  const before = earlierCalls.length === 0 ? [] : ['Before that:', ...earlierCalls]
  return ['There process() called no clock, no chance and no timer.', ...before]
}

function inputLines({ kind, source, seq, time, data }: ShownFrame): readonly string[] {
  const timer = `timer ${JSON.stringify(source)}`
  const named =
    source === '' ? 'input without a source' : `input ${seq} of ${JSON.stringify(source)}`
  return [`  ${kind === 'timer' ? timer : named}, ${time}, ${bytesOf(data)}`]
}

function outcomeLines(who: string, { fault, outputs }: ShownOutcome): readonly string[] {
  if (fault !== undefined) return [`  ${who}: ${fault}`]
  if (outputs === undefined) return [`  ${who}: its outputs are not known`]
  if (outputs.length === 0) return [`  ${who}: no output`]
  return outputs.map((output: ShownOutput) => `  ${who}: ${outputOf(output)}`)
}

function outputOf({ channel, number, digest, ...shown }: ShownOutput): string {
  const isSeen = shown.text !== undefined || shown.hex !== undefined
  const data = isSeen ? bytesOf(shown) : `${count(shown.bytes)} bytes with the CRC-32C ${digest}`
  return `output ${count(number)} of ${JSON.stringify(channel)}, ${data}`
}

function bytesOf({ bytes, text, hex }: ShownBytes): string {
  const size = `${count(bytes)} bytes`
  if (bytes === 0) return size
  const shown = text === undefined ? Buffer.from(hex ?? '', 'hex') : Buffer.from(text)
  const rest = shown.length < bytes ? ' …' : ''
  return `${size}: ${text === undefined ? `hex ${hex}` : JSON.stringify(text)}${rest}`
}
