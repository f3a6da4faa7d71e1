// suite: integration, alone
/** Files written by release 0.1.0, and by each format of `storage`, open with all their content. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createReceiver, decodeEnvelope, envelopeBytes } from 'hotpair/receiver'
import t from 'tap'
import { collect, open } from '../member/support.js'
import { hotpair, start } from '../support/processes.js'
import { aloneTiming, eventually, timing } from '../support/timing.js'
import { app } from './ledger.js'
import {
  copyPrivate,
  enterScratchFolder,
  freeAddress,
  freeMembers,
  jsonLines,
  keptFolder,
  ledger,
  outputOf,
  secret,
} from './support.js'

const release = keptFolder('0.1.0')
enterScratchFolder()
copyPrivate(`${release}data`, '.')

const read = (name) => readFileSync(name, 'utf8')
const expected = JSON.parse(read('expected.json'))

function replaceIn(names, from, to) {
  for (const name of names) writeFileSync(name, read(name).replaceAll(from, to))
}

t.test('envelopes', async (t) => {
  let rest = readFileSync('envelopes.bin')
  for (const envelope of expected.envelopes) {
    const length = envelopeBytes(rest)
    const { data, ...header } = decodeEnvelope(rest.subarray(0, length))
    t.hasStrict({ ...header, data: Buffer.from(data).toString() }, envelope)
    rest = rest.subarray(length)
  }
  t.equal(rest.length, 0)
})

t.test('receiver positions', async (t) => {
  const receiver = createReceiver({ positions: JSON.parse(read('positions.json')) })
  for (const [index, envelope] of expected.envelopes.entries()) {
    t.hasStrict(
      receiver.take({ ...envelope, data: Buffer.from(envelope.data) }),
      index < expected.taken ? { type: 'known', isCompared: true } : { type: 'new' },
    )
  }
})

t.test('journals and the snapshots in them', async (t) => {
  const files = readdirSync('journals').map((name) => `journals/${name}`)
  const report = JSON.parse(await outputOf(t, 'replay', '--json', '--app', ledger, ...files))
  const journal = { frames: expected.frames, playable: expected.frames, tornBytes: 0 }
  t.hasStrict(report, { isEqual: true, journals: [journal, journal] })
  t.equal(report.replayed.length, 2)
})

// The stored epochs are a century ahead of the clock, so a higher one proves the file was read.
for (const name of ['a', 'b']) {
  t.test(`member file of ${name}`, async (t) => {
    const pair = { pair: 'ledger', members: await freeMembers(), arbiter: 'none', secret, app }
    const folder = resolve(`member-${name}`)
    const member = await open(t, { ...pair, ...aloneTiming, member: name, folder })
    await sleep(4 * aloneTiming.startWindowMs)
    t.equal(member.role, 'starting', 'it waits for the peer that may hold the state')
    await member.force()
    t.ok(member.epoch > expected.epoch)
  })
}

t.test('witness file, arbiter record and their settings', async (t) => {
  const address = await freeAddress()
  replaceIn(['witness.json', 'record.json'], '@ADDRESS@', address)
  replaceIn(['witness.json'], '@FOLDER@', resolve('witness'))
  const witness = start(t, ['witness', '--config', 'witness.json'])
  await eventually(() => witness.out.includes('listening'), 'the witness listens')
  t.hasStrict(JSON.parse(await outputOf(t, 'record', '--config', 'record.json')), expected.record)
  const arbiter = { witness: { address } }
  const pair = { pair: 'Straße 4', members: await freeMembers(), arbiter, secret, app, ...timing }
  const members = await Promise.all(['a', 'b'].map((member) => open(t, { ...pair, member })))
  await eventually(() => members.some(({ role }) => role === 'standby'), 'the members pair')
  for (const { epoch } of members) t.ok(epoch > expected.record.epoch)
})

t.test('unit settings', async (t) => {
  const env = { XDG_RUNTIME_DIR: process.cwd() }
  t.match(await hotpair(t, ['unit', '--config', 'unit.json'], env), { code: 0, out: '"waiting"' })
})

t.test('member settings, secret and token', async (t) => {
  const files = ['a.jsonc', 'b.jsonc']
  await outputOf(t, 'check', ...files)
  const operator = await freeAddress()
  replaceIn(files, '127.0.0.1:7480', operator)
  for (const port of [7400, 7402, 7481]) replaceIn(files, `127.0.0.1:${port}`, await freeAddress())
  for (const file of files) start(t, ['run', ledger, '--config', file])
  const status = start(t, ['status', operator, '--token-file', 'token', '--json', '--watch'])
  t.ok(await eventually(() => jsonLines(status.out).some(({ state }) => state === 'ok')))
})

// Copied from a running member: a snapshot, and a log with frames, timers and deliveries.
t.test('a storage folder of format 1', async (t) => {
  const folder = resolve('storage')
  copyPrivate(keptFolder('storage-1'), folder)
  const pair = { pair: 'ledger', members: await freeMembers(), arbiter: 'none', app }
  const member = await open(t, { ...pair, ...aloneTiming, member: 'a', storage: { folder } })
  const faults = collect(member, 'fault')
  await eventually(() => member.role === 'primary', 'it has recovered')
  const { count, names, rule } = member.read((state) => state)
  t.strictSame([count, names.size, names.get('Zürich'), rule], [25, 26, 1n, /a+/i])
  const again = await member.receive(Buffer.from('entry 25'), { source: 'desk', seq: 25 })
  t.equal(again.duplicate, true)
  t.same(faults, [], 'the replay gives the outputs that were delivered')
})
