/** `hotpair record`: reads a pair's record from its arbiter, as a member would, and prints it. */

import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { openArbiter } from '../../arbiter/open.js'
import { type ArbiterConfig, parseArbiter } from '../../config/arbiter.js'
import type { SettingsObject, Warn } from '../../config/check.js'
import { checkString, rejectUnknownKeys } from '../../config/check.js'
import { findMember, resolveValues, settingsFor } from '../../config/settings-values.js'
import { requireNode } from '../../native/load.js'
import { settingsOfMember } from '../../partitions/settings.js'
import { systemClock } from '../../runtime/clock.js'
import { parseFlags, parseOrExit } from '../args.js'
import { readSecrets, readSettings, secretKeys } from '../config-file.js'
import { checkMemberSettings } from '../member-config.js'
import { printError, printJson } from '../output.js'
import {
  checkPartitionsFile,
  isPartitionsFile,
  partitionFlag,
  rejectPartitionFlag,
} from '../partitions-file.js'

const usage = `usage: hotpair record --config FILE [--json]

Print the arbiter's record for a pair as one line of JSON, or null if there is none.

options:
  --config FILE  A member's settings file, or a file with only "pair", "arbiter", and "secret" or
                 "secretFile"
  --member ID    Whose credentials to use, if FILE serves both members (default: its "member", or a)
  --partition N  The partition, if FILE is a partitions file
  --json         No effect; the output is always JSON

example:
  hotpair record --config /etc/line-4/a.jsonc

exit codes:
  0  the record was read
  1  the arbiter is unreachable or refused the request
  2  invalid arguments or settings`

const shortFileKeys: ReadonlySet<string> = new Set(['pair', 'arbiter', ...secretKeys])

interface RecordSettings {
  readonly pair: string
  readonly secrets: readonly string[]
  readonly arbiter: ArbiterConfig
}

export async function recordCommand(args: readonly string[]): Promise<void> {
  const settings = parseOrExit(() => recordSettings(args), usage)
  if (settings === 'help') return console.log(usage)
  const { pair, secrets } = settings
  const owner = { pair, member: 'a', secrets, clock: systemClock, random: Math.random } as const
  const arbiter = await openArbiter(settings.arbiter, owner)
  try {
    if (settings.arbiter.kind === 'witness' && secrets.length > 0) requireNode('TLS to a witness')
    printJson((await arbiter?.read()) ?? null)
  } catch (error) {
    const code = isPairError(error) ? ` (${error.code})` : ''
    printError(`${reasonOf(error)}${code}`)
    process.exitCode = 1
  } finally {
    await arbiter?.close()
  }
}

function recordSettings(args: readonly string[]): RecordSettings | 'help' {
  const options = {
    config: { type: 'string' },
    member: { type: 'string' },
    partition: { type: 'string' },
  } as const
  const {
    config: path,
    help,
    ...flags
  } = parseFlags(args, options, { allowPositionals: false }).values
  if (help) return 'help'
  if (path === undefined) throw new ConfigError('--config', 'missing --config FILE')
  return readSettings(path, (given, warn) => {
    const settings = checkFile(given, warn, flags)
    if (settings.arbiter.kind !== 'none') return settings
    throw new ConfigError('arbiter', "arbiter is 'none', so there is no record to read")
  })
}

function checkFile(
  written: SettingsObject,
  warn: Warn,
  flags: { readonly [Name in 'partition' | 'member']?: string | undefined },
): RecordSettings {
  if (isPartitionsFile(written)) {
    const file = checkPartitionsFile(written, warn, flags.member)
    return settingsOfMember(file, partitionFlag(file.layout, flags.partition), 'a', {
      check: checkMemberSettings,
    }).config
  }
  rejectPartitionFlag(flags.partition)
  const member = findMember(written, flags.member) ?? 'a'
  if ('members' in written) return checkMemberSettings(settingsFor(written, member), warn).config
  const given = resolveValues(written, { member })
  rejectUnknownKeys(given, shortFileKeys, '')
  const secrets = readSecrets('', given, warn)
  const arbiter = parseArbiter(given['arbiter'], secrets.length > 0)
  return { pair: checkString('pair', given['pair'], 1, 64), secrets, arbiter }
}
