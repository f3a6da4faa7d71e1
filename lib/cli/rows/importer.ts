/** The two passes of an import: it checks the whole file, and then writes it. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { ImportAnswer, ImportBatch, ImportCounts } from '../../api/rows.js'
import { fetchText, type OperatorClient } from '../../operator/client.js'
import { counted, percent } from '../../operator/text/format.js'
import { ProgressLine, printWarning } from '../output.js'
import { beforeInterrupt } from '../signals.js'
import { BatchSender, type ImportTransport } from './batch-sender.js'
import type { FileBatch, ReadOptions } from './batches.js'
import { Conflicts } from './conflicts.js'
import { readCsv } from './csv-file.js'
import { readJsonLines } from './json-lines.js'
import { findMembers, jsonOf, type RowMember, silentMs } from './members.js'
import { LineError, type TextFile } from './text-file.js'

const logEveryMs = 5_000
const maxWarnings = 20

export interface ImportOptions
  extends Pick<ImportBatch, 'table' | 'decimal'>,
    Pick<ReadOptions, 'keys' | 'format' | 'nullMark'> {
  readonly clients: readonly OperatorClient[]
  /** Default: to standard error. */
  readonly warn?: (message: string) => void
}

export type Report = ImportCounts & { readonly rows: number }

export class Importer {
  readonly #file: TextFile
  readonly #options: ImportOptions
  readonly #maxLength: number
  readonly #sender: BatchSender

  constructor(file: TextFile, primary: RowMember, options: ImportOptions) {
    this.#file = file
    this.#options = options
    this.#maxLength = primary.maxRecordLength
    const transport = transportOf(primary, options.clients)
    this.#sender = new BatchSender(transport, options, primary.importFormat ?? 1)
  }

  get written(): number {
    return this.#sender.written
  }

  /** See `BatchSender`. */
  get uncertainLine(): number | undefined {
    return this.#sender.uncertainLine
  }

  async check(): Promise<Report> {
    const conflicts = new Conflicts(this.#file.stats.size)
    const [ignored, doubts] = [new Set<string>(), new Set<string>()]
    let [replaced, unchanged] = [0, 0]
    beforeInterrupt(() => conflicts.close())
    try {
      // Finds an unknown table or a missing permission before any mistake in the file.
      await this.#sender.check()
      const rows = await this.#pass(
        true,
        (batch) => this.#sender.check(batch),
        (answer, lines) => {
          for (const [at, id, message] of answer.doubts ?? [])
            if (doubts.size < maxWarnings && doubts.size < doubts.add(id).size)
              this.#warn(`line ${lines[at]}: ${message}`)
          conflicts.add(answer, lines)
          replaced += answer.replaced
          unchanged += answer.unchanged
          for (const field of ignored.size < maxWarnings ? answer.ignored : [])
            ignored.add(JSON.stringify(field))
        },
      )
      conflicts.check()
      if (ignored.size > 0)
        this.#warn(`the table's schema does not keep ${[...ignored].join(', ')}`)
      return { rows, added: rows - replaced - unchanged, replaced, unchanged }
    } finally {
      conflicts.close()
    }
  }

  /** Returns the counts of the writes, unless the primary is of release 0.5.0. */
  async write(): Promise<ImportCounts | undefined> {
    const sender = this.#sender
    try {
      await this.#pass(false, (batch) => sender.write(batch))
      return sender.counts
    } finally {
      await sender.close()
    }
  }

  readonly #warn = (message: string): void => (this.#options.warn ?? printWarning)(message)

  /** Reads the next batch while the primary works on the last. Returns the number of rows. */
  async #pass<Answer extends ImportAnswer>(
    isDryRun: boolean,
    submit: (batch: FileBatch) => Promise<Answer>,
    onAnswer?: (answer: Answer, lines: readonly number[]) => void,
  ): Promise<number> {
    const [file, options] = [this.#file, this.#options]
    const progress = new ProgressLine(logEveryMs)
    const warn = isDryRun ? this.#warn : () => {}
    const read = options.format === 'jsonl' ? readJsonLines : readCsv
    let rows = 0
    const send = async (batch: FileBatch, earlier: Promise<void>) => {
      // Only the checks may overlap.
      if (!isDryRun) await earlier
      const answered = submit(batch)
      await Promise.allSettled([earlier, answered])
      await earlier
      const answer = await answered
      const { count, failure } = answer
      onAnswer?.(answer, batch.lines)
      if (failure) throw new LineError(batch.lines[count] ?? 0, failure.message, failure.code)
      rows += count
      progress.show(
        `${isDryRun ? 'checked' : 'wrote'} ${counted(rows, 'row')} (${percent(file.position / file.stats.size)})`,
      )
    }
    let sent = Promise.resolve()
    try {
      for await (const batch of read(file, {
        ...options,
        warn,
        maxLength: this.#maxLength,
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
}

function transportOf(first: RowMember, clients: readonly OperatorClient[]): ImportTransport {
  let primary = first
  return {
    async findPrimary() {
      ;[primary] = await findMembers(clients, 'primary')
      return primary.importFormat ?? 1
    },
    post: (batch) =>
      jsonOf(fetchText(primary.client, '/rows/import', { silentMs, body: JSON.stringify(batch) })),
    now: () => performance.now(),
    sleep,
  }
}
