// suite: integration, alone
/** Storage folders, a backup and partition files written by release 0.2.0 open with all their content. */

import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { partitionOf } from 'hotpair/client'
import { openService } from 'hotpair/service'
import t from 'tap'
import { freePorts } from '../../../examples/demo/ports.js'
import { start } from '../../support/processes.js'
import { eventually, timing } from '../../support/timing.js'
import {
  copyPrivate,
  enterScratchFolder,
  freeMembers,
  jsonLines,
  outputOf,
  writeJson,
} from '../support.js'
import { RawClient } from './raw-client.js'
import { outcomeOf, plain, release, shop, shopModule } from './support.js'

enterScratchFolder()
copyPrivate(`${release}data`, '.')

const readJson = (name) => JSON.parse(readFileSync(name, 'utf8'))
const expected = readJson('expected.json')
const everything = { state: expected.state, keys: expected.keys.length, rung: expected.rung.length }

/** Opens both members on these storage folders, and waits until they are in sync. */
async function openOn(t, folders, pair = 'Läden 7') {
  const [members, listen] = [await freeMembers(), await freeMembers()]
  const [outputs, faults] = [[], []]
  const service = { ...shop, deliver: (output) => void outputs.push(output) }
  const open = async (member) => {
    const storage = { folder: resolve(folders[member]), sync: 'always' }
    const options = { pair, member, members, arbiter: 'none', storage, listen: listen[member] }
    const server = await openService(service, { ...options, ...timing })
    t.teardown(() => server.close())
    server.member.on('fault', ({ error }) => faults.push(error.code))
    return server
  }
  const servers = await Promise.all(['a', 'b'].map(open))
  const unexpected = () => faults.filter((code) => code !== 'ERR_HOTPAIR_STORAGE_LOSS')
  const isReady = () => servers.every(({ member }) => member.status().readiness.isReady)
  await eventually(() => unexpected().length > 0 || isReady(), 'the members are in sync')
  t.same(unexpected(), [])
  return { servers, outputs, faults }
}

/** Checks the state, and the first `keys` idempotency keys and `rung` timers. */
async function assertContent(t, servers, { state, keys, rung }) {
  const [server] = servers
  await eventually(() => server.query('all'), 'the timers fire', {
    accept: (found) => found.rung.length >= rung,
  })
  for (const { name, args, key, first } of expected.keys.slice(0, keys)) {
    const call = (given) => outcomeOf(server.call(name, given, { idempotencyKey: key }))
    t.strictSame(await call(args), first, `the key ${key} keeps its reply`)
    t.equal((await call({})).code, 'ERR_HOTPAIR_KEY_REUSED')
  }
  const byName = (timers) => timers.toSorted(([one], [other]) => (one < other ? -1 : 1))
  for (const each of servers) {
    const found = plain(await each.query('all'))
    t.strictSame(
      { ...found, rung: byName(found.rung) },
      { ...state, rung: byName(expected.rung.slice(0, rung)) },
    )
  }
}

t.test('both folders, after a kill', async (t) => {
  const { servers, outputs, faults } = await openOn(t, { a: 'storage-a', b: 'storage-b' })
  t.same([servers[0].member.history, faults], [expected.history, []], 'the history continues')
  const client = new RawClient(servers[0].address)
  const { json, reply } = expected.unconfirmed
  t.equal(await client.firstCall('client-1', 'order', json), reply, 'a resent call gets its reply')
  const events = expected.events.map((each) => JSON.stringify(each)).join('')
  t.equal(await client.events('orders', expected.history), events, 'the event log')
  client.close()
  await assertContent(t, servers, everything)
  t.strictSame(
    outputs.map(({ history, channel, number, data }) => [
      history,
      channel,
      number,
      `${Buffer.from(data)}`,
    ]),
    expected.held.map((text, index) => [expected.history, 'mail', 4 + index, text]),
    'the pending outputs',
  )
})

// Beside an empty folder, so that neither can stand in for the other.
for (const member of ['a', 'b']) {
  t.test(`the folder of ${member} alone`, async (t) => {
    copyPrivate(`${release}data/storage-${member}`, `only-${member}`)
    const folders = { a: `empty-${member}`, b: `empty-${member}`, [member]: `only-${member}` }
    await assertContent(t, (await openOn(t, folders)).servers, everything)
  })
}

t.test('a backup', async (t) => {
  const settings = { pair: 'Läden 7', member: 'b', members: await freeMembers(), arbiter: 'none' }
  const config = writeJson('b.json', { ...settings, storage: { folder: 'restored' } })
  await outputOf(t, 'restore', 'shop.hotpair', '--config', config)
  const { servers } = await openOn(t, { a: 'empty', b: 'restored' })
  await assertContent(t, servers, expected.backup)
})

t.test('a partitions file and its placement file', async (t) => {
  // The spare host h5 runs no member.
  const run = (config) =>
    start(t, ['run', shopModule, '--config', config, '--host', 'h5', '--json'])
  await outputOf(t, 'check', 'partitions.jsonc')
  for (const [from, to] of [
    ['"placement": {', '"placement": { "0": ["h3", "h4"],'],
    ['"partitions": 7', '"partitions": 8'],
  ]) {
    writeFileSync('changed.jsonc', readFileSync('partitions.jsonc', 'utf8').replace(from, to))
    const changed = run('changed.jsonc')
    await eventually(() => `${changed.out}${changed.err}`.includes('\n'), 'an answer')
    t.match(changed.err, 'ERR_HOTPAIR_PARTITIONS', `the stored placement rules out ${to}`)
    await changed.ended
  }
  const spare = run('partitions.jsonc')
  await eventually(() => jsonLines(spare.out).length > 0, 'the placement')
  spare.child.kill()
  t.equal((await spare.ended).code, 0)
  // The start has rewritten the file from this version's own placement.
  const placement = 'partitions/shop.placement.json'
  t.strictSame(readJson(placement), readJson(`${release}data/${placement}`))
  for (const [key, ...numbers] of expected.partitionOf) {
    t.same([partitionOf(key, 7), partitionOf(key, 10_000)], numbers)
  }
})

t.test('the folder of a partition', async (t) => {
  const folder = 'partitions/shop-3of7-b'
  // The command asks the member for its status, so partition 3 gets ports that this test owns.
  const port = `${(await freePorts(4, [])) - 3 * 4}`
  writeFileSync('own.jsonc', readFileSync('partitions.jsonc', 'utf8').replace('25900', port))
  const flags = '--config own.jsonc --partition 3 --host h4 --json'.split(' ')
  const report = JSON.parse(await outputOf(t, 'backup', 'three.hotpair', ...flags))
  t.ok(report.folder.endsWith(folder), 'it has the same name')
  const { servers } = await openOn(t, { a: 'empty-3', b: folder }, 'shop-3of7')
  t.strictSame(plain(await servers[0].query('all')), expected.partition)
})
