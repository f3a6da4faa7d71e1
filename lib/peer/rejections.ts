/**
 * Refusals, told once: a peer that does not fit dials again and again, and the user needs one
 * sentence.
 *
 * A refusal is told when it was not told since the last link. Strangers could make up new
 * ones for ever, so only so many are remembered; beyond that they are counted and not told.
 */

import type { PeerRefusal } from '../ports/peer.js'
import type { HandshakeOutcome } from './handshake.js'

// A pair has one peer; more than a handful of different refusals between two links is noise or an
// attack.
const rememberedCount = 16

// The listener of another pair says nothing. Once or twice may be a member that dies just then.
const unansweredCount = 3

/** What has been told since the last link. */
export class Refusals {
  readonly #tell: (refusal: PeerRefusal) => void
  readonly #told = new Set<string>()
  #unanswered = 0

  constructor(tell: (refusal: PeerRefusal) => void) {
    this.#tell = tell
  }

  report(refusal: PeerRefusal): void {
    const key = `${refusal.code} ${refusal.address} ${refusal.message}`
    if (this.#told.has(key) || this.#told.size >= rememberedCount) return
    this.#told.add(key)
    this.#tell(refusal)
  }

  /** How the greeting of somebody who was dialled has ended: silence is a refusal, too. */
  answered(outcome: HandshakeOutcome, address: string): void {
    if (outcome.kind !== 'broken') this.#unanswered = 0
    else if (outcome.how === 'closed' || outcome.how === 'garbage') this.#unanswered++
    if (this.#unanswered !== unansweredCount) return
    const message = [
      `${address} takes connections and does not answer them: another pair or program may listen`,
      'there, or only one of the members has a secret',
    ].join(' ')
    this.report({ code: 'ERR_HOTPAIR_PEER_PROTOCOL', message, address })
  }

  /** A link is up: whatever is refused from here on is news. */
  forget(): void {
    this.#told.clear()
  }
}
