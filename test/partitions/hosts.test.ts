// suite: integration, alone
/** `hotpair run`, `status` and the client with a partitions file, on real processes and one broker. */

import { execFileSync } from 'node:child_process'
import { connectPartitions, partitionOf } from 'hotpair/client'
import t from 'tap'
import { startEtcd } from '../../examples/brokers/servers.js'
import { codeOf } from '../member/support.js'
import { eventually, soon, timing } from '../support/timing.js'
import { openNats, openSite, readStream } from './support.js'

const hosts = { h1: '127.0.0.11', h2: '127.0.0.12' }
const keys = ['a', 'b', 'c', 'd', 'é', '7']
const keysOf = (index) => keys.filter((key) => partitionOf(key, 2) === index)

const [nats, etcd] = [await openNats(t, 1, 2), await startEtcd()]
t.teardown(() => etcd.close())
const arbiter = { etcd: { endpoints: `http://${etcd.address}` } }
const settings = {
  partitions: 2,
  hosts,
  arbiter,
  ...timing,
  warmup: false,
  service: {},
  storage: { folder: 'data' },
}
const site = await openSite(t, 'accounts', { ...settings, nats: { servers: nats.servers } })
const original = site.file
const logged = (name, pattern) =>
  eventually(() => pattern.test(site.hosts.get(name).log), `${name} has logged ${pattern}`)
const balancesOf = (index, amount) => Object.fromEntries(keysOf(index).map((key) => [key, amount]))

site.start('h1', 'h2', 'h4')
await site.untilBalanced()
const client = await connectPartitions({ layout: site.file })
t.teardown(() => client.close())

t.test('status shows all partitions, or one', async (t) => {
  const { code, out } = await site.command('status')
  t.equal(code, 0)
  t.match(out, /^OK {2}site: 2 of 2 partitions can fail over\nprimaries: h1 1, h2 1, h4 0\n/)
  t.match(out, /\n1 +OK +a on h2 +b on h1, standby /)
  const one = await site.command('status', '--partition', '1', '--json')
  t.equal(JSON.parse(one.out).pair, 'site-1of2')
})

t.test('the client and the broker send a key to the same partition', async (t) => {
  for (const key of keys) {
    t.equal(await client.for(key).call('deposit', { key, amount: 1 }), 1)
    await nats.client.publish(`site.key.${key}`, '10')
  }
  for (const index of [0, 1]) {
    const expected = keysOf(index).map((key) => `${key} 11`)
    t.strictSame(await readStream(nats, `site_out_${index}_default`, expected.length), expected)
    t.strictSame(await client.partition(index).query('balances'), balancesOf(index, 11))
  }
})

t.test('a message in the wrong partition is reported and not processed', async (t) => {
  await nats.client.publish(`site.in.0.${keysOf(1)[0]}`, '5')
  await logged('h1', /partition 0: .*belongs to partition 1 of 2/)
  t.strictSame(await client.partition(0).query('balances'), balancesOf(0, 11))
})

t.test('a client with another partition count is refused', async (t) => {
  const connecting = connectPartitions({ layout: { ...site.file, partitions: 1 } })
  t.equal(await codeOf(connecting), 'ERR_HOTPAIR_PARTITIONS')
})

t.test('a reload that would move both members is refused', async (t) => {
  site.file = { ...original, placement: { 0: ['h2', 'h4'] } }
  site.reload('h1')
  site.file = original
  await logged('h1', /not reloaded: both members of partition 0/)
  t.equal((await site.command('status')).code, 0)
})

t.test('a primary moves to a new host while calls go on', async (t) => {
  const [key] = keysOf(0)
  let isMoving = true
  const balances = []
  const calling = (async () => {
    while (isMoving) {
      balances.push(await client.for(key).call('deposit', { key, amount: 1 }))
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
  })()
  site.file = { ...original, placement: { 0: ['h4', 'h2'] } }
  // The worst order: the new member and the one that stays must both wait for the old one.
  site.reload('h4', 'h2')
  await Promise.all([logged('h4', /h4 runs 0a/), logged('h2', /h2 runs[\s\S]*h2 runs/)])
  t.notMatch(site.hosts.get('h4').log, /partition 0: .*status page/)
  site.reload('h1')
  await logged('h4', /partition 0: status page/)
  await site.untilBalanced()
  isMoving = false
  await calling
  t.strictSame(
    balances,
    balances.map((_, at) => 12 + at),
  )
  t.match((await site.command('status')).out, /primaries: h1 0, h2 1, h4 1/)
})

t.test('a worker that dies is restarted, and its member a becomes primary again', async (t) => {
  const [supervisor, worker] = site.pids('h2')
  const prlimit = (...args) => execFileSync('prlimit', [`--pid=${supervisor}`, ...args]).toString()
  const limit = prlimit('--nofile', '--output=SOFT', '--noheadings').trim()
  // Without file descriptors the first restart fails. The supervisor must outlive that, because
  // its other workers would end with it.
  prlimit('--nofile=3:')
  process.kill(worker, 'SIGKILL')
  await logged('h2', /ended with SIGKILL; restarting it/)
  await logged('h2', /failed: .*EMFILE; restarting it/)
  prlimit(`--nofile=${limit}:`)
  t.strictSame(await client.partition(1).query('balances'), balancesOf(1, 11))
  await site.untilBalanced()
  t.not(site.pids('h2')[1], worker)
})

t.test('a move that begins while the peer is down waits for it, and keeps the state', async (t) => {
  await site.kill('h1')
  site.file = { ...site.file, placement: { ...site.file.placement, 1: ['h4', 'h1'] } }
  site.reload('h4', 'h2')
  await logged('h4', /partition 1: the member waits, because h2 still runs it/)
  site.start('h1')
  await site.untilBalanced()
  t.match((await site.command('status')).out, /primaries: h1 0, h2 0, h4 2/)
  t.strictSame(await client.partition(1).query('balances'), balancesOf(1, 11))
})

t.test('status with an outdated file is not OK', async (t) => {
  const current = site.file
  site.file = original
  const { code, out } = await site.command('status')
  site.file = current
  t.equal(code, 1)
  t.match(out, /partition 0: the pair has member a at 127.0.0.14:\d+, but this file on h1/)
})

t.test('a member from an outdated file stops when its peer returns', async (t) => {
  const current = site.file
  await site.kill('h4')
  // Its file does not know the address at which the real member b runs.
  const outdated = { hosts: { h1: '127.0.0.11', old: '127.0.0.15' }, nats: undefined }
  site.file = { ...current, ...outdated, placement: { 0: ['h4', 'old'], 1: ['h4', 'h1'] } }
  site.start('old')
  site.file = current
  await logged('old', /partition 0: status page/)
  site.start('h4')
  await logged('old', /partition 0: .*to stopped/)
  await site.untilBalanced()
  await site.kill('old')
  t.strictSame(Object.keys(await client.partition(0).query('balances')).sort(), keysOf(0).sort())
})

t.test('a host does not start if both members of a stored partition have moved', async (t) => {
  const current = site.file
  await site.kill('h1')
  site.file = { ...current, placement: { 0: ['h4', 'h2'], 1: ['h1', 'h4'] } }
  site.start('h1')
  site.file = current
  t.equal(await soon(site.hosts.get('h1').ended, 'h1 has ended'), 1)
  t.match(site.hosts.get('h1').log, /both members of partition 1 .*ERR_HOTPAIR_PARTITIONS/)
})

t.test('a changed count is refused by a peer, the storage and the streams', async (t) => {
  const moved = site.file
  const refusal = async (changes) => {
    site.file = { ...moved, partitions: 1, placement: { 0: ['h4', 'h2'] }, ...changes }
    site.start('h4')
    t.equal(await soon(site.hosts.get('h4').ended, 'h4 has ended'), 1)
    t.match(site.hosts.get('h4').log, /ERR_HOTPAIR_PARTITIONS/)
    return site.hosts.get('h4').log
  }
  const stop = (name) => site.hosts.get(name).child.kill() && soon(site.hosts.get(name).ended, name)
  await client.close()
  t.equal(await stop('h4'), 0)
  t.match(await refusal({}), /holds the state of 2 partitions/)
  t.match(await refusal({ storage: undefined }), /h2 runs site-0of2/)
  t.equal(await stop('h2'), 0)
  t.match(await refusal({ storage: undefined }), /stream site_in_0 was created for 2/)
})
