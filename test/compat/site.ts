/** Starts members and a witness on copies of a release's stored data, with its settings files. */

import { mkdtempSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { MemberId } from 'hotpair'
import { OperatorClient } from 'hotpair/operator'
import type { Test } from 'tap'
import { ids } from '../support/process-pair.js'
import { type Running, start } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { copyPrivate, enterScratchFolder, freeAddress, linesOf, secret } from './support.js'

/** Makes a private copy of the data in a release's folder the working directory. */
export function enterData(release: string): void {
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
export type Folders = Record<string, string>
const folderNames = ['STORAGE_A', 'STORAGE_B', 'RECORD_A', 'RECORD_B', 'WITNESS']

/** These folders of a stored site, such as `store/closed`; by default all. */
export const foldersOf = (path: string, names = folderNames): Folders =>
  Object.fromEntries(names.map((name) => [name, join(path, name.toLowerCase().replace('_', '-'))]))

interface SiteOptions {
  /** The path of the service's module. */
  readonly module: string
  readonly folders: Folders
  /** Further variables of the settings files. */
  readonly env?: Record<string, string>
}

/** Copies the given folders, leaves the others empty, and starts the witness. */
export async function startSite(t: Test, { module, folders, env: more }: SiteOptions) {
  const env = { PAIR_SECRET: secret, ...more }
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
  return { module, env, open: (members = ids) => openMembers(t, { module, env, members }) }
}

export const startMember = (t: Test, id: MemberId, { module, env }): Running =>
  start(t, ['run', module, '--json', '--config', 'pair.jsonc', '--member', id], env)

/** Resolves when there is a primary and, if both members start, a standby. */
async function openMembers(t: Test, { module, env, members }): Promise<Site> {
  const runs = members.map((id: MemberId) => startMember(t, id, { module, env }))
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

/** The faults and errors so far, without those that match `expected`. */
export const faultsBut = ({ runs }: Pick<Site, 'runs'>, expected: RegExp): string[] =>
  [...linesOf(runs, 'fault'), ...linesOf(runs, 'error')]
    .map((line) => JSON.stringify(line))
    .filter((text) => !expected.test(text))

export const tablesOf = async ({ operator }: Site) =>
  (await operator.memberStatus()).service.database.tables
