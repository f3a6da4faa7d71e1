// suite: integration, alone
/** Viewers of a pair under `hotpair run`, with TLS between the members, a witness and storage. */

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import { connect as connectWeb } from 'hotpair/web'
import t from 'tap'
import { eventually } from '../support/timing.js'
import { createDeployment, token } from './bank.js'

/** One in this many viewers uses HTTP, which costs this process the most. `test:full` passes 1. */
const webEvery = Number(process.argv[2] ?? 5)

/** The reply differs between versions, so that a deployment takes the standby out of sync. */
const moduleText = (version) => `export const canWatch = (topic) => topic === 'count'
export const service = {
  init: () => ({ count: 0 }),
  commands: { add: (state, _, ctx) => (ctx.publish('count', ++state.count), ${version}) },
  queries: { count: (state) => state.count },
}`

t.test('1,000 viewers that join during traffic and five kills see no gap or repeat', async (t) => {
  const pair = await createDeployment(t, moduleText(1), { canWatch: true, behindTlsProxy: true })
  await pair.startWitness()
  await pair.startBoth()
  const access = { token, timeoutMs: 120_000 }
  const openWeb = (...members) =>
    connectWeb({ ...access, endpoints: members.map((id) => `http://${pair.http[id]}`) })
  const [web, node] = [
    await openWeb('a', 'b'),
    await connect({ ...access, endpoints: Object.values(pair.listen) }),
  ]
  const stop = new AbortController()
  const { signal } = stop
  t.teardown(() => Promise.all([stop.abort(), web.close(), node.close()]))

  const [shown, faults] = [[], []]
  const view = async (client) => {
    const at = shown.push(undefined) - 1
    for await (const { state, event } of client.watch('count', { query: 'count' })) {
      const isNext = shown[at] === undefined ? state !== undefined : event === shown[at] + 1
      if (!isNext) faults.push({ at, after: shown[at], state, event })
      shown[at] = state ?? event
    }
  }
  let count = 0
  const add = async (client) => {
    await client.call('add', undefined, { signal })
    count += 1
  }
  const join = (viewers) => {
    for (let left = viewers; left > 0; left--) void view(shown.length % webEvery === 0 ? web : node)
    return Promise.all([web, node].map(add))
  }
  const untilShown = async () => {
    const wanted = count
    await eventually(() => shown.every((each) => each >= wanted), 'every viewer is up to date')
  }
  let isAdding = true
  const adding = (async () => {
    for (; isAdding; await pair.pause(500)) await Promise.all([node, node, web].map(add))
  })()

  for (let kill = 0; kill < 5; kill++) {
    const { primary } = await pair.roles()
    await pair.untilStatus(primary, ({ readiness }) => readiness.isReady)
    for (let group = 0; group < 4; group++) await join(25)
    const joining = join(50)
    await sleep(kill)
    await Promise.all([joining, pair.kill(primary), join(50)])
    pair.start(primary)
    await pair.untilReady(primary)
  }
  await untilShown()
  t.same([shown.length, faults], [1_000, []])

  const { primary, standby } = await pair.roles()
  pair.module = pair.write('second.mjs', moduleText(2))
  await pair.restart(standby)
  await pair.untilStatus(standby, ({ role, mixed }) => role === 'loading' && mixed?.awaitsHandover)
  const relayed = await openWeb(standby)
  t.teardown(() => relayed.close())
  void view(relayed)
  await untilShown()
  await add(relayed)
  await untilShown()
  await pair.stop(primary)
  isAdding = false
  await Promise.all([adding, add(web)])
  await untilShown()
  t.same(
    [[...new Set(shown)], faults],
    [[count], []],
    'nor in a deployment, at a member that is out of sync',
  )
})
