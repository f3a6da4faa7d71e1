/** The options of `nats()`: defaults and validation. */

import { ConfigError } from '../../api/errors.js'
import { checkNumber, checkObject, checkString, invalidValue } from '../../config/check.js'
import {
  type BrokerLogin,
  type Login,
  loginKeys,
  parseLogin,
  parseSecret,
  type Renewable,
  readText,
  renewable,
} from '../login.js'
import { parseBrokerUrl } from '../options.js'

/** The options of `nats()`. Set `input`, `output` or both. */
export interface NatsOptions extends BrokerLogin {
  /** 1 to 32 servers of one cluster: `host:port`, or `tls://host:port` to require TLS. */
  readonly servers: string | readonly string[]
  /** The stream whose messages become inputs, or just its name. Default: none. */
  readonly input?: string | NatsInput | undefined
  /**
   * The subject prefix of outputs. Each channel goes to the subject `output.CHANNEL` in a stream of
   * its own, which is created when first needed. Default: outputs go to `app.deliver`.
   */
  readonly output?: string | undefined
  /** Copies of the streams that hotpair creates, 1 to 5. Default: 3 in a cluster, otherwise 1. */
  readonly replicas?: number | undefined
  /** How long those streams keep a message. Default: without limit. */
  readonly maxAgeMs?: number | undefined
  /** The size at which each of those streams drops its oldest messages. Default: without limit. */
  readonly maxBytes?: number | undefined
  /** The JetStream domain of the streams. Default: that of the server. */
  readonly domain?: string | undefined
  /** The subject under which replies arrive. Default: `_INBOX`. */
  readonly inboxPrefix?: string | undefined
  /** Tokens from error messages. Each lets the pair continue past one loss or conflict. */
  readonly acceptLoss?: readonly string[] | undefined
  /** A token, instead of `user` and `password`. */
  readonly token?: string | undefined
  /** The path of a file that contains the token. */
  readonly tokenFile?: string | undefined
  /** The path of a `.creds` file with a JWT and its seed. */
  readonly credentialsFile?: string | undefined
}

/** The option `input` of `nats()`. */
export interface NatsInput {
  readonly stream: string
  /** If the stream does not exist, it is created with these subjects. Default: it must exist. */
  readonly subjects?: readonly string[] | undefined
}

/** What a partition adds to its connector. */
export interface PartitionChecks {
  readonly index: number
  /** Recorded in the streams that the partition creates, which then refuse any other. */
  readonly count: number
  /** The input stream of partition 0, which every count has. */
  readonly firstStream: string
  /** Why a message on `subject` does not belong to this partition, or undefined if it does. */
  misrouting(subject: string): string | undefined
}

export interface NatsConfig extends Login {
  readonly servers: readonly string[]
  readonly requiresTls: boolean
  readonly input: NatsInput | undefined
  readonly output: string | undefined
  readonly replicas: number | undefined
  readonly maxAgeMs: number
  readonly maxBytes: number | undefined
  readonly domain: string | undefined
  readonly inboxPrefix: string
  readonly acceptLoss: readonly string[]
  readonly token: Renewable<string> | undefined
  readonly credentials: Renewable<string> | undefined
  readonly partition?: PartitionChecks
}

const keys = [
  'servers',
  'input',
  'output',
  'replicas',
  'maxAgeMs',
  'maxBytes',
  'domain',
  'inboxPrefix',
  'acceptLoss',
  'token',
  'tokenFile',
  'credentialsFile',
  ...loginKeys,
]
const maxServers = 32
/** About 100 years, which still fits the broker's 64 bits of nanoseconds. */
const maxAge = 3e12

/** Throws ConfigError. */
export function parseNatsOptions(options: NatsOptions): NatsConfig {
  const given = checkObject<NatsOptions>('nats', options, keys)
  const { input, output, replicas, maxAgeMs, acceptLoss = [], token, credentialsFile } = given
  const { maxBytes, domain, inboxPrefix = '_INBOX' } = given
  if (input === undefined && output === undefined) {
    throw new ConfigError('nats', 'set nats.input, nats.output or both')
  }
  if (
    [given.user, token ?? given.tokenFile, credentialsFile].filter((each) => each !== undefined)
      .length > 1
  ) {
    throw new ConfigError('nats', 'set only one of nats.user, nats.token and nats.credentialsFile')
  }
  const urls = checkList('nats.servers', given.servers, 1, maxServers).map(parseServer)
  return {
    ...parseLogin('nats', given),
    servers: urls.map(({ host }) => host),
    requiresTls: urls.some(({ protocol }) => protocol === 'tls:'),
    input: input === undefined ? undefined : parseInput(input),
    output: output === undefined ? undefined : parseOutput(output),
    replicas:
      replicas === undefined ? undefined : checkNumber('nats.replicas', replicas, 1, 5, true),
    maxAgeMs:
      maxAgeMs === undefined ? 0 : checkNumber('nats.maxAgeMs', maxAgeMs, 1e3, maxAge, true),
    maxBytes:
      maxBytes === undefined
        ? undefined
        : checkNumber('nats.maxBytes', maxBytes, 1_024, Number.MAX_SAFE_INTEGER, true),
    domain: domain === undefined ? undefined : parseDomain(domain),
    inboxPrefix: parseInboxPrefix(inboxPrefix),
    acceptLoss: checkList('nats.acceptLoss', acceptLoss, 0, 10_000).map((each) =>
      checkString('nats.acceptLoss', each, 1, 300),
    ),
    token: parseSecret('nats.token', { text: token, file: given.tokenFile }),
    credentials:
      credentialsFile === undefined
        ? undefined
        : renewable([credentialsFile], () => readCredentials(credentialsFile)),
  }
}

function checkList(key: string, given: unknown, min: number, max: number): readonly unknown[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given]
  if (list.length >= min && list.length <= max) return list
  throw invalidValue(key, `must have ${min} to ${max} entries`, list.length)
}

function parseServer(given: unknown): URL {
  const url = parseBrokerUrl('nats.servers', given, ['nats', 'tls'])
  if (url.pathname.length <= 1 && url.search + url.hash === '') return url
  // The value is not shown, because a token with a slash parses as a host and a path.
  throw new ConfigError('nats.servers', 'nats.servers must have neither a path nor credentials')
}

function readCredentials(path: unknown): string {
  if (typeof path === 'string' && path.includes('-----BEGIN')) {
    const text = 'nats.credentialsFile must be the path of a file, not its content'
    throw new ConfigError('nats.credentialsFile', text)
  }
  const text = readText('nats.credentialsFile', path)
  if (text.includes('NATS USER JWT') && text.includes('NKEY SEED')) return `${text}\n`
  throw new ConfigError('nats.credentialsFile', `nats.credentialsFile: ${path} has no JWT and seed`)
}

function parseInput(given: unknown): NatsInput {
  const parts = typeof given === 'string' ? { stream: given } : given
  const checked = checkObject<NatsInput>('nats.input', parts, ['stream', 'subjects'])
  const stream = checkString('nats.input.stream', checked.stream, 1, 100)
  if (/[\s.*>/\\\p{C}]/u.test(stream)) {
    throw invalidValue('nats.input.stream', 'must be the name of a stream, not a subject', stream)
  }
  if (checked.subjects === undefined) return { stream }
  const key = 'nats.input.subjects'
  const subjects = checkList(key, checked.subjects, 1, 100).map((each) => {
    const subject = checkString(key, each, 1, 255)
    if (/^([^\s.>]+\.)*([^\s.>]+|>)$/.test(subject)) return subject
    throw invalidValue(key, "must be a subject such as 'orders.>'", subject)
  })
  return { stream, subjects }
}

function parseDomain(given: unknown): string {
  const domain = checkString('nats.domain', given, 1, 100)
  if (!/[\s.*>\p{C}]/u.test(domain)) return domain
  throw invalidValue('nats.domain', "must be the name of a domain, such as 'hub'", domain)
}

function parseInboxPrefix(given: unknown): string {
  const prefix = checkString('nats.inboxPrefix', given, 1, 200)
  if (prefix.split('.').every((token) => /^[^\s*>\p{C}]+$/u.test(token))) return prefix
  throw invalidValue(
    'nats.inboxPrefix',
    'must be a subject without wildcards or a final dot',
    prefix,
  )
}

function parseOutput(given: unknown): string {
  const prefix = checkString('nats.output', given, 1, 100)
  if (/^[\w-]+(\.[\w-]+)*$/.test(prefix)) return prefix
  throw invalidValue('nats.output', 'must be a subject of letters, digits, _ and -', prefix)
}
