/** Finds out whether the pair's calls go to the archive that this member's URL should lead to. */

import type { ArchiveCheck, ArchiveFindings, ArchiverPort } from '../ports/archive.js'
import type { ClockPort } from '../ports/clock.js'
import type { Replica } from '../server/replica/replica.js'
import type { PeerArchive } from './peer-archive.js'

/** While a standby gets frames, or something is wrong. */
const checkEveryMs = 30_000

export interface WatchParts {
  readonly clock: ClockPort
  readonly replica: Replica<unknown>
  readonly peerArchive: PeerArchive
}

export interface ArchiveDoubt {
  readonly text: string
  /** It concerns only the time after a failover. */
  readonly isLatent: boolean
}

export class ArchiveWatch {
  findings: ArchiveFindings | undefined
  readonly #url: string
  readonly #parts: WatchParts
  readonly #archiver: ArchiverPort
  #frames = 0
  #asked: { readonly at: number; readonly peerId: string; readonly held: ArchiveCheck['expected'] }

  constructor(url: string, parts: WatchParts, archiver: ArchiverPort) {
    this.#url = url
    this.#parts = parts
    this.#archiver = archiver
    this.#asked = { at: parts.clock.now(), peerId: '', held: undefined }
  }

  /** Call repeatedly. A primary needs no regular check, because its uploads show the same problems. */
  update(isFollowing: boolean): void {
    const { clock, replica, peerArchive } = this.#parts
    const asked = this.#asked
    const peerId = peerArchive.id || asked.peerId
    // Only a frame that has just arrived counts, so that an idle pair sends no request.
    const hasFrames = isFollowing && replica.frames !== this.#frames
    this.#frames = replica.frames
    peerArchive.tell(this.findings?.id ?? '')
    if (peerId === asked.peerId && clock.now() - asked.at < checkEveryMs) return
    if (peerId === asked.peerId && !hasFrames && !this.doubtOf(isFollowing)) return
    const held = { history: replica.history, frames: replica.frames }
    const isExpected = isFollowing && asked.held?.history === held.history
    this.#asked = { at: clock.now(), peerId, held }
    this.#archiver.check({ peerId, expected: isExpected ? asked.held : undefined })
  }

  doubtOf(isFollowing: boolean): ArchiveDoubt | undefined {
    const [url, { peerArchive }] = [this.#url, this.#parts]
    const { isReplaced, id, peerId, lacksFrames } = this.findings ?? {}
    const isLatent = !isFollowing
    if (isReplaced) {
      const text = `the archive that this member has used at ${url} is gone; mount its volume, or to accept a new archive, delete archive.note in storage.folder`
      return { text, isLatent: false }
    }
    const remedy = 'give both members the same storage.archive'
    if (peerArchive.isMissing) {
      const text = `the peer has no archive, so no calls are archived while it is primary; ${remedy}`
      return { text, isLatent }
    }
    const isOther = peerId !== '' && peerId === peerArchive.id && peerId !== id
    if (!isOther && !(lacksFrames && isFollowing)) return undefined
    const found = isOther ? 'the peer does not write to' : "the primary's recent calls are not in"
    const text = `${found} the archive that this member finds at ${url}; ${remedy}, and check that its volume is mounted`
    return { text, isLatent }
  }
}
