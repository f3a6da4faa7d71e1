// suite: integration, alone
/** Members in processes of their own: kills, cold starts, and a clean exit. */

import { assertCleanExit, assertNoConflict, processesOf } from './nats-processes.js'
import { ids, test } from './nats-site.js'
import { readChain } from './programs/chain.js'

test('a kill of the primary, of both members, and a clean stop, under traffic', async (t) => {
  const { site, pair, work } = await processesOf(t)
  const stop = site.traffic(() => pair.pause(20))
  const killed = await work()
  await pair.kill(killed)
  await site.untilStored(site.sent.length + 20)
  pair.start(killed)
  for (const signal of ['SIGKILL', 'SIGTERM']) {
    await work()
    await pair.kill(ids, signal)
    // Without its first messages, the input cannot be replayed from the beginning.
    if (signal === 'SIGTERM') await site.streams.purge('IN', { seq: await site.lastSeq() })
    for (const id of ids) pair.start(id)
  }
  await work()
  await stop()
  await site.assertExact('the outputs are those of one uninterrupted process')
  assertNoConflict(t, pair)
})

test('with tables, only one run of each message has an effect through a kill', async (t) => {
  const { site, pair, work } = await processesOf(t, {}, './programs/chain.js')
  const stop = site.traffic(() => pair.pause(20))
  await pair.kill(await work())
  await site.untilStored(site.sent.length + 20)
  await stop()
  t.strictSame(readChain(await site.texts(site.sent.length)), site.sent)
  assertNoConflict(t, pair)
})

test('a process exits after close()', (t) => assertCleanExit(t))
