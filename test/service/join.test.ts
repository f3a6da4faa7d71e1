/** A large state reaches a joining member from the primary's real files and compaction process. */

import { rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { collect, portsOfPair } from '../member/support.js'
import { openClient, openServer } from './support.js'

t.setTimeout(120_000)

/** `snapshots.count` shows how often this process has serialized the state. */
const sourceOf = (version: string) => `
  export const snapshots = { count: 0 }
  export const service = {
    version: '${version}',
    init: () => ({ text: 'x'.repeat(400_000), count: 0 }),
    snapshot: (state) => (snapshots.count++, state),
    restore: (state) => state,
    migrate: (state) => state,
    commands: { add: (state) => ++state.count },
  }`

t.test('an empty disk and a new version join while the primary takes no snapshot', async (t) => {
  const [root, ports] = [t.testdir(), await portsOfPair()]
  const start = async (member: string, version: string) => {
    const module = join(root, `${member}-${version}.mjs`)
    writeFileSync(module, sourceOf(version))
    // A module that is newer than the process counts as changed.
    utimesSync(module, 0, 0)
    const { service, snapshots } = await import(pathToFileURL(module).href)
    const storage = { folder: join(root, member), module }
    const options = { storage, digestEvery: 0, stateCheckMs: 0 }
    return { ...(await openServer(t, service, [member, ports], options)), snapshots }
  }
  const servers = { a: await start('a', '1'), b: await start('b', '1') }
  await Promise.all([servers.a.member.until('paired'), servers.b.member.until('paired')])
  const [primary, joiner] =
    servers.a.member.role === 'primary' ? [servers.a, 'b'] : [servers.b, 'a']
  const faults = collect(primary.member, 'fault')
  const client = await openClient(t, [primary])
  const { count: snapshotsBefore } = primary.snapshots
  let count = 0
  for (const version of ['1', '2']) {
    await servers[joiner].close()
    rmSync(join(root, joiner), { recursive: true })
    servers[joiner] = await start(joiner, version)
    while (primary.member.mode !== 'paired' || servers[joiner].member.role !== 'standby') {
      count = await client.call('add')
    }
  }
  t.same([primary.snapshots.count, faults], [snapshotsBefore, []])
  await primary.close()
  t.equal(await servers[joiner].call('add'), count + 1)
})
