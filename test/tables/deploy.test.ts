import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { failureOf } from '../service/support.js'
import { faultsOf, fill, scripted, simulate, withRows } from './support.js'

const byGroup = withRows({ indexes: { group: ['group'] } })
const fillGroups = fill(2_000, (key) => ({ group: key % 1_000 }))
const inGroup = (group) => (tables) => [...tables.rows.by('group').keys({ prefix: [group] })]

t.test(
  'code with other replies, names, limits and version stays in sync, and rolls back',
  async (t) => {
    const { pair, write, read, install, switchover, failover } = await simulate()
    const put = ({ rows, notes }, key) => {
      rows.set(key, 'new')
      return notes.update('count', (count) => count + 1, 0)
    }
    const limits = { keys: 2, keyRetentionMs: 0 }
    const next = { ...withRows({}, { notes: table() }), commands: { put }, limits, version: '2' }
    await install(next)
    const since = pair.events.length
    for (const key of 'abcd')
      await write(({ rows }) => rows.set(key, 'old'), { idempotencyKey: key })
    t.equal(await failureOf(pair.call('put', 'e')), 'UNKNOWN_COMMAND not-executed')
    await switchover()
    for (const key of 'efgh') await pair.call('put', key, { idempotencyKey: key })
    await switchover()
    await write(({ rows }) => rows.delete('a'))
    await pair.advance(1_000)
    t.notOk(JSON.stringify(pair.events.slice(since)).includes('loading'))
    await failover()
    t.same(await read(({ rows, notes }) => [rows.size, notes.get('count')]), [7, 4])
    t.same(faultsOf(pair), [])
  },
)

t.test("the primary builds and keeps the index of its standby's code", async (t) => {
  const { pair, write, read, standby, install, switchover } = await simulate()
  await write(fillGroups)
  await install(byGroup)
  await write(({ rows }) => rows.set(3, { group: 7 }))
  await pair.advance(100)
  t.same(inGroup(7)(pair.state(standby())), [3, 7, 1_007])
  await switchover()
  await write(({ rows }) => rows.delete(7))
  await switchover()
  await install({})
  await write(({ rows }) => rows.set(4, { group: 7 }))
  const frames = pair.frameNo(pair.primary)
  await install(byGroup)
  t.equal(pair.frameNo(pair.primary), frames, 'the index has survived the rollback')
  await switchover()
  t.same(await read(inGroup(7)), [3, 4, 1_007])
})

t.test('a rewrite continues on the next primary, and older code refuses its table', async (t) => {
  const parts = withRows({}, { notes: table() })
  const { pair, write, read, install, switchover } = await simulate(parts)
  await write(fill(2_000, (key) => ({ euros: key })))
  const migrate = ({ euros }) => ({ cents: 100 * euros })
  await install(
    withRows({ version: 2, migrate, indexes: { cents: ['cents'] } }, { notes: table() }),
  )
  await switchover()
  t.same(await read(({ rows }) => rows.by('cents').get(199_900)), { cents: 199_900 })
  await switchover()
  t.equal(await failureOf(read(({ rows }) => rows.get(1))), 'TABLE_VERSION executed')
  t.equal(await failureOf(write(({ rows }) => rows.set(1, {}))), 'TABLE_VERSION not-executed')
  await write(({ notes }) => notes.set(1, 'other tables work'))
  await install(withRows({ version: 3, migrate: ({ cents }) => ({ euros: cents / 100 }) }))
  await switchover()
  t.same(await read(({ rows }) => rows.get(1_999)), { euros: 1_999 })
  await pair.assertWhole()
})

t.test('a service with init moves to tables with its keys and timers', async (t) => {
  const add = ({ names }, name, ctx) => {
    ctx.setTimer(name, 20_000)
    return names.push(name)
  }
  const pair = await simulateService(
    defineService({ init: () => ({ names: [] }), commands: { add }, onTimer() {} }),
  )
  const { define, on } = scripted()
  const service = define({
    commands: { add: ({ rows }, name) => rows.set(name, 'added') },
    onTimer: ({ rows }, { name }) => rows.update(name, (row) => `${row} and fired`),
    migrate({ names }, _version, { rows }) {
      for (const name of names) rows.set(name, 'moved')
    },
  })
  pair.install('b', { service })
  pair.restart('b')
  await pair.advance(1_000)
  t.equal(await pair.call('add', 'ann', { idempotencyKey: 'k' }), 1)
  pair.switchover()
  await pair.until(() => pair.primary === 'b')
  t.equal(await pair.call('add', 'ann', { idempotencyKey: 'k' }), 1)
  await pair.call('add', 'bob')
  t.equal(pair.role('a'), 'loading')
  pair.install('a', { service })
  pair.restart('a')
  await pair.until(() => pair.isPaired)
  pair.kill('b')
  await pair.advance(20_000)
  t.same(await on(pair).read(({ rows }) => Object.fromEntries(rows)), {
    ann: 'moved and fired',
    bob: 'added',
  })
})
