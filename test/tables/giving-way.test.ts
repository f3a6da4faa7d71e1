/** Work in the background gives way to queued calls, and still ends. All times are virtual. */

import { longQuery, table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { RowWork } from '#lib/service/gateway/tables/row-work.js'
import { fill, simulate, withRows } from './support.js'

const rowCount = 6_000
const rowMs = 0.03
const { signal } = new AbortController()

/** Each row of the work calls `onRow`. */
async function setUp(t) {
  const gateways = new Set()
  const { onInterval } = RowWork.prototype
  t.capture(RowWork.prototype, 'onInterval', function () {
    onInterval.call(this)
    gateways.add(this)
  })
  const done = { rows: 0 }
  const onRow = (row) => {
    done.rows += 1
    simulation.pair.clock.spend(rowMs)
    return row
  }
  const scan = longQuery(async ({ rows }, limit) => {
    for await (const row of rows.values({ limit })) onRow(row)
  })
  const simulation = await simulate({
    ...withRows(
      { expires: { field: 'until', onExpire: () => onRow() } },
      { imported: table({ row: z.any().transform(onRow) }) },
    ),
    queries: { scan },
  })
  const { pair, write } = simulation
  await write(fill(rowCount, () => ({})))
  await pair.until(() => gateways.size === 2)
  const { control } = [...gateways].find((each) => each.control.list().role === 'primary')
  return { ...simulation, control, done, onRow }
}

const importing =
  (isDryRun) =>
  ({ control }) => {
    const records = Array.from({ length: rowCount }, (_, key) => JSON.stringify({ key, row: 1 }))
    void control.import({ table: 'imported', keys: [], isDryRun, records }, signal)
  }

async function rewrite({ pair, install, switchover, standby, onRow }) {
  const next = standby()
  await install(
    withRows({ version: 2, migrate: (row) => (pair.primary === next ? onRow(row) : row) }),
  )
  await switchover()
}

const works = {
  'a long query': ({ pair }) => void pair.connect().query('scan', rowCount),
  'four long queries': ({ pair }) => {
    for (let count = 0; count < 4; count += 1) void pair.connect().query('scan', rowCount / 4)
  },
  'the check of an import': importing(true),
  'an import': importing(false),
  expiry: ({ write }) => write((tables, { now }) => fill(rowCount, () => ({ until: now }))(tables)),
  'a rewrite': rewrite,
}

/** Resolves with the time and the rows done as of each call. These calls are too slow to share a message. */
function burst({ pair, on, done }) {
  const { write } = on(pair.connect())
  const call = () => {
    pair.clock.spend(0.1)
    return { at: pair.clock.now(), rows: done.rows }
  }
  return Promise.all(Array.from({ length: 2_000 }, () => write(call)))
}

for (const [name, start] of Object.entries(works)) {
  t.test(`queued calls get most of the time beside ${name}`, async (t) => {
    const parts = await setUp(t)
    const { pair, done } = parts
    await start(parts)
    await pair.until(() => done.rows > 0)
    const calls = await pair.run(burst(parts))
    const [first, last] = [calls[200], calls[1_800]]
    const share = ((last.rows - first.rows) * rowMs) / (last.at - first.at)
    t.ok(share > 0.05 && share < 0.2, `the work has a share of ${share}`)
    await pair.until(() => done.rows >= rowCount, 500)
  })
}

t.test('a rewrite that has given way goes on when its member is primary again', async (t) => {
  const parts = await setUp(t)
  const { pair, done, switchover } = parts
  await rewrite(parts)
  const calls = burst(parts)
  await pair.advance(60)
  await switchover()
  t.ok(done.rows < rowCount)
  await pair.run(calls)
  await switchover()
  await pair.until(() => done.rows >= rowCount, 500)
  await pair.assertWhole()
})

t.test('expiry keeps up with queued calls that each add a row', async (t) => {
  const { pair, on, write } = await setUp(t)
  const client = on(pair.connect())
  const add =
    (key) =>
    ({ rows }, { now }) => {
      pair.clock.spend(1.5 * rowMs)
      rows.set(rowCount + key, { until: now })
    }
  await pair.run(Promise.all(Array.from({ length: 4_000 }, (_, key) => client.write(add(key)))))
  const left = await write(({ rows }) => rows.size - rowCount)
  t.ok(left < 1_000, `${left} rows are left`)
})
