// suite: integration, alone
/** A channel for each device, with `limits.channels` in the definition. */

import { connect } from 'hotpair/client'
import t from 'tap'
import { ids, ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const source = `export const service = {
  tables: { pumps: {} },
  limits: { channels: 1_001 },
  commands: { start: (_, pump, ctx) => ctx.send(Buffer.from('ON'), { channel: 'pump/' + pump }) },
  deliver: ({ channel, number }) => console.log(JSON.stringify({ type: 'sent', channel, number })),
}`

t.test('1,000 channels continue through a kill, and a restart of both', async (t) => {
  const pair = await ProcessPair.create(t, '', { service: {}, storage: { sync: 'always' } })
  pair.module = pair.write('pumps.mjs', source)
  await pair.startBoth()
  const client = await connect({ endpoints: Object.values(pair.listen), timeoutMs: 60_000 })
  t.teardown(() => client.close())
  const startAll = async (round) => {
    await Promise.all(Array.from({ length: 1_000 }, (_, pump) => client.call('start', pump)))
    const sent = () => pair.lines('sent').filter(({ number }) => number === round)
    await eventually(() => new Set(sent().map(({ channel }) => channel)).size === 1_000, 'all')
  }
  await startAll(1)
  const { primary, standby } = await pair.roles()
  await pair.kill(primary)
  await startAll(2)
  await pair.kill(standby)
  for (const id of ids) pair.start(id)
  await startAll(3)
  await client.call('start', 'last')
  await t.rejects(client.call('start', 'one more'), { message: 'raise limits.channels' })
  t.same(
    pair.lines('fault').filter(({ error }) => error.code === 'ERR_HOTPAIR_OUTPUT'),
    [],
  )
})
