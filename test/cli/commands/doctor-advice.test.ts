// suite: integration
/**
 * Recommended heartbeat settings: `openMember` accepts them, they pass the doctor's own check, and
 * worse measurements never make them tighter.
 */

import t from 'tap'
import {
  minHangMs,
  minWindowMs,
  recommend,
  type WorstCase,
} from '#lib/cli/commands/doctor-analysis.js'
import { parseMemberOptions } from '#lib/config/index.js'
import { fc } from '../../support/fast-check.js'

const idle: WorstCase = {
  delayMs: 0.4,
  lossShare: 0,
  stallMs: 5,
  isRealtime: true,
  isLong: true,
}

/** From a quiet machine to one that nobody can use, so that each part counts sometimes. */
const worstCases: fc.Arbitrary<WorstCase> = fc.record({
  delayMs: fc.double({ min: -3, max: 5, noNaN: true }).map((power) => 10 ** power),
  lossShare: fc.oneof(fc.constantFrom(0, 1), fc.double({ min: 0, max: 1, noNaN: true })),
  stallMs: fc.double({ min: -3, max: 6, noNaN: true }).map((power) => 10 ** power),
  isRealtime: fc.boolean(),
  isLong: fc.boolean(),
})

const app = { init: () => 0, process: () => {}, deliver: () => {} }
const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7410' }
const rest = { pair: 'test', member: 'a', members, arbiter: 'none', app } as const

t.test('every recommendation is valid and safe', async () => {
  await fc.assert(
    fc.property(worstCases, (worst) => {
      const advice = recommend(worst)
      if (advice === undefined)
        return worst.delayMs > 1_000 || worst.lossShare > 0.5 || worst.stallMs > 100_000
      const { heartbeatMs, windowMs, hangAfterMs } = advice
      const config = parseMemberOptions({ ...rest, heartbeatMs })
      return (
        parseMemberOptions({ ...rest, ...advice }).hangAfterMs === hangAfterMs &&
        config.windowMs === windowMs &&
        windowMs >= minWindowMs(heartbeatMs, worst) &&
        hangAfterMs >= minHangMs(worst)
      )
    }),
    { numRuns: 5_000 },
  )
})

t.test('worse numbers never lead to tighter settings', async () => {
  const worse = (one: WorstCase, other: WorstCase): WorstCase => ({
    delayMs: Math.max(one.delayMs, other.delayMs),
    lossShare: Math.max(one.lossShare, other.lossShare),
    stallMs: Math.max(one.stallMs, other.stallMs),
    isRealtime: one.isRealtime && other.isRealtime,
    isLong: one.isLong && other.isLong,
  })
  await fc.assert(
    fc.property(
      worstCases,
      worstCases,
      fc.integer({ min: 1, max: 10_000 }),
      (one, other, interval) => {
        const both = worse(one, other)
        const [better, advice] = [recommend(one), recommend(both)]
        const isNoTighter =
          advice === undefined ||
          (better !== undefined &&
            advice.heartbeatMs >= better.heartbeatMs &&
            advice.windowMs >= better.windowMs &&
            advice.hangAfterMs >= better.hangAfterMs)
        return isNoTighter && minWindowMs(interval, both) >= minWindowMs(interval, one)
      },
    ),
    { numRuns: 5_000 },
  )
})

t.test('the formulas of docs/TIMING.md', async (t) => {
  t.same(recommend(idle), { heartbeatMs: 10, windowMs: 50, hangAfterMs: 500 })
  const unsure = { heartbeatMs: 50, windowMs: 250, hangAfterMs: 500 }
  t.same(recommend({ ...idle, isLong: false }), unsure, 'a short measurement')
  t.same(recommend({ ...idle, isRealtime: false }), unsure, 'an ordinary thread')
  t.equal(minWindowMs(10, { ...idle, isRealtime: false }), 100)
  t.equal(minWindowMs(10, idle), 30, 'three heartbeats')
  // One of a hundred heartbeats is lost: four probes, 6.25 ms apart, are not all lost.
  const far = { ...idle, delayMs: 18, lossShare: 0.01 }
  t.equal(minWindowMs(25, far), 117, '37.5 + 25 + 3 × 18')
  t.same(recommend(far), { heartbeatMs: 25, windowMs: 125, hangAfterMs: 500 })
  t.same(recommend({ ...idle, stallMs: 310 })?.hangAfterMs, 1_000)
  t.equal(recommend({ ...idle, lossShare: 1 }), undefined, 'no settings are safe with total loss')
})
