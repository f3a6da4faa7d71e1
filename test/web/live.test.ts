/** Live queries over HTTP, and those of a member's own client. */

import t from 'tap'
import { ask, serve } from '../service/http-support.js'
import { collect, counterOf, kinds } from '../service/live-support.js'
import { openAlone, openServers, take } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { openWeb } from './support.js'

const http = '127.0.0.1:0'
const urlOf = ({ httpAddress }) => `http://${httpAddress}`
const shows = (seen, value) => eventually(() => seen.includes(value), `the result ${value}`)

for (const isShared of [true, false]) {
  t.test(`results go on at the other member (shared stream: ${isShared})`, async (t) => {
    const { primary, standby } = await openServers(t, counterOf(kinds.tables), { http })
    const stale = []
    const options = { isShared, onStale: (isStale) => stale.push(isStale) }
    const { client, requests } = await openWeb(t, [standby, primary].map(urlOf), [], options)
    const seen = collect(client.live('count'))
    const slow = client.live('count')
    await take(client.watch('added', { query: 'count' }), 1)
    await Promise.all([shows(seen, 0), slow.next()])
    const streams = requests.filter(({ headers }) => headers.accept === 'text/event-stream')
    if (isShared) t.equal(streams.length, 1)
    await shows(seen, await client.call('add'))
    await shows(seen, await client.call('add'))
    await standby.close()
    await eventually(() => stale.at(-1) === false, 'both have resumed')
    t.equal((await slow.next()).value, 2)
    await shows(seen, await client.call('add'))
    await client.close()
    await eventually(() => primary.member.status().service.subscriptions === 0, 'all is freed')
    t.strictSame(seen, [0, 1, 2, 3, 'end'])
  })
}

for (const isShared of [true, false]) {
  t.test(
    `an expired token ends a live query, unless the client has a fresh one (shared stream: ${isShared})`,
    async (t) => {
      const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')
      const tokenFor = (ms) =>
        `${part({ alg: 'none' })}.${part({ exp: (Date.now() + ms) / 1_000 })}.x`
      const callers = new Map()
      const authenticate = (token) => callers.get(token)
      const server = await openAlone(t, counterOf(kinds.tables), { http, authenticate })
      const tokens = { kept: 'first', renewed: 'first' }
      callers.set('first', 'first')
      const open = (name) =>
        openWeb(t, [urlOf(server)], [], { isShared, token: () => tokens[name] })
      const clients = await Promise.all(Object.keys(tokens).map(open))
      const [old, fresh] = [tokenFor(1_000), tokenFor(1e12)]
      callers.set(old, 'old').set(fresh, 'fresh')
      Object.assign(tokens, { kept: old, renewed: old })
      const [kept, renewed] = clients.map(({ client }) => collect(client.live('mine')))
      await Promise.all([shows(kept, 'old 0'), shows(renewed, 'old 0')])
      callers.delete(old)
      tokens.renewed = fresh
      await Promise.all([shows(kept, 'UNAUTHORIZED'), shows(renewed, 'fresh 0')])
      await shows(renewed, `fresh ${await server.call('add')}`)
      t.strictSame(kept, ['old 0', 'UNAUTHORIZED'])
    },
  )
}

t.test('callers, values and errors are those of queries', async (t) => {
  const authenticate = (token) => (token === 'expired' ? undefined : token)
  const server = await openAlone(t, counterOf(), {
    http,
    authenticate,
    expose: ['mine', 'echo', 'zero'],
  })
  let token = 'ann'
  const { client } = await openWeb(t, [urlOf(server)], [], { token: () => token })
  const mine = [client.live('mine'), server.live('mine', undefined, { caller: 'bob' })]
  t.strictSame(await Promise.all(mine.map((each) => take(each, 1))), [['ann 0'], ['bob 0']])
  for (const value of [undefined, null, 'a\nb', new Map([[1n, new Date(5)]])])
    t.strictSame(await take(client.live('echo', value), 1), [value])
  const zero = client.live('zero')
  await zero.next()
  await server.call('add')
  await t.rejects(zero.next(), { declared: 'TOO_HIGH', data: 1 })
  await t.rejects(client.live('count').next(), { code: 'ERR_HOTPAIR_UNKNOWN_COMMAND' })
  token = 'expired'
  await t.rejects(client.live('mine').next(), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })
})

for (const strict of [true, false]) {
  t.test(`a mounted handler takes the paths only with strict (${strict})`, async (t) => {
    const server = await openAlone(t, counterOf({ ...kinds.strict, strict, events: {} }), {
      http,
      expose: ['count'],
    })
    const handler = server.httpHandler()
    const address = await serve(t, (request, response) =>
      handler(request, response, () => response.writeHead(404).end()),
    )
    for (const url of [`http://${address}`, urlOf(server)]) {
      const { client } = await openWeb(t, [url])
      await shows(collect(client.live('count')), strict ? 0 : 'LIVE_UNSUPPORTED')
    }
    t.equal((await ask(address, 'POST /watch/_stream', '{}')).status, strict ? 400 : 404)
  })
}
