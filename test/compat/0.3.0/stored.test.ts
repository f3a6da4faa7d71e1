// suite: integration, alone
/** Folders, a backup and settings files of release 0.3.0 open with all their content. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { connect, connectPartitions } from 'hotpair/client'
import t, { type Test } from 'tap'
import { freePorts } from '../../../examples/demo/ports.js'
import { hotpair, type Running, start } from '../../support/processes.js'
import { eventually, timing } from '../../support/timing.js'
import { plain } from '../0.2.0/support.js'
import {
  copyPrivate,
  enterScratchFolder,
  freeAddress,
  jsonLines,
  linesOf,
  outputOf,
  secret,
} from '../support.js'
import { bank, changedBank, outcomeOf, readEvents, release, token, tokenOf } from './support.js'

enterScratchFolder()
copyPrivate(`${release}data`, '.')

const readJson = (name: string) => JSON.parse(readFileSync(name, 'utf8'))
const expected = readJson('expected.json')
const records = { RECORD_A: 'site/record-a', RECORD_B: 'site/record-b', WITNESS: 'site/witness' }
const everything = { ...records, STORAGE_A: 'site/storage-a', STORAGE_B: 'site/storage-b' }

const standbysOf = (runs: readonly Running[]) =>
  linesOf(runs, 'role').filter(({ role }) => role === 'standby')
const faultsOf = (runs: readonly Running[]) =>
  linesOf(runs, 'fault')
    .map((line) => JSON.stringify(line))
    .filter((text) => !/STORAGE_(LOSS|WAITING)/.test(text))

/** The variables that pair.jsonc and witness.jsonc read. */
type Site = Record<string, string>

/** Copies these folders, leaves the others empty, and starts the witness. */
async function openSite(t: Test, folders: Partial<typeof everything>): Promise<Site> {
  const site: Site = {
    PAIR_SECRET: ` ${secret}\n`,
    CLIENT_TOKEN: token,
    WINDOW_MS: String(timing.windowMs),
    WARMUP: 'false',
  }
  for (const key of 'MEMBER_A MEMBER_B LISTEN_A LISTEN_B HTTP_A HTTP_B WITNESS_ADDRESS'.split(' '))
    site[key] = await freeAddress()
  for (const key in everything) {
    site[key] = resolve(`${t.name.replace(/\W/g, '-')}-${key}`)
    if (key in folders) copyPrivate(folders[key], site[key])
  }
  const witness = start(t, ['witness', '--config', 'witness.jsonc'], site)
  await eventually(() => witness.out.includes('listening'), 'the witness listens')
  return site
}

const startMembers = (t: Test, site: Site, module = bank) =>
  ['bank-0', 'bank-1'].map((POD_NAME) =>
    start(t, ['run', module, '--json', '--config', 'pair.jsonc'], { ...site, POD_NAME }),
  )

/** Checks the state and each caller's keys, and that each pending effect runs under its key. */
async function assertContent(
  t: Test,
  site: Site,
  { module = bank, ...content },
): Promise<Running[]> {
  const runs = startMembers(t, site, module)
  await eventually(() => standbysOf(runs).length + faultsOf(runs).length > 0, 'a standby')
  t.same(faultsOf(runs), [])
  const [pending, keys] = ['pending', 'keys'].map((name) => expected[name].slice(0, content[name]))
  const clients = {}
  for (const caller of new Set([...pending, ...keys].map(({ caller }) => caller))) {
    clients[caller] = await connect({
      endpoints: [site.LISTEN_A, site.LISTEN_B],
      token: tokenOf(caller),
    })
  }
  const closeClients = () => Promise.all(Object.values(clients).map((each) => each.close()))
  t.teardown(closeClients)
  const settled = { ...content.state.settled }
  for (const { caller, order, key } of pending)
    settled[order.id] = { times: 1, order, caller, outcome: { $Map: [[order.id, key]] } }
  const all = () => clients.ann.query('all').then(plain)
  await eventually(all, 'the effects settle', {
    accept: (state) => Object.keys(settled).every((id) => id in state.settled),
  })
  const retry = ({ caller, name, args, key }) =>
    outcomeOf(
      clients[caller].call(name.replace('credit', 'deposit'), args, { idempotencyKey: key }),
    )
  for (const { caller, order, args } of pending.filter(({ args }) => args))
    t.strictSame(await retry({ caller, name: 'pay', args, key: order.id }), {
      result: settled[order.id],
    })
  for (const call of keys) {
    t.strictSame(await retry(call), call.first, `the key ${call.key} keeps its reply`)
    t.equal((await retry({ ...call, args: {} })).code, 'ERR_HOTPAIR_KEY_REUSED')
  }
  t.strictSame(await all(), { ...content.state, settled })
  const keysOf = (effects) => [...new Set(effects.map(({ key }) => key))].sort()
  t.same(keysOf(linesOf(runs, 'charging')), keysOf(pending), 'the effects keep their keys')
  t.same(faultsOf(runs), [])
  await closeClients()
  return runs
}

t.test('all folders, after a kill', async (t) => {
  const site = await openSite(t, everything)
  t.match(await hotpair(t, ['check', 'pair.jsonc'], site), { code: 0 })
  const runs = await assertContent(t, site, expected.whole)
  t.equal(standbysOf(runs)[0].history, expected.history, 'the history continues')
  const headers = { authorization: `Bearer ${token}`, 'last-event-id': expected.eventId }
  const stream = await fetch(`http://${site.HTTP_B}/watch/moved?query=balance`, { headers })
  const events = await readEvents(stream, expected.events.length)
  t.strictSame(
    events.map(({ data }) => data.event),
    expected.events,
    'an event ID resumes',
  )
  await eventually(() => linesOf(runs, 'mailed').length >= expected.held.length, 'the outputs')
  t.strictSame(
    linesOf(runs, 'mailed'),
    expected.held.map((text, at) => ({ type: 'mailed', number: 4 + at, text })),
  )
})

// Beside an empty folder, so that neither can stand in for the other. That of b meets changed code.
for (const [key, module] of Object.entries({ STORAGE_A: bank, STORAGE_B: changedBank(0) })) {
  t.test(`${everything[key]} alone`, async (t) => {
    await assertContent(t, await openSite(t, { [key]: everything[key] }), {
      ...expected.whole,
      module,
    })
  })
}

t.test('a backup', async (t) => {
  const site = await openSite(t, records)
  const args = 'restore bank.hotpair --config pair.jsonc --member a'.split(' ')
  t.match(await hotpair(t, args, site), { code: 0 })
  await assertContent(t, site, expected.backup)
})

t.test('a folder that 0.3.0 has restored', async (t) => {
  await assertContent(t, await openSite(t, { ...records, STORAGE_B: 'restored' }), expected.backup)
})

t.test('the logged digests expose code that answers differently', async (t) => {
  const differing = changedBank(1)
  const runs = startMembers(t, await openSite(t, everything), differing)
  await eventually(() => runs.every(({ out }) => out.includes('RESULTS_DIFFER')), 'both refuse')
  for (const [name, count] of Object.entries(expected.compared))
    t.equal(
      jsonLines(await outputOf(t, 'replay', '--app', bank, name, '--json'))[0].comparedCalls,
      count,
    )
  t.match(await hotpair(t, ['replay', '--app', differing, 'bank.hotpair', '--json']), {
    code: 1,
    out: '"isEqual":false',
  })
})

t.test("the witness's write-ahead file", async (t) => {
  const site = await openSite(t, { WITNESS: 'witness-ahead' })
  const { out } = await hotpair(t, ['record', '--config', 'pair.jsonc'], site)
  t.strictSame(JSON.parse(out), expected.witness.after)
})

t.test('partitions with hostOrder', async (t) => {
  const env = { PARTITIONS_PORT: `${await freePorts(3 * 4, [])}` }
  Object.assign(process.env, env)
  const args = ['run', bank, '--json', '--config', 'partitions.jsonc', '--host']
  const hosts = ['east', 'north', 'west'].map((host) => start(t, [...args, host], env))
  await eventually(() => standbysOf(hosts).length >= 3, 'the partitions are paired')
  const client = await connectPartitions({ layout: 'partitions.jsonc', token: tokenOf('ann') })
  const balances = Promise.all([0, 1, 2].map((index) => client.partition(index).query('balance')))
  t.strictSame(await balances.finally(() => client.close()), [10n, 11n, 12n])
  // The start has rewritten the file from this version's own placement.
  const placement = 'partitions/bank.placement.json'
  t.strictSame(readJson(placement), readJson(`${release}data/${placement}`))
})
