/** `storage` on a real disk, through the public API. */

import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { openMember } from 'hotpair'
import t from 'tap'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import { codeOf, collect, echo, nextEvent, open, optionsOf, portsOfPair } from './support.js'

t.jobs = 4
const test = (name, run) => t.test(name, { buffered: true }, run)

const ids = ['a', 'b']
const contentsOf = (folder) =>
  readdirSync(folder).map((name) => [name, readFileSync(join(folder, name))])
const lastOf = (folder, kind) =>
  join(
    folder,
    readdirSync(folder).findLast((name) => name.endsWith(kind)),
  )

/** Two folders, and functions that open members on them. */
async function site(t, sync = 'interval') {
  const root = mkdtempSync(join(tmpdir(), 'hp-storage-'))
  const ports = await portsOfPair()
  const outputs = []
  const members = []
  t.teardown(async () => {
    await Promise.all(members.map((member) => member.close()))
    rmSync(root, { recursive: true })
  })
  const folders = { a: join(root, 'a'), b: join(root, 'b') }
  const options = (id, { app = echo(outputs), ...changes } = {}) =>
    optionsOf(id, ports, app, { storage: { folder: folders[id], sync }, ...changes })
  const start = async (id, changes) => {
    members.push(await openMember(options(id, changes)))
    return members.at(-1)
  }
  const startBoth = async (changes) => {
    const both = await Promise.all(ids.map((id) => start(id, changes)))
    await eventually(() => both.some(({ mode }) => mode === 'paired'), 'the members are paired')
    const [primary, standby] = both[0].role === 'primary' ? both : both.toReversed()
    await soon(standby.until('standby'), 'the standby is in sync')
    const close = async () => {
      await standby.close()
      await primary.close()
    }
    return { primary, standby, close }
  }
  return { root, folders, outputs, options, start, startBoth }
}

const send = (member, seq) => member.receive(Buffer.from(`text ${seq}`), { source: 'till', seq })

/** A stopped pair with three inputs. */
async function used(t, changes) {
  const place = await site(t)
  const { primary, close } = await place.startBoth(changes)
  for (const seq of [1, 2, 3]) await send(primary, seq)
  const { history } = primary
  await close()
  return { ...place, history }
}

test('a restart keeps the state, the source positions and the output numbers', async (t) => {
  const { startBoth, outputs, history } = await used(t)
  const { primary, standby } = await startBoth()
  t.equal(primary.history, history)
  t.hasStrict(await send(primary, 3), { duplicate: true })
  await send(primary, 4)
  await eventually(() => standby.read(({ count }) => count) === 4, 'the standby has the input')
  await eventually(() => outputs.length >= 4, 'the output is delivered')
  t.same(
    standby.read(({ texts }) => texts),
    ['text 1', 'text 2', 'text 3', 'text 4'],
  )
  t.same(
    outputs.map(({ number }) => number),
    [1, 2, 3, 4],
  )
  await eventually(() => primary.status().storage.durableFrameNo === 4, 'the frame is on disk')
  t.hasStrict(primary.status().storage, { state: 'ok', unwrittenFrames: 0, loss: undefined })
})

test("with 'always', an accepted input is in both folders", async (t) => {
  const { startBoth, folders } = await site(t, 'always')
  const { primary } = await startBoth()
  for (let seq = 1; seq <= 20; seq += 1) {
    await send(primary, seq)
    const has = (id) => readFileSync(lastOf(folders[id], '.log')).includes(`text ${seq}`)
    t.ok(ids.every(has))
  }
})

test('an empty member says why it waits, and can be forced', async (t) => {
  const member = await (await site(t)).start('a', aloneTiming)
  const { error } = await nextEvent(member, 'fault')
  t.equal(error.code, 'ERR_HOTPAIR_STORAGE_WAITING')
  t.match(member.status().readiness, { isReady: false, because: /empty disk.*start member b/ })
  await member.force()
  t.equal(member.role, 'primary')
})

test('a torn tail is cut off', async (t) => {
  const { folders, startBoth } = await used(t)
  for (const id of ids) appendFileSync(lastOf(folders[id], '.log'), Buffer.alloc(37, 9))
  const { primary } = await startBoth()
  t.equal(
    primary.read(({ count }) => count),
    3,
  )
  t.equal(primary.status().storage.tornBytes, 37)
})

test('a member never starts empty over a damaged snapshot', async (t) => {
  const { folders, start } = await used(t)
  const path = lastOf(folders.a, '.snapshot')
  const bytes = readFileSync(path)
  bytes[bytes.length >> 1] ^= 1
  writeFileSync(path, bytes)
  const before = contentsOf(folders.a)
  const member = await start('a', { onLoss: 'go' })
  const { error } = await nextEvent(member, 'fault')
  t.match(error, { code: 'ERR_HOTPAIR_STORAGE_DAMAGED', message: `${path} is damaged at offset` })
  t.equal(await codeOf(member.force()), 'ERR_HOTPAIR_FORCE')
  t.hasStrict(member.status(), { role: 'starting', storage: { state: 'unusable' } })
  await member.close()
  const kept = contentsOf(folders.a).filter(([name]) => name !== 'recovery.note')
  t.same(kept, before)
})

test('a folder that is not this member’s to use is refused untouched', async (t) => {
  const { folders, options, start, root } = await used(t)
  const refusal = (id, changes) => codeOf(open(t, options(id, changes)))
  const before = contentsOf(folders.a)
  const storage = { folder: folders.a }
  t.equal(await refusal('a', { pair: 'another' }), 'ERR_HOTPAIR_STORAGE_FOREIGN')
  t.equal(await refusal('b', { storage }), 'ERR_HOTPAIR_STORAGE_FOREIGN')
  t.same(contentsOf(folders.a), before)

  const newer = join(root, 'newer')
  cpSync(folders.a, newer, { recursive: true })
  const bytes = readFileSync(lastOf(newer, '.log'))
  bytes.writeUInt32LE(2, 8)
  writeFileSync(lastOf(newer, '.log'), bytes)
  const copied = contentsOf(newer)
  t.equal(await refusal('a', { storage: { folder: newer } }), 'ERR_HOTPAIR_STORAGE_FORMAT')
  t.same(contentsOf(newer), copied)

  const file = lastOf(folders.b, '.log')
  t.equal(await refusal('b', { storage: { folder: file } }), 'ERR_HOTPAIR_STORAGE')
  await start('a')
  t.equal(await refusal('b', { storage }), 'ERR_HOTPAIR_STORAGE_IN_USE')
})

test('invalid options are refused', async (t) => {
  const { options, folders } = await site(t)
  const folder = folders.a
  for (const storage of [
    folder,
    {},
    { folder: '' },
    { folder, sync: 'never' },
    { folder, fsync: 'always' },
    { folder, compactBytes: 1 },
    { folder, module: 5 },
  ]) {
    const error = { code: 'ERR_HOTPAIR_CONFIG', key: /^storage/ }
    await t.rejects(open(t, options('a', { storage })), error, JSON.stringify(storage))
  }
})

test('after a clean stop, a new appVersion migrates the state', async (t) => {
  const { startBoth, outputs } = await used(t, { appVersion: '1' })
  const migrate = (state, from) => ({ ...state, from })
  const upgraded = { appVersion: '2', app: { ...echo(outputs), migrate } }
  for (const seq of [4, 5]) {
    const { primary, standby, close } = await startBoth(upgraded)
    await send(primary, seq)
    await eventually(() => standby.read(({ count }) => count) === seq, 'the standby follows')
    t.hasStrict(
      standby.read((state) => state),
      { count: seq, from: '1' },
    )
    await close()
  }
})

test('without migrate, a new appVersion is refused', async (t) => {
  const { start } = await used(t, { appVersion: '1' })
  const member = await start('a', { appVersion: '2' })
  t.equal((await nextEvent(member, 'fault')).error.code, 'ERR_HOTPAIR_MIGRATE')
  t.equal(member.role, 'starting')
})

test('closing the last member with storage reports no loss', async (t) => {
  const { primary, close } = await (await site(t)).startBoth()
  const faults = collect(primary, 'fault')
  await send(primary, 1)
  await close()
  t.same(faults, [])
})

const changes = {
  deleted: (folder) => rmSync(folder, { recursive: true }),
  'replaced by a copy': (folder) => {
    renameSync(folder, `${folder}-old`)
    cpSync(`${folder}-old`, folder, { recursive: true })
  },
  'left with a truncated log': (folder) => truncateSync(lastOf(folder, '.log'), 20),
}

for (const [name, change] of Object.entries(changes)) {
  test(`a folder that is ${name} is written and locked again`, async (t) => {
    const { startBoth, folders, options } = await site(t, 'always')
    const { primary, standby, close } = await startBoth()
    const { member: id } = primary.status()
    const faults = collect(primary, 'fault')
    await send(primary, 1)
    change(folders[id])
    // So many inputs that a file with a hole would regain its size.
    for (let seq = 2; seq <= 20; seq += 1) await send(primary, seq)
    await eventually(() => faults.length > 0, 'the change is noticed')
    t.equal(faults[0].error.code, 'ERR_HOTPAIR_STORAGE')
    await send(primary, 21)
    const other = id === 'a' ? 'b' : 'a'
    await standby.close()
    const storage = { folder: folders[id] }
    t.equal(await codeOf(open(t, options(other, { storage }))), 'ERR_HOTPAIR_STORAGE_IN_USE')
    await close()
    rmSync(folders[other], { recursive: true })
    t.equal(
      (await startBoth()).primary.read(({ count }) => count),
      21,
    )
  })
}

test('another member’s files in place of its own are left alone', async (t) => {
  const { startBoth, folders } = await site(t)
  const { primary, standby } = await startBoth()
  const [own, other] = [primary, standby].map((member) => folders[member.status().member])
  const faults = collect(primary, 'fault')
  await send(primary, 1)
  await standby.close()
  renameSync(own, `${own}-old`)
  renameSync(other, own)
  const before = contentsOf(own)
  await eventually(() => primary.status().storage.state === 'failing', 'the change is noticed')
  await primary.close()
  t.same(contentsOf(own), before)
  t.equal(faults.at(-1).error.code, 'ERR_HOTPAIR_LAST_COPY')
})

test("with 'always', a switchover away from a failed disk does not wait for it", async (t) => {
  const { folders, startBoth } = await site(t, 'always')
  const { primary, standby } = await startBoth()
  await send(primary, 1)
  const folder = folders[primary.status().member]
  const failed = nextEvent(primary, 'fault')
  const steppedDown = nextEvent(primary, 'role')
  renameSync(folder, `${folder}.gone`)
  writeFileSync(folder, 'no folder')
  await failed
  // This frame cannot drain, and its acknowledgement is still on its way.
  send(primary, 2).catch(() => {})
  while (primary.status().counts.whole < 2) await setImmediate()
  const { epoch } = await primary.switchover()
  t.equal((await steppedDown).cause, 'disk-failed')
  t.equal(standby.epoch, epoch)
  await soon(send(standby, 3), 'the standby accepts inputs')
  t.equal(
    standby.read(({ count }) => count),
    3,
  )
})

test('force() directly after opening continues from the files', async (t) => {
  const { options } = await site(t)
  for (const count of [1, 2]) {
    const member = await openMember(options('a'))
    t.teardown(() => member.close())
    member.on('fault', () => {})
    await member.force()
    await member.receive(Buffer.from('input'))
    t.equal(member.current.state.count, count)
    await member.close()
  }
})
