/** `rows`, which is also a part of `tables`: long queries, exports and imports beside SQLite. */

import { execFile } from 'node:child_process'
import { appendFileSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Stage } from '../service/stage.js'
import { atMost, type Benchmark, type Findings, type Row, type Scale } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { median, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { onStage, type Plan, planOf, whileWriting } from './plan.js'
import { createOrder, keyOf } from './rows.js'
import { timeOf } from './subjects.js'

const cli = fileURLToPath(new URL('cli/main.js', import.meta.resolve('hotpair')))
const exec = promisify(execFile)
/** The cache holds the whole database, as the tables are in memory too. */
const sqliteSchema = `PRAGMA cache_size = -1000000;
  CREATE TABLE orders (key TEXT PRIMARY KEY, customer TEXT, symbol TEXT, quantity INTEGER, price INTEGER, at INTEGER) WITHOUT ROWID;
  CREATE INDEX customer ON orders (customer)`

/** By the name of the work, in milliseconds. */
type Samples = Map<string, { readonly times: number[]; readonly pauses: number[] }>

interface Trial extends Plan {
  readonly folder: string
  readonly samples: Samples
  /** Added to the names. A trial with one measures only the import and the export. */
  readonly suffix: string
}

const hasSqlite = () => isInstalled('sqlite3')

function writeCsv(path: string, rows: number): void {
  appendFileSync(path, `key,${Object.keys(createOrder())}\n`)
  for (let first = 0; first < rows; first += 100) {
    const lines = Array.from(
      { length: 100 },
      (_, at) => `${keyOf(first + at)},${Object.values(createOrder())}\n`,
    )
    appendFileSync(path, lines.join(''))
  }
}

async function measure(
  stage: Stage,
  { rows, rest, folder, samples, suffix }: Trial,
): Promise<void> {
  const { members, client, primary, start, folderOf } = await stage.deployedPair(
    {},
    { isIndexed: true },
  )
  const [csv, database] = [join(folder, 'orders.csv'), join(folder, 'orders.db')]
  const [own, standby] = (await primary()) === 'a' ? (['a', 'b'] as const) : (['b', 'a'] as const)
  const url = await members[own].ask<string>('operator')
  const hotpair = (...args: string[]) => exec(process.execPath, [cli, ...args, '--url', url])
  const sample = async (name: string, work: () => Promise<unknown>) => {
    await rest()
    await whileWriting(client, rows, () => sleep(Math.min(1_000, rows / 100)))
    const { result, longest } = await whileWriting(client, rows, () => timeOf(work))
    const { times = [], pauses = [] } = samples.get(name + suffix) ?? {}
    samples.set(name + suffix, { times: [...times, result], pauses: [...pauses, longest] })
  }
  mkdirSync(folder, { recursive: true })
  const load = async () => {
    const { stdout } = await hotpair('import', 'imported', csv, '--json')
    if (JSON.parse(stdout).written !== rows) throw new Error('the import has lost rows')
  }
  writeCsv(csv, rows)
  await client.ask('fill', rows)
  await sample('export', () => hotpair('rows', 'orders', '--output', join(folder, 'orders.jsonl')))
  if (suffix !== '') return sample('import', load)
  await sample('long query', () => client.ask('sum'))
  if (hasSqlite()) {
    await sample('sqlite3 .import', () =>
      exec('sqlite3', [database, sqliteSchema, `.import --csv --skip 1 "${csv}" orders`]),
    )
    const sqlite = await stage.child('sqlite.js', ['open', database])
    await sample('node:sqlite', () => sqlite.ask('sum'))
  }
  await members[standby].end()
  rmSync(folderOf(standby), { recursive: true })
  await sample('join', () => start(standby).then(primary))
  await sample('import', load)
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const samples: Samples = new Map()
  const trial = (factor: number, suffix: string) =>
    withFolders((next) =>
      onStage((stage) =>
        measure(stage, { ...planOf(scale, signal, factor), folder: next(), samples, suffix }),
      ),
    )
  const large = ', ten times the rows'
  for (let round = planOf(scale, signal, 1).rounds; round > 0; round--) await trial(1, '')
  await trial(10, large)
  const rowsOf = (name: string, kind: 'times' | 'pauses') =>
    Array.from(
      samples,
      ([subject, each]): Row => ({ subject, case: name, unit: 'ms', ...summarize(each[kind]) }),
    )
  const target = (kind: 'times' | 'pauses', names: readonly string[], bound: number) => {
    const [one, other] = names.map((name) => samples.get(name)?.[kind])
    const label = `${kind === 'times' ? 'time' : 'pause'}: ${names.join(' / ')}`
    return one && other ? [atMost(label, median(one) / median(other), bound)] : []
  }
  return {
    rows: [...rowsOf('duration', 'times'), ...rowsOf('longest write meanwhile', 'pauses')],
    targets: [
      ...target('times', ['long query', 'node:sqlite'], 1),
      ...['long query', 'export'].flatMap((name) => target('pauses', [name, 'join'], 1.5)),
      ...target('times', ['import', 'sqlite3 .import'], 4),
      ...['export', 'import'].flatMap((name) => target('times', [name + large, name], 12)),
    ],
    skipped: hasSqlite() ? [] : [{ subject: 'SQLite', reason: 'it needs sqlite3' }],
    notes: [],
  }
}

export const reading: Benchmark = {
  name: 'rows',
  what: 'long queries, exports and imports beside SQLite',
  run,
}
