/** Writes the batches of imports in frames of the primary's own (docs/PROTOCOL.md#imports). */

import { PairError } from '../../../api/errors.js'
import type { HandlerRun } from '../../../api/program.js'
import type { ImportBatch, WriteAnswer } from '../../../api/rows.js'
import { callKinds, isFailure, readFailure } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { ByteString } from '../../../ports/rows.js'
import type { Database } from '../../../tables/database.js'
import {
  noCounts,
  type ProgressId,
  positionOf,
  progressOf,
  setProgress,
} from '../../../tables/import-progress.js'
import { millis } from '../../../util/branded.js'
import type { OwnCommand } from '../../replicated/runners/runner.js'
import { RowImport } from '../../rows/import.js'
import type { Background } from '../load/background.js'
import { type OwnResults, OwnSession, type SessionParts } from '../own-session.js'

const frameMs = 8
const retryMs = millis(100)
const opening: HandlerRun = { kind: 'command', name: '(import)', input: '' }

interface WriterParts extends SessionParts {
  readonly clock: ClockPort
  readonly background: Background
  /** Throws unless this member is the primary. */
  database(): Database
}

interface Write {
  readonly batch: ImportBatch
  /** Without one, no position is kept. */
  readonly id?: ProgressId | undefined
  /** See `RowImport.write`. */
  readonly mayBeWritten?: boolean
}

/** One frame. `run` may be called twice. */
interface Step {
  readonly identity: HandlerRun
  /** Undefined if the pair lacks rows that it has answered, or has forgotten the import. */
  run(): WriteAnswer | undefined
  /** Changes the import's entries after `run`, at the pair time `now`. */
  store(answer: WriteAnswer, now: number): ByteString
  /** The answer after a frame that has failed as a whole. */
  written?(): WriteAnswer | undefined
}

export class ImportWriter {
  readonly #parts: WriterParts
  readonly #session: OwnSession
  #last: Promise<unknown> = Promise.resolve()

  constructor(parts: WriterParts) {
    this.#parts = parts
    this.#session = new OwnSession(parts)
  }

  /** Runs one task at a time. Only a task may call the other methods. */
  inTurn<Result>(task: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(task)
    this.#last = done.catch(() => {})
    return done
  }

  async write(write: Write, signal: AbortSignal): Promise<WriteAnswer> {
    const { step, records } = write.batch
    let answer: WriteAnswer = { count: 0 }
    if (step === 'open') {
      // With an ID from the command, a late copy of this request could reopen a closed import.
      const id = this.#parts.createId()
      await this.store((database, at) => setProgress(database, id, { ...noCounts, at }), signal)
      return { ...answer, id, counts: noCounts }
    }
    const { id } = write
    if (step === 'close' && id)
      await this.store((database) => setProgress(database, id, undefined), signal)
    while (answer.count < records.length && answer.failure === undefined)
      answer = await this.#run((database) => this.#stepOf(database, write, answer.count), signal)
    return answer
  }

  /** Changes entries in a frame without rows. `now` is its pair time. */
  async store(
    change: (database: Database, now: number) => ByteString,
    signal?: AbortSignal,
  ): Promise<void> {
    const stepOf = (database: Database): Step => ({
      identity: opening,
      run: () => ({ count: 0 }),
      // The frame may run long after it was submitted.
      store: (_answer, now) => (signal?.aborted ? '' : change(database, now)),
    })
    await this.#run(stepOf, signal)
    signal?.throwIfAborted()
  }

  async #run(stepOf: (database: Database) => Step, signal?: AbortSignal): Promise<WriteAnswer> {
    const { clock, database } = this.#parts
    for (;;) {
      signal?.throwIfAborted()
      const current = database()
      const answer = await this.#submit(current, stepOf(current))
      if (answer) return answer
      await new Promise<void>((done) => clock.setTimer(retryMs, done))
    }
  }

  /** `known` counts the records of the batch that this request has seen written. */
  #stepOf(database: Database, { batch, id, mayBeWritten }: Write, known: number): Step {
    const { clock } = this.#parts
    const { first = 0 } = batch
    const rows = new RowImport(database, batch)
    const written = (): WriteAnswer | undefined => {
      if (id === undefined) return { count: known }
      const progress = progressOf(database, id)
      const { added, replaced, unchanged } = progress ?? noCounts
      const counts = { added, replaced, unchanged }
      const count = positionOf(counts) - first
      const isKnown = count >= 0 && (progress !== undefined || typeof id !== 'string')
      return isKnown ? { count, counts } : undefined
    }
    const run = () => {
      const before = written()
      if (before === undefined) return undefined
      const endsAt = clock.now() + frameMs
      const hasTime = () => clock.now() < endsAt
      const { count, failure, ...more } = rows.write(before.count, hasTime, mayBeWritten)
      const counts = before.counts && {
        added: before.counts.added + more.added,
        replaced: before.counts.replaced + more.replaced,
        unchanged: before.counts.unchanged + more.unchanged,
      }
      return { count: before.count + count, failure, counts }
    }
    const store: Step['store'] = ({ counts }, at) =>
      id && counts ? setProgress(database, id, { ...counts, at }) : ''
    return { identity: rows.identity, run, store, written }
  }

  /** Undefined if the frame has needed an index, was lost, or has gone to another primary. */
  async #submit(database: Database, step: Step): Promise<WriteAnswer | undefined> {
    const { identity, run, store } = step
    const { codec, background } = this.#parts
    const ran: { answer?: WriteAnswer | undefined; at: number } = { at: 0 }
    const own: OwnCommand = {
      ...{ identity, database },
      run: (_tables, _args, { now }) => void Object.assign(ran, { answer: run(), at: now }),
      afterRun: () => (ran.answer ? store(ran.answer, ran.at) : ''),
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
    const written = step.written?.()
    if (written === undefined) throw new PairError(code, message)
    return { ...written, failure: { code, message } }
  }
}

function forgottenError(): PairError {
  const text =
    'the pair has lost the position of this import, as after a restore, and may lack its earlier rows'
  return new PairError('ERR_HOTPAIR_IMPORT', text)
}
