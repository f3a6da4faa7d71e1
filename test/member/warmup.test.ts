// suite: quick, alone
/**
 * The warm-up runs in the background of a member: it must finish, yield to the event loop and leave
 * nothing behind. Its benefit is measured, not tested (docs/COMPONENT-BENCHMARKS.md).
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { Warmup, type WarmupParts } from '#lib/member/warmup.js'
import { Simulation } from '#lib/member/warmup-simulation.js'
import { nativeLinks } from '#lib/native/link.js'
import type { ClockPort } from '#lib/ports/clock.js'
import { systemClock } from '#lib/runtime/clock.js'
import { ServiceWorkload } from '#lib/service/warmup.js'
import { instant } from '#lib/util/branded.js'
import { eventually } from '../support/timing.js'

async function collectGarbage(): Promise<void> {
  setFlagsFromString('--expose-gc')
  await sleep(1)
  runInNewContext('gc')()
}

/** Real turns of the event loop; long timers wait until they are fired here. */
function setUp(isWanted = () => true, parts: WarmupParts = {}) {
  const timers: { readonly delay: number; readonly fire: () => void }[] = []
  let turns = 0
  let now = 0
  const clock: ClockPort = {
    // Every reading is a slice later, so that every step yields.
    now() {
      now += 1
      return instant(now)
    },
    wall: () => 0,
    setTimer(delay, fire) {
      if (delay < 1_000) return systemClock.setTimer(0, fire)
      const timer = { delay, fire }
      timers.push(timer)
      return { clear: () => timers.splice(timers.indexOf(timer), 1) }
    },
    defer: systemClock.defer,
    nextTurn(run) {
      turns += 1
      systemClock.nextTurn(run)
    },
  }
  const warmup = new Warmup(clock, isWanted, parts)
  return { warmup, timers, turns: () => turns }
}

t.test(
  'it finishes, yields to the event loop, and runs again after a full collection',
  async (t) => {
    const { warmup, timers, turns } = setUp()
    warmup.start()
    t.equal(turns(), 0, 'nothing of it runs in the caller')
    t.ok(await eventually(() => timers.length > 0))
    t.equal(warmup.count, 1)
    t.ok(turns() > 20, `it yielded ${turns()} times`)
    t.same(
      timers.map(({ delay }) => delay),
      [30_000],
    )
    await collectGarbage()
    const turnsBefore = turns()
    timers.shift()?.fire()
    t.ok(await eventually(() => timers.length > 0))
    t.equal(warmup.count, 2)
    t.equal(turns(), turnsBefore, 'a later run rests between its slices')
  },
)

for (const hasTables of [false, true]) {
  t.test(`a service's calls are answered in each phase (tables: ${hasTables})`, async (t) => {
    let workload: ServiceWorkload
    const create = (clock) => {
      workload = new ServiceWorkload(clock, hasTables)
      return workload
    }
    const parts = {
      hasArbiter: true,
      openLink: nativeLinks(false),
      loadSimulation: async () => (host) => new Simulation(host, create),
    }
    const { warmup, timers } = setUp(() => true, parts)
    warmup.start()
    t.ok(await eventually(() => timers.length > 0))
    t.equal(warmup.count, 1)
    // A burst has three calls on average.
    t.ok(workload.answered >= 3 * 3 * workload.burstsPerPhase, `${workload.answered} answers`)
  })
}

t.test('a primary skips the run, and is checked again later', async (t) => {
  const { warmup, timers } = setUp(() => false)
  warmup.start()
  t.ok(await eventually(() => timers.length > 0))
  await collectGarbage()
  timers.shift()?.fire()
  t.equal(timers.length, 1)
  t.equal(warmup.count, 1)
})

t.test('close stops a run in progress, and schedules no other', async (t) => {
  const { warmup, timers, turns } = setUp()
  warmup.start()
  await eventually(() => turns() > 10)
  await warmup.close()
  const seen = turns()
  await sleep(50)
  t.equal(turns(), seen)
  t.equal(warmup.count, 0)
  t.same(timers, [])
})

t.test('close cancels the next run', async (t) => {
  const { warmup, timers } = setUp()
  warmup.start()
  t.ok(await eventually(() => timers.length > 0))
  await warmup.close()
  t.same(timers, [])
})
