// suite: integration
/** Access control: tokens, lockout, and cross-site requests. */

import type { Entry } from 'hotpair/operator'
import t from 'tap'
import { answerOf, ask, openServedPair, post, statusOfBoth, token } from '../support.js'

t.test('a configured token is required, except for health checks', async (t) => {
  const { a, first } = await openServedPair(t, { token })
  t.equal((await ask(a, '/primary')).status, 200)
  for (const path of ['/status', '/events', '/metrics']) {
    t.equal((await ask(a, path)).status, 401, path)
    t.equal((await ask(a, path, { shown: token })).status, 200, path)
  }
  t.equal((await post(a, '/switchover', {})).status, 401)
  const wrong = await ask(a, '/status', { shown: `${token}.` })
  t.same(
    [wrong.status, await answerOf(Promise.resolve(wrong))],
    [401, { message: 'a token is needed' }],
    'what was wrong with it is not said',
  )
  t.equal(first.role, 'primary')
  const entries = await answerOf<Entry[]>(ask(a, '/events', { shown: token }))
  const refused = entries.filter(({ type }) => type === 'operator')
  t.match(refused, [{ what: 'refused', by: '127.0.0.1' }], 'who guesses is written down')
  // Each member queries its peer with the same token.
  t.match((await statusOfBoth(a, token)).members.b, { role: 'standby' })
})

t.test('ten wrong tokens lock an address out', async (t) => {
  const { a, b } = await openServedPair(t, { token })
  for (let guess = 0; guess < 10; guess += 1) {
    t.equal((await ask(a, '/status', { shown: `guess ${guess}` })).status, 401)
  }
  t.equal((await ask(a, '/status', { shown: token })).status, 429, 'not even with the right one')
  t.equal((await ask(a, '/primary')).status, 200, 'balancers go on')
  t.equal((await ask(b, '/status', { shown: token })).status, 200)
})

t.test('another authorization scheme counts as a wrong token', async (t) => {
  const { a } = await openServedPair(t, { token })
  const authorization = `Basic ${Buffer.from(`metrics:${token}`).toString('base64')}`
  for (let guess = 0; guess < 10; guess += 1) {
    t.equal((await ask(a, '/metrics', { headers: { authorization } })).status, 401)
  }
  t.equal((await ask(a, '/metrics', { headers: { authorization } })).status, 429)
})

t.test('the scheme is case-insensitive', async (t) => {
  const { a } = await openServedPair(t, { token })
  for (const word of ['bearer', 'BEARER', 'Bearer ']) {
    const headers = { authorization: `${word} ${token}` }
    t.equal((await ask(a, '/status', { headers })).status, 200, word)
  }
})

t.test('without a token, cross-site requests are refused', async (t) => {
  const { a, b, first } = await openServedPair(t)
  const json = { 'content-type': 'application/json', origin: 'http://elsewhere.example' }
  const forged = await ask(a, '/switchover', { method: 'POST', body: '{}', headers: json })
  t.equal(forged.status, 403)
  t.equal(first.role, 'primary')
  const read = await ask(a, '/status', { headers: { origin: 'http://elsewhere.example' } })
  t.equal(read.status, 403)
  t.equal(read.headers.get('access-control-allow-origin'), null)

  // The peer's page is allowed: it falls back to this member when its own is down.
  const { origin } = new URL(b.url)
  const known = await ask(a, '/status', { headers: { origin } })
  t.same([known.status, known.headers.get('access-control-allow-origin')], [200, origin])
})
