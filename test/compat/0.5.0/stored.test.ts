// suite: integration, alone
/** What release 0.5.0 has stored opens with all its content. See also stored-variants.test.ts. */

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../support/timing.js'
import { plain } from '../0.2.0/support.js'
import { enterData, foldersOf } from '../site.js'
import { nextMoment } from '../support.js'
import { assertShop, assertTill } from './content.js'
import { archiveListing, backupFrom, clientOf, expected, prepareSite, visitsIn } from './site.js'
import { release } from './support.js'

const { shop, till } = expected

enterData(release)

t.test('shop: all folders after a kill, which continue their archive', async (t) => {
  const folders = { ...foldersOf('shop/crashed'), ARCHIVE: 'shop/archive' }
  const { env, open } = await prepareSite(t, 'shop', folders)
  const site = await open()
  t.equal(site.history, shop.crashed.history, 'the history continues')
  await assertShop(t, site, shop.crashed)

  const client = await clientOf(t, site)
  const before = Date.parse(await nextMoment())
  await client.call('put', ['visits', [[8, { city: 'archived', at: 5 }]]])
  await eventually(() => site.operator.memberStatus(), 'the archive has each call', {
    accept: ({ storage: { archive } }) => archive.lagMs === 0 && archive.newestAt > before,
  })
  const visits = plain(await client.query('rows', 'visits'))
  const idsOf = ({ timelines }) => timelines.map(({ id }) => id)
  t.strictSame(idsOf(await archiveListing(t, env.ARCHIVE)), idsOf(shop), 'no timeline is added')
  t.strictSame(await visitsIn(t, await backupFrom(t, env.ARCHIVE)), visits, 'the newest moment')
  const [first] = shop.moments
  const oldest = await backupFrom(t, env.ARCHIVE, '--at', first.at)
  t.strictSame(await visitsIn(t, oldest), first.visits, 'the oldest moment')
})

t.test('till: a log under version 3 of the rules, after a killed recovery', async (t) => {
  const { env, open } = await prepareSite(t, 'till', { STORAGE_A: 'till/crashed' })
  copyFileSync('till/recovery.note', join(env.STORAGE_A, 'recovery.note'))
  await assertTill(t, await open(), till.all)
})
