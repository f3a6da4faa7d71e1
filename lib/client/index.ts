/** `hotpair/client`: calls a service from another process (docs/SERVICES.md). It loads no addon. */

import { randomBytes } from 'node:crypto'
import { connect as connectTcp, isIP } from 'node:net'
import { type ConnectionOptions, connect as connectTls, createSecureContext } from 'node:tls'
import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import type { ServiceShape, UntypedService } from '../api/service.js'
import type { Dial } from '../calls/link.js'
import { SocketLink } from '../calls/socket-link.js'
import { type Address, isLoopback, parseHostPort } from '../config/addresses.js'
import { checkSecretString, invalidType, invalidValue } from '../config/check.js'
import { systemClock } from '../runtime/clock.js'
import {
  type Client,
  checkOptions,
  checkTimeout,
  defaultTimeoutMs,
  ServiceClient,
} from './client.js'

export { CallError, type CallOutcome, ConfigError, isPairError, PairError } from '../api/errors.js'
export type { Caller, CallOptions, QueryOptions } from '../api/service.js'
export type { Client } from './client.js'

/** The options of `connect`. */
export interface ClientOptions {
  /** The `listen` address of each member as `host:port`; 1 to 8. */
  readonly endpoints: readonly string[]
  /** The service's `token`. Default: none. */
  readonly token?: string | undefined
  /**
   * `true`, or options of `tls.connect` such as `ca`. Required unless all endpoints are loopback.
   * Default: no TLS.
   */
  readonly tls?: boolean | ConnectionOptions | undefined
  /** The timeout of `connect`, and the default for calls. Default 30,000; `Infinity` is none. */
  readonly timeoutMs?: number | undefined
  /** Cancels connecting. */
  readonly signal?: AbortSignal | undefined
}

const optionKeys: ReadonlySet<string> = new Set([
  'endpoints',
  'token',
  'tls',
  'timeoutMs',
  'signal',
])

/**
 * Connects to a service, whose type gives the types of the calls: `connect<typeof seats>(…)`.
 * Resolves once one member has accepted the client. It reconnects by itself until it is closed.
 *
 * @throws ConfigError if an option is invalid.
 * @throws PairError `ERR_HOTPAIR_UNAUTHORIZED`, `ERR_HOTPAIR_TOO_MANY_CLIENTS` or
 * `ERR_HOTPAIR_CLIENT_PROTOCOL` at once, or `ERR_HOTPAIR_UNREACHABLE` after `timeoutMs`.
 */
export async function connect<Of extends ServiceShape = UntypedService>(
  options: ClientOptions,
): Promise<Client<Of>> {
  const { endpoints, token, signal, timeoutMs } = checkOptions(options, optionKeys)
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > 8) {
    throw invalidValue('endpoints', "must be an array of 1 to 8 'host:port'", endpoints)
  }
  const tls = parseTls(options.tls)
  const settings = {
    clock: systemClock,
    random: Math.random,
    createId: () => randomBytes(12).toString('base64url'),
    token: token === undefined ? '' : checkSecretString('token', token, 16, 1_000),
    timeoutMs: checkTimeout(timeoutMs ?? defaultTimeoutMs),
    endpoints: endpoints.map((name) => ({
      name,
      dial: dialer(parseHostPort('endpoints', name), tls),
    })),
  }
  signal?.throwIfAborted()
  const client = new ServiceClient(settings)
  await client.connected(signal)
  return client.typed()
}

function parseTls(tls: ClientOptions['tls']): ConnectionOptions | undefined {
  if (tls === undefined || tls === false) return undefined
  if (tls === true) return {}
  if (typeof tls !== 'object' || tls === null) {
    throw invalidType('tls', 'must be true or an object', tls)
  }
  // Node.js ignores a `ca` that is not PEM, which would then look like an untrusted member.
  if (typeof tls.ca === 'string' && !tls.ca.includes('-----BEGIN')) {
    throw new ConfigError('tls.ca', 'tls.ca must be the contents of a PEM file, not its path')
  }
  try {
    return { secureContext: createSecureContext(tls), ...tls }
  } catch (error) {
    throw new ConfigError('tls', `tls cannot be used: ${reasonOf(error)}`)
  }
}

function dialer({ host, port }: Address, tls: ConnectionOptions | undefined): Dial {
  if (tls === undefined && !isLoopback(host)) {
    throw new ConfigError('tls', `tls is required, because ${host} is not a loopback address`)
  }
  const name = isIP(host) === 0 ? { servername: host } : {}
  const buffer = new Uint8Array(65_536)
  return (handler) => {
    // Reading into one buffer bypasses the stream, and an allocation for each read.
    const callback = (length: number) => {
      link.receive(buffer.subarray(0, length))
      return true
    }
    const options = { host, port, onread: { buffer, callback } }
    const socket = tls ? connectTls({ ...name, ...tls, ...options }) : connectTcp(options)
    const link: SocketLink = new SocketLink(socket)
    link.handler = {
      ...handler,
      onClose: (cause) => {
        const isUntrusted = cause && 'authorizationError' in socket && socket.authorizationError
        if (!isUntrusted) return handler.onClose(cause)
        const text = `its certificate is not trusted (${cause.message})`
        handler.onClose(new PairError('ERR_HOTPAIR_UNAUTHORIZED', text, { cause }))
      },
    }
    return link
  }
}
