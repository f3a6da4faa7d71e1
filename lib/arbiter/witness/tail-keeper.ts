/**
 * The rules by which a witness stores one pair's log tail (docs/PROTOCOL.md#two-copies): only the primary
 * of the record appends, and a claim from a disk must reach the tail's end.
 *
 * Calls must not overlap, with each other or with a change of the record. `RecordKeeper` orders them.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { ClockPort } from '../../ports/clock.js'
import type { MemberId } from '../../util/branded.js'
import { hasTail } from '../../util/claim-id.js'
import { witnessEpochOf } from '../../util/folder-epochs.js'
import { comparePoints, type LogPoint } from '../../util/log-point.js'
import type { ArbiterRecord } from '../../wire/record.js'
import { type TailReply, type TailRequest, tailBlockBytes } from '../../wire/tail.js'
import { IdentityNote } from './identity-note.js'
import { TailDamage, TailFiles, type TailPlace } from './tail-files.js'

export const defaultTailBytes: number = 1_024 * 1_048_576

interface TailOptions extends TailPlace {
  readonly clock: Pick<ClockPort, 'now' | 'setTimer'>
  readonly pair: string
  readonly quotaBytes: number
  readonly onDamage: (message: string) => void
}

/** Each step reads up to 1 MiB, and delays one request. */
const scrubEveryMs = 900

const nowhere: LogPoint = { epoch: 0, frames: 0 }

export class TailKeeper {
  readonly #options: TailOptions
  readonly #files: TailFiles
  readonly #identity: IdentityNote
  /** While `unclear`, the files may still show a tail that does not count. */
  #phase: 'unread' | 'ready' | 'unclear' = 'unread'
  /** When the record's primary last showed that it is alive, or this process started. */
  #heardAt: number
  #scrubbedAt: number

  constructor(options: TailOptions) {
    this.#options = options
    this.#files = new TailFiles(options, options.pair, options.onDamage)
    this.#identity = new IdentityNote(options)
    this.#heardAt = options.clock.now()
    this.#scrubbedAt = this.#heardAt
  }

  /**
   * Call when the record has been read from the disk. Rejects with `ERR_HOTPAIR_ARBITER_UNREACHABLE` if
   * neither it nor the tail may be used.
   */
  async onLoaded(record: ArbiterRecord | undefined): Promise<void> {
    if (!hasTail(record)) return
    await this.#identity.assertOriginal()
    // The former process may have ended before it renewed the note.
    this.#identity.onChange()
  }

  /** Rejects with `ERR_HOTPAIR_ARBITER_UNREACHABLE` if the disk fails. */
  serve(
    record: ArbiterRecord | undefined,
    member: MemberId,
    request: TailRequest,
  ): Promise<TailReply> {
    return this.#withFiles(async () => {
      const { clock, quotaBytes } = this.#options
      const isOwn = request.type !== 'read' && request.epoch === record?.epoch
      const isWritable = isOwn && record.primary === member && hasTail(record)
      if (isWritable) await this.#scrub()
      if (request.type === 'probe' && record && !this.#isInUse(record)) await this.#probe()
      const isStored = isWritable && 'piece' in request && (await this.#append(request))
      const read = request.type === 'read' && (await this.#read(request))
      if (isWritable) this.#heardAt = clock.now()
      const { last, bytes } = this.#files
      return {
        ...{ epoch: record?.epoch ?? 0, base: last?.base ?? nowhere, end: this.#end },
        ...{ isOpen: hasTail(record) && last?.isOpen === true, isWritable, isStored },
        hasGap: last?.hasGap === true,
        ...{ bytes, quotaBytes, silenceMs: clock.now() - this.#heardAt },
        ...(read || { blocks: new Uint8Array(0), cursor: undefined }),
      }
    })
  }

  /**
   * Call before the record changes. Resolves with whether it may. `log` is that of a claimant which the
   * record does not name. Rejects as `serve` does.
   */
  async allows(
    current: ArbiterRecord | undefined,
    next: ArbiterRecord,
    log: LogPoint | undefined,
  ): Promise<boolean> {
    const isSameFolder =
      !next.folders || (current && witnessEpochOf(current)) === next.folders.witness
    const continues = hasTail(current) && current?.history === next.history && isSameFolder
    if (log !== undefined) {
      const isOpen = continues && (await this.#withFiles(async () => this.#files.last?.isOpen))
      return isOpen === true && comparePoints(log, this.#end) >= 0
    }
    if (continues || !hasTail(next)) return true
    // Frames have been committed without it.
    this.#phase = 'unclear'
    await this.#withFiles(() => this.#identity.create())
    return true
  }

  /** Call after the record has changed. Never rejects. */
  async onStored(former: ArbiterRecord | undefined, record: ArbiterRecord): Promise<void> {
    if (record.epoch !== former?.epoch) {
      this.#heardAt = this.#options.clock.now()
      this.#scrubbedAt = this.#heardAt
      if (hasTail(record)) this.#identity.onChange()
    }
    if (hasTail(former) && !hasTail(record)) await this.#discard().catch(() => {})
  }

  async close(): Promise<void> {
    await this.#files.close()
    await this.#identity.close()
  }

  get #end(): LogPoint {
    const { last } = this.#files
    return (last?.isLast ? last.end : last?.from) ?? nowhere
  }

  async #append({
    type,
    piece: given,
  }: Extract<TailRequest, { piece: unknown }>): Promise<boolean> {
    const { last, bytes } = this.#files
    const piece = { ...given, isOpen: (given.isOpen && given.isLast) || last?.isOpen === true }
    const hasFrames = piece.end.frames > piece.from.frames
    if (hasFrames) this.#identity.onChange()
    if (type === 'restart') {
      if (piece.index > 0) return false
      await this.#files.append({ ...piece, base: piece.from })
      return true
    }
    const isNext = piece.index === 0 || (last?.isLast === false && piece.index === last.index + 1)
    if (!last || !isNext || comparePoints(piece.from, this.#end) !== 0) return false
    // A write without frames may begin the epoch in which the peer can join.
    if (hasFrames && bytes + tailBlockBytes(piece) > this.#options.quotaBytes) return false
    await this.#files.append({ ...piece, base: last.base, hasGap: last.hasGap }, last.firstNo)
    return true
  }

  /** A cancelled switchover can leave a record with a tail that nobody has begun. */
  #isInUse(record: ArbiterRecord): boolean {
    const { last } = this.#files
    return hasTail(record) && last !== undefined && (last.isOpen || last.end.epoch > 0)
  }

  /** What a crash leaves of it is a closed tail without frames. */
  async #probe(): Promise<void> {
    const flags = { index: 0, isLast: true, isOpen: false, hasGap: false }
    await this.#files.append({
      ...flags,
      base: nowhere,
      from: nowhere,
      end: nowhere,
      bytes: Buffer.of(),
    })
    await this.#discard()
  }

  /** Damage or a copy must be found while the primary can still report it. An epoch's first writes do not wait. */
  async #scrub(): Promise<void> {
    const now = this.#options.clock.now()
    if (now - this.#scrubbedAt < scrubEveryMs) return
    await this.#identity.assertOriginal()
    this.#scrubbedAt = now
    await this.#files.scrub().catch((error) => this.#onError(error))
  }

  async #read({ frames, cursor }: Extract<TailRequest, { type: 'read' }>) {
    try {
      return await this.#files.read(cursor ?? this.#files.cursorBefore(frames))
    } catch (error) {
      await this.#onError(error)
      return undefined
    }
  }

  async #withFiles<Result>(use: () => Promise<Result>): Promise<Result> {
    try {
      if (this.#phase === 'unclear') await this.#discard()
      if (this.#phase === 'unread') await this.#files.load().catch((error) => this.#onError(error))
      this.#phase = 'ready'
      return await use()
    } catch (cause) {
      const message = `the log tail cannot be read or written: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message, { cause })
    }
  }

  async #onError(error: unknown): Promise<void> {
    if (!(error instanceof TailDamage)) throw error
    this.#options.onDamage(
      `${error.message}; the log tail is lost until the primary restores it. Check the disk`,
    )
    await this.#discard()
  }

  async #discard(): Promise<void> {
    this.#phase = 'unclear'
    await this.#files.clear()
    this.#phase = 'ready'
  }
}
