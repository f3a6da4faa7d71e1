/** Probes of callers, watches, server-sent events, `hotpair/web` and monitoring. */

import { subscribe } from 'node:diagnostics_channel'
import { connect } from 'hotpair/client'
import { serveOperator, serveProbes } from 'hotpair/operator'
import { defineService, openService } from 'hotpair/service'
import * as web from 'hotpair/web'
import type { Test } from 'tap'
import { serve } from '../../service/http-support.js'
import { eventually, timing } from '../../support/timing.js'
import {
  facts,
  recordErrorCode,
  recordFaults,
  recordMetrics,
  recordProperties,
  recordShape,
} from '../facts.js'
import { freeMembers } from '../support.js'
import { counter, readEvents, recordValue, token, tokenOf, values } from './support.js'

/** Leaves the iterator open. */
const take = async (items: AsyncIterator<unknown>, count: number) =>
  count === 0 ? [] : [(await items.next()).value, ...(await take(items, count - 1))]

export async function servedPair(t: Test): Promise<void> {
  const [members, listen, http, sides] = [
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
  ]
  const service = defineService({ ...counter, atomic: true, limits: { events: 4 } })
  const access = {
    token: [token, `${token}-2`],
    expose: ['add', 'fail', 'start', 'count', 'echo', 'values', 'caller'],
    origins: ['https://page.test'],
    authenticate: async (given) =>
      given.startsWith(tokenOf('')) ? given.slice(19, 22) : undefined,
    canWatch: (topic, { caller, request }) => {
      facts.add(`canWatch gets a request: ${typeof request}`)
      return topic === 'count' || topic === `user/${caller}`
    },
  }
  const open = async (member, code) => {
    const server = await openService(code, {
      pair: 'sur face',
      member,
      members,
      arbiter: 'none',
      ...timing,
      warmup: false,
      listen: listen[member],
      http: http[member],
      ...access,
    })
    t.teardown(() => server.close())
    recordFaults(server.member)
    return server
  }
  const servers = [await open('a', service), await open('b', service)]
  const [server] = servers
  const operator = await serveOperator(server.member, { listen: sides.a })
  t.teardown(() => operator.close())
  await eventually(() => servers.every(({ member }) => member.status().readiness.isReady), 'a pair')
  if (server.member.role !== 'primary') await servers[1].member.switchover()
  subscribe('hotpair:call', (trace) => {
    recordProperties('hotpair:call', trace)
    facts.add(`hotpair:call of a ${trace.kind}`)
  })
  recordValue("the server's own calls", [
    await server.call('inner'),
    await server.query('caller', undefined, { caller: 'own' }),
    await take(server.watch('hidden', { query: 'caller', caller: 'own' }), 1),
  ])
  recordProperties('ServiceServer', server)
  await clients(t, { listen, http })
  await requests(t, { server, http })
  await monitoring(server, sides)
  await servers[1].close()
  const commands = { ...service.commands, inner: () => 'changed', more() {} }
  await deployment(server, await open('b', { ...service, commands }))
}

async function clients(t: Test, { listen, http }): Promise<void> {
  process.on('warning', ({ code }) => facts.add(`process warning ${code}`))
  const signal = new AbortController().signal
  for (const [name, connectWith] of Object.entries({
    client: (more) => connect({ endpoints: Object.values(listen), ...more }),
    web: (more) =>
      web.connect({
        endpoints: Object.values(http).map((each) => `http://${each}`),
        credentials: 'include',
        onStale() {},
        fetch,
        ...more,
      }),
  })) {
    const client = await connectWith({
      token: () => tokenOf('ann').padEnd(4_000, 'x'),
      pair: 'sur face',
      timeoutMs: 20_000,
      signal,
    })
    const other = await connectWith({ token: `${token}-2` })
    recordProperties(name, client)
    t.equal(typeof client[Symbol.asyncDispose], 'function')
    const watch = client.watch('count', { query: 'echo', args: 5n, signal })
    const [state] = await take(watch, 1)
    const add = (it) => it.call('add', undefined, { idempotencyKey: name })
    recordValue(`${name}: one key of two callers`, [
      await add(client),
      await add(other),
      await add(client),
    ])
    recordValue(`${name}: watch`, [state, await take(watch, 2)])
    recordValue(`${name}: callers`, [await client.query('caller'), await other.query('caller')])
    recordValue(`${name}: values`, await client.query('echo', values))
    recordValue(`${name}: effect`, await client.call('start', ['work', 1n]))
    const thrown = await client.call('fail', 'POOR').catch((it) => it)
    recordValue(`${name}: declared error`, [
      thrown instanceof web.CallError,
      client.isError(thrown, 'POOR'),
      client.isError(thrown, 'PLAIN'),
      ...['code', 'outcome', 'message', 'declared', 'data'].map((key) => thrown[key]),
    ])
    await recordErrorCode(`${name}: command that is not exposed`, () => client.call('inner'))
    for (const topic of ['hidden', 'user/ann', 'user/bob'])
      await recordErrorCode(`${name}: watch ${topic}`, () =>
        take(client.watch(topic, { query: 'count' }), topic === 'user/ann' ? 1 : 2),
      )
    await recordErrorCode(`${name}: wrong token`, () => connectWith({ token: `${token}-wrong` }))
    await recordErrorCode(`${name}: another pair`, () =>
      connectWith({ token, pair: 'other', timeoutMs: 3_000 }),
    )
    for (const each of [client, other]) await each.close()
  }
}

/** These are also what a page sends that has bundled `hotpair/web` of 0.3.0. */
async function requests(t: Test, { server, http }): Promise<void> {
  const request = (path, { headers, base = http.b, ...init } = {}) =>
    fetch(`http://${base}${path}`, {
      headers: { authorization: `Bearer ${tokenOf('ann')}`, ...headers },
      signal: AbortSignal.timeout(15_000),
      ...init,
    })
  const ask = async (label, ...what) => {
    const response = await request(...what)
    const { result, code, declared, data } = await response.json().catch(() => ({}))
    recordValue(`HTTP ${label}`, [response.status, { result, code, declared, data }])
    for (const [name, value] of response.headers)
      if (/^access-control-allow-(origin|credentials|headers)/.test(name))
        facts.add(`HTTP ${label}: ${name} ${value}`)
    return result
  }
  const [method, tagged] = ['POST', { 'hotpair-values': 'tagged', 'hotpair-pair': 'sur%20face' }]
  const { result: greeting } = await (await request('/_hotpair', { headers: tagged })).json()
  recordValue('HTTP greeting', [greeting.pair, greeting.keyRetentionMs])
  const encoded = await ask('tagged result', '/queries/values', { headers: tagged })
  await ask('tagged arguments', '/queries/echo', {
    method,
    headers: tagged,
    body: JSON.stringify({ $hotpair: ['value', encoded] }),
  })
  await ask('another pair', '/queries/count', { headers: { 'hotpair-pair': 'other' } })
  await ask('arguments of a POST in its URL', '/queries/echo?args=1', { method })
  for (const name of ['POOR', 'PLAIN'])
    await ask(`error ${name}`, '/commands/fail', { method, body: `"${name}"` })
  await ask('effect', '/commands/start', { method, body: '["work",1]' })
  await ask('not exposed', '/commands/inner', { method })
  await ask('preflight', '/commands/add', {
    method: 'OPTIONS',
    headers: { origin: 'https://page.test', 'access-control-request-headers': 'idempotency-key' },
  })
  await ask('other origin', '/queries/count', { headers: { origin: 'https://other.test' } })
  await ask('refused topic', '/watch/user/bob')

  const stream = await request('/watch/count?query=echo&args=%5B1%5D')
  facts.add(`SSE: ${stream.status} ${stream.headers.get('content-type').split(';')[0]}`)
  for (const _ of [1, 2]) await server.call('add')
  const sent = await readEvents(stream, 3)
  const resume = async (label, ...what) =>
    recordValue(
      `SSE ${label}`,
      (await readEvents(await request(...what), 1)).map(({ event, data }) => [
        event,
        data.status ?? data,
      ]),
    )
  recordValue(
    'SSE',
    sent.map(({ id, event, data }) => [typeof id, event, data]),
  )
  await resume('Last-Event-ID at the other member', '/watch/count?query=count', {
    base: http.a,
    headers: { 'last-event-id': sent[1].id },
  })
  await resume('lastEventId', `/watch/count?lastEventId=${encodeURIComponent(sent[0].id)}`)
  for (let n = 0; n < 12; n++) await server.call('add')
  await resume('lost position with a query', '/watch/count?query=count', {
    headers: { 'last-event-id': sent[0].id },
  })
  await resume('lost position', '/watch/count', {
    headers: { 'last-event-id': sent[0].id, accept: 'text/event-stream' },
  })

  const handler = server.httpHandler({
    prefix: '/api',
    caller: () => 'own',
    expose: ['inner', 'caller'],
    canWatch: () => true,
    origins: ['*'],
  })
  const base = await serve(t, (req, res) => handler(req, res, () => res.end('{"result":"next"}')))
  await ask('own handler', '/api/queries/caller', {
    base,
    headers: { origin: 'https://other.test' },
  })
  await ask('own expose', '/api/commands/inner', { base, method })
  await ask('outside the prefix', '/queries/caller', { base })
  await resume('own canWatch', '/api/watch/any/topic?query=caller', { base })
}

async function monitoring(server, sides): Promise<void> {
  const status = server.member.status().service
  recordShape('status.service', status)
  for (const [name, { limit }] of Object.entries({
    viewers: status.viewers,
    effects: status.tables.effects,
    effectBytes: status.tables.effectBytes,
  }))
    recordValue(`default limit of ${name}`, limit)
  const {
    members: { a: reported },
  } = await (await fetch(`http://${sides.a}/status`)).json()
  recordShape('/status.members.*', {
    service: reported.service,
    agreed: reported.agreed,
    settings: { code: reported.settings.code },
  })
  recordMetrics(await (await fetch(`http://${sides.a}/metrics`)).text())
}

/** `changed` is a standby whose code answers differently. */
async function deployment(server, changed): Promise<void> {
  const probes = await serveProbes(changed.member, { listen: '127.0.0.1:0' })
  const probe = async (label) => {
    for (const path of ['healthz', 'readyz', 'primary', 'standby'])
      facts.add(`probe /${path} ${label}: ${(await fetch(`${probes.url}/${path}`)).status}`)
  }
  await eventually(
    () => changed.member.role === 'standby' && changed.member.status().canServe,
    'the standby',
  )
  await probe('of a standby')
  await server.call('inner')
  await eventually(() => changed.member.status().mixed?.awaitsHandover, 'the difference')
  await probe('before a handover')
  recordProperties('status.mixed', changed.member.status().mixed)
  for (const { kind } of changed.member.status().problems) facts.add(`problem ${kind}`)
  recordValue('answers before and after the handover', [
    await changed.call('inner'),
    await server.close(),
    await changed.call('inner'),
  ])
  for (const each of [probes, changed]) await each.close()
}
