import { randomBytes } from 'node:crypto'
import t from 'tap'
import { failureOf, take } from '../service/support.js'
import { faultsOf, fill, simulate } from './support.js'

const random = () => randomBytes(8).toString('hex')

t.test('a handler runs once, and its rows and reply survive two failovers', async (t) => {
  const { pair, write, read, failover } = await simulate()
  let runs = 0
  const place = ({ rows }) => {
    const id = random()
    rows.set(id, { runs: ++runs, at: new Date(5), cents: 7n })
    return id
  }
  const id = await write(place, { idempotencyKey: 'k' })
  await failover()
  await failover()
  t.equal(await pair.call('run', 0, { idempotencyKey: 'k' }), id)
  t.strictSame(await read(({ rows }) => [...rows]), [[id, { runs: 1, at: new Date(5), cents: 7n }]])
  t.equal(runs, 1)
  await pair.assertWhole()
  t.same(faultsOf(pair), [])
})

t.test('events, outputs, timers and effects are those of the one run', async (t) => {
  const parts = {
    events: { made: {} },
    deliver() {},
    onTimer: ({ rows }, { name, value }) => rows.set(name, value),
    effects: {
      pay: { run() {}, done: ({ rows }, _, { value }) => rows.update('paid', () => value, 0) },
    },
  }
  const pay = (args, { sleep }) => sleep(500).then(() => args)
  const { pair, on, read, failover } = await simulate(parts, { effects: { pay } })
  const client = pair.connect()
  const events = take(client.subscribe('made'), 1)
  const answer = on(client).write((_, ctx) => {
    const id = random()
    ctx.publish('made', id)
    ctx.send(Buffer.from(id), { channel: 'out' })
    ctx.setTimer('fired', 300, id)
    ctx.setTimer('cleared', 300, id)
    ctx.clearTimer('cleared')
    return ctx.start('pay', id)
  })
  await pair.advance(50)
  await failover()
  await failover()
  const id = await pair.run(answer)
  t.same(await pair.run(events), [id])
  t.same(
    pair.outputs('out').map(({ data }) => Buffer.from(data).toString()),
    [id],
  )
  t.same(await read(({ rows }) => Object.fromEntries(rows)), { fired: id, paid: id })
  await pair.assertWhole()
  t.same(faultsOf(pair), [])
})

t.test('a handler that throws leaves nothing on either member', async (t) => {
  const onTimer = ({ rows }) => rows.set('fired', 1)
  const { pair, write } = await simulate({ deliver() {}, onTimer })
  await write(fill(2, String))
  const failing = write(({ rows }, ctx) => {
    rows.set(0, 'changed')
    rows.delete(1)
    rows.set(2, 'new')
    rows.set(0, 'again')
    ctx.send(Buffer.from('x'))
    ctx.setTimer('t', 1)
    throw new Error('no')
  })
  t.equal(await failureOf(failing), 'HANDLER executed')
  await pair.advance(100)
  for (const id of ['a', 'b']) t.same([...pair.state(id).rows.values()], ['0', '1'])
  t.same(pair.delivered, [])
  await pair.assertWhole()
})

t.test('a timer that has failed fires again on the next primary', async (t) => {
  let attempts = 0
  const onTimer = ({ rows }) => {
    rows.set(++attempts, true)
    if (attempts === 1) throw new Error('no')
  }
  const { pair, write, read, failover } = await simulate({ onTimer })
  await write((_, ctx) => ctx.setTimer('t', 1))
  await pair.advance(20)
  await failover()
  await pair.advance(500)
  t.same(await read(({ rows }) => [...rows.keys()]), [2])
  t.same(faultsOf(pair), ['PROCESS_THREW'])
})

t.test('calls whose changes exceed one frame all run once, in order', async (t) => {
  const { pair, on, read, failover } = await simulate()
  const { write } = on(pair.connect())
  const append = (length) =>
    write(({ rows }) => rows.update(rows.size, () => 'x'.repeat(length), 0) && rows.size)
  for (let count = 0; count < 20; count += 1) await pair.run(append(1))
  const sizes = await pair.run(Promise.all(Array.from({ length: 8 }, () => append(400_000))))
  t.same(sizes, [21, 22, 23, 24, 25, 26, 27, 28])
  await failover()
  await failover()
  t.same(await read(({ rows }) => [rows.size, rows.get(27).length]), [28, 400_000])
  t.same(faultsOf(pair), [])
})
