/** Creates clients that reach their members over TCP or TLS. */

import { randomBytes } from 'node:crypto'
import { connect as connectTcp, isIP } from 'node:net'
import { type ConnectionOptions, connect as connectTls, createSecureContext } from 'node:tls'
import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import type { Dial } from '../calls/link.js'
import { maxTokenLength } from '../calls/messages.js'
import { readBuffer, SocketLink } from '../calls/socket-link.js'
import { isLoopback, parseHostPort } from '../config/addresses.js'
import { checkSecretString, invalidType } from '../config/check.js'
import { createLookup } from '../peer/address.js'
import { systemClock } from '../runtime/clock.js'
import type { Address } from '../util/net.js'
import { ServiceClient } from './client.js'
import { checkTimeout, defaultTimeoutMs } from './options.js'

/** The options that `connect` and `connectPartitions` share. */
export interface AccessOptions {
  /**
   * The service's `token`, or one for its `authenticate`: 16 to 4,000 characters. Surrounding
   * whitespace is dropped. A function is called for each new connection, so that it can renew a
   * token that expires. Default: none.
   */
  readonly token?: string | (() => string) | undefined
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

export const accessKeys = ['token', 'tls', 'timeoutMs', 'signal'] as const

/**
 * Validates `options` for all the `endpoints` that will be used, and returns a function that starts a
 * client for some of them. Throws ConfigError.
 */
export function createClients(
  { token, timeoutMs, tls: tlsOption }: AccessOptions,
  endpoints: readonly string[],
  expectedPair?: string,
): (endpoints: readonly string[], pair?: string) => ServiceClient {
  const tls = parseTls(tlsOption)
  const settings = {
    clock: systemClock,
    random: Math.random,
    createId: () => randomBytes(12).toString('base64url'),
    token: parseToken(token),
    expectedPair,
    warn: (error: PairError) => process.emitWarning(error),
    timeoutMs: checkTimeout(timeoutMs ?? defaultTimeoutMs),
  }
  for (const name of endpoints) {
    const { host } = parseHostPort('endpoints', name)
    if (tls !== undefined || isLoopback(host)) continue
    throw new ConfigError('tls', `tls is required, because ${host} is not a loopback address`)
  }
  const endpointOf = (name: string) => ({
    name,
    dial: dialer(parseHostPort('endpoints', name), tls),
  })
  return (names, pair) =>
    new ServiceClient({
      ...settings,
      pair,
      endpoints: names.map(endpointOf),
      isBalanced: names.length === 1,
    })
}

function parseToken(token: AccessOptions['token']): string | (() => string) {
  const check = (value: unknown) => checkSecretString('token', value, 16, maxTokenLength).trim()
  if (typeof token === 'function') return () => check(token())
  return token === undefined ? '' : check(token)
}

function parseTls(tls: AccessOptions['tls']): ConnectionOptions | undefined {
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
  const name = isIP(host) === 0 ? { servername: host } : {}
  const lookup = createLookup()
  return (handler) => {
    // Reading into one buffer bypasses the stream, and an allocation for each read.
    const callback = (length: number, filled: Uint8Array) => link.onRead(length, filled)
    const options = { host, port, onread: { buffer: readBuffer, callback } }
    const socket = tls
      ? connectTls({ lookup, ...name, ...tls, ...options })
      : connectTcp({ lookup, ...options })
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
