/**
 * TLS 1.3 between a member and a witness, with a key derived from the pair's secret.
 *
 * A witness serves many pairs on one port, and looks up the key by the identity that the client
 * offers. For a known pair with an unknown secret it continues with a random key. The resulting TLS
 * alert lets the client distinguish a wrong secret from a pair that is not served.
 */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { connect, createSecureContext, TLSSocket } from 'node:tls'
import { pairDigest } from '../../files/file-name.js'
import {
  awaitTlsHandshake,
  pskOnlyOptions,
  type TlsOutcome,
  wrongSecretAlerts,
} from '../../peer/tls.js'
import { hkdfOf } from '../../util/key-derivation.js'
import { pingProtocol } from '../../wire/witness.js'

const secureContext = createSecureContext(pskOnlyOptions)

/** The HKDF label. It differs from the data link's, so that the two keys are independent. */
const label = 'hotpair witness 1'

/** A pre-shared key (PSK) and the identity under which the client offers it. */
export interface PreSharedKey {
  readonly identity: string
  readonly key: Buffer
}

/**
 * Derives the PSK of `pair` from `secret`. The identity is sent in the clear, so it contains
 * neither of them. It has a digest of the pair name, and an ID of the secret so that a witness can
 * accept two secrets during a rotation.
 */
export function deriveKey(secret: string, pair: string): PreSharedKey {
  const key = hkdfOf({ secret, pair }, label, 32)
  const keyId = hkdfOf({ secret, pair }, `${label} name`, 8).toString('hex')
  return { key, identity: `${label} ${pairDigest(pair)} ${keyId}` }
}

/** The keys of all pairs that a witness serves. */
export class PairKeys {
  readonly #keys = new Map<string, { readonly pair: string; readonly key: Buffer }>()

  /** `secrets` has two entries during a rotation. */
  add(pair: string, secrets: readonly string[]): void {
    for (const secret of secrets) {
      const { identity, key } = deriveKey(secret, pair)
      this.#keys.set(identity, { pair, key })
    }
  }

  /** For a known pair with an unknown secret, returns a random key and no pair. */
  find(identity: string): { readonly pair: string | undefined; readonly key: Buffer } | undefined {
    const found = this.#keys.get(identity)
    if (found !== undefined) return found
    const isKnown = [...this.#keys.keys()].some((each) => isSamePair(each, identity))
    return isKnown ? { pair: undefined, key: randomBytes(32) } : undefined
  }
}

/** Runs the server side of the handshake. Calls `done` once, with the authenticated pair. */
export function secureAsWitness(
  raw: Socket,
  keys: PairKeys,
  done: (outcome: TlsOutcome, pair: string) => void,
): void {
  let pair = ''
  let hasUnknownSecret = false
  const options = {
    isServer: true,
    secureContext,
    ALPNProtocols: [pingProtocol],
    pskCallback: (_: TLSSocket, identity: string): Buffer | null => {
      const found = keys.find(identity)
      pair = found?.pair ?? ''
      hasUnknownSecret = found !== undefined && found.pair === undefined
      return found?.key ?? null
    },
  }
  const isWrongSecret = (code: string): boolean => hasUnknownSecret && code.startsWith('ERR_SSL_')
  awaitTlsHandshake(new TLSSocket(raw, options), 'secure', isWrongSecret, (outcome) =>
    done(outcome, pair),
  )
}

/** Runs the client side of the handshake. Calls `done` once. */
export function secureAsMember(
  raw: Socket,
  { identity, key }: PreSharedKey,
  done: (outcome: TlsOutcome) => void,
): void {
  const socket = connect({
    socket: raw,
    secureContext,
    ALPNProtocols: [pingProtocol],
    pskCallback: () => ({ psk: key, identity }),
    // Called only if the server presents a certificate, never in a PSK handshake.
    checkServerIdentity: () => new Error('the server sent a certificate, not the pre-shared key'),
  })
  awaitTlsHandshake(socket, 'secureConnect', (code) => wrongSecretAlerts.test(code), done)
}

/** Whether both ends of an established connection know the ping messages. */
export function carriesPings(socket: TLSSocket): boolean {
  return socket.alpnProtocol === pingProtocol
}

/** Compares two identities up to the end of the pair's digest: a space and 16 hex digits. */
function isSamePair(one: string, other: string): boolean {
  return one.slice(0, label.length + 17) === other.slice(0, label.length + 17)
}
