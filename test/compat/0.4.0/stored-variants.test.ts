// suite: full
/** The other data of release 0.4.0: folders, backups, permits, notes, a journal and `hotpair dev` states. */

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ids } from '../../support/process-pair.js'
import { hotpair } from '../../support/processes.js'
import { enterData, foldersOf } from '../site.js'
import { jsonLines, outputOf } from '../support.js'
import { assertContent, assertWholeSite } from './content.js'
import { assertMaintenanceEnds } from './maintenance.js'
import { clientOf, expected, openDev, prepareSite } from './site.js'
import { release } from './support.js'

enterData(release)

t.test('a rewrite and an index build continue from a snapshot', (t) =>
  assertMaintenanceEnds(t, { STORAGE_B: 'works/closed' }),
)

t.test('club: all folders, after a kill', (t) => assertWholeSite(t, 'club', 'crashed'))

for (const name of ['store', 'club']) {
  t.test(`${name}: all folders, after a clean stop`, (t) => assertWholeSite(t, name, 'closed'))

  t.test(`${name}: a backup`, async (t) => {
    const records = foldersOf(`${name}/crashed`, ['RECORD_A', 'RECORD_B', 'WITNESS'])
    const { env, open } = await prepareSite(t, name, records)
    const args = `restore ${name}/backup.hotpair --config pair.jsonc --member b`.split(' ')
    t.match(await hotpair(t, args, env), { code: 0 })
    await assertContent(t, await open(), { name, ...expected[name].backup })
  })
}

t.test('store: the state of hotpair dev', async (t) => {
  await assertContent(t, await openDev(t, 'store'), { name: 'store', ...expected.store.dev })
})

t.test('club: the state of hotpair dev, with a property that init() has gained', async (t) => {
  const site = await openDev(t, 'club', (text) => text.replace('newest: null', '$&, extra: 1'))
  const { dev } = expected.club
  await assertContent(t, site, { name: 'club', ...dev, all: { ...dev.all, extra: 1 } })
})

// Each folder alone, so that neither can stand in for the other.
for (const id of ids) {
  t.test(`store: member ${id} starts alone by its permit`, async (t) => {
    const { crashed, noted } = expected.store
    const site = await (await prepareSite(t, 'store', foldersOf('store/crashed'))).open([id])
    t.equal(site.history, crashed.history, 'the history continues')
    if (id === noted) {
      const call = (await clientOf(t, site)).call('exit')
      await t.rejects(call, { code: 'ERR_HOTPAIR_SUSPECT' }, 'suspects.note is read')
    }
    await assertContent(t, site, { name: 'store', ...crashed })
  })

  t.test(`club: folder ${id} alone${id === 'a' ? ', after a killed recovery' : ''}`, async (t) => {
    const folders = foldersOf('club/crashed', [`STORAGE_${id.toUpperCase()}`])
    const { env, open } = await prepareSite(t, 'club', folders)
    if (id === 'a') copyFileSync('club/recovery.note', join(env.STORAGE_A, 'recovery.note'))
    await assertContent(t, await open(), { name: 'club', ...expected.club.crashed })
  })
}

t.test('club: hotpair replay compares the backup and the journal', async (t) => {
  const replay = (name) => outputOf(t, 'replay', '--json', '--app', `${release}club.mjs`, name)
  t.ok(jsonLines(await replay('club/backup.hotpair'))[0].comparedCalls > 0)
  await replay('club/a.journal')
})
