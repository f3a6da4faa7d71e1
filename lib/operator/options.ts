/**
 * How the operator's side of a member is opened: options, defaults and bounds. Everything is
 * checked before anything is opened.
 */

import { ConfigError } from '../api/errors.js'
import { isPortAsHost } from '../config/addresses.js'
import { hiddenText, refuseUnknown, text, wrong } from '../config/check.js'
import type { Logger } from './log.js'

export interface OperatorOptions {
  /**
   * `host:port` to listen on. Default `127.0.0.1:7480`; port 0 lets the system choose. Anything but
   * loopback needs a `token`.
   */
  readonly listen?: string
  /**
   * Who asks must show it (`Authorization: Bearer`), but for the checks of load balancers. At least
   * 16 characters; the same on both members.
   */
  readonly token?: string
  /**
   * Where the other member's operator side is: `http://control-b:7480`. Without it that one is not
   * shown.
   */
  readonly peer?: string
  /**
   * Gets a line whenever somebody asks for a switchover, forces a member to rule or is turned away:
   * who, and why. Events of the pair are written by `logTo`. Default: none.
   */
  readonly logger?: Logger
}

export interface OperatorSettings {
  readonly host: string
  readonly port: number
  readonly token: string | undefined
  readonly peer: URL | undefined
  readonly logger: Logger | undefined
}

export const defaultListen = '127.0.0.1:7480'
const known: ReadonlySet<string> = new Set(['listen', 'token', 'peer', 'logger'])

/** Fills in the defaults. Throws ConfigError. */
export function operatorSettings(options: OperatorOptions = {}): OperatorSettings {
  if (typeof options !== 'object' || options === null) {
    throw wrong('options', 'must be an object', options)
  }
  refuseUnknown(options, known, '')
  const { listen = defaultListen, token, peer, logger } = options
  const { host, port } = addressOf(listen)
  if (token !== undefined) refuseUnsaid('token', hiddenText('token', token, 16, 1_000))
  else if (!isLoopback(host)) {
    throw wrong('token', `is needed, because ${host} can be reached by others`, token)
  }
  if (logger !== undefined && !isLogger(logger)) {
    throw wrong('logger', 'must have the methods info, warn and error', logger)
  }
  return { host, port, token, logger, peer: peer === undefined ? undefined : urlOf(peer) }
}

/** What HTTP takes off a token on its way, or cannot carry, nobody could ever show. */
export function refuseUnsaid(key: string, token: string): void {
  if (/^[!-~]([ -~]*[!-~])?$/.test(token)) return
  const must =
    'must be of letters, digits and signs of ASCII, without a space or a line end around it'
  throw new ConfigError(key, `${key} ${must}`)
}

/** Whether only this machine can speak to that host. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host)
}

function isLogger(given: Partial<Logger> | null): boolean {
  return [given?.info, given?.warn, given?.error].every((method) => typeof method === 'function')
}

function addressOf(listen: unknown): { readonly host: string; readonly port: number } {
  const address = text('listen', listen, 1, 300)
  const found = /^(?:\[([0-9a-fA-F:.]+)\]|([^:/\s]+)):(\d{1,5})$/.exec(address)
  const port = Number(found?.[3])
  const host = found?.[1] ?? found?.[2]
  if (host === undefined || isPortAsHost(host) || port > 65_535) {
    throw wrong('listen', "must be 'host:port', an IPv6 address in brackets", address)
  }
  return { host, port }
}

function urlOf(peer: unknown): URL {
  const url = operatorUrl(text('peer', peer, 1, 1_000))
  if (url !== undefined) return url
  const must =
    "must be the address of the other member's, such as http://control-b:7480, and no more"
  throw wrong('peer', must, withoutLogin(String(peer)))
}

/**
 * Where an operator's side is; undefined: it is no such address. A path or a name with a password
 * would be left out of each question, without a word.
 */
export function operatorUrl(given: string): URL | undefined {
  const url = URL.canParse(given) ? new URL(given) : undefined
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) return undefined
  return url.href === `${url.origin}/` && !isPortAsHost(url.hostname) ? url : undefined
}

/** For a message, which may end up in a log. */
export function withoutLogin(url: string): string {
  return url.replace(/[^/]*@/, '…@')
}
