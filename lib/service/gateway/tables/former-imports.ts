/**
 * Serves the import command of release 0.5.0, which sends a batch again without saying so
 * (docs/PROTOCOL.md#imports-by-the-command-of-050).
 */

import { createHash } from 'node:crypto'
import type { ImportBatch, WriteAnswer } from '../../../api/rows.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Database } from '../../../tables/database.js'
import {
  type ImportProgress,
  noCounts,
  positionOf,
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

/** A batch usually follows the command's search for the primary within this time. The other member gets 2 s of it. */
const searchMs = 5_000
/** An export or an empty check usually follows its own search within this time. */
const pollMs = millis(250)
/** Only the newest that stays open matters, and few commands are between their first two requests at once. */
const maxSearches = 64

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
  /** When commands have found this primary and begun no import or export, oldest first. Each may resend a batch. */
  readonly #searches: number[] = []
  #searchedAsStandbyAt = -Infinity
  /** When a command has last begun an import. */
  #begunAt = -Infinity
  /** Infinite unless this member is the primary. */
  #primarySince = Infinity
  /** Ends the last task of `#inTurn`. */
  #task: AbortController | undefined

  constructor(parts: FormerParts) {
    this.#parts = parts
  }

  /** Call after each change of the role. */
  update(): void {
    const { member, clock } = this.#parts
    if (member.role !== 'primary') this.#primarySince = Infinity
    else if (this.#primarySince === Infinity) this.#primarySince = clock.now()
    try {
      if (this.#task) this.#parts.database()
    } catch (error) {
      this.#task?.abort(error)
      this.#task = undefined
    }
  }

  /** A task decides by the state at its start. It ends with the role, since another primary may then write the batch. */
  #inTurn<Result>(
    signal: AbortSignal,
    task: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    return this.#parts.writer.inTurn(() => {
      this.#task = new AbortController()
      return task(AbortSignal.any([signal, this.#task.signal]))
    })
  }

  onSearch(): void {
    const { member, clock } = this.#parts
    if (member.role !== 'primary') this.#searchedAsStandbyAt = clock.now()
    else if (this.#searches.push(clock.now()) > maxSearches) this.#searches.shift()
  }

  /** It must not close another command's search, if its own has come before a takeover. */
  onExport(): void {
    if (this.#parts.clock.now() > this.#searchedAsStandbyAt + searchMs) this.#searches.pop()
  }

  /** A command checks a batch without records or columns first, and then every batch before it writes any. */
  async onCheck(batch: ImportBatch, signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    if (batch.records.length === 0 && batch.columns === undefined) {
      this.#begunAt = clock.now()
      return void this.#searches.pop()
    }
    const [id, begunAt] = [idOf(batch), this.#begunAt]
    await this.#inTurn(signal, (own) => this.#markChecked(batch.table, id, own))
    // An earlier search, as by a listing of the tables, would make this command's write look resent.
    const doubtedAt = (searchAge: number) => this.#doubtedCount(batch, id, searchAge)
    while (doubtedAt(this.#searchAgeAt(begunAt)) > doubtedAt(searchMs)) await this.#pause()
  }

  async write(batch: ImportBatch, request: AbortSignal): Promise<WriteAnswer> {
    const { writer, clock } = this.#parts
    const [id, arrivedAt] = [idOf(batch), clock.now()]
    if (this.#searchAgeAt(arrivedAt) < pollMs) await this.#pause()
    const searchAge = this.#searchAgeAt(arrivedAt)
    return this.#inTurn(request, async (signal) => {
      const progress = this.#progressSince(this.#recordingOf(batch.table), id)
      if (progress === undefined || progress.isChecked) {
        const records = batch.records.slice(0, this.#doubtedCount(batch, id, searchAge))
        const equal = await writer.write(
          { batch: { ...batch, records }, mayBeWritten: true },
          signal,
        )
        if (equal.failure) return equal
        await this.#record(batch.table, signal)
        const counts = { ...noCounts, unchanged: records.length }
        await writer.store((each, at) => setProgress(each, id, { ...counts, at }), signal)
      }
      return writer.write({ batch, id }, signal)
    })
  }

  async #markChecked(table: string, id: BatchId, signal: AbortSignal): Promise<void> {
    const { writer, database } = this.#parts
    await this.#record(table, signal)
    const [recording, progress] = [this.#recordingOf(table), progressOf(database(), id)]
    if (recording === undefined || (!progress && !this.#isRecent(recording.since))) return
    const kept = progress && this.#isRecent(progress.at) ? progress : { ...noCounts, at: 0 }
    const marked = { ...kept, at: Math.max(kept.at, recording.since), isChecked: true }
    await writer.store((each) => setProgress(each, id, marked), signal)
  }

  /** How many of the first records may be written already, if the newest open search has that age. */
  #doubtedCount({ table, records }: ImportBatch, id: BatchId, searchAge: number): number {
    const recording = this.#recordingOf(table)
    const progress = this.#progressSince(recording, id)
    // A primary of release 0.5.0 may have written it.
    const mayBeUnrecorded = recording === undefined || this.#isRecent(recording.since)
    if (progress === undefined) return mayBeUnrecorded && searchAge < Infinity ? records.length : 0
    // The check that has marked the position may be another command's.
    if (searchAge >= searchMs) return 0
    const isNewPrimary = this.#parts.clock.now() < this.#primarySince + resendMs
    if (mayBeUnrecorded && isNewPrimary && !this.#isPeerAfter05) return records.length
    return this.#isRecent(progress.at) ? positionOf(progress) : 0
  }

  #progressSince(recording: Recording | undefined, id: BatchId): ImportProgress | undefined {
    const progress = progressOf(this.#parts.database(), id)
    return progress && recording && progress.at >= recording.since ? progress : undefined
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

  /** Whether a batch that was written at this pair time may yet be resent. */
  #isRecent(at: number): boolean {
    const { member, clock } = this.#parts
    return (member.server.reads?.pairTime(clock.now()) ?? 0) <= at + resendMs
  }

  /** The age of the newest search up to `until` that is still open. Infinite if there is none. */
  #searchAgeAt(until: number): number {
    return this.#parts.clock.now() - (this.#searches.findLast((at) => at <= until) ?? -Infinity)
  }

  #pause(): Promise<void> {
    return new Promise((done) => this.#parts.clock.setTimer(pollMs, done))
  }
}

function idOf({ table, keys, columns, separator, records }: ImportBatch): BatchId {
  const text = JSON.stringify([table, keys, columns, separator, records])
  return { digest: createHash('sha256').update(text).digest('base64url') }
}
