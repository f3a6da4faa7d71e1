/** The garbage collections and scans that precede a snapshot. */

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

/** A state of `parts.state` in a heap of 100 MB. A scan takes 10 ms. */
function roomOf(freeBytes: number) {
  const parts = { now: 0, scans: 0, collections: 0, state: ['small'] }
  const walkedData = () => {
    parts.now += 10
    parts.scans += 1
    return parts.state
  }
  const collect = () => {
    parts.collections += 1
  }
  const room = new Room(
    Object({ machine: { traits: { storesBy: 'copy' } }, runBlocking: (run) => run(), walkedData }),
    Object({
      clock: { now: () => parts.now },
      memory: { room: () => ({ freeBytes, dataBytes: 1e8 }), collect },
    }),
  )
  return { room, parts }
}

for (const lastBytes of [10, Infinity]) {
  t.test(
    `a transfer is refused by the present size, after a scan found ${lastBytes}`,
    async (t) => {
      const { room, parts } = roomOf(1e7)
      const codeNow = () => room.prepareTransfer(lastBytes)?.code
      t.equal(codeNow(), undefined)
      parts.state = ['x'.repeat(2e7)]
      t.equal(codeNow(), 'ERR_HOTPAIR_NO_MEMORY')
      t.same(
        [codeNow(), parts.scans],
        ['ERR_HOTPAIR_NO_MEMORY', 2],
        'the next request is not scanned',
      )
      parts.state = ['small']
      parts.now += 1_000
      t.equal(codeNow(), undefined)
    },
  )
}

t.test('with room for the whole heap, only a hidden limit causes a collection', async (t) => {
  const { room, parts } = roomOf(1e9)
  t.same([room.prepareTransfer(10), parts.scans, parts.collections], [undefined, 0, 0])
  room.mayHaveHiddenLimit = true
  t.same([room.prepareTransfer(10), parts.scans, parts.collections], [undefined, 0, 1])
})
