/** Opening waits for a name of this host that is missing or stale. */

import { openMember } from 'hotpair'
import t from 'tap'
import { waitForOwnAddress } from '#lib/member/own-address.js'
import { HandClock } from '../peer/hand-clock.js'
import { eventually } from '../support/timing.js'
import { stubNames } from './names.js'
import { echo, open, optionsOf, portsOfPair } from './support.js'

const address = { host: 'a.test', port: 7400 }
/** Reserved for documentation. It is only bound, which sends nothing. */
const foreign = '192.0.2.1'
const secret = 'sixteen letters and more'

t.test('a missing and then stale name is waited for, and reported once', async (t) => {
  const answers = [[], [foreign], [foreign, '127.0.0.2']]
  stubNames(t, () => answers.shift() ?? [])
  const clock = new HandClock()
  const lines: string[] = []
  const wait = { addressWaitMs: 60_000, onAddressWait: (line: string) => lines.push(line) }
  const waiting = waitForOwnAddress(address, wait, clock)
  for (let retry = 0; retry < 2; retry++) {
    await eventually(() => clock.delays.includes(500), 'a retry is due')
    clock.move(500)
  }
  t.same(await waiting, { host: '127.0.0.2', port: 7400 })
  t.equal(lines.length, 1)
  t.match(lines[0], /60 s for a\.test:7400/)
  t.same(clock.delays, [], 'no timer is left')
})

t.test('the wait is bounded, also if no name server answers', async (t) => {
  stubNames(t, (host) => (host === 'a.test' ? [foreign] : new Promise(() => {})))
  const clock = new HandClock()
  const wait = { addressWaitMs: 100 }
  const stale = waitForOwnAddress(address, wait, clock)
  const silent = waitForOwnAddress({ host: 'silent.test', port: 1 }, wait, clock)
  await eventually(() => clock.delays.includes(500), 'a retry is due')
  clock.move(100)
  await Promise.all([
    t.rejects(stale, { code: 'ERR_HOTPAIR_ADDRESS', message: foreign }),
    t.rejects(silent, { code: 'ERR_HOTPAIR_ADDRESS', message: 'silent.test:1' }),
  ])
  t.same(clock.delays, [])
})

t.test('IP addresses and malformed names are not waited for', async (t) => {
  for (const host of [foreign, '2001:db8::1', '10.0.0.300', 'a..test', '$(POD).test']) {
    const given = { host, port: 1 }
    t.equal(await waitForOwnAddress(given, { addressWaitMs: 1 }, new HandClock()), given, host)
  }
})

t.test('a member opens once its name is right, unless its signal aborts', async (t) => {
  const ports = await portsOfPair()
  let answer = [foreign]
  stubNames(t, () => answer)
  const members = { a: `a.test:${ports.a}`, b: `127.0.0.1:${ports.b}` }
  const options = optionsOf('a', ports, echo([]), { members, secret, addressWaitMs: 30_000 })
  const aborter = new AbortController()
  const reason = new Error('not wanted')
  const aborted = { signal: aborter.signal, onAddressWait: () => aborter.abort(reason) }
  await t.rejects(openMember({ ...options, ...aborted }), reason)
  const onAddressWait = () => {
    answer = ['127.0.0.1']
  }
  await t.resolves(open(t, { ...options, onAddressWait }))
})
