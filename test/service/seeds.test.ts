/**
 * Random faults on a simulated service, judged from the clients' records. SEEDS=500 runs more, and
 * SEED=7 starts elsewhere. Every third seed has tables and timeouts so small that calls fail.
 */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { ledger, Records, violations } from './ledger.js'

const first = Number(process.env.SEED ?? 1)
const count = Number(process.env.SEEDS ?? 9)
t.setTimeout(900_000)

async function run(seed) {
  const random = seededRandom(seed + 1_000_000)
  const below = (bound) => Math.floor(random() * bound)
  const isTight = seed % 3 === 0
  const limits = isTight ? { sessions: 12, replyBytes: 1_024 } : {}
  const options = { seed, latencyMs: 0.1 + 2 * random(), hangAfterMs: 100 }
  const pair = await simulateService({ ...ledger, limits }, options)
  const clients = Array.from({ length: 16 }, () => pair.connect())
  const records = new Records()
  const events = []
  const listener = pair.connect()
  const subscription = listener.subscribe('ids')
  await pair.run(listener.query('length'))
  const listening = (async () => {
    for await (const id of subscription) events.push(id)
  })()

  const work = async (ms, chance) => {
    for (const end = pair.nowMs + ms; pair.nowMs < end; await pair.advance(0.5)) {
      if (random() > chance) continue
      const client = clients[below(clients.length)]
      for (let burst = 1 + below(4); burst > 0; burst--) {
        const id = `id-${records.operations.length}`
        const timeoutMs = isTight && random() < 0.2 ? 1 + below(100) : undefined
        const idempotencyKey = random() < 0.2 ? id : undefined
        if (random() < 0.3) void records.query(client)
        else void records.append(client, id, { timeoutMs, idempotencyKey })
      }
    }
  }
  const faults = [
    (id) => pair.kill(id),
    (id) => pair.restart(id),
    (id) => pair.close(id),
    (id) => pair.stop(id, 20 + below(300)),
    (id) => pair.hang(id, 20 + below(300)),
    () => pair.switchover(),
    () => pair.breakLink(),
    (id) => pair.disconnectClients(id),
  ]
  for (let round = 0; round < 10; round++) {
    await work(5, 0.8)
    const standby = pair.primary === 'a' ? 'b' : 'a'
    faults[below(faults.length)](random() < 0.7 ? pair.primary : standby)
    await work(5, 0.8)
    if (random() < 0.3) pair.disconnectClients(random() < 0.5 ? 'a' : 'b')
    await work(350, 0.03)
    for (const id of ['a', 'b']) pair.start(id)
    while (!pair.isPaired && pair.nowMs < 60_000) await work(5, 0.3)
  }
  await pair.until(() => records.operations.every(({ ended }) => ended !== undefined))
  await pair.advance(50)
  const ids = await pair.query('ids')
  await pair.until(() => events.length >= ids.length)
  await pair.run(Promise.all([listener.close(), listening]))
  await pair.assertWhole()
  return { ids, events, found: violations(records.operations, ids, { mayFail: isTight }) }
}

for (let seed = first; seed < first + count; seed++) {
  t.test(`seed ${seed}`, async (t) => {
    const { ids, events, found } = await run(seed)
    t.same(found, [])
    t.ok(ids.length > 200, 'calls were made')
    t.same(events, ids, 'the subscriber got each event once, in order')
  })
}
