/** The option `storage.copies`: its values, and the options that two copies need or exclude. */

import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { parseMemberOptions } from '#lib/config/index.js'
import { parseStorage } from '#lib/config/storage.js'
import { appOf } from '#lib/service/app.js'
import { parseService } from '#lib/service/definition.js'

const folder = '/var/lib/booking/data'
const code = 'ERR_HOTPAIR_CONFIG'
const appWith = (state) => appOf(parseService(defineService({ ...state, commands: {} })))

function parse(changes: object = {}) {
  return parseMemberOptions({
    pair: 'line-4',
    member: 'a',
    members: { a: '127.0.0.1:7400', b: '127.0.0.1:7402' },
    arbiter: { witness: { address: '127.0.0.1:7500' } },
    app: appWith({ tables: { rows: table() } }),
    storage: { folder, copies: 2 },
    ...changes,
  })
}

t.test('one copy is the default, and leaves the other defaults alone', async (t) => {
  const stored = parseStorage({ folder })
  t.strictSame([stored?.copies, stored?.sync], [undefined, 'interval'])
  for (const copies of [1, undefined]) t.strictSame(parseStorage({ folder, copies }), stored)
})

t.test("two copies imply sync: 'always'", async (t) => {
  const expected = { ...parseStorage({ folder }), sync: 'always', copies: 2 }
  t.strictSame(parseStorage({ folder, copies: 2 }), expected)
  t.strictSame(parseStorage({ folder, copies: 2, sync: 'always' }), expected)
  for (const sync of ['interval', 'never'])
    t.throws(() => parseStorage({ folder, copies: 2, sync }), { code, key: 'storage.sync' }, sync)
})

t.test('any other number of copies is refused', async (t) => {
  for (const copies of [0, 3, -1, 1.5, Number.NaN, '2', true, null, [2]])
    t.throws(() => parseStorage({ folder, copies }), { code, key: 'storage.copies' }, `${copies}`)
})

t.test(
  'two copies are accepted with tables and a witness, and the peer may have one',
  async (t) => {
    const { storage, settings } = parse()
    t.equal(storage?.copies, 2)
    t.strictSame(settings, parse({ storage: { folder, sync: 'always' } }).settings)
  },
)

const conflicts: readonly (readonly [string, object, RegExp])[] = [
  ['a service without tables', { app: appWith({ init: () => ({}) }) }, /tables/],
  ['no arbiter', { arbiter: 'none' }, /arbiter\.witness/],
  ['etcd', { arbiter: { etcd: { endpoints: 'http://127.0.0.1:2379' } } }, /arbiter\.witness/],
  ['an observer', { observe: true }, /observe/],
  ["onLoss: 'go'", { onLoss: 'go' }, /onLoss/],
]

for (const [name, changes, message] of conflicts) {
  t.test(`two copies are refused with ${name}`, async (t) => {
    t.throws(() => parse(changes), { code, key: 'storage.copies', message })
    t.doesNotThrow(() => parse({ ...changes, storage: { folder } }), 'one copy is not')
  })
}
