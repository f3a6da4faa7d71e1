/** The options of `mqtt()`: defaults and validation. */

import { ConfigError } from '../../api/errors.js'
import {
  checkBoolean,
  checkObject,
  checkOneOf,
  checkString,
  invalidValue,
} from '../../config/check.js'
import { type BrokerLogin, type Login, loginKeys, parseLogin } from '../login.js'
import { parseBrokerUrl } from '../options.js'

/** The options of `mqtt()`. Set `topics`, `output` or both. */
export interface MqttOptions extends BrokerLogin {
  /** The broker, which must speak MQTT 5: `mqtt://`, `mqtts://`, `ws://` or `wss://host:port`. */
  readonly url: string
  /** 1 to 100 topic filters, whose messages become inputs. Default: none. */
  readonly topics?: string | readonly string[] | undefined
  /**
   * Returns what identifies a message within its topic, such as the time of a reading. A message
   * with one of the last `limits.sources` IDs is dropped as a duplicate. It may return undefined.
   */
  readonly messageId?: ((message: MqttMessage) => string | number | undefined) | undefined
  /**
   * Whether the retained messages become inputs for a new state or subscription (`'initial'`, the
   * default) or never (`'ignore'`). A takeover does not repeat them.
   */
  readonly retained?: 'initial' | 'ignore' | undefined
  /** Where outputs are published, or just the `topic`. Default: they go to `app.deliver`. */
  readonly output?: string | MqttOutput | undefined
  /** Names the broker session that both members share. Default: `hotpair-` and the pair's name. */
  readonly clientId?: string | undefined
}

/** The option `output` of `mqtt()`. */
export interface MqttOutput {
  /** An output is published to `topic/CHANNEL`. */
  readonly topic: string
  /** Default `false`. */
  readonly retain?: boolean | undefined
  /**
   * Wraps the data with `encodeEnvelope`, for MQTT 3 subscribers, which do not get the identity in
   * the user properties. Default `false`.
   */
  readonly envelope?: boolean | undefined
}

/** The argument of `messageId`. */
export interface MqttMessage {
  readonly topic: string
  readonly data: Buffer
  readonly userProperties: Readonly<Record<string, string | readonly string[]>>
}

export interface MqttConfig extends Login {
  readonly url: URL
  readonly topics: readonly string[]
  readonly messageId: MqttOptions['messageId']
  readonly retained: 'initial' | 'ignore'
  readonly output: { readonly topic: string; retain: boolean; envelope: boolean } | undefined
  readonly clientId: string | undefined
}

const keys = ['url', 'topics', 'messageId', 'retained', 'output', 'clientId', ...loginKeys]
const maxTopics = 100
const filterForm = /^((\+|[^+#/\p{Cc}]*)\/)*(\+|#|[^+#/\p{Cc}]*)$/u

/** Throws ConfigError. */
export function parseMqttOptions(options: MqttOptions): MqttConfig {
  const given = checkObject<MqttOptions>('mqtt', options, keys)
  const { topics, messageId, retained = 'initial', output, clientId } = given
  if (topics === undefined && output === undefined) {
    throw new ConfigError('mqtt', 'set mqtt.topics, mqtt.output or both')
  }
  if (messageId !== undefined && typeof messageId !== 'function') {
    throw invalidValue('mqtt.messageId', 'must be a function', messageId)
  }
  const login = parseLogin('mqtt', given)
  const schemes = login.tls ? ['mqtts', 'wss'] : ['mqtt', 'mqtts', 'ws', 'wss']
  const url = parseBrokerUrl('mqtt.url', given.url, schemes)
  // The `mqtt` package would use it for every connection, and each would displace the others.
  if (url.searchParams.has('clientId')) {
    throw new ConfigError('mqtt.url', 'mqtt.url must not contain a clientId; use mqtt.clientId')
  }
  return {
    ...login,
    url,
    topics: topics === undefined ? [] : parseTopics(topics),
    messageId: options.messageId,
    retained: checkOneOf('mqtt.retained', retained, ['initial', 'ignore']),
    output: output === undefined ? undefined : parseOutput(output),
    clientId: clientId === undefined ? undefined : parseClientId(clientId),
  }
}

export function isShared(filter: string): boolean {
  return filter.startsWith('$share/')
}

function parseClientId(given: unknown): string {
  const clientId = checkString('mqtt.clientId', given, 1, 200)
  if (!/\p{Cc}/u.test(clientId)) return clientId
  throw invalidValue('mqtt.clientId', 'must have no control character', clientId)
}

function parseTopics(given: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given]
  if (list.length < 1 || list.length > maxTopics) {
    throw invalidValue('mqtt.topics', `must have 1 to ${maxTopics} topic filters`, list.length)
  }
  return list.map((each) => {
    const filter = checkString('mqtt.topics', each, 1, 1_000)
    if (filterForm.test(filter)) return filter
    throw invalidValue('mqtt.topics', "must be a topic filter such as 'sensors/+/level'", filter)
  })
}

function parseOutput(given: unknown): NonNullable<MqttConfig['output']> {
  const outputKeys = ['topic', 'retain', 'envelope']
  const parts = typeof given === 'string' ? { topic: given } : given
  const checked = checkObject<MqttOutput>('mqtt.output', parts, outputKeys)
  const topic = checkString('mqtt.output.topic', checked.topic, 1, 1_000)
  if (/[+#\p{Cc}]|^\$/u.test(topic)) {
    throw invalidValue('mqtt.output.topic', 'must have no wildcard and not begin with $', topic)
  }
  return {
    topic,
    retain: checkBoolean('mqtt.output.retain', checked.retain ?? false),
    envelope: checkBoolean('mqtt.output.envelope', checked.envelope ?? false),
  }
}
