/** Outcomes that a standby cannot apply. */

import t from 'tap'
import { assertNothingLost, faultsOf, storedPair, tapLink } from './scripted.js'

const withNotes = (notes: unknown[]) => `\x01\0\0\0\0${JSON.stringify(notes)}`

for (const [name, damage] of Object.entries({
  'another version': () => '\x09\0\0\0\0[]',
  'a torn record': () => '\x01\x01\0\0\0x[]',
  'too few notes': (notes) => withNotes(notes.slice(0, -1)),
  'too many notes': (notes) => withNotes([...notes, '1']),
  'an invalid note': (notes) => withNotes(notes.with(-1, ['1'])),
})) {
  t.test(`a standby resynchronizes after an outcome with ${name}`, async (t) => {
    const world = await storedPair(
      { kind: 'service', tables: 'always', isStrict: true, sync: undefined },
      50,
    )
    tapLink(world, 'b', (message) => {
      const outcome = message.outcome && Buffer.from(message.outcome)
      const notes = outcome && JSON.parse(outcome.subarray(5 + outcome.readUInt32LE(1)))
      if (notes?.length !== 2) return undefined
      tapLink(world, 'b')
      return { ...message, outcome: Buffer.from(damage(notes)) }
    })
    t.ok(await world.until(() => faultsOf(world).includes('b ERR_HOTPAIR_STORAGE_DAMAGED')))
    await world.run(50)
    t.ok(await world.until(() => world.pair.isPaired))
    world.kill('a')
    t.ok(await world.until(() => world.pair.primary?.id === 'b'))
    await assertNothingLost(t, world)
  })
}
