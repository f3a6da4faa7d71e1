// suite: integration
/** What `restore` makes of right and wrong files, and what it leaves in the folder. */

import { mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { serialize } from 'node:v8'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { systemDisk } from '#lib/files/disk.js'
import { bodyOf } from '#lib/files/log-file.js'
import type { StorageDisk, StoragePlace } from '#lib/ports/storage.js'
import { backUp, restore } from '#lib/storage/backup.js'
import { openBackup } from '#lib/storage/backup-file.js'
import { noFlags } from '#lib/storage/flags.js'
import { restoredName } from '#lib/storage/folder.js'
import { historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { blockHeader, journalStart } from '#lib/wire/journal.js'
import { encodeRecordFile } from '#lib/wire/record-file.js'
import { type StorageEntry, storageStart } from '#lib/wire/storage-entries.js'

const MiB = 1_048_576
const head = {
  pair: 'line-4',
  member: 'a',
  incarnation: incarnationOf(1n),
  begunAt: 1_000,
  settings: {},
} as const
const position = { epoch: 1, frameEpoch: 1, frames: 7 }
const end = { type: 'end', reason: '' } as const
const mark = { type: 'mark', ...position, ...noFlags, at: 0, syncedBytes: 0 } as const

function image(value: unknown = [{ stamp: 2_000 }, {}], pair: string = head.pair): StorageEntry[] {
  const bytes = serialize(value)
  const history = historyId('1'.repeat(32))
  return [
    { type: 'head', ...head, pair },
    { type: 'begin', state: 'image', history, frameNo: 7, snapshotBytes: bytes.length },
    { type: 'part', bytes },
  ]
}

function input(bytes: number): StorageEntry {
  const frame = { kind: 'input', isMixed: false, source: '', seq: 0 } as const
  return { type: 'input', position: 7, stamp: 3_000, ...frame, data: Buffer.alloc(bytes, 'abc') }
}

function fileOf(...entries: readonly StorageEntry[]): Buffer {
  const append = (file: Buffer, entry: StorageEntry) => {
    const body = bodyOf(entry.type === 'mark' ? { ...entry, at: file.length } : entry)
    return Buffer.concat([file, blockHeader(body, crc32c(body)), body])
  }
  return entries.reduce(append, Buffer.from(storageStart))
}

const good = fileOf(...image(), input(10), mark, end)

function setUp(t: Test, changes: Partial<StorageDisk> = {}) {
  const root = t.testdir({ data: {} })
  const folder = join(root, 'data')
  const place: StoragePlace = { disk: { ...systemDisk, ...changes }, folder, head, crc32c }
  const restorePath = async (path: string) =>
    restore(place, await openBackup(place, path), () => {})
  const run = (bytes: Uint8Array | string, name = 'file') => {
    writeFileSync(join(root, name), bytes)
    return restorePath(join(root, name))
  }
  return { root, folder, place, run, restorePath }
}

function changed(at: number, change: (byte: number) => number): Buffer {
  const file = Buffer.from(good)
  file.writeUInt8(change(file.readUInt8(at)), at)
  return file
}

t.test('a file that is no backup is named', async (t) => {
  const { root, folder, run, restorePath } = setUp(t)
  const hex = (text: string) => Buffer.from(text, 'hex')
  const link = { type: 'link', ...position, previousBytes: 0 } as const
  const files: readonly [Uint8Array | string, RegExp][] = [
    ['', /empty/],
    ['{ "pair": "Läden" }\n', /text/],
    [Buffer.alloc(5_000), /unknown format/],
    [gzipSync(good), /gzip; unpack/],
    [hex('28b52ffd2400'), /zstd; unpack/],
    [hex('fd377a585a000004'), /xz; unpack/],
    ['BZh91AY&SY', /bzip2; unpack/],
    [hex('504b03041400'), /zip archive; unpack/],
    [Buffer.concat([Buffer.alloc(257), Buffer.from('ustar'), good]), /tar archive; unpack/],
    [Buffer.concat([journalStart, good.subarray(storageStart.length)]), /journal/],
    [encodeRecordFile('member', head.pair, good), /record of a member/],
    [encodeRecordFile('witness', head.pair, good), /record of a witness/],
    [fileOf({ type: 'head', ...head }, link, input(10), mark), /log of a storage folder/],
    [fileOf(...image(), end), /snapshot of a storage folder/],
  ]
  const code = 'ERR_HOTPAIR_NOT_A_BACKUP'
  for (const [bytes, message] of files) await t.rejects(run(bytes), { code, message })
  await t.rejects(restorePath(root), { code, message: /a folder/ })
  await t.rejects(restorePath(join(root, 'none')), { code, message: /ENOENT/ })
  t.same(readdirSync(folder), [])
})

t.test('truncation, damage and extra bytes are told apart at every offset', async (t) => {
  const { folder, run } = setUp(t)
  const failure = (bytes: Uint8Array) =>
    run(bytes).then(
      () => 'restored',
      ({ code, message }) => `${code} ${/is truncated|is damaged|extra bytes|$/.exec(message)}`,
    )
  const [cut, flipped] = [new Set(), new Set()]
  for (let at = 0; at < good.length; at += 1) {
    if (at > 0) cut.add(await failure(good.subarray(0, at)))
    const isVersion = at >= 8 && at < storageStart.length
    if (!isVersion) flipped.add(await failure(changed(at, (byte) => byte ^ 2)))
  }
  t.same([...cut], ['ERR_HOTPAIR_STORAGE_DAMAGED is truncated'])
  t.same([...flipped], ['ERR_HOTPAIR_STORAGE_DAMAGED is damaged'])
  for (const extra of [Buffer.from('\n'), Buffer.alloc(512), good, good.subarray(12)]) {
    t.equal(await failure(Buffer.concat([good, extra])), 'ERR_HOTPAIR_STORAGE_DAMAGED extra bytes')
  }
  const [before, after] = [fileOf(...image()), fileOf(...image(), input(10))]
  const withoutInput = Buffer.concat([before, good.subarray(after.length)])
  t.equal(await failure(withoutInput), 'ERR_HOTPAIR_STORAGE_DAMAGED is damaged')
  await t.rejects(run(changed(8, () => 2)), { code: 'ERR_HOTPAIR_STORAGE_FORMAT' })
  await t.rejects(run(fileOf(...image({}, 'other'), mark, end)), {
    code: 'ERR_HOTPAIR_STORAGE_FOREIGN',
    message: /another pair/,
  })
  t.same(readdirSync(folder), [])
})

t.test('a snapshot with a mark is restored, and recognized by its name or claims', async (t) => {
  const [plain, solo] = [mark, { ...mark, isSolo: true }].map((each) =>
    fileOf(...image(), each, end),
  )
  const cases = [
    [plain, 'nightly.snapshot', false],
    [plain, '0000000003.snapshot', true],
    [solo, 'copy', true],
  ] as const
  for (const [bytes = '', name, isSnapshot] of cases) {
    await t.test(name, async (t) =>
      t.hasStrict(await setUp(t).run(bytes, name), { frames: 7, isSnapshot }),
    )
  }
})

t.test('the time of the data is that of the last frame, or else of the snapshot', async (t) => {
  const shared = {}
  const meta = { one: shared, other: shared, stamp: 2_000 }
  const cases = [
    ['a frame', [...image(), input(10)], 3_000],
    ['a plain state', image([meta, { stamp: 5 }]), 2_000],
    ['a shared state', image(meta), 2_000],
    ['no time at all', image([{ stamp: 0 }, {}]), head.begunAt],
  ] as const
  for (const [name, entries, dataAt] of cases) {
    await t.test(name, async (t) =>
      t.hasStrict(await setUp(t).run(fileOf(...entries, mark, end)), { dataAt }),
    )
  }
})

t.test('the marker is on the disk before the snapshot has its name', async (t) => {
  const steps: string[] = []
  const { folder, run } = setUp(t, {
    sync: async (path) => void steps.push(`sync ${basename(path)}`),
    rename: (from, to) => {
      steps.push(`rename ${basename(to)}`)
      return systemDisk.rename(from, to)
    },
  })
  await run(good)
  t.same(steps, ['sync restored', 'sync data', 'rename 0000000001.snapshot', 'sync data'])
  t.equal(readFileSync(join(folder, restoredName)).length, 0)
})

for (const failing of [1, 2, 3]) {
  t.test(`a restore whose sync ${failing} fails leaves nothing`, async (t) => {
    let syncs = 0
    const sync = async () => {
      syncs += 1
      if (syncs === failing) throw new Error('EIO')
    }
    const { folder, run } = setUp(t, { sync })
    await t.rejects(run(good), /EIO/)
    t.same(readdirSync(folder), [])
  })
}

t.test('a long block is restored and backed up', async (t) => {
  const { root, place, run } = setUp(t)
  const file = fileOf(...image(), input(5 * MiB), mark, end)
  await run(file)
  const path = join(root, 'again')
  await backUp(place, { path, temporary: `${path}.tmp` }, () => {})
  t.ok(readFileSync(path).equals(file))
})

t.test('a damaged length is found in bounded memory, in a backup and in a folder', async (t) => {
  const { root, place, restorePath } = setUp(t)
  const damaged = { code: 'ERR_HOTPAIR_STORAGE_DAMAGED', message: /damaged at offset 12:/ }
  const folder = join(root, 'large')
  const path = join(folder, '0000000001.snapshot')
  mkdirSync(folder)
  const before = process.resourceUsage().maxRSS
  for (const length of [200 * MiB, 1_024 * MiB]) {
    const file = Buffer.from(good)
    file.writeUInt32LE(length, storageStart.length)
    writeFileSync(path, file)
    truncateSync(path, 250 * MiB)
    await t.rejects(restorePath(path), damaged)
    const target = { path: join(root, 'copy'), temporary: join(root, 'copy.tmp') }
    await t.rejects(
      backUp({ ...place, folder }, target, () => {}),
      damaged,
    )
  }
  t.ok(process.resourceUsage().maxRSS - before < 128 * 1_024, 'the peak, in KiB')
})
