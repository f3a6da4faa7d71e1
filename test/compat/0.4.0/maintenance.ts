/** Checks the folders in which release 0.4.0 has left a rewrite and an index build unfinished. */

import type { Test } from 'tap'
import { eventually } from '../../support/timing.js'
import { tablesOf } from '../site.js'
import { linesOf } from '../support.js'
import { clientOf, expected, faultsOf, openSite } from './site.js'

const keys = Array.from({ length: 600 }, (_, key) => key)
const prices = keys.map((key) => [key, { price: 100 * (600 - key), note: 'from version 1' }])
const people = keys.map((key) => [key, { name: `p${1_599 - key}` }])

export async function assertMaintenanceEnds(
  t: Test,
  folders: Record<string, string>,
): Promise<void> {
  const site = await openSite(t, 'works', folders)
  await eventually(() => tablesOf(site), 'the maintenance ends', {
    accept: (tables) =>
      tables.every(({ isRewriting, indexes }) => !isRewriting && indexes[0].isReady),
  })
  const client = await clientOf(t, site)
  t.strictSame(await client.query('rows', 'prices'), prices)
  t.strictSame(await client.query('rows', 'people'), people)
  const migrated = () => linesOf(site.runs, 'migrating').map(({ key }) => key)
  await eventually(() => migrated().includes(keys.at(-1)), 'the last row is logged')
  t.strictSame(migrated(), keys.slice(expected.works.rewritten), 'only the rest is rewritten')
  t.strictSame(await client.query('order', ['prices', 'price']), keys.toReversed())
  t.strictSame(await client.query('order', ['people', 'name']), keys.toReversed())
  // 0.4.0 has indexed the first row, and this build the last.
  for (const [, row] of [people[0], people.at(-1)])
    await t.rejects(client.call('put', ['people', [['twin', row]]]), {
      code: 'ERR_HOTPAIR_DUPLICATE',
    })
  t.same(faultsOf(site), [])
}
