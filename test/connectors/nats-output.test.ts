// suite: integration, alone
/** Output streams: exactly once, restarts without storage, and conflicts. */

import { headers } from '@nats-io/transport-node'
import { nats } from 'hotpair/nats'
import { codeOf } from '../member/support.js'
import { eventually } from '../support/timing.js'
import { app, outputsFor } from './nats-app.js'
import { out, runningSite, Site, test } from './nats-site.js'
import { startRelay } from './tcp-relay.js'

/** Resolves once the standby knows of every output that was sent, so that none is in doubt. */
function settled(site) {
  const isSettled = (member) => member.status().counts.unsent === 0
  return eventually(() => Object.values(site.members).every(isSettled), 'no output is pending')
}

test('the server honours an expected sequence of 0', async (t) => {
  const site = await Site.create(t)
  const first = { headers: headers() }
  first.headers.append('Nats-Expected-Last-Sequence', '0')
  await site.jetstream.publish('in.x', 'one', first)
  t.equal(await codeOf(site.jetstream.publish('in.x', 'two', first)), 10_071)
})

test('switchovers under traffic publish each output once', async (t) => {
  const site = await runningSite(t, 1)
  const stop = site.traffic()
  for (let round = 0; round < 4; round += 1) {
    await site.untilStored(site.sent.length + 10)
    await site.switchover()
    await site.paired()
  }
  await stop()
  await site.assertExact('in order')
  t.strictSame(site.codes, [])
})

test('each channel has a stream of its own, whatever its name', async (t) => {
  const site = await Site.create(t)
  const channels = ['plain', 'a.b', 'a_b', 'a b', '*', '>', '../é\n', '\u{1f600}'.repeat(32)]
  site.app = {
    init: app.init,
    process(_, { data }, ctx) {
      for (const channel of channels)
        ctx.send(Buffer.from(`${channel}${Buffer.from(data)}`), { channel })
    },
  }
  await site.openPair()
  await site.send(1)
  await eventually(() => site.primary.read((_, frameNo) => frameNo) === 1, 'it is processed')
  await site.switchover()
  await site.send(1)
  const names = (await site.streams.names().next()).filter((name) => name !== 'IN')
  const contents = await Promise.all(names.map((name) => site.texts(2, name)))
  t.strictSame(contents.sort(), channels.map((name) => [`${name}m1`, `${name}m2`]).sort())
  t.ok(names.includes('out_plain') && names.includes('out_a_b-12734df70e88'), `${names}`)
})

test('the header of an output has a fixed format', async (t) => {
  const site = await runningSite(t, 2)
  const { header, subject } = (await site.messages(2))[1]
  const { history } = site.primary
  const format = `^${history} 2 2 \\d+ ${history.slice(0, 12)} [0-9a-f]{12} test$`
  t.match(header.get('Hotpair-Output'), new RegExp(format))
  t.equal(subject, 'out.default')
})

test('a replay without storage repeats nothing, also after a restart of the broker', async (t) => {
  const site = await runningSite(t, 300)
  await site.closePair()
  await site.broker.stop('SIGTERM')
  await site.startBroker()
  await site.send(5)
  await site.openPair()
  await site.assertExact('only the new outputs are added')
  t.strictSame(site.codes, [])
})

test('outputs that a replay cannot reproduce are repeated with a fault', async (t) => {
  const site = await Site.create(t)
  site.app = {
    init: app.init,
    process: (_, { seq }, ctx) => ctx.send(Buffer.from(seq < 3 ? `${seq}` : `${seq} ${ctx.now}`)),
  }
  await site.send(4)
  await site.openPair()
  await site.untilStored(4)
  await site.closePair()
  await site.send(1)
  await site.openPair()
  await site.untilStored(7)
  await site.switchover()
  await site.send(1)
  const numbers = (await site.texts(8)).map((text) => Number.parseInt(text, 10))
  t.strictSame(numbers, [1, 2, 3, 4, 3, 4, 5, 6], 'from the first one that differs')
  t.strictSame(site.codes, ['OUTPUTS_REPEATED'])
})

test('a replay of a part of the input reports its repeats', async (t) => {
  const site = await runningSite(t, 4)
  await site.closePair()
  await site.streams.purge('IN', { seq: 3 })
  await site.openPair()
  await site.acceptLoss(await site.fault('INPUTS_LOST'))
  t.strictSame((await site.texts(6)).slice(4), outputsFor(['m3', 'm4']))
  t.strictSame(site.codes, ['INPUTS_LOST', 'OUTPUTS_REPEATED'])
})

/** A pair that has published 3 outputs, and whose next 2 wait behind a foreign message. */
async function withSecondWriter(t) {
  const site = await runningSite(t, 3)
  await settled(site)
  await site.jetstream.publish('out.default', 'foreign')
  await site.send(1)
  const error = await site.fault('OUTPUT_CONFLICT')
  await site.send(1)
  await site.problem('stream-unusable')
  return { site, error }
}

test('a second writer blocks the channel until that is accepted', async (t) => {
  const { site, error } = await withSecondWriter(t)
  t.equal(await site.lastSeq(), 4)
  await site.acceptLoss(error)
  t.strictSame(await site.texts(6), outputsFor(site.sent).toSpliced(3, 0, 'foreign'))
  await site.healthy()
})

for (const [name, remove, from] of [
  ['deleting', (site) => site.streams.deleteMessage(out, 4), 0],
  ['purging', (site) => site.streams.purge(out), 3],
]) {
  test(`${name} the message of a second writer skips no output`, async (t) => {
    const { site } = await withSecondWriter(t)
    await remove(site)
    await site.healthy()
    await settled(site)
    t.strictSame(await site.texts(0), outputsFor(site.sent).slice(from))
  })
}

test('a second writer within a batch of outputs loses none', async (t) => {
  const site = await Site.create(t)
  site.app = {
    init: app.init,
    process(_, { seq }, ctx) {
      for (const part of 'abc') ctx.send(Buffer.from(`${seq}${part}`))
    },
  }
  await site.openPair()
  await site.send(1)
  await site.untilStored(3)
  await settled(site)
  await site.jetstream.publish('out.default', 'foreign')
  await site.send(1)
  await site.acceptLoss(await site.fault('OUTPUT_CONFLICT'))
  await settled(site)
  // The foreign message took the sequence number of 2a, so the broker accepted 2b and 2c after it.
  t.strictSame((await site.texts(0)).slice(3), ['foreign', '2b', '2c', '2a', '2b', '2c'])
  t.strictSame(site.codes, ['OUTPUTS_REPEATED', 'OUTPUT_CONFLICT'])
})

test('a deleted output stream blocks the channel, and each time anew', async (t) => {
  const site = await runningSite(t, 3)
  for (let round = 0; round < 2; round += 1) {
    await settled(site)
    await site.streams.delete(out)
    site.faults.length = 0
    await site.send(2)
    const error = await site.fault('OUTPUT_CONFLICT')
    t.equal(await site.lastSeq(), 0)
    await site.acceptLoss(error)
    t.strictSame(await site.texts(2), outputsFor(site.sent).slice(-2))
  }
})

test('a purged output stream continues, also under a new primary', async (t) => {
  const site = await runningSite(t, 3)
  await site.streams.purge(out)
  await site.send(1)
  t.strictSame(await site.texts(4), outputsFor(site.sent).slice(3))
  await site.switchover()
  await site.streams.purge(out)
  await site.send(1)
  t.strictSame(await site.texts(5), outputsFor(site.sent).slice(4))
})

test('an output stream with another subject is reported', async (t) => {
  const site = await Site.create(t)
  await site.streams.add({ name: out, subjects: ['other'] })
  await site.streams.add({ name: 'ALL', subjects: ['out.>'] })
  await site.openPair()
  await site.send(2)
  await site.fault('STREAM')
  t.equal(await site.lastSeq('ALL'), 0, 'nothing goes to the wrong stream')
  await site.streams.delete('ALL')
  await site.streams.update(out, { subjects: ['other', 'out.*'] })
  await site.assertExact('resumes by itself')
})

test('a full output stream is reported, and the channel waits', async (t) => {
  const site = await Site.create(t)
  await site.streams.add({ name: out, subjects: ['out.default'], max_msgs: 2, discard: 'new' })
  await site.openPair()
  await site.send(5)
  await site.fault('STREAM')
  await site.streams.update(out, { max_msgs: -1 })
  await site.assertExact('resumes by itself')
  await site.healthy()
})

test('an oversized output leaves a placeholder', async (t) => {
  const site = await Site.create(t, 'max_payload: 8192')
  site.app = {
    init: app.init,
    process: (_, { data }, ctx) => ctx.send(Buffer.alloc(Number(Buffer.from(data)))),
  }
  await site.openPair()
  await site.publish(['7872', '8192', '1'])
  await site.untilStored(3)
  await site.streams.update(out, { max_msg_size: 1_000 })
  await site.publish(['2000', '2'])
  const shown = ({ data, header }) => header.get('Hotpair-Skipped') || data.length
  t.strictSame((await site.messages(5)).map(shown), [7_872, 'too-large', 1, 'too-large', 2])
  t.ok(site.codes.includes('MESSAGE'))
})

test('an output that no stream takes makes the pair not ready', async (t) => {
  const site = await Site.create(t)
  await site.streams.add({ name: out, subjects: ['out.xefault'] })
  const relay = await startRelay(t, site.broker.port)
  relay.filter = (chunk) => String(chunk).replaceAll('out.xefault', 'out.default')
  site.nats.servers = relay.address
  await site.openPair()
  await site.send(1)
  await site.problem('broker-unreachable')
  t.equal(site.primary.status().readiness.isReady, false)
  await site.streams.update(out, { subjects: ['out.default'] })
  await site.assertExact('resumes by itself')
  await site.healthy()
})

test('a queued output is published only while the gate is open', async (t) => {
  const site = await Site.create(t)
  const gate = { isOpen: false, checks: 0 }
  const connector = nats({ ...site.natsOptions, input: undefined }).create({
    ...{ pair: 'p', member: 'a', role: () => 'primary', origin: () => 'h', formerOutputs: () => 0 },
    ...{ setProblem() {}, report() {}, maySend: () => ++gate.checks > 0 && gate.isOpen },
  })
  t.teardown(() => connector.close())
  await connector.open()
  const output = { history: 'h', channel: 'default', number: 1, digest: 0, data: Buffer.from('x') }
  const delivered = connector.deliver([output], new AbortController())
  await eventually(() => gate.checks >= 2, 'the writer waits')
  t.equal(await site.lastSeq(), 0)
  gate.isOpen = true
  await delivered
  t.strictSame(await site.texts(1), ['x'])
})
