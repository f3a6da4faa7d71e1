/** Starts members, witnesses and `hotpair dev` on copies of the stored data of release 0.4.0. */

import { cpSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { connect } from 'hotpair/client'
import type { Test } from 'tap'
import { start } from '../../support/processes.js'
import { eventually } from '../../support/timing.js'
import { tokenOf } from '../0.3.0/support.js'
import { type Folders, faultsBut, type Site, startSite } from '../site.js'
import { linesOf } from '../support.js'
import { copyModule, release } from './support.js'

export const expected = JSON.parse(readFileSync(`${release}data/expected.json`, 'utf8'))

export function prepareSite(t: Test, name: string, folders: Folders) {
  const env = { SYNC: name === 'club' ? 'interval' : 'always' }
  return startSite(t, { module: `${release}${name}.mjs`, folders, env })
}

export const openSite = async (t: Test, name: string, folders: Folders): Promise<Site> =>
  (await prepareSite(t, name, folders)).open()

/** Starts `hotpair dev` on the saved state of a service, with this change to its code. */
export async function openDev(
  t: Test,
  name: string,
  change?: (text: string) => string,
): Promise<Site> {
  const module = copyModule(`${name}.mjs`, change)
  cpSync(`${name}/dev.state`, join(dirname(module), `.hotpair/${name}.mjs.state`))
  const runs = [start(t, ['dev', module, '--auth', '--json', '--port', '0'])]
  await eventually(() => linesOf(runs, 'loaded').length > 0, 'hotpair dev has loaded')
  const { host } = new URL(linesOf(runs, 'listening')[0].url)
  return { runs, endpoints: [host], http: host }
}

export async function clientOf(t: Test, { endpoints }: Site, caller = 'ann') {
  const client = await connect({ endpoints, token: tokenOf(caller), timeoutMs: 40_000 })
  t.teardown(() => client.close())
  return client
}

/** The faults and errors so far, without those that the stored data is meant to cause. */
export const faultsOf = (site: Site): string[] =>
  faultsBut(site, /STORAGE_(LOSS|WAITING)|EFFECT_PARKED|flaky|SUSPECT.*exit/)
