// suite: integration, computing
/** In a cold start, the disk of a diverged standby wins only if a clean close has left it with more calls. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { codesOf, storedPair } from '../scripted.js'
import { ids } from '../world.js'

/** The members quote different prices. The standby stops at the moment of the primary's power cut. */
async function divergeAndStop(sync, { isDiskBehind, stop = 'close' }) {
  const settings = { seed: 4, kind: 'service', hiddenInput: 'host', hasArbiter: false, sync }
  const world = await storedPair({ ...settings, windowMs: 500, hangAfterMs: 2_000 }, 400)
  const primary = world.lastPrimary
  world.workload.quotes.file = 1
  await world.until(() => codesOf(world).includes('ERR_HOTPAIR_DIVERGED'), 1_000, 1)
  await world.run(100)
  if (isDiskBehind) world.failDisk(primary, 'stalled')
  else world.workload.isIdle = true
  await world.run(stop === 'close' ? 300 : 110)
  world.cutPower(primary)
  await world[stop](peerOf(primary))
  world.failDisk(primary, undefined)
  world.start(...ids)
  await world.until(() => world.pair.isPaired, 5_000)
  const reports = world.faults.filter(({ error }) => error.message.includes('continues although'))
  const winner = world.lastPrimary === primary ? 'primary' : 'standby'
  const { findings, judge } = world
  return {
    winner,
    reports: reports.length,
    lost: judge.lostInputs,
    violations: findings.violations,
  }
}

const whole = { lost: 0, violations: [] }

t.test("with 'interval', it keeps the answered calls that only it has, and says so", async (t) => {
  const outcome = await divergeAndStop('interval', { isDiskBehind: true })
  t.same(outcome, { winner: 'standby', reports: 1, ...whole })
})

t.test('it loses a tie, although only its log is complete', async (t) => {
  const outcome = await divergeAndStop('interval', { isDiskBehind: false })
  t.same(outcome, { winner: 'primary', reports: 0, ...whole })
})

t.test("with 'always', its further calls were not answered, and it loses", async (t) => {
  const outcome = await divergeAndStop('always', { isDiskBehind: true })
  t.same(outcome, { winner: 'primary', reports: 0, ...whole })
})

t.test('it loses after a crash of both, which may cost the last interval', async (t) => {
  const outcome = await divergeAndStop('interval', { isDiskBehind: true, stop: 'kill' })
  t.match(outcome, { winner: 'primary', reports: 0 })
})
