// suite: quick, alone
/** The addon's row store gives the same results, pages and digests as the one in JavaScript. */

import assert from 'node:assert/strict'
import t from 'tap'
import { openRowStore } from '#lib/native/row-store.js'
import type { RowSnapshot, RowStore } from '#lib/ports/rows.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { maxKeyBytes, maxValueBytes, recordOf } from '#lib/tables/records.js'
import { fc } from '../support/fast-check.js'

const bytesOf = (...records: string[]) => Buffer.from(records.join(''), 'latin1')
const everything = { from: '', to: '\xff'.repeat(20_000), reverse: false, limit: Infinity }

function readAll(snapshot: RowSnapshot, pageBytes = 100_000): Buffer[] {
  const pages: Buffer[] = []
  for (let size = pageBytes; ;) {
    const page = Buffer.alloc(size)
    const length = snapshot.read(page)
    if (length === 0) break
    if (length > 0) pages.push(page.subarray(0, length))
    size = length < 0 ? -length : pageBytes
  }
  snapshot.close()
  return pages
}

type Step = (store: RowStore, snapshots: RowSnapshot[], forks: RowStore[]) => unknown

/** A step whose arguments appear in the report of a failure. */
function stepOf<Args>(name: string, args: fc.Arbitrary<Args>, make: (args: Args) => Step) {
  return args.map((value) => ({ name, value, run: make(value) }))
}

const prefixes = ['', '\0', 'a', '\x80'.repeat(30), '\xff'.repeat(maxKeyBytes - 2)]
const keyOf = ([prefix, number]: readonly [number, number]) =>
  `${prefixes[prefix]}${number === 0 ? '' : String.fromCharCode(number >> 4, (number % 16) * 17)}`
const valueOfSize = (size: number | undefined, salt: number) =>
  size === undefined ? undefined : ''.padEnd(size, `${salt}\0\xfe`)

const space = fc.constantFrom(0, 1, 256, 0xffff)
const key = fc.tuple(fc.nat(prefixes.length - 1), fc.nat(100))
const smallSize = fc.oneof(fc.nat(150), fc.constantFrom(undefined, undefined, 0, 4, 512, 513))
const anySize = fc.oneof(smallSize, fc.nat(300_000), fc.constantFrom(16_382, 16_383, 16_384))
const bound = fc.tuple(key, fc.constantFrom(0, 1, 20_000))
const limit = fc.oneof(fc.nat(40), fc.constant(Infinity))
const damage = fc.oneof(
  { weight: 3, arbitrary: fc.constant(undefined) },
  { weight: 1, arbitrary: fc.record({ at: fc.nat(20), bit: fc.nat(8), cut: fc.nat(2) }) },
)
const batch = fc.record({ space, key, count: fc.nat(150), size: smallSize, damage })

const steps = fc.oneof(
  stepOf(
    'get',
    fc.tuple(space, key),
    ([space, key]) =>
      (store) =>
        store.get(space, keyOf(key)),
  ),
  stepOf('count', space, (space) => (store) => store.count(space)),
  stepOf('set', fc.tuple(space, key, anySize), ([space, key, size]) => (store) => {
    const old = store.get(space, keyOf(key))
    store.set(space, keyOf(key), valueOfSize(size, key[1]))
    return [old, store.get(space, keyOf(key))]
  }),
  stepOf(
    'scan',
    fc.record({ space, bounds: fc.tuple(bound, bound), reverse: fc.boolean(), limit }),
    (args) => {
      const [from = '', to = ''] = args.bounds.map(
        ([key, extra]) => keyOf(key) + '\0'.repeat(extra),
      )
      return (store, _, forks) =>
        [store, ...forks.slice(0, 2)].map((each) => [
          each.scan(args.space, { ...args, from, to }),
          each.countRange(args.space, { from, to }),
          each.count(args.space),
        ])
    },
  ),
  ...(['apply', 'apply', 'load'] as const).map((method) =>
    stepOf(method, batch, ({ space, key: [prefix, first], count, size, damage }) => {
      const records = Array.from({ length: count }, (_, at) =>
        recordOf(space, keyOf([prefix, first + at]), valueOfSize(size, at)),
      )
      const bytes = bytesOf(...records)
      if (damage) bytes[damage.at] = (bytes[damage.at] ?? 0) ^ (1 << damage.bit)
      return (store) => store[method](bytes.subarray(0, bytes.length - (damage?.cut ?? 0)))
    }),
  ),
  stepOf(
    'snapshot or clone',
    fc.nat(3),
    (at) => (store, snapshots) => snapshots.unshift(snapshots[at]?.clone() ?? store.snapshot()),
  ),
  stepOf('read', fc.tuple(fc.nat(2), fc.nat(20_000)), ([at, size]) => (_, snapshots) => {
    const page = Buffer.alloc(size + 2)
    return [snapshots[at]?.read(page.subarray(1, -1)), page]
  }),
  stepOf(
    'fork',
    fc.nat(2),
    (at) => (store, _, forks) => forks.splice(at, 1, store.fork())[0]?.close(),
  ),
  stepOf('discard', fc.nat(3), (at) => (_, snapshots) => {
    while (snapshots[at]?.discard());
    snapshots.splice(at, 1)[0]?.close()
  }),
  stepOf('close', fc.nat(3), (at) => (_, snapshots) => snapshots.splice(at, 1)[0]?.close()),
)

function resultsOf(store: RowStore, list: readonly { run: Step }[]): unknown[] {
  const snapshots: RowSnapshot[] = []
  const forks: RowStore[] = []
  const results = list.map(({ run }) => [run(store, snapshots, forks), store.bytes, store.digest()])
  for (const each of [store, ...forks]) {
    snapshots.push(each.snapshot())
    results.push([each.bytes, each.digest()])
    each.close()
  }
  return [...results, ...snapshots.map((snapshot) => readAll(snapshot))]
}

t.test('both stores agree on random operations', async () => {
  const property = fc.property(fc.array(steps, { maxLength: 120, size: 'max' }), (list) => {
    assert.deepEqual(resultsOf(openRowStore(), list), resultsOf(new HeapRowStore(), list))
  })
  await fc.assert(property, { numRuns: 60 })
})

for (const [name, open] of Object.entries({
  addon: openRowStore,
  heap: () => new HeapRowStore(),
})) {
  t.test(`${name}: pages and digests are those of stored files`, async (t) => {
    const store = open()
    t.equal(store.digest(), 0n)
    store.set(258, 'key', 'value\xff')
    store.set(0, '', '')
    t.equal(store.digest().toString(16), '9fc86282d4346d39')
    const [page] = readAll(store.snapshot())
    t.equal(page?.toString('hex'), '000000000000000002010300060000006b657976616c7565ff')
    t.equal(store.bytes, 25)
  })

  t.test(`${name}: refused changes and pages change nothing`, async (t) => {
    const store = open()
    store.set(1, 'b', '1')
    const digest = store.digest()
    const good = recordOf(1, 'c', '2')
    const tooLong = [
      recordOf(2, 'k'.repeat(maxKeyBytes + 1), ''),
      recordOf(2, '', 'v'.repeat(maxValueBytes + 1)),
    ]
    for (const bad of ['\0', recordOf(2, 'k', 'v').slice(0, -1), ...tooLong]) {
      const bytes = bytesOf(good, bad)
      t.strictSame([store.apply(bytes), store.load(bytes)], [false, false])
    }
    for (const bad of [good, recordOf(0, 'z', ''), recordOf(2, 'k', undefined)]) {
      t.notOk(store.load(bytesOf(good, bad)))
    }
    t.notOk(store.load(bytesOf(recordOf(1, 'b', '1'))))
    t.throws(() => store.set(0, 'k'.repeat(maxKeyBytes + 1), ''), RangeError)
    t.throws(() => store.set(0, '', 'v'.repeat(maxValueBytes + 1)), RangeError)
    t.strictSame([store.digest(), store.bytes], [digest, 10])
  })

  t.test(`${name}: the largest entry survives a snapshot`, async (t) => {
    const [store, copy] = [open(), open()]
    const [key, value] = ['k'.repeat(maxKeyBytes), 'v'.repeat(maxValueBytes)]
    store.set(0, key, value)
    t.ok(readAll(store.snapshot()).every((page) => copy.load(page)))
    t.ok(copy.scan(0, everything)[1] === value)
    t.equal(copy.get(0, `${key}k`), undefined)
    for (const each of [store, copy]) each.close()
  })

  t.test(`${name}: a scan ends at 256 KiB`, async (t) => {
    const store = open()
    for (let key = 1000; key < 1300; key++) store.set(0, `${key}`, 'v'.repeat(1020))
    t.equal(store.scan(0, everything).at(-2), '1255')
    t.equal(store.scan(0, { ...everything, reverse: true }).at(-2), '1044')
  })

  t.test(`${name}: a closed store or snapshot throws`, async (t) => {
    const store = open()
    const snapshot = store.snapshot()
    for (const each of [store, snapshot, store, snapshot]) each.close()
    const calls = [
      () => store.get(0, ''),
      () => store.set(0, '', ''),
      () => store.count(0),
      () => store.scan(0, everything),
      () => store.apply(bytesOf()),
      () => store.load(bytesOf()),
      () => store.digest(),
      () => store.snapshot(),
      () => snapshot.read(bytesOf()),
      () => snapshot.clone(),
    ]
    for (const call of calls) t.throws(call, { code: 'ERR_HOTPAIR_CLOSED' })
  })
}
