/** Compares what a service has read from the stored data of release 0.5.0 with what was written. */

import type { Test } from 'tap'
import { eventually } from '../../support/timing.js'
import { plain } from '../0.2.0/support.js'
import { faultsBut, type Site, tablesOf } from '../site.js'
import { linesOf } from '../support.js'
import { clientOf, expected } from './site.js'

/** Keys and rows with each type that an export must tag. */
export const things = [
  [-Infinity, null],
  [-1.5, 7],
  [2 ** 60, 'text'],
  [-(2n ** 70n), [true, null]],
  [new Date(-1), Buffer.of(0, 255)],
  ['', { nan: Number.NaN, far: Infinity, invalid: new Date(Number.NaN) }],
  ['=1+1', { $hotpair: ['integer', '1'] }],
  ['Größe 🙂\n"', { at: new Date(8.64e15), by: new Map([[1n, new Set([new Date(0)])]]) }],
  [[1, ['a', 2n]], { text: 'a\0b\u2028' }],
]
/** Their names are cells that CSV must quote or escape. */
export const clients = ['Zoë 🙂', '=SUM(A1)', "'-1", 'a,b;c\t"d"\ne', '007', ' '].map((name, n) => [
  `c${n}`,
  { name, email: `${n}@mail.test`, since: new Date(1e12 - 1e9 * n) },
])
const prices = new Map([
  ['bad', { cents: 900n, currency: 'EUR' }],
  ['new', { cents: 5n, currency: 'NOK' }],
  ...Array.from({ length: 20 }, (_, n) => [`p${n}`, { cents: 100n * BigInt(n), currency: 'EUR' }]),
])

/** `known` is an entry of `shop` in expected.json. */
export async function assertShop(t: Test, site: Site, known): Promise<void> {
  const client = await clientOf(t, site)
  const rowsOf = async (name: string) => plain(await client.query('rows', name))
  await assertKeptWork(t, { ...site, rowsOf }, known)

  t.strictSame(await rowsOf('things'), plain(things), 'keys and rows of each type')
  t.strictSame(await rowsOf('visits'), known.visits, 'the visits')
  await client.call('touch', 'c0')
  const noted = clients.with(0, ['c0', { ...clients[0][1], note: 'kept' }])
  t.strictSame(await rowsOf('clients'), plain(noted), 'the renamed table keeps an unknown field')
  const found = Object.fromEntries(await client.query('rows', 'prices'))
  t.strictSame(found, Object.fromEntries(prices), 'each price has the declared version')
  for (const { query, page } of expected.shop.pages)
    t.strictSame(plain(await client.query('page', query)), page, `a cursor of ${query.name}`)
  await assertIndexes(t, client)

  const former = (await tablesOf(site)).find(({ name }) => name === 'former')
  t.equal(former?.rows, 1, 'the table that the code does not declare remains')
  // A primary may report the stored cause of the kept work before it runs that work.
  t.same(faultsBut(site, /STORAGE_(LOSS|WAITING)|ERR_HOTPAIR_MIGRATE/), [])
}

async function assertKeptWork(t: Test, { rowsOf, runs, operator }, { begun }): Promise<void> {
  const done = [
    ...begun.flatMap((name) => [`effect ${name} 0 900`, `timer ${name} ${2n ** 70n} 900`]),
    ...['expiry due', 'expiry stuck date', 'expiry stuck number', 'message orders.one 00ff 900'],
  ].sort()
  await eventually(() => rowsOf('done'), 'the kept work runs', {
    accept: (rows) => rows.length >= done.length,
  })
  await eventually(() => operator.memberStatus(), 'no work is kept', {
    accept: ({ problems }) => problems.every(({ kind }) => kind !== 'work-kept'),
  })
  const once = done.map((name) => [name, 1])
  t.strictSame(await rowsOf('done'), once, 'kept work and expiry take effect once')
  t.same(linesOf(runs, 'quoting'), [], 'no effect whose result was kept runs again')
  const holds = [
    ['far', { until: new Date(2e14) }],
    ['never', {}],
  ]
  t.strictSame(await rowsOf('holds'), plain(holds), 'only the overdue rows have expired')
}

/** Index entries that this build encodes must meet the stored ones. */
async function assertIndexes(t: Test, client): Promise<void> {
  const inOslo = () => client.query('keys', { name: 'visits', by: 'place', prefix: ['Oslo'] })
  t.strictSame(await inOslo(), [2, 4, 1], 'the index with an unfit field')
  await client.call('put', ['visits', [[2, { city: 'Oslo', at: 3 }]]])
  t.strictSame(await inOslo(), [4, 1, 2], 'a write replaces the entry with the unfit field')
  // The code no longer declares the unique index of names.
  for (const other of ['name', 'email']) {
    const twin = ['twin', { ...clients[1][1], [other]: 'other' }]
    await t.rejects(client.call('put', ['clients', [twin]]), { code: 'ERR_HOTPAIR_DUPLICATE' })
  }
}

/** A frame that replays under other rules gives another reply or state, and stops the recovery. */
export async function assertTill(t: Test, site: Site, all): Promise<void> {
  const client = await clientOf(t, site)
  t.strictSame(await client.query('all'), all, 'the state')
  t.equal(
    (await site.operator.memberStatus()).resources.timers.used,
    0,
    'the failed timer has ended',
  )
  t.same(faultsBut(site, /STORAGE_(LOSS|WAITING)|undone/), [])
}
