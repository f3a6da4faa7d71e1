/** `hotpair rows`: shows or exports the rows of a table, from a running pair or a backup. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { ConfigError, PairError } from '../../api/errors.js'
import type { ExportEnd, RowQuery } from '../../api/rows.js'
import type { TableStatus } from '../../api/service-status.js'
import { checkOneOf } from '../../config/check.js'
import { syncFile } from '../../files/own-folder.js'
import { count, counted } from '../../operator/text/format.js'
import { printable } from '../../util/printable.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import {
  alignColumns,
  ProgressLine,
  print,
  printError,
  printJson,
  printWarning,
} from '../output.js'
import { createClients, queryFlags, queryUsage } from '../query.js'
import { type Format, formatOfPath, RowFormatter } from '../rows/formats.js'
import { reportFailure } from '../rows/members.js'
import { openPair, openStored, type RowSource } from '../rows/sources.js'
import { beforeInterrupt } from '../signals.js'

const usage = `usage: hotpair rows [TABLE] [OPTION...]

Show or export the rows of TABLE as of one moment, or list the tables. A running pair needs
operator.rows, and does not pause. A VALUE is JSON or plain text, and takes the stored values' type.

options:
${queryUsage}
  --backup PATH      Read a backup or a storage folder instead, without the application's code
  --by INDEX         Sort and select by this index instead of the key
  --key VALUE        Only the row with this key, or the rows with these values in the index
  --prefix VALUE     Only those that begin with this text, or with the elements of this array
  --from VALUE       Only those from this one on
  --to VALUE         Only those before this one
  --failed           Only the rows that migrate fails on, as they are stored
  --duplicates INDEX
                     Only the rows that share their values in this index
  --reverse          Begin with the last
  --limit N          At most N rows (default: 20, and all with --output)
  --all              No limit
  --cursor TEXT      Continue where an earlier command has stopped
  --format FORMAT    table, jsonl or csv (default: table, or by the extension of --output)
  --json             The same as --format jsonl
  --spreadsheet      CSV with a byte order mark, in which text such as -12.50 counts as a number
  --output FILE      Write to this new file, which appears only if it is complete

examples:
  hotpair rows orders --config a.jsonc --by customer --prefix '["c7"]'
  hotpair rows orders --backup night.hotpair --output orders.jsonl

exit codes:
  0  the output is complete
  1  the rows cannot be read or written, or the output is incomplete
  2  invalid arguments, or an unknown table or index
  3  no member is reachable`

const otherFormats = /\.(tsv|tab|xlsx?|ods|gz|zip|zst|xz|bz2|parquet|sql|xml|ya?ml|html?)$/i
const text = { type: 'string' } as const
const flag = { type: 'boolean', default: false } as const

interface Export {
  readonly source: RowSource
  readonly query: RowQuery
  readonly format: Format
  readonly isForSpreadsheet: boolean
}

export async function rowsCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { query, format, output, backup, clients, isForSpreadsheet } = options
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // The reader may leave, as with `| head`, but a full disk is a failure.
    if (error.code !== 'EPIPE') reportFailure(error)
    process.exit()
  })
  try {
    if (output !== undefined) checkIsNew(output)
    const source = await (backup === undefined ? openPair(clients) : openStored(backup))
    if (query === undefined) return listTables(source.tables, format)
    if (output !== undefined && otherFormats.test(output))
      printWarning(
        `${printable(output)} will have the format ${format}, whatever its name says; use .jsonl or .csv`,
      )
    const parts = { source, query, format, isForSpreadsheet }
    const { cursor } = await (output === undefined ? printRows(parts) : saveRows(parts, output))
    if (cursor !== undefined) printError(`more rows follow; use --all, or --cursor ${cursor}`)
  } catch (error) {
    reportFailure(error)
  }
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    ...{ backup: text, by: text, key: text, prefix: text, from: text, to: text, duplicates: text },
    ...{
      limit: text,
      cursor: text,
      format: text,
      output: text,
      failed: flag,
      reverse: flag,
      all: flag,
      spreadsheet: flag,
    },
  })
  if (values.help) return 'help'
  const { backup, output, all, by, key, prefix, from, to, duplicates, cursor, failed, reverse } =
    values
  const selection = { by, key, prefix, from, to, duplicates, cursor, failed, reverse }
  const [table] = positionals
  if (
    positionals.length > 1 ||
    (!table && [output, all, ...Object.values(selection)].some(Boolean))
  )
    throw new ConfigError('table', `expected one table, got ${positionals.length}`)
  if (all && values.limit !== undefined)
    throw new ConfigError('--all', 'give --all or --limit, but not both')
  if (backup !== undefined && values.url)
    throw new ConfigError('--backup', 'give --backup or --url, but not both')
  // A table shortens its cells, so it is no default for a file.
  const { spreadsheet: isForSpreadsheet } = values
  const usual = isForSpreadsheet
    ? 'csv'
    : output === undefined
      ? 'table'
      : (formatOfPath(output) ?? 'jsonl')
  const format = checkOneOf('--format', values.format ?? (values.json ? 'jsonl' : usual), [
    'table',
    'jsonl',
    'csv',
  ])
  if (isForSpreadsheet && format !== 'csv')
    throw new ConfigError('--spreadsheet', '--spreadsheet needs the format csv')
  const bounds = { default: all || output !== undefined ? 0 : 20, min: 1, max: 2 ** 48 }
  const limit = integerFlag('--limit', values.limit, bounds) || undefined
  const query =
    table === undefined ? undefined : { table, limit, columns: format !== 'jsonl', ...selection }
  const clients = backup === undefined ? createClients(values, [], process.env) : []
  return { query, format, output, backup, clients, isForSpreadsheet }
}

function listTables(tables: readonly TableStatus[], format: Format): void {
  if (format === 'jsonl') return printJson({ tables })
  const rows = tables.map(({ name, rows, version, indexes }) =>
    [name, count(rows), `${version}`, indexes.map((each) => each.name).join(', ')].map(printable),
  )
  print(...alignColumns([['table', 'rows', 'version', 'indexes'], ...rows]))
}

async function printRows({ source, query, format, isForSpreadsheet }: Export): Promise<ExportEnd> {
  const { stdout } = process
  const formatter = new RowFormatter(format, stdout.isTTY, isForSpreadsheet)
  await source.export(query, (lines) =>
    stdout.write(formatter.push(lines)) ? undefined : once(stdout, 'drain'),
  )
  return formatter.finish()
}

async function saveRows(
  { source, query, format, isForSpreadsheet }: Export,
  path: string,
): Promise<ExportEnd> {
  const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`
  const remove = () => rmSync(temporary, { force: true })
  const [formatter, progress] = [
    new RowFormatter(format, false, isForSpreadsheet),
    new ProgressLine(),
  ]
  beforeInterrupt(remove)
  const file = await open(temporary, 'wx', 0o600)
  try {
    await source
      .export(query, (lines) => {
        if (progress.isDue) progress.show(counted(formatter.rowCount, 'row'))
        return file.appendFile(formatter.push(lines))
      })
      .finally(() => progress.clear())
    const end = formatter.finish()
    await syncFile(file)
    checkIsNew(path)
    await rename(temporary, path)
    print(`exported ${counted(formatter.rowCount, 'row')} to ${path}`)
    return end
  } finally {
    await file.close()
    remove()
  }
}

function checkIsNew(path: string): void {
  if (existsSync(path))
    throw new PairError('ERR_HOTPAIR_OPERATOR', `${path} already exists; nothing was written`)
}
