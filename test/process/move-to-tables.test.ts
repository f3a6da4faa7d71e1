// suite: integration, alone
/** Real members move from `init` to tables, and code without tables refuses what they leave. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { serveOperator } from 'hotpair/operator'
import { openService } from 'hotpair/service'
import t from 'tap'
import { optionsOf, portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { hotpair } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'
import { installFormer, skip } from './former.js'

const withInit = {
  init: () => ({ names: [] }),
  commands: { add: ({ names }, name) => names.push(name) },
}
const withTables = {
  tables: { rows: {} },
  commands: {
    add({ rows }, name) {
      rows.set(name, true)
      return rows.size
    },
  },
  migrate({ names }, _version, { rows }) {
    for (const name of names) rows.set(name, true)
  },
}
const failing = { ...withTables, migrate: ({ missing }) => missing.length }

async function createPair(t, hasStorage: boolean) {
  const [folder, ports, servers] = [temporaryFolder(t), await portsOfPair(), {}]
  const both = (use) => Promise.all(['a', 'b'].map(use))
  t.teardown(() => both((id) => servers[id].close()))
  const open = async (id: string, service, release = { openService }) => {
    await servers[id]?.close()
    const { app, ...options } = optionsOf(id, ports, undefined)
    const storage = hasStorage ? { folder: join(folder, id) } : undefined
    servers[id] = await release.openService(service, { ...options, storage })
    servers[id].member.on('fault', () => {})
  }
  const statusOf = (id: string) => servers[id].member.status()
  const paired = () =>
    soon(
      both((id) => servers[id].member.until('paired')),
      'both are paired',
    )
  const problem = (id: string, kind: string) =>
    eventually(
      () => statusOf(id).problems.find((each) => each.kind === kind && each.member === id),
      `${id} reports ${kind}`,
    )
  return { folder, servers, both, open, statusOf, paired, problem }
}

for (const hasStorage of [false, true]) {
  t.test(
    `a rollout halts if migrate fails, and otherwise moves the state (storage: ${hasStorage})`,
    async (t) => {
      const { servers, both, open, statusOf, paired, problem } = await createPair(t, hasStorage)
      await both((id) => open(id, withInit))
      await paired()
      await servers.a.call('add', 'ann')
      await open('b', failing)
      await problem('b', 'transfer-failing')
      t.equal(await servers.a.call('add', 'bob'), 2)
      t.notOk(statusOf('b').canServe)

      // It can still be rolled back after it has stored its migrated copy.
      for (const service of [withTables, withInit, withTables]) {
        await open('b', service)
        await paired()
      }
      t.equal(await servers.a.call('add', 'cy'), 3)
      t.notMatch((await problem('b', 'results-differ')).message, 'onResultsDiffer')
      await eventually(() => statusOf('b').canServe)

      await open('a', withInit)
      t.equal(await servers.b.call('add', 'di'), 4)
      await problem('a', 'results-differ')
      t.notOk(statusOf('a').canServe)
      await open('a', withTables)
      await paired()
      await servers.b.close()
      t.equal(await servers.a.call('add', 'ed'), 5)
    },
  )
}

t.test(
  'folders of 0.3.0 migrate, and only code with tables reads the result',
  { skip },
  async (t) => {
    const old = await import(join(installFormer('0.3.0'), 'service/index.js'))
    const { folder, servers, both, open, statusOf, paired, problem } = await createPair(t, true)
    const [stored, module] = [join(folder, 'a'), join(folder, 'tables.mjs')]
    const replay = () => hotpair(t, ['replay', '--app', module, stored])
    const files = () =>
      readdirSync(stored, { withFileTypes: true })
        .filter((each) => each.isFile())
        .map(({ name }) => [name, readFileSync(join(stored, name), 'hex')])
    writeFileSync(
      module,
      `export default { tables: { rows: {} }, commands: { add() {} }, ${withTables.migrate} }`,
    )
    await both((id) => open(id, withInit, old))
    await paired()
    await servers.a.call('add', 'ann')
    for (const id of ['b', 'a']) await servers[id].close()
    t.match(await replay(), { code: 0, out: 'into tables' })

    await both((id) => open(id, withTables))
    await paired()
    t.equal(await servers.a.call('add', 'bob'), 2)
    await servers.a.close()
    t.match(await replay(), { code: 0, out: 'has passed' })
    const before = files()
    for (const [release, kind] of [
      [old, 'peer-refused'],
      [undefined, 'results-differ'],
    ]) {
      await open('a', withInit, release)
      await Promise.all([problem('a', 'storage-unusable'), problem('a', kind)])
      await servers.a.close()
      t.same(files(), before)
    }

    await open('a', { ...withTables, tables: { rows: { version: 2, migrate: Number } } })
    await eventually(() => statusOf('a').readiness.isReady && statusOf('b').readiness.isReady)
    const operators = await both((id) =>
      serveOperator(servers[id].member, { listen: '127.0.0.1:0' }),
    )
    t.teardown(() => Promise.all(operators.map((each) => each.close())))
    const drill = await hotpair(t, ['drill', ...operators.map(({ url }) => url)])
    t.match(drill, { code: 1, out: /b is primary: .*versions of table "rows"/ })
  },
)
