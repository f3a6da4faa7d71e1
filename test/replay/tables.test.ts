// suite: integration
/** `hotpair replay` rehearses changed tables on a backup or a storage folder. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { openAlone } from '../service/support.js'
import { hotpair } from '../support/processes.js'
import { fill, scripted, withRows } from '../tables/support.js'

const root = t.testdir()
const folder = join(root, 'data')
const kept = fileURLToPath(new URL('../../../test/kept/0.4.0/', import.meta.url))

function replay(t, name: string, tables: string, ...args: string[]) {
  const module = join(root, `${name}.mjs`)
  writeFileSync(module, `export default { tables: ${tables}, commands: { run() {} } }`)
  return hotpair(t, ['replay', '--app', module, ...args])
}

t.test('the report names the keys that fail, and shows converted rows', async (t) => {
  const { define, on } = scripted()
  const server = await openAlone(t, define(withRows({ version: 2, migrate: Object })), {
    storage: { folder },
    onLoss: 'go',
  })
  await on(server).write(fill(2_000, (n) => ({ euros: n })))
  await on(server).write(({ rows }) => rows.set('\x1b[2J', {}))
  await server.close()

  const withStep = (cents) =>
    `{ rows: { version: 3, migrate: { 2: Object, 3: (row) => ({ cents: ${cents} }) } } }`
  const [faulty, fixed, older] = await Promise.all([
    replay(t, 'faulty', withStep('100 * row.euros'), folder),
    replay(t, 'fixed', withStep('100 * (row.euros ?? 0)'), '--json', folder),
    replay(t, 'older', '{ rows: {} }', folder),
  ])
  t.match(faulty, {
    code: 1,
    out: /2,001 rows, and has FAILED.*\n.* 1 row .*NaN.*\n +keys: '\\+x1B\[2J'/,
  })
  t.equal(fixed.code, 0)
  t.match(JSON.parse(fixed.out).rehearsal, {
    state: 'passed',
    rows: 2_001,
    samples: [{ table: 'rows', before: /euros/, after: /cents/ }],
  })
  t.match(older, { code: 1, out: 'has version 2' })
})

t.test('a backup of 0.4.0 passes with its own code', async (t) => {
  const args = ['replay', '--app', `${kept}store.mjs`, `${kept}data/store/backup.hotpair`]
  t.match(await hotpair(t, args), { code: 0, out: /has passed.*table "former" has rows/s })
})
