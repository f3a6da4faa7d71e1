/** Both passes of an import on a database without a pair. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readCsv } from '#lib/cli/rows/csv-file.js'
import { RowFormatter } from '#lib/cli/rows/formats.js'
import { readJsonLines } from '#lib/cli/rows/json-lines.js'
import { TextFile } from '#lib/cli/rows/text-file.js'
import { exportRows } from '#lib/service/rows/export.js'
import { RowImport } from '#lib/service/rows/import.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { temporaryFolder } from '../support/folder.js'
import { open } from '../tables/support.js'

const pace = { pause() {} }

export function tableOf(t, options) {
  const path = join(temporaryFolder(t), 'file')
  const { database, rows, write } = open(new HeapRowStore(), options)
  return {
    put: (entries) => write(() => entries.map((entry) => rows.set(...entry))),
    async export(isForSpreadsheet = false) {
      const [formatter, pieces] = [new RowFormatter('csv', false, isForSpreadsheet), []]
      const sink = (lines) => void pieces.push(formatter.push(lines))
      await exportRows({ database, pace }, { table: 'rows', columns: true }, sink)
      return pieces.join('')
    },
    /** Resolves with all entries afterwards, the warnings and the error. */
    async import(contents, { format = 'csv', keys = ['id'], nullMark, decimal, guard } = {}) {
      writeFileSync(path, contents)
      const [file, warnings] = [await TextFile.open(path), []]
      const reading = {
        format,
        keys,
        nullMark,
        maxLength: 8e6,
        warn: (text) => warnings.push(text),
      }
      const result = (error?: string) => ({ entries: [...rows], warnings, error })
      try {
        for await (const part of (format === 'jsonl' ? readJsonLines : readCsv)(file, reading)) {
          const batch = { format: 2, table: 'rows', decimal, ...part }
          const found = await new RowImport(database, { ...batch, isDryRun: true }).check(
            pace,
            guard,
          )
          for (const [at, , text] of found.doubts) warnings.push(`line ${part.lines[at]}: ${text}`)
          if (found.failure)
            return result(`line ${part.lines[found.count]}: ${found.failure.message}`)
          write(() => new RowImport(database, batch).write(0, () => true))
        }
        return result()
      } catch ({ message }) {
        return result(message)
      } finally {
        await file.close()
      }
    },
  }
}
