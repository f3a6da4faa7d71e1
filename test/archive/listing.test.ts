// suite: integration, alone
/** The deployments, rewrites and imports that `hotpair archive` lists. */

import { cpSync, readdirSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { cli, startProcess } from '../support/processes.js'
import {
  backUp,
  clientOf,
  createPair,
  folderUrl,
  iso,
  listArchive,
  untilArchive,
} from './support.js'

const callsOf = async (url, ...args) =>
  JSON.parse((await listArchive(url, '--json', ...args)).out).calls
const textOf = ({ kind, name, args }) => `${kind} ${name} ${args}`

t.test('each has one line, at the moment before which it can be undone', async (t) => {
  const url = folderUrl(t)
  const pair = await createPair(t, url, {
    operator: { rows: 'write' },
    storage: { archive: { url } },
  })
  async function importRows(table: string, count: number, row: unknown) {
    const rows = Array.from({ length: count }, (_, key) => `${JSON.stringify({ key, row })}\n`)
    const args = [table, pair.write('rows.jsonl', rows.join('')), '--config', pair.configOf('a')]
    const { code, err } = await startProcess(t, [process.execPath, cli, 'import', ...args]).ended
    t.equal(code, 0, err)
  }
  await pair.startBoth()
  await importRows('bookings', 3_000, 'x'.repeat(500))
  // A change of the primary is no deployment.
  await pair.restart((await pair.roles()).primary)
  pair.module = fileURLToPath(new URL('programs/bookings-2.js', import.meta.url))
  await pair.roll()
  await pair.untilStatus((await pair.roles()).primary, ({ service }) =>
    service.database.tables.some(({ version, isRewriting }) => version === 2 && !isRewriting),
  )
  await importRows('guests', 2, { city: 'Oslo' })
  await importRows('guests', 2, { city: 'Bergen' })
  const lastAt = await (await clientOf(t, pair)).call('book', 1)
  await untilArchive(pair, ({ newestAt }) => newestAt >= Math.floor(lastAt))

  const calls = await callsOf(url, '--minutes', '10')
  t.same(calls.map(textOf), [
    'command (import) into bookings',
    'deployment (code) the code has changed',
    'rewrite bookings to version 2',
    'command (import) into guests',
    'command (import) into guests',
    'command book 1',
  ])
  for (const call of calls) t.same(Object.keys(call), ['at', 'frame', 'kind', 'name', 'args'])
  const [imported, deployed, rewritten] = calls
  const before = ({ at }) => backUp(t, [url, '--at', iso(at - 1)])
  t.same((await before(imported)).keys, [])
  for (const call of [deployed, rewritten]) t.ok((await before(call)).frames < call.frame)
  t.same(await callsOf(url, '--name', 'bookings'), [rewritten])
  for (const at of [imported.at + 1, deployed.at - 1])
    t.same(
      await callsOf(url, '--at', iso(at), '--limit', '1', '--name', '(import)').then(
        ([first]) => first,
      ),
      imported,
    )
  t.same(await callsOf(url, '--at', iso(deployed.at - 1), '--limit', '1'), [imported, deployed])
})

t.test(
  'an import in an archive of release 0.5.0 has its table, if its snapshot is left',
  async (t) => {
    const url = folderUrl(t)
    cpSync(new URL('../../../test/kept/0.5.0/data/shop/archive', import.meta.url), new URL(url), {
      recursive: true,
    })
    const imports = async () => (await callsOf(url, '--name', '(import)')).map(textOf)
    t.same(await imports(), ['command (import) into visits'])
    for (const name of readdirSync(new URL(url)).filter((name) => name !== 'archive.json'))
      rmSync(new URL(`${url}/${name}/parts`), { recursive: true, force: true })
    t.same(await imports(), ['command (import) into an unknown table'])
  },
)
