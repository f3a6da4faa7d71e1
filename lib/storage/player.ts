/**
 * Converts between a replica and the entries of a storage log: `captureSnapshot` for a snapshot, and
 * `LogPlayer` for the way back. Recovery, compaction by replay and a follower that fetches the
 * missing log all use the player.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { PageEntry, PageLoader } from '../server/machine/state-machine.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import type { Replica } from '../server/replica/replica.js'
import { toLocalTimerFrame } from '../server/versions/mixed-version.js'
import { StoredVersion } from '../server/versions/stored-version.js'
import { epochOf, instant } from '../util/branded.js'
import type { JournalBegin } from '../wire/journal.js'
import { decodeLimits } from '../wire/logged-limits.js'
import { quote, type Settings } from '../wire/settings.js'
import type { InputEntry, SentMark, StorageEntry } from '../wire/storage-entries.js'
import { type ResultDifference, ResultVerifier } from './logged-results.js'
import type { StateSnapshot } from './snapshot-file.js'

/**
 * Copies the replica, which blocks the event loop. `snapshot` may be given if one exists already.
 * Throws `ERR_HOTPAIR_STATE`.
 */
export function captureSnapshot<State>(
  replica: Replica<State>,
  snapshot?: Uint8Array,
): StateSnapshot {
  return replica.runBlocking(() => ({
    history: replica.history,
    frameNo: replica.frameNo,
    snapshot: snapshot ?? replica.snapshot(replica.epoch, (each) => replica.ledger.pending(each)),
    ...(replica.current ? replica.machine.capturePages(replica.current.state) : { before: [] }),
    after: [],
  }))
}

interface PlayerOptions {
  /** The settings of this member, which those of each file are compared with. */
  readonly settings: Settings
  /** Called before each frame is processed. */
  readonly onFrame?: (frame: LoggedFrame) => void
  /**
   * Called for each frame whose results are not those in the log. With it, frames that another
   * `appVersion` has processed are replayed too.
   */
  readonly onDifference?: (difference: ResultDifference) => void
}

export class LogPlayer<State> {
  /** The state may differ from that of a member which has processed the same frames. */
  isAltered = false
  /** Describes the first output that differs from the one that was delivered under its number. */
  mismatch: string | undefined
  /** The first frame whose replies or events are not those in the log. */
  difference: ResultDifference | undefined
  readonly results: ResultVerifier = new ResultVerifier()
  /** The epoch of the last frame. */
  frameEpoch = 0
  readonly #replica: Replica<State>
  readonly #options: PlayerOptions
  readonly #version: StoredVersion
  /** The last frame that other code has written. */
  #lastForeignFrame = 0
  #incoming: { readonly begin: JournalBegin; readonly bytes: Uint8Array; at: number } | undefined
  #pages: PageLoader<State> | undefined

  constructor(replica: Replica<State>, options: PlayerOptions) {
    this.#replica = replica
    this.#options = options
    this.#version = new StoredVersion(options.settings, replica.machine.traits.logsResults)
  }

  /** How many of the last frames other code may have answered, although the log lacks their digests. */
  get unverifiableFrames(): number {
    return this.results.unverified.filter(
      ({ position, results }) => position <= this.#lastForeignFrame && results.length > 0,
    ).length
  }

  /** Whether other code has written any of the replayed frames. */
  get hasForeignFrames(): boolean {
    return this.#lastForeignFrame > 0
  }

  /** Whether `entry` is a frame that the replica has yet to process. */
  isNew(entry: StorageEntry): entry is InputEntry {
    return entry.type === 'input' && entry.position > this.#replica.frames
  }

  /**
   * Ignores frames and epochs that the replica has already. Throws `ERR_HOTPAIR_STORAGE_VERSION`,
   * what `Replica.restore` throws, or `ERR_HOTPAIR_STORAGE_DAMAGED` if frames are missing.
   */
  apply(entry: StorageEntry, isSkipped = false): void {
    switch (entry.type) {
      case 'input':
        return this.isNew(entry) ? this.#process(entry, isSkipped) : undefined
      case 'epoch':
        return entry.epoch > this.#replica.epoch
          ? this.#replica.beginEpoch(epochOf(entry.epoch))
          : undefined
      case 'sent':
        return entry.epoch >= this.#replica.epoch ? this.#markSent(entry.marks) : undefined
      case 'renumber':
        return this.#replica.renumber(entry)
      case 'head':
        return this.#version.beginFile(entry.settings)
      case 'pages':
      case 'rows':
        return this.#addPage(entry)
      case 'begin':
        this.#incoming = { begin: entry, bytes: new Uint8Array(entry.snapshotBytes), at: 0 }
        return
      case 'part':
        return this.#incoming ? this.#addPart(entry.bytes) : this.#verify(entry.bytes)
      default:
        return
    }
  }

  /** Frees the pages of an incomplete snapshot. */
  close(): void {
    this.#pages?.close()
    this.#pages = undefined
  }

  #addPage(page: PageEntry): void {
    this.#pages ??= this.#replica.machine.openLoader?.()
    try {
      this.#pages?.push(page)
    } catch (cause) {
      throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', reasonOf(cause), { cause })
    }
  }

  #verify(bytes: Uint8Array): void {
    const limits = decodeLimits(bytes)
    if (limits?.frames === this.#replica.frames && !this.#replica.hasLimits(limits))
      this.#replica.changeLimits(limits)
    for (const difference of this.results.verify(bytes)) {
      this.difference ??= difference
      this.isAltered = true
      this.#options.onDifference?.(difference)
    }
  }

  #addPart(bytes: Uint8Array): void {
    const incoming = this.#incoming
    if (incoming === undefined) return
    incoming.bytes.set(bytes, incoming.at)
    incoming.at += bytes.length
    if (incoming.at < incoming.bytes.length) return
    this.#incoming = undefined
    const replica = this.#replica
    this.#pages ??= replica.machine.openLoader?.()
    const { snapshot = incoming.bytes, pages } = this.#pages?.complete(incoming.bytes) ?? {}
    replica.restore(snapshot, incoming.begin, instant(0), pages, this.#version.program)
    this.close()
    this.results.clear()
    replica.clock.replayed(0)
    this.frameEpoch = replica.frameEpoch
    this.isAltered ||= this.#version.mayDiffer
  }

  #process(entry: InputEntry, isSkipped: boolean): void {
    const replica = this.#replica
    if (this.#version.acceptFrame(this.#options.onDifference !== undefined)) this.isAltered = true
    if (entry.position !== replica.frames + 1) {
      const text = `the frames from ${replica.frames + 1} to ${entry.position - 1} are missing`
      throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
    }
    const { stamp, kind, source, seq, data, outcome } = entry
    const logged: LoggedFrame = {
      frameNo: replica.frameNo + 1,
      stamp,
      kind,
      source,
      seq,
      data,
      outcome,
    }
    const frame = entry.isMixed ? toLocalTimerFrame(logged, replica.timers) : logged
    this.#options.onFrame?.(frame)
    this.isAltered ||= entry.isMixed || isSkipped
    this.frameEpoch = replica.epoch
    replica.clock.replayed(stamp)
    if (kind !== 'timer' && source !== '') replica.sources.record(source, seq, frame.frameNo, data)
    replica.leastHandlerRules = this.#version.leastHandlerRules
    if (isSkipped) replica.skip(frame)
    else replica.apply(frame)
    replica.leastHandlerRules = 1
    if (replica.ledger.isBatchLarge) replica.ledger.store()
    if (!this.#version.hasResults) return
    this.results.add({ position: entry.position, results: replica.results.logged })
    if (this.#version.otherCode !== undefined) this.#lastForeignFrame = entry.position
  }

  /** Each round frees room in the outbox for outputs that a later round can mark. */
  #markSent(marks: readonly SentMark[]): void {
    const { ledger } = this.#replica
    for (let hasAdvanced = true; hasAdvanced;) {
      hasAdvanced = false
      ledger.store()
      for (const { channel: index, number, digest } of marks) {
        const channel = ledger.channels.at(index)
        if (channel === undefined || number > channel.produced + channel.waiting) {
          this.#noteMismatch(channel?.name ?? `#${index}`, number)
        }
        if (channel === undefined || Math.min(number, channel.produced) <= channel.sent) continue
        ledger.markSent(channel, Math.min(number, channel.produced))
        hasAdvanced = true
        const isCompared = channel.sent === number && digest !== 0
        if (isCompared && channel.sentDigest !== digest) this.#noteMismatch(channel.name, number)
      }
    }
  }

  #noteMismatch(channel: string, number: number): void {
    this.isAltered = true
    this.mismatch ??= `output ${number} of channel ${quote(channel)} differs from the one that was delivered`
  }
}
