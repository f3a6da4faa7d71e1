/** Guessing tokens is slow, and does not lock out the clients that share an address. */

import t from 'tap'
import { identify } from '#lib/service/gateway/callers.js'
import { TokenThrottle } from '#lib/service/gateway/token-throttle.js'
import { HandClock } from '../peer/hand-clock.js'

function setUp() {
  const clock = new HandClock()
  const revoked = new Set<string>()
  const authenticate = async (token) =>
    revoked.has(token) ? undefined : /^user (.+)/.exec(token)?.[1]
  const credentials = { tokens: [], authenticate, throttle: new TokenThrottle(clock) }
  const attempt = async (token, address = '192.0.2.1') => {
    const found = await identify({ token, address }, credentials)
    return found.caller ?? found
  }
  const repeat = (make) => Promise.all(Array.from({ length: 20 }, (_, n) => make(n)))
  return { clock, attempt, repeat, revoked }
}

t.test('after 20 guesses only tokens that have worked are accepted', async (t) => {
  const { clock, attempt, repeat } = setUp()
  await attempt('user known')
  const guesses = repeat((n) => attempt(`guess ${n}`))
  t.equal(await attempt('user new'), 'throttled', 'also if it began before they failed')
  t.same(await guesses, Array(20).fill('unauthorized'))
  t.equal(await attempt('guess', '::ffff:192.0.2.1'), 'throttled')
  t.same([await attempt('user known'), await attempt('user new', '192.0.2.2')], ['known', 'new'])
  t.equal(await attempt('user new'), 'throttled')
  clock.move(5_000)
  t.equal(await attempt('user new'), 'new')
})

t.test('one outdated token blocks only itself', async (t) => {
  const { attempt, repeat } = setUp()
  await repeat(() => attempt('outdated'))
  t.same([await attempt('outdated'), await attempt('user new')], ['repeated', 'new'])
})

t.test('an IPv6 /64 counts as one address', async (t) => {
  const { attempt, repeat } = setUp()
  await repeat((n) => attempt(`guess ${n}`, `2001:db8::${n}`))
  t.equal(await attempt('user new', '2001:db8:0:0:1:2:3:4'), 'throttled')
  t.equal(await attempt('user new', '2001:db8::1:0:0:0:1'), 'new')
})

t.test('expired tokens are not guesses', async (t) => {
  const { clock, attempt, repeat, revoked } = setUp()
  const jwt = (exp: number, n: number) =>
    `eyJfake.${Buffer.from(`{"exp":${exp}}`).toString('base64url')}.fake${n}`
  await repeat((n) => attempt(`user ${n}`))
  await repeat((n) => attempt(`outdated ${n}`))
  clock.move(5_000)
  clock.wallMs = 2_000
  await repeat((n) => revoked.add(`user ${n}`))
  for (const tokenOf of [(n) => `user ${n}`, (n) => `outdated ${n}`, (n) => jwt(1, n)])
    t.same(await repeat((n) => attempt(tokenOf(n))), Array(20).fill('unauthorized'))
  t.equal(await attempt('user new'), 'new')
  await repeat((n) => attempt(jwt(3, n)))
  t.equal(await attempt('user next'), 'throttled')
})
