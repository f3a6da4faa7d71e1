/** Closed topics, hooks that cannot decide, and tokens that expire. */

import { event, tryAgain } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { connect } from 'hotpair/web'
import t from 'tap'
import { throttledText, uncertainText } from '#lib/calls/access.js'
import { Codec } from '#lib/calls/codec.js'
import { responseTypes } from '#lib/calls/messages.js'
import { ServiceClient } from '#lib/client/client.js'
import { AccessHooks, undecided } from '#lib/service/gateway/access-hooks.js'
import { HandClock } from '../peer/hand-clock.js'
import { eventually } from '../support/timing.js'
import { ask, serve } from './http-support.js'
import { failureOf, openAlone, openClient, take } from './support.js'

const service = {
  strict: true,
  init: () => ({}),
  events: { news: event() },
  commands: { say: (_state, topic, ctx) => ctx.publish(topic, 1) },
  queries: { one: () => 1 },
}
const query = { query: 'one' }
const http = '127.0.0.1:0'
const token = 'fake-token-of-a-user'
const never = () => new Promise(() => {})

t.test('strict closes undeclared topics on both ports; otherwise there is a warning', async (t) => {
  for (const strict of [true, false]) {
    const warnings = t.capture(process, 'emitWarning')
    const server = await openAlone(t, { ...service, strict }, { http })
    const web = await connect({ endpoints: [`http://${server.httpAddress}`] })
    const allowed = { result: [{ state: 1 }] }
    for (const client of [web, await openClient(t, [server])]) {
      const first = (topic: string) => failureOf(take(client.watch(topic, query), 1))
      t.match(
        [await first('news'), await first('mail')],
        [allowed, strict ? 'UNAUTHORIZED' : allowed],
      )
    }
    await web.close()
    t.same(await take(server.watch('mail', query), 1), allowed.result)
    t.same(
      warnings.calls.map(({ args }) => args[0].code),
      strict ? [] : ['ERR_HOTPAIR_OPEN_TOPICS'],
    )
    warnings.restore()
  }
})

t.test(
  'a watch yields nothing until it is allowed, and outlasts an undecided canWatch',
  async (t) => {
    let decide: () => unknown = () => false
    const pair = await simulateService(service, { canWatch: () => decide() })
    const client = pair.connect({ caller: 'x', timeoutMs: 5_000 })
    const first = () => pair.run(failureOf(client.watch('mail', query).next()))
    t.match(await first(), 'UNAUTHORIZED')
    decide = never
    t.match(await first(), 'TIMEOUT')
    let count = 0
    decide = () => ++count > 0
    const watch = client.watch('mail', query)
    t.match(await pair.run(watch.next()), { value: { state: 1 } })
    await pair.advance(100)
    t.equal(count, 1)
    decide = () => Promise.reject(tryAgain())
    pair.kill(pair.primary)
    await pair.advance(8_000)
    await pair.call('say', 'mail')
    decide = () => true
    t.same(await pair.run(take(watch, 1)), [{ event: 1 }])
  },
)

t.test('only strict shortens the deadline, and reads a thrown status', async (t) => {
  for (const isStrict of [true, false]) {
    const clock = new HandClock()
    const hooks = new AccessHooks({ clock, isStrict, member: { report() {} } })
    const run = (hook) => hooks.guardAuthenticate(hook)(token, 9_000)
    t.equal(await run(() => Promise.reject({ status: 503 })), isStrict ? undecided : undefined)
    t.equal(await run(() => Promise.reject(new Error('expired'))), undefined)
    t.equal(hooks.mayBeOutage(token), !isStrict)
    t.equal(await run(tryAgain), undecided)
    const hanging = run(never)
    t.same(clock.delays, [isStrict ? 2_000 : 9_000])
    hooks.close()
    t.same([await hanging, clock.delays], [undecided, []])
  }
})

t.test('without strict, only an expired JWT makes a throw a certain refusal', async (t) => {
  const authenticate = () => Promise.reject(new Error('no database'))
  const server = await openAlone(t, { ...service, strict: false }, { authenticate, expose: [] })
  const expired = `eyJhbGci.${Buffer.from('{"exp":1}').toString('base64url')}.signature`
  await t.rejects(openClient(t, [server], { token }), { message: uncertainText })
  await t.rejects(openClient(t, [server], { token: expired }), /missing or wrong$/)
})

t.test('clients outlast an outage of authenticate, and share maxClients', async (t) => {
  let failures = 2
  const authenticate = (given: string) => (failures-- > 0 ? Promise.reject(tryAgain()) : given)
  const server = await openAlone(t, service, { authenticate, maxClients: 2 })
  const open = (name: string) => openClient(t, [server], { token: token + name })
  await Promise.all([open('x'), open('x')])
  t.match(server.faults, [{ code: 'ERR_HOTPAIR_TRY_AGAIN' }])
  await t.rejects(open('x'), { code: 'ERR_HOTPAIR_TOO_MANY_CLIENTS' })
  t.equal(await (await open('y')).query('one'), 1)
  const isReported = () =>
    server.member.status().problems.some(({ kind }) => kind === 'clients-full')
  await eventually(isReported, 'the problem')
  for (const hooks of [{ caller: never }, { caller: () => 'x', canWatch: never }]) {
    const address = await serve(t, server.httpHandler({ ...hooks, timeoutMs: 10 }))
    t.match(await ask(address, 'GET /watch/news'), { status: 503, code: 'ERR_HOTPAIR_TRY_AGAIN' })
  }
})

t.test(
  'a lasting refusal fails calls and watches, but a throttle or a short one does not',
  async (t) => {
    const pair = await simulateService(service)
    const { clock } = pair
    const { messages } = new Codec()
    let text = throttledText
    const dial = (handler) => ({
      close() {},
      send: () =>
        clock.setTimer(1, () =>
          handler.onMessage(
            messages.encode([responseTypes.refused, 'ERR_HOTPAIR_UNAUTHORIZED', text]),
          ),
        ),
    })
    const settings = { clock, token, random: () => 0.5, createId: () => 'id', timeoutMs: 30_000 }
    const open = () => new ServiceClient({ ...settings, endpoints: [{ name: 'a', dial }] })
    const client = open()
    const ended: string[] = []
    for (const each of [
      open().connected(),
      client.subscribe('news').next(),
      client.live('one').next(),
      client.call('say'),
    ])
      void failureOf(each).then((failure) => ended.push(failure))
    await pair.advance(6_000)
    t.same(ended, [])
    text = uncertainText
    await pair.advance(6_000)
    text = 'the token is missing or wrong'
    await pair.advance(4_000)
    t.equal(ended.length, 1, 'only connect')
    await pair.advance(2_000)
    t.same(ended.sort(), [
      'UNAUTHORIZED not-executed',
      'UNAUTHORIZED undefined',
      'UNAUTHORIZED undefined',
      'UNAUTHORIZED undefined',
    ])
  },
)
