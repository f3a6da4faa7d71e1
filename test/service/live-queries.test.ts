/** Live queries on a simulated pair. The argument is the number of seeds with faults. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { peerOf } from '#lib/util/branded.js'
import { collect, counterOf, kinds, runs } from './live-support.js'

const seeds = Number(process.argv[2]) || 1

async function start(service = counterOf(), options = {}) {
  const pair = await simulateService(service, { effects: { add: () => {} }, ...options })
  const add = async (by = 1) => {
    await pair.call('add', by)
    await pair.advance(200)
  }
  runs.count = 0
  return { pair, add, client: pair.connect() }
}

const faults = [
  (pair, id) => pair.restart(id),
  (pair, id) => pair.hang(id, 700),
  (pair) => pair.switchover(),
  (pair) => pair.breakLink(),
  (pair) => pair.disconnectClients(),
]

for (const [kind, options] of Object.entries(kinds)) {
  t.test(
    `${kind}: commands, timers and effects give results, and an idle pair runs nothing`,
    async (t) => {
      let finish: () => void
      const effects = {
        add: () =>
          new Promise((resolve) => {
            finish = resolve
          }),
      }
      const { pair, client, add } = await start(counterOf(options), { effects })
      const seen = collect(client.live('count'))
      await pair.until(() => seen.length > 0)
      await add()
      await add(0)
      await pair.call('addByTimer')
      await pair.until(() => seen.includes(2))
      await pair.call('addByEffect')
      await pair.advance(200)
      finish()
      await pair.until(() => seen.includes(3))
      pair.kill(pair.primary)
      await pair.advance(500)
      t.strictSame(seen, [0, 1, 2, 3])
      const work = () => [runs.count, pair.frameNo(pair.primary)]
      const before = work()
      await pair.advance(2_000)
      t.strictSame(work(), before)
    },
  )

  t.test(`${kind}: a change that the standby lacks is not shown`, async (t) => {
    const { pair, client } = await start(counterOf(options), { windowMs: 400 })
    const seen = collect(client.live('count'))
    await pair.call('addByTimer')
    await pair.advance(450)
    pair.cut()
    await pair.advance(200)
    t.equal(pair.state(pair.primary).rows.size, 1)
    t.strictSame(seen, [0])
    pair.heal()
    await pair.until(() => seen.includes(1))
  })

  t.test(`${kind}: results follow a deployment`, async (t) => {
    const { pair, client, add } = await start(counterOf(options))
    const seen = collect(client.live('count'))
    const service = counterOf(options, { count: ({ rows }) => -rows.get('count').n })
    const old = pair.primary
    await pair.until(() => seen.length > 0)
    for (const id of [old, peerOf(old)]) pair.install(id, { service })
    pair.restart(peerOf(old))
    await pair.until(() => pair.isPaired)
    await add()
    await add()
    pair.close(old)
    await pair.until(() => seen.includes(-2) && pair.role(old) === 'down')
    pair.start(old)
    await add()
    t.strictSame(seen, [0, 1, 2, -2, -3])
  })

  t.test(`${kind}: through faults, results only advance, and end at the latest`, async (t) => {
    for (let seed = 1; seed <= seeds; seed += 1) {
      const { pair, client } = await start(counterOf(options), { seed, latencyMs: 3 })
      const random = seededRandom(seed)
      const lists = []
      for (const [round, fault] of faults.entries()) {
        lists.push(collect(pair.connect().live('count')))
        const faultAt = Math.floor(4 * random())
        for (let step = 0; step < 4; step += 1) {
          void client.call('add')
          await pair.advance(60 * random() ** 2)
          if (step === faultAt) fault(pair, random() < 0.7 ? pair.primary : peerOf(pair.primary))
        }
        await pair.until(() => lists.every((seen) => seen.at(-1) === 4 * (round + 1)))
        await pair.advance(800)
        await pair.until(() => pair.isPaired)
      }
      const ordered = lists.map((seen) => [...new Set(seen)].sort((a, b) => a - b))
      t.strictSame(lists, ordered, `seed ${seed}`)
    }
  })
}

t.test('a new history gives its own result', async (t) => {
  const { pair, client, add } = await start()
  await add()
  const seen = collect(client.live('count'))
  await pair.until(() => seen.length > 0)
  for (const action of ['kill', 'start']) for (const id of ['a', 'b']) pair[action](id)
  await pair.until(() => seen.length > 1)
  t.strictSame(seen, [1, 0])
})

t.test('equal queries share a run only within one caller', async (t) => {
  const { pair, add } = await start()
  const clients = ['ann', 'ann', 'ann', 'bob'].map((caller) => pair.connect({ caller }))
  for (const client of clients) collect(client.live('count'))
  const lists = clients.map((client) => collect(client.live('mine')))
  await pair.advance(200)
  runs.count = 0
  await add()
  t.equal(runs.count, 2)
  t.strictSame(lists.map(String), [...Array(3).fill('ann 0,ann 1'), 'bob 0,bob 1'])
})

t.test('the rate is bounded, and a newcomer never gets an earlier run', async (t) => {
  const { pair, client } = await start()
  collect(client.live('count'))
  const since = pair.nowMs
  for (let count = 0; count < 200; count += 1) await pair.call('add')
  t.equal((await pair.run(client.live('count').next())).value, 200)
  t.ok(runs.count <= 1 + (pair.nowMs - since) / 50)
})

t.test('a slow reader causes no run, and gets the latest result', async (t) => {
  const { pair, client, add } = await start()
  const results = client.live('count')
  await pair.run(results.next())
  await add()
  await add()
  t.equal(runs.count, 1)
  t.equal((await pair.run(results.next())).value, 2)
})

t.test('return, abort and close end the runs', async (t) => {
  const { pair, client, add } = await start()
  const [other, stop] = [pair.connect(), new AbortController()]
  const all = [
    client.live('count'),
    client.live('count', 1, { signal: stop.signal }),
    other.live('count'),
  ]
  const lists = all.map(collect)
  await pair.advance(200)
  await pair.run(Promise.all([all[0].return(), stop.abort(), other.close()]))
  runs.count = 0
  await add()
  t.equal(runs.count, 0)
  t.strictSame(lists, Array(3).fill([0, 'end']))
  t.throws(() => other.live('count'), { code: 'ERR_HOTPAIR_CLOSED' })
})

t.test('failures and refusals end only their own live query', async (t) => {
  const { pair, client, add } = await start(counterOf(), { expose: ['zero', 'echo', 'add'] })
  const given = [['zero'], ['count'], ['add'], ['echo', 'x'.repeat(9_000)], ['echo']]
  const lists = given.map((call) => collect(client.live(...call)))
  await pair.advance(100)
  await add()
  t.strictSame(lists, [
    [0, 'HANDLER'],
    ['UNKNOWN_COMMAND'],
    ['UNKNOWN_COMMAND'],
    ['INPUT_TOO_LARGE'],
    [undefined],
  ])
  t.throws(() => client.live('echo', () => {}), { code: 'ERR_HOTPAIR_ARGUMENTS' })
  t.throws(() => client.live('echo', 1, { caller: 'ann' }), { code: 'ERR_HOTPAIR_CONFIG' })
  for (const id of ['a', 'b']) pair.kill(id)
  await t.rejects(pair.run(client.live('echo', 1, { timeoutMs: 50 }).next()), {
    code: 'ERR_HOTPAIR_TIMEOUT',
  })
})

t.test("a client's many queries are bounded, and do not hold up another caller", async (t) => {
  const { pair, client } = await start()
  const lists = Array.from({ length: 1_025 }, (_, at) => collect(client.live('count', at)))
  await pair.until(() => runs.count > 0)
  await pair.run(pair.connect({ caller: 'ann' }).live('mine').next())
  t.ok(runs.count < 512)
  await pair.advance(300)
  t.strictSame(lists.flat(), [...Array(1_024).fill(0), 'TOO_MANY_CLIENTS'])
})

t.test('a service that is not strict refuses', async (t) => {
  const { pair, client } = await start(counterOf({ ...kinds.strict, strict: false }))
  await t.rejects(pair.run(client.live('count').next(), 100), {
    code: 'ERR_HOTPAIR_LIVE_UNSUPPORTED',
  })
})
