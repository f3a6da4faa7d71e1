// suite: integration, timed
/** `hotpair doctor` against real members. beat-settings.test.ts tests its recommendations. */

import t, { type Test } from 'tap'
import { openServedPair } from '../operator/support.js'
import { hotpair } from '../support/processes.js'
import { windowOf } from '../support/timing.js'

/** Both members live in this process. */
async function openBoth(t: Test, windowMs: number) {
  const pair = await openServedPair(t, {}, windowOf(windowMs))
  const [a, b] = [new URL(pair.a.url).host, new URL(pair.b.url).host]
  return { ...pair, urls: { a, b } }
}

t.test('a healthy pair, through either member', async (t) => {
  const { urls } = await openBoth(t, 10_000)
  const { code, out, err } = await hotpair(t, ['doctor', urls.b, '--seconds', '1'])
  t.match([code, err], [0, ''])
  t.match(out, /^OK {2}test: safe with heartbeatMs 100, windowMs 10000, hangAfterMs 10000\n/)
  t.match(out, /\nrecommended: heartbeatMs \d+, windowMs \d+, hangAfterMs \d+\n/)
  t.match(out, /\nmember a \([\d.]+ s\) .*\nmember b \([\d.]+ s\) .*\nNode\.js +(\S+) +\1\n/s)
  const both = [urls.a, urls.b, '--seconds', '1', '--json']
  const { isWell, wrong, hosts } = JSON.parse((await hotpair(t, ['doctor', ...both])).out)
  t.match([isWell, wrong, hosts], [true, { length: 0 }, { a: { member: 'a' }, b: { member: 'b' } }])
})

t.test('a long event loop stall, and a missing member', async (t) => {
  const { second, b, urls } = await openBoth(t, 1_800)
  const word = new Int32Array(new SharedArrayBuffer(4))
  const stall = setInterval(() => Atomics.wait(word, 0, 0, 650), 900)
  t.teardown(() => clearInterval(stall))
  const { code, out } = await hotpair(t, ['doctor', urls.a, '--seconds', '2'])
  clearInterval(stall)
  t.match([code, out], [1, /^FAIL {2}test: .*hangAfterMs is 1800, but must be at least \d+\n/s])
  await second.close()
  await b.close()
  const alone = await hotpair(t, ['doctor', urls.a, '--seconds', '1'])
  const missing = /^FAIL {2}test: .*cannot measure member b: .* connection refused\n/s
  t.match(alone, { code: 1, out: missing, err: '' })
})

t.test('no reachable member, or invalid arguments', async (t) => {
  t.match(await hotpair(t, ['doctor', '127.0.0.1:1']), { code: 3, out: '' })
  const refused = { code: 2, out: '', err: /--seconds must be a whole number from 1 to 86400/ }
  t.match(await hotpair(t, ['doctor', '--seconds', '0']), refused)
})
