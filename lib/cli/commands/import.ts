/** `hotpair import`: checks a file of rows against a table's schema, and then writes them. */

import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { checkOneOf } from '../../config/check.js'
import { count, counted } from '../../operator/text/format.js'
import { parseFlags, parseOrExit } from '../args.js'
import { print, printError, printJson } from '../output.js'
import { createClients, queryFlags, queryUsage } from '../query.js'
import { importFormats } from '../rows/batches.js'
import { formatOfPath } from '../rows/formats.js'
import { Importer } from '../rows/importer.js'
import { findMembers, reportFailure } from '../rows/members.js'
import { LineError, TextFile } from '../rows/text-file.js'
import { beforeInterrupt } from '../signals.js'

const usage = `usage: hotpair import TABLE FILE [OPTION...]

Check all of FILE against the schema of TABLE, and then write its rows in batches. A row replaces the
stored one with its key. FILE may be - for standard input. The pair needs operator.rows: "write".

options:
${queryUsage}
  --key FIELD        The column or field with the key. Repeat it for a key that is an array.
                     A file from 'hotpair rows' needs none
  --format FORMAT    jsonl or csv (default: by the extension of FILE); or, for tabs without
                     quotes, tsv or postgres (the text format of COPY)
  --decimal MARK     , or . before a fraction. The other may then group thousands
  --null TEXT        A cell with this text and no quotes is NULL, and any other is not
  --dry-run          Only check, and count the rows that would be added and replaced
  --json             Print one line of JSON: { "rows", "added", "replaced", "unchanged", "written" },
                     or { "code", "message", "line", "written" }

examples:
  hotpair import orders orders.jsonl --config a.jsonc
  hotpair import prices prices.csv --key sku --config a.jsonc

exit codes:
  0  all rows are written, or valid
  1  the import has stopped; the message has the line and the number of rows written
  2  invalid arguments, or an unknown table
  3  no primary is reachable`

export async function importCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { table, path, clients, isDryRun, isJson } = options
  let file: TextFile | undefined
  let importer: Importer | undefined
  const outcome = () => {
    const written = `${counted(importer?.written ?? 0, 'row')} written`
    const line = importer?.uncertainLine
    return line === undefined
      ? `; ${written}`
      : `; at least ${written}, and none after line ${line}`
  }
  beforeInterrupt(() => printError(`interrupted${outcome()}`))
  try {
    file = await TextFile.open(path)
    const [primary] = await findMembers(clients, 'primary')
    importer = new Importer(file, primary, options)
    const forecast = await importer.check()
    const report = { ...forecast, ...(isDryRun ? {} : await importer.write()) }
    if (isJson) return printJson({ ...report, written: importer.written })
    const { rows, ...kinds } = report
    const details = Object.entries(kinds).map(([kind, number]) => `${count(number)} ${kind}`)
    print(
      `${isDryRun ? 'would import' : 'imported'} ${counted(rows, 'row')} into ${table}: ${details.join(', ')}`,
    )
  } catch (error) {
    const code = isPairError(error) ? error.code : undefined
    const line = error instanceof LineError ? error.line : undefined
    if (isJson) printJson({ code, message: reasonOf(error), line, written: importer?.written ?? 0 })
    reportFailure(error, outcome())
  } finally {
    await file?.close()
  }
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    key: { type: 'string', multiple: true },
    format: { type: 'string' },
    decimal: { type: 'string' },
    null: { type: 'string' },
    'dry-run': { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const [table, path, ...others] = positionals
  if (table === undefined || path === undefined || others.length > 0)
    throw new ConfigError('arguments', 'expected a table and a file')
  const given = values.format ?? (/\.tsv$/i.test(path) ? 'csv' : formatOfPath(path))
  if (given === undefined)
    throw new ConfigError(
      '--format',
      path === '-'
        ? 'standard input needs --format'
        : `${path} does not end with .csv or .jsonl; save it as one of those, or give --format`,
    )
  if (given === 'jsonl' && values.null !== undefined)
    throw new ConfigError('--null', '--null is not for JSON Lines, which have null')
  const { decimal } = values
  return {
    ...{ table, path, keys: values.key ?? [], isDryRun: values['dry-run'], isJson: values.json },
    format: checkOneOf('--format', given, importFormats),
    decimal: decimal === undefined ? decimal : checkOneOf('--decimal', decimal, ['.', ',']),
    nullMark: values.null,
    clients: createClients(values, [], process.env),
  }
}
