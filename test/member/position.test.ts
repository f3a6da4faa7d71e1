import t from 'tap'
import { packMessage } from '#lib/wire/broker-input.js'
import { eventually, soon } from '../support/timing.js'
import { codeOf, echo, open, optionsOf, portsOfPair } from './support.js'

const data = packMessage({ topic: 't', payload: Buffer.from('x') }, 100)
const stream = '$hotpair/stream/7/1/0/IN'

const ports = await portsOfPair()
const openSide = (id) => open(t, optionsOf(id, ports, echo([]), { limits: { sources: 2 } }))
const members = [await openSide('a')]
const withRole = (role) => members.find((member) => member.role === role)

await t.test('a member without a role has no position', async (t) => {
  t.strictSame([members[0].role, members[0].position('s')], ['starting', undefined])
  t.throws(() => members[0].position(1), { key: 'source' })
  members.push(await openSide('b'))
  await soon(Promise.all(members.map((member) => member.until('paired'))), 'both are paired')
})

await t.test('both members know the position, also of an archived source', async (t) => {
  const ids = [
    ['old', 4],
    ['old', 5],
    [stream, 7],
    ['zero', 0],
    ['new', 1],
  ]
  for (const [source, seq] of ids) await withRole('primary').receive(data, { source, seq })
  await eventually(() => withRole('standby').position('new') === 1, 'the standby has it')
  for (const member of members) {
    const positions = ['old', stream, 'zero', 'unknown'].map((source) => member.position(source))
    t.strictSame(positions, [5, 7, 0, undefined], member.role)
  }
})

await t.test('a standby forwards neither a single message nor the start of a stream', async (t) => {
  const send = (source, seq) =>
    withRole('standby').receive(data, { source, seq }, { forward: true })
  t.equal(await codeOf(send('$hotpair/message/1', 1)), 'ERR_HOTPAIR_NOT_PRIMARY')
  t.equal(await codeOf(send('$hotpair/stream/3/2/0/IN', 3)), 'ERR_HOTPAIR_NOT_PRIMARY')
  await soon(send(stream, 8), 'a later message is accepted')
  t.equal(withRole('primary').position(stream), 8)
})

await t.test('a switchover rejects them, and passes the others on', async (t) => {
  const former = withRole('primary')
  const send = (source, seq) => codeOf(former.receive(data, { source, seq }))
  const switched = former.switchover({ deadlineMs: 30_000 })
  const answers = [
    send('$hotpair/message/2', 1),
    send('$hotpair/stream/3/2/0/IN', 3),
    send(stream, 9),
  ]
  await switched
  const [message, start, later] = await Promise.all(answers)
  t.strictSame([message, start], ['ERR_HOTPAIR_NOT_PRIMARY', 'ERR_HOTPAIR_NOT_PRIMARY'])
  t.has(later, { resolved: { duplicate: false } })
  t.equal(withRole('primary').position('$hotpair/message/2'), undefined)
})

await t.test('a closed member has no position', async (t) => {
  const standby = withRole('standby')
  await standby.close()
  t.equal(standby.position('old'), undefined)
})
