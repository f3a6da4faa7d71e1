import t from 'tap'
import { nextStopStep } from '#lib/assembly/stop-plan.js'

t.test('a closing primary gives up on a stalled peer only if its own disk works', async (t) => {
  const facts = { waitedMs: 3_000, timeoutMs: 20_000, isPeerJoining: true, isPeerStalled: true }
  const stepWith = (more) => nextStopStep('closing', { ...facts, hasStorage: true, ...more })
  t.equal(stepWith({}), 'stop')
  t.equal(stepWith({ isDiskFailing: true }), 'wait')
  t.equal(stepWith({ hasStorage: false }), 'wait')
  t.equal(stepWith({ isPeerStalled: false }), 'wait')
})
