/**
 * TLS 1.3 with an external pre-shared key (PSK) derived from the pair's secret. It gives forward
 * secrecy and needs neither certificates nor synchronized clocks.
 *
 * The handshake proves the secret in both directions and cannot be replayed. A client that fails it
 * learns only that the port uses TLS. The pair name salts the key, so two pairs with one secret get
 * different keys. A server that presents a certificate instead is refused, whoever signed it. There
 * is no renegotiation and no early data.
 *
 * During a rotation a member has two secrets. The listener accepts either, and the dialer offers
 * the other one after a refusal.
 */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  connect,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  TLSSocket,
} from 'node:tls'
import { hkdfOf } from '../util/key-derivation.js'

// Part of the wire protocol: the HKDF label of the key, and the prefix of its identity. The
// identity ends in a digest by which a listener selects the key. It is sent in clear, so an
// eavesdropper can see that the key has changed.
const keyLabel = 'hotpair data 1'

// An external PSK is bound to SHA-256 by default, so the suite must use that hash. Of those suites,
// AES has hardware support.
const suite: SecureContextOptions = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256',
}

/** Context options for both ends. No certificate authority is trusted, so only a PSK passes. */
export const pskOnlyOptions: SecureContextOptions = { ...suite, ca: [] }

// The listener's error when the client's key does not match. A replayed session has a valid binder
// and fails later.
const wrongBinder = 'ERR_SSL_BINDER_DOES_NOT_VERIFY'

/** The alerts that the dialer receives for a wrong key. They differ between OpenSSL versions. */
export const wrongSecretAlerts: RegExp = /ALERT_(ILLEGAL_PARAMETER|DECRYPT_ERROR)$/

interface PairKey {
  readonly identity: string
  readonly psk: Buffer
}

/** The keys derived from a member's one or two secrets. */
export class PreSharedKeys {
  readonly keys: readonly PairKey[]
  readonly context: SecureContext
  #offered = 0

  constructor(secrets: readonly string[], pair: string) {
    this.keys = secrets.map((secret) => keyOf(secret, pair))
    this.context = createSecureContext(pskOnlyOptions)
  }

  /** Index of the key that the dialer offers. */
  get offered(): number {
    return this.#offered
  }

  /** Switches to the next key after a refusal. */
  offerNext(): void {
    this.#offered = (this.#offered + 1) % this.keys.length
  }
}

function keyOf(secret: string, pair: string): PairKey {
  const derive = (label: string, length: number): Buffer => hkdfOf({ secret, pair }, label, length)
  const name = derive('hotpair key name 1', 8).toString('hex')
  return { identity: `${keyLabel} ${name}`, psk: derive(keyLabel, 32) }
}

/**
 * The secured socket, or the cause of failure. `wrong-secret`: the remote end used a hotpair key
 * that does not match. `ended`: the connection closed. `not-ours`: any other failure.
 */
export type TlsOutcome = TLSSocket | TlsFailure
type TlsFailure = 'wrong-secret' | 'ended' | 'not-ours'

/** A secured connection, and the index of the local secret that secured it. */
export interface Secured {
  readonly socket: TLSSocket
  readonly secretIndex: number
}

/** Runs the server side of the TLS handshake on `raw`. Calls `done` once. */
export function secureAsListener(
  raw: Socket,
  preSharedKeys: PreSharedKeys,
  done: (outcome: Secured | TlsFailure) => void,
): void {
  let hasOfferedKey = false
  let secretIndex = 0
  const options = {
    isServer: true,
    secureContext: preSharedKeys.context,
    pskCallback: (_: TLSSocket, offered: string): Buffer | null => {
      hasOfferedKey = offered.startsWith(keyLabel)
      secretIndex = preSharedKeys.keys.findIndex(({ identity }) => identity === offered)
      // An unknown hotpair identity gets a random key, so that it fails like a wrong key would.
      return preSharedKeys.keys[secretIndex]?.psk ?? (hasOfferedKey ? randomBytes(32) : null)
    },
  }
  const isWrongSecret = (code: string): boolean => hasOfferedKey && code === wrongBinder
  awaitTlsHandshake(new TLSSocket(raw, options), 'secure', isWrongSecret, (outcome) =>
    done(typeof outcome === 'string' ? outcome : { socket: outcome, secretIndex }),
  )
}

/** Runs the client side of the TLS handshake on `raw`. Calls `done` once. */
export function secureAsDialer(
  raw: Socket,
  preSharedKeys: PreSharedKeys,
  done: (outcome: Secured | TlsFailure) => void,
): void {
  const secretIndex = preSharedKeys.offered
  const { identity, psk } = preSharedKeys.keys[secretIndex] ?? throwNoKey()
  const socket = connect({
    socket: raw,
    secureContext: preSharedKeys.context,
    pskCallback: () => ({ psk, identity }),
    // Called only if the server presents a certificate, never in a PSK handshake.
    checkServerIdentity: () => new Error('the server sent a certificate instead of using the PSK'),
  })
  const isWrongSecret = (code: string): boolean => wrongSecretAlerts.test(code)
  awaitTlsHandshake(socket, 'secureConnect', isWrongSecret, (outcome) =>
    done(typeof outcome === 'string' ? outcome : { socket: outcome, secretIndex }),
  )
}

function throwNoKey(): never {
  throw new Error('TLS requires at least one secret')
}

/**
 * Waits until the TLS handshake of `socket` has succeeded with a PSK or failed. Calls `done` once.
 */
export function awaitTlsHandshake(
  socket: TLSSocket,
  event: 'secure' | 'secureConnect',
  isWrongSecret: (code: string) => boolean,
  done: (outcome: TlsOutcome) => void,
): void {
  let isSettled = false
  const once = (outcome: TlsOutcome): void => {
    if (isSettled) return
    isSettled = true
    done(outcome)
  }
  socket.once(event, () => {
    // An accepted PSK counts as a resumed session on both sides. Otherwise it was not used.
    once(socket.isSessionReused() ? socket : 'not-ours')
  })
  socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
    if (isWrongSecret(code)) once('wrong-secret')
    else once(code === 'ECONNRESET' || code === 'EPIPE' ? 'ended' : 'not-ours')
  })
  socket.once('close', () => once('ended'))
}
