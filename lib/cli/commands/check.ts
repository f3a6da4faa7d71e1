/**
 * `hotpair check`: whether the files of `hotpair run` will do, each by itself and both together,
 * before anything is started.
 */

import { ConfigError } from '../../api/errors.js'
import { type Address, isLoopback } from '../../config/addresses.js'
import type { Config } from '../../config/index.js'
import { callOrRefuse, flagsIn, helpFlag } from '../args.js'
import { type MemberSettings, memberSettings } from '../member-config.js'
import { print } from '../output.js'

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

/* MERGED pair-check.ts:
 * Two files that shall make a pair, against each other: what must be the same, what must not, and
 * addresses that have changed places. Pure; what is wrong in one file by itself is refused before.
 */

type Both = readonly [MemberSettings, MemberSettings]

/** A sentence for each thing that does not fit; none: they fit. */
export function misfits(both: Both): readonly string[] {
  const [one, other] = both.map(({ config }) => config)
  if (one === undefined || other === undefined) return []
  if (one.pair !== other.pair) return [`pair differs: '${one.pair}' and '${other.pair}'`]
  if (one.member === other.member) {
    return [`both are member ${one.member}: one must be a, and the other one b`]
  }
  const differing = Object.keys(one.settings)
    .filter((key) => one.settings[key] !== other.settings[key])
    .map((key) => `${key} differs: ${one.settings[key]} and ${other.settings[key]}`)
  return [...addresses(one, other), ...proofs(one, other), ...differing, ...operators(both)]
}

/** Each file has its own view of who is where. */
function addresses(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const own = [one.addresses.self, one.addresses.peer].map(written)
  const theirs = [other.addresses.peer, other.addresses.self].map(written)
  if (own.join() === theirs.join()) return []
  const [a, b] = one.member === 'a' ? own : [...own].reverse()
  const [theirA, theirB] = one.member === 'a' ? theirs : [...theirs].reverse()
  if (a === theirB && b === theirA) return [`members have changed places: a is ${a}, and ${theirA}`]
  return [
    ...(a === theirA ? [] : [`members.a differs: ${a} and ${theirA}`]),
    ...(b === theirB ? [] : [`members.b differs: ${b} and ${theirB}`]),
  ]
}

function written(addresses: readonly Address[]): string {
  return addresses.map(({ host, port }) => `${host}:${port}`).join(' ')
}

function proofs(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const isEither = one.secrets.length + other.secrets.length > 0
  const isShared = one.secrets.some((secret) => other.secrets.includes(secret))
  const hasOne = (one.certificate === undefined) !== (other.certificate === undefined)
  return [
    ...(isEither && !isShared ? ['they have no secret in common'] : []),
    ...(hasOne ? ['one has a certificate, and the other one has none'] : []),
  ]
}

function operators([first, second]: Both): readonly string[] {
  const [one, other] = [first.operatorConfig, second.operatorConfig]
  if (one === undefined || other === undefined) return []
  const says: string[] = []
  if (one.token !== other.token) says.push('operator.token differs')
  const hosts = first.config.addresses.self.concat(first.config.addresses.peer)
  const isOneHost = hosts.every(({ host }) => isLoopback(host))
  if (isOneHost && one.port === other.port && one.host === other.host) {
    says.push(`operator.listen is ${one.host}:${one.port} in both, on one host`)
  }
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    const port = from.peer && Number(from.peer.port || (from.peer.protocol === 'http:' ? 80 : 443))
    // In front of an address with https there is another server.
    if (port === undefined || port === to.port || from.peer?.protocol === 'https:') continue
    says.push(`operator.peer is ${from.peer?.host}, and the other one listens on port ${to.port}`)
  }
  return says
}
