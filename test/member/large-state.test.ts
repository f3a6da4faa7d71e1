// suite: integration, alone
/** A plain state of 50 MB is transferred and compared. */

import { serialize } from 'node:v8'
import t from 'tap'
import { eventually } from '../support/timing.js'
import { collect, nextEvent, openPair } from './support.js'

type Orders = Map<number, { quantity: number; readonly note: string }>

const entries = 400_000

function createOrders(): Orders {
  const note = (id: number) => `${id}`.padEnd(100, '.')
  return new Map(Array.from({ length: entries }, (_, id) => [id, { quantity: 1, note: note(id) }]))
}

t.test('a divergence in one entry is found, and the standby resynchronizes', async (t) => {
  const app = { init: createOrders, process() {}, deliver() {} }
  // Both members share this event loop, which a transfer blocks for seconds.
  const changes = { digestEvery: 1, ackTimeoutMs: 60_000, hangAfterMs: 60_000, stateCheckMs: 0 }
  const { first, second } = await openPair<Orders>(t, () => app, changes)
  t.ok(Number(first.read((orders) => serialize(orders).length)) > 50_000_000)
  const faults = collect(second, 'fault')
  const resync = nextEvent(second, 'resync')
  // Early in the walk, so that the test is short. `sliced-digest.test.ts` covers the ends.
  const order = (orders: Orders) => orders.get(entries / 4) ?? { quantity: 0 }
  second.read((orders) => order(orders).quantity++)
  await first.receive(Buffer.of(1))
  t.match(await resync, { reason: 'state' })
  t.strictSame(
    faults.map(({ error }) => error.code),
    ['ERR_HOTPAIR_DIVERGED'],
  )
  await eventually(() => second.role === 'standby', 'the standby is back')
  t.equal(
    second.read((orders) => order(orders).quantity),
    1,
  )
  t.strictSame(first.status().problems, [])
})
