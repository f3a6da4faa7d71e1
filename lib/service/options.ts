/** The options of `openService` beyond those of a member: defaults and validation. */

import { ConfigError } from '../api/errors.js'
import type { MemberOptions } from '../api/options.js'
import { isLoopback, parseListen } from '../config/addresses.js'
import { checkBoolean, checkFunction, checkNumber, checkToken } from '../config/check.js'
import type { Config } from '../config/index.js'
import type { CertificateSource } from '../peer/certificate-watcher.js'
import type { Address } from '../util/net.js'
import { parseTls, type ServiceCertificate } from './certificate.js'
import type { Authenticate, CanWatch } from './gateway/access-hooks.js'
import { checkExpose } from './gateway/callers.js'
import { checkOrigins } from './http/options.js'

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
  /** Names the caller of any token other than `token` (docs/ACCESS.md#callers). Default: none. */
  readonly authenticate?: Authenticate | undefined
  /** The commands, queries and declared events that clients and HTTP may use. Default: all. */
  readonly expose?: readonly string[] | undefined
  /** Allows or refuses each subscription and watch of a client, also over HTTP. Default: none. */
  readonly canWatch?: CanWatch | undefined
  /** The other sites whose pages may use HTTP, such as `'https://app.example'`. Default: none. */
  readonly origins?: readonly string[] | undefined
  /** Serves `http` without TLS, also to other hosts, because a proxy ends it. Default `false`. */
  readonly behindTlsProxy?: boolean | undefined
  /** Lets HTTP accept arguments that are rounded or dropped (docs/WEB.md#calls). Default `false`. */
  readonly lenientArguments?: boolean | undefined
  /** This member's certificate chain and private key, as PEM or as paths, which are reloaded. */
  readonly tls?:
    | { readonly cert: string | Uint8Array; readonly key: string | Uint8Array }
    | undefined
  /** Connections of `hotpair/client`; further ones are refused. Default 1,024, up to 100,000. */
  readonly maxClients?: number | undefined
  /** Watches over HTTP; further ones are refused. Default 10,000, up to 100,000. */
  readonly maxViewers?: number | undefined
  /**
   * How long a call may wait behind others before it is refused with `ERR_HOTPAIR_OVERLOADED`
   * (docs/OVERLOAD.md). At least 300. Default: 1,000 in a strict service, otherwise `Infinity`.
   */
  readonly maxQueueMs?: number | undefined
}

/** The options of `openService`: those of `openMember` without `app`, and how clients connect. */
export type ServiceOptions = Omit<MemberOptions<unknown>, 'app'> & AccessOptions

export interface Access {
  readonly listen: Address | undefined
  readonly http: Address | undefined
  readonly tokens: readonly string[]
  readonly authenticate: Authenticate | undefined
  readonly canWatch: CanWatch | undefined
  readonly origins: readonly string[] | undefined
  readonly behindTlsProxy: boolean
  readonly lenientArguments: boolean
  readonly tls: CertificateSource<ServiceCertificate> | undefined
  readonly maxViewers: number
  readonly maxClients: number
  readonly maxQueueMs: number | undefined
}

export const accessKeys = [
  'listen',
  'http',
  'token',
  'tls',
  'maxClients',
  'authenticate',
  'expose',
  'canWatch',
  'origins',
  'behindTlsProxy',
  'lenientArguments',
  'maxViewers',
  'maxQueueMs',
] as const

/** Above what a failover or one slow call adds to a `QueueClock`. */
const minQueueMs = 300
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
  const { authenticate, expose, canWatch } = options
  if (authenticate !== undefined) checkFunction(`${prefix}authenticate`, authenticate)
  if (expose !== undefined) checkExpose(`${prefix}expose`, expose)
  if (canWatch !== undefined) checkFunction(`${prefix}canWatch`, canWatch)
  const origins =
    options.origins === undefined ? undefined : checkOrigins(`${prefix}origins`, options.origins)
  const behindTlsProxy = checkBoolean(`${prefix}behindTlsProxy`, options.behindTlsProxy ?? false)
  const tls = options.tls === undefined ? undefined : parseTls(`${prefix}tls`, options.tls)
  const [listen, http] = (['listen', 'http'] as const).map((name) => {
    if (options[name] === undefined) return undefined
    const key = prefix + name
    const address = parseListen(key, options[name])
    checkFreePort(key, address, config)
    const isProxied = name === 'http' && behindTlsProxy
    const isEncrypted = isProxied || tls !== undefined
    const isPrivate = isLoopback(address.host) && !isProxied
    if (isPrivate || (isEncrypted && (tokens.length > 0 || authenticate))) return address
    const missing = prefix + (isEncrypted ? 'token' : 'tls')
    const hint =
      name === 'http' && !isEncrypted ? `; set ${prefix}behindTlsProxy if a proxy ends TLS` : ''
    throw new ConfigError(
      missing,
      `${missing} is required, because other hosts can reach ${key}${hint}`,
    )
  })
  const maxClients = checkNumber(`${prefix}maxClients`, options.maxClients ?? 1_024, 1, 1e5, true)
  const maxViewers = checkNumber(`${prefix}maxViewers`, options.maxViewers ?? 10_000, 1, 1e5, true)
  return {
    listen,
    http,
    tokens,
    authenticate,
    canWatch,
    origins,
    behindTlsProxy,
    lenientArguments: checkBoolean(`${prefix}lenientArguments`, options.lenientArguments ?? false),
    tls,
    maxClients,
    maxViewers,
    maxQueueMs: parseQueueMs(`${prefix}maxQueueMs`, options.maxQueueMs),
  }
}

function parseQueueMs(key: string, option: unknown): number | undefined {
  if (option === undefined) return undefined
  return checkNumber(key, option, minQueueMs, Number.POSITIVE_INFINITY, false)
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
