/**
 * Two files that shall make a pair, against each other: what must be the same, what must not, and
 * addresses that have changed places. Pure; what is wrong in one file by itself is refused before.
 */

import { type Address, isLoopback } from '../config/addresses.js'
import type { Config } from '../config/index.js'
import type { MemberSettings } from './member-settings.js'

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
