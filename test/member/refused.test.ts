// suite: integration
/**
 * Mismatched peers are each refused and named in one event. The member keeps working and pairs with
 * a matching peer, and an unauthenticated client learns nothing.
 */

import { connect } from 'node:net'
import type { Member, MemberOptions, RefusedEvent } from 'hotpair'
import t, { type Test } from 'tap'
import { incarnationOf } from '#lib/util/branded.js'
import { encodeHello } from '#lib/wire/hello.js'
import { eventually, soon } from '../support/timing.js'
import {
  type Changes,
  type Count,
  collect,
  echo,
  nextEvent,
  open,
  optionsOf,
  type Ports,
  portsOfPair,
  startAlone,
} from './support.js'

const secret = 'sixteen letters and more'

/** Member a as solo primary. */
async function openPrimary(
  t: Test,
  ports: Ports,
  changes: Changes<Count> = {},
): Promise<Member<Count>> {
  const member = await open(t, optionsOf('a', ports, echo([]), changes))
  await startAlone(member)
  return member
}

/** Excludes the periodic report of unauthenticated traffic. */
function isOfPeer({ code }: RefusedEvent): boolean {
  return code !== 'ERR_HOTPAIR_STRANGERS'
}

/** What `member` has reported of its peer, from now on. */
function refusals(member: Member<Count>): () => RefusedEvent[] {
  const events = collect(member, 'refused')
  return () => events.filter(isOfPeer)
}

/** What is told twice is noise: one refusal a side, whatever else is reported. */
function isToldOnce(t: Test, events: readonly RefusedEvent[], code: string): void {
  t.equal(events.filter((event) => event.code === code).length, 1, `${code} is reported once`)
}

/** The member has taken no harm: it works, and the one that fits pairs with it. */
async function goesOn(t: Test, first: Member<Count>, options: MemberOptions<Count>): Promise<void> {
  const { duplicate } = await soon(first.receive(Buffer.from('x')), 'it takes inputs')
  t.equal(duplicate, false)
  const second = await open(t, options)
  await soon(second.until('standby'), 'the one that fits stands by')
  t.equal(first.mode, 'paired')
}

t.test('another secret is refused on both sides', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports, { secret })
  const reported = refusals(first)
  const wrong = { secret: 'sixteen letters, others' }
  const outsider = await open(t, optionsOf('b', ports, echo([]), wrong))
  const event = await nextEvent(outsider, 'refused', isOfPeer)
  t.equal(event.code, 'ERR_HOTPAIR_PEER_SECRET')
  t.notMatch(event.message, 'sixteen', 'no secret is shown')
  await eventually(() => reported().length > 0, 'the peer reports it too')
  t.equal(outsider.status().peer, undefined, 'its heartbeats reveal nothing without the secret')
  await outsider.close()
  isToldOnce(t, reported(), 'ERR_HOTPAIR_PEER_SECRET')
  t.ok(first.status().refused.connections > 0, 'it is counted')
  t.ok(first.status().refused.beats > 0, 'and so are its heartbeats')
  await goesOn(t, first, optionsOf('b', ports, echo([]), { secret }))
})

t.test('a member without the secret is not let in', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports, { secret })
  const outsider = await open(t, optionsOf('b', ports, echo([])))
  const { code, message } = await nextEvent(outsider, 'refused', isOfPeer)
  t.equal(code, 'ERR_HOTPAIR_PEER_PROTOCOL')
  t.match(message, 'only one of the members has a secret')
  await outsider.close()
  await goesOn(t, first, optionsOf('b', ports, echo([]), { secret }))
})

t.test('a member of another pair is refused and learns nothing', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports)
  const reported = refusals(first)
  const outsider = await open(t, optionsOf('b', ports, echo([]), { pair: 'other' }))
  const { code, message } = await nextEvent(outsider, 'refused', isOfPeer)
  t.equal(code, 'ERR_HOTPAIR_PEER_PROTOCOL', 'it only finds that nobody answers')
  t.notMatch(message, '"test"')
  t.equal(outsider.status().peer, undefined)
  await outsider.close()
  isToldOnce(t, reported(), 'ERR_HOTPAIR_PEER_PAIR')
  t.match(reported()[0]?.message, '"other"')
  await goesOn(t, first, optionsOf('b', ports, echo([])))
})

t.test('a second member of the same name is refused on both sides', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports)
  const reported = refusals(first)
  // The mistake of one who copied the configuration and turned the addresses, not the name.
  const turned = { members: { a: `127.0.0.1:${ports.b}`, b: `127.0.0.1:${ports.a}` } }
  const twin = await open(t, optionsOf('a', ports, echo([]), turned))
  const { code, message } = await nextEvent(twin, 'refused', isOfPeer)
  t.equal(code, 'ERR_HOTPAIR_PEER_MEMBER')
  t.match(message, 'one as a and one as b')
  await eventually(() => reported().length > 0, 'the peer reports it too')
  await twin.close()
  isToldOnce(t, reported(), 'ERR_HOTPAIR_PEER_MEMBER')
  await goesOn(t, first, optionsOf('b', ports, echo([])))
})

t.test('two members b refuse each other by name', async (t) => {
  const ports = await portsOfPair()
  const turned = { members: { a: `127.0.0.1:${ports.b}`, b: `127.0.0.1:${ports.a}` } }
  const one = await open(t, optionsOf('b', ports, echo([])))
  const refusal = nextEvent(one, 'refused', ({ code }) => code === 'ERR_HOTPAIR_PEER_MEMBER')
  const two = await open(t, optionsOf('b', ports, echo([]), turned))
  await nextEvent(two, 'refused', ({ code }) => code === 'ERR_HOTPAIR_PEER_MEMBER')
  await refusal
})

t.test('a member with another version and no migrate is refused, with the remedy', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports, { appVersion: '1.0.0' })
  const other = { appVersion: '2.0.0' }
  const reported = refusals(first)
  const outsider = await open(t, optionsOf('b', ports, echo([]), other))
  const { code, message } = await nextEvent(outsider, 'refused', isOfPeer)
  t.equal(code, 'ERR_HOTPAIR_PEER_SETTINGS')
  t.match(message, 'appVersion is "1.0.0" on a and "2.0.0" on b (define migrate')
  await eventually(() => reported().length > 0, 'the peer reports it too')
  t.equal(reported()[0]?.message, message, 'in the same words')
  t.match(outsider.role, /^(starting|loading)$/, 'it is neither primary nor standby')
  t.equal(first.role, 'primary')
  await outsider.close()
  isToldOnce(t, reported(), 'ERR_HOTPAIR_PEER_SETTINGS')
  await goesOn(t, first, optionsOf('b', ports, echo([]), { appVersion: '1.0.0' }))
})

t.test('a member with another inFlight pairs, and the one that gives way says so', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports)
  const reported = refusals(first)
  const second = await open(t, optionsOf('b', ports, echo([]), { inFlight: 7 }))
  await soon(first.until('paired'), 'they pair')
  t.match(reported(), [
    { code: 'ERR_HOTPAIR_SETTING_OVERRIDDEN', message: /inFlight 7 instead of 64/ },
  ])
  for (const member of [first, second]) {
    t.equal(member.status().agreed.inFlight, 7)
    await eventually(() => member.status().problems.length > 1, "the peer's report has arrived")
    const problems = member.status().problems.map(({ member, kind }) => `${member} ${kind}`)
    t.same(problems.sort(), ['a settings-differ', 'b settings-differ'])
  }
})

t.test('a member from the future is refused by versions', async (t) => {
  const ports = await portsOfPair()
  const first = await openPrimary(t, ports)
  const reported = nextEvent(first, 'refused', isOfPeer)
  const socket = connect(ports.a + 1, '127.0.0.1')
  t.teardown(() => socket.destroy())
  const heard: Buffer[] = []
  socket.on('data', (bytes: Buffer) => heard.push(bytes))
  socket.write(
    encodeHello({
      protocol: 9,
      oldestProtocol: 8,
      pair: 'test',
      member: 'b',
      incarnation: incarnationOf(5n),
      settings: {},
    }),
  )
  const { code, message } = await reported
  t.equal(code, 'ERR_HOTPAIR_PEER_VERSION')
  t.match(message, 'member "a" supports 1 to 6, member "b" supports 8 to 9')
  await soon(new Promise((closed) => socket.once('close', closed)), 'its connection is closed')
  t.match(Buffer.concat(heard).toString('latin1'), 'ERR_HOTPAIR_PEER_VERSION', 'and it is told why')
  await goesOn(t, first, optionsOf('b', ports, echo([])))
})
