// suite: integration, timed
/**
 * The unit as a separate process. Whether the server dies, the unit dies or their connection
 * breaks, no output is lost or repeated and nothing is left behind.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { eventually, timing } from '../support/timing.js'
import type { MemberProcess } from './driver.js'
import { openWithUnits as open, windowMs } from './unit-folder.js'

if (process.platform !== 'linux') {
  t.comment('skipped: units are found by /proc')
  process.exit(0)
}

// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

/** Searches all events, because the server may already have moved on to a new unit. */
function hasMoved(node: MemberProcess, to: 'embedded' | 'process'): boolean {
  return node.all('unit').some(({ place }) => place === to)
}

t.test('a busy server dies: its unit reports the exit and serves the next one', async (t) => {
  const { driver, folder } = await open(t)
  let { primary, standby } = await driver.startPair()
  for (let round = 1; round <= 4; round += 1) {
    await driver.feedThrough(50)
    const { member } = primary
    const unit = folder.unitOf(member)
    t.ok(unit, `the unit of ${member} is a process of its own`)
    driver.feed(30)
    await sleep(round)
    primary.child.kill('SIGKILL')
    driver.feed(30)
    const successor = standby
    await driver.until(() => successor.role === 'primary', 'the standby takes over')
    const verdict = successor.last('verdict')
    t.equal(verdict?.verdict, 'process-gone')
    t.equal(
      successor.last('takeover')?.verdict,
      'renounced',
      'the unit stepped down for its server',
    )
    await driver.untilAll()
    const again = driver.start(member)
    await driver.untilPaired(successor, again)
    t.equal(folder.unitOf(member), unit, 'the unit has outlived its server and serves the next')
    ;[primary, standby] = [successor, again]
  }
  driver.assertStreamIntact()
})

t.test('a unit dies and no role changes; a new one is started', async (t) => {
  const { driver, folder } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  for (const node of [primary, standby]) {
    const roles = [primary, standby].map((each) => each.all('role').length)
    const unit = folder.unitOf(node.member)
    if (unit === undefined) throw new Error(`${node.member} has no unit`)
    driver.feed(50)
    process.kill(unit, 'SIGKILL')
    driver.feed(50)
    await driver.until(() => hasMoved(node, 'embedded'), 'the server embeds its unit')
    await driver.feedThrough(50)
    await driver.until(() => hasMoved(node, 'process'), 'a new unit is running')
    await driver.feedThrough(50)
    t.not(folder.unitOf(node.member), unit, 'it is another process')
    t.same(
      [primary, standby].map((each) => each.all('role').length),
      roles,
      `no role has changed while the unit of ${node.member} was exchanged`,
    )
  }
  driver.assertStreamIntact()
})

t.test('a stalled unit is killed, and its member becomes the standby', async (t) => {
  // The server kills its unit after six silent intervals. The window has to end before that.
  const { driver, folder } = await open(t, { heartbeatMs: windowMs / 4 })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const unit = folder.unitOf(primary.member)
  if (unit === undefined) throw new Error('the primary has no unit')
  process.kill(unit, 'SIGSTOP')
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilPaired(standby, primary)
  t.match(primary.all('fault'), [{ code: 'ERR_HOTPAIR_UNIT' }])
  await driver.feedThrough(50)
  await driver.until(() => hasMoved(primary, 'process'), 'a new unit is running')
  t.not(folder.unitOf(primary.member), unit)
  driver.assertStreamIntact()
})

t.test('a stalled unit that is killed within the window causes no failover', async (t) => {
  const { driver, folder } = await open(t, { ...timing, heartbeatMs: 100 })
  const { primary, standby } = await driver.startPair()
  const unit = folder.unitOf(primary.member)
  if (unit === undefined) throw new Error('the primary has no unit')
  process.kill(unit, 'SIGSTOP')
  await driver.until(() => hasMoved(primary, 'process'), 'a new unit is running')
  await driver.feedThrough(50)
  t.same([primary.mode, standby.all('verdict')], ['paired', []])
  driver.assertStreamIntact()
})

t.test('server and unit die together, as with their machine', async (t) => {
  const { driver, folder } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const unit = folder.unitOf('a')
  driver.feed(50)
  process.kill(primary.pid, 'SIGKILL')
  if (unit !== undefined) process.kill(unit, 'SIGKILL')
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.feedThrough(50)
  // The socket that the killed unit has left is no obstacle.
  const again = driver.start('a')
  await driver.untilPaired(standby, again)
  t.not(folder.unitOf('a'), unit)
  driver.assertStreamIntact()
})

t.test('a server that hangs is taken over, and resyncs when it recovers', async (t) => {
  const { driver } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  // The block must outlast the detection of the hang, which takes one window.
  primary.send({ type: 'block', milliseconds: 3 * windowMs })
  driver.feed(50)
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  t.ok(standby.all('verdict').some(({ verdict }) => verdict === 'hung'))
  await driver.untilPaired(standby, primary)
  await driver.feedThrough(50)
  driver.assertStreamIntact()
})

t.test('members that close in order leave nothing', async (t) => {
  const { driver, folder } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const end = async (node: MemberProcess) => {
    node.send({ type: 'close' })
    await node.ended
  }
  await end(standby)
  await end(primary)
  await eventually(() => folder.units.length === 0, 'no unit is left')
  t.same(folder.sockets, [], 'no socket is left')
  driver.assertStreamIntact()
})

t.test('a second server of one member is refused, and the first goes on', async (t) => {
  const { driver, folder } = await open(t)
  const { primary, standby } = await driver.startPair()
  const twin = driver.start('b')
  t.match(await twin.ended, /^code [1-9]/)
  t.match((await twin.running.ended).err, /ERR_HOTPAIR_ADDRESS_IN_USE/)
  await driver.feedThrough(50)
  t.equal(primary.mode, 'paired')
  t.equal(standby.role, 'standby')
  t.equal(folder.units.length, 2)
  driver.assertStreamIntact()
})

t.test('a server that loses the connection to its unit sends its own heartbeats', async (t) => {
  const { driver, folder } = await open(t)
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  for (const node of [primary, standby]) {
    const roles = [primary, standby].map((each) => each.all('role').length)
    const unit = folder.unitOf(node.member)
    driver.feed(50)
    node.send({ type: 'break-unit' })
    driver.feed(50)
    await driver.until(() => hasMoved(node, 'embedded'), 'the server embeds its unit')
    await driver.feedThrough(50)
    await driver.until(() => hasMoved(node, 'process'), 'a new unit is running')
    await driver.feedThrough(50)
    // The former unit exits some time after the new one has started.
    await eventually(() => !folder.units.some(({ pid }) => pid === unit), 'the former unit exits')
    t.same(
      [primary, standby].map((each) => each.all('role').length),
      roles,
      `no role has changed while ${node.member} had no unit`,
    )
    const other = node === primary ? standby : primary
    t.same(other.all('verdict'), [], 'no failure was detected')
  }
  driver.assertStreamIntact()
})
