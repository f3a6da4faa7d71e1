/** The settings of the streams that hotpair creates, and what it requires of the others. */

import type { StreamConfig } from '@nats-io/jetstream'
import { PairError } from '../../api/errors.js'
import type { NatsConfig } from './options.js'

/** All but the name, the subjects and the number of copies. */
export function settingsOf({ maxAgeMs, maxBytes, partition }: NatsConfig): Partial<StreamConfig> {
  return {
    description: partition
      ? `hotpair partition ${partition.index} of ${partition.count}`
      : 'hotpair',
    max_age: maxAgeMs * 1e6,
    max_bytes: maxBytes ?? -1,
  }
}

/** Throws `ERR_HOTPAIR_PARTITIONS` or `ERR_HOTPAIR_STREAM`. */
export function checkSettings(stream: StreamConfig, { partition }: NatsConfig): void {
  const { name, retention, description = '', max_msgs_per_subject: perSubject } = stream
  const count = /^hotpair partition \d+ of (\d+)$/.exec(description)?.[1]
  if (count !== undefined && partition !== undefined && Number(count) !== partition.count) {
    const text = `stream ${name} was created for ${count} partitions, not ${partition.count}; the count cannot change, so restore it or use a new name`
    throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
  }
  if (retention === 'limits' && !(perSubject > 0)) return
  const text = `stream ${name} must have limits retention and no limit per subject, which would leave gaps`
  throw new PairError('ERR_HOTPAIR_STREAM', text)
}

export function isFilteredMirror({ mirror }: StreamConfig): boolean {
  const filters = [
    mirror?.filter_subject,
    ...(mirror?.subject_transforms ?? []).map(({ src }) => src),
  ]
  return filters.some((filter) => filter && filter !== '>')
}

/** The settings that leave gaps once a producer makes use of them, or '' if there are none. */
export function gapCauses(stream: StreamConfig): string {
  const causes = [
    isFilteredMirror(stream) && 'is a mirror with a subject filter',
    stream.allow_rollup_hdrs && 'allows rollups',
    stream.allow_msg_ttl && 'allows a TTL per message',
  ]
  return causes.filter(Boolean).join(' and ')
}

/**
 * What an operator should know about a usable stream. hotpair changes no existing stream, because a
 * lower limit would delete messages.
 */
export function warningsAbout(stream: StreamConfig, config: NatsConfig): string[] {
  const { name, description = '' } = stream
  const options = [
    ['replicas', config.replicas, stream.num_replicas],
    ['maxAgeMs', config.maxAgeMs, Math.round(stream.max_age / 1e6)],
    ['maxBytes', config.maxBytes, stream.max_bytes],
  ] as const
  const warnings = options
    .filter(
      ([, wanted, actual]) => description.startsWith('hotpair') && wanted && wanted !== actual,
    )
    .map(
      ([key, wanted, actual]) =>
        `nats.${key} is ${wanted}, but stream ${name} has ${actual > 0 ? actual : 'no limit'}; the option applies to new streams, so edit this one on the server`,
    )
  const causes = name === config.input?.stream && gapCauses(stream)
  if (causes)
    warnings.push(`input stream ${name} ${causes}, which can leave gaps; the input stops at a gap`)
  return warnings
}
