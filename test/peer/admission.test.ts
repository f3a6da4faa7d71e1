/**
 * Admission control starts eight handshakes at once, then 400 per second. Other connections only
 * hold a socket while a slot is free.
 */

import { Socket } from 'node:net'
import t from 'tap'
import { Admission } from '#lib/peer/admission.js'
import { incarnationOf, millis } from '#lib/util/branded.js'
import type { Hello } from '#lib/wire/hello.js'
import { HandClock } from './hand-clock.js'

const own: Hello = {
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'a',
  incarnation: incarnationOf(1n),
  settings: {},
}

function setUp() {
  const clock = new HandClock()
  // Closing ends every started handshake, so the count is then the number that were started.
  const counts = { handshakes: 0, evicted: 0 }
  const admission = new Admission(
    { localHello: own, preSharedKeys: undefined, certificates: undefined, clock },
    { handshakeEnded: () => (counts.handshakes += 1), evicted: () => (counts.evicted += 1) },
  )
  /** Adds `count` clients that never send anything. */
  const connect = (count: number) => {
    const sockets = Array.from({ length: count }, () => new Socket())
    for (const socket of sockets) admission.add(socket, '192.0.2.1')
    return sockets
  }
  return { clock, counts, room: admission, knock: connect }
}

t.test(
  'a burst of 1,000 connections starts eight handshakes and keeps eight sockets',
  async (t) => {
    const { counts, room: admission, knock: connect } = setUp()
    const sockets = connect(1_000)
    t.equal(sockets.filter(({ destroyed }) => !destroyed).length, 8)
    t.equal(counts.evicted, 992)
    admission.close()
    t.equal(counts.handshakes, 8)
    t.ok(sockets.every(({ destroyed }) => destroyed))
  },
)

t.test('a continuous flood starts 400 handshakes per second', async (t) => {
  const { clock, counts, room: admission, knock: connect } = setUp()
  connect(16)
  for (let ms = 0; ms < 1_000; ms += 0.5) {
    clock.move(millis(0.5))
    connect(1)
  }
  admission.close()
  t.equal(counts.handshakes, 8 + 400)
})
