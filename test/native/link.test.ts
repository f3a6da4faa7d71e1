// suite: quick, alone
/** The addon's data link on loopback: the upgrade, transport, faults and the acknowledging thread. */

import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, writeSync } from 'node:fs'
import { Socket } from 'node:net'
import { connect } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { loadBinding } from '#lib/native/load.js'
import { NativeConnection } from '#lib/peer/native-connection.js'
import { systemClock } from '#lib/runtime/clock.js'
import { messageType } from '#lib/wire/message.js'
import { readMessage } from '#lib/wire/read-message.js'
import { anyPort, native, openPair, packetOf, secret } from '../peer/party.js'
import { eventually } from '../support/timing.js'
import { delegationAt, encode, frame, frameFrom, frames, linked } from './link-pair.js'

/** Blocks the event loop until the thread has acknowledged `frameNo`. */
function blockUntilAcked(thread, frameNo, delegation = delegationAt(0)) {
  const cell = new Int32Array(new SharedArrayBuffer(4))
  while (thread.delegate(delegation) < frameNo) Atomics.wait(cell, 0, 0, 1)
}

const lastOf = (party) => party.bodies.length > 0 && readMessage(party.bodies.at(-1))
const numbersOf = (party) => party.bodies.map((body) => readMessage(body).frameNo)

/** Resolves once `b` has all that `a` has written, and `a` all that `b` has written by then. */
async function roundTrip({ a, b }) {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ]) {
    from.link.write(encode({ type: 'problems', causes: {} }))
    await to.until(() => lastOf(to)?.type === 'problems')
    to.events.pop()
  }
}

for (const secrets of [[], [secret]]) {
  const name = secrets.length > 0 ? 'TLS' : 'plain'

  t.test(`${name}: packets of every size arrive in order, also after a close`, async (t) => {
    const { a, b } = await linked(t, { secrets, maxPacketBytes: 6_000_001 })
    const sent = [0, 1, 16_379, 65_531, 1_048_571, 1_048_572, 6_000_000, 7].map((n) =>
      randomBytes(n),
    )
    const results = sent.map((body) => a.link.write(packetOf(body)))
    t.ok(results.includes(false), 'with backpressure')
    await a.until(({ summary }) => summary.includes('drained'))
    await b.until(({ bodies }) => bodies.length === sent.length)
    sent.push(randomBytes(9))
    a.link.write(packetOf(sent.at(-1)))
    a.link.close('done')
    await b.untilDown()
    t.strictSame(
      b.bodies.map((body, at) => body.subarray(1).equals(sent[at])),
      sent.map(() => true),
    )
  })

  t.test(`${name}: a wrong length closes that link, after the packets before it`, async (t) => {
    const { a, b } = await linked(t, { secrets })
    for (const [at, length] of [0, 100_001, 2 ** 32 - 1].entries()) {
      b.link.acknowledger.delegate(delegationAt(at))
      a.link.write(Buffer.concat([frames(at + 1), Buffer.from(Uint32Array.of(length).buffer)]))
      await Promise.all([a.untilUp(at + 2), b.untilUp(at + 2)])
    }
    t.strictSame(numbersOf(b), [1, 2, 3])
    t.equal(b.peer.counters().protocolFaults, 3)
  })

  t.test(`${name}: no acknowledgement lands inside a long write`, async (t) => {
    const { a, b } = await linked(t, { secrets, maxPacketBytes: 8_000_001 })
    const long = randomBytes(8_000_000)
    b.link.acknowledger.delegate(delegationAt(0))
    b.link.write(packetOf(long, 99))
    a.link.write(frames(1))
    await a.until(({ bodies }) => bodies.length === 2)
    t.ok(a.bodies[0].subarray(1).equals(long))
    t.match(lastOf(a), { type: 'acknowledge', frameNo: 1 })
  })
}

t.test('the link stays with Node.js unless both ends can upgrade', async (t) => {
  const failing = {
    openLink() {
      throw new Error('no memory')
    },
  }
  for (const ends of [
    { a: native },
    { b: native },
    { a: failing, b: native },
    { a: native, b: failing },
  ]) {
    const { a, b } = await openPair(t, { ...ends, both: { secrets: [secret] } })
    ;(await b.untilUp()).write(frames(1))
    await a.until(({ bodies }) => bodies.length === 1)
    t.strictSame([a.link.acknowledger, b.link.acknowledger], [undefined, undefined])
  }
})

t.test('it speaks standard TLS 1.3, and refuses another key and forged records', async (t) => {
  const key = randomBytes(32)
  for (const psk of [key, randomBytes(32)]) {
    const [descriptor, fd] = loadBinding().socketPair()
    const events = []
    const connection = new NativeConnection(
      native.openLink,
      {
        descriptor,
        maxBodyBytes: 100,
        tls: { key, isClient: false },
        remote: anyPort,
        clock: systemClock,
      },
      { body: (body) => events.push(readMessage(body).frameNo), ended: (why) => events.push(why) },
    )
    closeSync(descriptor)
    const pskCallback = () => ({ psk, identity: 'hotpair native link 1' })
    const client = connect({ socket: new Socket({ fd }), pskCallback }).on('error', () => {})
    client.write(frames(1))
    await eventually(() => events.length > 0)
    if (psk === key) {
      t.equal(client.getProtocol(), 'TLSv1.3')
      t.equal(client.getCipher().name, 'TLS_AES_128_GCM_SHA256')
      writeSync(fd, Buffer.concat([Buffer.of(23, 3, 3, 0, 40), randomBytes(40)]))
    }
    await connection.closed
    client.destroy()
    t.strictSame(events, psk === key ? [1, 'TLS failed'] : ['TLS failed'])
  }
})

t.test('the thread works while the loop is blocked, and not after a revocation', async (t) => {
  const { a, b } = await linked(t)
  const thread = b.link.acknowledger
  a.link.write(encode({ type: 'ask-index', epoch: 5, ask: 9 }, frame(1), frame(2)))
  blockUntilAcked(thread, 2)
  t.strictSame([b.bodies, thread.answeredAsk], [[], 9])
  t.strictSame(thread.revoke(), { frameNo: 2, progressNo: 0 })
  t.strictSame(numbersOf(b), [undefined, 1, 2], 'what was acknowledged is delivered at once')
  a.link.write(encode(frame(3), { type: 'ask-index', epoch: 5, ask: 10 }))
  await roundTrip({ a, b })
  t.strictSame(a.bodies.map(readMessage), [
    { type: 'acknowledge', epoch: 5, frameNo: 2, progressNo: 0 },
    { type: 'index', epoch: 5, ask: 9, frameNo: 0 },
  ])
})

t.test('what is acknowledged can be collected, and the thread continues', async (t) => {
  const { a, b } = await linked(t)
  for (const frameNo of [1, 2]) {
    a.link.write(frames(frameNo))
    blockUntilAcked(b.link.acknowledger, frameNo)
    b.link.acknowledger.collect()
    t.equal(b.bodies.length, frameNo)
  }
})

t.test('a close delivers what was acknowledged, even from inside a packet', async (t) => {
  for (const isInside of [false, true]) {
    const { a, b } = await linked(t)
    a.link.write(encode(frame(1), frame(2), { type: 'refuse-resume' }, frame(3)))
    blockUntilAcked(b.link.acknowledger, 2)
    if (isInside) b.onPacket = (link) => link.close('replaced')
    else b.link.close('replaced')
    await b.untilDown()
    t.strictSame(
      b.events.map(({ what }) => what),
      ['up', 'packet', 'packet', 'down'],
    )
  }
})

t.test('malformed packets end the link after exactly the acknowledged frames', async (t) => {
  const badDigests = Array(3).fill(Buffer.of(1, 0, 0, 0, messageType.digest))
  for (const isTakeover of [false, true]) {
    const { a, b } = await linked(t)
    const thread = b.link.acknowledger
    b.onPacket = () => {
      if (!lastOf(b)) throw new PairError('ERR_HOTPAIR_PEER_PROTOCOL', 'invalid')
    }
    a.link.write(
      Buffer.concat([frames(1), ...badDigests, frames(2), frameFrom([0xff], 3), frames(4)]),
    )
    blockUntilAcked(thread, 2)
    if (isTakeover) await b.link.readOut(1_000)
    await b.untilDown()
    const delivered = b.bodies.flatMap((body) => readMessage(body)?.frameNo ?? [])
    t.strictSame([delivered, thread.revoke().frameNo], [[1, 2], 2])
  }
})

t.test('the thread stops at a limit or an unusual packet, until the next delegation', async (t) => {
  const progress = { type: 'progress', epoch: 5, progressNo: 1, done: 1, sent: [] }
  const cases = {
    'a gap': [frames(3)],
    'another epoch': [encode({ ...frame(2), epoch: 7 })],
    'a short frame': [packetOf(frames(2).subarray(5, 30))],
    'progress out of order': [encode({ ...progress, progressNo: 2 })],
    'progress beyond the frames': [encode({ ...progress, done: 2 })],
    'another message': [encode({ type: 'refuse-resume' })],
    'the limit on frames': [encode(progress), { maxFrameNo: 1 }],
    'the limit on bytes': [encode(progress), { roomBytes: frames(1).length }],
  }
  const pair = await linked(t)
  const thread = pair.b.link.acknowledger
  for (const [name, [bytes, limits]] of Object.entries(cases)) {
    pair.a.link.write(frames(1))
    blockUntilAcked(thread, 1, { ...delegationAt(0), ...limits })
    pair.a.link.write(Buffer.concat([bytes, frames(2)]))
    await roundTrip(pair)
    t.equal(lastOf(pair.a).frameNo, 1, name)
    t.equal(thread.delegate(delegationAt(2)), 2)
    thread.revoke()
  }
})

t.test('a process or a worker can end while the thread is busy', async (t) => {
  const program = fileURLToPath(new URL('link-busy.js', import.meta.url))
  // It ends without a teardown, so V8's heap would count as leaked. The worker is checked for leaks.
  const env = {
    ...process.env,
    ASAN_OPTIONS: `${process.env['ASAN_OPTIONS'] ?? ''}:detect_leaks=0`,
  }
  t.match(spawnSync(process.execPath, [program], { env }), { status: 7, signal: null })
  const worker = new Worker(program, { execArgv: [] })
  await once(worker, 'message')
  t.equal(await worker.terminate(), 1)
})

t.test(
  'a worker thread closes the sockets of a warm-up or a relay without a warning',
  async (t) => {
    const load = (name) => `await import('${import.meta.resolve(`#lib/${name}.js`)}')`
    const source = `const { loseLinks } = ${load('member/warmup-links')}
    await loseLinks((${load('native/link')}).nativeLinks(false))
    const { SidePipe } = ${load('native/side-pipe')}
    new SidePipe((${load('native/load')}).loadBinding(), { open() {} }, () => {}).close()`
    const url = new URL(`data:text/javascript,${encodeURIComponent(source)}`)
    const worker = new Worker(url, { stderr: true })
    const [printed, [code]] = await Promise.all([worker.stderr.toArray(), once(worker, 'exit')])
    t.strictSame([printed.join(''), code], ['', 0])
  },
)
