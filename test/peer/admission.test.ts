/**
 * How many of a crowd are greeted: eight at once, then 400 a second, whoever comes. The others hold
 * a socket each, as long as there is a place.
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

function roomOf() {
  const clock = new HandClock()
  // Each greeting that was begun has ended when the room is closed.
  const counts = { greeted: 0, evicted: 0 }
  const room = new Admission(
    { own, security: undefined, certificates: undefined, clock },
    { greeted: () => (counts.greeted += 1), evicted: () => (counts.evicted += 1) },
  )
  /** So many come who never say anything. */
  const knock = (count: number) => {
    const sockets = Array.from({ length: count }, () => new Socket())
    for (const socket of sockets) room.enter(socket, '192.0.2.1')
    return sockets
  }
  return { clock, counts, room, knock }
}

t.test('of a thousand that come at once eight cost a greeting, and eight a place', async (t) => {
  const { counts, room, knock } = roomOf()
  const sockets = knock(1_000)
  t.equal(sockets.filter(({ destroyed }) => !destroyed).length, 8)
  t.equal(counts.evicted, 992)
  room.close()
  t.equal(counts.greeted, 8)
  t.ok(sockets.every(({ destroyed }) => destroyed))
})

t.test('a crowd without end is greeted 400 times a second', async (t) => {
  const { clock, counts, room, knock } = roomOf()
  knock(16)
  for (let ms = 0; ms < 1_000; ms += 0.5) {
    clock.move(millis(0.5))
    knock(1)
  }
  room.close()
  t.equal(counts.greeted, 8 + 400)
})
