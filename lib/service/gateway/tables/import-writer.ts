/** Writes the batches of imports in frames of the primary's own (docs/PROTOCOL.md#imports). */

import { createHash } from 'node:crypto'
import { PairError } from '../../../api/errors.js'
import type { HandlerRun } from '../../../api/program.js'
import type { ImportBatch, ImportCounts, WriteAnswer } from '../../../api/rows.js'
import { callKinds, isFailure, readFailure } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Database } from '../../../tables/database.js'
import { progressOf, setProgress } from '../../../tables/import-progress.js'
import { millis } from '../../../util/branded.js'
import type { OwnCommand } from '../../replicated/runners/runner.js'
import { RowImport } from '../../rows/import.js'
import type { Background } from '../load/background.js'
import { type OwnResults, OwnSession, type SessionParts } from '../own-session.js'

const frameMs = 8
/** The command of release 0.5.0 gives up after a minute. In pair time, which the wall clock may be far from. */
const resendMs = 300_000
const retryMs = millis(100)
const noCounts: ImportCounts = { added: 0, replaced: 0, unchanged: 0 }
const opening: HandlerRun = { kind: 'command', name: '(import)', input: '' }

interface WriterParts extends SessionParts {
  readonly clock: ClockPort
  readonly background: Background
  /** Throws unless this member is the primary. */
  database(): Database
}

/** One frame. `run` may be called twice, and its `counts` become those of the import `id`. */
interface Step {
  readonly identity: HandlerRun
  readonly id: string | undefined
  readonly isBatch?: boolean
  /** Undefined if the pair lacks rows that it has answered, or has forgotten the import. */
  run(now: number): WriteAnswer | undefined
  /** The answer after a frame that has failed as a whole. */
  written?(now: number): WriteAnswer | undefined
}

export class ImportWriter {
  readonly #parts: WriterParts
  readonly #session: OwnSession
  #last: Promise<unknown> = Promise.resolve()

  constructor(parts: WriterParts) {
    this.#parts = parts
    this.#session = new OwnSession(parts)
  }

  write(given: ImportBatch, signal: AbortSignal): Promise<WriteAnswer> {
    const batch = given.mayBeResent ? { ...given, id: idOf(given), first: 0 } : given
    const written = this.#last.then(() => this.#write(batch, signal))
    this.#last = written.catch(() => {})
    return written
  }

  /** A command checks each batch before it writes any, so an equal batch after this one belongs to a new import. */
  async onCheck(batch: ImportBatch, signal: AbortSignal): Promise<void> {
    if (batch.mayBeResent && progressOf(this.#parts.database(), idOf(batch)))
      await this.write(
        { ...batch, mayBeResent: false, step: 'close', id: idOf(batch), records: [] },
        signal,
      )
  }

  async #write(batch: ImportBatch, signal: AbortSignal): Promise<WriteAnswer> {
    const { clock, database } = this.#parts
    let count = 0
    if (batch.records.length === 0 && batch.step === undefined) return { count }
    for (;;) {
      signal.throwIfAborted()
      const current = database()
      const answer = await this.#submit(current, this.#stepOf(current, batch, count))
      if (answer === undefined) await new Promise<void>((done) => clock.setTimer(retryMs, done))
      else if (answer.failure || answer.count >= batch.records.length) return answer
      else count = answer.count
    }
  }

  /** `known` counts the records of the batch that this request has seen written. */
  #stepOf(database: Database, batch: ImportBatch, known: number): Step {
    const { clock, createId } = this.#parts
    const { step, id, first = 0, mayBeResent: isBatch = false } = batch
    if (step === 'close') return { identity: opening, id, run: () => ({ count: 0 }) }
    if (step === 'open') {
      // With an ID from the command, a late copy of this request could reopen a closed import.
      const opened = { count: 0, id: createId(), counts: noCounts }
      return { identity: opening, id: opened.id, run: () => opened }
    }
    const rows = new RowImport(database, batch)
    const written = (now: number): WriteAnswer | undefined => {
      if (id === undefined) return { count: known }
      const found = progressOf(database, id)
      const isOld = found?.isBatch && known === 0 && now > found.at + resendMs
      const progress = isOld ? undefined : found
      const { added, replaced, unchanged } = progress ?? noCounts
      const count = added + replaced + unchanged - first
      const isKnown = count >= 0 && (progress !== undefined || isBatch)
      return isKnown ? { count, counts: { added, replaced, unchanged } } : undefined
    }
    const run = (now: number) => {
      const before = written(now)
      if (before === undefined) return undefined
      const endsAt = clock.now() + frameMs
      const { count, failure, ...more } = rows.write(before.count, () => clock.now() < endsAt)
      const counts = before.counts && {
        added: before.counts.added + more.added,
        replaced: before.counts.replaced + more.replaced,
        unchanged: before.counts.unchanged + more.unchanged,
      }
      return { count: before.count + count, failure, counts }
    }
    return { identity: rows.identity, id, isBatch, run, written }
  }

  /** Undefined if the frame has needed an index, was lost, or has gone to another primary. */
  async #submit(database: Database, step: Step): Promise<WriteAnswer | undefined> {
    const { identity, id, isBatch, run } = step
    const { codec, background } = this.#parts
    const ran: { answer?: WriteAnswer | undefined; at: number } = { at: Infinity }
    const own: OwnCommand = {
      ...{ identity, database },
      run: (_tables, _args, { now }) => void Object.assign(ran, { answer: run(now), at: now }),
      afterRun() {
        const { answer, at } = ran
        if (id === undefined || answer === undefined) return ''
        return setProgress(
          database,
          id,
          answer.counts && { ...answer.counts, at, ...(isBatch && { isBatch }) },
        )
      },
    }
    const call = { kind: callKinds.command, name: identity.name, args: '', key: '', own }
    const { replies, tookMs } = await new Promise<OwnResults>((resolve) =>
      this.#session.submit([call], resolve),
    )
    await new Promise<void>((resolve) => background.after(tookMs, resolve))
    const [reply] = replies
    if (reply === undefined) return undefined
    if (!isFailure(reply)) return ran.answer ?? Promise.reject(forgottenError())
    const { code, message } = readFailure(codec, reply)
    if (code === 'ERR_HOTPAIR_UNKNOWN_COMMAND') return undefined
    const written = step.written?.(ran.at)
    if (written === undefined) throw new PairError(code, message)
    return { ...written, failure: { code, message } }
  }
}

function idOf({ table, keys, columns, separator, records }: ImportBatch): string {
  const text = JSON.stringify([table, keys, columns, separator, records])
  return createHash('sha256').update(text).digest('base64url')
}

function forgottenError(): PairError {
  const text =
    'the pair has lost the position of this import, as after a restore, and may lack its earlier rows'
  return new PairError('ERR_HOTPAIR_IMPORT', text)
}
