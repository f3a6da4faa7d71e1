/** What a replay finds in a backup or storage folder. The runs share the process of the test. */

import { appendFileSync, cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { logReportText } from '#lib/cli/replay-text.js'
import { openRegion } from '#lib/native/region.js'
import { LogRun } from '#lib/replay/log-run.js'
import { compareRuns, type LogReport } from '#lib/replay/replay-log.js'
import { findStoredLog, type OpenLog, readStoredLog } from '#lib/replay/stored-log.js'
import { allocateMemory } from '#lib/server/machine/region-machine.js'
import { loadAppModule } from '#lib/service/app-module.js'
import { runPair, versionOf } from './stored.js'

const root = t.testdir()
const kept = fileURLToPath(new URL('../../../test/kept/', import.meta.url))
const [shop, shopBackup] = [`${kept}0.2.0/shop.mjs`, `${kept}0.2.0/data/shop.hotpair`]
const folder = join(root, 'copy')
const same = versionOf(root)

async function compare(log: OpenLog, apps: readonly string[]): Promise<LogReport> {
  const runs = apps.map(async (path) => {
    const run = new LogRun(await loadAppModule(path), log.head.settings, () => {})
    return { path, play: run.play.bind(run) }
  })
  return compareRuns(log, await Promise.all(runs))
}

async function read<Result>(path: string, use: (log: OpenLog) => Promise<Result>) {
  const stored = await findStoredLog([path])
  if (stored === undefined) throw new Error(`${path} is a journal`)
  return readStoredLog(stored, use)
}

const replay = (path: string, ...apps: string[]) => read(path, (log) => compare(log, apps))

function differing({ results }: LogReport): string[] {
  return results
    .filter((each) => each.differing > 0)
    .map(({ kind, name, differing }) => `${kind} ${name} ${differing}`)
    .sort()
}

t.test('the folder of either running member matches unchanged code', async (t) => {
  const { servers, client } = await runPair(t, root)
  for (const member of ['a', 'b']) {
    t.hasStrict(await replay(join(root, member), same), {
      isEqual: true,
      log: { kind: 'folder', member },
      apps: [{ state: 'loaded', framesDifferingFromLog: 0 }],
      comparedCalls: 4,
    })
  }
  cpSync(join(root, 'b'), folder, { recursive: true })
  await client.close()
  for (const server of servers) await server.close()
  const closed = await replay(join(root, 'b'), same)
  t.hasStrict(closed, { isEqual: true, frames: 0, comparedCalls: 0 })
  t.match(logReportText(closed), /No call was compared.*backup of a running member/s)
})

t.test('one version is compared with the logged digests', async (t) => {
  const changed = await replay(folder, versionOf(root, { 'return state.count': 'return amount' }))
  t.same(differing(changed), ['command add 2'])
  t.hasStrict(changed, {
    isEqual: false,
    apps: [{ state: 'checked' }],
    differences: [{ cause: { name: 'add', args: '2' }, former: undefined, new: '2' }],
  })
  const renamed = await replay(folder, versionOf(root, { 'add(': 'plus(' }))
  t.same(differing(renamed), ['command add 3', 'event  3'])
  t.match(renamed.differences[0]?.new, /^ERR_HOTPAIR_UNKNOWN_COMMAND/)
  const declared = { 'add(': 'plus(', 'commands:': "renamed: { add: 'plus' }, commands:" }
  t.ok((await replay(folder, versionOf(root, declared))).isEqual)
  const added = versionOf(root, { 'ctx.publish': "ctx.publish('new', 1); ctx.publish" })
  t.same(differing(await replay(folder, added)), ['event new 3'])
})

t.test('two versions are also compared in queries and outputs', async (t) => {
  const changes = {
    "'count '": "'sum '",
    '=> state.count': '=> new Set([state.count])',
    '=> text': "=> text + '!'",
  }
  const report = await replay(folder, same, versionOf(root, changes))
  t.same(differing(report), ['command echo 1', 'output default 3', 'query count 2'])
  const text = logReportText(report)
  t.match(text, /former output "default": "count 1"\n {2}new +output "default": "sum 1"/)
  t.match(text, /former reply: 6\n {2}new +reply: Set\(1\) \{ 6 \}/)
  t.match(text, /new +reply: …x+\\u009b!"/, 'a long reply is shown where it differs, and escaped')
})

t.test('a state that the new version cannot use is a finding', async (t) => {
  const withHooks = (hooks: string) => versionOf(root, { 'commands:': `${hooks}, commands:` })
  const unfit = [
    withHooks("version: '2'"),
    withHooks("version: '2', migrate() { throw new Error('no') }"),
    versionOf(root, { 'count: 0': 'count: 0, names: []' }),
    versionOf(root, { 'const service': 'const app', 'commands:': 'process() {}, commands:' }),
  ]
  const code = 'ERR_HOTPAIR_MIGRATE'
  for (const app of unfit) {
    const apps = [{ state: 'rejected', error: { code } }]
    t.hasStrict(await replay(folder, app), { isEqual: false, apps, frames: 0 })
  }
  await t.rejects(replay(folder, withHooks("version: '2'"), same), { code }, 'but not the former')
  const migrated = await replay(folder, withHooks("version: '2', migrate: (state) => state"))
  t.hasStrict(migrated, { isEqual: true, apps: [{ state: 'migrated' }], comparedCalls: 4 })
})

t.test('a backup of release 0.2.0 needs both versions', async (t) => {
  const changed = join(root, 'shop.mjs')
  writeFileSync(changed, readFileSync(shop, 'utf8').replace('total: state.total', 'total: 0'))
  const alone = await replay(shopBackup, changed)
  t.hasStrict(alone, { isEqual: true, log: { kind: 'backup' }, commands: 12, comparedCalls: 0 })
  t.match(alone.notes[0], /no digests/)
  t.match(differing(await replay(shopBackup, shop, changed)), [/^command order/])
  t.hasStrict(await replay(shopBackup, shop, shop), { isEqual: true, comparedCalls: 12 })
})

t.test('the outputs of an app are compared', async (t) => {
  const ledger = new URL('../compat/ledger.js', import.meta.url)
  const louder = join(root, 'louder.mjs')
  const source = `import { app as base } from '${ledger}'
export const app = { ...base, process: (state, frame, ctx) => {
  ctx.send(Buffer.from('first'))
  base.process(state, frame, ctx)
} }`
  writeFileSync(louder, source)
  const [stored, former] = [`${kept}storage-1`, fileURLToPath(ledger)]
  t.ok((await replay(stored, former)).isEqual)
  t.match(differing(await replay(stored, former, louder)), [/^output default/])
})

t.test('the memory for a shared state takes all pages of a stored region', async (t) => {
  for (const bytes of [4, 65_536, 65_537]) {
    const region = openRegion({ bytes, key: new Uint8Array(16) })
    t.equal(allocateMemory(bytes).buffer.byteLength, region.buffer.byteLength)
    region.close()
  }
})

t.test('a torn tail and a compaction meanwhile do no harm', async (t) => {
  const live = join(root, 'live')
  cpSync(folder, live, { recursive: true })
  const log = readdirSync(live).findLast((name) => name.endsWith('.log')) ?? ''
  appendFileSync(join(live, log), 'half a block')
  const report = await read(live, (log) => {
    rmSync(live, { recursive: true })
    return compare(log, [same])
  })
  t.hasStrict(report, { isEqual: true, comparedCalls: 4 })
})

t.test('unusable files are refused before any code runs', async (t) => {
  const good = readFileSync(shopBackup)
  const flipped = (at: number) => good.map((byte, index) => (index === at ? ~byte : byte))
  const files = [
    ['', 'JOURNAL'],
    [gzipSync(good), 'JOURNAL'],
    [good.subarray(0, 20), 'STORAGE_DAMAGED'],
    [good.subarray(0, -1), 'STORAGE_DAMAGED'],
    [flipped(30), 'STORAGE_DAMAGED'],
    [flipped(good.length - 100), 'STORAGE_DAMAGED'],
    [flipped(8), 'STORAGE_FORMAT'],
    [readFileSync(`${kept}storage-1/0000000002.log`), 'NOT_A_BACKUP'],
  ] as const
  const open = (path: string) => read(path, async () => {})
  for (const [bytes, code] of files) {
    writeFileSync(join(root, 'file'), bytes)
    await t.rejects(open(join(root, 'file')), { code: `ERR_HOTPAIR_${code}` })
  }
  await t.rejects(open(root), { code: 'ERR_HOTPAIR_JOURNAL' })
  await t.rejects(findStoredLog([shopBackup, folder]), { code: 'ERR_HOTPAIR_CONFIG' })
  const partial = join(root, 'partial')
  cpSync(folder, partial, { recursive: true, filter: (path) => !path.endsWith('.snapshot') })
  await t.rejects(open(partial), { code: 'ERR_HOTPAIR_STORAGE_DAMAGED' })
})
