/** Starts members, witnesses and `hotpair dev` on copies of the stored data of release 0.4.0. */

import { cpSync, mkdtempSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { MemberId } from 'hotpair'
import { connect } from 'hotpair/client'
import { OperatorClient } from 'hotpair/operator'
import type { Test } from 'tap'
import { ids } from '../../support/process-pair.js'
import { type Running, start } from '../../support/processes.js'
import { eventually } from '../../support/timing.js'
import { tokenOf } from '../0.3.0/support.js'
import { copyPrivate, enterScratchFolder, freeAddress, linesOf, secret } from '../support.js'
import { copyModule, release } from './support.js'

export const expected = JSON.parse(readFileSync(`${release}data/expected.json`, 'utf8'))

/** Makes a private copy of the data the working directory. */
export function enterData(): void {
  enterScratchFolder()
  copyPrivate(`${release}data`, '.')
}

/** A running service: a pair, or `hotpair dev`, which has no operator server. */
export interface Site {
  readonly runs: readonly Running[]
  readonly endpoints: readonly string[]
  readonly http: string
  readonly operator?: OperatorClient
  /** The variables that pair.jsonc and witness.jsonc read. */
  readonly env?: Record<string, string>
  readonly history?: string
}

/** Maps variables of the settings files to folders of the data. */
type Folders = Record<string, string>
const folderNames = ['STORAGE_A', 'STORAGE_B', 'RECORD_A', 'RECORD_B', 'WITNESS']

/** These folders of a stored site, such as `store/closed`; by default all. */
export const foldersOf = (path: string, names = folderNames): Folders =>
  Object.fromEntries(names.map((name) => [name, join(path, name.toLowerCase().replace('_', '-'))]))

/** Copies these folders, leaves the others empty, and starts the witness. */
export async function prepareSite(t: Test, name: string, folders: Folders) {
  const env = { PAIR_SECRET: secret, SYNC: name === 'club' ? 'interval' : 'always' }
  for (const id of ['A', 'B']) {
    for (const key of ['MEMBER', 'LISTEN', 'HTTP', 'OPERATOR'])
      env[`${key}_${id}`] = await freeAddress()
    env[`URL_${id}`] = `http://${env[`OPERATOR_${id}`]}`
  }
  env.WITNESS_ADDRESS = await freeAddress()
  const home = resolve(mkdtempSync('site-'))
  for (const key of folderNames) {
    env[key] = join(home, key)
    if (key in folders) copyPrivate(folders[key], env[key])
  }
  const witness = start(t, ['witness', '--config', 'witness.jsonc'], env)
  await eventually(() => witness.out.includes('listening'), 'the witness listens')
  return { env, open: (members = ids) => openMembers(t, { name, env, members }) }
}

export const openSite = async (t: Test, name: string, folders: Folders): Promise<Site> =>
  (await prepareSite(t, name, folders)).open()

/** Resolves when there is a primary and, if both members start, a standby. */
async function openMembers(t: Test, { name, env, members }): Promise<Site> {
  const args = ['run', `${release}${name}.mjs`, '--json', '--config', 'pair.jsonc', '--member']
  const runs = members.map((id: MemberId) => start(t, [...args, id], env))
  const roles = await eventually(
    () => {
      const ended = runs.find(({ child }) => child.exitCode !== null)
      if (ended) throw new Error(`a member has exited: ${ended.err}`)
      return runs.map((run) => linesOf([run], 'role').at(-1) ?? {})
    },
    'the members have their roles',
    {
      accept: (lines) =>
        ['primary', 'standby']
          .slice(0, runs.length)
          .every((role) => lines.some((line) => line.role === role)),
    },
  )
  const at = roles.findIndex(({ role }) => role === 'primary')
  const primary = members[at].toUpperCase()
  return {
    runs,
    env,
    history: roles[at].history,
    endpoints: [env.LISTEN_A, env.LISTEN_B],
    http: env[`HTTP_${primary}`],
    operator: new OperatorClient(new URL(env[`URL_${primary}`])),
  }
}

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
export const faultsOf = ({ runs }: Site): string[] =>
  [...linesOf(runs, 'fault'), ...linesOf(runs, 'error')]
    .map((line) => JSON.stringify(line))
    .filter((text) => !/STORAGE_(LOSS|WAITING)|EFFECT_PARKED|flaky|SUSPECT.*exit/.test(text))

export const tablesOf = async ({ operator }: Site) =>
  (await operator.memberStatus()).service.database.tables
