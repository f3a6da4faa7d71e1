/**
 * Holds live results on both members against repeating every query after every change. The argument
 * is the number of seeds.
 */

import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { Dependents } from '#lib/tables/dependents.js'
import { ReadSet } from '#lib/tables/read-set.js'
import { ClientNetwork } from '#lib/testing/client-network.js'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { collect } from '../service/live-support.js'
import { simulate, withRows } from './support.js'

const seeds = Number(process.argv[2]) || 2
const [keyCount, groupCount] = [30, 5]

function queryOf(any: (count: number) => number, at: number) {
  const [key, group, count] = [any(keyCount), any(groupCount), 1 + any(3)]
  const order = { reverse: any(2) === 0, limit: [0, 1, 3, 10, Infinity][any(5)] }
  const bounds = [{}, { from: key }, { to: key }, { from: key, to: key + 6 }][any(4)]
  const kinds = [
    ({ rows }) => rows.get(key) ?? null,
    ({ rows }) => [rows.has(key), rows.size],
    ({ rows }) => rows.get(rows.get(key)?.next ?? 0) ?? null,
    ({ rows }) => [...rows.range({ ...bounds, ...order })],
    ({ rows }) => [rows.has(key), ...rows.keys({ ...bounds, ...order })],
    ({ rows }) => rows.by('group').get(group) ?? null,
    ({ rows }) => [...rows.by('group').range({ prefix: [group], ...order })],
    ({ rows }) => [...rows.by('group').keys({ from: group, ...order })],
    ({ rows }) => {
      const values = rows.values({ ...bounds, reverse: order.reverse })
      return Array.from({ length: count }, () => values.next().value ?? null)
    },
  ]
  return kinds[at % kinds.length]
}

function changeOf(any: (count: number) => number) {
  const [key, other] = [any(keyCount), any(keyCount)]
  const row = { group: any(groupCount), next: other }
  if (any(40) === 0) return ({ rows }) => [...rows.keys()].map((each) => rows.delete(each))
  return [
    ({ rows }) => rows.set(key, row),
    ({ rows }) => rows.update(key, (old) => ({ ...old, next: other }), row),
    ({ rows }) => rows.delete(key),
    ({ rows }) => [rows.delete(other), rows.set(key, row)],
    ({ rows }) => [rows.set(key, row), rows.update(-1, Object)],
  ][any(5)]
}

/** Runs `run` while `wrap(original)` replaces a method. */
async function withMethod([{ prototype }, name, wrap], run) {
  const original = prototype[name]
  prototype[name] = wrap(original)
  try {
    return await run()
  } finally {
    prototype[name] = original
  }
}

function connectTo(pair, id) {
  const wrap = (connect) =>
    function (clock, timeoutMs) {
      return connect.call(this, clock, timeoutMs, { members: [id] })
    }
  return withMethod([ClientNetwork, 'connect', wrap], () => pair.connect())
}

async function check(seed: number) {
  const random = seededRandom(seed)
  const any = (count: number) => Math.floor(count * random())
  const scripts = Array.from({ length: 45 }, (_, at) => queryOf(any, at))
  const queries = {
    one: (tables, at) => scripts[at](tables),
    all: (tables) => scripts.map((script) => script(tables)),
  }
  const first = { ...withRows({ indexes: { group: ['group'] } }), queries }
  const migrate = (row) => ({ ...row, group: (row.group + 1) % groupCount })
  const indexes = { group: ['group', 'next'] }
  const second = { ...withRows({ indexes, version: 2, migrate }), queries }
  const { pair, write, install, switchover, failover } = await simulate(first, { seed })
  const clients = [await connectTo(pair, 'a'), await connectTo(pair, 'b')]
  const views = clients.map((client) => scripts.map((_, at) => collect(client.live('one', at))))
  const compare = async (afterMs: number) => {
    await pair.advance(afterMs)
    const expected = await pair.query('all')
    for (const view of views)
      deepStrictEqual(
        view.map((seen) => seen.at(-1)),
        expected,
      )
  }
  const deploy = () => install(second)
  for (const event of [Object, failover, () => pair.breakLink(), deploy, switchover, deploy]) {
    await event()
    await compare(2_500)
    for (let step = 0; step < 15; step += 1) {
      // The later changes of a burst arrive while queries are due, run or pause.
      for (let left = any(3); left >= 0; left -= 1) {
        await write(changeOf(any)).catch(({ code }) => deepStrictEqual(code, 'ERR_HOTPAIR_NO_ROW'))
        await pair.advance(2 * random())
      }
      await compare(200)
    }
  }
}

t.test('live results are those of repeated queries', async (t) => {
  for (let seed = 1; seed <= seeds; seed += 1) await t.resolves(check(seed), `seed ${seed}`)
})

t.test('that holds for read sets that overflow', async (t) => {
  await t.resolves(
    withMethod([Dependents, 'createReadSet', () => () => new ReadSet(600)], () => check(1)),
  )
})

for (const method of ['addRange', 'addKey', 'addSize']) {
  t.test(`a canary that forgets ${method} is caught`, async (t) => {
    const checked = withMethod([ReadSet, method, () => () => {}], () => check(1))
    await t.rejects(checked, { code: 'ERR_ASSERTION' })
  })
}
