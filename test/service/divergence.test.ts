/** A service whose handlers are not deterministic, although both members run the same code. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { portsOfPair, startAlone } from '../member/support.js'
import { eventually } from '../support/timing.js'
import { openServer, openServers } from './support.js'

let hidden = 0
const plan = Object.freeze({ name: 'free', limits: { seats: 3 } })
const shop = {
  init: () => ({ ids: [] }),
  commands: {
    order: ({ ids }) => ids[ids.push(++hidden) - 1],
    note: ({ ids }) => void ids.push(++hidden),
    announce: (_state, _args, ctx) => ctx.publish('ids', ++hidden),
    mail: ({ ids }, _args, ctx) => ctx.send(Buffer.from(`${ids[ids.push(++hidden) - 1]}`)),
    subscribe: ({ ids }) => ids.push({ plan }),
  },
  queries: { ids: ({ ids }) => ids, uptime: () => ++hidden },
  deliver() {},
}

const errorsOf = ({ faults }) => faults.map(({ error }) => error)
const resyncsOf = ({ events }) => events.filter(({ event }) => event.type === 'resync')

async function handOver(pair, how) {
  const { primary } = pair
  if (how === 'close') pair.close(primary)
  else pair.switchover()
  await pair.until(() => pair.primary === peerOf(primary), 400)
}

for (const name of ['order', 'note', 'announce']) {
  t.test(`one call of ${name} is named within a second, and then repaired`, async (t) => {
    const pair = await simulateService(shop)
    await pair.call(name)
    await pair.advance(900)
    t.match(errorsOf(pair), [{ code: 'ERR_HOTPAIR_DIVERGED', message: `command "${name}"` }])
    await pair.advance(2_000)
    t.same([pair.isPaired, pair.state('a'), pair.faults.length], [true, pair.state('b'), 1])
  })
}

for (const how of ['switchover', 'close']) {
  for (const name of ['order', 'note']) {
    t.test(`a ${how} right after ${name} keeps the state of the primary`, async (t) => {
      const pair = await simulateService(shop)
      await pair.call(name)
      const { ids } = structuredClone(pair.state(pair.primary))
      await handOver(pair, how)
      t.same(await pair.query('ids'), ids)
    })
  }

  t.test(`a ${how} ends the back-off of a standby whose outputs keep differing`, async (t) => {
    const pair = await simulateService(shop)
    for (let round = 0; round < 7; round += 1) {
      await pair.until(() => pair.isPaired)
      await pair.call('mail')
      await pair.advance(50)
    }
    const ids = await pair.query('ids')
    t.notOk(pair.isPaired)
    await handOver(pair, how)
    t.same(await pair.query('ids'), ids)
  })

  t.test(`a ${how} to changed code keeps what the primary has stored`, async (t) => {
    const pair = await simulateService({ ...shop, commands: { book: ({ ids }) => ids.push(10) } })
    const service = { ...shop, commands: { book: ({ ids }) => ids.push(12) } }
    pair.install(peerOf(pair.primary), { service })
    pair.restart(peerOf(pair.primary))
    await pair.until(() => pair.isPaired)
    await pair.call('book')
    await handOver(pair, how)
    t.same([await pair.query('ids'), pair.faults], [[10], []])
  })
}

t.test('a service that differs in every call still fails over, and says so', async (t) => {
  const pair = await simulateService(shop)
  for (let call = 0; call < 100; call += 1) {
    await pair.advance(200)
    await pair.call('order')
  }
  t.same([...new Set(resyncsOf(pair).map(({ event }) => event.inARow))], [1], 'no back-off')
  const before = pair.faults.length
  pair.kill(pair.primary)
  t.equal((await pair.query('ids')).length, 100)
  t.match(errorsOf(pair).slice(before), [{ code: 'ERR_HOTPAIR_DIVERGED', message: '"order"' }])
})

t.test('no repair begins once the primary has failed', async (t) => {
  for (let afterMs = 110; afterMs < 200; afterMs += 20) {
    const pair = await simulateService(shop)
    const { primary } = pair
    await pair.call('order')
    await pair.advance(afterMs)
    pair.stop(primary, 60_000)
    await pair.advance(1_000)
    t.equal(pair.role(peerOf(primary)), 'primary', `${afterMs} ms after the difference`)
  }
})

t.test('a crash right after the first differing answer is reported', async (t) => {
  const pair = await simulateService(shop)
  await pair.run(
    pair
      .connect()
      .call('order')
      .then(() => pair.kill(pair.primary)),
  )
  t.equal((await pair.query('ids')).length, 1)
  t.match(errorsOf(pair), [{ code: 'ERR_HOTPAIR_DIVERGED', message: '"order"' }])
})

t.test('stored constants, unstable queries and broken links are no divergence', async (t) => {
  const pair = await simulateService(shop)
  await pair.call('subscribe')
  pair.restart(peerOf(pair.primary))
  await pair.until(() => pair.isPaired)
  const client = pair.connect()
  for (let call = 0; call < 200; call += 1) {
    const answered = Promise.all([client.call('subscribe'), client.query('uptime')])
    await pair.advance((call % 50) / 50)
    if (call % 7 === 0) pair.breakLink()
    await pair.run(answered)
  }
  await pair.advance(1_000)
  await handOver(pair, 'switchover')
  await pair.assertWhole()
  t.same([pair.faults, resyncsOf(pair)], [[], []])
})

for (const [ofPair, ofVersion] of [
  [undefined, undefined],
  ['continue', undefined],
  ['wait', 'continue'],
]) {
  const onResultsDiffer = ofVersion ?? ofPair
  t.test(`a version that answers differently, with ${ofPair} and then ${ofVersion}`, async (t) => {
    const pair = await simulateService(shop, { appVersion: '1', onResultsDiffer: ofPair })
    const standby = peerOf(pair.primary)
    pair.install(standby, {
      service: { ...shop, migrate: (state) => state },
      appVersion: '2',
      onResultsDiffer: ofVersion,
    })
    pair.restart(standby)
    await pair.until(() => pair.isPaired)
    await pair.call('order')
    pair.kill(pair.primary)
    await pair.advance(2_000)
    if (onResultsDiffer === 'continue') return t.equal((await pair.query('ids')).length, 1)
    t.equal(pair.role(standby), 'fenced')
    t.match(errorsOf(pair), [{ code: 'ERR_HOTPAIR_RESULTS_DIFFER', message: 'onResultsDiffer' }])
  })
}

t.test('a real standby answers with the results of the primary, and is not ready', async (t) => {
  // The window delays the repair beyond this test.
  const { primary, standby } = await openServers(t, shop, {
    windowMs: 20_000,
    hangAfterMs: 20_000,
    startWindowMs: 20_000,
  })
  const ids = [await standby.call('order'), await standby.call('order')]
  t.same(await primary.query('ids'), ids)
  await eventually(() => !primary.member.status().readiness.isReady, 'the primary knows')
  t.match(primary.member.status().problems, [{ kind: 'diverged', message: '"order"' }])
  await primary.close()
  t.same([await standby.query('ids'), standby.member.status().problems], [ids, []])
})

t.test("a real member with onResultsDiffer: 'continue' keeps its own results", async (t) => {
  const ports = await portsOfPair()
  const old = await openServer(t, { ...shop, version: '1' }, ['a', ports])
  await startAlone(old.member)
  const next = { ...shop, version: '2', migrate: (state) => state }
  const server = await openServer(t, next, ['b', ports], {
    onResultsDiffer: 'continue',
  })
  await server.member.until('paired')
  const id = await old.call('order')
  await old.member.switchover()
  t.same([await server.query('ids'), server.faults], [[id + 1], []])
})
