/**
 * `hotpair check`: whether the files of `hotpair run` will do, each by itself and both together,
 * before anything is started.
 */

import { ConfigError } from '../api/errors.js'
import { flagsIn, helpFlag } from './flags.js'
import { type MemberSettings, memberSettings } from './member-settings.js'
import { print } from './output.js'
import { misfits } from './pair-check.js'
import { callOrRefuse } from './refuse.js'

const usage = `usage: hotpair check FILE [FILE] [--json]

  FILE    what 'hotpair run --config' takes; of both members: they are compared too
  --json  one line of JSON: { "isFit", "misfits" }

example:
  hotpair check a.jsonc b.jsonc

exit codes: 0 they will do, 1 they will not: a line for each reason, 2 the call is wrong`

/** Says what it has found. */
export function checkCommand(args: readonly string[]): void {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  const warnings: string[] = []
  const found = call.paths.map((path) => settingsOrReason(path, warnings))
  const reasons = found.filter((each) => typeof each === 'string')
  const [one, other] = found.filter((each) => typeof each !== 'string')
  const wrong = [...warnings, ...(one && other ? misfits([one, other]) : reasons)]
  const names = call.paths.join(' and ')
  if (call.isJson) print(JSON.stringify({ isFit: wrong.length === 0, misfits: wrong }))
  else if (wrong.length === 0) print(`${names} will do`)
  else print(`${names} will not do:`, ...wrong.map((says) => `  ${says}`))
  process.exitCode = wrong.length === 0 ? 0 : 1
}

function settingsOrReason(path: string, warnings: string[]): MemberSettings | string {
  try {
    return memberSettings(path, (message) => warnings.push(message))
  } catch (error) {
    if (error instanceof ConfigError) return error.message
    throw error
  }
}

function callOf(args: readonly string[]) {
  const options = { json: { type: 'boolean', default: false }, ...helpFlag } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  if (positionals.length < 1 || positionals.length > 2) {
    throw new ConfigError('file', `give one file, or two, not ${positionals.length}`)
  }
  return { paths: positionals, isJson: values.json }
}
