/**
 * TLS between a member and a witness: 1.3 with the key of the pair, as on the data link.
 *
 * A witness serves many pairs on one port. The client names its key, the witness looks it up; a
 * name of a pair that it serves with another secret gets a key that fits nobody, so that the client
 * learns that its secret is wrong and not only that nothing fits.
 */

import { hkdfSync, randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { connect, createSecureContext, type TLSSocket, TLSSocket as Tls } from 'node:tls'
import { alone, type SecureOutcome, settleSecure, wrongSecretAlerts } from '../../peer/tls.js'
import { digestOfName } from '../../store/file-name.js'

const secureContext = createSecureContext(alone)

/** The keys of all pairs that a witness serves. */
export class PairKeys {
  readonly #keys = new Map<string, { readonly pair: string; readonly key: Buffer }>()

  /** `secrets`: the one in use, and the next one while it is being changed. */
  add(pair: string, secrets: readonly string[]): void {
    for (const secret of secrets) {
      const { identity, key } = keyOf(secret, pair)
      this.#keys.set(identity, { pair, key })
    }
  }

  find(identity: string): { readonly pair: string | undefined; readonly key: Buffer } | undefined {
    const found = this.#keys.get(identity)
    if (found !== undefined) return found
    const isKnown = [...this.#keys.keys()].some((each) => areOfOnePair(each, identity))
    return isKnown ? { pair: undefined, key: randomBytes(32) } : undefined
  }
}

/** Secures `raw` as the witness. Calls `done` once, with the pair whose key was proved. */
export function secureAsWitness(
  raw: Socket,
  keys: PairKeys,
  done: (outcome: SecureOutcome, pair: string) => void,
): void {
  let pair = ''
  let isWrong = false
  const options = {
    isServer: true,
    secureContext,
    pskCallback: (_: TLSSocket, identity: string): Buffer | null => {
      const found = keys.find(identity)
      pair = found?.pair ?? ''
      isWrong = found !== undefined && found.pair === undefined
      return found?.key ?? null
    },
  }
  const isWrongSecret = (code: string): boolean => isWrong && code.startsWith('ERR_SSL_')
  settleSecure(new Tls(raw, options), 'secure', isWrongSecret, (outcome) => done(outcome, pair))
}

/** Secures `raw` as a member. Calls `done` once. */
export function secureAsMember(
  raw: Socket,
  { identity, key }: NamedKey,
  done: (outcome: SecureOutcome) => void,
): void {
  const socket = connect({
    socket: raw,
    secureContext,
    pskCallback: () => ({ psk: key, identity }),
    // Asked about certificates only, never when both have the key.
    checkServerIdentity: () => new Error('a certificate was shown in place of the key of the pair'),
  })
  settleSecure(socket, 'secureConnect', (code) => wrongSecretAlerts.test(code), done)
}

/* MERGED names.ts:
 * What a pair is called in a handshake that others can read along, and the key that goes with it.
 *
 * Nothing here may tell the pair's name or its secret to whoever only listens.
 */

// Not the data link's: a key for one use tells nothing about the key for another.
const use = 'hotpair witness 1'

/** A pre-shared key and the name under which it is offered. */
export interface NamedKey {
  readonly identity: string
  readonly key: Buffer
}

/**
 * The key of a pair with `secret`. Its name says which pair, without saying the pair's name, and
 * which of two secrets, so that a witness can know both while they are being changed.
 */
export function keyOf(secret: string, pair: string): NamedKey {
  const key = Buffer.from(hkdfSync('sha256', secret, pair, use, 32))
  const which = Buffer.from(hkdfSync('sha256', secret, pair, `${use} name`, 8)).toString('hex')
  return { key, identity: `${use} ${digestOfName(pair)} ${which}` }
}

/** Whether two identities are of one pair. */
export function areOfOnePair(one: string, other: string): boolean {
  return one.slice(0, use.length + 17) === other.slice(0, use.length + 17)
}
