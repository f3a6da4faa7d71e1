/** How the operator server reaches the rows of a service (docs/HTTP.md#rows). It is not public. */

import type { ErrorCode } from './errors.js'
import type { TableStatus } from './service-status.js'

/** The member of a service with tables has a `RowsControl` here. The CLI may be another copy of hotpair. */
export const rowsControl: unique symbol = Symbol.for('hotpair.rowsControl')

/** The version of the lines of an export. */
export const rowsFormat = 1
/** The latest version of `ImportBatch`. Version 1 has none of its optional fields but `columns` and `separator`. */
export const importFormat = 2
/** Of a CSV file, as in a spreadsheet. */
export const maxColumns = 16_384

export type DecimalMark = '.' | ','

/** The answer of `GET /rows` without a table. */
export interface TableList {
  readonly role: string
  readonly tables: readonly TableStatus[]
  /** The longest record of an import, in characters. */
  readonly maxRecordLength: number
  /** Absent in release 0.5.0, which takes version 1. */
  readonly importFormat?: number
}

export const rowQueryTexts = ['by', 'key', 'prefix', 'from', 'to', 'cursor', 'duplicates'] as const
export const rowQueryFlags = ['reverse', 'failed', 'columns'] as const

/** The parameters of `GET /rows`. A bound is JSON, or else a string. */
export type RowQuery = {
  readonly table: string
  readonly limit?: number | undefined
  /** Not a parameter. As in `ImportBatch`. */
  readonly isFormer?: boolean
} & {
  readonly [Name in (typeof rowQueryTexts)[number]]?: string | undefined
} & { readonly [Name in (typeof rowQueryFlags)[number]]?: boolean | undefined }

/** The first line of an export. It describes the selected rows only with `columns`. */
export interface ExportHead {
  readonly format: number
  readonly fields: readonly string[]
  /** Some row is no object. */
  readonly hasValues: boolean
  readonly hasErrors: boolean
}

/** A line between the first and the last, with its values as tagged JSON. */
export interface ExportedRow {
  readonly key: unknown
  readonly row: unknown
  readonly version: number
  /** Why the row has an earlier version than its table. */
  readonly error?: string
}

export interface RowFailure {
  readonly code: ErrorCode
  readonly message: string
}

/** The last line has this under `end`. Without that line, the export is incomplete. */
export interface ExportEnd {
  readonly rows?: number
  readonly cursor?: string | undefined
  readonly failure?: RowFailure
}

/** The body of `POST /rows/import`. */
export interface ImportBatch {
  readonly format: number
  readonly table: string
  readonly isDryRun: boolean
  /** The fields that make up the key. Without any, it is apart from the row, as in an export. */
  readonly keys: readonly string[]
  /** With these, a record is its cells, joined by `separator`. Otherwise it is a line of JSON. */
  readonly columns?: readonly string[] | undefined
  /** No cell has it. Arrays of short strings would take several times as long to parse. */
  readonly separator?: string | undefined
  readonly records: readonly string[]
  readonly decimal?: DecimalMark | undefined
  /** If the file has a mark for NULL, the cells that have it. Cells are numbered through all records. */
  readonly nulls?: readonly number[] | undefined
  /** Otherwise, those that are empty or look like NULL, but have had quotes. */
  readonly quoted?: readonly number[] | undefined
  /** Every cell has had quotes, so they may not tell text from NULL. */
  readonly quotesAll?: boolean | undefined
  /** `open` answers with an `id` for the batches that follow, and `close` forgets that. Neither has records. */
  readonly step?: 'open' | 'close' | undefined
  readonly id?: string | undefined
  /** How many records the import has before this batch. */
  readonly first?: number | undefined
  /** Not in the body. The batch is from the command of release 0.5.0, which resends it without a position. */
  readonly isFormer?: boolean
}

export type ImportCounts = Readonly<Record<'added' | 'replaced' | 'unchanged', number>>

export interface ImportAnswer {
  /** So many of the first records are written, or valid. */
  readonly count: number
  /** Of the next record. */
  readonly failure?: RowFailure | undefined
}

export interface WriteAnswer extends ImportAnswer {
  readonly id?: string | undefined
  /** Of the whole import, if that has an `id`. */
  readonly counts?: ImportCounts | undefined
}

/** The values of a record in a unique index, and the key of another row that has them now. */
export type UniqueValues = readonly [at: number, index: string, values: string, holder: string]

/** A value of the record `at` may be misread. Doubts of one kind in one column have the same `id`. */
export type Doubt = readonly [at: number, id: string, message: string]

/** The answer of a dry run. Keys and values are encoded, and serve only to find duplicates. */
export interface CheckAnswer extends ImportAnswer {
  readonly keys: readonly string[]
  readonly unique: readonly UniqueValues[]
  readonly replaced: number
  readonly unchanged: number
  /** Fields that the schema has removed. */
  readonly ignored: readonly string[]
  /** Absent in release 0.5.0. */
  readonly doubts?: readonly Doubt[]
}

/** Takes whole lines. If it returns a promise, the export waits for that. */
export type LineSink = (lines: string) => Promise<unknown> | undefined

/** `export` and `import` reject with a PairError. */
export interface RowsControl {
  /** `isFormer` as in `ImportBatch`. */
  list(isFormer?: boolean): TableList
  export(query: RowQuery, sink: LineSink, signal: AbortSignal): Promise<void>
  import(batch: ImportBatch, signal: AbortSignal): Promise<ImportAnswer>
}
