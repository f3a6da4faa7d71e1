/** A result, a timer or a message outlasts a handler that the tables obstruct, and then runs once. */

import { table } from 'hotpair/service'
import t from 'tap'
import { codeOf, faultsOf, fill, simulate } from './support.js'

const count = 120
const large = 'x'.repeat(1_000)

/** Each handler uses the rows, and then counts its run. */
function release(options, use, more = {}) {
  const handle = (tables, name) => {
    try {
      use(tables.rows, name)
    } catch (cause) {
      throw new Error('wrapped', { cause })
    }
    tables.runs.update(name, (runs) => runs + 1, 0)
  }
  return {
    tables: { rows: table(options), runs: table(), order: table() },
    effects: {
      pay: {
        run() {},
        done: (tables, id, { value }) => handle(tables, `result ${id} ${value}`) ?? id,
      },
    },
    onTimer(tables, { name, value }, ctx) {
      ctx.clearTimer(name)
      handle(tables, `timer ${value}`)
    },
    onMessage(tables, { data }) {
      const name = `message ${Buffer.from(data)}`
      data.fill(0)
      if (name !== 'message 1') handle(tables, name)
      tables.order.set(tables.order.size, name)
    },
    ...more,
  }
}

async function start(parts) {
  const attempts = new Map()
  const pay = (id) => attempts.set(id, (attempts.get(id) ?? 0) + 1).get(id)
  const simulation = await simulate(parts, { effects: { pay } })
  const { pair, on, write, read } = simulation
  const trigger = async () => {
    const answer = on(pair.connect()).write((_, ctx) => ctx.start('pay', count))
    await write((_, ctx) => {
      for (let id = 0; id < count; id += 1) {
        ctx.start('pay', id)
        ctx.setTimer(`t${id}`, 1, id)
      }
    })
    for (const id of [0, 1, 2]) pair.publish('topic', `${id}`)
    await pair.advance(1_000)
    return { answer }
  }
  const check = async (t, { answer }) => {
    await pair.advance(1_500)
    await pair.assertWhole()
    t.equal(await pair.run(answer), count)
    const runs = await read(({ runs }) => Object.fromEntries(runs))
    const ids = Array.from({ length: count }, (_, id) => id)
    const names = [...ids, count].map((id) => `result ${id} 1`)
    names.push(...ids.map((id) => `timer ${id}`), 'message 0', 'message 2')
    t.same(runs, Object.fromEntries(names.map((name) => [name, 1])))
    t.same(await read(({ order }) => [...order.values()]), ['message 0', 'message 1', 'message 2'])
  }
  return { ...simulation, trigger, check }
}

t.test('work waits for a corrected migrate, through failovers', async (t) => {
  const use = (rows) => rows.get(0)
  const { pair, write, read, install, switchover, failover, trigger, check } = await start(
    release({}, use),
  )
  await write(fill(3, (n) => n))
  const faulty = release({ version: 2, migrate: (n) => (n === 0 ? undefined : n) }, use)
  await install(faulty)
  await switchover()
  await install(faulty)
  const started = await trigger()
  await failover()
  await pair.advance(1_000)
  t.same(await read(({ runs, order }) => [runs.size, order.size]), [0, 0])
  t.same(new Set(faultsOf(pair)), new Set(['MIGRATE']))
  t.ok(pair.faults.length < 6, 'it is not reported for each attempt')
  await install(release({ version: 2, migrate: (n) => n }, use))
  await switchover()
  await check(t, started)
})

t.test('work waits for room in the tables', async (t) => {
  const use = (rows, name) => {
    rows.set(name, large.repeat(200))
    rows.delete(name)
    rows.set('ballast', large.repeat(200))
  }
  const { pair, write, read, trigger, check } = await start(
    release({}, use, { limits: { tableBytes: 500_000 } }),
  )
  await write(fill(480, () => large))
  const started = await trigger()
  t.equal(await read(({ runs }) => runs.size), 0)
  await write(({ rows }) => Array.from(rows.keys({ to: 480 }), (key) => rows.delete(key)).length)
  await check(t, started)
  t.same(faultsOf(pair), ['TABLES_FULL'])
})

t.test('work waits for a pending index', async (t) => {
  const use = (rows) => rows.by('n').get(0)
  const indexes = { n: ['n'] }
  const { pair, write, install, switchover, trigger, check } = await start(
    release({ indexes }, use),
  )
  await write(fill(3_000, (n) => ({ n })))
  const migrate = ({ n }) => {
    pair.clock.spend(0.05)
    return { n: -n }
  }
  await install(release({ indexes, version: 2, migrate }, use))
  await switchover()
  await check(t, await trigger())
  t.same(faultsOf(pair), [])
})

t.test('no effect starts while the kept results are large', async (t) => {
  let runs = 0
  const pay = () => `${++runs} ${large}`
  const effects = {
    pay: {
      run() {},
      concurrency: 1,
      done: ({ rows }, id) => void rows.set(`paid ${id}`, large.repeat(30)),
    },
  }
  const parts = { effects, limits: { tableBytes: 100_000 } }
  const { pair, write, read } = await simulate(parts, { effects: { pay } })
  await write(fill(96, () => large))
  await write((_, ctx) => Array.from({ length: 30 }, (_, id) => ctx.start('pay', id % 2)).length)
  await pair.advance(1_000)
  t.ok(runs >= 8 && runs < 15, `${runs} have run`)
  await write(({ rows }) => Array.from(rows.keys(), (key) => rows.delete(key)).length)
  await pair.assertWhole()
  t.same([runs, await read(({ rows }) => rows.size)], [30, 2])
})

t.test('an effect that needs no index does not wait for one', async (t) => {
  const parts = (options) => ({
    tables: { rows: table({ indexes: { n: ['n'] }, ...options }) },
    effects: { pay: { run() {}, done: () => 'paid' } },
  })
  const { pair, write, install, switchover } = await simulate(parts(), { effects: { pay() {} } })
  await write(fill(5_000, (n) => ({ n })))
  const migrate = ({ n }) => {
    pair.clock.spend(0.05)
    return { n: -n }
  }
  await install(parts({ version: 2, migrate }))
  await switchover()
  t.equal(await write((_, ctx) => ctx.start('pay', 1)), 'paid')
  t.throws(() => pair.state(pair.primary).rows.by('n').get(0), codeOf('INDEX_PENDING'))
})

/** Each message names a row, and the row 'bad' cannot be read after the deployment. */
async function withUnreadableRow(more = {}) {
  const parts = (migrate) => ({
    tables: { rows: table(migrate && { version: 2, migrate }), order: table() },
    onMessage({ rows, order }, { topic, data }) {
      order.set(order.size, `${topic} ${rows.get(`${Buffer.from(data)}`.trim())}`)
    },
    ...more,
  })
  const simulation = await simulate(parts())
  const { pair, write, read, install, switchover } = simulation
  await write(({ rows }) => ['bad', 'good', 'fine'].map((name) => rows.set(name, name)).length)
  const deploy = async (migrate) => {
    await install(parts(migrate))
    await switchover()
    await install(parts(migrate))
  }
  await deploy((row) => (row === 'bad' ? undefined : row))
  const publish = (...messages) => messages.map((each) => pair.publish(each[0], each.slice(2)))
  const order = async () => {
    await pair.advance(1_000)
    return read(({ order }) => [...order.values()])
  }
  return { ...simulation, parts, deploy, publish, order }
}

t.test('an unreadable row holds only its topics, whose messages then run in order', async (t) => {
  const { pair, parts, install, switchover, failover, publish, order } = await withUnreadableRow()
  publish('b bad', 'c good', 'a bad', 'b good', 'c fine')
  t.same(await order(), ['c good', 'c fine'])
  await failover()
  publish(...Array(40).fill('a good'), 'd good')
  t.same((await order()).slice(2), ['d good'])
  await install(parts((row) => row))
  await switchover()
  publish('e bad')
  const held = ['b bad', 'a bad', 'b good', ...Array(40).fill('a good')]
  t.same((await order()).slice(3), [...held, 'e bad'])
  await pair.assertWhole()
  t.same(new Set(faultsOf(pair)), new Set(['MIGRATE']))
})

t.test('held messages run once their row is replaced, and free their room', async (t) => {
  const { pair, write, publish, order } = await withUnreadableRow({
    limits: { tableBytes: 100_000 },
  })
  const held = Array(20).fill(`a good${' '.repeat(500)}`)
  publish('a bad', ...held, 'b good')
  t.same(await order(), [], 'all topics wait once the held messages are large')
  await write(({ rows }) => rows.set('bad', 'repaired'))
  t.same(await order(), ['a repaired', ...held.map(() => 'a good'), 'b good'])
  t.ok(pair.wholeState(pair.primary).rows.kept.isEmpty)
})

t.test("with compatibility '0.4', only the messages of an unreadable row fail", async (t) => {
  const { pair, deploy, publish, order } = await withUnreadableRow({ compatibility: '0.4' })
  publish('a bad', 'a good')
  t.same(await order(), ['a good'])
  t.ok(faultsOf(pair).includes('PROCESS_THREW'))
  await deploy((row) => row)
  t.same(await order(), ['a good'])
})
