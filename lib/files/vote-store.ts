/**
 * Keeps a member's last vote and its witness in its storage folder (docs/PROTOCOL.md#two-copies). Inside the
 * envelope of `wire/record-file.ts`:
 *
 *     u48 vote, little-endian │ the witness's identity in UTF-8, or nothing
 *
 * Failed writes are retried until one succeeds.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import { type Epoch, epochOf, type MemberId, millis } from '../util/branded.js'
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
}

const voteBytes = 6
const retryMs = millis(1_000)

export class VoteStore {
  /** What the former process has left, or 0. */
  inherited: Epoch = epochOf(0)
  /** Set if the file could not be used. The clock then stands in for it, since it gives the epochs. */
  damage: PairError | undefined
  /** The one whose tail may continue the log. The disk may not have it yet. */
  witness: string | undefined
  /** Why the last write has failed. */
  failure: string | undefined
  readonly #options: VoteStoreOptions
  readonly #file: AtomicFile
  #vote: Epoch = epochOf(0)
  /** Set while the disk lacks something. A change replaces the object. */
  #wanted: { readonly onStored: ((vote: Epoch) => void) | undefined } | undefined
  #isWriting = false

  private constructor(options: VoteStoreOptions) {
    const { files, folder, pair, member } = options
    this.#options = options
    this.#file = new AtomicFile(files, folder, `${fileStem(pair, member)}.vote`)
  }

  /** Never rejects. */
  static async open(options: VoteStoreOptions): Promise<VoteStore> {
    const store = new VoteStore(options)
    await store.#load()
    return store
  }

  async #load(): Promise<void> {
    const { pair, clock } = this.#options
    const bytes = await this.#read().catch(() => new Uint8Array(0))
    if (bytes === undefined) return
    const content = decodeRecordFile('vote', pair, bytes)
    if (typeof content !== 'string' && content.length >= voteBytes) {
      const fields = Buffer.from(content)
      this.inherited = epochOf(fields.readUIntLE(0, voteBytes))
      this.#vote = this.inherited
      this.witness = fields.toString('utf8', voteBytes) || undefined
      return
    }
    const text = `${this.#file.path} is damaged or cannot be read; this member writes it again. Check the disk`
    this.damage = new PairError('ERR_HOTPAIR_FOLDER', text)
    this.inherited = epochOf(Math.floor(clock.wall()))
    this.store(this.inherited, () => {})
  }

  async #read(): Promise<Uint8Array | undefined> {
    return (await this.#file.peek()) && (await this.#file.load())
  }

  /** See `VotePort`. */
  store(vote: Epoch, onStored: (vote: Epoch) => void): void {
    this.#vote = vote
    this.#wanted = { onStored }
    this.#write()
  }

  storeWitness(identity: string): void {
    this.witness = identity
    this.#wanted = { onStored: this.#wanted?.onStored }
    this.#write()
  }

  close(): void {
    this.#wanted = undefined
    this.#file.abandon()
  }

  #write(): void {
    const { pair, clock } = this.#options
    const wanted = this.#wanted
    if (wanted === undefined || this.#isWriting) return
    const vote = this.#vote
    const content = Buffer.concat([Buffer.alloc(voteBytes), Buffer.from(this.witness ?? '')])
    const next = () => {
      this.#isWriting = false
      this.#write()
    }
    const onSaved = () => {
      if (this.#wanted === wanted) this.#wanted = undefined
      this.failure = undefined
      wanted.onStored?.(vote)
      next()
    }
    const onFailed = (error: unknown) => {
      if (this.#wanted === undefined) return
      this.failure = `cannot write ${this.#file.path}: ${reasonOf(error)}`
      clock.setTimer(retryMs, next, 'periodic')
    }
    content.writeUIntLE(vote, 0, voteBytes)
    this.#isWriting = true
    this.#file
      .save(encodeRecordFile('vote', pair, content))
      .then(() => clock.defer(onSaved), onFailed)
  }
}
