/** Members in processes of their own: kills, cold starts, and a clean exit. */

import { assertCleanExit, assertNoConflict, processesOf } from './nats-processes.js'
import { ids, test } from './nats-site.js'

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

test('a process exits after close()', (t) => assertCleanExit(t))
