// suite: integration, timed
import t from 'tap'
import { shortTiming } from '../support/timing.js'
import { Driver } from './driver.js'

// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

const { windowMs } = shortTiming

t.test('both started at once: one becomes primary, one standby', async (t) => {
  const driver = await Driver.open(t)
  const nodes = [driver.start('a'), driver.start('b')]
  driver.feed(100)
  const count = (role: string) => nodes.filter((node) => node.role === role).length
  await driver.until(() => count('primary') === 1 && count('standby') === 1, 'they share the roles')
  await driver.feedThrough(100)
  driver.assertStreamIntact()
  const begun = nodes.flatMap((node) => node.all('role').map(({ cause }) => cause))
  t.equal(begun.filter((cause) => /draw-won|first-up/.test(cause)).length, 1, 'one has begun')
})

t.test('a standby is killed: the primary goes on alone, and pairs with the next', async (t) => {
  const driver = await Driver.open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  standby.child.kill('SIGKILL')
  driver.feed(50)
  await driver.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await driver.untilAll()
  t.equal(primary.last('verdict')?.verdict, 'process-gone')
  const next = driver.start('b')
  await driver.untilPaired(primary, next)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('a primary is killed: the standby takes over and reports the verdict', async (t) => {
  const driver = await Driver.open(t, { warmup: true })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const epoch = primary.epoch
  driver.feed(100)
  primary.child.kill('SIGKILL')
  driver.feed(100)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  driver.assertStreamIntact()
  const takeover = standby.last('takeover')
  t.equal(takeover?.verdict, 'process-gone')
  t.equal(standby.last('role')?.cause, 'takeover')
  t.ok((takeover?.epoch ?? 0) > epoch, 'in a higher epoch')
  const repeats = driver.arrivals.filter(({ verdict }) => verdict.type === 'known')
  const inDoubt = takeover?.inDoubt.map(({ number }) => number) ?? []
  const unlisted = repeats.filter(({ output: { number } }) => !inDoubt.includes(number))
  t.same(unlisted, [], 'repeated outputs were listed as in doubt')
  const unmarked = repeats.filter(({ output }) => !output.isRepeat)
  t.same(unmarked, [], 'and is marked')
})

t.test('a primary is killed and started again inside the window', async (t) => {
  const driver = await Driver.open(t, { warmup: true })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(50)
  primary.child.kill('SIGKILL')
  const again = driver.start('a')
  driver.feed(50)
  await driver.untilPaired(standby, again)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
  standby.child.kill('SIGKILL')
  driver.feed(50)
  await driver.until(() => again.role === 'primary', 'the one that came back takes over in turn')
  await driver.untilAll()
  driver.assertStreamIntact()
})

t.test('a primary is closed: the standby takes over at once, without a window', async (t) => {
  const driver = await Driver.open(t, { warmup: true })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(50)
  primary.send({ type: 'close' })
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  driver.assertStreamIntact()
  t.equal(standby.last('takeover')?.verdict, 'renounced')
  t.same(standby.last('takeover')?.inDoubt, [], 'running deliveries were allowed to finish')
  t.equal(await primary.ended, 'code 0', 'the closed process ends by itself')
  // The exit may be seen before the last report and the end of the output.
  await primary.running.ended
  t.ok(primary.isClosed)
  t.equal(primary.running.err, '')
})

t.test('a standby is closed: the primary goes on at once', async (t) => {
  const driver = await Driver.open(t)
  const { primary, standby } = await driver.startPair()
  driver.feed(50)
  standby.send({ type: 'close' })
  driver.feed(50)
  await driver.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await driver.untilAll()
  driver.assertStreamIntact()
  // `process-gone` may follow the standby's announcement, but the window is never waited for.
  const found = primary.all('verdict').filter(({ verdict }) => verdict !== 'process-gone')
  t.same(found, [], 'by announcement, not by timeout')
  t.equal(await standby.ended, 'code 0')
})

t.test('a stopped primary is replaced; resumed, it steps down and sends nothing', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  driver.feed(50)
  primary.child.kill('SIGSTOP')
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  t.equal(standby.last('takeover')?.verdict, 'unreachable')
  const { silenceMs = 0 } = standby.last('verdict') ?? {}
  t.ok(silenceMs >= windowMs, `${silenceMs} ms of silence are no less than the window`)
  const wokenAt = Date.now()
  primary.child.kill('SIGCONT')
  await driver.untilPaired(standby, primary)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
  // Outputs begun earlier may still be in flight, and one may have passed the gate when the signal
  // came (zombie.test.ts).
  const begun = driver.arrivals.filter(
    ({ pid, begunAt }) => pid === primary.pid && begunAt >= wokenAt,
  )
  t.ok(begun.length <= 1, `the one that slept has begun ${begun.length} outputs`)
  t.match(
    primary.all('role').map(({ role }) => role),
    ['primary', 'loading', 'standby'],
  )
})

t.test('a standby stopped for longer than the window resyncs', async (t) => {
  const driver = await Driver.open(t, shortTiming)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  standby.child.kill('SIGSTOP')
  driver.feed(50)
  await driver.until(() => primary.mode === 'solo', 'the primary goes on alone')
  await driver.untilAll()
  t.equal(primary.last('verdict')?.verdict, 'unreachable')
  standby.child.kill('SIGCONT')
  await driver.untilPaired(primary, standby)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
  t.same(standby.all('takeover'), [], 'it never took over')
  t.equal(primary.last('verdict')?.verdict, 'alive')
  primary.child.kill('SIGKILL')
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'it takes over in turn')
  await driver.untilAll()
  driver.assertStreamIntact()
})

t.test('both are killed: a new history begins, and the receiver is told once', async (t) => {
  const driver = await Driver.open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const history = driver.arrivals[0]?.output.history
  const epoch = primary.epoch
  primary.child.kill('SIGKILL')
  standby.child.kill('SIGKILL')
  await Promise.all([primary.ended, standby.ended])
  driver.forgetState()
  driver.start('a')
  driver.start('b')
  await driver.feedThrough(50)
  driver.assertStreamIntact()
  const firsts = driver.arrivals.filter(
    ({ verdict }) => verdict.type === 'new' && verdict.formerHistory !== undefined,
  )
  t.equal(firsts.length, 1, 'one output begins the new history')
  t.match(firsts[0]?.verdict, { type: 'new', formerHistory: history })
  t.equal(firsts[0]?.output.number, 1)
  t.ok((firsts[0]?.output.epoch ?? 0) > epoch, 'in a higher epoch than any before')
})
