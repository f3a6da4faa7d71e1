// suite: integration, alone
/** The settings and flags of an archive, and the commands on one that format version 1 has written. */

import { cpSync, readdirSync, rmSync, statfsSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { openStore } from '#lib/archive/stores/open.js'
import { parseArchiveRequest } from '#lib/cli/backup/archive.js'
import { resolveValues } from '#lib/config/settings-values.js'
import { parseStorage } from '#lib/config/storage.js'
import { temporaryFolder } from '../support/folder.js'
import { backUp, folderUrl, iso, listArchive } from './support.js'

/** Bookings 1 and 2, a failover, `cancelAll`, and booking 3. */
const kept = new URL('../../../test/kept/archive-1', import.meta.url).href
const parse = (archive) => parseStorage({ folder: '/var/lib/line-4', archive }).archive
const callsOf = async (...args) =>
  JSON.parse((await listArchive(kept, '--json', ...args)).out).calls

t.test('the option has defaults, and no refusal quotes a credential', async (t) => {
  t.same(parse({ url: 's3://bucket/line-4/' }), { url: 's3://bucket/line-4', keepDays: 30 })
  const fromVariable = resolveValues(
    { url: 'file:///var/lib/line-4 old', keepDays: { env: 'DAYS' } },
    { env: { DAYS: '7' } },
  )
  t.same(parse(fromVariable), { url: 'file:///var/lib/line-4%20old', keepDays: 7 })
  const urls = [
    ...[
      's3://key:SECRET@bucket',
      's3://key:SEC/RET@bucket',
      's3://bucket?token=SECRET',
      's3://host:9000/b',
    ],
    ...[
      '',
      7,
      undefined,
      's3://',
      's3://bucket//a',
      's3://bucket/%',
      's3://bucket/a\nb',
      'https://host/b',
    ],
    ...[
      '/mnt/backups',
      'file://mnt/backups',
      'file:backups',
      'file:///',
      'file:///a%00',
      'file:///var/lib/line-4/a',
    ],
  ]
  const others = [{ keepDays: 0 }, { keepDays: '30' }, { secretKey: 'SECRET' }].map((each) => ({
    url: 's3://bucket',
    ...each,
  }))
  for (const option of [urls[0], null, ...urls.map((url) => ({ url })), ...others]) {
    t.throws(
      () => parse(option),
      { name: 'ConfigError', message: /^storage\.archive(?!.*(SECRET|SEC\/RET)\b)/ },
      JSON.stringify(option),
    )
  }
})

t.test('a moment must be a real time with a zone', async (t) => {
  const timeOf = (at) => parseArchiveRequest('URL', { url: kept, at }).at
  for (const at of ['2027-01-05T09:41Z', '2027-01-05 10:41:00.000+01:00'])
    t.equal(timeOf(at), Date.UTC(2027, 0, 5, 9, 41))
  for (const at of [
    '',
    'yesterday',
    '2027-01-05',
    '2027-01-05T09:41:00',
    '2027-02-30T09:41Z',
    '2027-13-01T09:41Z',
  ])
    t.throws(() => timeOf(at), { name: 'ConfigError' }, at)
})

t.test('the calls around a moment are listed, and each moment is restored', async (t) => {
  const calls = await callsOf('--minutes', '1')
  t.same(
    calls.map(({ name, args }) => `${name} ${args}`),
    ['book 1', 'book 2', 'cancelAll "all"', 'book 3'],
  )
  t.same(await callsOf('--at', iso(calls[1].at), '--limit', '1'), calls.slice(1, 3))
  for (const [index, keys] of [[1], [1, 2], [], [3]].entries()) {
    const { at, frame } = calls[index]
    const found = await backUp(t, [kept, '--at', iso(at)])
    t.same([found.keys, found.dataAt, found.frames >= frame], [keys, at, true])
  }
  t.match((await listArchive(kept)).out, /timeline \w+, since .*\n {2}restorable .*\n$/)
})

t.test('a missing or damaged object is named, and no file is left', async (t) => {
  const [, second] = await callsOf('--minutes', '1')
  const names = readdirSync(fileURLToPath(kept), { recursive: true }).sort()
  const lastOf = (pattern) => names.findLast((name) => pattern.test(name))
  for (const name of [lastOf(/manifest/), lastOf(/\/0{10}-.*log$/)]) {
    for (const harm of [rmSync, (path) => truncateSync(path, 20)]) {
      const url = folderUrl(t)
      cpSync(new URL(kept), new URL(url), { recursive: true })
      harm(join(fileURLToPath(url), name))
      const { code, err, path } = await backUp(t, [url])
      t.same([code, err.includes(dirname(name)), readdirSync(dirname(path))], [1, true, []], err)
      const [, at] = /--at (\S+Z).*_STORAGE_DAMAGED/.exec(err)
      t.same((await backUp(t, [url, '--at', at])).keys, [1, 2])
      t.ok(Date.parse(at) >= second.at)
    }
  }
})

t.test("an archive on the member's file system leaves room for its storage", async (t) => {
  const folder = temporaryFolder(t)
  const store = openStore(folderUrl(t), folder)
  await store.put('first', Buffer.alloc(1))
  // A sparse file takes no space.
  const { bavail, bsize } = statfsSync(folder)
  writeFileSync(join(folder, 'large'), '')
  truncateSync(join(folder, 'large'), bavail * bsize)
  await t.rejects(store.put('second', Buffer.alloc(1)), { code: 'ERR_HOTPAIR_ARCHIVE' })
})
