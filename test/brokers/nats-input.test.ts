/** The input stream: losses, unsuitable streams, unusable messages and back-pressure. */

import { nats } from 'hotpair/nats'
import { defineService } from 'hotpair/service'
import { eventually } from '../member/support.js'
import { openServers } from '../service/support.js'
import { app } from './nats-app.js'
import { input, runningSite, Site, test } from './nats-site.js'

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

/** A pair whose outbox is full, because `deliver` waits for `release`. */
async function stalledSite(t) {
  const site = await Site.create(t)
  const [delivered, padding] = [[], Buffer.alloc(4_096)]
  const released = new Promise((resolve) => Object.assign(site, { release: resolve, delivered }))
  site.nats = { output: undefined }
  site.options = { limits: { outboxBytes: 2 * 1_048_576 }, deliverTimeoutMs: 600_000 }
  site.app = {
    init: app.init,
    process: (_, _frame, ctx) => ctx.send(padding),
    deliver: ({ number }) => released.then(() => delivered.push(number)),
  }
  for (let count = 0; count < 3_000; count += 1) site.client.publish('in.x', 'm')
  await site.untilStored(3_000, 'IN')
  await site.openPair()
  await eventually(() => site.primary.read((_, frameNo) => frameNo) >= 200, 'the outbox fills')
  return site
}

test('a full outbox leaves the backlog in the broker', async (t) => {
  const site = await stalledSite(t)
  const consumers = async () =>
    (await site.manager.consumers.list('IN').next()).map((c) => c.delivered.stream_seq)
  // These round trips give an unbounded reader the time to take everything.
  for (let round = 0; round < 20; round += 1) await consumers()
  const positions = await consumers()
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
    onMessage(state, { topic, data }, ctx) {
      state.count += 1
      ctx.send(Buffer.from(`${state.count} ${topic} ${Buffer.from(data)}`))
    },
  })
  const { servers } = await openServers(t, service, { connector: nats(site.natsOptions) })
  await site.publish(['x'], 'in.one')
  await site.publish(['y'], 'in.twö')
  t.strictSame(await site.texts(2), ['1 in.one x', '2 in.twö y'])
  await Promise.all(servers.map((server) => server.close()))
})
