// suite: full
/** The NATS tests that wait for timeouts or start many processes. */

import { eventually, shortTiming } from '../support/timing.js'
import {
  assertCleanExit,
  assertExit,
  assertNoConflict,
  processesOf,
  startClosing,
} from './nats-processes.js'
import { ids, runningSite, Site, test } from './nats-site.js'

test('a kill and a freeze of the primary under traffic, without storage', async (t) => {
  const { site, pair, work } = await processesOf(t, { storage: undefined, ...shortTiming })
  const stop = site.traffic()
  const killed = await work()
  await pair.kill(killed)
  await site.untilStored(site.sent.length + 20)
  pair.start(killed)
  const frozen = await work()
  pair.running[frozen].child.kill('SIGSTOP')
  await site.untilStored(site.sent.length + 20)
  pair.running[frozen].child.kill('SIGCONT')
  await eventually(() => ids.some((id) => pair.roleOf(id) === 'standby'), 'one has stepped down')
  await work()
  await stop()
  await site.assertExact('each output is published once')
  assertNoConflict(t, pair)
})

test('repeated kills of both members during a backlog', async (t) => {
  const { site, pair, work } = await processesOf(t)
  for (let round = 0; round < 4; round += 1) {
    await site.send(1_000)
    await site.untilStored(site.sent.length - 700)
    await pair.kill(ids)
    for (const id of ids) pair.start(id)
  }
  const stop = site.traffic()
  await work()
  await stop()
  await site.assertExact('each output is published once')
  assertNoConflict(t, pair)
})

test('kills and a freeze of the broker during a backlog', async (t) => {
  const site = await runningSite(t, 1)
  for (let round = 0; round < 3; round += 1) {
    await site.send(1_000)
    await site.broker.stop()
    await site.startBroker()
  }
  await site.healthy()
  await site.send(1_000)
  process.kill(site.broker.pid, 'SIGSTOP')
  site.faults.length = 0
  await site.fault('BROKER_UNREACHABLE')
  process.kill(site.broker.pid, 'SIGCONT')
  await site.send(10)
  await site.assertExact('each output is published once')
  await site.healthy()
  t.strictSame(site.codes, [])
})

test('a process exits after close() while the broker is gone', (t) => assertCleanExit(t, 'SIGKILL'))
test('a process exits after close() while the broker hangs', (t) => assertCleanExit(t, 'SIGSTOP'))

test('a process exits after close() if the broker hangs from the start', async (t) => {
  const site = await Site.create(t)
  process.kill(site.broker.pid, 'SIGSTOP')
  await assertExit(t, startClosing(t, site))
})
