/** Runs an operator's exports and imports on this member. */

import { PairError } from '../../../api/errors.js'
import type {
  ImportAnswer,
  ImportBatch,
  LineSink,
  RowQuery,
  RowsControl,
  TableList,
} from '../../../api/rows.js'
import { callKinds, isFailure, readFailure } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Database } from '../../../tables/database.js'
import { statusOfDatabase } from '../../../tables/status.js'
import { millis } from '../../../util/branded.js'
import { exportRows } from '../../rows/export.js'
import { RowImport } from '../../rows/import.js'
import type { Background } from '../load/background.js'
import { type OwnResults, OwnSession, type SessionParts } from '../own-session.js'
import type { ServiceMember } from '../submissions.js'
import type { Readers } from './readers.js'

const maxOperations = 8
/** For one frame of an import. */
const frameMs = 8
const retryMs = millis(100)
/** JSON escapes a byte in up to six characters, and the tags of small values take a few more. */
const charactersPerByte = 8
const keyCharacters = 65_536

interface OperationParts extends SessionParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly background: Background
  readonly readers: Readers
}

export class RowOperations implements RowsControl {
  readonly #parts: OperationParts
  readonly #session: OwnSession
  #count = 0
  #lastWrite: Promise<unknown> = Promise.resolve()

  constructor(parts: OperationParts) {
    this.#parts = parts
    this.#session = new OwnSession(parts)
  }

  list(): TableList {
    const database = this.#databaseOf(['primary', 'standby'])
    return {
      role: this.#parts.member.role,
      tables: statusOfDatabase(database).tables,
      maxRecordLength: charactersPerByte * database.limits.rowBytes + keyCharacters,
    }
  }

  export(query: RowQuery, sink: LineSink, signal: AbortSignal): Promise<void> {
    return this.#limited(() => {
      this.#databaseOf(['primary', 'standby'])
      return this.#parts.readers.read({ signal }, (reading) => exportRows(reading, query, sink))
    })
  }

  import(batch: ImportBatch, signal: AbortSignal): Promise<ImportAnswer> {
    return this.#limited(() => {
      this.#databaseOf(['primary'])
      if (batch.isDryRun)
        return this.#parts.readers.read({ signal }, async ({ database, pace }) =>
          new RowImport(database, batch).check(pace),
        )
      const written = this.#lastWrite.then(() => this.#write(batch, signal))
      this.#lastWrite = written.catch(() => {})
      return written
    })
  }

  async #limited<Result>(run: () => Promise<Result>): Promise<Result> {
    if (this.#count >= maxOperations)
      throw new PairError(
        'ERR_HOTPAIR_OVERLOADED',
        `${maxOperations} exports and imports are running; try again later`,
      )
    this.#count += 1
    try {
      return await run()
    } finally {
      this.#count -= 1
    }
  }

  #databaseOf(roles: readonly string[]): Database {
    const { role, current } = this.#parts.member
    if (current?.state.rows && roles.includes(role)) return current.state.rows.database
    throw new PairError('ERR_HOTPAIR_UNREACHABLE', `this member is ${role}, and not the primary`)
  }

  async #write(batch: ImportBatch, signal: AbortSignal): Promise<ImportAnswer> {
    let count = 0
    while (count < batch.records.length) {
      signal.throwIfAborted()
      const written = await this.#writeFrame(batch, count)
      if (written?.failure) return { count, failure: written.failure }
      if (written) count += written.count
      else await new Promise<void>((resolve) => this.#parts.clock.setTimer(retryMs, resolve))
    }
    return { count }
  }

  /** Undefined if the frame has needed an index, was lost, or has gone to another primary. */
  async #writeFrame(batch: ImportBatch, first: number): Promise<ImportAnswer | undefined> {
    const { clock, codec, background } = this.#parts
    const database = this.#databaseOf(['primary'])
    const rows = new RowImport(database, batch)
    const { identity } = rows
    let written: ImportAnswer | undefined
    const run = () => {
      const endsAt = clock.now() + frameMs
      written = rows.write(first, () => clock.now() < endsAt)
    }
    const call = {
      kind: callKinds.command,
      name: identity.name,
      args: '',
      key: '',
      own: { identity, database, run },
    }
    const { replies, tookMs } = await new Promise<OwnResults>((resolve) =>
      this.#session.submit([call], resolve),
    )
    await new Promise<void>((resolve) => background.after(tookMs, resolve))
    const [reply] = replies
    if (reply === undefined) return undefined
    if (!isFailure(reply)) return written
    const { code, message } = readFailure(codec, reply)
    return code === 'ERR_HOTPAIR_UNKNOWN_COMMAND'
      ? undefined
      : { count: 0, failure: { code, message } }
  }
}
