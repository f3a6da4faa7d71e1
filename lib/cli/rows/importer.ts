/** The two passes of an import. A batch may be sent again after a failover, and writes the same rows then. */

import { setTimeout as sleep } from 'node:timers/promises'
import {
  type CheckAnswer,
  type ImportAnswer,
  type ImportBatch,
  rowsFormat,
} from '../../api/rows.js'
import { fetchText, type OperatorClient } from '../../operator/client.js'
import { counted, percent } from '../../operator/text/format.js'
import { ProgressLine, printWarning } from '../output.js'
import { beforeInterrupt } from '../signals.js'
import { Conflicts } from './conflicts.js'
import { findMembers, isPassing, jsonOf, type RowMember, silentMs } from './members.js'
import { type FileBatch, readCsv, readJsonLines } from './record-file.js'
import { LineError, type TextFile } from './text-file.js'

/** How long the pair may have no primary. */
const patienceMs = 60_000
const retryMs = 200
const logEveryMs = 5_000

export interface ImportOptions extends Pick<ImportBatch, 'table' | 'keys'> {
  readonly clients: readonly OperatorClient[]
  readonly format: 'csv' | 'jsonl'
}

export type Forecast = Readonly<Record<'rows' | 'added' | 'replaced' | 'unchanged', number>>

export class Importer {
  written = 0
  /** A batch has had no answer, so some of its rows may be written too. */
  isUncertain = false
  readonly #file: TextFile
  readonly #options: ImportOptions
  #primary: RowMember

  constructor(file: TextFile, primary: RowMember, options: ImportOptions) {
    this.#file = file
    this.#primary = primary
    this.#options = options
  }

  async check(): Promise<Forecast> {
    const conflicts = new Conflicts(this.#file.stats.size)
    const ignored = new Set<string>()
    let [replaced, unchanged] = [0, 0]
    beforeInterrupt(() => conflicts.close())
    try {
      // Finds an unknown table or a missing permission before any mistake in the file.
      await this.#send({ records: [], lines: [] }, true)
      const rows = await this.#pass<CheckAnswer>(true, (answer, lines) => {
        conflicts.add(answer, lines)
        replaced += answer.replaced
        unchanged += answer.unchanged
        for (const field of ignored.size < 20 ? answer.ignored : [])
          ignored.add(JSON.stringify(field))
      })
      conflicts.check()
      if (ignored.size > 0)
        printWarning(`the table's schema does not keep ${[...ignored].join(', ')}`)
      return { rows, added: rows - replaced - unchanged, replaced, unchanged }
    } finally {
      conflicts.close()
    }
  }

  async write(): Promise<void> {
    await this.#pass(false, ({ count }) => {
      this.written += count
      this.isUncertain = false
    })
  }

  /** Reads the next batch while the primary works on the last. Returns the number of rows. */
  async #pass<Answer extends ImportAnswer>(
    isDryRun: boolean,
    onAnswer: (answer: Answer, lines: readonly number[]) => void,
  ): Promise<number> {
    const [file, { format, keys }] = [this.#file, this.#options]
    const progress = new ProgressLine(logEveryMs)
    const warn = isDryRun ? printWarning : () => {}
    const read = format === 'csv' ? readCsv : readJsonLines
    let rows = 0
    const send = async (batch: FileBatch, earlier: Promise<void>) => {
      // Only the checks may overlap.
      if (!isDryRun) await earlier
      const answered = this.#send(batch, isDryRun)
      await Promise.allSettled([earlier, answered])
      await earlier
      const answer: Answer = Object(await answered)
      const { count, failure } = answer
      onAnswer(answer, batch.lines)
      if (failure) throw new LineError(batch.lines[count] ?? 0, failure.message, failure.code)
      rows += count
      progress.show(
        `${isDryRun ? 'checked' : 'wrote'} ${counted(rows, 'row')} (${percent(file.position / file.stats.size)})`,
      )
    }
    let sent = Promise.resolve()
    try {
      for await (const batch of read(file, {
        keys,
        warn,
        maxLength: this.#primary.maxRecordLength,
      })) {
        const earlier = sent
        sent = send(batch, earlier)
        sent.catch(() => {})
        await earlier
      }
    } finally {
      // Its failure is on an earlier line than one of the file.
      await sent.finally(() => progress.clear())
    }
    return rows
  }

  async #send({ lines, ...contents }: FileBatch, isDryRun: boolean): Promise<unknown> {
    const { table, keys, clients } = this.#options
    const batch: ImportBatch = { format: rowsFormat, table, keys, isDryRun, ...contents }
    const endsAt = performance.now() + patienceMs
    this.isUncertain = !isDryRun
    for (let isRetry = false; ; isRetry = true) {
      try {
        if (isRetry) [this.#primary] = await findMembers(clients, 'primary')
        return await jsonOf(
          fetchText(this.#primary.client, '/rows/import', {
            silentMs,
            body: JSON.stringify(batch),
          }),
        )
      } catch (error) {
        if (!isPassing(error) || performance.now() > endsAt) throw error
        await sleep(retryMs)
      }
    }
  }
}
