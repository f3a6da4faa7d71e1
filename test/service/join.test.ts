// suite: integration
/** A large state reaches a joining member from the primary's real files and compaction process. */

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { collect, portsOfPair } from '../member/support.js'
import { service } from './join-module.js'
import { openClient, openServer } from './support.js'

const module = new URL('join-module.js', import.meta.url).href

t.test('an empty disk and a new version join while the primary takes no snapshot', async (t) => {
  const [root, ports] = [t.testdir(), await portsOfPair()]
  const start = async (member: string, version: string) => {
    const snapshots = { count: 0 }
    const snapshot = (state) => {
      snapshots.count += 1
      return state
    }
    const storage = { folder: join(root, member), module }
    const options = { storage, digestEvery: 0, stateCheckMs: 0 }
    return {
      ...(await openServer(t, { ...service, version, snapshot }, [member, ports], options)),
      snapshots,
    }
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
  // The folder is removed before the teardown closes a server.
  await servers[joiner].close()
})

t.test(
  'a joiner without memory for two states has freed its own before it builds the next',
  async (t) => {
    const [root, ports] = [t.testdir(), await portsOfPair()]
    const start = (member: string, changes = {}, options = {}) =>
      openServer(t, { ...service, version: '1', ...changes }, [member, ports], {
        storage: { folder: join(root, member), module },
        ...options,
      })
    const [a, b] = [await start('a'), await start('b')]
    await Promise.all([a.member.until('paired'), b.member.until('paired')])
    await a.call('add')
    await b.close()
    await a.member.until('primary')
    const states: WeakRef<object>[] = []
    const heldCounts: number[] = []
    const migrate = (state) => {
      heldCounts.push(states.filter((each) => each.deref()).length)
      states.push(new WeakRef(state))
      return state
    }
    const next = await start('b', { version: '2', migrate }, { memoryLimitBytes: 64 * 1_048_576 })
    await next.member.until('paired')
    t.same([heldCounts, await next.call('add')], [[0, 0], 2])
    await next.close()
    await a.close()
  },
)

t.test('a primary whose compaction process is killed sends the snapshot that it has', async (t) => {
  const [root, ports] = [t.testdir(), await portsOfPair()]
  const killed = join(root, 'killed.mjs')
  writeFileSync(killed, "process.kill(process.pid, 'SIGKILL')")
  const start = (member: string, changes = {}) =>
    openServer(t, { ...service, ...changes }, [member, ports], {
      storage: { folder: join(root, member), module: killed },
    })
  const [a, b] = [await start('a'), await start('b')]
  await Promise.all([a.member.until('paired'), b.member.until('paired')])
  await b.close()
  await a.member.until('primary')
  await a.call('add')
  const restoredCounts = new Set()
  const restore = (state) => {
    restoredCounts.add(state.count)
    return state
  }
  const next = await start('b', { restore, commands: { ...service.commands, added() {} } })
  await next.member.until('paired')
  t.same([[...restoredCounts], await next.call('add')], [[0], 2])
  await next.close()
  await a.close()
})
