/** The time and memory that live queries may take, with runs whose cost the test sets. */

import t from 'tap'
import { LiveQueries } from '#lib/service/gateway/live/live-queries.js'
import { TurnBudget } from '#lib/service/gateway/turn-budget.js'

function start(eachMs: number) {
  const time = { now: 0, busy: 0 }
  const timers = []
  const setTimer = (delay, fire) => timers.push({ at: time.now + delay, fire })
  const clock = { now: () => time.now, setTimer, nextTurn: (run) => setTimer(0, run) }
  const submit = (request, _bytes, submitter) => {
    const tookMs = eachMs * request.calls.length
    time.now += tookMs
    time.busy += tookMs
    const replies = request.calls.map(() => String(time.now))
    submitter.onAnswer({ type: 'replies', replies, faults: [] }, request, { tookMs })
  }
  const live = new LiveQueries({
    ...{ clock, budget: new TurnBudget(clock), inputBytes: 65_536, member: { role: 'primary' } },
    ...{ reads: { areAllowed: true, submit }, names: { settle: Object }, statistics: { add() {} } },
  })
  /** The state changes all the time. */
  const runUntil = (end: number) => {
    while (time.now < end && timers.length > 0) {
      const { at, fire } = timers.sort((a, b) => a.at - b.at).shift()
      time.now = Math.max(time.now, at)
      fire()
      live.onChange()
    }
  }
  return { live, time, runUntil }
}

for (const [count, eachMs, share] of [
  [1, 100, 1 / 8],
  [5, 100, 1 / 4],
  [200, 2, 1 / 4],
]) {
  t.test(`${count} queries of ${eachMs} ms get ${share} of the time`, async (t) => {
    const { live, time, runUntil } = start(eachMs)
    for (let at = 0; at < count; at += 1) {
      const receiver = { hasRoom: () => true, send: () => live.ask(follower) }
      const follower = live.add({ name: 'slow', args: String(at) }, receiver)
    }
    runUntil(20_000)
    t.ok(Math.abs(time.busy / time.now - share) < 0.01)
  })
}

t.test('a congested connection causes no run until it has drained', async (t) => {
  const { live, time, runUntil } = start(1)
  const sent = []
  const receiver = { hasRoom: () => false, send: (reply) => sent.push(reply) }
  const follower = live.add({ name: 'any', args: '' }, receiver)
  runUntil(1_000)
  t.equal(time.busy, 0)
  receiver.hasRoom = () => true
  live.resume(follower)
  runUntil(2_000)
  t.equal(sent.length, 1)
})

t.test('a first result passes the updates that are behind, which the status shows', async (t) => {
  const { live, time, runUntil } = start(5)
  for (let at = 0; at < 300; at += 1) {
    const receiver = { hasRoom: () => true, send: () => live.ask(follower) }
    const follower = live.add({ name: 'slow', args: String(at) }, receiver)
  }
  t.strictSame([live.lagMs, live.problems], [0, {}])
  runUntil(20_000)
  t.ok(live.lagMs > 5_000)
  t.hasProp(live.problems, 'live-queries-behind')
  const sent = []
  live.add({ name: 'new', args: '' }, { hasRoom: () => true, send: (reply) => sent.push(reply) })
  runUntil(time.now + 60)
  t.equal(sent.length, 1)
})
