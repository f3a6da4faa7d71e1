/** The options of `serveOperator`: defaults and validation. */

import { ConfigError } from '../api/errors.js'
import { isPortAsHost, parseListen } from '../config/addresses.js'
import {
  checkOneOf,
  checkString,
  checkToken,
  invalidValue,
  rejectUnknownKeys,
  urlOf,
  withoutCredentials,
} from '../config/check.js'
import type { Logger } from './log.js'

export interface OperatorOptions {
  /**
   * The `host:port` to listen on. Default `127.0.0.1:7480`; port 0 picks a free port. Any host but
   * loopback requires a `token`.
   */
  readonly listen?: string
  /**
   * The bearer token for everything but health checks and the page's files: 16 to 1,000 printable
   * ASCII characters, the same on both members. Default: none.
   */
  readonly token?: string
  /**
   * The peer's operator server, such as `http://control-b:7480`. Without it, the status shows only
   * this member, and switchover requests are not forwarded.
   */
  readonly peer?: string
  /**
   * Receives a warning, with client and reason, for switchover requests, forced promotions and
   * refused requests. Use `logTo` for the pair's own events. Default: none.
   */
  readonly logger?: Logger
  /** Lets operators read the rows of a service's tables, or also import rows. Default `'none'`. */
  readonly rows?: 'none' | 'read' | 'write'
}

export interface OperatorSettings {
  readonly host: string
  readonly port: number
  readonly token: string | undefined
  readonly peer: URL | undefined
  readonly logger: Logger | undefined
  readonly rows?: OperatorOptions['rows']
}

export const defaultListen = '127.0.0.1:7480'
const optionNames: ReadonlySet<string> = new Set(['listen', 'token', 'peer', 'logger', 'rows'])

/** Validates the options and fills in the defaults. Throws ConfigError. */
export function operatorSettings(options: OperatorOptions = {}): OperatorSettings {
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  rejectUnknownKeys(options, optionNames, '')
  const { listen = defaultListen, token, peer, logger, rows } = options
  if (rows !== undefined) checkOneOf('rows', rows, ['none', 'read', 'write'])
  const { host, port } = parseListen('listen', listen)
  if (token !== undefined) checkToken('token', token)
  else if (!isLocalHost(host)) {
    throw new ConfigError('token', `token is needed, because other hosts can reach ${host}`)
  }
  if (logger !== undefined && !isLogger(logger)) {
    throw invalidValue('logger', 'must have the methods info, warn and error', logger)
  }
  return {
    host,
    port,
    token,
    logger,
    peer: peer === undefined ? undefined : parsePeer(peer),
    ...(rows && { rows }),
  }
}

/** Unlike `isLoopback` in lib/config, accepts non-canonical forms such as 127.000.000.001. */
export function isLocalHost(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host)
}

/**
 * Parses the URL of an operator server; undefined if it is invalid. It must be a bare origin,
 * because requests would silently drop a path or credentials.
 */
export function operatorUrl(input: string): URL | undefined {
  const url = urlOf(input)
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) return undefined
  return url.href === `${url.origin}/` && !isPortAsHost(url.hostname) ? url : undefined
}

function isLogger(logger: Partial<Logger> | null): boolean {
  return [logger?.info, logger?.warn, logger?.error].every((method) => typeof method === 'function')
}

function parsePeer(peer: unknown): URL {
  const url = operatorUrl(checkString('peer', peer, 1, 1_000))
  if (url !== undefined) return url
  const requirement = 'must be a URL without path or credentials, such as http://control-b:7480'
  throw invalidValue('peer', requirement, withoutCredentials(String(peer)))
}
