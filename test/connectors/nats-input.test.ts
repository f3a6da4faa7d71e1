// suite: integration, timed
/** The input stream: losses, unsuitable streams, unusable messages and back-pressure. */

import { nats } from 'hotpair/nats'
import { defineService } from 'hotpair/service'
import { installFormer, skip } from '../process/former.js'
import { openServers } from '../service/support.js'
import { eventually, shortTiming, timing } from '../support/timing.js'
import { app } from './nats-app.js'
import { ids, input, minorVersion, runningSite, Site, test, withHeaders } from './nats-site.js'
import { startRelay } from './tcp-relay.js'

/** A pair that has read 5 messages, and is stopped while `change` runs. */
async function afterChange(t, change) {
  const site = await Site.create(t)
  site.useStorage()
  await site.openPair()
  await site.send(5)
  await site.untilStored(5)
  await site.closePair()
  await change(site)
  await site.openPair()
  return site
}

async function assertBlocked(t, site, count) {
  const error = await site.fault('INPUTS_LOST')
  await site.problem('stream-unusable')
  t.equal(site.primary.status().readiness.isReady, false)
  t.equal(
    site.primary.read((state) => state.count),
    count,
    'nothing is read past the loss',
  )
  return error
}

test('a purge of unread messages blocks the input until it is accepted', async (t) => {
  const site = await afterChange(t, async (site) => {
    await site.send(3)
    await site.streams.purge('IN')
  })
  await site.acceptLoss(await assertBlocked(t, site, 5))
  await site.send(2)
  await site.assertExact('continues after the purge', site.sent.toSpliced(5, 3))
  await site.healthy()
})

test('a purge of messages that were read is no loss', async (t) => {
  const site = await afterChange(t, (site) => site.streams.purge('IN'))
  await site.send(2)
  await site.assertExact('continues')
  t.strictSame(site.codes, [])
})

test('each deleted message needs a token of its own', async (t) => {
  const site = await afterChange(t, async (site) => {
    await site.send(6)
    for (const seq of [7, 10]) await site.streams.deleteMessage('IN', seq)
  })
  const first = await assertBlocked(t, site, 6)
  await site.acceptLoss(first)
  const isNext = ({ code, message }) => code === first.code && message !== first.message
  await eventually(() => site.faults.some(isNext), 'the second loss is reported')
  await site.assertExact('stops again', site.sent.slice(0, 9).toSpliced(6, 1))
  await site.acceptLoss(site.faults.find(isNext))
  await site.assertExact('lacks only those two', site.sent.toSpliced(9, 1).toSpliced(6, 1))
})

test('a stream that is recreated under a running pair blocks the input', async (t) => {
  const site = await runningSite(t, 5)
  await site.streams.delete('IN')
  await site.createInput()
  await site.send(2)
  await site.acceptLoss(await assertBlocked(t, site, 5))
  await site.assertExact('reads the new stream from its beginning')
  await site.healthy()
})

test('a recreated stream is detected although it has the same messages and more', async (t) => {
  const site = await afterChange(t, async (site) => {
    await site.streams.delete('IN')
    await site.createInput()
    await site.publish([...site.sent, 'more'])
  })
  await site.acceptLoss(await assertBlocked(t, site, 5))
  await site.assertExact('reads the new stream from its beginning')
})

for (const count of [0, 2, 7]) {
  test(`a stream that lost its end and has ${count} new messages resumes at the first`, async (t) => {
    const site = await Site.create(t)
    site.useStorage()
    await site.send(5)
    // After a restart, an update changes the stream's creation time.
    await site.reconfigure('')
    await site.openPair()
    await site.untilStored(5)
    await site.streams.update('IN', { max_bytes: 1e9 })
    const loseEnd = await site.saveInput()
    for (const round of count === 2 ? [1, 2] : [1]) {
      await site.send(4)
      const read = site.sent.length
      await site.untilStored(read)
      await site.closePair()
      await loseEnd()
      await site.send(count)
      site.faults = []
      await site.openPair()
      await site.acceptLoss(await assertBlocked(t, site, read))
      await site.send(1)
      await site.assertExact(`loss ${round}: none is skipped or repeated`)
    }
    await site.healthy()
  })
}

/** Release 0.2.0, for `Site.open`. */
async function formerRelease() {
  const dist = installFormer('0.2.0')
  return { ...(await import(`${dist}/index.js`)), ...(await import(`${dist}/nats/index.js`)) }
}

test('a 0.2.0 member reads beside a new one, in either role', async (t) => {
  if (skip) return t.pass(skip, { skip })
  const site = await Site.create(t)
  site.options = shortTiming
  const [former, relay] = [await formerRelease(), await startRelay(t, site.broker.port)]
  const send = async (text) => {
    await site.publish([text, text], 'in.x', withHeaders(['Id', text]))
    await site.assertExact(text)
  }
  await site.send(2)
  const loseEnd = await site.saveInput()
  site.useStorage()
  await site.open('a')
  site.nats.servers = relay.address
  const old = await site.open('b', former)
  await site.paired()
  if (site.primary === old) await site.switchover()
  await send('the new one is primary')
  await site.switchover()
  await send('the old one is primary')
  relay.cut()
  await site.send(2)
  await eventually(() => old.read(({ count }) => count) === 8, 'the standby has forwarded')
  relay.isCut = false
  await site.assertExact('forwarded to the old one')
  t.strictSame(site.codes, [])

  await site.closePair()
  await loseEnd()
  await site.send(3)
  await site.openPair()
  const error = await assertBlocked(t, site, 8)
  t.match(error.message, 'may skip unread', 'the state of 0.2.0 cannot tell which are new')
  await site.acceptLoss(error, '@3')
  await site.assertExact('the operator can')
})

test('a filtered mirror is refused for its filter, and a filtered source works', async (t) => {
  const site = await Site.create(t)
  const origin = { name: 'IN', filter_subject: 'in.x' }
  for (const text of ['m1', 'm2']) {
    await site.jetstream.publish('in.other', 'filtered')
    await site.publish([text])
  }
  await site.streams.add({ name: 'PART', mirror: origin })
  site.nats.input = 'PART'
  await site.openPair()
  t.match((await site.fault('STREAM')).message, 'mirror with a subject filter')
  await site.streams.delete('PART')
  await site.streams.add({ name: 'PART', sources: [origin] })
  await site.assertExact('the remedy works')
  t.strictSame(site.codes, ['STREAM'])
})

test('rollups are warned of, and named as the cause of a gap', async (t) => {
  const site = await afterChange(t, async (site) => {
    await site.streams.update('IN', { allow_rollup_hdrs: true })
    await site.publish(['a', 'b'], 'in.sum', withHeaders(['Nats-Rollup', 'sub']))
  })
  t.match((await assertBlocked(t, site, 5)).message, 'rollups')
  t.match((await site.fault('CONNECTOR_SETTINGS')).message, 'rollups')
})

test("the server's limits for pulls and consumers are honoured", async (t) => {
  const site = await Site.create(t)
  await site.publish(['x'])
  if (minorVersion >= 10)
    await site.streams.update('IN', { consumer_limits: { inactive_threshold: 2e10 } })
  await site.reconfigure('limits { max_request_batch: 3 }')
  await site.send(20)
  await site.openPair()
  await site.assertExact('reads everything')
  t.strictSame(site.codes, [])
})

test('a message from before a lower max_payload does not stall the input', async (t) => {
  const site = await Site.create(t, 'max_payload: 4MB')
  await site.jetstream.publish('in.x', Buffer.alloc(3e6))
  site.broker.config = site.broker.config.replace('4MB', '1MB')
  await site.reconfigure('')
  await site.send(2)
  await site.openPair()
  await site.assertExact('reads on')
  t.strictSame(site.codes, ['MESSAGE'])
})

test('an unexpected status of a pull is a problem for as long as it lasts', async (t) => {
  const site = await Site.create(t)
  await site.reconfigure('limits { max_request_batch: 3 }')
  const relay = await startRelay(t, site.broker.port)
  relay.filter = (chunk) => String(chunk).replaceAll('"max_batch":3', '"max_batch":9')
  site.nats.servers = relay.address
  await site.send(2)
  await site.openPair()
  t.match((await site.fault('STREAM')).message, '409 Exceeded MaxRequestBatch')
  await site.problem('stream-unusable')
  relay.filter = (chunk) => chunk
  await site.assertExact('resumes by itself')
  await site.healthy()
})

if (minorVersion >= 11) {
  test('a paused consumer is replaced', async (t) => {
    const site = await runningSite(t, 1)
    await site.standby.close()
    for await (const { name } of site.manager.consumers.list('IN')) {
      await site.manager.consumers.pause('IN', name, new Date(Date.now() + 1e7)).catch(() => {})
    }
    await site.send(2)
    await site.assertExact('reads on')
  })
}

test('a pair without a state refuses a stream whose beginning is gone', async (t) => {
  const site = await Site.create(t)
  await site.send(4)
  await site.streams.purge('IN', { seq: 3 })
  await site.openPair()
  await site.acceptLoss(await assertBlocked(t, site, 0))
  await site.assertExact('starts at the first message that is left', site.sent.slice(2))
})

for (const [name, config] of [
  ['is missing', undefined],
  ['has work queue retention', { retention: 'workqueue' }],
  ['has a limit per subject', { max_msgs_per_subject: 10 }],
]) {
  test(`the pair waits while its stream ${name}`, async (t) => {
    const site = await Site.create(t)
    await site.streams.delete('IN')
    if (config) await site.createInput(config)
    await site.openPair()
    await site.fault('STREAM')
    await site.problem('stream-unusable')
    if (config) await site.streams.delete('IN')
    await site.createInput()
    await site.send(2)
    await site.assertExact('resumes by itself')
    await site.healthy()
  })
}

test('with subjects, a member creates the stream before it has a role', async (t) => {
  const site = await Site.create(t)
  await site.streams.delete('IN')
  site.nats = { input, maxAgeMs: 3_600_000 }
  await site.openPair()
  await site.closePair()
  site.nats.maxAgeMs = 1_000
  await site.open('a')
  t.match(
    (await site.fault('CONNECTOR_SETTINGS')).message,
    'nats.maxAgeMs',
    'a later change is only reported',
  )
  const { config } = await site.streams.info('IN')
  t.has(config, { subjects: ['in.>'], retention: 'limits', max_age: 3.6e12, num_replicas: 1 })
})

test('an oversized message and a throwing process do not block the stream', async (t) => {
  const site = await Site.create(t)
  site.useStorage()
  site.options = { limits: { inputBytes: 4_096 } }
  site.app = {
    ...app,
    process(state, frame, ctx) {
      JSON.parse(Buffer.from(frame.data).toString())
      app.process(state, frame, ctx)
    },
  }
  await site.openPair()
  await site.publish(['1', '', '{', '2', '9'.repeat(1_000_000)])
  await site.fault('MESSAGE')
  await site.closePair()
  await site.openPair()
  await site.publish(['3'])
  await site.assertExact('also as the last message before a restart', ['1', '2', '3'])
  t.strictSame(site.codes, ['MESSAGE', 'PROCESS_THREW'])
})

test('large messages exceed the bytes of one request', async (t) => {
  const site = await Site.create(t)
  site.app = { init: app.init, process: (_, { data }, ctx) => ctx.send(data.subarray(0, 1)) }
  await site.publish([...'abcdefg'].map((letter) => letter.repeat(900_000)))
  await site.openPair()
  t.strictSame(await site.texts(7), [...'abcdefg'])
})

/** A pair whose outbox is full after about 256 of `count` messages, until `site.release()`. */
async function stalledSite(t, count = 3_000, times = timing) {
  const site = await Site.create(t)
  const [delivered, padding] = [[], Buffer.alloc(4_096)]
  const released = new Promise((resolve) => Object.assign(site, { release: resolve, delivered }))
  site.nats = { output: undefined }
  site.options = { ...times, limits: { outboxBytes: 2 * 1_048_576 }, deliverTimeoutMs: 600_000 }
  site.app = {
    init: app.init,
    process: (_, _frame, ctx) => ctx.send(padding),
    deliver: ({ number }) => released.then(() => delivered.push(number)),
  }
  for (let sent = 0; sent < count; sent += 1) site.client.publish('in.x', 'm')
  await site.untilStored(count, 'IN')
  site.relays = {}
  for (const id of ids) {
    site.relays[id] = await startRelay(t, site.broker.port)
    site.nats.servers = site.relays[id].address
    await site.open(id)
  }
  await site.paired()
  await eventually(() => site.primary.read((_, frameNo) => frameNo) >= 200, 'the outbox fills')
  return site
}

test('a full outbox leaves the backlog in the broker', async (t) => {
  const site = await stalledSite(t)
  // These round trips give an unbounded reader the time to take everything.
  for (let round = 0; round < 20; round += 1) await site.consumers()
  const positions = (await site.consumers()).map(({ delivered }) => delivered.stream_seq)
  t.ok(positions.length > 0 && positions.every((seq) => seq < 2_000), `read up to ${positions}`)
  site.release()
  await eventually(() => site.delivered.length >= 3_000, 'the backlog is processed')
  t.equal(site.delivered.length, 3_000)
})

test('a purge ahead of a running consumer is reported without a further message', async (t) => {
  const site = await stalledSite(t)
  await site.streams.purge('IN')
  site.release()
  await site.fault('INPUTS_LOST')
  t.ok(site.delivered.length < 3_000)
})

for (const [reader, count] of [
  ['primary', 20],
  ['standby', 20],
  ['standby', 10],
  ['standby', 5],
]) {
  test(`${count} new messages are not taken for 10 lost ones that the ${reader} has queued`, async (t) => {
    // The standby forwards its inputs after a window.
    const site = await stalledSite(t, 400, reader === 'standby' ? shortTiming : timing)
    const { member } = site.primary.status()
    const relay = site.relays[member]
    const loseEnd = await site.saveInput()
    await site.untilRead(400)
    if (reader === 'standby') relay.filter = () => ''
    // Only these are large, so the size of the primary's queue shows when it has them all.
    await site.publish(Array(10).fill('x'.repeat(150_000)))
    await eventually(() => site.primary?.status().counts.waitingBytes > 1.5e6, 'they are queued')
    await loseEnd()
    relay.filter = (chunk) => chunk
    await site.send(count)
    await site.untilRead(400 + count, [member])
    site.release()
    t.match((await site.fault('INPUTS_LOST')).message, 'continue at message 401 ')
    t.equal(
      site.primary.read((_, frameNo) => frameNo),
      410,
    )
  })
}

test('headers reach the application, and unusable ones cost no message', async (t) => {
  const site = await Site.create(t)
  site.options = { limits: { inputBytes: 4_096 } }
  site.app = {
    init: app.init,
    process: (_, { data, headers }, ctx) =>
      ctx.send(Buffer.from(`${data.length} ${JSON.stringify(headers)}`)),
  }
  const malformed = withHeaders()
  malformed.headers.headers.set('a name', ['x'])
  await site.publish(
    [''],
    'in.x',
    withHeaders(['Id', 'ü: 1'], ['to', 'a'], ['to', 'b'], ['__proto__', '']),
  )
  await site.publish(['x', 'x'.repeat(4_085)])
  await site.publish(['xx'], 'in.x', withHeaders(['Long', 'x'.repeat(5_000)]))
  await site.publish(['xxx'], 'in.x', malformed)
  await site.openPair()
  const bare = [1, 4_085, 2, 3].map((length) => `${length} undefined`)
  t.strictSame(await site.texts(5), ['0 {"Id":"ü: 1","to":["a","b"],"__proto__":""}', ...bare])
  t.strictSame(site.codes, ['MESSAGE'])
})

test('a queue that is smaller than one request loses nothing', async (t) => {
  const site = await Site.create(t)
  site.options = { limits: { inputBytes: 4_096, queueBytes: 4_288 } }
  await site.send(600)
  await site.openPair()
  await site.assertExact('reads everything')
})

test('a service gets messages in onMessage', async (t) => {
  const site = await Site.create(t)
  const service = defineService({
    init: () => ({ count: 0 }),
    commands: {},
    onMessage(state, { topic, data, headers }, ctx) {
      state.count += 1
      ctx.send(Buffer.from(`${state.count} ${topic} ${Buffer.from(data)} ${headers?.Id}`))
    },
  })
  const { servers } = await openServers(t, service, { connector: nats(site.natsOptions) })
  await site.publish(['x'], 'in.one', withHeaders(['Id', '7']))
  await site.publish(['y'], 'in.twö')
  t.strictSame(await site.texts(2), ['1 in.one x 7', '2 in.twö y undefined'])
  await Promise.all(servers.map((server) => server.close()))
})
