/** Tells the peer which long queries run here, so that it can suspect and claim them (docs/PROTOCOL.md#long-queries). */

import type {
  CallbackOwner,
  ClaimListener,
  ClaimMessage,
  Following,
  LongGuard,
  NamedCall,
} from '../api/program.js'
import type { LoopPort } from '../ports/server.js'
import { digestOf } from '../wire/call-mark.js'
import { type LongMessage, maxListed } from '../wire/long-queries.js'
import type { Suspects } from './replica/suspects.js'

interface Parts {
  loop(): LoopPort
  suspects(): Pick<Suspects, 'peerQueries' | 'isRefused'>
  /** Undefined without a link to a peer that knows these messages. */
  peer(): LongGuard['peer']
  send(message: LongMessage): void
}

export class LongQueryGuard implements LongGuard {
  peer: LongGuard['peer']
  #listener: ClaimListener | undefined
  readonly #parts: Parts
  readonly #digests = new Map<NamedCall, number>()
  readonly #forgotten = new Set<NamedCall>()
  readonly #duringException = new Set<NamedCall>()
  #isHeapHigh = false
  #isPeerAnswering = true

  constructor(parts: Parts) {
    this.#parts = parts
  }

  begin(call: NamedCall): 'postponed' | 'refused' | undefined {
    const verdict = this.#parts.suspects().peerQueries.judge(call)
    if (verdict || this.#digests.has(call)) return verdict
    this.#digests.set(call, digestOf(call))
    this.#send()
    return undefined
  }

  follow(owner: CallbackOwner): Following | undefined {
    return this.#parts.loop().followCallbacks?.({
      enter: () => owner.enter(),
      leave: () => owner.leave(),
      onUncaught: () => this.#onUncaught(),
    })
  }

  hasPeerRun(call: NamedCall): boolean {
    return this.#parts.suspects().peerQueries.hasRun(call)
  }

  suspicionOf(call: NamedCall): 'stalled' | 'blamed' | undefined {
    if (this.#parts.suspects().isRefused(call)) return 'blamed'
    return this.#parts.loop().isPeerStalled?.() ? 'stalled' : undefined
  }

  onForgotten(call: NamedCall): void {
    if (!this.#digests.has(call)) return
    this.#forgotten.add(call)
    this.#send()
  }

  hasSeenException(call: NamedCall): boolean {
    return this.#duringException.has(call)
  }

  /** The process may end now, or as soon as the application's listener has shut it down. */
  #onUncaught(): void {
    if (this.#duringException.size === this.#digests.size) return
    for (const call of this.#digests.keys()) this.#duringException.add(call)
    this.#send()
  }

  afterSlice(): void {
    const isHigh = this.#digests.size > 0 && (this.#parts.loop().isHeapHigh?.() ?? false)
    if (isHigh === this.#isHeapHigh) return
    this.#isHeapHigh = isHigh
    this.#send()
  }

  end(call: NamedCall): void {
    if (!this.#digests.delete(call)) return
    this.#forgotten.delete(call)
    this.#duringException.delete(call)
    this.#isHeapHigh &&= this.#digests.size > 0
    this.#send()
  }

  listen(listener: ClaimListener): void {
    this.#listener = listener
  }

  send(message: ClaimMessage): void {
    this.#parts.send(message)
  }

  onClaim(message: ClaimMessage): void {
    if (this.#listener) this.#listener.onMessage(message)
    else if (message.action === 'claim' || message.action === 'claim-any')
      this.send({ ...message, action: 'refuse' })
  }

  /** The link outlasts a peer that is paused or cut off. */
  setPeerAnswering(isAnswering: boolean): void {
    if (isAnswering === this.#isPeerAnswering) return
    this.#isPeerAnswering = isAnswering
    this.#parts.suspects().peerQueries.isSilent = !isAnswering
    if (isAnswering) this.peer = this.#parts.peer()
    else this.onPeerLost()
  }

  onPeerLost(): void {
    this.peer = undefined
    this.#listener?.onPeerLost()
  }

  onLinkUp(): void {
    if (this.#isPeerAnswering) this.peer = this.#parts.peer()
    this.#parts.suspects().peerQueries.onLinkUp()
    if (this.#digests.size > 0) this.#send()
  }

  #send(): void {
    const digestsOf = (isForgotten: boolean) =>
      [...this.#digests]
        .flatMap(([call, digest]) => (this.#forgotten.has(call) === isForgotten ? digest : []))
        .slice(-maxListed)
    const isAtRisk = this.#isHeapHigh || this.#duringException.size > 0
    const lists = { digests: digestsOf(false), forgotten: digestsOf(true) }
    this.#parts.send({ type: 'long-queries', isAtRisk, ...lists })
  }
}
