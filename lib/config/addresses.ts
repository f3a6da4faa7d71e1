/**
 * Validates the option `members`. Each address stands for two ports: the control port, which
 * carries heartbeats, and the data port above it.
 */

import { isIP } from 'node:net'
import { ConfigError } from '../api/errors.js'
import type { MemberId } from '../util/branded.js'
import type { Address } from '../util/net.js'
import {
  checkString,
  describeValue,
  invalidValue,
  rejectUnknownKeys,
  type SettingsObject,
} from './check.js'

/** One end of a link. The data port is `port + 1`. */
/** The addresses of a pair as one member sees them. `self[n]` and `peer[n]` form link n. */
export interface Addresses {
  readonly self: readonly Address[]
  readonly peer: readonly Address[]
}

const maxLinks = 4

/** Validates the option `members`. Throws ConfigError. */
export function parseMembers(members: unknown, member: MemberId): Addresses {
  if (typeof members !== 'object' || members === null) {
    throw invalidValue('members', "must be { a: 'host:port', b: 'host:port' }", members)
  }
  rejectUnknownKeys(members, new Set(['a', 'b']), 'members.')
  const given: Readonly<Record<string, unknown>> = { ...members }
  const a = parseAddressList('members.a', given['a'])
  const b = parseAddressList('members.b', given['b'])
  if (a.length !== b.length) {
    const requirement = 'must have the same number of addresses for a and b, one per link'
    throw invalidValue('members', requirement, [a.length, b.length])
  }
  rejectDuplicatePorts([...a, ...b])
  return member === 'a' ? { self: a, peer: b } : { self: b, peer: a }
}

/** Parses `host:port`. Throws ConfigError. */
export function parseHostPort(key: string, value: unknown): Address {
  const form = "must be 'host:port', with a port from 1 to 65,534 and an IPv6 host in brackets"
  if (typeof value !== 'string') throw invalidValue(key, form, value)
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(value)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3])
  if (host === undefined || !(port >= 1 && port <= 65_534)) throw invalidValue(key, form, value)
  if (match?.[1] !== undefined && isIP(host) !== 6) throw invalidValue(key, form, value)
  if (isPortAsHost(host)) throw invalidValue(key, form, value)
  return { host, port }
}

/** Parses the `host:port` to listen on, where port 0 picks a free one. Throws ConfigError. */
export function parseListen(key: string, listen: unknown): Address {
  const address = checkString(key, listen, 1, 300)
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:/\s]+)):(\d{1,5})$/.exec(address)
  const port = Number(match?.[3])
  const host = match?.[1] ?? match?.[2]
  if (host === undefined || isPortAsHost(host) || port > 65_535) {
    throw invalidValue(key, "must be 'host:port', with an IPv6 address in brackets", address)
  }
  return { host, port }
}

/** Replaces a wildcard host with that of the member whose `settings` these are. Throws ConfigError. */
export function reachableAddress({ host, port }: Address, settings: SettingsObject): Address {
  if (host !== '0.0.0.0' && host !== '::') return { host, port }
  const [own] = parseMembers(settings['members'], settings['member'] === 'b' ? 'b' : 'a').self
  return { host: own?.host ?? host, port }
}

/** Whether `host` is a port number. Resolvers and `URL` read 7481 as the address 0.0.29.57. */
export function isPortAsHost(host: string): boolean {
  return /^([1-9]\d{0,4}|0\.[01]\.\d+\.\d+)$/.test(host) && host !== '0.0.0.0'
}

/** Whether `host` is certainly loopback. Names other than `localhost` could resolve to anything. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'))
}

function parseAddressList(key: string, value: unknown): readonly Address[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value]
  if (list.length < 1 || list.length > maxLinks) {
    throw invalidValue(key, `must have 1 to ${maxLinks} addresses`, list.length)
  }
  return list.map((each) => parseHostPort(key, each))
}

function rejectDuplicatePorts(addresses: readonly Address[]): void {
  const used = new Set<string>()
  for (const address of addresses) {
    for (const port of [address.port, address.port + 1]) {
      const endpoint = `${canonicalHost(address.host)}:${port}`
      if (used.has(endpoint)) {
        const shown = describeValue(`${address.host}:${port}`)
        const remedy = 'each address also uses port + 1 for data, so keep ports at least 2 apart'
        throw new ConfigError('members', `members uses ${shown} twice: ${remedy}`)
      }
      used.add(endpoint)
    }
  }
}

/** Normalizes spellings that are known to mean the same host without asking a resolver. */
export function canonicalHost(host: string): string {
  if (isIP(host) === 6) return new URL(`tcp://[${host}]`).host
  const name = host.toLowerCase().replace(/\.$/, '')
  return name === 'localhost' ? '127.0.0.1' : name
}
