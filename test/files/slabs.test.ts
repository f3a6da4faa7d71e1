/**
 * A slab is reused once all of its blocks are written, and never before.
 */

import t from 'tap'
import { SlabPool } from '#lib/files/log-file.js'
import { PacketWriter, slabBytes } from '#lib/wire/packet.js'

t.test('slabs are reused without overwriting unwritten blocks', async (t) => {
  const slabs = new SlabPool()
  const made = new Set<ArrayBufferLike>()
  const writer = new PacketWriter(100_000, () => {
    const slab = slabs.next()
    made.add(slab.buffer)
    return slab
  })
  const waiting: { readonly block: Uint8Array; readonly copy: Uint8Array }[] = []
  let seed = 7
  const random = (below: number) => {
    seed = Math.imul(seed, 48_271) % 0x7fff_ffff
    return Math.abs(seed) % below
  }
  for (let round = 0; round < 5_000; round += 1) {
    // Now and then one that needs more than a slab.
    const length = random(200) === 0 ? slabBytes + random(5_000) : random(3_000)
    writer.begin(1).raw(Buffer.alloc(length, round)).end()
    if (random(3) > 0) continue
    const block = writer.take()
    slabs.retain(block)
    waiting.push({ block, copy: Uint8Array.from(block) })
    while (waiting.length > random(60)) {
      const first = waiting.shift()
      if (first === undefined) break
      if (Buffer.compare(first.block, first.copy) !== 0) t.fail(`written over in round ${round}`)
      slabs.release(first.block)
    }
  }
  t.ok(made.size < 30, `${made.size} slabs for ${5_000 * 1_500} bytes`)
})
