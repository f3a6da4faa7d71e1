/** How calls and the results of effects take turns with the maintenance of tables. */

import { table } from 'hotpair/service'
import t from 'tap'
import { faultsOf, fill, simulate } from './support.js'

const effects = {
  mail: {
    run() {},
    done: ({ rows, notes }) => notes.set(notes.size, rows.by('size').get(0)),
  },
}
const stubs = { effects: { mail() {} } }
const versionOf = (options = {}) => ({
  tables: { rows: table({ indexes: { size: ['size'] }, ...options }), notes: table() },
  effects,
})
const mail = (_tables, ctx) => void ctx.start('mail', null)
const countNotes = ({ notes }) => notes.size

/** The primary's code is too old for the table that `done` reads. */
async function withWaitingResult() {
  const simulation = await simulate(versionOf(), stubs)
  const { pair, write, install, switchover } = simulation
  await write(fill(3, (size) => ({ size })))
  await install(versionOf({ version: 2, migrate: (row) => row }))
  await switchover()
  await switchover()
  await write(mail)
  await pair.advance(100)
  return simulation
}

t.test('older code answers calls while a result waits for the newer code', async (t) => {
  const { pair, write, read, switchover } = await withWaitingResult()
  t.equal(await write(countNotes), 0)
  await switchover()
  await pair.assertWhole()
  t.equal(await read(countNotes), 1)
})

t.test('the frame of a result does not advance a rewrite under its done()', async (t) => {
  const { pair, write, read, install, switchover } = await simulate(versionOf(), stubs)
  await write(fill(8_000, (size) => ({ size })))
  // The index is usable until the rewrite reaches a late row.
  const migrate = ({ size }) => {
    pair.clock.spend(0.002)
    return { size: size < 7_000 ? size : -size }
  }
  await install(versionOf({ version: 2, migrate }))
  await switchover()
  await write((tables, ctx) => Array.from({ length: 30 }, () => mail(tables, ctx)).length)
  await pair.assertWhole()
  t.equal(await read(countNotes), 30)
  t.same(faultsOf(pair), [])
})

t.test('calls run between the steps of a rewrite, even if each takes a whole turn', async (t) => {
  const { pair, write, install, switchover } = await simulate(versionOf(), stubs)
  await write(fill(5_000, (size) => ({ size })))
  let rewritten = 0
  const migrate = (row) => {
    rewritten += 1
    pair.clock.spend(0.05)
    return row
  }
  await install(versionOf({ version: 2, migrate }))
  await switchover()
  t.ok((await write(() => rewritten)) < 5_000)
})

t.test('a closing primary does not wait for a result that it cannot run', async (t) => {
  const { pair, read, standby } = await withWaitingResult()
  const next = standby()
  pair.close(pair.primary)
  await pair.advance(500)
  t.equal(pair.primary, next)
  t.equal(await read(countNotes), 1)
})

t.test(
  'a command waits for its index, and holds up only the later calls of its client',
  async (t) => {
    const { pair, on, write, install, switchover } = await simulate(versionOf(), stubs)
    await write(fill(5_000, (size) => ({ size })))
    const migrate = ({ size }) => {
      pair.clock.spend(0.1)
      return { size: -size }
    }
    await install(versionOf({ version: 2, migrate }))
    const waiting = on(pair.connect())
    await pair.run(waiting.write(countNotes))
    await switchover()
    const answers = Promise.all([
      waiting.write(({ rows, notes }) => {
        notes.set(notes.size, 'once')
        try {
          return rows.by('size').get(-4_999)
        } catch {
          return 'went on without the index'
        }
      }),
      waiting.read(countNotes),
    ])
    await pair.advance(100)
    t.equal(await write(countNotes), 0)
    t.same(await pair.run(answers), [{ size: -4_999 }, 1])
    await pair.assertWhole()
  },
)
