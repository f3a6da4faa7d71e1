/** Errors that a new user meets name a remedy that works. */

import { defineService, longQuery, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'

t.test('a range is recognized at any depth, and an invalid key names its table', async (t) => {
  const pair = await simulateService({
    tables: { posts: table() },
    commands: { publish: ({ posts }, _, ctx) => ctx.publish('posts', [posts.keys()]) },
    queries: {
      page: ({ posts }) => ({ items: new Map([[1, posts.values()]]) }),
      long: longQuery(async ({ posts }) => ({ items: posts.values() })),
      get: ({ posts }, key) => posts.get(key),
    },
  })
  await t.rejects(pair.query('page'), { code: 'ERR_HOTPAIR_RESULT', message: '[...range]' })
  await t.rejects(pair.query('long'), { code: 'ERR_HOTPAIR_RESULT', message: 'for await' })
  await t.rejects(pair.call('publish'), { message: '[...range]' })
  for (const key of [undefined, {}])
    await t.rejects(pair.query('get', key), { code: 'ERR_HOTPAIR_TABLE_KEY', message: '"posts"' })
})

const withTimers = (timers) =>
  defineService({
    tables: { rows: table() },
    commands: { set: (_, name, ctx) => ctx.setTimer(name, 1e6) },
    onTimer() {},
    limits: { timers },
  })

t.test('the higher limits.timers of the service and the member applies, and deploys', async (t) => {
  t.throws(() => withTimers(0), { code: 'ERR_HOTPAIR_CONFIG', key: 'limits.timers' })
  const pair = await simulateService(withTimers(1), { limits: { timers: 2 } })
  const deploy = async (timers) => {
    for (const id of ['a', 'b']) {
      pair.install(id, { service: withTimers(timers) })
      pair.restart(id)
      await pair.assertWhole()
    }
  }
  for (const name of ['1', '2']) await pair.call('set', name)
  await t.rejects(pair.call('set', '3'), { message: '2 timers' })
  await deploy(3)
  await pair.call('set', '3')
  await deploy(1)
  await t.rejects(pair.call('set', '4'), { message: '3 timers' }, 'a rollback loses no timer')
})

t.test(
  'limits.channels of a definition applies, unless that of the member is higher',
  async (t) => {
    const withChannels = (channels) =>
      defineService({
        tables: { rows: table() },
        commands: { send: (_, channel, ctx) => ctx.send(Buffer.of(1), { channel }) },
        onMessage() {},
        limits: { channels },
      })
    t.throws(() => withChannels(65_536), { code: 'ERR_HOTPAIR_CONFIG', key: 'limits.channels' })
    for (const [own, limits, count] of [
      [300, {}, 300],
      [1, { channels: 2 }, 2],
    ]) {
      const pair = await simulateService(withChannels(own), { limits })
      for (let at = 0; at < count; at += 1) await pair.call('send', `device/${at}`)
      await t.rejects(pair.call('send', 'alarm'), { message: 'raise limits.channels' })
    }
  },
)
