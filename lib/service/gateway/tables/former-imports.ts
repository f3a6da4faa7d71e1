/**
 * Serves the import command of release 0.5.0, which sends a batch again without saying so
 * (docs/PROTOCOL.md#imports-by-the-command-of-050).
 */

import { createHash } from 'node:crypto'
import type { ImportBatch, WriteAnswer } from '../../../api/rows.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Database } from '../../../tables/database.js'
import {
  progressOf,
  type Recording,
  recordingOf,
  resendMs,
  setProgress,
  setRecording,
} from '../../../tables/import-progress.js'
import { millis } from '../../../util/branded.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import type { ServiceMember } from '../submissions.js'
import type { ImportWriter } from './import-writer.js'

/** A batch follows the command's search for the primary within this time. The other member gets 2 s of it. */
const searchMs = 5_000
const pollMs = millis(100)
/** Those of a file of 2 GiB. A forgotten one can only stop an import. */
const maxKnownBatches = 8_192

type BatchId = { readonly digest: string }

interface FormerParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly writer: ImportWriter
  /** Throws unless this member is the primary. */
  database(): Database
}

export class FormerImports {
  readonly #parts: FormerParts
  /** When commands have found this primary and begun no new import, oldest first. Each may resend a batch. */
  #searches: number[] = []
  /** By digest: when this member has checked a batch, in pair time. */
  readonly #checked = new Map<string, number>()
  /** By digest: the `at` of a position whose command has got the answer. */
  readonly #received = new Map<string, number>()

  constructor(parts: FormerParts) {
    this.#parts = parts
  }

  onSearch(): void {
    this.#recentSearches().push(this.#parts.clock.now())
  }

  /** A command checks an empty batch first, and then every batch before it writes any. */
  async onCheck(batch: ImportBatch, signal: AbortSignal): Promise<void> {
    const { writer, database, clock } = this.#parts
    const [id, checkedAt] = [idOf(batch), clock.now()]
    if (batch.records.length === 0) this.#searches.pop()
    await writer.inTurn(async () => {
      await this.#record(batch.table, signal)
      const progress = progressOf(database(), id)
      if (progress && !progress.isChecked)
        await writer.store(
          (each) => setProgress(each, id, { ...progress, isChecked: true }),
          signal,
        )
      remember(this.#checked, id, this.#now)
    })
    // An earlier search, as by `hotpair rows`, would make this command's write look resent.
    while (this.#isAwaited(id) && this.#recentSearches().some((at) => at <= checkedAt))
      await new Promise<void>((done) => clock.setTimer(pollMs, done))
  }

  write(batch: ImportBatch, signal: AbortSignal): Promise<WriteAnswer> {
    const { writer, database } = this.#parts
    const [id, mayBeResent] = [idOf(batch), this.#recentSearches().length > 0]
    return writer.inTurn(async () => {
      const [progress, recording] = [progressOf(database(), id), this.#recordingOf(batch.table)]
      const isCurrent =
        progress && recording && progress.at >= recording.since && !progress.isChecked
      if (
        !isCurrent &&
        mayBeResent &&
        (this.#isAwaited(id) || this.#mayBeUnrecorded(id, recording))
      ) {
        const answer = await writer.write({ batch, mayBeWritten: true }, signal)
        if (answer.failure === undefined) await this.#record(batch.table, signal)
        return answer
      }
      await this.#record(batch.table, signal)
      if (progress && !isCurrent)
        await writer.store((each) => setProgress(each, id, undefined), signal)
      const answer = await writer.write({ batch, id }, signal)
      const { at = 0 } = progressOf(database(), id) ?? {}
      void batch.receipt?.then(() => remember(this.#received, id, at))
      return answer
    })
  }

  /** Whether the command that has last written this batch may yet resend it. */
  #isAwaited(id: BatchId): boolean {
    const at = progressOf(this.#parts.database(), id)?.at ?? -Infinity
    return this.#now <= at + resendMs && this.#received.get(id.digest) !== at
  }

  /** Whether a primary of release 0.5.0 may just have written it. Another command may have begun the recording. */
  #mayBeUnrecorded(id: BatchId, recording: Recording | undefined): boolean {
    if (recording === undefined) return true
    if (this.#isPeerAfter05 || this.#now > recording.since + resendMs) return false
    return (this.#checked.get(id.digest) ?? 0) < recording.since
  }

  async #record(table: string, signal: AbortSignal): Promise<void> {
    const { writer, database } = this.#parts
    if (this.#recordingOf(table) || !database().schema.has(table)) return
    await writer.store(
      (each, since) => setRecording(each, table, { since, epoch: this.#announcedEpoch }),
      signal,
    )
  }

  /** Undefined if a primary of release 0.5.0, which records nothing, may have served since. */
  #recordingOf(table: string): Recording | undefined {
    const { member, database } = this.#parts
    const recording = recordingOf(database(), table)
    // Before the first frame of this epoch, it is as that frame will leave it.
    const epoch = this.#isPeerAfter05 ? this.#announcedEpoch : member.epoch
    return recording?.epoch === epoch ? recording : undefined
  }

  /** The last epoch that has a frame. */
  get #announcedEpoch(): number {
    return bookkeepingOf(this.#parts.member.current?.state)?.rules?.epoch ?? 0
  }

  get #isPeerAfter05(): boolean {
    return this.#parts.member.current?.state.rows?.isPeerAfter05() ?? false
  }

  /** In pair time. */
  get #now(): number {
    const { member, clock } = this.#parts
    return member.server.reads?.pairTime(clock.now()) ?? 0
  }

  #recentSearches(): number[] {
    const oldest = this.#parts.clock.now() - searchMs
    this.#searches = this.#searches.filter((at) => at > oldest)
    return this.#searches
  }
}

function remember(known: Map<string, number>, { digest }: BatchId, time: number): void {
  known.delete(digest)
  const [oldest = ''] = known.set(digest, time).keys()
  if (known.size > maxKnownBatches) known.delete(oldest)
}

function idOf({ table, keys, columns, separator, records }: ImportBatch): BatchId {
  const text = JSON.stringify([table, keys, columns, separator, records])
  return { digest: createHash('sha256').update(text).digest('base64url') }
}
