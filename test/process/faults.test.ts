/**
 * Member processes that hang, run slowly or get a poison input (docs/FAILURE-MODEL.md).
 *
 * After each fault, the deduplicated stream must equal that of one uninterrupted process. The
 * verdict shows how a fault was detected; the simulator checks how soon.
 */

import t, { type Test } from 'tap'
import { Outside, type Party } from './driver.js'
import { poison } from './programs/messages.js'

t.setTimeout(240_000)
// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

/** Long enough that a one-second stall on a busy machine is not taken for a failure. */
const windowMs = 2_500
const times = { windowMs, startWindowMs: windowMs }
/** The default of `hangAfterMs` at this window. */
const hangAfterMs = windowMs

/** Feeds inputs every 10 ms until `holds`. Returns the longest gap between outputs. */
async function silenceUntil(outside: Outside, holds: () => boolean): Promise<number> {
  const since = Date.now()
  const begin = outside.arrivals.length
  const feeding = setInterval(() => outside.feed(3), 10)
  await outside.until(holds, 'the peer continues').finally(() => clearInterval(feeding))
  await outside.untilAll()
  const moments = [since, ...outside.arrivals.slice(begin).map(({ at }) => at)]
  return Math.max(...moments.map((at, index) => at - (moments[index - 1] ?? at)))
}

function assertStreamIntact(t: Test, outside: Outside): void {
  t.same(outside.handedOn, outside.expected, 'the stream is that of one uninterrupted process')
  t.same(outside.offences, [], 'no number was given twice')
}

/** Returns a function that lists the events these members report from now on. */
function watchEvents(...parties: readonly Party[]): () => readonly unknown[] {
  const before = parties.map(({ told }) => told.length)
  return () => parties.flatMap(({ told }, index) => told.slice(before[index]))
}

function epochOf({ told }: Party): number {
  return Math.max(...told.map((event) => ('epoch' in event ? event.epoch : 0)))
}

t.test('a primary hangs: it is made to step down, and the standby takes over', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  primary.send({ type: 'block', milliseconds: 3 * hangAfterMs })
  const tookMs = await silenceUntil(outside, () => standby.role === 'primary')
  t.ok(tookMs > 0.8 * hangAfterMs, `${tookMs} ms of silence are no less than hangAfterMs`)
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: undefined })
  const detectMs = standby.last('takeover')?.phases.detectMs ?? 0
  t.ok(detectMs > 0.8 * hangAfterMs, `it was found after ${detectMs} ms`)
  const heard = outside.arrivals.length
  await outside.untilPaired(standby, primary)
  const woken = outside.arrivals.slice(heard).filter(({ pid }) => pid === primary.pid)
  t.same(woken, [], 'nothing came from the one that hung')
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
})

t.test('a standby hangs: the primary goes on alone, and pairs with it again', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  standby.send({ type: 'block', milliseconds: 3 * hangAfterMs })
  await silenceUntil(outside, () => primary.mode === 'solo')
  t.same(standby.all('takeover'), [], 'it never took over')
  await outside.untilPaired(primary, standby)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
})

t.test('a short block is no reason to act', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const found = watchEvents(primary, standby)
  for (const party of [primary, standby]) {
    party.send({ type: 'block', milliseconds: hangAfterMs / 2 })
    await outside.feedThrough(50)
  }
  t.same(found(), [], 'no event was reported')
  assertStreamIntact(t, outside)
})

t.test('a program that takes 5 ms a frame is slow, and does not hang', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const found = watchEvents(primary, standby)
  for (const party of [primary, standby]) party.send({ type: 'slow', milliseconds: 5 })
  // In all longer than `hangAfterMs`.
  await outside.feedThrough(600)
  t.same(found(), [], 'no event was reported')
  assertStreamIntact(t, outside)
})

t.test('a slow standby is dropped at the lag limit, and resyncs', async (t) => {
  const outside = await Outside.open(t, { ...times, limits: { lagFrames: 1_024 } })
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  standby.send({ type: 'slow', milliseconds: 5 })
  outside.feed(3_000)
  await outside.until(() => primary.mode === 'solo', 'the primary goes on alone')
  const bothReport = () => [primary, standby].every((party) => party.last('resync') !== undefined)
  await outside.until(bothReport, 'both report the resync')
  t.match(standby.last('resync'), { member: 'b', reason: 'lag' })
  t.match(primary.last('resync'), { member: 'b', reason: 'lag' })
  await outside.untilAll()
  standby.send({ type: 'slow', milliseconds: 0 })
  await outside.untilPaired(primary, standby)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
})

t.test('a poisoned frame is skipped and reported, and the pair recovers', async (t) => {
  const outside = await Outside.open(t, { ...times, onSuspect: 'skip' })
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(1, poison)
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: 51 })
  primary.child.kill('SIGKILL')
  const again = outside.start('a')
  await outside.untilPaired(standby, again)
  await outside.feedThrough(50)
  standby.child.kill('SIGKILL')
  outside.feed(50)
  await outside.until(() => again.role === 'primary', 'the one that came back takes over in turn')
  await outside.untilAll()
  t.equal(again.last('takeover')?.suspect, undefined, 'the skipped frame is no longer suspect')
  assertStreamIntact(t, outside)
})

// TLS defers the second write of an event loop turn to the next turn. The standby must still hold
// every frame that the primary starts to process in the first.
t.test('a poisoned frame in a burst over TLS is skipped', async (t) => {
  const outside = await Outside.open(t, {
    ...times,
    onSuspect: 'skip',
    secret: 'no secret to anybody',
  })
  const { standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(1_000)
  outside.feed(1, poison)
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: 1_051 })
  assertStreamIntact(t, outside)
})

t.test('a poisoned frame halts the standby, if that is the policy', async (t) => {
  const outside = await Outside.open(t, { ...times, onSuspect: 'halt' })
  const { standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(1, poison)
  await outside.until(() => standby.role === 'fenced', 'the standby has stopped')
  t.match(standby.last('role'), { cause: 'suspect', verdict: 'hung' })
  await outside.until(() => standby.last('fault') !== undefined, 'and says why')
  t.match(standby.last('fault'), { code: 'ERR_HOTPAIR_SUSPECT', message: /frame 51/ })
  assertStreamIntact(t, outside)
})

t.test('a planned switchover, there and back: nothing is in doubt or repeated', async (t) => {
  const outside = await Outside.open(t, times)
  let { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  for (let turn = 1; turn <= 4; turn += 1) {
    const epoch = epochOf(primary)
    outside.feed(50)
    primary.send({ type: 'switchover' })
    outside.feed(50)
    await outside.untilPaired(standby, primary)
    await outside.untilAll()
    // Its event may arrive after those of the new primary.
    const former = primary
    await outside.until(
      () => former.last('switchover') !== undefined,
      'the former primary reports it',
    )
    t.match(former.last('switchover'), { outcome: 'done' })
    t.ok(epochOf(standby) > epoch, 'in a higher epoch')
    ;[primary, standby] = [standby, primary]
  }
  const others = outside.arrivals.filter(({ verdict }) => verdict.type !== 'new')
  t.same(others, [], 'every output arrived once')
  assertStreamIntact(t, outside)
})
