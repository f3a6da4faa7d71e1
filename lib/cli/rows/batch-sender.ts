/** Gets the batches of one import to the primary, so that each record is written once (docs/PROTOCOL.md#imports). */

import { PairError } from '../../api/errors.js'
import {
  type CheckAnswer,
  type ImportBatch,
  type ImportCounts,
  importFormat,
  type WriteAnswer,
} from '../../api/rows.js'
import type { FileBatch } from './batches.js'
import { isPassing } from './members.js'
import { LineError } from './text-file.js'

/** How long the pair may have no primary. */
const patienceMs = 60_000
const retryMs = 200
/** Of a write in format 1, any part of which may be written when it fails. */
const formerRecords = 1_000
const noRecords: FileBatch = { records: [], lines: [], keys: [] }

export interface ImportTransport {
  /** Chooses the member for `post`, and returns the latest format that it takes. */
  findPrimary(): Promise<number>
  post(batch: ImportBatch): Promise<unknown>
  now(): number
  sleep(ms: number): Promise<unknown>
}

export class BatchSender {
  /** The rows that are known to be written. */
  written = 0
  /** The last line of a batch that has had no answer, so that some of its rows may be written too. */
  uncertainLine: number | undefined
  /** Undefined in format 1, where a member counts nothing. */
  counts: ImportCounts | undefined
  readonly #transport: ImportTransport
  readonly #options: Pick<ImportBatch, 'table' | 'decimal'>
  readonly #format: number
  #id: string | undefined

  /** `format` is the latest that the primary takes. */
  constructor(
    transport: ImportTransport,
    { table, decimal }: Pick<ImportBatch, 'table' | 'decimal'>,
    format: number,
  ) {
    this.#transport = transport
    this.#options = { table, decimal }
    this.#format = Math.min(format, importFormat)
  }

  async check(batch: FileBatch = noRecords): Promise<CheckAnswer> {
    return Object(await this.#send(batch, { isDryRun: true }))
  }

  /** One at a time, in the order of the file. */
  async write(batch: FileBatch): Promise<WriteAnswer> {
    const { records, lines } = batch
    const size = this.#format > 1 ? records.length : formerRecords
    let count = 0
    while (count < records.length) {
      const [from, to] = [count, count + size]
      const part = { ...batch, records: records.slice(from, to), lines: lines.slice(from, to) }
      const { failure, count: more } = await this.#write(part)
      count += more
      if (failure) return { count, failure }
    }
    return { count }
  }

  async #write(batch: FileBatch): Promise<WriteAnswer> {
    const [line = 0] = batch.lines
    if (this.#format > 1)
      this.#id ??= Object(await this.#send(noRecords, { isDryRun: false, step: 'open' })).id
    const place = this.#id === undefined ? {} : { id: this.#id, first: this.written }
    this.uncertainLine = batch.lines.at(-1)
    const answer: WriteAnswer = Object(
      await this.#send(batch, { isDryRun: false, ...place }).catch((error: unknown) => {
        if (!(error instanceof PairError)) throw error
        throw new LineError(line, error.message, error.code)
      }),
    )
    this.uncertainLine = undefined
    this.written += answer.count
    this.counts = answer.counts ?? this.counts
    return answer
  }

  /** Never rejects, because the pair also forgets an import by itself. */
  async close(): Promise<void> {
    if (this.#id === undefined || this.uncertainLine !== undefined) return
    const batch = this.#batchOf(noRecords, { isDryRun: false, step: 'close', id: this.#id })
    await this.#transport.post(batch).catch(() => {})
  }

  async #send(contents: FileBatch, action: Action): Promise<unknown> {
    const transport = this.#transport
    const batch = this.#batchOf(contents, action)
    const endsAt = transport.now() + patienceMs
    for (let isRetry = false; ; isRetry = true) {
      try {
        if (isRetry && (await transport.findPrimary()) < this.#format)
          throw notContinued('the new primary runs an earlier release')
        return await transport.post(batch)
      } catch (error) {
        if (!isPassing(error) || transport.now() > endsAt) throw error
        if (this.#format === 1 && !action.isDryRun)
          throw notContinued('the primary of release 0.5.0 has failed, stopped or handed over')
        await transport.sleep(retryMs)
      }
    }
  }

  #batchOf({ lines, quoted, quotesAll, ...contents }: FileBatch, action: Action): ImportBatch {
    const batch = { format: this.#format, ...this.#options, ...contents, ...action }
    if (this.#format > 1) return { ...batch, quoted, quotesAll }
    if (batch.decimal === undefined && batch.nulls === undefined) return batch
    const text = "--decimal, --null and PostgreSQL's text format need a primary of release 0.6.0"
    throw new PairError('ERR_HOTPAIR_IMPORT', text)
  }
}

type Action = Pick<ImportBatch, 'isDryRun' | 'step' | 'id' | 'first'>

function notContinued(cause: string): PairError {
  return new PairError('ERR_HOTPAIR_IMPORT', `${cause}, so the import cannot continue`)
}
