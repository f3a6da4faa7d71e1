/**
 * Deduplicates refusals. An incompatible peer redials indefinitely, but each distinct refusal is
 * reported only once until the next link is up.
 */

import type { PeerRefusal } from '../ports/peer.js'
import type { HandshakeOutcome } from './handshake.js'

// Unauthenticated clients could provoke distinct refusals without end. A pair has one peer, so more
// than a few between two links are noise or an attack, and are only counted.
const maxReported = 16

// The listener of another pair closes without replying. One or two such attempts may just be a peer
// that died during the handshake.
const unansweredThreshold = 3

export class Refusals {
  readonly #emit: (refusal: PeerRefusal) => void
  readonly #reported = new Set<string>()
  #unanswered = 0

  constructor(emit: (refusal: PeerRefusal) => void) {
    this.#emit = emit
  }

  report(refusal: PeerRefusal): void {
    const key = `${refusal.code} ${refusal.address} ${refusal.message}`
    if (this.#reported.has(key) || this.#reported.size >= maxReported) return
    this.#reported.add(key)
    this.#emit(refusal)
  }

  /** Records the outcome of an outgoing handshake. Repeated silence is reported as a refusal. */
  recordDial(outcome: HandshakeOutcome, address: string): void {
    if (outcome.kind !== 'aborted') this.#unanswered = 0
    else if (outcome.cause === 'closed' || outcome.cause === 'malformed') this.#unanswered++
    if (this.#unanswered !== unansweredThreshold) return
    const message = [
      `${address} accepts connections but does not answer the handshake: another pair or program`,
      'may be listening there, or only one of the members has a secret',
    ].join(' ')
    this.report({ code: 'ERR_HOTPAIR_PEER_PROTOCOL', message, address })
  }

  /** Call when a link is up, so that later refusals are reported again. */
  reset(): void {
    this.#reported.clear()
  }
}
