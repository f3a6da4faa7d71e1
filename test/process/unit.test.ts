/**
 * The unit as a separate process. Whether the server dies, the unit dies or their connection
 * breaks, no output is lost or repeated and nothing is left behind.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import type { Party } from './driver.js'
import { assertStreamIntact, openWithUnits as open, until, windowMs } from './unit-folder.js'

if (process.platform !== 'linux') {
  t.comment('skipped: units are found by /proc')
  process.exit(0)
}

t.setTimeout(240_000)
// The tests mostly wait for timeouts and state transfers.
t.jobs = 3

/** Searches all events, because the server may already have moved on to a new unit. */
function hasMoved(party: Party, to: 'embedded' | 'process'): boolean {
  return party.all('unit').some(({ place }) => place === to)
}

t.test('a busy server dies: its unit reports the exit and serves the next one', async (t) => {
  const { outside, folder } = await open(t)
  let { primary, standby } = await outside.startPair()
  for (let round = 1; round <= 4; round += 1) {
    await outside.feedThrough(50)
    const { member } = primary
    const unit = folder.unitOf(member)
    t.ok(unit, `the unit of ${member} is a process of its own`)
    outside.feed(30)
    await sleep(round)
    primary.child.kill('SIGKILL')
    outside.feed(30)
    const successor = standby
    await outside.until(() => successor.role === 'primary', 'the standby takes over')
    const verdict = successor.last('verdict')
    t.equal(verdict?.verdict, 'process-gone')
    t.equal(
      successor.last('takeover')?.verdict,
      'renounced',
      'the unit stepped down for its server',
    )
    await outside.untilAll()
    const again = outside.start(member)
    await outside.untilPaired(successor, again)
    t.equal(folder.unitOf(member), unit, 'the unit has outlived its server and serves the next')
    ;[primary, standby] = [successor, again]
  }
  assertStreamIntact(t, outside)
})

t.test('a unit dies and no role changes; a new one is started', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  for (const party of [primary, standby]) {
    const roles = [primary, standby].map((each) => each.all('role').length)
    const unit = folder.unitOf(party.member)
    if (unit === undefined) throw new Error(`${party.member} has no unit`)
    outside.feed(50)
    process.kill(unit, 'SIGKILL')
    outside.feed(50)
    await outside.until(() => hasMoved(party, 'embedded'), 'the server embeds its unit')
    await outside.feedThrough(50)
    await outside.until(() => hasMoved(party, 'process'), 'a new unit is running')
    await outside.feedThrough(50)
    t.not(folder.unitOf(party.member), unit, 'it is another process')
    t.same(
      [primary, standby].map((each) => each.all('role').length),
      roles,
      `no role has changed while the unit of ${party.member} was exchanged`,
    )
  }
  assertStreamIntact(t, outside)
})

t.test('a stalled unit is killed, and its member becomes the standby', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const unit = folder.unitOf(primary.member)
  if (unit === undefined) throw new Error('the primary has no unit')
  process.kill(unit, 'SIGSTOP')
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilPaired(standby, primary)
  t.match(primary.all('fault'), [{ code: 'ERR_HOTPAIR_UNIT' }])
  await outside.feedThrough(50)
  await outside.until(() => hasMoved(primary, 'process'), 'a new unit is running')
  t.not(folder.unitOf(primary.member), unit)
  assertStreamIntact(t, outside)
})

t.test('server and unit die together, as with their machine', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const unit = folder.unitOf('a')
  outside.feed(50)
  process.kill(primary.pid, 'SIGKILL')
  if (unit !== undefined) process.kill(unit, 'SIGKILL')
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.feedThrough(50)
  // The socket that the killed unit has left is no obstacle.
  const again = outside.start('a')
  await outside.untilPaired(standby, again)
  t.not(folder.unitOf('a'), unit)
  assertStreamIntact(t, outside)
})

t.test('a server that hangs is taken over, and resyncs when it recovers', async (t) => {
  const { outside } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  // The block must outlast the detection of the hang, which takes one window.
  primary.send({ type: 'block', milliseconds: 3 * windowMs })
  outside.feed(50)
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  t.ok(standby.all('verdict').some(({ verdict }) => verdict === 'hung'))
  await outside.untilPaired(standby, primary)
  await outside.feedThrough(50)
  assertStreamIntact(t, outside)
})

t.test('members that close in order leave nothing', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const end = async (party: Party) => {
    party.send({ type: 'close' })
    await party.ended
  }
  await end(standby)
  await end(primary)
  await until(() => folder.units.length === 0, 'no unit is left')
  t.same(folder.sockets, [], 'no socket is left')
  assertStreamIntact(t, outside)
})

t.test('a second server of one member is refused, and the first goes on', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  const twin = outside.start('b')
  t.match(await twin.ended, /^code [1-9]/)
  t.match(twin.errors.join(''), /ERR_HOTPAIR_ADDRESS_IN_USE/)
  await outside.feedThrough(50)
  t.equal(primary.mode, 'paired')
  t.equal(standby.role, 'standby')
  t.equal(folder.units.length, 2)
  assertStreamIntact(t, outside)
})

t.test('a server that loses the connection to its unit sends its own heartbeats', async (t) => {
  const { outside, folder } = await open(t)
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  for (const party of [primary, standby]) {
    const roles = [primary, standby].map((each) => each.all('role').length)
    const unit = folder.unitOf(party.member)
    outside.feed(50)
    party.send({ type: 'break-unit' })
    outside.feed(50)
    await outside.until(() => hasMoved(party, 'embedded'), 'the server embeds its unit')
    await outside.feedThrough(50)
    await outside.until(() => hasMoved(party, 'process'), 'a new unit is running')
    await outside.feedThrough(50)
    // The former unit exits some time after the new one has started.
    await until(() => !folder.units.some(({ pid }) => pid === unit), 'the former unit exits')
    t.same(
      [primary, standby].map((each) => each.all('role').length),
      roles,
      `no role has changed while ${party.member} had no unit`,
    )
    const other = party === primary ? standby : primary
    t.same(other.all('verdict'), [], 'no failure was detected')
  }
  assertStreamIntact(t, outside)
})
