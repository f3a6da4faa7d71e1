// suite: integration, alone
/** The MQTT connector without a member, so that a test controls the gate and the answers. */

import { connectAsync } from 'mqtt'
import t from 'tap'
import { Fence } from '#lib/connectors/mqtt/fence.js'
import { eventually } from '../support/timing.js'
import { openConnector, range, Site, skip, startBroker, startMock } from './mqtt-support.js'
import { startRelay } from './tcp-relay.js'

t.jobs = 4
const broker = skip ? undefined : await startBroker(t)
const test = (name, body) => t.test(name, { skip }, body)
const payloadsOf = (site) => site.packets.map(({ payload }) => String(payload))
const portOf = ({ address }) => Number(address.split(':')[1])

test('a broker that answers only pings is a problem', async (t) => {
  const { url } = await startMock(t)
  const { problems, deliver } = await openConnector(t, { url, topics: 'in', output: 'out' })
  t.equal(await deliver('x', 1), 'ERR_HOTPAIR_BROKER_UNREACHABLE')
  t.ok(problems.get('publishing'))
  await eventually(() => problems.get('subscription'), 'the subscription is a problem')
})

test('an output that ends each connection stays a problem after reconnecting', async (t) => {
  const mock = await startMock(t)
  mock.onPublish = (socket) => socket.end(Buffer.of(0xe0, 2, 0x87, 0))
  const { problems, deliver } = await openConnector(t, { url: mock.url, output: 'out' })
  t.equal(await deliver('x', 1), 'ERR_HOTPAIR_BROKER_REFUSED')
  await eventually(
    () => mock.connections === 2 && !problems.get('connection'),
    'the next connection',
  )
  t.equal(problems.get('publishing'), 'ERR_HOTPAIR_BROKER_REFUSED')
})

for (const isDemoted of [true, false]) {
  test(`queued outputs wait for the gate, with isDemoted: ${isDemoted}`, async (t) => {
    const site = await Site.create(t, broker)
    const { host, deliver } = await openConnector(t, { ...site.section, topics: undefined })
    const demotion = new AbortController()
    // Mosquitto's Receive Maximum is 20.
    const sent = range(50).map((_, at) => deliver('x', at + 1, { signal: demotion.signal }))
    host.maySend = () => false
    await Promise.all(sent.slice(0, 20))
    if (isDemoted) demotion.abort('demoted')
    else host.maySend = () => true
    await Promise.all(sent)
    host.maySend = () => true
    await deliver('end', 99)
    await eventually(() => payloadsOf(site).includes('99'), 'the last output')
    t.same(payloadsOf(site), [...range(isDemoted ? 21 : 51).slice(1), '99'])
  })
}

test("a former primary's output in transit does not follow the new primary's", async (t) => {
  const [site, relay] = [await Site.create(t, broker), await startRelay(t, portOf(broker))]
  const section = { ...site.section, topics: undefined }
  const former = await openConnector(t, { ...section, url: relay.address })
  const next = await openConnector(t, section, { pair: former.host.pair, member: 'b' })
  const release = relay.hold()
  const late = former.deliver('x', 1)
  await next.deliver('x', 1, { epoch: 2, isRepeat: true })
  await next.deliver('x', 2, { epoch: 2 })
  release()
  await late
  await next.deliver('x', 3, { epoch: 2 })
  await eventually(() => payloadsOf(site).includes('3'), 'the last output')
  t.same(payloadsOf(site), ['1', '2', '3'])
  t.same(next.faults, [])
})

test("a primary that is refused its peer's client ID warns and publishes", async (t) => {
  const mock = await startMock(t)
  const { faults, deliver } = await openConnector(t, { url: mock.url, output: 'out' })
  mock.connack = [0, 0x87, 0]
  mock.onPublish = (socket) => socket.end()
  await deliver('x', 1, { isRepeat: true })
  t.same(faults, ['ERR_HOTPAIR_CONNECTOR_SETTINGS'])
})

test('a fence whose connection throws warns and lets outputs through', async (t) => {
  const seen = []
  const fence = new Fence({ report: ({ code }) => seen.push(code) }, () => {
    throw new Error('key values mismatch')
  })
  fence.note({ channel: 'x', isRepeat: true })
  fence.attempt(undefined, () => seen.push(fence.isNeeded))
  t.same(seen, ['ERR_HOTPAIR_CONNECTOR_SETTINGS', false])
})

test('an inherited QoS 2 backlog is confirmed only once the pair has accepted it', async (t) => {
  const site = await Site.create(t, broker)
  const section = { ...site.section, clientId: site.name }
  const session = { clientId: site.name, clean: false, properties: { sessionExpiryInterval: 600 } }
  const former = await connectAsync(site.url, { protocolVersion: 5, ...session })
  await former.subscribeAsync(section.topics, { qos: 2 })
  await former.endAsync()
  for (const text of range(600)) await site.publish(`=${text}`, 'x', { qos: 2 })
  const texts = new Set()
  const takeUpTo = (limit) => ({
    receive({ data }, answer) {
      if (texts.size === limit) return answer.reject(new Error('the queue is full'))
      texts.add(String(data).split('=').at(-1))
      answer.resolve()
    },
  })
  for (const limit of [100, 600]) {
    const { connector } = await openConnector(t, section, takeUpTo(limit))
    await eventually(() => texts.size === limit, `${limit} messages`)
    await connector.close()
  }
  t.same([...texts], range(600))
})

test('a $share filter is warned of, and so is its possible loss in a restart', async (t) => {
  const own = await startBroker(t)
  const { problems, faults } = await openConnector(t, { url: own.address, topics: '$share/g/in' })
  await eventually(() => problems.has('subscription'), 'the subscription')
  t.same(faults, ['ERR_HOTPAIR_CONNECTOR_SETTINGS'])
  await own.stop('SIGTERM')
  await own.start()
  await eventually(() => faults.includes('ERR_HOTPAIR_INPUTS_LOST'), 'the report')
})

test('a broker that shortens the session is warned of', async (t) => {
  const { url } = await startMock(t, { granted: 1, properties: [0x11, 0, 0, 0, 60] })
  const { problems, faults } = await openConnector(t, { url, topics: 'in' })
  await eventually(() => problems.has('subscription'), 'the subscription')
  t.same(faults, ['ERR_HOTPAIR_CONNECTOR_SETTINGS'])
})

for (const [message, answer] of [
  [/MQTT 5/, { connack: [0, 1] }],
  [/wildcards/, { properties: [0x28, 0] }],
  [/share/, { properties: [0x2a, 0] }],
]) {
  test(`a broker without ${message.source} is refused by name`, async (t) => {
    const { url } = await startMock(t, answer)
    const opening = openConnector(t, { url, topics: '$share/g/#' })
    await t.rejects(opening, { code: 'ERR_HOTPAIR_BROKER_REFUSED', message })
  })
}
