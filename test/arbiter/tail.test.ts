/** The log tail at a witness: who may append and claim, and what a restart finds in its files. */

import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { TailPlace } from '#lib/arbiter/witness/tail-files.js'
import { TailKeeper } from '#lib/arbiter/witness/tail-keeper.js'
import { systemDisk } from '#lib/files/disk.js'
import { fileStem } from '#lib/files/file-name.js'
import { systemClock } from '#lib/runtime/clock.js'
import { historyId, instant } from '#lib/util/branded.js'
import { claimId } from '#lib/util/claim-id.js'
import { crc32c } from '#lib/wire/crc32c.js'
import type { ArbiterRecord } from '#lib/wire/record.js'
import {
  decodeTailBlocks,
  decodeTailNote,
  maxPieceBytes,
  type TailCursor,
  type TailPiece,
  type TailReply,
  tailBlockBytes,
} from '#lib/wire/tail.js'
import { temporaryFolder } from '../support/folder.js'
import { recordOf } from './records.js'
import { clientOf, openWitness, secret } from './witness/world.js'

const epoch = 5
const withTail = (of: number) =>
  recordOf({ epoch: of, claim: claimId(BigInt(of), undefined, true) })
const record = withTail(epoch)
const next: ArbiterRecord = { ...withTail(6), primary: 'b' }
const at = (frames: number) => ({ epoch, frames })
const nowhere = { epoch: 0, frames: 0 }
const unreachable = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' }

/** A whole write of the frame after `frames`. */
function piece(frames: number, over: Partial<TailPiece> = {}): TailPiece {
  const bytes = new Uint8Array(20).fill(frames)
  const range = { from: at(frames), end: at(frames + 1) }
  return { ...range, index: 0, isLast: true, isOpen: true, hasGap: false, bytes, ...over }
}

/** By default, the name in a tail that began after 10 frames and has a block for each frame. */
const fileOf = (no: number, frames = 9 + no) => `${fileStem('line')}.${no}.${frames}.tail`
const noteName = `${fileStem('line')}.tail-end`
const identityName = `${fileStem('line')}.identity`
const blockBytes = tailBlockBytes(piece(0))
const blocksOf = ({ blocks }: TailReply) => [...decodeTailBlocks(blocks, crc32c)]
const extentOf = ({ base, end, isOpen }: TailReply) => ({ base, end, isOpen })
const open = (base: number, end: number) => ({ base: at(base), end: at(end), isOpen: true })
const closed = { base: nowhere, end: nowhere, isOpen: false }

type Given = Partial<TailPlace> & { readonly quotaBytes?: number; readonly pair?: string }

/** A keeper with two blocks in a file, used by the primary of `record`. */
class Tail {
  readonly folder: string
  readonly damage: string[] = []
  now = 0
  keeper: TailKeeper
  readonly #given: Given

  constructor(t: Test, given: Given = {}) {
    this.folder = given.folder ?? temporaryFolder(t)
    this.#given = given
    this.keeper = this.#start()
    t.teardown(() => this.keeper.close())
  }

  #start(): TailKeeper {
    return new TailKeeper({
      ...{ disk: systemDisk, folder: this.folder, crc32c, fileBytes: 2 * blockBytes },
      ...{
        pair: 'line',
        quotaBytes: 2 ** 30,
        clock: {
          now: () => instant(this.now),
          setTimer: (ms, fire) => systemClock.setTimer(ms, fire),
        },
      },
      onDamage: (message) => this.damage.push(message),
      ...this.#given,
    })
  }

  /** Resolves with what the new process finds. */
  async reopen(): Promise<ReturnType<typeof extentOf>> {
    await this.keeper.close()
    this.keeper = this.#start()
    return extentOf(await this.state())
  }

  state(): Promise<TailReply> {
    return this.keeper.serve(record, 'b', { type: 'state', epoch: 0 })
  }

  send(given: TailPiece, type: 'append' | 'restart' = 'append'): Promise<TailReply> {
    return this.keeper.serve(record, 'a', { type, epoch, piece: given })
  }

  /** Begins a tail at `base`, with one write for each frame up to `end`. */
  async fill(base: number, end: number): Promise<this> {
    await this.send(piece(base), 'restart')
    for (let frames = base + 1; frames < end; frames += 1) await this.send(piece(frames))
    return this
  }

  /** For each reply, the frames after which its blocks begin. */
  async read(frames: number): Promise<number[][]> {
    const replies: number[][] = []
    let cursor: TailCursor | undefined
    do {
      const reply = await this.keeper.serve(record, 'b', { type: 'read', frames, cursor })
      replies.push(blocksOf(reply).map(({ from }) => from.frames))
      cursor = reply.cursor
    } while (cursor !== undefined && replies.length < 10)
    return replies
  }

  files(): string[] {
    return readdirSync(this.folder)
      .filter((name) => name.endsWith('.tail'))
      .sort()
  }

  flipBit(name: string, offset: number): void {
    const bytes = readFileSync(join(this.folder, name))
    bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset)
    writeFileSync(join(this.folder, name), bytes)
  }
}

t.test("only the record's primary writes, in its epoch, if the record has a tail", async (t) => {
  const tail = await new Tail(t).fill(10, 11)
  const strangers = [
    [record, 'b', epoch],
    [record, 'a', epoch - 2],
    [record, 'a', epoch + 2],
    [next, 'a', epoch],
    [recordOf({ epoch }), 'a', epoch],
    [undefined, 'a', epoch],
  ] as const
  for (const [kept, member, of] of strangers) {
    for (const type of ['append', 'restart'] as const) {
      const reply = await tail.keeper.serve(kept, member, { type, epoch: of, piece: piece(11) })
      t.match(reply, { epoch: kept?.epoch ?? 0, isWritable: false, isStored: false, end: at(11) })
    }
  }
  t.strictSame(await tail.send(piece(11)), {
    ...{ epoch, ...open(10, 12), isWritable: true, isStored: true, hasGap: false, silenceMs: 0 },
    ...{ bytes: 2 * blockBytes, quotaBytes: 2 ** 30, blocks: new Uint8Array(0), cursor: undefined },
  })
})

t.test('a write must continue the end of an existing tail', async (t) => {
  const tail = new Tail(t)
  t.match(await tail.send(piece(0, { from: nowhere })), { isStored: false, ...closed })
  await tail.fill(10, 12)
  for (const wrong of [piece(11), piece(13), piece(12, { from: { epoch: 3, frames: 12 } })])
    t.match(await tail.send(wrong), { isWritable: true, isStored: false, end: at(12) })
})

t.test('a claim needs a log that reaches the end of an open tail', async (t) => {
  const tail = new Tail(t)
  const allows = (log, current = record, claim = next) => tail.keeper.allows(current, claim, log)
  t.equal(await allows(at(12)), false, 'no tail')
  await tail.send(piece(10, { isOpen: false }), 'restart')
  t.equal(await allows(at(12)), false, 'not open yet')
  await tail.send(piece(11))
  for (const log of [at(11), { epoch: 4, frames: 99 }]) t.equal(await allows(log), false)
  for (const log of [at(12), at(13), { epoch: 6, frames: 1 }]) t.equal(await allows(log), true)
  t.equal(await allows(at(12), recordOf({ epoch })), false, 'a record without a tail')
  t.equal(await allows(at(12), record, { ...next, history: historyId('f'.repeat(32)) }), false)
  t.equal(await allows(undefined), true, 'a member that is in sync')
  t.strictSame(extentOf(await tail.state()), open(10, 12))
})

t.test('the tail is discarded if frames may be committed without it', async (t) => {
  const plain = recordOf({ epoch })
  const changes = [
    ({ keeper }: Tail) => keeper.onStored(record, plain),
    ({ keeper }: Tail) => keeper.allows(plain, next, undefined),
    ({ keeper }: Tail) =>
      keeper.allows(record, { ...next, history: historyId('f'.repeat(32)) }, undefined),
  ]
  for (const change of changes) {
    const tail = await new Tail(t).fill(10, 13)
    await change(tail)
    t.strictSame([extentOf(await tail.state()), tail.files(), tail.damage], [closed, [], []])
  }
})

t.test('the silence counts from the last request of the primary, or a new epoch', async (t) => {
  const tail = new Tail(t)
  const silenceAt = async (now: number) => {
    tail.now = now
    return (await tail.state()).silenceMs
  }
  t.equal(await silenceAt(100), 100)
  await tail.keeper.serve(record, 'a', { type: 'state', epoch })
  t.equal(await silenceAt(130), 30)
  await tail.keeper.onStored(record, record)
  t.equal(await silenceAt(140), 40)
  await tail.keeper.onStored(record, next)
  t.equal(await silenceAt(145), 5)
})

t.test('a restart of the witness finds the same tail, and continues in a new file', async (t) => {
  const tail = await new Tail(t).fill(10, 13)
  const before = await tail.state()
  await tail.reopen()
  t.strictSame(await tail.state(), before)
  t.match(await tail.send(piece(13)), { isStored: true, ...open(10, 14) })
  t.strictSame(tail.files(), [fileOf(1), fileOf(3), fileOf(4)])
  t.strictSame([await tail.read(0), tail.damage], [[[10, 11], [12], [13]], []])
})

t.test('a torn last block is dropped, and can be written again', async (t) => {
  // The torn block is the first or the second of its file.
  for (const end of [13, 14]) {
    for (const missing of [1, blockBytes - 5, blockBytes]) {
      const tail = await new Tail(t).fill(10, end - 1)
      const note = readFileSync(join(tail.folder, noteName))
      await tail.send(piece(end - 1))
      // The process has died before it noted the block.
      writeFileSync(join(tail.folder, noteName), note)
      const path = join(tail.folder, fileOf(3))
      truncateSync(path, statSync(path).size - missing)
      t.strictSame(await tail.reopen(), open(10, end - 1))
      await tail.send(piece(end - 1))
      t.strictSame(await tail.reopen(), open(10, end))
      t.strictSame((await tail.read(0)).flat(), [10, 11, 12, 13].slice(0, end - 10))
      t.strictSame(tail.damage, [])
    }
  }
})

const damages: readonly (readonly [string, 'start' | 'read', number, (tail: Tail) => void])[] = [
  ['a damaged block in the last file', 'start', 5, (it) => it.flipBit(fileOf(5), 70)],
  ['a missing first file', 'start', 3, (it) => rmSync(join(it.folder, fileOf(1)))],
  ['a damaged earlier file', 'read', 1, (it) => it.flipBit(fileOf(1), blockBytes + 70)],
  ['a missing middle file', 'read', 1, (it) => rmSync(join(it.folder, fileOf(3)))],
]
for (const [name, foundBy, named, spoil] of damages) {
  t.test(`${name} closes the tail at the next ${foundBy}, and is reported`, async (t) => {
    const tail = await new Tail(t).fill(10, 16)
    spoil(tail)
    await tail.reopen()
    if (foundBy === 'read') await tail.read(0)
    t.strictSame([extentOf(await tail.state()), tail.files()], [closed, []])
    t.equal(await tail.keeper.allows(record, next, at(16)), false)
    await tail.fill(10, 12)
    t.strictSame(await tail.reopen(), open(10, 12), 'the primary restores it')
    t.match(tail.damage, { length: 1, 0: fileOf(named) })
  })
}

t.test('a file that disappears under a running witness is reported by a read', async (t) => {
  const tail = await new Tail(t).fill(10, 14)
  rmSync(join(tail.folder, fileOf(3)))
  t.strictSame(await tail.read(0), [[10, 11], []])
  t.strictSame(extentOf(await tail.state()), closed)
  t.match(tail.damage, { length: 1, 0: fileOf(3) })
})

const lostEnds: Readonly<Record<string, (tail: Tail) => void>> = {
  'a damaged last block': (it) => it.flipBit(fileOf(5), blockBytes + 70),
  'a last file without its last block': (it) =>
    truncateSync(join(it.folder, fileOf(5)), blockBytes),
  'an empty last file': (it) => truncateSync(join(it.folder, fileOf(5)), 0),
  'a missing last file': (it) => rmSync(join(it.folder, fileOf(5))),
  'the loss of all files': (it) => it.files().map((name) => rmSync(join(it.folder, name))),
}
for (const [name, spoil] of Object.entries(lostEnds)) {
  t.test(`${name} closes the tail at the next start`, async (t) => {
    const tail = await new Tail(t).fill(10, 16)
    spoil(tail)
    t.strictSame([await tail.reopen(), readdirSync(tail.folder)], [closed, [identityName]])
    t.equal(await tail.keeper.allows(record, next, at(15)), false)
    t.match(tail.damage, { length: 1, 0: 'block 6' })
    await tail.fill(10, 12)
    t.strictSame([await tail.reopen(), tail.damage.length], [open(10, 12), 1])
  })
}

t.test('a note that a power cut has torn or lost is written again', async (t) => {
  for (const content of [undefined, '', 'fourteen bytes']) {
    const tail = await new Tail(t).fill(10, 16)
    if (content === undefined) rmSync(join(tail.folder, noteName))
    else writeFileSync(join(tail.folder, noteName), content)
    t.strictSame([await tail.reopen(), tail.damage], [open(10, 16), []])
    rmSync(join(tail.folder, fileOf(5)))
    t.strictSame(await tail.reopen(), closed)
  }
})

t.test('a torn block is not taken for damage because it holds an earlier block', async (t) => {
  const tail = await new Tail(t).fill(10, 11)
  const [path, note] = [join(tail.folder, fileOf(1)), join(tail.folder, noteName)]
  const [block, noted] = [readFileSync(path), readFileSync(note)]
  await tail.send(piece(11, { bytes: Buffer.concat([block, block]) }))
  writeFileSync(note, noted)
  truncateSync(path, statSync(path).size - 1)
  t.strictSame([await tail.reopen(), tail.damage], [open(10, 11), []])
})

for (const [name, spoil] of [...Object.entries(lostEnds), ...damages.map((it) => [it[0], it[3]])]) {
  t.test(`a running witness finds ${name} while the primary uses the tail`, async (t) => {
    const tail = await new Tail(t).fill(10, 16)
    const probe = async (seconds: number) => {
      for (let left = seconds; left > 0; left -= 1) {
        tail.now += 1_000
        await tail.keeper.serve(record, 'a', { type: 'state', epoch })
      }
      return extentOf(await tail.state())
    }
    t.strictSame(await probe(4), open(10, 16))
    spoil(tail)
    t.strictSame([await probe(5), tail.damage.length], [closed, 1])
  })
}

t.test('a running witness finds any missing file within a second', async (t) => {
  const tail = await new Tail(t).fill(10, 30)
  rmSync(join(tail.folder, fileOf(17)))
  tail.now += 1_000
  t.strictSame(extentOf(await tail.keeper.serve(record, 'a', { type: 'state', epoch })), closed)
})

t.test('a deleted note is written again, and one that fails is reported once', async (t) => {
  const tail = await new Tail(t).fill(10, 12)
  const path = join(tail.folder, noteName)
  const later = (frames) => {
    tail.now += 1_000
    return tail.send(piece(frames))
  }
  rmSync(path)
  await later(12)
  t.equal(decodeTailNote(readFileSync(path), crc32c), 3)
  rmSync(path)
  mkdirSync(path)
  for (const frames of [13, 14]) t.equal((await later(frames)).isStored, true)
  t.match(tail.damage, { length: 1, 0: noteName })
  t.strictSame(await tail.reopen(), open(10, 15))
})

t.test('a probe tests the disk only if no tail is in use, and leaves nothing', async (t) => {
  let freeBytes = 2 ** 30
  const tail = new Tail(t, { freeBytes: async () => freeBytes })
  const probe = (kept) => tail.keeper.serve(kept, 'b', { type: 'probe', epoch: 0 })
  t.strictSame([extentOf(await probe(recordOf({ epoch }))), readdirSync(tail.folder)], [closed, []])
  await tail.fill(10, 12)
  t.strictSame(extentOf(await probe(record)), open(10, 12))
  freeBytes = 0
  await t.rejects(probe(recordOf({ epoch })), unreachable)
})

t.test('a probe tests the disk beside a record whose tail nobody has begun', async (t) => {
  let freeBytes = 0
  const tail = new Tail(t, { freeBytes: async () => freeBytes })
  const probe = () => tail.keeper.serve(record, 'b', { type: 'probe', epoch: 0 })
  await t.rejects(probe(), unreachable)

  freeBytes = 2 ** 30
  const nowhere = { epoch: 0, frames: 0 }
  const ofProbe = { from: nowhere, end: nowhere, isOpen: false, bytes: Buffer.of() }
  t.match(await tail.send(piece(0, ofProbe), 'restart'), { isStored: true })
  freeBytes = 0
  await t.rejects(probe(), unreachable, 'also if a crash has left the block of a probe')
})

t.test('a gap before the base is reported until the tail begins anew', async (t) => {
  const tail = new Tail(t)
  await tail.send(piece(10, { hasGap: true }), 'restart')
  await tail.send(piece(11))
  await tail.reopen()
  t.equal((await tail.state()).hasGap, true)
  t.equal((await tail.send(piece(12), 'restart')).hasGap, false)
})

t.test('a write in several pieces counts only with its last one', async (t) => {
  const tail = new Tail(t)
  const part = (index: number) => piece(10, { index, isLast: index === 2 })
  t.match(await tail.send(part(1), 'restart'), { isStored: false })
  t.match(await tail.send(part(0), 'restart'), { isStored: true, end: at(10), isOpen: false })
  t.match(await tail.send(part(2)), { isStored: false }, 'a piece is missing')
  t.match(await tail.send(part(1)), { isStored: true, end: at(10), isOpen: false })
  t.match(await tail.send(part(1)), { isStored: false }, 'a piece is repeated')
  t.match(await tail.send(part(2)), { isStored: true, ...open(10, 11) })
  t.strictSame(tail.files(), [fileOf(1)])
  t.match(await tail.send(piece(11, { index: 3 })), { isStored: false }, 'the write has ended')
  await tail.send(piece(11, { isLast: false }))
  t.strictSame(await tail.reopen(), open(10, 11))
  t.match(await tail.send(piece(11)), { isStored: true, end: at(12) }, 'a write begins again')
})

t.test('at the quota, only a write without frames or a new base is stored', async (t) => {
  const tail = await new Tail(t, { quotaBytes: 3 * blockBytes }).fill(10, 13)
  const refused = { isWritable: true, isStored: false, bytes: 3 * blockBytes, ...open(10, 13) }
  t.match(await tail.send(piece(13)), refused)
  await tail.reopen()
  t.match(await tail.send(piece(13)), refused)
  const end = { epoch: 7, frames: 13 }
  t.match(await tail.send(piece(13, { end })), { isStored: true, end })
  t.match(await tail.send(piece(13), 'restart'), { bytes: blockBytes, ...open(13, 14) })
  t.match(await tail.send(piece(14)), { isStored: true })
})

t.test("a new base removes the files before it, but not another pair's", async (t) => {
  const tail = await new Tail(t).fill(10, 15)
  const neighbour = await new Tail(t, { folder: tail.folder, pair: 'other' }).fill(1, 2)
  const others = [`${fileStem('other')}.1.1.tail`]
  await tail.fill(20, 22)
  await tail.keeper.close()
  t.strictSame(tail.files(), [...others, fileOf(5), fileOf(7, 21)].sort())
  t.strictSame(await tail.reopen(), open(20, 22))
  t.strictSame(await tail.read(0), [[20], [21]], 'without the block before the base')
  const stale = { type: 'read', frames: 0, cursor: { file: 1, offset: 0 } } as const
  const reply = await tail.keeper.serve(record, 'b', stale)
  t.strictSame([blocksOf(reply), reply.cursor, tail.damage], [[], undefined, []])
  t.strictSame(await neighbour.reopen(), open(1, 2))
})

t.test('a read begins in the last file that starts before the hint', async (t) => {
  const tail = new Tail(t)
  t.strictSame(await tail.read(0), [[]])
  await tail.fill(10, 15)
  const files = [[10, 11], [12, 13], [14]]
  const hints = [
    [0, 0],
    [12, 0],
    [13, 1],
    [14, 1],
    [15, 2],
    [99, 2],
  ] as const
  for (const [frames, first] of hints) t.strictSame(await tail.read(frames), files.slice(first))
})

t.test('a long file is read in several replies of whole blocks', async (t) => {
  const tail = new Tail(t, { fileBytes: 2 ** 30 })
  const bytes = new Uint8Array(maxPieceBytes)
  for (const frames of [0, 1, 2, 3, 4])
    await tail.send(piece(frames, { bytes }), frames === 0 ? 'restart' : 'append')
  t.strictSame(await tail.read(0), [
    [0, 1, 2],
    [3, 4],
  ])
})

t.test('a nearly full disk gets no new file, and the tail stays readable', async (t) => {
  let free = 2 ** 30
  const tail = await new Tail(t, { freeBytes: async () => free }).fill(10, 12)
  free = 32 * 1_048_576
  await t.rejects(tail.send(piece(12)), unreachable)
  t.strictSame([await tail.read(0), tail.files()], [[[10, 11]], [fileOf(1)]])
  t.equal(await tail.keeper.allows(record, next, at(12)), true)
  free = 2 ** 30
  t.match(await tail.send(piece(12)), { isStored: true, ...open(10, 13) })
})

t.test('a write that a full disk has cut short is not stored, and can be repeated', async (t) => {
  let isFull = false
  const createSynced: typeof systemDisk.createSynced = async (path) => {
    const file = await systemDisk.createSynced(path)
    async function append(parts: readonly Uint8Array[]) {
      if (!isFull) return await file.append(parts)
      await file.append([Buffer.concat(parts).subarray(0, 30)])
      throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
    }
    return { append, close: () => file.close() }
  }
  const tail = await new Tail(t, { disk: { ...systemDisk, createSynced } }).fill(10, 11)
  isFull = true
  await t.rejects(tail.send(piece(11)), unreachable, 'in the open file')
  await t.rejects(tail.send(piece(11)), unreachable, 'in a new file')
  t.strictSame(extentOf(await tail.state()), open(10, 11))
  isFull = false
  await tail.send(piece(11))
  t.strictSame(await tail.reopen(), open(10, 12))
  t.strictSame([await tail.read(0), tail.damage], [[[10], [11]], []])
})

const pairs = [{ name: 'line', secrets: [secret], tailBytes: 1_048_576 }]

t.test('over loopback, a member fetches the tail and replaces the primary', async (t) => {
  const first = await openWitness(t, pairs, { hasTails: true })
  const member = (port: number, id: 'a' | 'b') =>
    clientOf(t, port, 'line', { secret, member: id, needsTail: true })
  const writer = member(first.port, 'a')
  const large = piece(10, { bytes: new Uint8Array(maxPieceBytes).fill(7) })
  await writer.swap(undefined, record)
  t.match(await writer.tail({ type: 'restart', epoch, piece: large }), {
    ...{ isStored: true, quotaBytes: 1_048_576, ...open(10, 11) },
  })
  await writer.close()
  await first.close()

  const { port } = await openWitness(t, pairs, { hasTails: true, folder: first.folder })
  const [a, b] = [member(port, 'a'), member(port, 'b')]
  t.same(await b.swap(record, next, undefined, at(10)), { isSwapped: false, found: record })
  const fetched = blocksOf(await b.tail({ type: 'read', frames: 10, cursor: undefined }))
  t.strictSame(
    fetched.map(({ bytes }) => Buffer.compare(bytes, large.bytes)),
    [0],
  )
  t.same(await b.swap(record, next, undefined, at(11)), { isSwapped: true })
  const late = await a.tail({ type: 'append', epoch, piece: piece(11) })
  t.match(late, { epoch: 6, isWritable: false, isStored: false, ...open(10, 11) })
  t.match(await b.tail({ type: 'append', epoch: 6, piece: piece(11) }), { isStored: true })
})

for (const [name, stored] of Object.entries({ two: record, one: recordOf({ epoch }) })) {
  t.test(`a copied folder is refused only with two copies: ${name}`, async (t) => {
    const first = await openWitness(t, pairs, { hasTails: true })
    const writer = clientOf(t, first.port, 'line', { secret, needsTail: true })
    await writer.swap(undefined, record)
    await writer.swap(record, stored)
    await writer.close()
    await first.close()
    const folder = temporaryFolder(t)
    cpSync(first.folder, folder, { recursive: true })
    const { port } = await openWitness(t, pairs, { hasTails: true, folder })
    const member = clientOf(t, port, 'line', { secret, needsTail: true })
    if (name === 'two') {
      const refusal = { ...unreachable, message: /files are a copy/ }
      await t.rejects(member.read(), refusal)
      await t.rejects(member.swap(undefined, next), refusal)
      await t.rejects(member.tail({ type: 'state', epoch: 0 }), refusal)
      rmSync(join(folder, identityName))
    }
    t.same(await member.read(), stored)
  })
}

t.test('a witness without tails refuses only a member with two copies', async (t) => {
  const { port } = await openWitness(t, pairs)
  await t.rejects(clientOf(t, port, 'line', { secret, needsTail: true }).read(), {
    code: 'ERR_HOTPAIR_ARBITER_REFUSED',
    message: /storage\.copies/,
  })
  t.equal(await clientOf(t, port, 'line', { secret, member: 'b' }).read(), undefined)
})
