/** What clients see while the members of a service run different code. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineService } from 'hotpair/service'
import t from 'tap'
import { fingerprintOf, setSourceFile } from '#lib/service/fingerprint.js'
import { eventually, soon } from '../support/timing.js'
import { failureOf, openClient, openServer, openServers } from './support.js'

const init = () => ({ balance: 0 })
const deposit = (state, amount) => (state.balance += amount)
const queries = { balance: ({ balance }) => balance }
const first = defineService({ init, commands: { deposit }, queries })

/** Replaces the standby of a pair that runs `first`. */
async function deploy(t, service) {
  const { primary, standby, ports } = await openServers(t, first)
  const id = standby.member.status().member
  await primary.call('deposit', 1)
  await standby.close()
  return { primary, standby: await openServer(t, service, [id, ports]) }
}

const untilPaired = ({ member }) => soon(member.until('paired'), 'both are paired')

t.test('a command that only the standby has runs on neither member', async (t) => {
  const refund = (state, amount) => (state.balance -= amount)
  const { primary, standby } = await deploy(t, { ...first, commands: { deposit, refund } })
  await untilPaired(standby)
  t.same(standby.member.status().mixed.missingCommands, ['refund'])
  for (const server of [primary, standby]) {
    t.equal(await failureOf(server.call('refund', 1)), 'UNKNOWN_COMMAND not-executed')
  }
  await primary.close()
  t.same([await standby.query('balance'), await standby.call('refund', 1)], [1, 0])
})

t.test('a renamed command runs once under either name, on either version', async (t) => {
  const renamed = { ...first, commands: { credit: deposit }, renamed: { deposit: 'credit' } }
  const { primary, standby } = await deploy(t, renamed)
  await untilPaired(standby)
  const client = await openClient(t, [primary, standby])
  t.equal(await client.call('deposit', 2, { idempotencyKey: 'k' }), 3)
  t.equal(await standby.call('credit', 4), 7)
  await primary.close()
  t.equal(await client.call('credit', 2, { idempotencyKey: 'k' }), 3)
  t.equal(await client.call('deposit', 1), 8)
  t.same(standby.faults, [])
})

t.test('a member that answers differently passes its own calls to the primary', async (t) => {
  const doubled = (state, amount) => (state.balance += 2 * amount)
  const { primary, standby } = await deploy(t, { ...first, commands: { deposit: doubled } })
  await untilPaired(standby)
  t.equal(await standby.call('deposit', 1), 2)
  t.equal(await standby.call('deposit', 1), 3)
  t.match(standby.faults, [{ code: 'ERR_HOTPAIR_RESULTS_DIFFER' }])
  await eventually(() => primary.member.status().mixed.awaitsHandover, 'the primary knows')
  await primary.close()
  t.equal(await standby.call('deposit', 1), 5)
})

t.test('changed code without a new version refuses a state that does not fit', async (t) => {
  const changed = { ...first, init: () => ({ balance: 0, fees: 0 }) }
  const { primary, standby } = await deploy(t, changed)
  await eventually(() => standby.faults.length > 0, 'the transfer fails')
  t.match(standby.faults[0], { code: 'ERR_HOTPAIR_MIGRATE', message: /state\.fees/ })
  t.equal(standby.member.status().mixed.awaitsHandover, false)
  t.equal(await primary.call('deposit', 1), 2)
})

t.test('the version of a service is the default of appVersion', async (t) => {
  const { primary, standby } = await deploy(t, {
    ...first,
    version: '7',
    migrate: (state) => state,
  })
  await untilPaired(standby)
  t.equal(primary.member.status().mixed.versions.appVersion, '7')
})

t.test('the fingerprint covers imported code, but not its path', async (t) => {
  const root = t.testdir()
  const fingerprintIn = (folder, fee) => {
    const service = { ...first }
    mkdirSync(join(root, folder))
    writeFileSync(join(root, folder, 'app.js'), "import { fee } from './fee.js'")
    writeFileSync(join(root, folder, 'fee.js'), `export const fee = ${fee}`)
    setSourceFile(service, join(root, folder, 'app.js'))
    return fingerprintOf(service, true)
  }
  const original = fingerprintIn('one', 1)
  t.equal(fingerprintIn('same', 1), original)
  t.not(fingerprintIn('other', 2), original)
})

t.test('renamed must name a handler, and not an existing one', async (t) => {
  for (const renamed of [{ old: 'nothing' }, { deposit: 'deposit' }, [], { '': 'deposit' }]) {
    t.throws(() => defineService({ ...first, renamed }), { code: 'ERR_HOTPAIR_CONFIG' })
  }
})
