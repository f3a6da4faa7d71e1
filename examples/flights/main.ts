/**
 * `npm run flights [-- COUNT]`: loads flights through kills and a deployment, and exits with 0 if all
 * answers equal those of a single process. The records are from the U.S. Bureau of Transportation
 * Statistics, as published in the npm package vega-datasets.
 */

import { deepStrictEqual } from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import { flights, loadRecords } from '../demo/records.js'
import {
  endpoints,
  importCsv,
  type Release,
  type Roles,
  roles,
  start,
  startWitness,
  stop,
} from './deployment.js'
import {
  type Added,
  expectedLongest,
  expectedPunctuality,
  expectedReport,
  expectedRow,
} from './expected.js'
import type { Flight, service as first } from './first.js'
import type { service as second } from './second.js'

const records = loadRecords(flights())
const count = Number(process.argv[2] ?? records.length)
if (!Number.isInteger(count) || count < 1_000 || count > records.length) {
  console.error(`usage: npm run flights -- [COUNT from 1000 to ${records.length}]`)
  process.exit(2)
}
const all = records.slice(0, count).map((line): Flight => JSON.parse(line))
const waiting = [...all]
const added: Added[] = []
let release: Release = 'first'

const startBoth = () => Promise.all([start('a', release), start('b', release)])

async function killPrimary([primary]: Roles): Promise<void> {
  await stop(primary, 'SIGKILL')
  await start(primary, release)
}

async function deploy([primary, standby]: Roles): Promise<void> {
  release = 'second'
  for (const member of [standby, primary]) {
    await stop(member, 'SIGTERM')
    await start(member, release)
  }
}

async function killBoth(): Promise<void> {
  await Promise.all([stop('a', 'SIGKILL'), stop('b', 'SIGKILL')])
  await startBoth()
}

/** There is no retry here: the client resends a call, and the pair keeps one run of it. */
async function add(batch: Flight[]): Promise<void> {
  const reply = await client.call('add', batch)
  const ids = 'ids' in reply ? reply.ids : reply
  added.push(...batch.map((flight, at) => ({ ...flight, id: String(ids[at]) })))
}

/** Starts `step` with calls in flight, and sends single flights while it runs, so that they last. */
async function loadThrough(step: () => Promise<void>, part: Flight[]): Promise<void> {
  const inFlight = Array.from({ length: 8 }, () => add(part.splice(0, 25)))
  await inFlight[0]
  const done = Promise.all([step(), ...inFlight])
  while (!(await Promise.race([done, sleep(10)]))) await add(part.splice(0, 1))
  while (part.length > 0) await add(part.splice(0, 200))
}

async function compare(): Promise<void> {
  deepStrictEqual(await client.query('report'), expectedReport(added, release))
  for (let at = 0; at < added.length; at += 1_000) {
    const page = added.slice(at, at + 1_000)
    const ids = page.map(({ id }) => id)
    deepStrictEqual(
      (await client.query('get', ids)).map((row) => ({ ...row, addedAt: typeof row?.addedAt })),
      page.map((flight) => ({ ...expectedRow(flight, release), addedAt: 'number' })),
    )
  }
}

/** The primary is killed during the reports, and between the first two pages. */
async function readHistory(): Promise<void> {
  const before = await roles()
  let page = await client.query('longest')
  const reports = Array.from({ length: 8 }, () => client.query('punctuality'))
  await Promise.race(reports)
  await killPrimary(before)
  const expected = expectedPunctuality(all)
  for (const report of reports) deepStrictEqual(await report, expected)
  const rows = [...page.rows]
  while (page.cursor !== undefined) {
    page = await client.query('longest', page.cursor)
    rows.push(...page.rows)
  }
  deepStrictEqual(
    rows.map(([, row]) => row),
    expectedLongest(all),
  )
  console.log(
    `through a kill: the long query and the pages of ${rows.length} rows equal those of one process`,
  )
}

startWitness()
await startBoth()
const client = await connect<typeof first | typeof second>({ endpoints, timeoutMs: 60_000 })
const steps = Object.entries({
  'a kill of the primary': killPrimary,
  'a kill of the next primary': killPrimary,
  'a deployment': deploy,
  'a kill of both': killBoth,
})
for (const [name, step] of steps) {
  const before = await roles()
  await loadThrough(() => step(before), waiting.splice(0, Math.ceil(count / steps.length)))
  await compare()
  console.log(`after ${name}: ${added.length} flights, and the answers equal those of one process`)
}
const lines = all.map(({ delay, distance, time }, id) => [id, delay, distance, time].join())
console.log(await importCsv('history', ['id,delay,distance,time', ...lines]))
await readHistory()
process.exit()
