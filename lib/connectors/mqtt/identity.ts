/** An output's identity as MQTT 5 user properties. Subscribers rely on these names. */

import { PairError } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import { checkEnvelope, checksum, decodeEnvelope, type Envelope } from '../../receiver/envelope.js'
import { attempt } from '../../util/attempt.js'

export const propertyNames = {
  pair: 'hotpair-pair',
  history: 'hotpair-history',
  epoch: 'hotpair-epoch',
  firstOfEpoch: 'hotpair-first-of-epoch',
  channel: 'hotpair-channel',
  number: 'hotpair-number',
  digest: 'hotpair-digest',
  isRepeat: 'hotpair-repeat',
} as const

/** Marks an empty message that stands for an output which is too large for the broker. */
export const skippedProperty = 'hotpair-skipped'

/** MQTT forbids control characters in any text, and wildcards in a topic. */
export function escapeChannel(channel: string): string {
  return Buffer.from(channel)
    .toString()
    .replace(/[%+#\p{Cc}\p{Noncharacter_Code_Point}]/gu, encodeURIComponent)
}

export function propertiesOf(output: Output): Record<string, string> {
  return {
    [propertyNames.pair]: output.pair,
    [propertyNames.history]: output.history,
    [propertyNames.epoch]: String(output.epoch),
    [propertyNames.firstOfEpoch]: String(output.firstOfEpoch),
    [propertyNames.channel]: escapeChannel(output.channel),
    [propertyNames.number]: String(output.number),
    [propertyNames.digest]: String(output.digest),
    [propertyNames.isRepeat]: String(output.isRepeat),
  }
}

/** The part of the `mqtt` package's publish packet that `envelopeOf` reads. */
export interface PublishPacket {
  readonly payload: Uint8Array | string
  readonly properties?:
    | { readonly userProperties?: Readonly<Record<string, unknown>> | undefined }
    | undefined
}

/**
 * Whether `pair` has published this under `prefix`. A reply may have copied the user properties, but
 * has another topic or payload.
 */
export function isOutputOf(
  { topic, payload, properties }: PublishPacket & { readonly topic: string },
  { pair, prefix }: { readonly pair: string; readonly prefix: string | undefined },
): boolean {
  const identity = properties?.userProperties
  if (prefix === undefined || identity?.[propertyNames.pair] !== pair) return false
  if (topic !== `${prefix}/${identity[propertyNames.channel]}`) return false
  const data = typeof payload === 'string' ? Buffer.from(payload) : payload
  if (skippedProperty in identity || identity[propertyNames.digest] === String(checksum(data)))
    return true
  return attempt(() => decodeEnvelope(data).pair === pair) ?? false
}

/**
 * Returns the output in a packet that an MQTT 5 subscriber has received, for `hotpair/receiver`.
 * With `output.envelope`, use `decodeEnvelope` on the payload instead.
 *
 * @throws PairError `ERR_HOTPAIR_ENVELOPE` if the packet is no output of a pair.
 */
export function envelopeOf({ payload, properties }: PublishPacket): Envelope {
  const text = (key: keyof typeof propertyNames): string => {
    const value = properties?.userProperties?.[propertyNames[key]]
    if (typeof value === 'string') return value
    const problem = `the message lacks the user property ${propertyNames[key]}; subscribe with MQTT 5`
    throw new PairError('ERR_HOTPAIR_ENVELOPE', problem)
  }
  const data = typeof payload === 'string' ? Buffer.from(payload) : payload
  const isSkipped = properties?.userProperties?.[skippedProperty] !== undefined
  const envelope = {
    pair: text('pair'),
    history: text('history'),
    epoch: Number(text('epoch')),
    firstOfEpoch: Number(text('firstOfEpoch')),
    channel: text('channel').replace(/(%[\dA-F]{2})+/g, (run) =>
      Buffer.from(run.replaceAll('%', ''), 'hex').toString(),
    ),
    number: Number(text('number')),
    digest: isSkipped ? checksum(data) : Number(text('digest')),
    data,
    isRepeat: text('isRepeat') === 'true',
  }
  checkEnvelope(envelope)
  return envelope
}
