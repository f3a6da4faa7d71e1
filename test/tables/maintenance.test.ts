/** Each `open` is another primary on the same store. */

import t from 'tap'
import { filled, open } from './support.js'

const pending = { code: 'ERR_HOTPAIR_INDEX_PENDING' }
const unique = { indexes: { n: { fields: ['n'], unique: true } } }

t.test('a build takes in the writes on both sides of its position, under any code', async (t) => {
  const [store, indexed] = [filled(), { indexes: { n: ['n'] } }]
  const first = open(store, indexed)
  t.throws(() => first.rows.by('n').get(1), pending)
  const digest = store.digest()
  first.write(({ rows }) => rows.delete(900), false)
  t.equal(store.digest(), digest, 'an undone deletion adds no entry')
  const older = open(store, {})
  older.write(({ rows }) => {
    rows.set(1, { n: -1 })
    rows.set(998, { n: -2 })
    rows.set(5, { n: { is: 'no key' } })
    rows.delete(2)
  })
  older.finish()
  const keys = [...open(store, indexed).rows.by('n').keys()]
  t.same([keys.length, ...keys.slice(0, 5)], [999, 5, 998, 1, 0, 3])
})

t.test('a removed or redefined index frees its entries', async (t) => {
  const store = filled(unique)
  open(store, { indexes: { n: ['n', 'other'] } }).finish()
  open(store, { indexes: { n: null } }).finish()
  t.equal(store.digest(), filled().digest())
})

t.test('a duplicate across two batches is reported until it is gone', async (t) => {
  const { finish, stored, write } = open(
    filled({}, (n) => ({ n: n === 256 ? 255 : n })),
    unique,
  )
  t.throws(() => write(({ rows }) => rows.set(-1, { n: 999 })), pending)
  finish()
  t.ok(stored().indexes[0].hasDuplicate)
  write(({ rows }) => rows.delete(256))
  finish()
  t.has(stored().indexes[0], { hasDuplicate: false, checkFrom: undefined })
})

t.test(
  'a rewrite converts each row once, and holds back only the index that it changes',
  async (t) => {
    const indexes = { n: ['n'], same: ['same'] }
    const store = filled({ indexes }, (n) => ({ n, same: n }))
    const next = { indexes, version: 2, migrate: (row) => ({ ...row, n: row.n + 5_000 }) }
    const first = open(store, next)
    first.rehearse()
    t.equal(first.rows.by('same').get(999).n, 5_999)
    t.throws(() => first.rows.by('n').get(5_999), pending)
    first.write(({ rows }) => rows.update(998, (row) => row))
    open(store, next).finish()
    const { rows } = open(store, { ...next, migrate: t.fail })
    t.same(
      Array.from(rows.by('n').values(), ({ n }) => n),
      Array.from({ length: 1_000 }, (_, n) => n + 5_000),
    )
  },
)

t.test('a row that migrate refuses is kept for the next code', async (t) => {
  const store = filled()
  const broken = open(store, { version: 2, migrate: ({ n }) => (n === 7 ? undefined : n) })
  broken.rehearsal.accept('failures')
  broken.finish()
  t.equal(broken.stored().rewrite.failures, 1)
  t.throws(() => broken.rows.get(7), { code: 'ERR_HOTPAIR_MIGRATE' })
  const fixed = open(store, { version: 2, migrate: ({ n }) => n }, { code: 'fixed' })
  fixed.finish()
  t.same([fixed.stored().rewrite, fixed.rows.get(7), fixed.rows.get(8)], [undefined, 7, 8])
})

t.test('a build stops when memory is full, and continues after deletions', async (t) => {
  const store = filled()
  const { rows, write, finish } = open(store, unique, { tableBytes: store.bytes })
  finish()
  t.throws(() => rows.by('n').get(999), { code: 'ERR_HOTPAIR_TABLES_FULL' })
  write(() => Array.from(rows.keys({ to: 600 }), (key) => rows.delete(key)))
  finish()
  t.same(rows.by('n').get(999), { n: 999 })
})
