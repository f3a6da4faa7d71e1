/**
 * The option `arbiter` with real members and an in-process witness: an unreachable arbiter, what is
 * reported, and a lost record. test/process/partitions covers partitions and crashes.
 */

import t, { type Test } from 'tap'
import { openWitness, secret, type TestWitness } from '../arbiter/witness/world.js'
import { temporaryFolder } from '../support/folder.js'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import {
  type Changes,
  type Count,
  collect,
  echo,
  nextEvent,
  open,
  openPair,
  optionsOf,
  portsOfPair,
  startAlone,
  textOf,
} from './support.js'

function witnessOf(t: Test, given?: { folder?: string; port?: number }): Promise<TestWitness> {
  return openWitness(t, [{ name: 'test', secrets: [secret] }], given)
}

function by({ port }: { port: number }): Changes<Count> {
  // Longer than a busy machine holds it up: one that is not reached grants no claim to anything.
  const witness = { address: `127.0.0.1:${port}`, timeoutMs: 3_000 }
  return { secret, arbiter: { witness } }
}

t.test('members find each other, pair, and change places by it', async (t) => {
  const witness = await witnessOf(t)
  const { first, second, outputs } = await openPair(t, echo, by(witness))
  for (const member of [first, second]) {
    await eventually(() => member.status().arbiter?.isReachable === true, 'it is reached')
    t.match(member.status().arbiter, { name: `witness 127.0.0.1:${witness.port}` })
    t.strictSame(member.status().limits, [], 'and nothing is left to be said')
  }
  await first.receive(Buffer.from('one'))
  await soon(first.switchover(), 'the switchover')
  await soon(second.until('paired'), 'the peer is primary')
  await second.receive(Buffer.from('two'))
  await eventually(() => outputs.length === 2, 'both are sent')
  t.strictSame(outputs.map(textOf), ['one', 'two'])
})

t.test('a member that starts alone waits for the arbiter', async (t) => {
  const ports = await portsOfPair()
  const { a: port } = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), { ...by({ port }), ...aloneTiming }))
  const silence = await nextEvent(first, 'arbiter')
  t.match(silence, { isReachable: false, reason: /.+/ })
  await new Promise((resolve) => setTimeout(resolve, aloneTiming.startWindowMs + 1_000))
  t.equal(first.role, 'starting', 'nobody can tell whether somebody holds the state')
  await witnessOf(t, { port })
  await soon(first.until('primary'), 'it is answered')
  t.equal(first.status().arbiter?.isReachable, true)
})

t.test('a pair that is whole needs no arbiter', async (t) => {
  const witness = await witnessOf(t)
  const { first, second, outputs } = await openPair(t, echo, by(witness))
  const roles = [first, second].map((member) => collect(member, 'role'))
  await eventually(() => first.status().arbiter?.isReachable === true, 'it is reached')
  const gone = nextEvent(first, 'arbiter', ({ isReachable }) => !isReachable)
  await witness.close()
  await gone
  await first.receive(Buffer.from('one'))
  await eventually(() => outputs.length === 1, 'it is sent')
  t.strictSame(roles, [[], []])
  await t.rejects(first.switchover(), {
    code: 'ERR_HOTPAIR_SWITCHOVER_STATE',
    message: /arbiter .* does not answer/,
  })
  const isWarned = () =>
    /cannot take over .* while the arbiter/.test(second.status().readiness.because)
  await eventually(isWarned, 'a dead primary would be missed')
  // A renunciation needs none either: both hold all of it.
  await second.close()
  await eventually(() => first.mode === 'solo', 'it goes on alone')
  await first.receive(Buffer.from('two'))
  await eventually(() => outputs.length === 2, 'it is sent')
})

t.test('a solo primary restores a lost record, and may still be forced once', async (t) => {
  const witness = await witnessOf(t)
  const { ports, first, second, outputs } = await openPair(t, echo, by(witness))
  const fault = nextEvent(first, 'fault')
  await witness.close()
  await second.close()
  await eventually(() => first.mode === 'solo', 'it continues after the step-down')
  const again = await open(t, optionsOf('b', ports, echo(outputs), by(witness)))
  await witnessOf(t, { port: witness.port, folder: temporaryFolder(t) })
  t.equal((await fault).error.code, 'ERR_HOTPAIR_ARBITER_RECORD')
  await soon(first.force(), 'the remedy of 0.3.0 succeeds')
  t.equal(first.status().arbiter?.isRecordLost, false)
  await t.rejects(first.force(), { code: 'ERR_HOTPAIR_FORCE' })
  await soon(again.until('paired'), 'the members pair')
})

t.test('a healthy pair reports a lost record, and restores it without a resync', async (t) => {
  const witness = await witnessOf(t)
  const { first, second } = await openPair(t, echo, by(witness))
  const [faults, roles] = [collect(first, 'fault'), collect(second, 'role')]
  await witness.close()
  await witnessOf(t, { port: witness.port })
  await eventually(() => faults.length > 0, 'the loss is reported')
  await eventually(() => [first, second].every((each) => each.status().readiness.isReady))
  t.strictSame(roles, [])
  t.strictSame(
    faults.map(({ error }) => error.code),
    ['ERR_HOTPAIR_ARBITER_RECORD'],
  )
  await soon(first.switchover(), 'it grants as before')
})

t.test('a member that is forced and then hears a primary says that it was not', async (t) => {
  const ports = await portsOfPair()
  const witness = await witnessOf(t)
  const first = await open(t, optionsOf('a', ports, echo([]), by(witness)))
  await startAlone(first)
  await witness.close()
  // In the turn in which it has opened it has heard nobody yet.
  const second = await open(t, optionsOf('b', ports, echo([]), by(witness)))
  await t.rejects(soon(second.force(), 'it does not wait for ever'), {
    code: 'ERR_HOTPAIR_FORCE',
    message: /is loading and was not forced: while the arbiter was being asked/,
  })
})
