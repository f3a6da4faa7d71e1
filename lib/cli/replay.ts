/**
 * `hotpair replay`: goes through the journal of a member with an application, twice, and names the
 * first frame at which the two runs differ (docs/REPLAY.md).
 */

import { inspect } from 'node:util'
import { ConfigError, isPairError } from '../api/errors.js'
import { replayJournals } from '../replay/replay.js'
import { type Millis, millis } from '../util/branded.js'
import { printable } from '../util/printable.js'
import { flagsIn, helpFlag, wholeNumber } from './flags.js'
import { printError } from './output.js'
import { callOrRefuse } from './refuse.js'
import { wordsOf } from './replay-words.js'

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
