/**
 * Which partition a key belongs to, and where each partition's members run. Hosts and clients
 * compute both from the same few settings, so nobody has to coordinate them (docs/PARTITIONS.md).
 */

import { isIP } from 'node:net'
import { ConfigError } from '../api/errors.js'
import { canonicalHost, parseHostPort } from '../config/addresses.js'
import { checkNumber, checkString, invalidType, invalidValue } from '../config/check.js'
import type { MemberId } from '../util/branded.js'
import { formatAddress } from '../util/net.js'

/** The part of a partitions file that says where the members run. Its other keys are ignored. */
export interface PartitionLayout {
  /** 1 to 40 letters, digits and hyphens. It begins the names of the pairs, streams and subjects. */
  readonly name: string
  /** The number of partitions, 1 to 10,000. It can never change. */
  readonly partitions: number
  /** Two or more hosts by name, each with its address. */
  readonly hosts: Readonly<Record<string, string>>
  /** All names of `hosts`, in the order that decides the placement. Default: that of its keys. */
  readonly hostOrder?: readonly string[] | undefined
  /** Further hosts, which run only what `placement` gives them. */
  readonly spareHosts?: Readonly<Record<string, string>> | undefined
  /** By partition: the hosts of members `a` and `b`, instead of the computed ones. */
  readonly placement?: Readonly<Record<string, readonly string[]>> | undefined
  /** The first port; each partition uses four. Default 7400. */
  readonly port?: number | undefined
}

export const layoutKeys = [
  'name',
  'partitions',
  'hosts',
  'hostOrder',
  'spareHosts',
  'placement',
  'port',
] as const

/** Where one member runs. Each address is `host:port`. */
export interface Seat {
  /** The host's name in the layout. */
  readonly hostName: string
  readonly host: string
  readonly heartbeat: string
  readonly operator: string
  readonly service: string
}

export interface Partition extends Readonly<Record<MemberId, Seat>> {
  readonly index: number
  /** It includes the count, so that members, clients and storage of another count are refused. */
  readonly pair: string
}

export interface Layout {
  readonly name: string
  readonly port: number
  readonly hostNames: readonly string[]
  /** By host name. */
  readonly addresses: ReadonlyMap<string, string>
  readonly partitions: readonly Partition[]
}

const maxPartitions = 10_000
const portsPerPartition = 4

/**
 * The partition of `key` among `count`, as `partition()` of a NATS subject mapping computes it: the
 * 32-bit FNV-1a hash of its UTF-8, modulo `count`. A number counts as its decimal text.
 *
 * @throws ConfigError if an argument is invalid.
 */
export function partitionOf(key: string | number, count: number): number {
  if (typeof key !== 'string' && !Number.isSafeInteger(key)) {
    throw invalidValue('key', 'must be a string or a whole number', key)
  }
  checkNumber('partitions', count, 1, maxPartitions, true)
  let hash = 0x811c_9dc5
  for (const byte of Buffer.from(String(key))) hash = Math.imul(hash ^ byte, 0x0100_0193)
  return (hash >>> 0) % count
}

/** Throws ConfigError. */
export function parseLayout(given: { readonly [Key in keyof PartitionLayout]?: unknown }): Layout {
  const name = checkString('name', given.name, 1, 40)
  if (!/^[A-Za-z\d][A-Za-z\d-]*$/.test(name)) {
    throw invalidValue('name', 'must consist of letters, digits and hyphens', name)
  }
  const count = checkNumber('partitions', given.partitions, 1, maxPartitions, true)
  const lastPort = 65_535 - portsPerPartition * count
  const port = checkNumber('port', given.port ?? 7_400, 1, lastPort, true)
  const regular = inOrder(parseHosts('hosts', given.hosts), given.hostOrder)
  if (regular.length < 2) throw invalidValue('hosts', 'must have at least 2 hosts', regular.length)
  const all = [...regular, ...parseHosts('spareHosts', given.spareHosts ?? {})]
  const repeated = [0, 1].flatMap((column) =>
    findRepeated(all.map((host) => host[column]?.replace(/^localhost$/, '127.0.0.1') ?? '')),
  )
  if (repeated.length > 0) throw new ConfigError('hosts', `two hosts have ${repeated[0]} in common`)
  const addresses = new Map(all)
  const placement = parsePlacement(given.placement ?? {}, count, addresses)
  const partitions = Array.from({ length: count }, (_, index): Partition => {
    const [a = '', b = ''] =
      placement.get(index) ?? defaultHosts(index, regular.length).map((at) => regular[at]?.[0])
    const seatOf = (hostName: string) =>
      createSeat(hostName, addresses.get(hostName) ?? '', port + portsPerPartition * index)
    return { index, pair: `${name}-${index}of${count}`, a: seatOf(a), b: seatOf(b) }
  })
  const regularNames = new Set(regular.map(([hostName]) => hostName))
  const keyOf = ({ hostName }: Seat) =>
    `${regularNames.has(hostName) ? 'hosts' : 'spareHosts'}.${hostName}`
  for (const partition of partitions) checkSeats(partition, keyOf)
  return { name, port, hostNames: [...addresses.keys()], addresses, partitions }
}

/** Only the hosts that have a member must be usable: a released file may list others. */
function checkSeats({ a, b }: Partition, keyOf: (seat: Seat) => string): void {
  for (const seat of [a, b]) {
    if (URL.canParse(`http://${seat.operator}`)) continue
    throw invalidValue(keyOf(seat), 'must be a host name or an IP address', seat.host)
  }
  if (canonicalHost(a.host) !== canonicalHost(b.host)) return
  throw invalidValue(keyOf(b), `must be another host than ${keyOf(a)}`, b.host)
}

/** Where a member of partition `index` would be on each host. */
export function seatsOf({ addresses, port }: Layout, index: number): readonly Seat[] {
  const first = port + portsPerPartition * index
  return Array.from(addresses, ([hostName, host]) => createSeat(hostName, host, first))
}

/** Member `a` is the usual primary. The standbys of one host's primaries are on all the others. */
function defaultHosts(index: number, hosts: number): readonly [a: number, b: number] {
  const a = index % hosts
  return [a, (a + 1 + (Math.floor(index / hosts) % (hosts - 1))) % hosts]
}

function createSeat(hostName: string, host: string, port: number): Seat {
  const at = (offset: number) => formatAddress({ host, port: port + offset })
  return { hostName, host, heartbeat: at(0), operator: at(2), service: at(3) }
}

function findRepeated(values: readonly string[]): readonly string[] {
  const seen = new Set<string>()
  return values.filter((value) => seen.size === seen.add(value).size)
}

function entriesOf(key: string, given: unknown, example: string): [string, unknown][] {
  if (typeof given === 'object' && given !== null && !Array.isArray(given)) {
    return Object.entries(given)
  }
  throw invalidType(key, `must be an object such as ${example}`, given)
}

type Host = readonly [name: string, address: string]

function inOrder(hosts: readonly Host[], order: unknown): readonly Host[] {
  if (order === undefined) return hosts
  const names: readonly unknown[] = Array.isArray(order) ? order : []
  const ranks = new Map(names.map((name, at) => [name, at]))
  if (names.length !== hosts.length || hosts.some(([name]) => !ranks.has(name))) {
    const requirement = 'must list each name in hosts once (later hosts belong in spareHosts)'
    throw invalidValue('hostOrder', requirement, order)
  }
  return hosts.toSorted(([x], [y]) => (ranks.get(x) ?? 0) - (ranks.get(y) ?? 0))
}

function parseHosts(key: string, given: unknown): readonly Host[] {
  return entriesOf(key, given, '{ "h1": "10.0.0.1" }').map(([name, address]) => {
    // An object lists names that are numbers in ascending order, and not as they were written.
    if (!/^[A-Za-z][\w.-]{0,252}$/.test(name)) {
      throw invalidValue(key, 'must have names that begin with a letter, without spaces', name)
    }
    const host = checkString(`${key}.${name}`, address, 1, 253)
    if (isIP(host) === 0 && !/^[\w.-]+$/.test(host)) {
      throw invalidValue(`${key}.${name}`, 'must be a host name or address without a port', host)
    }
    return [name, parseHostPort(`${key}.${name}`, formatAddress({ host, port: 1 })).host]
  })
}

function parsePlacement(
  given: unknown,
  count: number,
  hosts: ReadonlyMap<string, string>,
): ReadonlyMap<number, readonly string[]> {
  const entries = entriesOf('placement', given, '{ "3": ["h1", "h4"] }').map(([index, names]) => {
    if (!/^(0|[1-9]\d*)$/.test(index) || Number(index) >= count) {
      throw invalidValue('placement', `must name partitions from 0 to ${count - 1}`, index)
    }
    const isPair = Array.isArray(names) && names.length === 2 && names[0] !== names[1]
    if (isPair && names.every((each) => hosts.has(each))) return [Number(index), names] as const
    const requirement = 'must be two different names from hosts or spareHosts'
    throw invalidValue(`placement.${index}`, requirement, names)
  })
  return new Map(entries)
}
