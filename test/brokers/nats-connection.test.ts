/** The connection: a broker that is away, credentials and permissions. */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { codeOf, eventually } from '../member/support.js'
import { outputsFor } from './nats-app.js'
import { input, runningSite, Site, test } from './nats-site.js'

/** Everything that a pair with the input stream IN and the output prefix `out` publishes to. */
const needed = [
  '$JS.API.STREAM.INFO.*',
  '$JS.API.STREAM.CREATE.*',
  '$JS.API.STREAM.MSG.GET.*',
  '$JS.API.CONSUMER.CREATE.IN.*',
  '$JS.API.CONSUMER.MSG.NEXT.IN.*',
  '$JS.API.CONSUMER.DELETE.IN.*',
  'out.*',
]

async function siteWithUser(t, publish) {
  const permissions = JSON.stringify({ publish, subscribe: ['_INBOX.>'] })
  const users = `{ user: admin, password: x }, { user: pair, password: right, permissions: ${permissions} }`
  const login = { user: 'admin', pass: 'x' }
  const site = await Site.create(t, `authorization { users: [${users}] }`, login)
  site.nats = { user: 'pair', password: 'right' }
  return site
}

test('the pair resumes after the broker was away for longer than deliverTimeoutMs', async (t) => {
  const site = await runningSite(t, 20, { deliverTimeoutMs: 100 })
  await site.broker.stop()
  await site.problem('broker-unreachable')
  await eventually(() => !site.primary.status().readiness.isReady, 'the pair is not ready')
  const direct = Array.from({ length: 100 }, (_, at) => `direct${at}`)
  site.sent.push(...direct)
  await Promise.all(direct.map((text) => site.primary.receive(Buffer.from(text))))
  await site.fault('DELIVER')
  await site.startBroker()
  await site.send(20)
  await site.assertExact('each output is published once')
  await site.healthy()
  t.strictSame(site.codes, [])
})

test('members open and pair while the broker is away', async (t) => {
  const site = await Site.create(t)
  await site.streams.delete('IN')
  await site.broker.stop()
  site.nats = { input }
  await site.openPair()
  await site.fault('BROKER_UNREACHABLE')
  await site.startBroker()
  await site.createInput().catch(() => {})
  await site.send(3)
  await site.assertExact('and start when it is there')
  await site.healthy()
})

test('a wrong password rejects openMember and stays out of the message', async (t) => {
  const site = await siteWithUser(t, needed)
  site.nats.password = 'swordfish'
  const error = await site.open('a').catch((error) => error)
  t.equal(error.code, 'ERR_HOTPAIR_BROKER_REFUSED')
  t.notMatch(error.message, 'swordfish')
  site.nats = {}
  t.equal(await codeOf(site.open('a')), 'ERR_HOTPAIR_BROKER_REFUSED', 'as does none')
  site.nats = { servers: `tls://${site.broker.address}`, user: 'pair', password: 'right' }
  t.equal(await codeOf(site.open('a')), 'ERR_HOTPAIR_BROKER_REFUSED', 'or a server without TLS')
})

test('the documented permissions suffice', async (t) => {
  const site = await siteWithUser(t, needed)
  await site.openPair()
  await site.send(3)
  await site.untilStored(3)
  await site.switchover()
  await site.send(3)
  t.strictSame(await site.texts(6), outputsFor(site.sent))
  t.strictSame(site.codes, [])
})

for (const denied of ['$JS.API.CONSUMER.CREATE.IN.*', '$JS.API.CONSUMER.MSG.NEXT.IN.*', 'out.*']) {
  test(`a missing permission for ${denied} is reported`, async (t) => {
    const site = await siteWithUser(
      t,
      needed.filter((subject) => subject !== denied),
    )
    await site.openPair()
    await site.send(1)
    t.match((await site.fault('BROKER_REFUSED')).message, denied.slice(0, -1))
    await site.problem('broker-refused')
  })
}

test("TLS checks the certificate for the server's IP address", async (t) => {
  const site = await Site.create(t)
  const { broker } = site
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(broker.folder, name))
  const restartWith = async (name) => {
    const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker
      -addext subjectAltName=${name} -out ${cert} -keyout ${key}`
    execFileSync('openssl', request.split(/\s+/), { stdio: 'pipe' })
    await broker.stop()
    await broker.start()
  }
  broker.config += `tls { cert_file: "${cert}", key_file: "${key}" }\n`
  site.nats = { tls: { ca: cert } }
  await restartWith('DNS:localhost')
  t.equal(await codeOf(site.open('a')), 'ERR_HOTPAIR_BROKER_REFUSED')
  await restartWith('IP:127.0.0.1')
  await site.openPair()
  t.strictSame(site.primary.status().problems, [])
})
