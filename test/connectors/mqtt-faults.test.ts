// suite: full
/** `hotpair/mqtt` under twenty faults of the primary, and under faults that outlast a keep-alive. */

import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { keepAliveSeconds } from '#lib/connectors/mqtt/link.js'
import { eventually } from '../support/timing.js'
import {
  kindsOf,
  openStuck,
  range,
  Site,
  skip,
  startBroker,
  textsOf,
  untilText,
} from './mqtt-support.js'
import { takeovers } from './mqtt-takeovers.js'

const timeout = 600_000
t.setTimeout(3 * timeout)

t.test('with message IDs, each reading is processed once', { skip, timeout }, (t) =>
  takeovers(t, { faults: 20, withIds: true, perTick: 10 }),
)

t.test('without message IDs, no reading is lost', { skip, timeout }, (t) =>
  takeovers(t, { faults: 20, withIds: false, perTick: 10 }),
)

t.test('long back-pressure keeps the connection', { skip }, async (t) => {
  const { site, primary, readings, release } = await openStuck(t, await startBroker(t))
  await sleep(2 * keepAliveSeconds * 1_000)
  t.same(kindsOf(primary), [])
  release()
  await site.publish('end')
  await untilText(primary, 'end')
  t.same(textsOf(primary), [...readings, 'end'])
  t.notOk(site.faults.includes('BROKER_UNREACHABLE'))
})

t.test('a frozen broker is reported, and the pair resumes', { skip }, async (t) => {
  const broker = await startBroker(t)
  // This client outlasts the freeze.
  const site = await Site.create(t, broker, { keepalive: 0 })
  const messageId = ({ data }) => data.toString() || undefined
  const [primary] = await site.openSubscribed({ mqtt: { messageId } })
  const sensor = site.startSensor()
  await site.untilOutputs(20)
  process.kill(broker.pid, 'SIGSTOP')
  await eventually(() => kindsOf(primary).includes('broker-unreachable'), 'the problem')
  process.kill(broker.pid, 'SIGCONT')
  await site.untilOutputs(sensor.count + 20)
  const { length } = await sensor.stop()
  await site.untilOutputs(length)
  t.same(site.outputTexts, range(length))
  await eventually(() => kindsOf(primary).length === 0, 'the problem ends')
})
