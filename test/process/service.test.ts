// suite: integration, timed
/** Services in real processes that are killed, frozen and switched over while clients call them. */

import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import { OrderBook } from 'nodejs-order-book'
import t from 'tap'
import { Child } from '../../benchmarks/support/child.js'
import { freePorts } from '../../examples/demo/ports.js'
import { openWitness, secret } from '../arbiter/witness/world.js'
import { Records, violations } from '../service/ledger.js'
import { failureOf } from '../service/support.js'
import { eventually, shortTiming, soon, timing, windowOf } from '../support/timing.js'

t.jobs = 3
const rounds = Number(process.argv[2] ?? 12)

/** A witness keeps a stall of the machine from causing a split brain. */
async function openProcesses(t, service, changes = {}) {
  const witness = await openWitness(t, [{ name: 'test', secrets: [secret] }])
  const port = await freePorts(6, [])
  const at = (offset) => `127.0.0.1:${port + offset}`
  const endpoints = [at(4), at(5)]
  const children = []
  t.teardown(() => Promise.all(children.map((child) => child.end())))
  const start = async (index) => {
    children[index] = await Child.start(new URL('./service-member.js', import.meta.url))
    const options = {
      pair: 'test',
      member: 'ab'[index],
      members: { a: at(0), b: at(2) },
      secret,
      arbiter: { witness: { address: `127.0.0.1:${witness.port}`, timeoutMs: 5_000 } },
      ...timing,
      warmup: false,
      listen: endpoints[index],
      ...changes,
    }
    await children[index].ask('open', { service, options })
  }
  const statuses = () => Promise.all(children.map((child) => child.ask('status')))
  /** Waits until a takeover would succeed, and returns the primary's index. */
  const ready = async () => {
    let primary = -1
    await eventually(async () => {
      const all = await statuses()
      primary = all.findIndex(({ role }) => role === 'primary')
      return primary >= 0 && all.every(({ isReady, epoch }) => isReady && epoch === all[0].epoch)
    }, 'the pair is ready')
    return primary
  }
  const takeover = (former) =>
    eventually(
      async () => (await children[1 - former].ask('status')).role === 'primary',
      'a takeover',
    )
  const faults = {
    async kill(primary) {
      await children[primary].end()
      await takeover(primary)
      await start(primary)
    },
    async freeze(primary) {
      children[primary].signal('SIGSTOP')
      await takeover(primary)
      await sleep(100)
      children[primary].signal('SIGCONT')
    },
    switchover: (primary) => children[primary].ask('switchover'),
  }
  await Promise.all([start(0), start(1)])
  const client = async () => {
    const connected = await connect({ endpoints, timeoutMs: 120_000 })
    t.teardown(() => void connected.close())
    return connected
  }
  return { ready, faults, client, statuses }
}

t.test('16 clients through kills, freezes and switchovers', async (t) => {
  const { ready, faults, client } = await openProcesses(t, 'ledger', windowOf(1_500))
  const records = new Records()
  const listener = await client()
  const events = []
  const subscription = listener.subscribe('ids')
  await listener.query('length')
  const listening = (async () => {
    for await (const id of subscription) events.push(id)
  })()
  let isDone = false
  // Clients call without a pause around each fault, and seldom while the pair recovers.
  let busyUntil = 0
  const bursts = new EventEmitter().setMaxListeners(0)
  const working = Array.from({ length: 16 }, async (_, index) => {
    const own = await client()
    for (let count = 0; !isDone; count++) {
      const appends = Array.from({ length: 1 + (index % 3) }, (_, at) => `${index}.${count}.${at}`)
      await Promise.all([...appends.map((id) => records.append(own, id)), records.query(own)])
      if (Date.now() > busyUntil)
        await Promise.race([sleep(400 + 25 * index), once(bursts, 'begin')])
    }
  })
  for (let round = 0; round < rounds; round++) {
    const primary = await ready()
    busyUntil = Date.now() + 180
    bursts.emit('begin')
    await sleep(130)
    await Object.values(faults)[round % 3](primary)
  }
  isDone = true
  await soon(Promise.all(working), 'every call is answered')
  const ids = await listener.query('ids')
  t.same(violations(records.operations, ids), [])
  t.ok(ids.length > 1_000, `${ids.length} commands in ${records.operations.length} calls`)
  await eventually(() => events.length >= ids.length, 'the subscriber has caught up')
  t.ok(events.join() === ids.join(), 'the subscriber got each event once, in order')
  await Promise.all([listener.close(), listening])
})

t.test(
  'the order book survives kills, and matches a local one',

  async (t) => {
    const { ready, faults, client, statuses } = await openProcesses(t, 'exchange', {
      digestEvery: 20,
    })
    const exchange = await client()
    const local = new OrderBook()
    const mismatches = []
    let count = 0
    const trade = async () => {
      const order = {
        side: count % 2 ? 'buy' : 'sell',
        size: 1 + (count % 7),
        price: 95 + ((count * 7) % 11),
      }
      count += 1
      const { id, filled, quantityLeft } = await exchange.call('limit', order)
      const expected = local.limit({ ...order, id })
      const isSame = `${filled}` === `${expected.done.map((each) => each.id)}`
      if (!isSame || quantityLeft !== expected.quantityLeft) mismatches.push(order)
      return id
    }
    const resting = await exchange.call('limit', { side: 'buy', size: 1, price: 1 })
    local.limit({ side: 'buy', size: 1, price: 1, id: resting.id })
    const stamped = await exchange.query('order', resting.id)
    for (let round = 0; round < 5; round++) {
      const primary = await ready()
      const { comparedAt } = (await statuses())[1 - primary]
      await eventually(async () => {
        await Promise.all(Array.from({ length: 20 }, trade))
        return (await statuses())[1 - primary].comparedAt > comparedAt
      }, 'the members have compared their books')
      t.notMatch((await statuses()).map(({ faults }) => faults).join(), 'DIVERGED')
      const trades = Array.from({ length: 100 }, trade)
      await trades[0]
      await Promise.all([faults.kill(primary), ...trades])
      t.equal(await exchange.query('price'), local.marketPrice)
    }
    t.same(mismatches, [])
    t.same(await exchange.query('depth'), local.depth())
    t.same(await exchange.query('order', resting.id), stamped, 'an order keeps its time')
  },
)

t.test(
  "with onSuspect 'skip', a call that hangs the primary fails and is not sent again",

  async (t) => {
    const { ready, client } = await openProcesses(t, 'ledger', {
      onSuspect: 'skip',
      ...shortTiming,
    })
    const caller = await client()
    await ready()
    await caller.call('append', 'before')
    const [poisoned, after] = [failureOf(caller.call('poison')), caller.call('append', 'after')]
    t.same([await poisoned, await after], ['SUSPECT not-executed', 2])
  },
)
