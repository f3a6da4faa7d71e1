/**
 * The rule by which beat settings are named: whatever is measured, every member accepts them, the
 * present ones are judged by the same measure, and worse numbers never make them tighter.
 */

import fc from 'fast-check'
import t from 'tap'
import {
  adviceOf,
  type Evidence,
  leastHangMs,
  leastWindowMs,
} from '#lib/cli/commands/doctor-analysis.js'
import { configOf } from '#lib/config/index.js'

const still: Evidence = {
  holdUpMs: 0.4,
  lossShare: 0,
  loopMs: 5,
  isRealtime: true,
  isLong: true,
}

/** From a quiet machine to one that nobody can use, so that each part counts sometimes. */
const evidences: fc.Arbitrary<Evidence> = fc.record({
  holdUpMs: fc.double({ min: -3, max: 5, noNaN: true }).map((power) => 10 ** power),
  lossShare: fc.oneof(fc.constantFrom(0, 1), fc.double({ min: 0, max: 1, noNaN: true })),
  loopMs: fc.double({ min: -3, max: 6, noNaN: true }).map((power) => 10 ** power),
  isRealtime: fc.boolean(),
  isLong: fc.boolean(),
})

const app = { init: () => 0, process: () => {}, deliver: () => {} }
const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7410' }
const rest = { pair: 'test', member: 'a', members, arbiter: 'none', app } as const

t.test('what every member accepts, and what the numbers bear', async () => {
  fc.assert(
    fc.property(evidences, (evidence) => {
      const advice = adviceOf(evidence)
      if (advice === undefined)
        return evidence.holdUpMs > 1_000 || evidence.lossShare > 0.5 || evidence.loopMs > 100_000
      const { heartbeatMs, windowMs, hangAfterMs } = advice
      const config = configOf({ ...rest, heartbeatMs })
      return (
        configOf({ ...rest, ...advice }).hangAfterMs === hangAfterMs &&
        config.windowMs === windowMs &&
        windowMs >= leastWindowMs(heartbeatMs, evidence) &&
        hangAfterMs >= leastHangMs(evidence)
      )
    }),
    { numRuns: 5_000 },
  )
})

t.test('worse numbers never lead to tighter settings', async () => {
  const worse = (one: Evidence, other: Evidence): Evidence => ({
    holdUpMs: Math.max(one.holdUpMs, other.holdUpMs),
    lossShare: Math.max(one.lossShare, other.lossShare),
    loopMs: Math.max(one.loopMs, other.loopMs),
    isRealtime: one.isRealtime && other.isRealtime,
    isLong: one.isLong && other.isLong,
  })
  fc.assert(
    fc.property(evidences, evidences, fc.integer({ min: 1, max: 10_000 }), (one, other, beat) => {
      const both = worse(one, other)
      const [better, advice] = [adviceOf(one), adviceOf(both)]
      const isNoTighter =
        advice === undefined ||
        (better !== undefined &&
          advice.heartbeatMs >= better.heartbeatMs &&
          advice.windowMs >= better.windowMs &&
          advice.hangAfterMs >= better.hangAfterMs)
      return isNoTighter && leastWindowMs(beat, both) >= leastWindowMs(beat, one)
    }),
    { numRuns: 5_000 },
  )
})

t.test('as docs/TIMING.md has it', async (t) => {
  t.same(adviceOf(still), { heartbeatMs: 10, windowMs: 50, hangAfterMs: 500 })
  const unsure = { heartbeatMs: 50, windowMs: 250, hangAfterMs: 500 }
  t.same(adviceOf({ ...still, isLong: false }), unsure, 'a short look')
  t.same(adviceOf({ ...still, isRealtime: false }), unsure, 'an ordinary thread')
  t.equal(leastWindowMs(10, { ...still, isRealtime: false }), 100)
  t.equal(leastWindowMs(10, still), 30, 'three beats')
  // One of a hundred beats is lost: four probes, 6.25 ms apart, are not all lost.
  const far = { ...still, holdUpMs: 18, lossShare: 0.01 }
  t.equal(leastWindowMs(25, far), 117, '37.5 + 25 + 3 × 18')
  t.same(adviceOf(far), { heartbeatMs: 25, windowMs: 125, hangAfterMs: 500 })
  t.same(adviceOf({ ...still, loopMs: 310 })?.hangAfterMs, 1_000)
  t.equal(adviceOf({ ...still, lossShare: 1 }), undefined, 'nothing bears a cut')
})
