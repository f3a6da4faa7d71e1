/** Which requests with dropped or altered arguments are accepted. */

import { validated } from 'hotpair/service'
import t from 'tap'
import { visibleProperties } from '#lib/service/http/handler-source.js'
import { ask, serve } from './http-support.js'
import { openAlone } from './support.js'

const service = {
  init: () => ({}),
  commands: { ping: () => 'pong', paid: (_: unknown, { order = 0 } = {}) => order },
  queries: { echo: (_: unknown, args = 'none') => args },
}
const options = { lenientArguments: true, http: '127.0.0.1:0' }
const server = await openAlone(t, service, options)
const exact = await serve(t, server.httpHandler({ lenientArguments: false }))

t.test('lossless arguments are accepted', async (t) => {
  for (const [result, line, body] of [
    ['pong', 'POST /commands/ping?source=cron'],
    ['pong', 'POST /commands/ping', '{"sentAt":1798531200123456789}'],
    [['New York', '5 Main St'], 'GET /queries/echo?args=["New+York",+"5+Main+St"]'],
    [7, 'POST /commands/paid', '{"other":{"order":9007199254740993},"order":7,"a":1e-999,"a":2}'],
    ['100%', 'GET /queries/echo?args="100%"'],
    [1, 'GET /queries/echo?args=1&args=1'],
  ]) {
    t.same(await ask(exact, line, body), { status: 200, result }, line)
  }
})

t.test('anything else needs lenientArguments, which the refusal names', async (t) => {
  for (const [result, line, body] of [
    [2 ** 53, 'POST /queries/echo', '9007199254740993'],
    [{ id: 2 ** 53 }, 'POST /commands/paid', '{"a":{},"\\u006frder":{"id":9007199254740993}}'],
    [0, 'POST /commands/paid?order=7'],
    [1 / 3, 'POST /queries/echo', '0.33333333333333333333'],
    [{ a: 2 }, 'POST /queries/echo', '{"a":1,"a":2}'],
    ['none', 'POST /queries/echo?source=cron'],
    [2, 'POST /queries/echo?args=1', '2'],
    [1, 'GET /queries/echo?args=1&args=2'],
    ...['+49', 'a+b@c.test', '10:00+02:00', 'C++', 'ab+c='].map((text) => [
      text.replaceAll('+', ' '),
      `GET /queries/echo?args="${text}"`,
    ]),
  ]) {
    t.match(await ask(exact, line, body), { status: 400, detail: /lenientArguments/ }, line)
    t.same(await ask(server.httpAddress, line, body), { status: 200, result }, line)
  }
  t.throws(() => server.httpHandler({ lenientArguments: 'yes' }), { code: 'ERR_HOTPAIR_CONFIG' })
})

t.test('a handler ignores its arguments only if its text proves that', async (t) => {
  const handlersOf = (text: string) => Object.values(new Function(`return { ${text} }`)())
  for (const handler of handlersOf(`a: s => s, b: ({ n }) => n, c(state) {}, d: function d() {},
    e: (state, _, ctx) => ctx.now`)) {
    t.equal(visibleProperties(handler)?.size, 0, String(handler))
  }
  const schema = { '~standard': { validate: (value: unknown) => ({ value }) } }
  for (const handler of [
    ...handlersOf(`a: (s, n) => n, b: (s, n = 1) => n, c: (s, { n, ...more }) => n, d: (...all) => all,
      e() { return arguments[1] }, f: ((s, n) => n).bind(), g: (s /* ) */, n) => n,
      h: (s, { [s.key]: n }) => n, i: (s, { 'a-b': n }) => n`),
    validated(schema, () => {}),
  ]) {
    t.equal(visibleProperties(handler), undefined, String(handler))
  }
})
