/**
 * Converts between a replica and the entries of a storage log: `captureSnapshot` for a snapshot, and
 * `LogPlayer` for the way back. Recovery, compaction by replay and a follower that fetches the
 * missing log all use the player.
 */

import { PairError, reasonOf } from '../api/errors.js'
import { otherFingerprint } from '../api/fingerprint.js'
import type { IncomingPages } from '../api/program.js'
import { partBytes } from '../files/log-file.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import type { Replica } from '../server/replica/replica.js'
import { sealSnapshot } from '../server/replica/state-store.js'
import { toLocalTimerFrame } from '../server/versions/mixed-version.js'
import { epochOf, instant } from '../util/branded.js'
import type { JournalBegin } from '../wire/journal.js'
import {
  codeKey,
  hasTables,
  leastHandlerRulesOf,
  quote,
  type Settings,
  versionKeys,
} from '../wire/settings.js'
import type { InputEntry, SentMark, StorageEntry } from '../wire/storage-entries.js'
import { type ResultDifference, ResultVerifier } from './logged-results.js'
import type { StateSnapshot } from './snapshot-file.js'

const zeros = new Uint8Array(partBytes)

/** The checksums of the file stand in for the digest of a shared state's pages. */
const storedPages = { arrived: 0n, install: () => {} }

/**
 * Copies the replica, which blocks the event loop. `region` is the memory of a shared state, and
 * `snapshot` may be given if one exists already. Throws `ERR_HOTPAIR_STATE`.
 */
export function captureSnapshot<State>(
  replica: Replica<State>,
  region: ArrayBuffer | undefined,
  snapshot?: Uint8Array,
): StateSnapshot {
  return replica.runBlocking(() => ({
    history: replica.history,
    frameNo: replica.frameNo,
    snapshot: snapshot ?? replica.snapshot(replica.epoch, (each) => replica.ledger.pending(each)),
    before: region === undefined ? [] : [...pagesOf(region)],
    pages: replica.capturePages(),
    after: [],
  }))
}

function* pagesOf(region: ArrayBuffer): Generator<StorageEntry> {
  for (let offset = 0; offset < region.byteLength; offset += partBytes) {
    const bytes = new Uint8Array(region, offset, Math.min(partBytes, region.byteLength - offset))
    if (Buffer.compare(bytes, zeros.subarray(0, bytes.length)) === 0) continue
    yield { type: 'pages', offset, bytes: bytes.slice() }
  }
}

interface PlayerOptions {
  /** The settings of this member, which those of each file are compared with. */
  readonly settings: Settings
  readonly region: ArrayBuffer | undefined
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
  /** The settings with which the current file was written. */
  #written: Settings
  /** The fingerprint of the service that wrote the current file. Release 0.2.0 wrote none. */
  #writtenCode: string | undefined
  /** The same, if that is not this member's. */
  #otherCode: string | undefined
  /** The last frame that other code has written. */
  #lastForeignFrame = 0
  #leastHandlerRules = 1
  #incoming: { readonly begin: JournalBegin; readonly bytes: Uint8Array; at: number } | undefined
  #pages: IncomingPages<State> | undefined

  constructor(replica: Replica<State>, options: PlayerOptions) {
    this.#replica = replica
    this.#options = options
    this.#written = options.settings
    this.#writtenCode = replica.tables ? undefined : options.settings[codeKey]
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
        return this.#beginFile(entry.settings)
      case 'pages':
        return new Uint8Array(this.#options.region ?? new ArrayBuffer(0)).set(
          entry.bytes,
          entry.offset,
        )
      case 'rows':
        return this.#addPage(entry.bytes)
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

  #beginFile(settings: Settings): void {
    const own = this.#options.settings
    // Whichever code has written the frames of tables, they apply in the same way.
    const isNeutral = hasTables(own) && hasTables(settings)
    this.#written = isNeutral ? own : settings
    if (isNeutral) return
    this.#leastHandlerRules = leastHandlerRulesOf(settings)
    this.#writtenCode = settings[codeKey]
    this.#otherCode = otherFingerprint(own, settings)
    const { state = 'plain' } = settings
    if (state === (own['state'] ?? 'plain') || (hasTables(own) && state === 'plain')) return
    const kind = state.startsWith('tables')
      ? 'tables that this code cannot read'
      : 'another layout of the shared state'
    throw versionError(`has ${kind}; start the version that wrote it`)
  }

  /** The current file is that of a service with `init`, and this one has tables. */
  get #movesToTables(): boolean {
    return hasTables(this.#options.settings) && !hasTables(this.#written)
  }

  /** The application's version that wrote the current file, if its state needs a migration. */
  get #otherVersion(): string | undefined {
    const { appVersion = '' } = this.#written
    const isSame = appVersion === (this.#options.settings['appVersion'] ?? '')
    return isSame && !this.#movesToTables ? undefined : appVersion
  }

  #addPage(page: Uint8Array): void {
    this.#pages ??= this.#replica.tables?.receive()
    try {
      this.#pages?.push(page)
    } catch (cause) {
      throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', reasonOf(cause), { cause })
    }
  }

  #verify(bytes: Uint8Array): void {
    for (const difference of this.results.verify(bytes)) {
      this.difference ??= difference
      this.isAltered = true
      this.#options.onDifference?.(difference)
    }
  }

  /** Another version of Node.js may compute other results, but that is no reason to refuse. */
  #noteVersions(): void {
    const { settings } = this.#options
    this.isAltered ||= this.#otherCode !== undefined || this.#movesToTables
    this.isAltered ||= versionKeys.some((key) => this.#written[key] !== settings[key])
  }

  #addPart(bytes: Uint8Array): void {
    const incoming = this.#incoming
    if (incoming === undefined) return
    incoming.bytes.set(bytes, incoming.at)
    incoming.at += bytes.length
    if (incoming.at < incoming.bytes.length) return
    this.#incoming = undefined
    const replica = this.#replica
    const isShared = this.#options.region !== undefined
    const snapshot = isShared ? sealSnapshot(incoming.bytes, storedPages.arrived) : incoming.bytes
    const from = { version: this.#otherVersion, code: this.#otherCode }
    replica.restore(snapshot, incoming.begin, instant(0), this.#pages ?? storedPages, from)
    this.close()
    this.results.clear()
    replica.clock.replayed(0)
    this.frameEpoch = replica.frameEpoch
    this.#noteVersions()
  }

  #process(entry: InputEntry, isSkipped: boolean): void {
    const replica = this.#replica
    if (this.#written !== this.#options.settings) this.#checkVersion()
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
    replica.leastHandlerRules = this.#leastHandlerRules
    if (isSkipped) replica.skip(frame)
    else replica.apply(frame)
    replica.leastHandlerRules = 1
    if (replica.ledger.isBatchLarge) replica.ledger.store()
    if (this.#writtenCode === undefined) return
    this.results.add({ position: entry.position, results: replica.results.logged })
    if (this.#otherCode !== undefined) this.#lastForeignFrame = entry.position
  }

  /** Runs for the first frame of each file. */
  #checkVersion(): void {
    const other = this.#otherVersion
    if (other !== undefined && this.#options.onDifference === undefined) {
      const remedy =
        'start that version once and close it cleanly, which leaves a snapshot to migrate'
      throw versionError(`has frames that appVersion ${quote(other)} processed; ${remedy}`)
    }
    this.#noteVersions()
    this.#written = this.#options.settings
  }

  /** Each round frees room in the outbox for outputs that a later round can mark. */
  #markSent(marks: readonly SentMark[]): void {
    const { ledger } = this.#replica
    for (let hasAdvanced = true; hasAdvanced; ) {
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

function versionError(problem: string): PairError {
  return new PairError('ERR_HOTPAIR_STORAGE_VERSION', `the stored state ${problem}`)
}
