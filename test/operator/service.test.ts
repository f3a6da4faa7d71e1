// suite: integration
/** A real service as operators see it: its metrics, and a certificate that clients cannot use. */

import t from 'tap'
import { summarize } from '#lib/cli/query.js'
import { headlineOf } from '#lib/operator/page/health.js'
import { portsOfPair, startAlone } from '../member/support.js'
import { Authority } from '../peer/authority.js'
import { failureOf, openClient, openServer, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { ask, post, servePair, statusOfBoth } from './support.js'

const names = Array.from({ length: 1_000 }, (_, index) => `command${index}`)
const service = {
  init: () => ({}),
  commands: Object.fromEntries(names.map((name) => [name, () => 1])),
}

t.test('1,000 commands are reported, and clients cannot add a label value', async (t) => {
  const { primary, standby, ports } = await openServers(t, service, { http: '127.0.0.1:0' })
  const { a, b } = await servePair(t, { first: primary.member, second: standby.member, ports })
  const client = await openClient(t, [primary])
  await Promise.all(names.map((name) => client.call(name)))
  const scrapeAfter = async (name: string) => {
    client.subscribe(name)
    await failureOf(client.call(name, name, { idempotencyKey: name }))
    await failureOf(client.query(name))
    for (const kind of ['commands', 'queries', 'watch']) {
      await (
        await fetch(`http://${primary.httpAddress}/${kind}/${name}`, { method: 'POST' })
      ).text()
    }
    return (await ask(a, '/metrics')).text()
  }
  const [before, after] = [await scrapeAfter('invented1'), await scrapeAfter('invented2')]
  const seriesOf = (text: string) => text.match(/^hotpair_service_\S+/gm)?.join()
  t.ok(seriesOf(before) === seriesOf(after), 'the same series')
  t.notOk(after.includes('invented'))
  t.ok(/^hotpair_service_call_errors_total{kind="command",name="",.*} 4$/m.test(after))
  t.ok(/^hotpair_service_calls_total{kind="command",name="command999",.*} 1$/m.test(after))
  const { members } = await statusOfBoth(b)
  t.same([members.a.service.calls.length, members.b.service.calls.length], [1_002, 1_002])
})

t.test('a switchover leaves an expired certificate, and never returns to it', async (t) => {
  const [authority, ports] = [new Authority(t), await portsOfPair()]
  const open = async (id: string, spec: object) => {
    const { cert, key } = authority.issue(spec)
    return (await openServer(t, service, [id, ports], { tls: { cert, key } })).member
  }
  const first = await open('a', { until: -60_000 })
  await startAlone(first)
  const second = await open('b', {})
  const { a, b } = await servePair(t, { first, second, ports })
  const settled = (primary: string, standby: string) =>
    eventually(() => statusOfBoth(a), 'the roles settle', {
      accept: ({ members }) =>
        members[primary].mode === 'paired' &&
        members[standby].role === 'standby' &&
        members.b.problems.length > 0,
    })
  const before = await settled('a', 'b')
  t.match(before.outlook, { state: 'at-risk', remedy: 'switchover' })
  t.match(summarize(before).answer, 'b can take over')
  t.match(headlineOf(before), { level: 'no', answer: /switch over/ })
  t.equal((await ask(a, '/readyz')).status, 503, 'no client can connect to the primary')
  t.equal((await ask(b, '/readyz')).status, 200)
  t.equal((await post(b, '/switchover', {})).status, 200)

  const { outlook } = await settled('b', 'a')
  t.same([outlook.state, outlook.remedy], ['at-risk', undefined])
  t.equal((await ask(a, '/readyz')).status, 503)
  t.equal((await post(b, '/switchover', {})).status, 409)
})
