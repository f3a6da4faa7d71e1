/**
 * What a member's status says of itself and its peer, from startup to a takeover.
 */

import t from 'tap'
import { eventually, soon, timing } from '../support/timing.js'
import { echo, nextEvent, open, openPair, optionsOf, portsOfPair, startAlone } from './support.js'

t.test('the status says whether the standby could take over, and why not', async (t) => {
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([])))
  t.match(first.status().readiness, { isReady: false, because: /^member a has no state/ })
  await startAlone(first)
  t.match(first.status().readiness, { isReady: false, because: /^member b has not been seen$/ })
  const second = await open(t, optionsOf('b', ports, echo([])))
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'they pair')
  t.match(first.status().readiness, {
    isReady: true,
    because: /^member b is in sync in epoch \d+$/,
  })
  t.match(second.status().readiness, {
    isReady: true,
    because: /^member b is in sync with member a/,
  })
  await second.close()
  await soon(
    eventually(() => first.mode === 'solo', 'a is alone'),
    'a is alone',
  )
  t.match(first.status().readiness, {
    isReady: false,
    because: /^member b is (stopped|process-gone)$/,
  })
  t.match(second.status().readiness, { isReady: false, because: 'member b is closed' })
})

t.test('the status counts outputs and bytes by outcome', async (t) => {
  const { first, second } = await openPair(t, echo)
  for (let seq = 1; seq <= 20; seq += 1) {
    const data = Buffer.from(`input ${seq}`)
    const id = { source: 's', seq }
    await soon(Promise.all([first.receive(data, id), second.receive(data, id)]), 'accepted')
  }
  await eventually(() => second.status().counts.suppressed === 20, 'all are known as sent')
  t.match(first.status().counts, { frameNo: 20, suppressed: 0, repeated: 0, pending: 0, unsent: 0 })
  t.match(second.status().counts, { unsent: 0, lag: 0, lagMs: 0 })
  t.match(second.status().peer, { role: 'primary', condition: 'alive' })
  t.ok((second.status().peer?.silentMs ?? 1e9) < timing.windowMs, 'it has just been heard')
  const vouchAgeMs = () => second.status().peer?.vouchAgeMs
  await eventually(() => vouchAgeMs() === 0, 'a heartbeat that left between two turns of its loop')
  t.equal(first.status().settings['windowMs'], `${timing.windowMs}`)
  t.equal(first.status().bounds.sources, 10_000)
})

t.test('a takeover reports the duration of its phases', async (t) => {
  const { first, second } = await openPair(t, echo)
  const reported = nextEvent(second, 'takeover')
  await first.close()
  const { tookMs, phases } = await soon(reported, 'b takes over')
  const { detectMs, confirmMs, fenceMs, drainMs, reconcileMs, openMs } = phases
  t.same([detectMs, confirmMs], [0, 0], 'it was told')
  const sum = fenceMs + drainMs + reconcileMs + openMs
  t.ok(Math.abs(sum - tookMs) < 0.01, `${tookMs} ms in all, ${sum} in parts`)
  for (const [phase, ms] of Object.entries(phases)) t.ok(ms >= 0, `${phase}: ${ms} ms`)
})

t.test('status shows the keeper, which can be turned off', async (t) => {
  const ports = await portsOfPair()
  const a = await open(t, optionsOf('a', ports, echo([])))
  const b = await open(t, optionsOf('b', ports, echo([]), { keeper: false, warmup: true }))
  t.match(a.status().keeper, { state: 'running', pid: Number })
  t.strictSame(b.status().keeper, { state: 'off', pid: undefined, reason: undefined })
  for (const key of ['keeper', 'warmup']) {
    const options = optionsOf('a', ports, echo([]), { [key]: 'no' })
    await t.rejects(open(t, options), { code: 'ERR_HOTPAIR_CONFIG', message: /true or false/ })
  }
})
