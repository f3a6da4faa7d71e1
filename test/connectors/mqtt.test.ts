// suite: integration, timed
/** `hotpair/mqtt` against mosquitto. Each test has its own topics, so several run at once. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { openMember } from 'hotpair'
import { decodeEnvelope } from 'hotpair/receiver'
import { defineService, openService } from 'hotpair/service'
import t from 'tap'
import { maxUnacknowledged } from '#lib/connectors/mqtt/subscriber.js'
import { freePort } from '../free-port.js'
import { codeOf } from '../member/support.js'
import { ProcessPair } from '../support/process-pair.js'
import { eventually, soon } from '../support/timing.js'
import {
  kindsOf,
  messagesOf,
  openConnector,
  openStuck,
  range,
  recorder,
  Site,
  skip,
  startBroker,
  startMock,
  textsOf,
  untilText,
} from './mqtt-support.js'
import { takeovers } from './mqtt-takeovers.js'
import { readChain } from './programs/chain.js'

t.jobs = 3
const shared = skip ? undefined : await startBroker(t)
const test = (name, body) => t.test(name, { skip, timeout: 120_000 }, body)
const byText = ({ data }) => data.toString() || undefined
const sending = (process) => ({
  ...recorder,
  process: (_state, { topic, data }, ctx) =>
    topic.endsWith('/probe') ? undefined : process(Buffer.from(data).toString(), ctx),
})
const untilProblems = (member, kinds) =>
  eventually(() => kindsOf(member).join() === kinds.join(), `the problems are [${kinds}]`)

async function switchOver(primary) {
  await eventually(() => primary.status().readiness.isReady, 'the pair is ready')
  await soon(primary.switchover(), 'the switchover')
}

test('a kill and a freeze lose and double no reading', (t) =>
  takeovers(t, { faults: 2, withIds: true, perTick: 1 }))

test('with tables, only one run of each reading has an effect through a kill', async (t) => {
  const site = await Site.create(t, await startBroker(t))
  const program = fileURLToPath(new URL('./programs/chain.js', import.meta.url))
  const pair = await ProcessPair.create(t, program, { pair: site.name, mqtt: site.section })
  await pair.startBoth()
  await site.untilSubscribed()
  const sensor = site.startSensor(5)
  await site.untilOutputs(20)
  await pair.kill((await pair.untilPaired()).primary)
  await site.untilOutputs(sensor.count + 20)
  const readings = await sensor.stop()
  await site.untilOutputs(readings.length)
  t.strictSame(readChain(site.outputTexts), readings)
  t.notOk(site.verdicts.includes('fork'))
})

for (const retained of ['initial', 'ignore']) {
  test(`retained: '${retained}', and the topic in the frame`, async (t) => {
    const site = await Site.create(t, shared)
    await site.publish('old', 'kept', { retain: true })
    const [primary, standby] = await site.openSubscribed({ mqtt: { retained } })
    await site.publish('live', 'é/1', { retain: true })
    await site.untilOutputs(retained === 'initial' ? 2 : 1)
    // The broker has read the acknowledgements once it has sent a later message's output.
    await site.publish('at most once', 'x', { qos: 0 })
    await eventually(() => site.outputTexts.includes('at most once'), 'its output')
    await switchOver(primary)
    // The second message follows whatever the new subscription brings.
    for (const text of ['after', 'end']) {
      await site.publish(text)
      await untilText(standby, text)
    }
    const message = (topic, text, isRetained = false) => {
      return { topic: `${site.name}/in/${topic}`, isRetained, text }
    }
    t.strictSame(messagesOf(standby), [
      ...(retained === 'initial' ? [message('kept', 'old', true)] : []),
      message('é/1', 'live'),
      ...['at most once', 'after', 'end'].map((text) => message('x', text)),
    ])
  })
}

test('switchovers and a close under traffic', async (t) => {
  const site = await Site.create(t, shared)
  const [first, second] = await site.openSubscribed({ mqtt: { messageId: byText } })
  const sensor = site.startSensor(4)
  for (const step of [() => switchOver(first), () => switchOver(second), () => first.close()]) {
    await site.untilOutputs(sensor.count + 20)
    await step()
  }
  await site.untilOutputs(sensor.count + 20)
  const readings = await sensor.stop()
  await site.untilOutputs(readings.length)
  t.same(site.outputTexts, readings)
  t.same(textsOf(second), readings)
  await untilProblems(second, [])
})

test('messageId', async (t) => {
  const site = await Site.create(t, shared)
  const messageId = ({ data, userProperties }) => {
    if (data.includes('fails')) throw new Error('no ID')
    if (data.includes('async')) return Promise.reject(new Error('no ID'))
    return userProperties.id
  }
  const [primary, standby] = await site.openSubscribed({ mqtt: { messageId } })
  const send = (text, id, topic = 'x') =>
    site.publish(text, topic, { properties: { userProperties: { id } } })
  await send('first', '1')
  await send('first', '1')
  await send('other topic', '1', 'y')
  await site.publishAll(['no ID', 'no ID', 'sync'])
  await untilText(primary, 'sync')
  t.same(site.faults, [], 'a resend is no fault')
  await send('other data', '1')
  await site.untilFault('SEQ_REUSED')
  await site.publishAll(['fails', 'async'])
  await untilText(primary, 'async')
  await site.untilFault('MESSAGE')
  const expected = ['first', 'other topic', 'no ID', 'no ID', 'sync', 'fails', 'async']
  t.same(textsOf(primary), expected)
  await switchOver(primary)
  await send('first', '1')
  await send('end', '2')
  await untilText(standby, 'end')
  t.equal(textsOf(standby).lastIndexOf('first'), 0, 'the new primary knows the IDs')
})

test('an oversized or undecodable input is reported, and later ones go on', async (t) => {
  const site = await Site.create(t, shared)
  const members = await site.openSubscribed({ limits: { inputBytes: 4_096 } })
  await site.publishAll([Buffer.alloc(5 * 1_048_576), 'throw', '', Buffer.of(0xff)])
  const userProperties = { '': '', twice: ['', 'b'] }
  const properties = { userProperties, contentType: '', correlationData: Buffer.of(0) }
  await site.publish('end', 'x', { properties })
  for (const member of members) {
    await untilText(member, 'end')
    t.same(textsOf(member), ['', '\ufffd', 'end'])
  }
  t.same([...new Set(site.faults)].sort(), ['MESSAGE', 'PROCESS_THREW'])
})

for (const setting of ['max_packet_size', 'message_size_limit']) {
  test(`an output above ${setting} becomes an empty message`, async (t) => {
    const site = await Site.create(t, await startBroker(t, `${setting} 2000`))
    const isLarge = (text) => ['3', '4', '70', '149'].includes(text)
    const app = sending((_, ctx) => {
      for (const text of range(150)) ctx.send(Buffer.from(text.padEnd(isLarge(text) ? 3_000 : 0)))
    })
    const [primary] = await site.openSubscribed({ app })
    await site.publish('go')
    await site.untilOutputs(150)
    t.same(
      site.outputTexts,
      range(150).map((text) => (isLarge(text) ? '' : text)),
    )
    const empty = site.packets.find(({ payload }) => payload.length === 0)
    t.equal(empty.properties.userProperties['hotpair-skipped'], 'too-large')
    t.ok(site.faults.includes('MESSAGE'))
    t.notOk(site.faults.includes('BROKER_UNREACHABLE'))
    t.same(kindsOf(primary), [])
  })
}

for (const envelope of [false, true]) {
  test(`outputs have their identity, with envelope: ${envelope}`, async (t) => {
    const site = await Site.create(t, shared)
    if (envelope) site.decode = ({ payload }) => decodeEnvelope(payload)
    const levels = {
      'a/b': 'a/b',
      '+#%41': '%2B%23%2541',
      'é \n\0\uffff': 'é %0A%00%EF%BF%BF',
      ['/'.repeat(64)]: '/'.repeat(64),
    }
    const output = { topic: `${site.name}/out`, envelope, retain: envelope }
    const app = sending((channel, ctx) => ctx.send(Buffer.from('data'), { channel }))
    const [primary] = await site.openSubscribed({ app, mqtt: { output } })
    for (const [at, [channel, level]] of Object.entries(levels).entries()) {
      await site.publish(channel)
      await site.untilOutputs(at + 1)
      const { history, epoch } = primary
      const identity = { pair: site.name, history, epoch, channel, number: 1, firstOfEpoch: 1 }
      t.has(site.outputs[at], { ...identity, isRepeat: false })
      t.has(site.packets[at], { topic: `${output.topic}/${level}`, qos: 1, retain: envelope })
    }
    t.same(site.outputTexts, ['data', 'data', 'data', 'data'])
  })
}

for (const envelope of [false, true]) {
  test(`replies are inputs, but its own outputs are not, with envelope: ${envelope}`, async (t) => {
    const site = await Site.create(t, shared)
    const output = { topic: `${site.name}/out`, envelope }
    if (envelope) site.decode = ({ payload }) => decodeEnvelope(payload)
    const [primary] = await site.openSubscribed({ mqtt: { topics: `${site.name}/#`, output } })
    const readings = range(envelope ? 1 : maxUnacknowledged + 10)
    await site.publishAll(readings)
    await site.untilOutputs(readings.length)
    site.client.removeAllListeners('message')
    const [{ topic, properties }] = site.packets
    await site.publish('0', 'echo', { properties })
    await site.client.publishAsync(topic, 'same topic', { qos: 1, properties })
    await site.publish('end')
    await untilText(primary, 'end')
    t.same(textsOf(primary), [...readings, '0', 'same topic', 'end'])
  })
}

test('a new state gets the retained messages, although the session is old', async (t) => {
  const site = await Site.create(t, shared)
  await site.publish('limit', 'x', { retain: true })
  for (const run of ['first', 'second']) {
    const [primary, standby] = await site.openPair()
    await untilText(primary, 'limit')
    await site.publish(run)
    await untilText(primary, run)
    t.same(textsOf(primary), ['limit', run])
    for (const member of [standby, primary]) await member.close()
  }
})

test('a stopped broker is reported, and the pair resumes', async (t) => {
  const broker = await startBroker(t)
  const persistent = {
    clientId: 'reader',
    clean: false,
    properties: { sessionExpiryInterval: 600 },
  }
  const site = await Site.create(t, broker, persistent)
  const app = {
    ...recorder,
    process: (state, frame, ctx) => recorder.process(state, { topic: '', ...frame }, ctx),
  }
  const members = await site.openSubscribed({ app, mqtt: { messageId: byText } })
  const [primary] = members
  await site.publish('before')
  await site.untilOutputs(1)
  await broker.stop('SIGTERM')
  for (const member of members) await untilProblems(member, ['broker-unreachable'])
  await eventually(() => !primary.status().readiness.isReady, 'the pair is not ready')
  await primary.receive(Buffer.from('meanwhile'))
  await broker.start()
  await eventually(() => primary.status().counts.pending === 0, 'the output is published')
  await site.connect(persistent)
  await site.untilOutputs(2)
  await site.publish('after')
  await site.untilOutputs(3)
  t.same(site.outputTexts, ['before', 'meanwhile', 'after'])
  await untilProblems(primary, [])
  await eventually(() => primary.status().readiness.isReady, 'the pair is ready')
  t.ok(site.faults.includes('BROKER_UNREACHABLE'))
  t.notOk(site.faults.includes('INPUTS_LOST'))

  await broker.stop()
  rmSync(join(broker.folder, 'mosquitto.db'))
  await broker.start()
  await site.untilFault('INPUTS_LOST')
  await site.connect()
  await site.untilSubscribed()
  await site.publish('new session')
  await untilText(primary, 'new session')
})

test('a broker that is away at open, and then loses a session without messages', async (t) => {
  const broker = await startBroker(t, 'persistence false')
  const site = await Site.create(t, broker)
  await broker.stop()
  const [primary] = await site.openPair()
  await untilProblems(primary, ['broker-unreachable'])
  await site.untilFault('BROKER_UNREACHABLE')
  await broker.start()
  await untilProblems(primary, [])
  t.notOk(site.faults.includes('INPUTS_LOST'))
  await broker.stop()
  await broker.start()
  await site.untilFault('INPUTS_LOST')
})

/** A broker with the users `pair` and `sensor`. `allow` replaces the rules for `pair`. */
async function startGuarded(t) {
  const broker = await startBroker(t)
  const [passwords, acl] = ['passwords', 'acl'].map((name) => join(broker.folder, name))
  const write = (rules) => writeFileSync(acl, `user sensor\ntopic #\nuser pair\n${rules}\n`)
  writeFileSync(passwords, 'pair:right-secret\nsensor:sensor\n')
  execFileSync('mosquitto_passwd', ['-U', passwords])
  write('topic read +/in/#\ntopic write +/out/open')
  for (const path of [passwords, acl]) chmodSync(path, 0o644)
  await broker.stop()
  broker.config += `allow_anonymous false\npassword_file ${passwords}\nacl_file ${acl}\n`
  await broker.start()
  const allow = (rules) => {
    write(rules)
    process.kill(broker.pid, 'SIGHUP')
  }
  return { allow, site: await Site.create(t, broker, { username: 'sensor', password: 'sensor' }) }
}

test('wrong credentials fail the open, and a denied output is a problem', async (t) => {
  const { site, allow } = await startGuarded(t)
  for (const login of [{}, { user: 'pair', password: 'wrong-secret' }]) {
    const error = await openMember(site.options('a', { mqtt: login })).catch((error) => error)
    t.equal(error.code, 'ERR_HOTPAIR_BROKER_REFUSED')
    t.notMatch(error.message, 'wrong-secret')
  }
  const app = sending((channel, ctx) => ctx.send(Buffer.from(channel), { channel }))
  const mqtt = { user: 'pair', password: 'right-secret', messageId: byText }
  const [primary, standby] = await site.openSubscribed({ app, mqtt })
  await site.publish('denied')
  await untilProblems(primary, ['broker-refused'])
  await site.publish('open')
  await site.untilOutputs(1)
  await eventually(() => primary.status().counts.pending <= 1, 'its acknowledgement')
  t.same(kindsOf(primary), ['broker-refused'], 'another channel does not end the problem')
  allow('topic #')
  await site.untilOutputs(2)
  t.same(site.outputTexts, ['open', 'denied'])
  for (const member of [primary, standby]) await untilProblems(member, [])
  t.equal(site.faults.filter((code) => code === 'BROKER_REFUSED').length, 1)
})

test('a refusal or timeout rejects the later outputs too, and a demotion ends it', async (t) => {
  const { site } = await startGuarded(t)
  const login = { user: 'pair', password: 'right-secret', topics: undefined }
  const { connector, host, problems, deliver } = await openConnector(t, {
    ...site.section,
    ...login,
  })
  const expired = { signal: AbortSignal.abort('late') }
  t.same(await Promise.all([deliver('open', 1, expired), deliver('open', 2)]), ['late', 'late'])
  t.equal(await deliver('denied', 1), 'ERR_HOTPAIR_BROKER_REFUSED')
  t.equal(problems.get('publishing'), 'ERR_HOTPAIR_BROKER_REFUSED')
  host.role = () => 'standby'
  connector.onRole()
  t.equal(problems.get('publishing'), undefined)
})

for (const setting of ['max_qos 0', 'retain_available false']) {
  test(`a broker with ${setting} fails the open`, async (t) => {
    const site = await Site.create(t, await startBroker(t, setting))
    const options = site.options('a', { mqtt: { output: { topic: 'out', retain: true } } })
    t.equal(await codeOf(openMember(options)), 'ERR_HOTPAIR_BROKER_REFUSED')
  })
}

for (const [name, limits, least] of [
  ['the unacknowledged messages', {}, maxUnacknowledged],
  ['a small input queue', { inputBytes: 4_096, queueBytes: 16_384 }, 3],
]) {
  test(`a stuck receiver stops reading at ${name}`, async (t) => {
    const { site, primary, readings, release } = await openStuck(t, shared, limits)
    const waiting = () => primary.status().counts.waiting
    await eventually(() => textsOf(primary).length > 200 && waiting() >= least, 'inputs wait')
    await site.publish('end')
    t.ok(waiting() <= maxUnacknowledged)
    t.ok(textsOf(primary).length + waiting() < readings.length, 'the broker keeps the rest')
    release()
    await untilText(primary, 'end')
    t.same(textsOf(primary), [...readings, 'end'])
    t.notOk(site.faults.includes('BROKER_UNREACHABLE'))
  })
}

test('a WebSocket listener', async (t) => {
  const port = await freePort()
  const listener = `listener ${port} 127.0.0.1\nprotocol websockets\nsocket_domain ipv4`
  const site = await Site.create(t, await startBroker(t, listener))
  const [primary] = await site.openSubscribed({ mqtt: { url: `ws://127.0.0.1:${port}` } })
  await site.publishAll(range(3))
  await site.untilOutputs(3)
  await primary.close()
  await site.publish('end')
  await eventually(() => site.outputTexts.includes('end'), 'the last output')
  t.same([...new Set(site.outputTexts)], [...range(3), 'end'])
})

test('a process exits by itself after close', async (t) => {
  const site = await Site.create(t, shared)
  const { app, connector, ...options } = site.options('a')
  const program = fileURLToPath(new URL('./programs/mqtt-close.js', import.meta.url))
  const away = `127.0.0.1:${await freePort()}`
  const settings = JSON.stringify({ options, section: site.section, away })
  const child = spawn(process.execPath, [program, settings], { stdio: ['ignore', 'ignore', 2] })
  t.teardown(() => child.kill('SIGKILL'))
  await site.publish('close', 'x', { retain: true })
  t.same(await soon(once(child, 'exit'), 'the process exits'), [0, null])
  await site.untilOutputs(1)
})

test('close does not wait for a subscription that is never answered', async (t) => {
  const [site, mock] = [await Site.create(t, shared), await startMock(t)]
  const members = await site.openPair({ mqtt: { url: mock.url } })
  await eventually(() => mock.isSubscribing, 'SUBSCRIBE')
  for (const member of members) await soon(member.close(), 'close')
  t.same(
    members.map(({ role }) => role),
    ['stopped', 'stopped'],
  )
})

for (const [name, reasonCode] of [
  ['denied', 0x87],
  ['granted at QoS 0', 0],
]) {
  test(`a subscription that is ${name} is a problem`, async (t) => {
    const [site, { url }] = [
      await Site.create(t, shared),
      await startMock(t, { granted: reasonCode }),
    ]
    const [primary] = await site.openPair({ mqtt: { url } })
    await untilProblems(primary, ['broker-refused'])
    await site.untilFault('BROKER_REFUSED')
    t.equal(primary.role, 'primary')
  })
}

test('TLS needs a trusted certificate', async (t) => {
  const broker = await startBroker(t)
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(broker.folder, name))
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker
    -addext subjectAltName=IP:127.0.0.1`
  execFileSync('openssl', [...request.split(/\s+/), '-out', cert, '-keyout', key], {
    stdio: 'pipe',
  })
  chmodSync(key, 0o644)
  const port = await freePort()
  await broker.stop()
  broker.config += `listener ${port} 127.0.0.1\ncertfile ${cert}\nkeyfile ${key}\n`
  await broker.start()
  const site = await Site.create(t, broker)
  const url = `mqtts://127.0.0.1:${port}`
  const untrusted = openMember(site.options('a', { mqtt: { url } }))
  t.equal(await codeOf(untrusted), 'ERR_HOTPAIR_BROKER_REFUSED')
  await site.openSubscribed({ mqtt: { url, tls: { ca: cert } } })
  await site.publish('reading')
  await site.untilOutputs(1)
})

test('a service takes messages in onMessage', async (t) => {
  const site = await Site.create(t, shared)
  const definition = {
    init: () => ({ seen: [] }),
    commands: {},
    queries: { seen: (state) => state.seen },
  }
  const optionsOf = (id) => {
    const { app, ...options } = site.options(id)
    return options
  }
  await t.rejects(openService(defineService(definition), optionsOf('a')), { key: 'onMessage' })
  const service = defineService({
    ...definition,
    onMessage(state, { topic, data, isRetained }, ctx) {
      state.seen.push([topic, Buffer.from(data).toString(), isRetained])
      ctx.send(data)
    },
  })
  await site.publish('reading', 'x', { retain: true })
  const servers = await Promise.all(['a', 'b'].map((id) => openService(service, optionsOf(id))))
  for (const { member } of servers) member.on('fault', () => {})
  t.teardown(() => Promise.all(servers.map((server) => server.close())))
  await site.untilOutputs(1)
  t.same(site.outputTexts, ['reading'])
  t.same(await servers[0].query('seen'), [[`${site.name}/in/x`, 'reading', true]])
})
