/** The options of `openService` beyond those of a member: defaults and validation. */

import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { ConfigError, reasonOf } from '../api/errors.js'
import type { MemberOptions } from '../api/options.js'
import { isLoopback, parseListen } from '../config/addresses.js'
import { checkFunction, checkNumber, checkObject, checkToken } from '../config/check.js'
import { maxFileBytes, readOptionFile } from '../config/files.js'
import type { Config } from '../config/index.js'
import type { Address } from '../util/net.js'
import { type Authenticate, checkExpose } from './callers.js'

/** How clients reach a member. */
export interface AccessOptions {
  /**
   * The `host:port` for `hotpair/client`; port 0 picks a free one. Any host but loopback requires
   * `tls`, and `token` or `authenticate`. Default: none, so that only this process can call.
   */
  readonly listen?: string | undefined
  /** The `host:port` on which to serve `httpHandler()`, under the same rules. Default: none. */
  readonly http?: string | undefined
  /**
   * The clients' credential: 16 to 1,000 printable ASCII characters, the same on both members, and
   * not the pair's `secret`. During a rotation, two of which either is accepted. Default: none.
   */
  readonly token?: string | readonly [string, string] | undefined
  /** Names the caller of any token other than `token` (docs/SERVICES.md#callers). Default: none. */
  readonly authenticate?: Authenticate | undefined
  /** The commands, queries and declared events that clients and HTTP may use. Default: all. */
  readonly expose?: readonly string[] | undefined
  /** This member's certificate chain and private key, each as PEM or as the path of a PEM file. */
  readonly tls?:
    | { readonly cert: string | Uint8Array; readonly key: string | Uint8Array }
    | undefined
  /** Connections of `hotpair/client`; further ones are refused. Default 1,024, up to 100,000. */
  readonly maxClients?: number | undefined
}

/** The options of `openService`: those of `openMember` without `app`, and how clients connect. */
export type ServiceOptions = Omit<MemberOptions<unknown>, 'app'> & AccessOptions

export interface Access {
  readonly listen: Address | undefined
  readonly http: Address | undefined
  readonly tokens: readonly string[]
  readonly authenticate: Authenticate | undefined
  readonly tls: SecureContextOptions | undefined
  readonly maxClients: number
}

export const accessKeys = [
  'listen',
  'http',
  'token',
  'tls',
  'maxClients',
  'authenticate',
  'expose',
] as const

/** Twice the overhead of a call. */
const minInputBytes = 4_096

/** Validates `options` for the member that has `config`. Throws ConfigError. */
export function parseAccess(
  options: AccessOptions,
  config: Pick<Config<unknown>, 'secrets' | 'limits' | 'addresses'>,
  prefix = '',
): Access {
  const tokens = parseTokens(`${prefix}token`, options.token)
  if (tokens.some((token) => config.secrets.includes(token))) {
    const text = "must differ from the pair's secret, with which a client could pose as a member"
    throw new ConfigError(`${prefix}token`, `${prefix}token ${text}`)
  }
  checkNumber('limits.inputBytes', config.limits.inputBytes, minInputBytes, 2 ** 26, true)
  const { authenticate, expose } = options
  if (authenticate !== undefined) checkFunction(`${prefix}authenticate`, authenticate)
  if (expose !== undefined) checkExpose(`${prefix}expose`, expose)
  const tls = options.tls === undefined ? undefined : parseTls(`${prefix}tls`, options.tls)
  const [listen, http] = (['listen', 'http'] as const).map((name) => {
    if (options[name] === undefined) return undefined
    const key = prefix + name
    const address = parseListen(key, options[name])
    checkFreePort(key, address, config)
    const missing = prefix + (tls === undefined ? 'tls' : 'token')
    if (isLoopback(address.host) || (tls && (tokens.length > 0 || authenticate))) return address
    throw new ConfigError(missing, `${missing} is required, because other hosts can reach ${key}`)
  })
  const maxClients = checkNumber(`${prefix}maxClients`, options.maxClients ?? 1_024, 1, 1e5, true)
  return { listen, http, tokens, authenticate, tls, maxClients }
}

function parseTokens(key: string, option: unknown): readonly string[] {
  if (option === undefined) return []
  if (!Array.isArray(option)) return [checkToken(key, option)]
  if (option.length === 2) return option.map((token) => checkToken(key, token))
  const text = `must be a string, or two during a rotation, not an array of ${option.length}`
  throw new ConfigError(key, `${key} ${text}`)
}

function checkFreePort(
  key: string,
  { host, port }: Address,
  config: Pick<Config<unknown>, 'addresses'>,
): void {
  const { self, peer } = config.addresses
  const isTaken = (each: Address) => each.host === host && [0, 1].includes(port - each.port)
  if (![...self, ...peer].some(isTaken)) return
  throw new ConfigError(
    key,
    `${key} must use a port other than a member's port and the one above it`,
  )
}

function parseTls(key: string, option: unknown): SecureContextOptions {
  const given = checkObject<Record<'cert' | 'key', unknown>>(key, option, ['cert', 'key'])
  const pemOf = (name: 'cert' | 'key') => {
    const value = given[name]
    if (value instanceof Uint8Array) return Buffer.from(value)
    if (typeof value === 'string' && value.includes('-----BEGIN')) return value
    return readOptionFile(`${key}.${name}`, value, maxFileBytes.pem)
  }
  const options = { cert: pemOf('cert'), key: pemOf('key'), minVersion: 'TLSv1.2' } as const
  try {
    if (options.cert.length === 0 || options.key.length === 0) throw new Error('one is empty')
    createSecureContext(options)
  } catch (error) {
    const text = `${key} needs a PEM certificate and its unencrypted key: ${reasonOf(error)}`
    throw new ConfigError(key, text)
  }
  return options
}
