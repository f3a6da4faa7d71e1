/** An index has the values of the rows that handlers see, or cannot be read. */

import t from 'tap'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { codeOf, fill, filled, open } from './support.js'

const indexes = { n: ['n'], same: { fields: ['same'], unique: true } }
const rowOf = (n) => ({ n, same: n })
const scaled = { indexes, version: 2, migrate: (row) => ({ ...row, n: 1_000 * (row.n + 1) }) }

t.test('an index is pending before the rewrite reaches its table, or its rows', async (t) => {
  const store = new HeapRowStore()
  open(store, {}, { tables: { first: {}, rows: { indexes } } }).write(({ first, rows }) => {
    for (const each of [first, rows]) fill(1_000, rowOf)({ rows: each })
  })
  const migrate = (row) => (row.n < 999 ? row : { ...row, n: -1 })
  const tables = { first: { version: 2, migrate: (row) => row }, rows: { ...scaled, migrate } }
  const { rows, maintenance } = open(store, {}, { tables })
  let steps = 0
  for (; maintenance.hasPendingIndex; steps += 1) {
    t.throws(() => rows.by('n').keys({ to: 0 }), codeOf('INDEX_PENDING'))
    maintenance.step()
  }
  t.ok(steps > 8, 'it has waited for the rehearsal and both rewrites')
  t.same([...rows.by('n').keys({ to: 0 })], [999])
})

t.test('an index that is added during a rewrite waits for its end', async (t) => {
  const store = filled({}, rowOf)
  const next = { version: 2, migrate: scaled.migrate }
  open(store, next).rehearse()
  const { rows, maintenance, stored } = open(store, { ...next, indexes })
  while (stored().indexes.some(({ buildFrom }) => buildFrom !== undefined)) maintenance.step()
  t.throws(() => rows.by('n').keys(), codeOf('INDEX_PENDING'))
  while (maintenance.hasWork) maintenance.step()
  t.same([...rows.by('n').keys({ to: 2_001 })], [0, 1])
})

t.test('a row that cannot be converted is not found under its former values', async (t) => {
  const store = filled({ indexes }, rowOf)
  const migrate = (row) => (row.n === 7 ? undefined : scaled.migrate(row))
  const broken = open(store, { ...scaled, migrate })
  broken.rehearsal.accept('failures')
  broken.finish()
  t.throws(() => [...broken.rows.by('n').keys({ to: 1_000 })], codeOf('MIGRATE'))
  const fixed = open(store, scaled, { code: 'fixed' })
  t.throws(() => fixed.rows.by('n').keys({ to: 1_000 }), codeOf('INDEX_PENDING'))
  fixed.finish()
  t.same([...fixed.rows.by('n').keys({ to: 1_000 })], [])
  t.same(fixed.rows.by('n').get(8_000), { n: 8_000, same: 7 })
})

t.test('a migrate that succeeds only at times cannot misplace a row', async (t) => {
  let isDown = true
  const migrate = (row) => (row.n === 7 && isDown ? undefined : scaled.migrate(row))
  const { rows, rehearsal, finish } = open(filled({ indexes }, rowOf), { ...scaled, migrate })
  rehearsal.accept('failures')
  finish()
  isDown = false
  t.throws(() => [...rows.by('n').keys({ to: 1_000 })], codeOf('MIGRATE'))
})

const byOwner = { indexes: { owner: ['owner', 'title'] } }
const titles = ['long '.repeat(300), 'cut \ud83c', { is: 'no key' }, 'x'.repeat(1_020), 'fit']
const noteOf = (key) => ({ owner: key < 5 ? 'ann' : 'bob', title: titles[key] ?? 'other' })
const ownedBy = ({ rows }, owner) => [...rows.by('owner').keys({ prefix: [owner] })]

t.test('an unfit field hides no row from the other fields, and may stay as it is', async (t) => {
  const primary = open(filled({}, noteOf), byOwner)
  primary.finish()
  t.same(ownedBy(primary, 'ann'), [0, 1, 2, 3, 4])
  const change = (key, fields) =>
    primary.write(({ rows }) => rows.update(key, (row) => ({ ...row, ...fields })))
  for (const key of [0, 1, 2, 3]) change(key, { isDone: true })
  change(0, { owner: 'cy' })
  t.throws(() => change(1, { title: titles[0] }), codeOf('TABLE_KEY'))
  t.throws(() => change(4, { title: titles[0] }), codeOf('TABLE_KEY'))
  primary.write(({ rows }) => rows.delete(2))
  t.same([ownedBy(primary, 'ann'), ownedBy(primary, 'cy')], [[1, 3, 4], [0]])
  t.equal([...primary.rows.by('owner').keys()].length, 999)
})

t.test(
  'entries follow the format that release 0.4.0 can maintain while it is the peer',
  async (t) => {
    const store = filled({}, noteOf)
    const older = { peer: { isOlder: true } }
    open(store, byOwner, older).finish()
    const digest = store.digest()
    const upgraded = open(store, byOwner)
    upgraded.finish()
    t.same(ownedBy(upgraded, 'ann'), [0, 1, 2, 3, 4])
    open(store, byOwner, older).finish()
    t.equal(store.digest(), digest)
  },
)

t.test('an entry that release 0.4.0 has left behind is skipped, and then removed', async (t) => {
  const store = filled({}, (key) => noteOf(999 - key))
  const primary = open(store, byOwner)
  primary.finish()
  const [{ space: indexSpace }] = primary.stored().indexes
  const [key] = store.scan(primary.stored().space, {
    from: '',
    to: '\xff',
    reverse: true,
    limit: 1,
  })
  // It erases the writer, and does not find the row's entry.
  const [head] = store.scan(0, { from: '', to: '\xff', reverse: false, limit: 1 })
  store.set(0, head, '\x01{}')
  store.set(primary.stored().space, key, undefined)
  const next = open(store, byOwner, { peer: { isOlder: true } })
  t.same([...next.rows.by('owner').keys({ prefix: ['ann'], limit: 4 })], [996, 997, 998, 995])
  open(store, byOwner).finish()
  t.equal(store.count(indexSpace), 999)
})

t.test('get() with a null finds nothing in a unique index', async (t) => {
  const options = {
    indexes: {
      token: { fields: ['token'], unique: true },
      pair: { fields: ['n', 'token'], unique: true },
      plain: ['other'],
    },
  }
  const { rows, warnings } = open(filled(options), options)
  for (const value of [null, [null], [null, 0]]) t.equal(rows.by('token').get(value), undefined)
  t.equal(rows.by('pair').get([1, null]), undefined)
  t.same([rows.by('pair').get(1), warnings], [{ n: 1 }, []])
  t.same([...rows.by('token').keys({ prefix: [null], limit: 1 })], [0])
  t.same([rows.by('plain').get(null), warnings.length], [{ n: 0 }, 1])
})

t.test('a write that undoes the conversion of a unique value is checked too', async (t) => {
  const migrate = (row) => ({ ...row, same: row.same + 1 })
  const next = open(filled({ indexes }, rowOf), { indexes, version: 2, migrate })
  while (next.stored().version < 2) next.maintenance.step()
  const undo = () => next.write(({ rows }) => rows.set(900, rowOf(900)))
  t.throws(undo, codeOf('INDEX_PENDING'))
  next.finish()
  t.throws(undo, codeOf('DUPLICATE'))
})
