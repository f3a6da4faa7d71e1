// suite: integration, alone
/** The connection: a broker that is away, credentials, permissions, TLS, accounts and leaf nodes. */

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createServer } from 'node:tls'
import { loadNats, NatsLink, socketOf } from '#lib/connectors/nats/link.js'
import { parseNatsOptions } from '#lib/connectors/nats/options.js'
import { startNats } from '../../examples/brokers/servers.js'
import { freePort } from '../free-port.js'
import { codeOf } from '../member/support.js'
import { Authority, replace } from '../peer/authority.js'
import { eventually, soon } from '../support/timing.js'
import { outputsFor } from './nats-app.js'
import { input, minorVersion, runningSite, Site, test } from './nats-site.js'
import { startRelay } from './tcp-relay.js'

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

async function siteWithUser(t, publish, inbox = '_INBOX.>') {
  const permissions = JSON.stringify({ publish, subscribe: [inbox] })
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

async function dial(site) {
  return NatsLink.dial(await loadNats(), parseNatsOptions(site.natsOptions), { report() {} })
}

test('a connection to a frozen broker ends although its writes cannot leave', async (t) => {
  const site = await Site.create(t)
  const [closing, waiting] = [await dial(site), await dial(site)]
  process.kill(site.broker.pid, 'SIGSTOP')
  for (const { connection } of [closing, waiting]) {
    for (let count = 0; count < 16; count += 1) connection.publish('x', Buffer.alloc(1e6))
  }
  await soon(closing.close(), 'one is closed')
  t.equal((await soon(waiting.ended, 'the other has ended')).code, 'ERR_HOTPAIR_BROKER_UNREACHABLE')
})

test('a write that fails during close does not end the process', async (t) => {
  const link = await dial(await Site.create(t))
  const socket = socketOf(link.connection).end()
  link.connection.publish('x')
  await link.close()
  t.doesNotThrow(() => socket.emit('error', new Error('write after end')))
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

test('a rotated password is used without a restart', async (t) => {
  const site = await siteWithUser(t, needed)
  const passwordFile = join(site.broker.folder, 'password')
  writeFileSync(passwordFile, 'right')
  site.nats = { user: 'pair', passwordFile }
  await site.openPair()
  site.reload('password: right', 'password: newer')
  await site.problem('broker-refused')
  writeFileSync(passwordFile, 'newer')
  await site.send(2)
  await site.assertExact('resumes')
  await site.healthy()
})

test('a server that expects TLS first is recognized, and certificates can be rotated', async (t) => {
  const site = await Site.create(t)
  const [tls, renewed] = ['old', 'new'].map((name) => new Authority(t, name).issue())
  const pem = () =>
    Object.fromEntries(Object.entries(tls).map(([key, path]) => [key, readFileSync(path)]))
  const proxy = createServer({ ...pem(), requestCert: true })
  const relay = await startRelay(t, site.broker.port, (accept) =>
    proxy.on('secureConnection', accept),
  )
  site.nats = { servers: relay.address }
  await t.rejects(site.open('a'), { code: 'ERR_HOTPAIR_BROKER_REFUSED', message: /TLS first/ })
  site.nats.tls = tls
  await t.rejects(site.open('a'), { code: 'ERR_HOTPAIR_BROKER_REFUSED', message: /allow_non_tls/ })
  const { config } = site.broker
  site.login = { tls: null }
  await site.reconfigure('', 'tls {}\nallow_non_tls: true')
  await site.openPair()
  await site.send(2)
  await site.assertExact('behind a TLS proxy')
  replace(tls, renewed)
  proxy.setSecureContext(pem())
  relay.cut()
  relay.isCut = false
  await site.send(2)
  await site.assertExact('with another authority')
  if (minorVersion < 10) return
  await site.closePair()
  site.login = { tls: { ...pem(), handshakeFirst: true, checkServerIdentity() {} } }
  site.broker.config = config
  const files = `cert_file: "${tls.cert}", key_file: "${tls.key}", ca_file: "${tls.ca}"`
  await site.reconfigure('', `tls { ${files}, verify: true, handshake_first: true }`)
  site.nats = { tls: { ca: tls.ca } }
  t.equal(await codeOf(site.open('a')), 'ERR_HOTPAIR_BROKER_REFUSED', 'without a certificate')
  site.nats = { tls }
  await site.openPair()
  await site.send(2)
  await site.assertExact('with handshake_first')
})

/** The pair names `option` as the remedy for a fault, and works once that is set. */
async function assertNeeds(site, fault, option) {
  const key = `nats.${Object.keys(option)[0]}`
  site.nats.input = input
  await site.openPair()
  const isNamed = ({ code, message }) => code === `ERR_HOTPAIR_${fault}` && message.includes(key)
  await eventually(() => site.faults.some(isNamed), `a fault names ${key}`)
  await site.closePair()
  Object.assign(site.nats, option)
  await site.openPair()
  await site.healthy()
  await site.send(2)
  await site.assertExact(`with ${key}`)
  await site.switchover()
  await site.send(2)
  await site.assertExact('and after a switchover')
}

test('a user with an inbox of its own', async (t) => {
  const site = await siteWithUser(t, needed, 'replies.pair.>')
  await assertNeeds(site, 'BROKER_REFUSED', { inboxPrefix: 'replies.pair' })
})

test('an account that requires max_bytes', async (t) => {
  const site = await Site.create(t)
  const account = 'jetstream { max_bytes_required: true }, users: [{ user: u, password: p }]'
  await site.reconfigure('', `accounts { A { ${account} } }\nno_auth_user: u`)
  await assertNeeds(site, 'STREAM', { maxBytes: 1e6 })
})

test('a leaf node without JetStream reaches the domain of its hub', async (t) => {
  const [site, port, [leaf]] = [await Site.create(t), await freePort(), await startNats()]
  t.teardown(() => leaf.close())
  await site.reconfigure('domain: hub', `leafnodes { listen: "127.0.0.1:${port}" }`)
  const remote = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`
  leaf.config = leaf.config.replace(/jetstream .*/, remote)
  await leaf.stop()
  await leaf.start()
  site.nats.servers = leaf.address
  await assertNeeds(site, 'BROKER_UNREACHABLE', { domain: 'hub' })
})

test('a single leaf node with JetStream gets streams with one copy', async (t) => {
  const site = await Site.create(t)
  const port = await freePort()
  await site.reconfigure(
    'domain: edge',
    `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`,
  )
  await site.openPair()
  await site.send(2)
  await site.assertExact('the output stream is created')
})

test('a server that answers but has no JetStream is left for another', async (t) => {
  const [site, [isolated]] = [await Site.create(t), await startNats()]
  t.teardown(() => isolated.close())
  isolated.config = isolated.config.replace(/jetstream .*/, '')
  await Promise.all([isolated.stop(), site.broker.stop()])
  await isolated.start()
  site.nats.servers = [isolated.address, site.broker.address]
  await site.open('a')
  await site.problem('broker-unreachable')
  await site.startBroker()
  await site.send(2)
  await site.assertExact('resumes')
})
