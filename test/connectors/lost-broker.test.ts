// suite: integration, timed
/** A primary that alone has lost its broker, in a service with a witness and storage. */

import { join } from 'node:path'
import { mqtt } from 'hotpair/mqtt'
import { nats } from 'hotpair/nats'
import { defineService } from 'hotpair/service'
import { openWitness, secret } from '../arbiter/witness/world.js'
import { nextEvent } from '../member/support.js'
import { ask, post, servePair } from '../operator/support.js'
import { openClient, openServer } from '../service/support.js'
import { deadlineMs, eventually, shortTiming, soon } from '../support/timing.js'
import { Site as MqttSite, startBroker } from './mqtt-support.js'
import { Site, test } from './nats-site.js'
import { startRelay } from './tcp-relay.js'

const service = defineService({
  init: () => ({}),
  commands: { send: (_, text, ctx) => ctx.send(Buffer.from(text)) },
  onMessage(_, { data }, ctx) {
    if (data.length > 0) ctx.send(data)
  },
})

async function assertHandsOver(t, { broker, ports, connectorAt, subscribed, publish, outputs }) {
  const { port } = await openWitness(t, [{ name: 'test', secrets: [secret] }])
  const arbiter = { witness: { address: `127.0.0.1:${port}`, timeoutMs: 3_000 } }
  const open = async (id) => {
    const relay = await startRelay(t, broker.port)
    const storage = { folder: join(broker.folder, id), sync: 'always' }
    const options = {
      ...shortTiming,
      secret,
      arbiter,
      storage,
      connector: connectorAt(relay.address),
    }
    return Object.assign(await openServer(t, service, [id, ports], options), { id, relay })
  }
  const servers = await Promise.all(['a', 'b'].map(open))
  const [first, second] = servers.map(({ member }) => member)
  const operators = await servePair(t, { first, second, ports })
  const untilReady = (isReady) =>
    eventually(
      () => servers.every(({ member }) => member.status().readiness.isReady === isReady),
      `readiness is ${isReady}`,
    )
  await untilReady(true)
  await subscribed?.()
  const [one, other] = first.role === 'primary' ? servers : servers.toReversed()
  const client = await openClient(t, servers)

  const steppedDown = nextEvent(one.member, 'role')
  one.relay.cut()
  await untilReady(false)
  await client.call('send', '1')
  await publish('2')
  t.equal((await steppedDown).cause, 'broker-lost')
  t.strictSame(await outputs(2), ['1', '2'])
  await soon(one.member.until('standby'), 'the former primary has rejoined')
  t.equal((await ask(operators[one.id], '/readyz')).status, 503)
  t.equal((await post(operators[other.id], '/switchover', {})).status, 409, 'it cannot return')

  one.relay.isCut = false
  await untilReady(true)
  other.relay.cut()
  await untilReady(false)
  await client.call('send', '3')
  const { status } = await post(operators[other.id], '/switchover', { to: one.id, deadlineMs })
  t.equal(status, 200, 'a switchover does not wait for outputs that cannot leave')
  t.strictSame(await outputs(3), ['1', '2', '3'])
}

test('NATS', async (t) => {
  const site = await Site.create(t)
  await assertHandsOver(t, {
    ...site,
    connectorAt: (servers) => nats({ ...site.natsOptions, servers }),
    publish: (text) => site.publish([text]),
    outputs: (count) => site.texts(count),
  })
})

test('MQTT', async (t) => {
  const broker = await startBroker(t)
  const site = await MqttSite.create(t, broker)
  await assertHandsOver(t, {
    ...{ broker, ports: site.ports },
    connectorAt: (url) => mqtt({ ...site.section, url }),
    subscribed: () => site.untilSubscribed(),
    publish: (text) => site.publish(text),
    async outputs(count) {
      await eventually(() => site.outputs.length >= count, `${count} outputs`)
      return site.outputTexts
    },
  })
})
