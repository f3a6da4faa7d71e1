/** Runs an operator's exports and imports on this member. */

import { PairError } from '../../../api/errors.js'
import {
  type ImportAnswer,
  type ImportBatch,
  importFormat,
  type LineSink,
  type RowQuery,
  type RowsControl,
  type TableList,
} from '../../../api/rows.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { Database } from '../../../tables/database.js'
import { statusOfDatabase } from '../../../tables/status.js'
import { exportRows } from '../../rows/export.js'
import { RowImport } from '../../rows/import.js'
import type { Background } from '../load/background.js'
import { tailFullText } from '../load/placeholders.js'
import type { SessionParts } from '../own-session.js'
import type { ServiceMember } from '../submissions.js'
import { FormerImports } from './former-imports.js'
import { ImportWriter } from './import-writer.js'
import type { Readers } from './readers.js'

const maxOperations = 8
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
  readonly #writer: ImportWriter
  readonly #former: FormerImports
  #count = 0

  constructor(parts: OperationParts) {
    this.#parts = parts
    const database = () => this.#databaseOf(['primary'])
    this.#writer = new ImportWriter({ ...parts, database })
    this.#former = new FormerImports({ ...parts, database, writer: this.#writer })
  }

  /** Call after each change of the role. */
  update(): void {
    this.#former.update()
  }

  list(isFormer = false): TableList {
    const database = this.#databaseOf(['primary', 'standby'])
    if (isFormer) this.#former.onSearch()
    return {
      role: this.#parts.member.role,
      tables: statusOfDatabase(database).tables,
      maxRecordLength: charactersPerByte * database.limits.rowBytes + keyCharacters,
      importFormat,
    }
  }

  export(query: RowQuery, sink: LineSink, signal: AbortSignal): Promise<void> {
    if (query.isFormer) this.#former.onExport()
    return this.#limited(() => {
      this.#databaseOf(['primary', 'standby'])
      return this.#parts.readers.read({ signal }, (reading) => exportRows(reading, query, sink))
    })
  }

  import(batch: ImportBatch, signal: AbortSignal): Promise<ImportAnswer> {
    return this.#limited<ImportAnswer>(async () => {
      this.#databaseOf(['primary'])
      if (batch.isDryRun) return this.#check(batch, signal)
      if (this.#parts.member.server.secondCopy?.isFull)
        throw new PairError('ERR_HOTPAIR_OVERLOADED', `the import ${tailFullText}`)
      if (batch.isFormer) return this.#former.write(batch, signal)
      return this.#writer.inTurn(() => this.#writer.write({ batch, id: batch.id }, signal))
    })
  }

  async #check(batch: ImportBatch, signal: AbortSignal): Promise<ImportAnswer> {
    if (batch.isFormer) await this.#former.onCheck(batch, signal)
    return this.#parts.readers.read({ signal }, async ({ database, pace }) =>
      new RowImport(database, batch).check(pace, this.#parts.member.server.suspects),
    )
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
}
