/** Tells the peer which archive this member uses, and knows which one the peer uses. */

import type { PeerLink } from '../ports/peer.js'
import type { PeerConnection } from '../server/context.js'
import { supports } from '../wire/capabilities.js'
import { isObserver } from '../wire/settings.js'
import type { ArchiveMessage } from '../wire/storage-messages.js'

export class PeerArchive {
  readonly #peer: PeerConnection
  readonly #hasArchive: boolean
  #told: { readonly link: PeerLink; readonly id: string } | undefined
  #heard: (ArchiveMessage & { readonly link: PeerLink | undefined }) | undefined

  constructor(peer: PeerConnection, hasArchive: boolean) {
    this.#peer = peer
    this.#hasArchive = hasArchive
  }

  /** Sends `id` unless the peer has it. */
  tell(id: string): void {
    const { link } = this.#peer
    if (!link || !supports(link.hello, 'archiveIds')) return
    if (this.#told?.link === link && this.#told.id === id) return
    this.#told = { link, id }
    this.#peer.send({ type: 'archive', hasArchive: this.#hasArchive, id })
  }

  /** A member without an archive only replies, so a pair without one sends nothing. */
  onMessage(message: ArchiveMessage): void {
    this.#heard = { ...message, link: this.#peer.link }
    if (!this.#hasArchive) this.tell('')
  }

  /** Empty while it is unknown. */
  get id(): string {
    return this.#message?.id ?? ''
  }

  /** The peer is linked, may become primary, and is known to have no archive. */
  get isMissing(): boolean {
    const hello = this.#peer.link?.hello
    if (hello === undefined || isObserver(hello)) return false
    const mayHaveOne = supports(hello, 'archive') && hello.settings['storage'] !== undefined
    return !mayHaveOne || this.#message?.hasArchive === false
  }

  get #message(): ArchiveMessage | undefined {
    return this.#heard?.link === this.#peer.link ? this.#heard : undefined
  }
}
