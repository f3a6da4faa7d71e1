// suite: integration, timed
/**
 * `onHang: 'kill'` with real processes. The unit kills a hung server once its peer is primary, and
 * the supervisor (here, the test) restarts it. A server that may hold the last copy of the state is
 * never killed.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { Driver, MemberProcess } from './driver.js'
import { openWithUnits, windowMs } from './unit-folder.js'

if (process.platform !== 'linux') {
  t.comment('skipped: units are found by /proc')
  process.exit(0)
}

// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

/** Longer than any of these tests takes. */
const forEver = 600_000
/** The shortest that this window allows. */
const hangAfterMs = windowMs

const open = (t: Test) => openWithUnits(t, { onHang: 'kill', hangAfterMs })

/** Restarts a server that was killed for hanging. The new one attaches to the surviving unit. */
async function startAgain(
  t: Test,
  driver: Driver,
  hung: MemberProcess,
  successor: MemberProcess,
): Promise<MemberProcess> {
  await driver.until(() => !hung.isAlive, 'the hung server ends')
  t.equal(await hung.ended, 'SIGKILL', 'its unit kills it')
  const again = driver.start(hung.member)
  await driver.untilPaired(successor, again)
  t.match(again.all('unit'), [{ place: 'process', reason: /hung, and its unit has killed it/ }])
  await driver.feedThrough(50)
  return again
}

t.test('a hung primary is taken over, killed, and pairs again when it is started', async (t) => {
  const { driver, folder } = await open(t)
  let { primary, standby } = await driver.startPair()
  for (const how of ['block', 'stop'] as const) {
    await driver.feedThrough(50)
    const unit = folder.unitOf(primary.member)
    if (how === 'block') primary.send({ type: 'block', milliseconds: forEver })
    else primary.child.kill('SIGSTOP')
    driver.feed(50)
    const successor = standby
    await driver.until(() => successor.role === 'primary', 'the standby takes over')
    t.ok(successor.all('verdict').some(({ verdict }) => verdict === 'hung'))
    const again = await startAgain(t, driver, primary, successor)
    t.equal(successor.all('verdict').at(-1)?.verdict, 'process-gone', 'its unit reports the exit')
    t.equal(folder.unitOf(again.member), unit, 'its unit is the same')
    ;[primary, standby] = [successor, again]
  }
  driver.assertStreamIntact()
})

t.test('a process that is stopped amid a frame: no frame is suspect', async (t) => {
  const { driver } = await openWithUnits(t, { onSuspect: 'skip', hangAfterMs })
  let { primary, standby } = await driver.startPair()
  for (let round = 0; round < 3; round += 1) {
    await driver.feedThrough(50)
    // The primary then spends nearly all its time inside a frame.
    primary.send({ type: 'slow', milliseconds: 20 })
    driver.feed(20)
    await sleep(100)
    primary.child.kill('SIGSTOP')
    const [stopped, successor] = [primary, standby]
    await driver.until(() => successor.role === 'primary', 'the standby takes over')
    t.match(successor.last('takeover'), { verdict: 'hung', suspect: undefined })
    stopped.child.kill('SIGCONT')
    stopped.send({ type: 'slow', milliseconds: 0 })
    await driver.untilPaired(successor, stopped)
    ;[primary, standby] = [successor, stopped]
  }
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('a hung standby is killed when its primary has gone on alone', async (t) => {
  const { driver } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  await driver.block(standby, forEver)
  driver.feed(50)
  await startAgain(t, driver, standby, primary)
  t.ok(
    primary.all('mode').some(({ mode }) => mode === 'solo'),
    'it had gone on alone',
  )
  driver.assertStreamIntact()
})

t.test('a hung server without a standby is never killed, and resumes', async (t) => {
  const { driver } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  standby.child.kill('SIGKILL')
  await driver.until(() => primary.mode === 'solo', 'it goes on alone')
  primary.send({ type: 'block', milliseconds: 2 * hangAfterMs })
  await driver.feedThrough(50)
  t.ok(primary.isAlive)
  t.equal(primary.role, 'primary')
  // Nor is it killed while its peer is running but has no state yet.
  primary.send({ type: 'block', milliseconds: 2 * hangAfterMs })
  const again = driver.start('b')
  await driver.untilPaired(primary, again)
  await driver.feedThrough(50)
  t.ok(primary.isAlive)
  driver.assertStreamIntact()
})

t.test('a server that recovers before a takeover is not killed', async (t) => {
  // Blocking for half of this leaves a margin for stalls on a busy machine.
  const hangAfterMs = 2 * windowMs
  const { driver } = await openWithUnits(t, { onHang: 'kill', hangAfterMs })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  primary.send({ type: 'block', milliseconds: hangAfterMs / 2 })
  await driver.feedThrough(50)
  t.ok(primary.isAlive)
  t.equal(primary.mode, 'paired')
  t.equal(standby.role, 'standby')
  driver.assertStreamIntact()
})
