/** What the readers of an import's file take and yield. */

import type { ImportBatch } from '../../api/rows.js'

export const importFormats = ['jsonl', 'csv', 'tsv', 'postgres'] as const

export interface FileBatch
  extends Pick<
    ImportBatch,
    'keys' | 'columns' | 'separator' | 'records' | 'nulls' | 'quoted' | 'quotesAll'
  > {
  /** The number of each record's first line. */
  readonly lines: readonly number[]
}

export interface ReadOptions extends Pick<ImportBatch, 'keys'> {
  readonly format: (typeof importFormats)[number]
  /** A cell without quotes that has this text is NULL. */
  readonly nullMark?: string | undefined
  readonly maxLength: number
  warn(message: string): void
}
