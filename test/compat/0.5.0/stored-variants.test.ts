// suite: full
/** The other data of release 0.5.0: folders, positions, notes, a backup, archives and exports. */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { shortenLog } from '../../nemesis/service/damage.js'
import { eventually } from '../../support/timing.js'
import { plain } from '../0.2.0/support.js'
import { pick } from '../0.4.0/support.js'
import { enterData, foldersOf, startMember, tablesOf } from '../site.js'
import { linesOf, outputOf } from '../support.js'
import { assertShop, assertTill, clients, things } from './content.js'
import { archiveListing, backupFrom, clientOf, expected, prepareSite, visitsIn } from './site.js'
import { release } from './support.js'

const { shop, till } = expected
/** The folders of the member that was the standby at the kill. */
const ofStandby = ['STORAGE', 'RECORD'].map((name) => `${name}_${shop.standby.toUpperCase()}`)
/** That of pair.jsonc. */
const startWindowMs = 4_000

enterData(release)

t.test('shop: all folders, after a failed rehearsal and a clean stop', async (t) => {
  const site = await (await prepareSite(t, 'shop', foldersOf('shop/closed'))).open()
  t.equal(site.history, shop.closed.history, 'the history continues')
  await assertShop(t, site, shop.closed)
  await eventually(() => tablesOf(site), 'the rewrite ends', {
    accept: (tables) => tables.every(({ isRewriting }) => !isRewriting),
  })
})

t.test('shop: the backup', async (t) => {
  const { command, open } = await prepareSite(t, 'shop')
  await command('restore', 'shop/backup.hotpair', '--member', 'b')
  await assertShop(t, await open(), shop.crashed)
})

t.test('shop: a lost site, from the archive alone', async (t) => {
  const { command, env, open } = await prepareSite(t, 'shop', { ARCHIVE: 'shop/archive' })
  await command('restore', await backupFrom(t, env.ARCHIVE), '--member', 'a')
  await assertShop(t, await open(), shop.crashed)
})

t.test('shop: a member that has started alone, and its outdated peer', async (t) => {
  const alone = foldersOf('shop/alone', [...ofStandby, 'WITNESS'])
  const site = await (
    await prepareSite(t, 'shop', { ...foldersOf('shop/crashed'), ...alone })
  ).open()
  t.equal(site.history, shop.alone.history, 'the history continues')
  await assertShop(t, site, shop.alone)
})

t.test("shop: the witness's position lets a current disk start alone", async (t) => {
  const { open } = await prepareSite(t, 'shop', foldersOf('shop/crashed'))
  await assertShop(t, await open([shop.standby]), shop.crashed)
})

/** No event says that a member will not start, so this watches it for two start windows. */
async function assertStaysDown(t: Test, site, { id, code }): Promise<void> {
  const run = startMember(t, id, site)
  await eventually(() => linesOf([run], 'fault').some(({ error }) => error.code === code), code)
  await sleep(2 * startWindowMs)
  t.same(
    linesOf([run], 'role').filter(({ role }) => role === 'primary'),
    [],
    'it is never primary',
  )
}

t.test("shop: the witness's position holds an old copy back", async (t) => {
  const folders = {
    ...foldersOf('shop/early', ofStandby),
    ...foldersOf('shop/crashed', ['WITNESS']),
  }
  const site = await prepareSite(t, 'shop', folders)
  await assertStaysDown(t, site, { id: shop.standby, code: 'ERR_HOTPAIR_STORAGE_WAITING' })
})

t.test('shop: log-end.note reveals a shortened log', async (t) => {
  const site = await prepareSite(t, 'shop', foldersOf('shop/closed'))
  shortenLog(site.env.STORAGE_A, 0.97)
  await assertStaysDown(t, site, { id: 'a', code: 'ERR_HOTPAIR_STORAGE_DAMAGED' })
})

t.test('shop: each moment of both timelines of the archive', async (t) => {
  const url = pathToFileURL('shop/archive').href
  const known = (timeline) => ({
    ...pick(timeline, 'id startedAt history frames folders'),
    spans: timeline.spans.map((span) => pick(span, 'from to')),
  })
  t.strictSame((await archiveListing(t, url)).timelines.map(known), shop.timelines.map(known))
  for (const { at, timeline, visits } of shop.moments) {
    const backup = await backupFrom(t, url, '--at', at)
    t.strictSame(await visitsIn(t, backup), visits, `${at} in timeline ${timeline}`)
  }
  const undone = ['--timeline', shop.timelines[0].id]
  const last = await visitsIn(t, await backupFrom(t, url, ...undone))
  t.strictSame(last, [[9, { city: 'undone', at: 0 }]], 'the end of the first timeline')
  const { calls } = await archiveListing(t, url, '--name', 'wipe', ...undone)
  t.strictSame(
    calls.map(({ name, args }) => [name, args]),
    [['wipe', '"visits"']],
  )
})

t.test('shop: hotpair rows gives the stored exports, and reads a storage folder', async (t) => {
  // `jsonLines` would skip the row with U+2028.
  const known = (text: string) =>
    text
      .trim()
      .split('\n')
      .map((line) => pick(JSON.parse(line), 'key row version'))
  for (const table of ['things', 'clients']) {
    const exported = (format: string) =>
      outputOf(t, 'rows', table, '--backup', 'shop/backup.hotpair', '--all', '--format', format)
    const stored = (format: string) => readFileSync(`exports/${table}.${format}`, 'utf8')
    t.strictSame(known(await exported('jsonl')), known(stored('jsonl')), `${table}.jsonl`)
    t.equal(await exported('csv'), stored('csv'), `${table}.csv`)
  }
  t.strictSame(await visitsIn(t, 'shop/crashed/storage-a'), shop.crashed.visits)
})

t.test('shop: hotpair replay reads the backup', async (t) => {
  await outputOf(t, 'replay', '--json', '--app', `${release}shop.mjs`, 'shop/backup.hotpair')
})

t.test('shop: hotpair import takes the stored exports', async (t) => {
  const { command, open } = await prepareSite(t, 'shop')
  const client = await clientOf(t, await open())
  const files = { 'things.jsonl': things, 'clients.jsonl': clients, 'clients.csv': clients }
  for (const [name, rows] of Object.entries(files)) {
    const [table] = name.split('.')
    await client.call('wipe', table)
    await command('import', table, `exports/${name}`)
    t.strictSame(plain(await client.query('rows', table)), plain(rows), name)
  }
})

t.test('till: a moment of the archive', async (t) => {
  const { command, env, open } = await prepareSite(t, 'till', { ARCHIVE: 'till/archive' })
  await command('restore', await backupFrom(t, env.ARCHIVE, '--at', till.early.at), '--member', 'a')
  await assertTill(t, await open(), till.early.all)
})
