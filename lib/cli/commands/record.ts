/**
 * `hotpair record`: asks the arbiter of a pair once, as a member does, and shows what it keeps.
 */

import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { openArbiter } from '../../arbiter/open.js'
import { type ArbiterChoice, arbiterOf } from '../../config/arbiter.js'
import { refuseUnknown, text } from '../../config/check.js'
import { systemClock } from '../../runtime/clock.js'
import { callOrRefuse, flagsIn, helpFlag, jsonAnyway, refuse } from '../args.js'
import { readSettings, secretKeys, secretsOf, type Warn } from '../config-file.js'
import { checkMemberSettings } from '../member-config.js'
import { print, printError } from '../output.js'
import { bigintsAsText } from './witness.js'

const usage = `usage: hotpair record --config FILE [--json]

  --config FILE  JSON: that of a member, or { "pair", "secret" or "secretFile", "arbiter" } of it
  --json         changes nothing: it says JSON anyway

The record is one line of JSON on standard output: null where nothing was ever kept.

example:
  hotpair record --config /etc/line-4/arbiter.json

exit codes: 0 it was read, 1 the arbiter does not answer or refuses, 2 the call or the file is
wrong`

const known: ReadonlySet<string> = new Set(['pair', 'arbiter', ...secretKeys])

/** Resolves when it was shown. */
export async function recordCommand(args: readonly string[]): Promise<void> {
  const path = pathOf(args)
  if (path === 'help') {
    console.log(usage)
    return
  }
  const { pair, secrets, arbiter: choice } = settingsOf(path)
  const owner = { pair, member: 'a', secrets, clock: systemClock, random: Math.random } as const
  const arbiter = await openArbiter(choice, owner)
  try {
    print(JSON.stringify((await arbiter?.read()) ?? null, bigintsAsText))
  } catch (error) {
    const code = isPairError(error) ? ` (${error.code})` : ''
    printError(`${reasonOf(error)}${code}`)
    process.exitCode = 1
  } finally {
    await arbiter?.close()
  }
}

function pathOf(args: readonly string[]): string {
  const options = { config: { type: 'string' }, ...jsonAnyway, ...helpFlag } as const
  const read = () => flagsIn({ args: [...args], options }).values
  const { config, help } = callOrRefuse(read, usage)
  if (help) return 'help'
  return config ?? refuse('nothing says which pair: give --config FILE', usage)
}

interface RecordSettings {
  readonly pair: string
  readonly secrets: readonly string[]
  readonly arbiter: ArbiterChoice
}

function settingsOf(path: string): RecordSettings {
  return callOrRefuse(() => {
    const settings = readSettings(path, (given, warn) =>
      'members' in given ? checkMemberSettings(given, warn).config : fewSettings(given, warn),
    )
    if (settings.arbiter.kind !== 'none') return settings
    const says = `in ${path}: arbiter is 'none': there is no record but the members'`
    throw new ConfigError('arbiter', says)
  }, usage)
}

function fewSettings(given: Readonly<Record<string, unknown>>, warn: Warn): RecordSettings {
  refuseUnknown(given, known, '')
  const secrets = secretsOf('', given, warn)
  const arbiter = arbiterOf(given['arbiter'], secrets.length > 0)
  return { pair: text('pair', given['pair'], 1, 64), secrets, arbiter }
}
