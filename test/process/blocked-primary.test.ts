// suite: integration, alone
/** A primary that reaches neither its peer nor the witness cannot know whether it was replaced. */

import { once } from 'node:events'
import { connect as connectTcp, createServer } from 'node:net'
import { connect } from 'hotpair/client'
import t from 'tap'
import { ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const source = `export default {
  strict: true,
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
  queries: { count: ({ count }) => count },
}`

t.test('a client behind one address looks for another member, and is served again', async (t) => {
  const pair = await ProcessPair.create(t, '', { service: {}, operator: {}, windowMs: 2_000 })
  pair.module = pair.write('service.mjs', source)
  await pair.startWitness()
  await pair.startBoth()
  const { primary, standby } = await pair.untilPaired()
  let connections = 0
  const balancer = createServer((near) => {
    const far = connectTcp(Number(pair.listen[primary].split(':')[1]), '127.0.0.1')
    connections += 1
    near.on('error', () => far.destroy()).pipe(far)
    far.on('error', () => near.destroy()).pipe(near)
  })
  await once(balancer.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void balancer.close())
  const client = await connect({ endpoints: [`127.0.0.1:${balancer.address().port}`] })
  t.teardown(() => void client.close())
  const counts = client.live('count')
  t.match(await counts.next(), { value: 0 })

  await pair.kill('witness')
  await pair.kill(standby)
  const before = connections
  await eventually(() => connections > before + 2, 'the idle client tries further connections')
  await pair.startWitness()
  t.equal(await client.call('add'), 1)
  t.match(await counts.next(), { value: 1 })
})
