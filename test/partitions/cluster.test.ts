// suite: full
/**
 * Eight partitions on three hosts, with three NATS nodes and etcd, fed the demo's 200,000 flights
 * through the loss of a host, the loss of a broker node and a move.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { partitionOf } from 'hotpair/client'
import t from 'tap'
import { secret } from '../../benchmarks/support/orders.js'
import { startEtcd } from '../../examples/brokers/servers.js'
import { expectedOutputs } from '../../examples/demo/oracle.js'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { openNats, openSite, persist, readStream } from './support.js'

const count = 8
const batch = 50

t.setTimeout(600_000)

/** Publishes one partition's records in order and once each, whatever happens to the brokers. */
async function produce({ manager, client }, index, records, pace) {
  const stored = () =>
    persist('the input stream answers', () => manager.streams.info(`site_in_${index}`))
  for (let next = 0; next < records.length;) {
    const publishing = records.slice(next, next + batch).map(({ key, text }, at) => {
      return client.publish(`site.key.${key}`, text, { expect: { lastSequence: next + at } })
    })
    const results = await Promise.allSettled(publishing)
    const isStored = results.every(({ status }) => status === 'fulfilled')
    next = isStored ? next + results.length : (await stored()).state.last_seq
    pace.sent[index] = next
    await sleep(pace.pauseMs)
  }
}

/** Resolves once every partition that still has records coming has produced further outputs. */
async function untilFlowing({ manager }, pace, records) {
  for (let index = 0; index < count; index += 1) {
    const outputs = async () =>
      (await manager.streams.info(`site_out_${index}_outlier`)).state.last_seq
    const before = await persist('the output stream answers', outputs)
    await persist(`partition ${index} sends`, async () => (await outputs()) > before)
    t.ok(pace.sent[index] < records[index].length, `partition ${index} is still being fed`)
  }
}

const logsOf = (site) => Array.from(site.hosts.values(), ({ log }) => log).join('')

/** Whether member `a` has stepped down, as in a slow election of the brokers. It does not fail back then. */
function hasLostBroker(site, index) {
  const line = `partition ${index}: \\S+ \\S+ +a +role [^:]+: only its peer can use the broker`
  return new RegExp(line).test(logsOf(site))
}

t.test('each partition has the output of one uninterrupted process', async (t) => {
  const records = Array.from({ length: count }, () => [])
  for (const text of loadRecords(flights())) {
    const key = JSON.parse(text).distance
    records[partitionOf(key, count)].push({ key, text })
  }
  const nats = await openNats(t, 3, count)
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const site = await openSite(t, 'outliers', {
    partitions: count,
    secret,
    arbiter: { etcd: { endpoints: `http://${etcd.address}` } },
    nats: { servers: nats.servers },
    storage: { folder: 'data' },
  })
  site.start('h1', 'h2', 'h3', 'h4')
  await site.untilBalanced()
  t.match((await site.command('status')).out, /primaries: h1 3, h2 3, h3 2, h4 0/)
  const pace = { pauseMs: 400, sent: [] }
  const producing = Promise.all(records.map((own, index) => produce(nats, index, own, pace)))
  await untilFlowing(nats, pace, records)

  t.comment('the loss of a host')
  await site.kill('h1')
  await untilFlowing(nats, pace, records)
  t.equal((await site.command('status')).code, 1)
  site.start('h1')
  await site.untilBalanced()

  t.comment('the loss of a broker node')
  const { cluster } = await nats.manager.streams.info('site_out_0_outlier')
  const lost = nats.brokers[Number(cluster.leader.slice(1))]
  await lost.stop()
  await untilFlowing(nats, pace, records)

  t.comment('the move of a primary')
  site.file = { ...site.file, placement: { 1: ['h4', 'h3'] } }
  site.reload('h4', 'h3', 'h2', 'h1')
  const isSettled = ({ outlook }, index) =>
    outlook?.ruler === 'a' || (index !== 1 && hasLostBroker(site, index))
  await site.until(
    'all partitions are paired, with a as primary unless it has lost the broker',
    ({ state, partitions }) => state === 'ok' && partitions.every(isSettled),
  )
  t.match((await site.command('status')).out, /^1 +OK +a on h4 +b on h3, standby/m)
  await untilFlowing(nats, pace, records)

  await lost.start()
  pace.pauseMs = 0
  await producing
  for (const [index, own] of records.entries()) {
    const expected = expectedOutputs(own.map(({ text }) => text))
    const found = await readStream(nats, `site_out_${index}_outlier`, expected.length)
    const differs = expected.findIndex((text, at) => text !== found[at])
    t.strictSame([found.length, differs], [expected.length, -1], `partition ${index}`)
    t.comment(`partition ${index}: ${own.length} records, ${found.length} outputs`)
  }
  t.notMatch(
    logsOf(site),
    /ERR_HOTPAIR_(DIVERGED|OUTPUTS_REPEATED|MESSAGE|STATE_LOST|INPUTS_LOST|OUTPUT_CONF)/,
  )
})
