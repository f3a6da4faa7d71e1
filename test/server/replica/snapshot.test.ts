/** Snapshot metadata: it survives a round trip, and every field is validated. */

import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { packMeta, type SnapshotMeta, unpackMeta } from '#lib/server/replica/snapshot.js'
import { frameNo, historyId } from '#lib/util/branded.js'

const meta: SnapshotMeta = {
  history: historyId('0123456789abcdef0123456789abcdef'),
  epoch: 101,
  frameNo: 7,
  formerFrames: 20,
  reigns: [{ epoch: 99, at: 4 }],
  stamp: 1_234,
  sources: [{ source: 's', seq: 3, frameNo: 6 }],
  channels: [{ name: 'x', produced: 4, sent: 3, firstOfEpoch: 1 }],
  series: historyId('f'.repeat(32)),
  timers: { settings: 9, entries: [{ name: 't', due: 99, setting: 4, data: Uint8Array.of(3) }] },
  skipped: [{ frameNo: frameNo(5), kind: 'timer', source: 't', seq: 8 }],
  digest: 7n,
  pending: [{ channel: 'x', frameNo: 7, data: Uint8Array.of(1, 2) }],
}

t.test('metadata survives a round trip', (t) => {
  t.strictSame(unpackMeta(deserialize(serialize(packMeta(meta)))), meta)
  t.end()
})

/** Values that no metadata field accepts. */
const garbage: readonly unknown[] = [undefined, null, -1, 1.5, Number.NaN, 2 ** 53, true, 7n, {}]

/** Every way in which one field of `value`, however deep, is wrong. */
function* garbled(value: unknown, path: string): Generator<[string, unknown]> {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) {
    for (const wrong of garbage)
      if (typeof wrong !== typeof value || wrong !== value) yield [path, wrong]
    return
  }
  for (const wrong of [undefined, null, 1, 'text', true]) yield [path, wrong]
  for (const [name, part] of Object.entries(value)) {
    for (const [where, wrong] of garbled(part, `${path}.${name}`)) {
      const copy = Array.isArray(value) ? [...value] : { ...value }
      yield [where, Object.assign(copy, { [name]: wrong })]
    }
  }
}

t.test('every field is validated before it is used', (t) => {
  let count = 0
  for (const [where, value] of garbled(packMeta(meta), 'meta')) {
    count += 1
    try {
      unpackMeta(value)
      t.fail(`${where} was taken`, { value })
    } catch (error) {
      if (!t.match(error, { code: 'ERR_HOTPAIR_LOAD' }, where)) t.comment(String(error))
    }
  }
  t.ok(count > 100, `${count} ways`)
  t.end()
})

t.test('the error names the invalid field', (t) => {
  const packed = Object(packMeta(meta))
  t.throws(() => unpackMeta({ ...packed, version: 1 }), /version 1, but this member reads 5/)
  t.throws(() => unpackMeta({ ...packed, history: 'no id' }), /history: expected a history ID/)
  t.throws(() => unpackMeta({ ...packed, sources: {} }), /sources: expected an array/)
  t.throws(() => unpackMeta({ ...packed, frameNo: -1 }), /frameNo: expected a whole number/)
  t.throws(() => unpackMeta({ ...packed, channels: [1] }), /channel: expected an object/)
  t.throws(
    () => unpackMeta({ ...packed, pending: [{ channel: 'x', frameNo: 1 }] }),
    /expected bytes/,
  )
  t.end()
})
