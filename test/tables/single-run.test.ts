// suite: integration
/** With `repeatLongQueries: false`, one call of a long query never runs on both members. */

import { setTimeout as sleep } from 'node:timers/promises'
import { longQuery } from 'hotpair/service'
import { connect } from 'hotpair/web'
import t from 'tap'
import { callKinds } from '#lib/calls/messages.js'
import { Session } from '#lib/client/session.js'
import { parseService } from '#lib/service/definition.js'
import { LongQueries } from '#lib/service/gateway/tables/long-queries.js'
import { serve } from '../service/http-support.js'
import { failureOf, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { codeOf, scripted, simulate } from './support.js'

/** Only the first run of `report` never ends. */
function reporting(repeatLongQueries = false) {
  const runs = { count: 0 }
  const report = longQuery(() => (++runs.count === 1 ? new Promise(() => {}) : 'done'))
  return { runs, parts: { queries: { report }, repeatLongQueries } }
}

for (const fault of ['failover', 'switchover', 'disconnect']) {
  t.test(`it fails after a ${fault}, and the next call runs`, async (t) => {
    const { runs, parts } = reporting()
    const { pair, ...faults } = await simulate(parts)
    const client = pair.connect()
    const result = failureOf(client.query('report', 1))
    await pair.until(() => runs.count === 1)
    await (faults[fault]?.() ?? pair.disconnectClients())
    t.strictSame([await pair.run(result), runs.count], ['LONG_QUERY executed', 1])
    // The client may reach the standby first, and then moves once more.
    await pair.advance(1_000)
    t.equal(await pair.run(client.query('report', 2)), 'done')
  })
}

t.test('it does not start before its client has the ticket', async (t) => {
  const { runs, parts } = reporting()
  const { pair, switchover } = await simulate(parts)
  const { onReplies } = Session.prototype
  let isLost = true
  t.capture(Session.prototype, 'onReplies', function (response) {
    if (!isLost) onReplies.call(this, response)
  })
  void pair
    .connect()
    .query('report')
    .catch(() => {})
  await pair.advance(100)
  t.equal(runs.count, 0)
  isLost = false
  await switchover()
  await pair.advance(100)
  t.equal(runs.count, 1)
})

for (const [repeat, expected, count] of [
  [true, { result: 'done' }, 2],
  [false, 'LONG_QUERY executed', 1],
]) {
  t.test(`a web client loses its response with repeatLongQueries: ${repeat}`, async (t) => {
    const runs = { count: 0 }
    const report = longQuery(() => ++runs.count && 'done')
    const service = scripted().define({ queries: { report }, repeatLongQueries: repeat })
    const { primary, standby } = await openServers(t, service)
    const addresses = await Promise.all(
      [primary, standby].map((each) => serve(t, each.httpHandler())),
    )
    let isLost = true
    const web = await connect({
      endpoints: addresses.map((each) => `http://${each}`),
      async fetch(url, init) {
        const response = await fetch(url, init)
        if (!isLost || !url.includes('/report')) return response
        isLost = false
        throw new TypeError('fetch failed')
      },
    })
    t.teardown(() => web.close())
    t.strictSame([await failureOf(web.query('report')), runs.count], [expected, count])
    t.equal(await web.query('report'), 'done')
  })
}

/** `route` gives each request its member, as a load balancer does. */
async function openWeb(t, report, route) {
  const service = scripted().define({ queries: { report }, repeatLongQueries: false })
  const { servers } = await openServers(t, service)
  const addresses = await Promise.all(servers.map((each) => serve(t, each.httpHandler())))
  const web = await connect({
    endpoints: ['http://pair'],
    fetch: async (url, init) => fetch(url.replace('pair', addresses[route(url)]), init),
  })
  t.teardown(() => web.close())
  return web
}

t.test('a refused copy leaves the first request open', async (t) => {
  const [run, sent] = [{ count: 0, end(_) {} }, []]
  const report = longQuery(() => new Promise((end) => Object.assign(run, { count: 1, end })))
  const route = (url) => (url.includes('/report') && sent.push(url) === 1 ? 0 : 1)
  const released = t.capture(LongQueries.prototype, 'onRequest', LongQueries.prototype.onRequest)
  const result = failureOf((await openWeb(t, report, route)).query('report'))
  const isCancel = ({ args: [, { calls }] }) => calls?.[0]?.kind === callKinds.cancel
  await eventually(() => released.calls.some(isCancel), 'the copy is refused')
  await sleep(100)
  run.end('done')
  t.strictSame([await result, sent.length], [{ result: 'done' }, 2])
})

t.test('a request whose connection was refused has started nothing', async (t) => {
  const sent = []
  const route = (url) => {
    if (!url.includes('/report') || sent.push(url) > 1) return 0
    throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })
  }
  const web = await openWeb(
    t,
    longQuery(() => 'done'),
    route,
  )
  t.equal(await web.query('report'), 'done')
})

t.test('the option must be a boolean', async (t) => {
  t.throws(() => parseService(scripted().define({ repeatLongQueries: 'no' })), codeOf('CONFIG'))
})
