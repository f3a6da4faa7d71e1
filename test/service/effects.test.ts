/** Effects on a simulated pair. `sim/storage/orders.ts` adds disks, arbiters and deployments. */

import { defineService, effect } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { failureOf } from './support.js'

const shopWith = (settings = {}, more = {}) =>
  defineService({
    atomic: true,
    init: () => ({ placed: 0, done: [] }),
    commands: {
      buy(state, id, ctx) {
        state.placed += 1
        return ctx.start('charge', id)
      },
      mail: (_state, text, ctx) => ctx.start('mail', text),
      leave: (_state, id, ctx) => ctx.start('charge', id).key,
      nest: (_state, id, ctx) => [ctx.start('charge', id)],
      unstorable: (_state, _args, ctx) => ctx.start('charge', () => {}),
    },
    queries: { placed: ({ placed }) => placed },
    effects: {
      charge: effect({
        run: () => t.fail('the real effect has run'),
        done(state, id, result, ctx) {
          if (id === 'broken') throw new Error('done has failed')
          state.done.push([id, result])
          if (id !== 'chain') return result
          ctx.start('mail', 'copy')
          return ctx.start('mail', `for ${ctx.caller}`)
        },
        ...settings,
      }),
      mail: { run() {}, retry: { attempts: 1 } },
    },
    ...more,
  })

async function start(service, provide, seed = 1) {
  const runs = []
  const charge = (id, context) => {
    runs.push({ id, ...context, atMs: pair.nowMs })
    return provide(id, context)
  }
  const mail = (text) => text ?? Promise.reject(new TypeError('no text'))
  const pair = await simulateService(service, { seed, effects: { charge, pay: charge, mail } })
  const codes = () => pair.faults.map(({ error }) => error.code.replace('ERR_HOTPAIR_', ''))
  return { pair, runs, codes, client: pair.connect() }
}

const after =
  (ms) =>
  (_id, { sleep, member }) =>
    sleep(ms).then(() => member)
const standbyOf = (pair) => (pair.primary === 'a' ? 'b' : 'a')

t.test('a fault at any moment leaves one key, one done and its answer', async (t) => {
  for (const fault of ['restart', 'switchover', 'hang', 'close', 'disconnectClients']) {
    for (let seed = 0; seed < 16; seed += 1) {
      const { pair, runs, client, codes } = await start(shopWith(), after(1), seed)
      await pair.run(client.query('placed'))
      const { primary } = pair
      const answer = client.call('buy', 1)
      await pair.advance(seed / 4)
      pair[fault](...(fault === 'switchover' ? [] : [primary, 700]))
      const result = await pair.run(answer)
      await pair.advance(800)
      pair.start(primary)
      await pair.assertWhole()
      const { waiting, answers, bytes, answerBytes } = pair.wholeState('a').tables.effects
      t.same(
        [
          pair.state('a'),
          new Set(runs.map(({ key }) => key)).size,
          waiting.size + answers.size + bytes + answerBytes,
          codes(),
        ],
        [{ placed: 1, done: [[1, result]] }, 1, 0, []],
        `${fault} after ${seed / 4} ms`,
      )
    }
  }
})

t.test('an effect waits until both members have its command', async (t) => {
  const { pair, runs, client } = await start(shopWith(), after(1))
  await pair.run(client.query('placed'))
  pair.stop(standbyOf(pair), 50)
  const answer = client.call('buy', 1)
  await pair.advance(40)
  t.same([pair.state(pair.primary).placed, runs], [1, []])
  t.match(await pair.run(answer), { ok: true })
})

t.test('failures are retried with backoff, and block no other effect', async (t) => {
  const retry = { attempts: 4, delayMs: 100, maxDelayMs: 250, when: ({ code }) => code !== 'final' }
  const { pair, runs, client, codes } = await start(shopWith({ retry, concurrency: 1 }), (id) => {
    if (id !== 'good') throw Object.assign(new Error('no'), { code: id, socket: {} })
  })
  const failing = client.call('buy', 'busy')
  await pair.run(Promise.all([client.call('buy', 'good'), client.call('buy', 'final')]), 50)
  t.strictSame(await pair.run(failing), {
    ok: false,
    error: { name: 'Error', message: 'no', code: 'busy' },
  })
  const times = runs.filter(({ id }) => id === 'busy').map(({ atMs }) => atMs)
  t.same(
    runs.map(({ attempt }) => attempt),
    [1, 1, 1, 2, 3, 4],
  )
  for (const [at, ms] of [100, 200, 250].entries()) {
    t.ok(times[at + 1] - times[at] >= 0.75 * ms && times[at + 1] - times[at] <= ms + 1)
  }
  t.same(codes(), ['EFFECT', 'EFFECT'], 'reported as retried, and as given up')
  pair.restart(standbyOf(pair))
  await pair.assertWhole()
  await t.rejects(
    pair.call('mail'),
    { code: 'ERR_HOTPAIR_EFFECT', message: 'no text' },
    'without done',
  )
})

t.test('a timeout aborts the attempt and frees its place', async (t) => {
  const settings = { timeoutMs: 100, concurrency: 2, retry: { attempts: 1 } }
  const { pair, runs, client } = await start(shopWith(settings), after(150))
  const answers = Promise.all([1, 2, 3].map((id) => client.call('buy', id)))
  await pair.advance(90)
  t.equal(runs.length, 2)
  t.same(
    (await pair.run(answers)).map(({ error }) => error.code),
    Array(3).fill('ERR_HOTPAIR_TIMEOUT'),
  )
  t.ok(runs.every(({ signal }) => signal.aborted))
  await pair.advance(200)
  t.equal(pair.state('a').done.length, 3, 'late results are ignored')
})

t.test('waiting callers hold up neither other calls nor a switchover', async (t) => {
  const { pair, runs, client } = await start(shopWith({ concurrency: 2_000 }), after(2_000))
  const answers = Promise.all(Array.from({ length: 1_100 }, (_, id) => client.call('buy', id)))
  t.equal(await pair.run(client.query('placed'), 200), 1_100)
  const next = standbyOf(pair)
  pair.switchover()
  await pair.until(() => pair.primary === next, 20)
  t.ok((await pair.run(answers)).every(({ value }) => value === next))
  t.equal(runs[0].signal.reason.code, 'ERR_HOTPAIR_DEMOTED')
  t.equal(new Set(runs.map(({ key }) => key)).size, 1_100)
})

t.test('calls with one idempotency key share an effect, however long it takes', async (t) => {
  const service = shopWith({}, { limits: { keys: 2, keyRetentionMs: 0 } })
  const { pair, runs, client } = await start(service, after(500))
  const options = { idempotencyKey: 'k' }
  t.equal(await failureOf(pair.call('buy', 1, { ...options, timeoutMs: 50 })), 'TIMEOUT unknown')
  for (const idempotencyKey of 'xyz') await pair.call('mail', '', { idempotencyKey })
  const answers = await pair.run(
    Promise.all([client, client, pair.connect()].map((each) => each.call('buy', 1, options))),
  )
  answers.push(await pair.call('buy', 1, options))
  t.same(answers, Array(4).fill({ ok: true, value: pair.primary }))
  t.equal(runs.length, 1)
})

t.test('the answers of vanished callers are bounded', async (t) => {
  const { pair, client } = await start(shopWith({}, { limits: { replyBytes: 4_096 } }), after(100))
  for (let id = 0; id < 50; id += 1) client.call('buy', id).catch(() => {})
  await pair.advance(50)
  client.destroy()
  await pair.assertWhole()
  t.equal(pair.state('a').done.length, 50)
  t.ok(pair.wholeState('a').tables.effects.answers.size < 8)
})

t.test('a full table refuses commands, but not what done starts', async (t) => {
  const { pair } = await start(
    shopWith({}, { limits: { effects: 1, effectBytes: 1_024 } }),
    after(100),
  )
  t.equal(await failureOf(pair.call('buy', 'x'.repeat(1_024))), 'EFFECTS_FULL not-executed')
  const chained = pair.connect({ caller: 'alice' }).call('buy', 'chain')
  await pair.advance(10)
  t.equal(
    await failureOf(pair.call('buy', 2, { idempotencyKey: 'k' })),
    'EFFECTS_FULL not-executed',
  )
  t.equal(await pair.run(chained), 'for alice')
  t.match(await pair.call('buy', 2, { idempotencyKey: 'k' }), { ok: true })
  t.equal(await pair.query('placed'), 2)
})

t.test('unusable values and a failing done are reported', async (t) => {
  const results = { instance: new URL('http://a'), large: 'x'.repeat(9 * 2 ** 20) }
  const { pair, runs, codes } = await start(shopWith({}, { atomic: false }), (id) => results[id])
  for (const id of Object.keys(results)) {
    t.match(await pair.call('buy', id), { ok: false, error: { code: 'ERR_HOTPAIR_RESULT' } })
  }
  t.equal(await failureOf(pair.call('nest')), 'RESULT executed')
  t.equal(await failureOf(pair.call('unstorable')), 'ARGUMENTS executed')
  const key = await pair.call('leave', 'broken')
  await pair.assertWhole()
  t.same(
    runs.map(({ id }) => id),
    ['instance', 'large', 'broken'],
  )
  t.same(codes(), ['RESULT', 'RESULT', 'RESULT', 'ARGUMENTS', 'HANDLER'])
  t.match(pair.faults.at(-1).error.message, key)
})

t.test('a version without a pending effect keeps it for one that has it', async (t) => {
  const { pair, runs, client, codes } = await start(shopWith(), after(5_000))
  const deploy = async (service) => {
    const next = standbyOf(pair)
    pair.install(next, { service })
    pair.restart(next)
    await pair.until(() => pair.isPaired)
    pair.switchover()
    await pair.until(() => pair.primary === next)
  }
  const answer = client.call('buy', 1)
  await pair.advance(10)
  await deploy(shopWith({}, { effects: {} }))
  await pair.advance(6_000)
  t.same([...new Set(codes())], ['UNKNOWN_EFFECT'])
  await deploy(
    shopWith(
      {},
      { effects: { pay: { run() {}, done: () => 'paid' } }, renamed: { charge: 'pay' } },
    ),
  )
  t.equal(await pair.run(answer), 'paid')
  t.same(
    runs.map(({ key }) => key),
    [runs[0].key, runs[0].key],
  )
})

t.test('a version that would send other arguments under the same key leaves sync', async (t) => {
  const { pair, codes } = await start(shopWith(), after(1))
  const service = shopWith(
    {},
    { commands: { buy: (_state, id, ctx) => ctx.start('charge', [id]) } },
  )
  const standby = standbyOf(pair)
  pair.install(standby, { service })
  pair.restart(standby)
  await pair.until(() => pair.isPaired)
  t.match(await pair.call('buy', 1), { ok: true })
  t.same(codes(), ['RESULTS_DIFFER'])
})
