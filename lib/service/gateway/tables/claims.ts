/** Asks the peer to answer a long query that has run there, and takes its requests (docs/PROTOCOL.md#long-queries). */

import { Buffer } from 'node:buffer'
import type { ClaimListener, ClaimMessage } from '../../../api/program.js'
import { chunkBytes } from '../../../wire/limits.js'
import type { Waiter } from '../effects/answer-waits.js'
import type { ServiceMember } from '../submissions.js'

export interface Recipient extends Pick<Waiter, 'isCongested' | 'onTicketAnswer'> {
  /** Only the peer has it. The caller now waits elsewhere, so the peer must not run the query. */
  onMoved?(): void
}

export interface Wanted {
  readonly ticket: string
  /** `keyOf` the call, if the ticket is new and the earlier run had another. Otherwise empty. */
  readonly key: string
  /** With a key: the caller has said that it repeats the call. */
  readonly isRepeated: boolean
}

export interface Claim extends Wanted {
  readonly owner: object
  /** `refuse` also stands for a lost peer. Not called after a release. */
  onEnd(answer: { readonly name: string; readonly reply: string } | 'refuse' | 'moved'): void
}

interface Parts {
  readonly member: Pick<ServiceMember, 'server'>
  /** Returns false to refuse. */
  onClaim(wanted: Wanted, recipient: Recipient): boolean
  onRelease(recipient: Recipient): void
}

/** More than the peer can have running, waiting and remembered. */
const maxClaims = 2_048
const noBytes = new Uint8Array(0)

export class Claims implements ClaimListener {
  readonly #parts: Parts
  /** By the number that the claiming member gives them. */
  readonly #own = new Map<number, Claim & { readonly chunks: Uint8Array[] }>()
  readonly #ofPeer = new Map<number, Recipient>()
  #lastId = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Until then, the member refuses all claims. Its server does not exist yet when this is constructed. */
  listen(): void {
    this.#parts.member.server.longQueries?.listen(this)
  }

  get isEmpty(): boolean {
    return this.#own.size === 0
  }

  /** Returns false if the peer cannot be asked. */
  add(claim: Claim): boolean {
    if (!this.#parts.member.server.longQueries?.peer || this.#own.size >= maxClaims) return false
    this.listen()
    const { ticket, key, isRepeated } = claim
    this.#own.set(++this.#lastId, { ...claim, chunks: [] })
    this.#send(this.#lastId, isRepeated ? 'claim-any' : 'claim', ticket, Buffer.from(key))
    return true
  }

  /** Returns the tickets. */
  release(owner: object, ticket?: string): readonly string[] {
    return [...this.#own].flatMap(([id, claim]) => {
      if (claim.owner !== owner || (ticket ?? claim.ticket) !== claim.ticket) return []
      this.#own.delete(id)
      this.#send(id, 'release')
      return claim.ticket
    })
  }

  onMessage({ id, action, text, bytes }: ClaimMessage): void {
    if (action === 'claim' || action === 'claim-any') {
      const key = Buffer.from(bytes).toString()
      return this.#accept(id, { ticket: text, key, isRepeated: action === 'claim-any' })
    }
    if (action === 'release') return this.#endPeers(id)
    const claim = this.#own.get(id)
    claim?.chunks.push(new Uint8Array(bytes))
    if (claim === undefined || action === 'part') return
    this.#own.delete(id)
    if (action === 'refuse' || action === 'moved') claim.onEnd(action)
    else claim.onEnd({ name: text, reply: Buffer.concat(claim.chunks).toString() })
  }

  #accept(id: number, wanted: Wanted): void {
    const recipient: Recipient = {
      isCongested: false,
      onMoved: () => this.#ofPeer.delete(id) && this.#send(id, 'moved'),
      onTicketAnswer: (_ticket, reply, call) => {
        if (this.#ofPeer.get(id) !== recipient) return
        this.#ofPeer.delete(id)
        if (call === undefined) return this.#send(id, 'refuse')
        let rest = Buffer.from(reply)
        for (; rest.length > chunkBytes; rest = rest.subarray(chunkBytes))
          this.#send(id, 'part', '', rest.subarray(0, chunkBytes))
        this.#send(id, 'answer', call.name, rest)
      },
    }
    this.#ofPeer.set(id, recipient)
    if (!this.#parts.onClaim(wanted, recipient)) recipient.onTicketAnswer('', '', undefined)
  }

  #endPeers(id: number): void {
    const recipient = this.#ofPeer.get(id)
    if (recipient && this.#ofPeer.delete(id)) this.#parts.onRelease(recipient)
  }

  /** A peer that only hangs reads these messages once it resumes. */
  onPeerLost(): void {
    for (const id of [...this.#ofPeer.keys()]) {
      this.#send(id, 'refuse')
      this.#endPeers(id)
    }
    for (const [id, claim] of [...this.#own]) {
      this.#own.delete(id)
      this.#send(id, 'release')
      claim.onEnd('refuse')
    }
  }

  #send(id: number, action: ClaimMessage['action'], text = '', bytes: Uint8Array = noBytes): void {
    this.#parts.member.server.longQueries?.send({ type: 'long-claim', id, action, text, bytes })
  }
}
