// suite: integration
/** With `repeatLongQueries: false`, one call of a long query never runs on both members. */

import { longQuery } from 'hotpair/service'
import { connect } from 'hotpair/web'
import t from 'tap'
import { Session } from '#lib/client/session.js'
import { parseService } from '#lib/service/definition.js'
import { serve } from '../service/http-support.js'
import { failureOf, openServers } from '../service/support.js'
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

t.test('the option must be a boolean', async (t) => {
  t.throws(() => parseService(scripted().define({ repeatLongQueries: 'no' })), codeOf('CONFIG'))
})
