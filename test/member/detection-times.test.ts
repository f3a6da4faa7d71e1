/**
 * What a takeover says of the time before it: the silence that was found, and the wait for the
 * right to rule.
 */

import t from 'tap'
import { DetectionTimes } from '#lib/member/host.js'
import { epochOf, instant } from '#lib/util/branded.js'

function begin() {
  const clock = { at: 0, now: () => instant(clock.at) }
  const finding = new DetectionTimes(clock)
  const takeOver = (verdict: 'unreachable' | 'renounced') => {
    const phases = { fenceMs: 1, drainMs: 2, reconcileMs: 0, openMs: 0 }
    const report = { epoch: epochOf(7), verdict, inDoubt: [], tookMs: 3, phases }
    return finding.takeover({ ...report, frameNo: 5, suspect: undefined })
  }
  return { clock, finding, takeOver }
}

t.test('the silence, and from its finding on what the takeover did not take', async (t) => {
  const { clock, finding, takeOver } = begin()
  clock.at = 1_000
  finding.note({ type: 'verdict', verdict: 'unreachable', silenceMs: 503 })
  clock.at = 1_043
  const phases = { detectMs: 503, confirmMs: 40, fenceMs: 1, drainMs: 2 }
  t.match(takeOver('unreachable'), { type: 'takeover', frameNo: 5, tookMs: 3, phases })
})

t.test('one that gave its rule up was not found, whatever was found before', async (t) => {
  const { clock, finding, takeOver } = begin()
  finding.note({ type: 'verdict', verdict: 'unreachable', silenceMs: 503 })
  clock.at = 60_000
  t.match(takeOver('renounced'), { phases: { detectMs: 0, confirmMs: 0 } })
  finding.note({ type: 'verdict', verdict: 'alive', silenceMs: 0 })
  t.match(takeOver('unreachable'), { phases: { detectMs: 0, confirmMs: 0 } })
})
