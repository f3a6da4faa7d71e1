// suite: integration
/**
 * The option `folder` with real members: what a restarted member remembers and does, and how
 * unusable folders and files are handled.
 */

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  closeSync,
  constants,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { openMember } from 'hotpair'
import t from 'tap'
import { decodeMemberFile } from '#lib/files/record-store.js'
import { temporaryFolder } from '../support/folder.js'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import { collect, echo, open, openPair, optionsOf, portsOfPair } from './support.js'

/** Neither member reaches its peer, as on the first of two hosts that come back after a power cut. */
const pauseMs = aloneTiming.startWindowMs + 1_000

t.test('a member that calls itself a primary takes inputs: its record is written', async (t) => {
  const folder = join(temporaryFolder(t), 'records')
  const member = await open(
    t,
    optionsOf('a', await portsOfPair(), echo([]), { ...aloneTiming, folder }),
  )
  const shows = collect(member, 'role')
  while (member.role !== 'primary') await new Promise(setImmediate)
  t.match(shows, [{ role: 'primary' }], 'seen no sooner than told')
  await soon(member.receive(Buffer.from('first')), 'the first input is accepted')
})

t.test('a record that is deleted with its folder, or replaced, is written again', async (t) => {
  const folder = join(temporaryFolder(t), 'records')
  const { first } = await openPair(t, echo, { folder })
  const { path } = first.status().record
  const faults = collect(first, 'fault')
  for (const harm of [
    () => rmSync(folder, { recursive: true }),
    () => writeFileSync(path, 'other'),
  ]) {
    harm()
    const isBack = () =>
      existsSync(path) && typeof decodeMemberFile('test', 'a', readFileSync(path)) === 'object'
    await eventually(isBack, 'the record is written again')
  }
  await eventually(() => faults.length > 0, 'it is reported')
  t.match(faults, [{ error: { code: 'ERR_HOTPAIR_FOLDER' } }])
  t.equal(first.status().record.isFailing, false)
})

t.test('a member that was in sync waits for the peer when it starts alone', async (t) => {
  const folder = join(temporaryFolder(t), 'records')
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  t.match(first.status().record, { path: /test-[0-9a-f]{16}-a\.record$/, isFailing: false })
  t.match(readdirSync(folder).sort(), [/-a\.record$/, /-b\.record$/])
  t.notOk(first.status().limits.some((limit) => limit.startsWith('no folder')))
  const { epoch } = first
  // Both go, as when the power is cut; a leaves last, and b starts first.
  await Promise.all([first.close(), second.close()])
  const again = await open(t, optionsOf('b', ports, echo(outputs), { ...aloneTiming, folder }))
  await new Promise((resolve) => setTimeout(resolve, pauseMs))
  t.equal(again.role, 'starting', 'it waits: the peer may hold the state')
  const other = await open(t, optionsOf('a', ports, echo(outputs), { folder }))
  const anyPrimary = Promise.race([again.until('primary'), other.until('primary')])
  await soon(anyPrimary, 'both empty: one of them begins')
  const primary = again.role === 'primary' ? again : other
  await soon(primary.until('paired'), 'they pair')
  t.ok(primary.epoch > epoch, 'epochs keep growing')
})

t.test("one that may go on alone does so after the start window (onLoss: 'go')", async (t) => {
  const folder = join(temporaryFolder(t), 'records')
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  await Promise.all([first.close(), second.close()])
  const options = optionsOf('b', ports, echo(outputs), { ...aloneTiming, folder, onLoss: 'go' })
  const again = await open(t, options)
  await soon(again.until('primary'), 'it begins anew')
})

t.test('one that waits begins when its operator says that there is no other primary', async (t) => {
  const folder = join(temporaryFolder(t), 'records')
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  await t.rejects(first.force(), { code: 'ERR_HOTPAIR_FORCE', message: /this member is primary/ })
  await t.rejects(second.force(), { code: 'ERR_HOTPAIR_FORCE', message: /this member is standby/ })
  await Promise.all([first.close(), second.close()])
  const again = await open(t, optionsOf('b', ports, echo(outputs), { folder }))
  const roles = collect(again, 'role')
  await soon(again.force({ isDryRun: true }), 'it could be')
  const signal = AbortSignal.abort(new Error('not wished any more'))
  await t.rejects(again.force({ signal }), { message: 'not wished any more' })
  t.equal(again.role, 'starting', 'nothing was begun')
  await soon(again.force(), 'it is primary')
  t.match(roles, [{ role: 'primary', from: 'starting', cause: 'forced' }])
  const other = await open(t, optionsOf('a', ports, echo(outputs), { folder }))
  await soon(other.until('standby'), 'the peer receives its state')
})

t.test('a former solo primary starts a new history: nobody else can hold the state', async (t) => {
  const folder = temporaryFolder(t)
  const ports = await portsOfPair()
  const alone = await open(t, optionsOf('a', ports, echo([]), { ...aloneTiming, folder }))
  await soon(alone.until('primary'), 'it is primary')
  const { epoch } = alone
  await alone.close()
  const again = await open(t, optionsOf('a', ports, echo([]), { ...aloneTiming, folder }))
  await soon(again.until('primary'), 'it is primary again')
  t.ok(again.epoch > epoch)
})

t.test('after a switchover the restarted member is primary', async (t) => {
  const folder = temporaryFolder(t)
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  await second.close()
  const again = await open(t, optionsOf('b', ports, echo(outputs), { folder }))
  await soon(Promise.all([first.until('paired'), again.until('standby')]), 'both are paired')
  await soon(first.switchover(), 'the switchover')
  await soon(again.until('paired'), 'it is primary')
})

t.test('an unusable folder is rejected before anything is opened', async (t) => {
  const home = temporaryFolder(t)
  const ports = await portsOfPair()
  const refused = (folder: string, message: RegExp) =>
    t.rejects(openMember(optionsOf('a', ports, echo([]), { ...aloneTiming, folder })), {
      code: 'ERR_HOTPAIR_FOLDER',
      message,
    })
  const file = join(home, 'file')
  writeFileSync(file, '')
  await refused(file, /folder .*file cannot be used: it is not a directory/)
  await refused(join(home, 'none', 'below'), /cannot be used: ENOENT/)
  const shared = join(home, 'shared')
  const first = await open(t, optionsOf('a', ports, echo([]), { ...aloneTiming, folder: shared }))
  await soon(first.until('primary'), 'it is primary')
  const path = first.status().record?.path ?? ''
  await first.close()
  writeFileSync(path, 'rubbish')
  await refused(shared, /not written by a hotpair member\. Move it away while the peer is running/)
  rmSync(path)
  chmodSync(shared, 0o777)
  await refused(shared, /other users can write to it/)
})

t.test('a folder that cannot be recreated stops nobody, and is reported once', async (t) => {
  const parent = mkdtempSync(join(temporaryFolder(t), 'parent-'))
  const folder = join(parent, 'records')
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), { ...aloneTiming, folder }))
  const told: string[] = []
  first.on('fault', ({ error }) => told.push(error.code))
  await soon(first.until('primary'), 'it is primary')
  rmSync(parent, { recursive: true })
  const second = await open(t, optionsOf('b', ports, echo([])))
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'both are paired')
  await eventually(() => first.status().record?.isFailing === true, 'it says so')
  t.strictSame(told, ['ERR_HOTPAIR_FOLDER'])
})

t.test('a disk that hangs keeps no member open', async (t) => {
  const folder = temporaryFolder(t)
  const ports = await portsOfPair()
  const options = optionsOf('a', ports, echo([]), { ...aloneTiming, folder })
  const first = await open(t, options)
  await soon(first.until('primary'), 'it is primary')
  const { path = '' } = first.status().record ?? {}
  // Who opens a pipe for writing waits until somebody reads it, as at a disk that does not answer.
  const pipe = `${path}.new`
  await eventually(() => existsSync(path) && !existsSync(pipe), 'the record is written')
  execFileSync('mkfifo', [pipe])
  const second = await open(t, optionsOf('b', ports, echo([])))
  await soon(first.until('paired'), 'the pair is whole without it')
  await soon(first.close(), 'it is closed')
  await t.rejects(openMember(options), { message: /still being written for a member that was/ })
  closeSync(openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK))
  rmSync(pipe)
  await second.close()
  const again = await open(t, options)
  await soon(again.until('primary'), 'it may come back when the disk does')
})
