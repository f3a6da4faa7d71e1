/** `whilePrimary` runs a task exactly while its member is the primary. */

import t from 'tap'
import { PrimaryWork } from '#lib/member/primary-work.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { eventually } from '../support/timing.js'
import { echo, openPair } from './support.js'

t.test('the task follows the primary through a switchover and a close', async (t) => {
  const { first, second } = await openPair(t, echo)
  const log = []
  for (const [name, member] of Object.entries({ first, second })) {
    member.whilePrimary((signal) => {
      log.push(`${name} starts`)
      signal.addEventListener('abort', () => log.push(`${name} stops`))
    })
  }
  await eventually(() => log.length === 1, 'the first starts')
  await first.switchover()
  await eventually(() => log.length === 3, 'the second starts')
  await second.close()
  await eventually(() => log.length === 5, 'the first starts again')
  t.same(log, ['first starts', 'first stops', 'second starts', 'second stops', 'first starts'])
  t.throws(() => first.whilePrimary(), { code: 'ERR_HOTPAIR_CONFIG' })
})

t.test('a task that fails is reported and restarted, until it is disposed of', async (t) => {
  const clock = new VirtualClock()
  const [codes, signals] = [[], []]
  const work = new PrimaryWork(clock, ({ code }) => codes.push(code))
  const handle = work.add(async (signal) => {
    if (signals.push(signal) === 1) throw new Error('once')
    await new Promise((_, reject) => signal.addEventListener('abort', reject))
  })
  work.setPrimary(true)
  await clock.run(5_000)
  t.same(
    signals.map(({ aborted }) => aborted),
    [true, false],
  )
  handle[Symbol.dispose]()
  for (const isPrimary of [false, true]) work.setPrimary(isPrimary)
  await clock.run(10_000)
  t.same(
    signals.map(({ aborted }) => aborted),
    [true, true],
  )
  t.same(codes, ['ERR_HOTPAIR_PRIMARY_TASK'], 'a rejection after the abort is no failure')
})
