// suite: integration, timed
import t from 'tap'
import { shortTiming } from '../support/timing.js'
import { Driver, type MemberProcess } from './driver.js'
import { poison } from './programs/messages.js'

// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

const { windowMs } = shortTiming
/** The default of `hangAfterMs` at this window. */
const hangAfterMs = windowMs

/** Feeds inputs every 10 ms until `holds`. Returns the longest gap between outputs. */
async function silenceUntil(driver: Driver, holds: () => boolean): Promise<number> {
  const since = Date.now()
  const begin = driver.arrivals.length
  const feeding = setInterval(() => driver.feed(3), 10)
  await driver.until(holds, 'the peer continues').finally(() => clearInterval(feeding))
  await driver.untilAll()
  const moments = [since, ...driver.arrivals.slice(begin).map(({ at }) => at)]
  return Math.max(...moments.map((at, index) => at - (moments[index - 1] ?? at)))
}

/** Returns a function that lists the events these members report from now on. */
function watchEvents(...nodes: readonly MemberProcess[]): () => readonly unknown[] {
  const before = nodes.map(({ events }) => events.length)
  return () => nodes.flatMap(({ events }, index) => events.slice(before[index]))
}

t.test('a primary hangs: it is made to step down, and the standby takes over', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  primary.send({ type: 'block', milliseconds: 3 * hangAfterMs })
  const tookMs = await silenceUntil(driver, () => standby.role === 'primary')
  t.ok(tookMs > 0.8 * hangAfterMs, `${tookMs} ms of silence are no less than hangAfterMs`)
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: undefined })
  const detectMs = standby.last('takeover')?.phases.detectMs ?? 0
  t.ok(detectMs > 0.8 * hangAfterMs, `it was found after ${detectMs} ms`)
  const heard = driver.arrivals.length
  await driver.untilPaired(standby, primary)
  const woken = driver.arrivals.slice(heard).filter(({ pid }) => pid === primary.pid)
  t.same(woken, [], 'nothing came from the one that hung')
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('a standby hangs: the primary goes on alone, and pairs with it again', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  standby.send({ type: 'block', milliseconds: 3 * hangAfterMs })
  await silenceUntil(driver, () => primary.mode === 'solo')
  t.same(standby.all('takeover'), [], 'it never took over')
  await driver.untilPaired(primary, standby)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('a short block is no reason to act', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const found = watchEvents(primary, standby)
  for (const node of [primary, standby]) {
    node.send({ type: 'block', milliseconds: hangAfterMs / 2 })
    await driver.feedThrough(50)
  }
  t.same(found(), [], 'no event was reported')
  driver.assertStreamIntact()
})

t.test('a program that takes 5 ms a frame is slow, and does not hang', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const found = watchEvents(primary, standby)
  for (const node of [primary, standby]) node.send({ type: 'slow', milliseconds: 5 })
  // In all longer than `hangAfterMs`.
  await driver.feedThrough(600)
  t.same(found(), [], 'no event was reported')
  driver.assertStreamIntact()
})

t.test('a slow standby is dropped at the lag limit, and resyncs', async (t) => {
  const driver = await Driver.open(t, { limits: { lagFrames: 1_024 } })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  standby.send({ type: 'slow', milliseconds: 5 })
  driver.feed(3_000)
  await driver.until(() => primary.mode === 'solo', 'the primary goes on alone')
  const bothReport = () => [primary, standby].every((node) => node.last('resync') !== undefined)
  await driver.until(bothReport, 'both report the resync')
  t.match(standby.last('resync'), { member: 'b', reason: 'lag' })
  t.match(primary.last('resync'), { member: 'b', reason: 'lag' })
  await driver.untilAll()
  standby.send({ type: 'slow', milliseconds: 0 })
  await driver.untilPaired(primary, standby)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('a poisoned frame is skipped and reported, and the pair recovers', async (t) => {
  const driver = await Driver.open(t, { ...shortTiming, onSuspect: 'skip' })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(1, poison)
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: 51 })
  primary.child.kill('SIGKILL')
  const again = driver.start('a')
  await driver.untilPaired(standby, again)
  await driver.feedThrough(50)
  standby.child.kill('SIGKILL')
  driver.feed(50)
  await driver.until(() => again.role === 'primary', 'the one that came back takes over in turn')
  await driver.untilAll()
  t.equal(again.last('takeover')?.suspect, undefined, 'the skipped frame is no longer suspect')
  driver.assertStreamIntact()
})

// TLS defers the second write of an event loop turn to the next turn. The standby must still hold
// every frame that the primary starts to process in the first.
t.test('a poisoned frame in a burst over TLS is skipped', async (t) => {
  const driver = await Driver.open(t, {
    ...shortTiming,
    onSuspect: 'skip',
    secret: 'no secret to anybody',
  })
  const { standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(1_000)
  driver.feed(1, poison)
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  t.match(standby.last('takeover'), { verdict: 'hung', suspect: 1_051 })
  driver.assertStreamIntact()
})

t.test('a poisoned frame halts the standby, if that is the policy', async (t) => {
  const driver = await Driver.open(t, { ...shortTiming, onSuspect: 'halt' })
  const { standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(1, poison)
  await driver.until(() => standby.role === 'fenced', 'the standby has stopped')
  t.match(standby.last('role'), { cause: 'suspect', verdict: 'hung' })
  await driver.until(() => standby.last('fault') !== undefined, 'and says why')
  t.match(standby.last('fault'), { code: 'ERR_HOTPAIR_SUSPECT', message: /frame 51/ })
  driver.assertStreamIntact()
})

t.test('a planned switchover, there and back: nothing is in doubt or repeated', async (t) => {
  const driver = await Driver.open(t)
  let { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  for (let turn = 1; turn <= 4; turn += 1) {
    const epoch = primary.epoch
    driver.feed(50)
    primary.send({ type: 'switchover' })
    driver.feed(50)
    await driver.untilPaired(standby, primary)
    await driver.untilAll()
    // Its event may arrive after those of the new primary.
    const former = primary
    await driver.until(
      () => former.last('switchover') !== undefined,
      'the former primary reports it',
    )
    t.match(former.last('switchover'), { outcome: 'done' })
    t.ok(standby.epoch > epoch, 'in a higher epoch')
    ;[primary, standby] = [standby, primary]
  }
  const others = driver.arrivals.filter(({ verdict }) => verdict.type !== 'new')
  t.same(others, [], 'every output arrived once')
  driver.assertStreamIntact()
})
