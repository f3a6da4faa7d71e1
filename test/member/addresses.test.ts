/**
 * Ports in use and unknown host names: this member's own fail at open with a clear error, and the
 * peer's are retried.
 */

import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'
import { NativeError, openMember } from 'hotpair'
import t, { type Test } from 'tap'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import { stubNames } from './names.js'
import { collect, echo, nextEvent, open, optionsOf, portsOfPair, startAlone } from './support.js'

/** A name that is none by its top-level domain (RFC 6761). */
const nobody = 'nobody.invalid'
const secret = 'sixteen letters and more'

async function takeTcp(t: Test, port: number): Promise<() => Promise<void>> {
  const server = createServer().listen(port, '127.0.0.1')
  await new Promise((listening) => server.once('listening', listening))
  const free = () => new Promise<void>((closed) => server.close(() => closed()))
  t.teardown(free)
  return free
}

async function takeUdp(t: Test, port: number): Promise<() => Promise<void>> {
  const socket = createSocket('udp4')
  await new Promise<void>((bound) => socket.bind(port, '127.0.0.1', bound))
  let isClosed = false
  const free = () =>
    new Promise<void>((closed) => {
      if (isClosed) return closed()
      isClosed = true
      socket.close(() => closed())
    })
  t.teardown(free)
  return free
}

const taken = [
  { what: 'the control port for TCP', take: takeTcp, above: 0 },
  { what: 'the control port for UDP', take: takeUdp, above: 0 },
  { what: 'the data port', take: takeTcp, above: 1 },
]

for (const { what, take, above } of taken) {
  t.test(`${what} is taken: the error names it, and nothing stays open`, async (t) => {
    const ports = await portsOfPair()
    const free = await take(t, ports.a + above)
    const error = await openMember(optionsOf('a', ports, echo([]))).catch((error) => error)
    t.ok(error instanceof NativeError, `${error}`)
    t.equal(error.code, 'ERR_HOTPAIR_ADDRESS_IN_USE')
    t.match(error.message, `${ports.a + above}`)
    t.match(error.message, '127.0.0.1')
    await free()
    const member = await open(t, optionsOf('a', ports, echo([])))
    await startAlone(member)
  })
}

t.test('an address of another host is refused at open', async (t) => {
  const { a, b } = await portsOfPair()
  const members = { a: `192.0.2.1:${a}`, b: `127.0.0.1:${b}` }
  const opening = openMember(optionsOf('a', { a, b }, echo([]), { members, secret }))
  await t.rejects(opening, { code: 'ERR_HOTPAIR_ADDRESS', message: /192\.0\.2\.1/ })
})

t.test("an unknown name of this member's own is refused at open", async (t) => {
  const { a, b } = await portsOfPair()
  const members = { a: `${nobody}:${a}`, b: `127.0.0.1:${b}` }
  const opening = openMember(optionsOf('a', { a, b }, echo([]), { members, secret }))
  await t.rejects(opening, { code: 'ERR_HOTPAIR_ADDRESS', message: `${nobody}:${a}` })
})

for (const self of ['a', 'b'] as const) {
  t.test(`member ${self} works though the peer's name is unknown, and says so once`, async (t) => {
    const ports = await portsOfPair()
    const other = self === 'a' ? 'b' : 'a'
    const own = `127.0.0.1:${ports[self]}`
    const members = { [self]: own, [other]: `${nobody}:${ports[other]}` }
    const { a = '', b = '' } = members
    const member = await open(
      t,
      optionsOf(self, ports, echo([]), { ...aloneTiming, members: { a, b }, secret }),
    )
    const reported = collect(member, 'refused')
    await soon(member.until('primary'), 'it is primary alone')
    await eventually(() => reported.length > 0, 'it says that the name is unknown')
    t.equal(reported[0]?.code, 'ERR_HOTPAIR_ADDRESS')
    t.match(reported[0]?.message, `the peer's address ${nobody}:${ports[other]}`)
    t.equal(reported[0]?.address, `${nobody}:${ports[other]}`)
    t.equal(reported.length, 1, 'once for heartbeats and data')
  })
}

t.test("the peer's name is known later: they find each other then", async (t) => {
  const ports = await portsOfPair()
  let isKnown = false
  stubNames(t, () => (isKnown ? ['127.0.0.1'] : []))
  const first = await open(t, optionsOf('a', ports, echo([]), { secret }))
  await startAlone(first)
  const members = { a: `control-a.test:${ports.a}`, b: `127.0.0.1:${ports.b}` }
  const patient = { members, secret, startWindowMs: 60_000 }
  const second = await open(t, optionsOf('b', ports, echo([]), patient))
  const { message } = await nextEvent(second, 'refused')
  t.match(message, 'control-a')
  t.equal(second.status().isLinked, false)
  isKnown = true
  await soon(second.until('standby'), 'they pair when the name is known')
})

t.test('two members find each other by name', async (t) => {
  const ports = await portsOfPair()
  const members = { a: `localhost:${ports.a}`, b: `localhost:${ports.b}` }
  const first = await open(t, optionsOf('a', ports, echo([]), { members }))
  await startAlone(first)
  const second = await open(t, optionsOf('b', ports, echo([]), { members }))
  await soon(second.until('standby'), 'member b stands by')
})

for (const unit of ['embedded', 'process'] as const) {
  t.test(`heartbeats follow a peer whose DNS record is stale (unit: ${unit})`, async (t) => {
    const ports = await portsOfPair()
    stubNames(t, () => ['127.0.0.2'])
    const optionsWith = (self: 'a' | 'b', host: string) => {
      const members = { a: `127.0.0.1:${ports.a}`, b: `${host}:${ports.b}` }
      return optionsOf(self, ports, echo([]), { pair: `moved-${ports.a}`, members, secret })
    }
    const a = await open(t, { ...optionsWith('a', 'b.test'), unit })
    await startAlone(a)
    const b = await open(t, optionsWith('b', '127.0.0.3'))
    const heardByUdp = () => b.beatStatistics().links[0]?.udp.heard ?? 0
    await eventually(() => heardByUdp() > 0, 'UDP heartbeats reach the new address')
    await soon(b.until('standby'), 'member b is standby')
    t.equal(b.status().refused.connections, 0, 'the address check is not counted as refused')
  })
}

t.test("nothing is sent to this host while the peer's name is unknown", async (t) => {
  stubNames(t, () => [])
  const ports = await portsOfPair()
  const members = { a: `a.test:${ports.b}`, b: `127.0.0.1:${ports.b}` }
  const b = await open(t, optionsOf('b', ports, echo([]), { ...aloneTiming, members, secret }))
  await eventually(() => b.role === 'primary', 'b has given up waiting')
  t.same(b.status().refused, { beats: 0, connections: 0, links: 0 })
})
