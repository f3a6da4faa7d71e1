/** Every bit of every file in a storage folder is flipped in turn. */

import t from 'tap'
import { bodyOf } from '#lib/files/log-file.js'
import type { StorageDisk, StoragePlace } from '#lib/ports/storage.js'
import { readEndNote, writeEndNote } from '#lib/storage/end-note.js'
import { FileCheck, PieceBuffer } from '#lib/storage/file-check.js'
import { noFlags } from '#lib/storage/flags.js'
import { headOf, StorageFolder } from '#lib/storage/folder.js'
import { ReplayNote } from '#lib/storage/replay-note.js'
import { writeSnapshotFile } from '#lib/storage/snapshot-file.js'
import { incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'

const position = { epoch: 1, frameEpoch: 1, frames: 0 }
const part = (length: number) => bodyOf({ type: 'part', bytes: Buffer.alloc(length, 'abc') })

function inMemory(): { files: Map<string, Buffer>; place: StoragePlace } {
  const files = new Map<string, Buffer>()
  const bytesOf = (path: string) => files.get(path) ?? Buffer.alloc(0)
  const nothing = async () => {}
  // A log stays open when it gets its name.
  const finalName = (path: string) => path.replace('.log.tmp', '.log')
  const disk: StorageDisk = {
    list: async () => [...files.keys()].map((path) => path.slice('/data/'.length)),
    remove: async (path) => void files.delete(path),
    rename: async (from, to) => void files.set(to, bytesOf(from)).delete(from),
    stat: async (path) => ({ id: '1:2', size: bytesOf(path).length }),
    sync: nothing,
    createSynced: async (path) => ({
      async append(parts) {
        const name = files.has(finalName(path)) ? finalName(path) : path
        files.set(name, Buffer.concat([bytesOf(name), ...parts]))
      },
      truncate: nothing,
      close: nothing,
    }),
    createNote: async (path) => ({
      write: (bytes) => void files.set(path, Buffer.from(bytes)),
      close: nothing,
    }),
    open: async (path) => ({
      id: '1:2',
      size: bytesOf(path).length,
      read: async (at, length) => new Uint8Array(bytesOf(path).subarray(at, at + length)),
      close: nothing,
    }),
  }
  const head = { pair: 'p', incarnation: incarnationOf(1n), begunAt: 1, settings: {} }
  return { files, place: { disk, folder: '/data', crc32c, head: { ...head, member: 'a' } } }
}

/** A snapshot, two logs of two writes each, and the end note. */
async function filledFolder() {
  const { files, place } = inMemory()
  const folder = new StorageFolder(place)
  const markAt = (syncedBytes: number) => (at: number) =>
    bodyOf({ type: 'mark', ...position, ...noFlags, at, syncedBytes })
  await folder.addSnapshot(folder.reserveNo(), (path) =>
    writeSnapshotFile(place, path, [headOf(place), part(5)]),
  )
  for (const index of [0, 1]) {
    const file = await folder.createLog(position, [part(3)], markAt(0))
    await file.append([part(4)], markAt(file.bytes))
    Object.assign(folder.segments[index] ?? {}, { bytes: file.bytes })
  }
  const [{ snapshot }, log, mark] = [folder, folder.chain.at(-1), await folder.lastMark()]
  if (snapshot && log && mark) await writeEndNote(place, { snapshot, log, mark }, async () => {})
  return { files, place }
}

/** The different results of `look` with one bit of `bytes` flipped. */
async function withEachFlip(bytes: Buffer | undefined, look: () => Promise<unknown>) {
  const results = new Set<unknown>()
  for (let bit = 0; bytes && bit < 8 * bytes.length; bit += 1) {
    const flip = () => bytes.writeUInt8(bytes.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3)
    flip()
    results.add(await look())
    flip()
  }
  return [...results]
}

async function recover(place: StoragePlace): Promise<unknown> {
  const folder = new StorageFolder(place)
  await folder.open()
  try {
    for await (const block of folder.read()) folder.onRecovered(block)
    await folder.checkEnd()
    return 'intact'
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code
  }
}

/** Resolves with the offset of the damage. */
async function scrub(place: StoragePlace, path: string): Promise<number | undefined> {
  const reader = await place.disk.open(path)
  const [check, buffer] = [new FileCheck(reader.size, crc32c), new PieceBuffer()]
  while (!check.isDone) if (!(await check.step(reader, buffer))) return check.offset
  return undefined
}

t.test('recovery and the scrubber find each flipped bit of a snapshot or log', async (t) => {
  const { files, place } = await filledFolder()
  t.equal(await recover(place), 'intact')
  for (const name of ['0000000001.snapshot', '0000000001.log', '0000000002.log']) {
    const path = `/data/${name}`
    const isFound = async () => (await scrub(place, path)) !== undefined
    t.equal(await isFound(), false)
    t.same(await withEachFlip(files.get(path), isFound), [true], name)
    const codes = await withEachFlip(files.get(path), () => recover(place))
    t.same(codes, ['ERR_HOTPAIR_STORAGE_DAMAGED'], name)
  }
})

t.test('recovery finds a last log that is cut at any offset', async (t) => {
  const { files, place } = await filledFolder()
  const path = '/data/0000000002.log'
  const codes = new Set()
  for (let bytes = files.get(path); bytes?.length; bytes = files.get(path)) {
    files.set(path, bytes.subarray(0, -1))
    codes.add(await recover(place))
  }
  t.same([...codes], ['ERR_HOTPAIR_STORAGE_DAMAGED'])
})

t.test('a new log with a flipped bit in its only mark still shows its epoch', async (t) => {
  const { files, place } = await filledFolder()
  const open = async () => {
    const folder = new StorageFolder(place)
    await folder.open()
    return folder
  }
  const mark = (at) => bodyOf({ type: 'mark', ...position, ...noFlags, at, syncedBytes: 0 })
  await (await open()).createLog(position, [part(3)], mark)
  const epochOfEnd = async () => (await (await open()).lastMark())?.epoch
  t.same(await withEachFlip(files.get('/data/0000000003.log'), epochOfEnd), [position.epoch])
})

t.test('a later format is refused, even one whose version is one bit off', async (t) => {
  const { files, place } = await filledFolder()
  const bytes = files.get('/data/0000000002.log')
  bytes?.writeUInt32LE(2, 8)
  await t.rejects(recover(place), { code: 'ERR_HOTPAIR_STORAGE_FORMAT' })
  bytes?.fill(0, 16, 20).writeUInt32LE(3, 8)
  await t.rejects(recover(place), { code: 'ERR_HOTPAIR_STORAGE_FORMAT' })
})

t.test('the scrubber verifies blocks of any length, across its pieces', async (t) => {
  const { files, place } = inMemory()
  const blocks = [65_500, 10, 70_000, 524_000, 700_000, 10].map(part).map((body) => body.slice())
  await writeSnapshotFile(place, 'file', blocks)
  t.equal(await scrub(place, 'file'), undefined)
  let offset = 12
  for (const { length } of blocks) {
    const last = files.get('file')?.subarray(offset + 7 + length, offset + 8 + length)
    t.same(await withEachFlip(last, () => scrub(place, 'file')), [offset])
    offset += 8 + length
  }
})

t.test('an end note with a flipped bit is ignored', async (t) => {
  const { files, place } = await filledFolder()
  t.ok(await readEndNote(place))
  const bytes = files.get('/data/log-end.note')
  t.same(await withEachFlip(bytes, () => readEndNote(place)), [undefined])
})

t.test('a recovery note with a flipped bit is ignored', async (t) => {
  const { files, place } = inMemory()
  const open = async (disk = place.disk) => {
    const note = new ReplayNote(new StorageFolder({ ...place, disk }))
    await note.open()
    return note
  }
  const read = async () => {
    const note = await open({ ...place.disk, createNote: () => Promise.reject(new Error('EROFS')) })
    const { suspect, suspectCall, completed, skipped } = note
    return JSON.stringify([suspect, suspectCall, completed, skipped, note.skippedQueries(6)])
  }
  const nothing = await read()
  const note = await open()
  note.completed = 4
  note.skipped.push(5)
  note.skipQuery(6, 1)
  note.beginFrame(7, 2)
  t.equal(await read(), '[7,2,4,[5],[1]]')
  const bytes = files.get('/data/recovery.note') ?? Buffer.alloc(0)
  t.same(await withEachFlip(bytes, read), [nothing])

  const numbers = [...new Float64Array(new Uint8Array(bytes).buffer)]
  const added = numbers.splice(7, 2)
  t.ok(
    added.every((number) => number < 0 && number > -64),
    'release 0.4.0 takes the new fields for neither frames nor queries',
  )
  files.set('/data/recovery.note', Buffer.from(Float64Array.from(numbers).buffer))
  t.equal(await read(), '[7,2,4,[5],[1]]', 'version 2 is still read')
})
