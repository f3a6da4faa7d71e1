/**
 * Keeps a member's last vote, its witness, the folder epochs and the shared history in its storage folder
 * (docs/PROTOCOL.md#two-copies). Inside the envelope of `wire/record-file.ts`:
 *
 *     u48 vote │ the witness's identity in UTF-8 │ u8 zero │ 3 × u48 folder epochs │ 16 bytes history
 *
 * Little-endian. The identity, the epochs and the history may each be absent.
 * Failed writes are retried until one succeeds. If a join cannot wait for that, the log stands in.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import {
  type Epoch,
  epochOf,
  type HistoryId,
  type MemberId,
  millis,
  peerOf,
} from '../util/branded.js'
import {
  areSameFolders,
  type FolderEpochs,
  folderParties,
  type LoggedFolders,
  lostFolderEpochs,
  readFolderEpochs,
} from '../util/folder-epochs.js'
import { historyFromBytes, historyToBytes } from '../wire/fields.js'
import { maxU48 } from '../wire/packet.js'
import { decodeRecordFile, encodeRecordFile } from '../wire/record-file.js'
import { AtomicFile, type Files } from './atomic-file.js'
import { fileStem } from './file-name.js'

interface VoteStoreOptions {
  readonly files: Files
  readonly clock: ClockPort
  /** Must exist. */
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** The file is emptied if a write fails, because outdated folder epochs would let a former folder count. */
  readonly hasOneCopy: boolean
}

interface Listeners {
  readonly onVote?: (vote: Epoch) => void
  readonly onFolders?: (folders: FolderEpochs) => void
}

const voteBytes = 6
const foldersBytes = 6 * folderParties.length
const historyBytes = 16
const retryMs = millis(1_000)

export class VoteStore {
  /** What the former process has left, or 0. */
  inherited: Epoch = epochOf(0)
  /** Set if the file could not be used. The clock then stands in for it, since it gives the epochs. */
  damage: PairError | undefined
  /** The one whose tail may continue the log. The disk may not have it yet. */
  witness: string | undefined
  /** The disk may not have them yet. */
  folders: FolderEpochs | undefined
  /** The disk may not have it yet. */
  history: HistoryId | undefined
  /** A volume may have been mounted since the file was read. The end of a recovery resets this. */
  mayBeReplaced = false
  /** Why the last write has failed. */
  failure: string | undefined
  /** What the file may lack although the pair relies on it. Each write of the log must have it. */
  unsaved: LoggedFolders | undefined
  readonly #options: VoteStoreOptions
  readonly #file: AtomicFile
  #vote: Epoch = epochOf(0)
  /** Set while the disk lacks something. A change replaces the object. */
  #wanted: Listeners | undefined
  #isWriting = false
  #isOnDisk = false
  /** The peer's earliest folder epoch that the file may have, or 0 if it has none. */
  #peerEpoch = 0

  private constructor(options: VoteStoreOptions) {
    const { files, folder, pair, member } = options
    this.#options = options
    this.#file = new AtomicFile(files, folder, `${fileStem(pair, member)}.vote`)
  }

  /** Never rejects. */
  static async open(options: VoteStoreOptions): Promise<VoteStore> {
    const store = new VoteStore(options)
    await store.#load()
    // With one copy, a missing file only makes the member cautious.
    store.mayBeReplaced = store.witness === undefined && !options.hasOneCopy
    return store
  }

  /** Adds what the file has now. Never rejects. */
  reload(): Promise<void> {
    this.damage = undefined
    return this.#load()
  }

  async #load(): Promise<void> {
    const { pair, clock } = this.#options
    const bytes = await this.#read().catch(() => {
      this.#isOnDisk = true
      this.#peerEpoch = 1
      return new Uint8Array(0)
    })
    if (this.#wanted === undefined) this.witness = undefined
    if (bytes === undefined) return
    const content = decodeRecordFile('vote', pair, bytes)
    if (typeof content !== 'string' && content.length >= voteBytes) {
      const fields = Buffer.from(content)
      this.#isOnDisk = true
      this.inherited = epochOf(Math.max(this.#vote, fields.readUIntLE(0, voteBytes)))
      this.#vote = this.inherited
      const zeroAt = fields.indexOf(0, voteBytes)
      const end = zeroAt < 0 ? fields.length : zeroAt
      this.witness = fields.toString('utf8', voteBytes, end) || undefined
      const rest = fields.subarray(end + 1)
      const hasFolders = rest.length >= foldersBytes
      if (hasFolders) this.folders = readFolderEpochs((index) => rest.readUIntLE(6 * index, 6))
      this.#peerEpoch = this.#peerEpochOf(this.folders)
      const history = rest.subarray(hasFolders ? foldersBytes : 0)
      this.history = history.length === historyBytes ? historyFromBytes(history) : undefined
      return
    }
    const text = `${this.#file.path} is damaged or cannot be read; this member writes it again. Check the disk`
    this.damage = new PairError('ERR_HOTPAIR_FOLDER', text)
    this.inherited = epochOf(Math.max(this.#vote, Math.floor(clock.wall())))
    // The peer still has them, so the member need not join as a new one.
    this.folders ??= lostFolderEpochs
    this.store(this.inherited, () => {})
  }

  async #read(): Promise<Uint8Array | undefined> {
    return (await this.#file.peek()) && (await this.#file.load())
  }

  /** See `VotePort`. */
  store(vote: Epoch, onStored: (vote: Epoch) => void): void {
    this.#vote = vote
    this.#wanted = { ...this.#wanted, onVote: onStored }
    this.#write()
  }

  storeWitness(identity: string): void {
    this.witness = identity
    this.#wanted = { ...this.#wanted }
    this.#write()
  }

  /** See `VotePort`. */
  storeFolders(folders: FolderEpochs, onStored: (folders: FolderEpochs) => void): void {
    this.folders = folders
    this.#wanted = { ...this.#wanted, onFolders: onStored }
    this.#write()
  }

  /** Whether the file could mislead a restart. Without its peer's value, a member with one copy goes by its log. */
  get isOutdated(): boolean {
    if (!this.#options.hasOneCopy) return this.#wanted?.onFolders !== undefined
    return this.#peerEpoch > 0 && this.#peerEpoch < this.#peerEpochOf(this.folders)
  }

  /** Call when the pair stops waiting for the folder epochs. */
  bypass(): void {
    const { folders, history } = this
    if (folders && this.#wanted) this.#addUnsaved({ folders, history })
  }

  /** Call with what the last write of the recovered log has. Returns whether that has changed the values. */
  adopt(logged: LoggedFolders): boolean {
    const { folders } = this
    if (folders === undefined || this.#peerEpochOf(logged.folders) <= this.#peerEpochOf(folders))
      return false
    this.#addUnsaved(logged)
    // A damaged file may have had later values.
    if (areSameFolders(folders, lostFolderEpochs)) return false
    this.inherited = this.#vote
    this.folders = logged.folders
    this.storeHistory(logged.history ?? this.history)
    return true
  }

  #addUnsaved(next: LoggedFolders): void {
    if (this.#peerEpochOf(next.folders) > this.#peerEpochOf(this.unsaved?.folders))
      this.unsaved = next
  }

  #peerEpochOf(folders: FolderEpochs | undefined): number {
    return folders?.[peerOf(this.#options.member)] ?? 0
  }

  storeHistory(history: HistoryId | undefined): void {
    this.history = history
    this.#wanted = { ...this.#wanted }
    this.#write()
  }

  close(): void {
    this.#wanted = undefined
    this.#file.abandon()
  }

  #write(): void {
    const { pair, clock, hasOneCopy } = this.#options
    const wanted = this.#wanted
    if (wanted === undefined || this.#isWriting) return
    const [vote, folders] = [this.#vote, this.folders]
    const content = encodeContent(vote, this)
    const next = () => {
      this.#isWriting = false
      this.#write()
    }
    const onSaved = () => {
      if (this.#wanted === wanted) {
        this.#wanted = undefined
        this.unsaved = undefined
      }
      this.failure = undefined
      this.#isOnDisk = true
      this.#peerEpoch = this.#peerEpochOf(folders)
      wanted.onVote?.(vote)
      if (folders) wanted.onFolders?.(folders)
      next()
    }
    const onFailed = async (error: unknown) => {
      if (this.#wanted === undefined) return
      this.failure = `cannot write ${this.#file.path}: ${reasonOf(error)}`
      if (hasOneCopy && (this.#isOnDisk || this.isOutdated)) await this.#empty().catch(() => {})
      clock.setTimer(retryMs, next, 'periodic')
    }
    this.#isWriting = true
    // A write that fails may still have replaced the file.
    this.#peerEpoch ||= this.#peerEpochOf(folders)
    this.#file
      .save(encodeRecordFile('vote', pair, content))
      .then(() => clock.defer(onSaved), onFailed)
  }

  async #empty(): Promise<void> {
    await this.#file.truncate()
    this.#peerEpoch = 0
  }
}

function encodeContent(vote: Epoch, { witness, folders, history }: VoteStore): Buffer {
  const [head, epochs] = [Buffer.alloc(voteBytes), Buffer.alloc(folders ? foldersBytes : 0)]
  head.writeUIntLE(vote, 0, voteBytes)
  for (const [index, party] of folderParties.entries())
    if (folders) epochs.writeUIntLE(Math.min(folders[party], maxU48), 6 * index, 6)
  const end = history ? [historyToBytes(history)] : []
  return Buffer.concat([head, Buffer.from(`${witness ?? ''}\0`), epochs, ...end])
}
