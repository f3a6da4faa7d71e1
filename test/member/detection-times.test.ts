/**
 * The phases before a takeover: the silence until the verdict, and the wait for permission.
 */

import t from 'tap'
import { DetectionTimes } from '#lib/member/detection-times.js'
import { epochOf, instant } from '#lib/util/branded.js'

function begin() {
  const clock = { at: 0, now: () => instant(clock.at) }
  const times = new DetectionTimes(clock)
  const takeOver = (verdict: 'unreachable' | 'renounced') => {
    const phases = { fenceMs: 1, drainMs: 2, reconcileMs: 0, openMs: 0 }
    const report = { epoch: epochOf(7), verdict, inDoubt: [], tookMs: 3, phases }
    return times.takeoverEvent({ ...report, frameNo: 5, suspect: undefined })
  }
  return { clock, times, takeOver }
}

t.test('detectMs is the silence, and confirmMs the time from verdict to takeover', async (t) => {
  const { clock, times, takeOver } = begin()
  clock.at = 1_000
  times.onEvent({ type: 'verdict', verdict: 'unreachable', silenceMs: 503 })
  clock.at = 1_043
  const phases = { detectMs: 503, confirmMs: 40, fenceMs: 1, drainMs: 2 }
  t.match(takeOver('unreachable'), { type: 'takeover', frameNo: 5, tookMs: 3, phases })
})

t.test('both are 0 after a step-down or a withdrawn verdict', async (t) => {
  const { clock, times, takeOver } = begin()
  times.onEvent({ type: 'verdict', verdict: 'unreachable', silenceMs: 503 })
  clock.at = 60_000
  t.match(takeOver('renounced'), { phases: { detectMs: 0, confirmMs: 0 } })
  times.onEvent({ type: 'verdict', verdict: 'alive', silenceMs: 0 })
  t.match(takeOver('unreachable'), { phases: { detectMs: 0, confirmMs: 0 } })
})
