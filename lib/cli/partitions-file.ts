/** Recognizes and checks a partitions file, and reads the flags that select a host or a partition in it. */

import { hostname } from 'node:os'
import { ConfigError } from '../api/errors.js'
import type { SettingsObject, Warn } from '../config/check.js'
import { resolveValues } from '../config/settings-values.js'
import type { Layout, Partition } from '../partitions/layout.js'
import {
  checkPartitionSettings,
  membersOn,
  type PartitionSettings,
  settingsOfMember,
} from '../partitions/settings.js'
import { integerFlag } from './args.js'
import { readSettings } from './config-file.js'
import { checkMemberFile, checkMemberSettings, type MemberSettings } from './member-config.js'

export const noClientsWarning =
  'the service accepts no clients; add "service": {} to the file, or "service": false if that is intended'

export function isPartitionsFile(given: SettingsObject): boolean {
  return 'partitions' in given || ('hosts' in given && !('pair' in given))
}

/** `memberFlag` is the value of `--member`, which is refused. Throws ConfigError. */
export function checkPartitionsFile(
  given: SettingsObject,
  warn: Warn,
  memberFlag?: string,
): PartitionSettings {
  rejectMemberFlag(memberFlag)
  return checkPartitionSettings(resolveValues(given), warn, checkMemberSettings)
}

export function rejectMemberFlag(flag: string | undefined): void {
  if (flag === undefined) return
  throw new ConfigError('--member', '--member does not apply to a partitions file')
}

/** The value of `--host`, or else the system's host name. Throws ConfigError. */
export function hostNameOf({ hostNames }: Layout, flag: string | undefined): string {
  const candidates = flag === undefined ? [hostname(), hostname().replace(/\..*/, '')] : [flag]
  const found = candidates.find((name) => hostNames.includes(name))
  if (found !== undefined) return found
  const text = `there is no host ${JSON.stringify(candidates[0])}; pass --host with one of ${hostNames.join(', ')}`
  throw new ConfigError('--host', text)
}

/** The partition that `--partition` names. Throws ConfigError. */
export function partitionFlag({ partitions }: Layout, flag: string | undefined): Partition {
  const bounds = { default: -1, min: 0, max: partitions.length - 1 }
  const partition = partitions[integerFlag('--partition', flag, bounds)]
  if (partition !== undefined) return partition
  throw new ConfigError('--partition', `pass --partition with a number from 0 to ${bounds.max}`)
}

export function rejectPartitionFlag(flag: string | undefined): void {
  if (flag === undefined) return
  throw new ConfigError(
    '--partition',
    '--partition and --host need --config with a partitions file',
  )
}

/** A member's own file, or this host's member of one partition. Throws ConfigError. */
export function localMemberSettings(
  path: string,
  flags: { readonly [Name in 'partition' | 'host' | 'member']?: string | undefined },
): MemberSettings {
  return readSettings(path, (given, warn) => {
    if (!isPartitionsFile(given)) {
      rejectPartitionFlag(flags.partition ?? flags.host)
      return checkMemberFile(given, warn, flags.member)
    }
    const file = checkPartitionsFile(given, warn, flags.member)
    const { index } = partitionFlag(file.layout, flags.partition)
    const host = hostNameOf(file.layout, flags.host)
    const own = membersOn(file.layout, host).find(({ partition }) => partition.index === index)
    if (own)
      return settingsOfMember(file, own.partition, own.member, { check: checkMemberSettings })
    throw new ConfigError('--partition', `${host} has no member of partition ${index}`)
  })
}
