/**
 * Role changes when member processes are killed, stopped and restarted with real signals.
 *
 * After each fault, the deduplicated stream must equal that of one uninterrupted process. The
 * verdict shows how a fault was detected; the simulator checks how soon.
 */

import t, { type Test } from 'tap'
import { Outside, type Party } from './driver.js'

// A timeout for the whole file, in case it is run directly.
t.setTimeout(300_000)
// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

/** Long enough that a pause on a busy machine is not taken for a failure. */
const windowMs = 2_500
const times = { windowMs, startWindowMs: windowMs }

function assertStreamIntact(t: Test, outside: Outside): void {
  t.same(outside.handedOn, outside.expected, 'the stream is that of one uninterrupted process')
  t.same(outside.offences, [], 'no number was given twice')
}

function epochOf({ told }: Party): number {
  return Math.max(...told.map((event) => ('epoch' in event ? event.epoch : 0)))
}

t.test('both started at once: one becomes primary, one standby', async (t) => {
  const outside = await Outside.open(t, times)
  const parties = [outside.start('a'), outside.start('b')]
  outside.feed(100)
  const count = (role: string) => parties.filter((party) => party.role === role).length
  await outside.until(
    () => count('primary') === 1 && count('standby') === 1,
    'they share the roles',
  )
  await outside.feedThrough(100)
  assertStreamIntact(t, outside)
  const begun = parties.flatMap((party) => party.all('role').map(({ cause }) => cause))
  t.equal(begun.filter((cause) => /draw-won|first-up/.test(cause)).length, 1, 'one has begun')
})

t.test('a standby is killed: the primary goes on alone, and pairs with the next', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  standby.child.kill('SIGKILL')
  outside.feed(50)
  await outside.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await outside.untilAll()
  t.equal(primary.last('verdict')?.verdict, 'process-gone')
  const next = outside.start('b')
  await outside.untilPaired(primary, next)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
})

t.test('a primary is killed: the standby takes over and reports the verdict', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const epoch = epochOf(primary)
  outside.feed(100)
  primary.child.kill('SIGKILL')
  outside.feed(100)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  assertStreamIntact(t, outside)
  const takeover = standby.last('takeover')
  t.equal(takeover?.verdict, 'process-gone')
  t.equal(standby.last('role')?.cause, 'takeover')
  t.ok((takeover?.epoch ?? 0) > epoch, 'in a higher epoch')
  const repeats = outside.arrivals.filter(({ verdict }) => verdict.type === 'known')
  const inDoubt = takeover?.inDoubt.map(({ number }) => number) ?? []
  const unlisted = repeats.filter(({ output: { number } }) => !inDoubt.includes(number))
  t.same(unlisted, [], 'repeated outputs were listed as in doubt')
  const unmarked = repeats.filter(({ output }) => !output.isRepeat)
  t.same(unmarked, [], 'and is marked')
})

t.test('a primary is killed and started again inside the window', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(50)
  primary.child.kill('SIGKILL')
  const again = outside.start('a')
  outside.feed(50)
  await outside.untilPaired(standby, again)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
  standby.child.kill('SIGKILL')
  outside.feed(50)
  await outside.until(() => again.role === 'primary', 'the one that came back takes over in turn')
  await outside.untilAll()
  assertStreamIntact(t, outside)
})

t.test('a primary is closed: the standby takes over at once, without a window', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(50)
  primary.send({ type: 'close' })
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  assertStreamIntact(t, outside)
  t.equal(standby.last('takeover')?.verdict, 'renounced')
  t.same(standby.last('takeover')?.inDoubt, [], 'running deliveries were allowed to finish')
  t.equal(await primary.ended, 'code 0', 'the closed process ends by itself')
  t.ok(primary.isClosed)
  t.same(primary.errors, [])
})

t.test('a standby is closed: the primary goes on at once', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  outside.feed(50)
  standby.send({ type: 'close' })
  outside.feed(50)
  await outside.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await outside.untilAll()
  assertStreamIntact(t, outside)
  // `process-gone` may follow the standby's announcement, but the window is never waited for.
  const found = primary.all('verdict').filter(({ verdict }) => verdict !== 'process-gone')
  t.same(found, [], 'by announcement, not by timeout')
  t.equal(await standby.ended, 'code 0')
})

t.test('a stopped primary is replaced; resumed, it steps down and sends nothing', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  outside.feed(50)
  primary.child.kill('SIGSTOP')
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  t.equal(standby.last('takeover')?.verdict, 'unreachable')
  const { silenceMs = 0 } = standby.last('verdict') ?? {}
  t.ok(silenceMs >= windowMs, `${silenceMs} ms of silence are no less than the window`)
  const wokenAt = Date.now()
  primary.child.kill('SIGCONT')
  await outside.untilPaired(standby, primary)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
  // Outputs begun earlier may still be in flight, and one may have passed the gate when the signal
  // came (zombie.test.ts).
  const begun = outside.arrivals.filter(
    ({ pid, begunAt }) => pid === primary.pid && begunAt >= wokenAt,
  )
  t.ok(begun.length <= 1, `the one that slept has begun ${begun.length} outputs`)
  t.match(
    primary.all('role').map(({ role }) => role),
    ['primary', 'loading', 'standby'],
  )
})

t.test('a standby stopped for longer than the window resyncs', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  standby.child.kill('SIGSTOP')
  outside.feed(50)
  await outside.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await outside.untilAll()
  t.equal(primary.last('verdict')?.verdict, 'unreachable')
  standby.child.kill('SIGCONT')
  await outside.untilPaired(primary, standby)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
  t.same(standby.all('takeover'), [], 'it never took over')
  t.equal(primary.last('verdict')?.verdict, 'alive')
  primary.child.kill('SIGKILL')
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'it takes over in turn')
  await outside.untilAll()
  assertStreamIntact(t, outside)
})

t.test('both are killed: a new history begins, and the receiver is told once', async (t) => {
  const outside = await Outside.open(t, times)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const history = outside.arrivals[0]?.output.history
  const epoch = epochOf(primary)
  primary.child.kill('SIGKILL')
  standby.child.kill('SIGKILL')
  await Promise.all([primary.ended, standby.ended])
  outside.forgetState()
  outside.start('a')
  outside.start('b')
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
  const firsts = outside.arrivals.filter(
    ({ verdict }) => verdict.type === 'new' && verdict.formerHistory !== undefined,
  )
  t.equal(firsts.length, 1, 'one output begins the new history')
  t.match(firsts[0]?.verdict, { type: 'new', formerHistory: history })
  t.equal(firsts[0]?.output.number, 1)
  t.ok((firsts[0]?.output.epoch ?? 0) > epoch, 'in a higher epoch than any before')
})
