/** Neither kind of data link keeps its TLS keys for ever. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { connect } from 'node:tls'
import t from 'tap'
import { loadBinding } from '#lib/native/load.js'
import { NativeConnection } from '#lib/peer/native-connection.js'
import { systemClock as clock } from '#lib/runtime/clock.js'
import { anyPort, native, openPair, packetOf, secret } from './party.js'

const packet = packetOf(randomBytes(1_000))
/** The header of a record with a KeyUpdate: 5 bytes, its type and a tag of 16. */
const keyUpdate = Buffer.of(23, 3, 3, 0, 22)

t.test('the addon updates its key, and makes a standard peer do the same', async (t) => {
  const key = randomBytes(32)
  const [descriptor, fd] = loadBinding().socketPair()
  const tls = { key, isClient: false, renewalBytes: 10_000 }
  const connection = new NativeConnection(
    native.openLink,
    { descriptor, maxBodyBytes: 2_000, tls, remote: anyPort, clock },
    { body: () => connection.write(packet), drained() {}, ended() {} },
  )
  loadBinding().closeSocket(descriptor)
  const updates = { own: 0, peer: 0 }
  const raw = new Socket({ fd })
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, done) {
      updates.peer += chunk.includes(keyUpdate)
      raw.write(chunk, done)
    },
  })
  raw.on('data', (chunk) => {
    updates.own += chunk.includes(keyUpdate)
    socket.push(chunk)
  })
  const pskCallback = () => ({ psk: key, identity: 'hotpair native link 1' })
  const client = connect({ socket, pskCallback })
  for (let count = 0; count < 23; count++) {
    client.write(packet)
    t.same((await once(client, 'data'))[0], Buffer.from(packet))
  }
  t.same(updates, { own: 4, peer: 4 })
  raw.destroy()
  await connection.closed
})

t.test('a native link loses nothing while both ends update under backpressure', async (t) => {
  const openLink = (request) =>
    native.openLink({ ...request, tls: { ...request.tls, renewalBytes: 50_000 } })
  const { a, b } = await openPair(t, { both: { secrets: [secret], openLink } })
  await Promise.all([a.untilUp(), b.untilUp()])
  const sent = Array.from({ length: 100 }, () => randomBytes(90_000))
  for (const body of sent) for (const { link } of [a, b]) link.write(packetOf(body))
  for (const party of [a, b]) {
    await party.until(({ bodies }) => bodies.length === sent.length)
    t.ok(party.bodies.every((body, at) => body.subarray(1).equals(sent[at])))
    t.equal(party.peer.counters().links, 1)
  }
})

t.test('a stream link is closed only once its successor is authenticated', async (t) => {
  const { a, b } = await openPair(t, { both: { secrets: [secret], renewalBytes: 10_000 } })
  for (let links = 1; links <= 3; links++) {
    await Promise.all([a.untilUp(links), b.untilUp(links)])
    ;(links % 2 ? a : b).link.write(packetOf(randomBytes(10_000)))
  }
  await Promise.all([a.untilUp(4), b.untilUp(4)])
  t.ok([...a.summary, ...b.summary].filter((each) => each === 'down: replaced').length >= 3)
  t.equal(a.bodies.length + b.bodies.length, 3)
  t.match(b.peer.counters(), { dials: 4, links: 4 })
})

t.test('a stream link that is not replaced is closed at a later limit', async (t) => {
  const both = { secrets: [secret], renewalBytes: 32_000, mayReplaceLink: () => false }
  const { a, b } = await openPair(t, { both })
  const [link] = await Promise.all([a.untilUp(), b.untilUp()])
  b.onPacket = () => link.write(packet)
  link.write(packet)
  await Promise.all([a.untilUp(2), b.untilUp(2)])
  t.match([...a.summary, ...b.summary].join(), 'TLS keys')
  t.ok(b.bodies.length > 120)
})
