/** The garbage collections that make room for a snapshot. */

import t from 'tap'
import { Room } from '#lib/server/replica/room.js'

t.test('only a collection that has not helped delays the next', async (t) => {
  let [now, freeBytes, garbageBytes] = [0, 0, 0]
  const collect = () => {
    now += 100
    freeBytes += garbageBytes
  }
  const memory = { room: () => ({ freeBytes, dataBytes: 1e8 }), collect }
  const room = new Room(
    Object({ machine: { traits: { storesBy: 'copy' } }, runBlocking: (run) => run() }),
    Object({ clock: { now: () => now }, memory }),
  )
  const fitsWith = (bytes: number) => {
    freeBytes = 0
    garbageBytes = bytes
    return room.prepareSnapshot(1e7) === undefined
  }
  t.same([5e7, 5e7, 0, 5e7].map(fitsWith), [true, true, false, false])
  now += 10_000
  t.ok(fitsWith(5e7))
})
