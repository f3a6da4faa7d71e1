/**
 * A partitions file: a layout, and the settings that all members share. Each member's own settings
 * are derived from it, and validated like the file of a single member.
 */

import { dirname, join } from 'node:path'
import { ConfigError } from '../api/errors.js'
import type { MemberOptions } from '../api/options.js'
import { isLoopback } from '../config/addresses.js'
import { parseArchiveUrl } from '../config/archive.js'
import {
  checkBoolean,
  checkNumber,
  checkString,
  invalidType,
  invalidValue,
  rejectUnknownKeys,
  type SettingsObject,
  type Warn,
} from '../config/check.js'
import { type Config, optionKeys } from '../config/index.js'
import { natsConnector } from '../connectors/nats/connector.js'
import { type NatsOptions, parseNatsOptions } from '../connectors/nats/options.js'
import { probeSettings } from '../operator/probes.js'
import { type MemberId, peerOf } from '../util/branded.js'
import type { Address } from '../util/net.js'
import { type Layout, layoutKeys, type Partition, parseLayout, partitionOf } from './layout.js'

/** What this folder needs of a member's validated settings. */
export interface CheckedMember {
  readonly options: Omit<MemberOptions<unknown>, 'app'>
  readonly config: Config<unknown>
  readonly operatorConfig: { readonly token: string | undefined } | undefined
}

/** Validates the content of a single member's file. Throws ConfigError. */
export type CheckMember<Settings> = (given: SettingsObject, warn: Warn) => Settings

export interface PartitionSettings {
  /** The content of the file. */
  readonly given: SettingsObject
  readonly layout: Layout
  /** The most processes per host; undefined means one per core. */
  readonly processes: number | undefined
  /** Whether member `a` takes the primary role back after it has rejoined. */
  readonly failback: boolean
  /** Where each host serves health checks for all of its members, if anywhere. */
  readonly probes: Address | undefined
  /** The absolute folders under which each member has one of its own. */
  readonly folders: readonly string[]
}

const ownKeys: readonly string[] = [...layoutKeys, 'processes', 'failback', 'probes']

/** Keys that the layout decides, or that several members cannot share. */
const derivedKeys = [
  ['pair'],
  ['member'],
  ['members'],
  ['unitSocket'],
  ['mqtt'],
  ['operator', 'listen'],
  ['operator', 'peer'],
  ['service', 'listen'],
  ['service', 'http'],
  ['nats', 'input'],
] as const

const notShared = ['pair', 'member', 'members', 'unitSocket', 'app', 'connector', 'signal']
const fileKeys: ReadonlySet<string> = new Set([
  ...ownKeys,
  ...['nats', 'service', 'operator', 'notify', 'secretFile'],
  ...[...optionKeys].filter((key) => !notShared.includes(key)),
])

/** Outputs in doubt cost nothing with NATS, and more of them in flight hide its round trip. */
const natsInFlight = 1_024

/** Throws ConfigError. */
export function checkPartitionSettings(
  given: SettingsObject,
  warn: Warn,
  check: CheckMember<CheckedMember>,
): PartitionSettings {
  const layout = parseLayout(given)
  for (const [key, inner] of derivedKeys) {
    const value = inner === undefined ? given[key] : sectionOf(given, key)?.[inner]
    const name = inner === undefined ? key : `${key}.${inner}`
    if (value !== undefined) throw new ConfigError(name, `a partitions file cannot have ${name}`)
  }
  rejectUnknownKeys(given, fileKeys, '')
  if (given['hostOrder'] === undefined) warnOfKeyOrder(Object.keys(given['hosts'] ?? {}), warn)
  const { processes, failback = true } = given
  const file = {
    given,
    layout,
    processes:
      processes === undefined ? undefined : checkNumber('processes', processes, 1, 1_024, true),
    failback: checkBoolean('failback', failback),
    probes: given['probes'] === undefined ? undefined : probesOf(given['probes'], layout),
    folders: [],
  }
  const checked = distinctMembers(file).map(({ partition, member }, at) =>
    settingsOfMember(file, partition, member, { check, warn: at === 0 ? warn : () => {} }),
  )
  const { folder, storage, journal } = checked[0]?.config ?? {}
  const folders = [folder, storage?.folder, journal?.folder].flatMap((each) => each ?? [])
  return { ...file, folders: folders.map((each) => dirname(each)) }
}

function probesOf(section: unknown, { partitions }: Layout): Address {
  const address = probeSettings(section)
  const portOf = (authority: string) => Number(authority.slice(authority.lastIndexOf(':') + 1))
  const taken = partitions
    .flatMap(({ a, b }) => [a, b])
    .flatMap(({ heartbeat, operator, service }) => [
      ...[heartbeat, operator, service].map(portOf),
      portOf(heartbeat) + 1,
    ])
  if (!taken.includes(address.port)) return address
  throw invalidValue('probes.listen', 'must use a port that no partition uses', address.port)
}

/**
 * One member of each kind. Members differ only in their addresses. A setting can be invalid because
 * the host is not loopback, or because the certificate, which has room for few names, lacks it.
 */
function distinctMembers({ given, layout }: PartitionSettings): ReturnType<typeof membersOn> {
  const certificate = sectionOf(given, 'certificate')
  const isByHost = certificate !== undefined && certificate['names'] === undefined
  const kinds = new Map<string, { partition: Partition; member: MemberId }>()
  for (const partition of layout.partitions) {
    for (const member of ['a', 'b'] as const) {
      const { host } = partition[member]
      const kind = isByHost ? host : `${member} ${isLoopback(host)}`
      if (!kinds.has(kind)) kinds.set(kind, { partition, member })
    }
  }
  return [...kinds.values()]
}

/** Tools sort keys by their characters, or with numbers in their numeric order. */
function warnOfKeyOrder(names: readonly string[], warn: Warn): void {
  const orders = [undefined, new Intl.Collator('en', { numeric: true }).compare]
  if (orders.every((compare) => names.toSorted(compare).join() === names.join())) return
  warn(
    `sorting the keys of hosts would move the partitions; add "hostOrder": ${JSON.stringify(names)}`,
    'harmless',
  )
}

export function membersOn(
  { partitions }: Layout,
  hostName: string,
): readonly { readonly partition: Partition; readonly member: MemberId }[] {
  return partitions.flatMap((partition) => {
    const member = (['a', 'b'] as const).find((id) => partition[id].hostName === hostName)
    return member === undefined ? [] : [{ partition, member }]
  })
}

/** Without `hasInput`, as for a service without `onMessage`, NATS only takes the outputs. */
export function settingsOfMember<Settings extends CheckedMember>(
  { given, layout }: Pick<PartitionSettings, 'given' | 'layout'>,
  partition: Partition,
  member: MemberId,
  {
    check,
    warn = () => {},
    hasInput = true,
  }: { readonly check: CheckMember<Settings>; readonly warn?: Warn; readonly hasInput?: boolean },
): Settings {
  const own = partition[member]
  const ownFolder = (key: string, parent: unknown) =>
    join(checkString(key, parent, 1, 4_000), `${partition.pair}-${member}`)
  const withFolder = (key: string, others?: SettingsObject) => {
    const section = sectionOf(given, key)
    return (
      section && {
        [key]: { ...section, ...others, folder: ownFolder(`${key}.folder`, section['folder']) },
      }
    )
  }
  const service = sectionOf(given, 'service')
  const nats = natsSection(given, layout, partition, hasInput)
  const settings = check(
    {
      ...(sectionOf(given, 'nats') && { inFlight: natsInFlight }),
      ...Object.fromEntries(Object.entries(given).filter(([key]) => !ownKeys.includes(key))),
      pair: partition.pair,
      member,
      members: { a: partition.a.heartbeat, b: partition.b.heartbeat },
      operator: {
        ...sectionOf(given, 'operator'),
        listen: own.operator,
        peer: `http://${partition[peerOf(member)].operator}`,
      },
      service: service && { ...service, listen: own.service },
      ...('folder' in given && { folder: ownFolder('folder', given['folder']) }),
      ...withFolder('storage', ownArchive(given, partition.pair)),
      ...withFolder('journal'),
      nats,
    },
    warn,
  )
  if (nats === undefined) return settings
  const checks = partitionChecks(layout, partition)
  const connector = natsConnector({ ...parseNatsOptions(nats), partition: checks })
  return { ...settings, options: { ...settings.options, connector } }
}

/** Each partition has an archive of its own below the given URL. */
function ownArchive(given: SettingsObject, pair: string): SettingsObject | undefined {
  const archive = sectionOf(sectionOf(given, 'storage') ?? {}, 'archive')
  if (archive === undefined) return undefined
  const url = `${parseArchiveUrl('storage.archive.url', archive['url'])}/${encodeURIComponent(pair)}`
  return { archive: { ...archive, url } }
}

function sectionOf(given: SettingsObject, key: string): SettingsObject | undefined {
  const section = given[key]
  if (section === undefined || (key === 'service' && section === false)) return undefined
  if (typeof section === 'object' && section !== null && !Array.isArray(section)) {
    return { ...section }
  }
  throw invalidType(key, 'must be an object', section)
}

function natsSection(
  given: SettingsObject,
  { name }: Layout,
  { index }: Partition,
  hasInput: boolean,
): NatsOptions | undefined {
  const section = sectionOf(given, 'nats')
  if (section === undefined) return undefined
  const hasOutput = checkBoolean('nats.output', section['output'] ?? true)
  if (!hasInput && !hasOutput) return undefined
  const input = { stream: `${name}_in_${index}`, subjects: [`${name}.in.${index}.>`] }
  const own = {
    input: hasInput ? input : undefined,
    output: hasOutput ? `${name}.out.${index}` : undefined,
  }
  // `parseNatsOptions` validates this cast.
  return { ...section, ...own } as NatsOptions
}

function partitionChecks({ name, partitions }: Layout, { index }: Partition) {
  const count = partitions.length
  const prefix = `${name}.in.${index}.`
  return {
    index,
    count,
    firstStream: `${name}_in_0`,
    misrouting(subject: string): string | undefined {
      if (!subject.startsWith(prefix)) return undefined
      const end = subject.indexOf('.', prefix.length)
      const key = subject.slice(prefix.length, end < 0 ? undefined : end)
      const owner = partitionOf(key, count)
      if (owner === index) return undefined
      return `its key belongs to partition ${owner} of ${count}, so the producer or the subject mapping has another count (key ${JSON.stringify(key)})`
    },
  }
}
