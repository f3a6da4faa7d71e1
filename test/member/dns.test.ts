/**
 * The peer's host names are resolved again until it has authenticated itself at an address, and
 * changes are reported.
 */

import { getEventListeners } from 'node:events'
import { networkInterfaces } from 'node:os'
import t from 'tap'
import { PeerResolver, type ResolvedHosts, resolveOwn } from '#lib/member/dns.js'
import { VirtualClock } from '#lib/sim/clock.js'

t.test('a name that resolves later, or anew, is followed while the peer is absent', async (t) => {
  const clock = new VirtualClock()
  const answers: (string | undefined)[] = [undefined, undefined, '10.0.0.1', '10.0.0.1', '10.0.0.2']
  let asked = 0
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], async () => {
    const answer = answers[Math.min(asked, answers.length - 1)]
    asked += 1
    if (answer === undefined) throw new Error('no such host')
    return answer
  })
  t.same(await names.resolvePeer([4], clock), [undefined], 'at open it may be unknown')
  const changes: string[] = []
  const unknown: string[] = []
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: (link, host) => changes.push(`${link} ${host}`),
    failed: (_, message) => unknown.push(message),
  })
  await clock.run(499)
  t.equal(asked, 1, 'nobody is asked before the first pause is over')
  await clock.run(60_000)
  t.same(changes, ['0 10.0.0.1', '0 10.0.0.2'], 'each change is reported once')
  t.same(
    unknown,
    ["the peer's address control-b:7400 cannot be resolved: no such host"],
    'and that it was unknown, twice, is reported once',
  )
  await clock.run(70_000)
  const before = asked
  await clock.run(130_000)
  t.equal(asked - before, 6, 'after a minute the pause is 10 s')
  names.close()
  await clock.run(180_000)
  t.equal(asked - before, 6, 'after close nobody is asked')
})

t.test('a peer without an address of the same IP version is reported as such', async (t) => {
  const clock = new VirtualClock()
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], async (name, family) => {
    if (name === 'control-a') return '2001:db8::1'
    return family === 6 ? Promise.reject(new Error('no such host')) : '10.0.0.2'
  })
  await names.resolveAll([{ host: 'control-a', port: 7400 }], clock)
  const messages: string[] = []
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: () => {},
    failed: (_, message) => messages.push(message),
  })
  t.match(messages, [/control-b.*IPv6.*2001:db8::1/])
})

/** A resolver at 10.0.0.1 whose peer's name resolves to `world.answer`. */
async function watched(host = 'control-b') {
  const clock = new VirtualClock()
  const world = { answer: '10.0.0.2', isPeerAbsent: false, lookups: 0, changes: [] as string[] }
  const names = new PeerResolver([{ host, port: 7400 }], async (name) => {
    world.lookups += 1
    return name === 'control-a' ? '10.0.0.1' : world.answer
  })
  await names.resolveAll([{ host: 'control-a', port: 7400 }], clock)
  names.watch(clock, {
    isPeerAbsent: () => world.isPeerAbsent,
    changed: (_, ip) => world.changes.push(ip),
    failed: (_, message) => world.changes.push(message),
  })
  return { names, world, pass: (ms: number) => clock.run(clock.now() + ms) }
}

t.test('a confirmed address outranks DNS until the peer is gone', async (t) => {
  const { names, world, pass } = await watched()
  await names.onLinkUp('10.0.0.3', async () => true)
  const { lookups } = world
  await pass(30_000)
  names.onLinkDown()
  await pass(30_000)
  t.same(world.changes, ['10.0.0.3'], 'the stale record is ignored')
  t.equal(world.lookups, lookups, 'and not even looked up')
  Object.assign(world, { isPeerAbsent: true, answer: '10.0.0.4' })
  await pass(1_000)
  t.same(world.changes, ['10.0.0.3', '10.0.0.4'])
})

t.test('behind NAT, late DNS is followed although the peer is alive', async (t) => {
  const { names, world, pass } = await watched()
  await pass(300_000)
  await names.onLinkUp('10.9.9.9', async () => false)
  await pass(30_000)
  world.answer = '10.0.0.3'
  await pass(1_000)
  t.same(world.changes, ['10.0.0.3'])
})

t.test('a source address that cannot be the peer is not even tried', async (t) => {
  const cases = [
    ['10.0.0.2', '10.0.0.3'],
    ['control-b', '10.0.0.1'],
    ['control-b', '127.0.0.6'],
    ['control-b', '2001:db8::1'],
  ] as const
  for (const [host, source] of cases) {
    const { names, world } = await watched(host)
    await names.onLinkUp(source, async () => true)
    t.same(world.changes, [], `${source} for ${host}`)
  }
})

t.test('a confirmation that outlasts its link is ignored', async (t) => {
  const { names, world } = await watched()
  const confirming = names.onLinkUp('10.0.0.3', async () => true)
  names.onLinkDown()
  await confirming
  t.same(world.changes, [])
})

t.test('numeric addresses are asked for once', async (t) => {
  const clock = new VirtualClock()
  let asked = 0
  const names = new PeerResolver([{ host: '127.0.0.1', port: 7400 }], async (host) => {
    asked += 1
    return host
  })
  t.same(await names.resolvePeer([4], clock), ['127.0.0.1'])
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: () => t.fail('nothing changes'),
    failed: () => t.fail('nothing is unknown'),
  })
  await clock.run(60_000)
  t.equal(asked, 1)
})

t.test('a name that is lost again is reported again, and its last address is kept', async (t) => {
  const clock = new VirtualClock()
  let answer: string | undefined = '10.0.0.1'
  const families: number[] = []
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], async (_, family) => {
    families.push(family)
    if (answer === undefined) throw new Error('no such host')
    return answer
  })
  t.same(await names.resolvePeer([6], clock), ['10.0.0.1'])
  const reported: string[] = []
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: (_, host) => reported.push(host),
    failed: ({ host, port }) => reported.push(`${host}:${port} is unknown`),
  })
  for (const next of [undefined, '10.0.0.1', undefined, '10.0.0.2']) {
    answer = next
    await clock.run(clock.now() + 30_000)
    t.equal(names.hasUnresolved, next === undefined)
  }
  const unknown = 'control-b:7400 is unknown'
  t.same(reported, [unknown, unknown, '10.0.0.2'])
  t.same(new Set(families), new Set([6]), 'in the family of the own end of the link')
  names.close()
})

t.test('a name server that is down is not waited for without an end', async (t) => {
  const clock = new VirtualClock()
  let answer: (host: string) => void = () => {}
  let asked = 0
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], () => {
    asked += 1
    return new Promise((resolve) => {
      answer = resolve
    })
  })
  const first = names.resolvePeer([4], clock)
  await clock.run(15_000)
  t.same(await first, [undefined])
  const reported: string[] = []
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: (_, host) => reported.push(host),
    failed: (_, message) => reported.push(message),
  })
  t.match(reported, [/control-b:7400 .* no name server has answered within 15000 ms$/])
  await clock.run(21_000)
  t.equal(asked, 1, 'the question that is under way is waited for')
  answer('10.0.0.1')
  await clock.run(21_001)
  t.equal(reported[1], '10.0.0.1', 'and its answer is used at once')
  names.close()
})

t.test('a signal ends the wait for a name, of either member', async (t) => {
  const self = [{ host: 'control-a', port: 7400 }]
  for (const silent of ['control-a', 'control-b', 'none']) {
    const aborter = new AbortController()
    const { signal } = aborter
    const reason = new Error('not wanted')
    const names = new PeerResolver([{ host: 'control-b', port: 7400 }], (host) =>
      host === silent ? new Promise(() => {}) : Promise.resolve('10.0.0.1'),
    )
    const hosts = names
      .resolveAll(self, new VirtualClock(), { addressWaitMs: 0, signal })
      .catch((error: unknown) => error)
    await new Promise((turn) => setImmediate(turn))
    t.equal(getEventListeners(signal, 'abort').length, silent === 'none' ? 0 : 1)
    aborter.abort(reason)
    const resolved: ResolvedHosts = { self: ['10.0.0.1'], peer: ['10.0.0.1'] }
    t.same(await hosts, silent === 'none' ? resolved : reason)
  }
})

/** What becomes of a member whose name, and its peer's, mean these addresses. */
function hostsOf(own: string, other: string, host = 'control-a') {
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], async (name) =>
    name === 'control-b' ? other : own,
  )
  return names.resolveAll([{ host, port: 7400 }], new VirtualClock())
}

t.test('a name that means loopback is refused where the peer is elsewhere', async (t) => {
  const message = /^this member's name control-a resolves to 127\.0\.1\.1,.*203\.0\.113\.1/
  await t.rejects(hostsOf('127.0.1.1', '203.0.113.1'), { code: 'ERR_HOTPAIR_ADDRESS', message })
  await t.rejects(hostsOf('::1', '2001:db8::1'), { code: 'ERR_HOTPAIR_ADDRESS' })
  await t.resolves(hostsOf('203.0.113.2', '203.0.113.1'), 'both are on the network')
  await t.resolves(hostsOf('127.0.0.1', '203.0.113.1', '127.0.0.1'), 'an address is meant so')
})

t.test('a pair on one host is never refused for it', async (t) => {
  const here = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  for (const other of ['127.0.1.1', '127.0.0.1', '::1', ...here.map(({ address }) => address)]) {
    await t.resolves(hostsOf('127.0.1.1', other), other)
  }
})

t.test('that a name means loopback is reported when the peer is known later', async (t) => {
  const clock = new VirtualClock()
  let isKnown = false
  const names = new PeerResolver([{ host: 'control-b', port: 7400 }], async (host) => {
    if (host === 'control-a') return '127.0.1.1'
    if (isKnown) return '203.0.113.1'
    throw new Error('no such host')
  })
  t.same((await names.resolveAll([{ host: 'control-a', port: 7400 }], clock)).peer, [undefined])
  const reported: string[] = []
  names.watch(clock, {
    isPeerAbsent: () => true,
    changed: () => {},
    failed: (_, message) => reported.push(message),
  })
  isKnown = true
  await clock.run(60_000)
  t.match(reported, [
    /cannot be resolved/,
    /^this member's name control-a resolves to 127\.0\.1\.1/,
  ])
  t.equal(reported.length, 2, 'once')
  names.close()
})

t.test("this member's own name must resolve", async (t) => {
  const cause = new Error('no such host')
  const asked = resolveOwn({ host: 'control-a', port: 7400 }, () => Promise.reject(cause))
  await t.rejects(asked, { code: 'ERR_HOTPAIR_ADDRESS', message: /control-a:7400/, cause })
})
