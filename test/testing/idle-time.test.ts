/** `advance` skips idle time, and everything still happens when it is due. */

import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'

const hourMs = 3_600_000

const service = defineService({
  tables: {
    late: table(),
    holds: table({
      expires: {
        field: 'until',
        onExpire: ({ late }, [key, { until }], ctx) => late.set(key, ctx.now - until),
      },
    }),
  },
  commands: {
    hold({ holds }, ms, ctx) {
      holds.set(`row ${ms}`, { until: ctx.now + ms })
      ctx.setTimer(`timer ${ms}`, 1.5 * ms, ctx.now + 1.5 * ms)
    },
  },
  queries: { late: ({ late }) => [...late.values()] },
  onTimer: (_, timer, ctx) => void ctx.start('mail', timer),
  effects: {
    mail: {
      run() {},
      done: ({ late }, { name, value }, _, ctx) => late.set(name, ctx.now - value - 3_000),
    },
  },
})
const effects = { mail: (_, { sleep }) => sleep(3_000) }

for (const isSolo of [false, true]) {
  t.test(
    `a day passes with punctual timers, effects and expiry${isSolo ? ', after a kill' : ''}`,
    async (t) => {
      const pair = await simulateService(service, { effects })
      const live = pair.connect().live('late')[Symbol.asyncIterator]()
      await pair.run(live.next())
      for (const hours of [1, 7, 15, 25]) await pair.call('hold', hours * hourMs)
      if (isSolo) pair.kill(pair.primary)
      await pair.advance(1_000)
      const [startMs, eventCount] = [pair.nowMs, pair.events.length]
      await pair.advance(24 * hourMs)
      t.equal(pair.nowMs, startMs + 24 * hourMs)
      t.ok(pair.clock.count < 30_000, `${pair.clock.count} steps were simulated`)
      t.same([pair.events.slice(eventCount), pair.faults], [[], []])
      const late = await pair.query('late')
      t.same(
        late.map((ms) => ms >= 0 && ms <= 20),
        Array(6).fill(true),
        `${late}`,
      )
      t.ok((await pair.run(live.next())).value.length > 0)

      pair.start('a')
      pair.start('b')
      await pair.advance(hourMs / 2)
      const { primary } = pair
      pair.stop(primary, 5_000)
      await pair.advance(hourMs)
      t.not(pair.primary, primary, 'a fault before a skip has its effect')
      t.equal((await pair.query('late')).length, 7)
      await pair.assertWhole()
    },
  )
}
