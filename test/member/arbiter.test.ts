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

t.test('an arbiter that has lost its record grants no claim', async (t) => {
  const witness = await witnessOf(t)
  const { ports, first, second, outputs } = await openPair(t, echo, by(witness))
  const faults = collect(first, 'fault')
  await eventually(() => first.status().arbiter?.isReachable === true, 'it is reached')
  await witness.close()
  const folder = temporaryFolder(t)
  const empty = await witnessOf(t, { port: witness.port, folder })
  await second.close()
  await eventually(() => first.mode === 'solo', 'by renunciation it goes on alone')
  // It stays primary. To have a standby it would have to claim that, and finds out.
  const again = await open(t, optionsOf('b', ports, echo(outputs), by(witness)))
  await eventually(() => faults.length > 0, 'it is told')
  t.match(faults[0]?.error, {
    code: 'ERR_HOTPAIR_ARBITER_RECORD',
    message: /has lost its record/,
  })
  t.equal(first.mode === 'paired', false, 'what cannot be recorded is not told')
  t.not(again.role, 'standby')
  await first.receive(Buffer.from('one'))
  await eventually(() => outputs.length === 1, 'it is sent')
  // The way out is an operator's word, which has done nothing while the witness is away.
  const isRefused = () =>
    first.force({ isDryRun: true }).then(
      () => false,
      () => true,
    )
  await eventually(async () => !(await isRefused()))
  await empty.close()
  const { epoch } = first
  const late = new Error('not wished any more')
  await t.rejects(first.force({ signal: abortedIn(300, late) }), late)
  await witnessOf(t, { port: witness.port, folder })
  await eventually(() => first.status().arbiter?.isReachable === true, 'it is reached')
  t.equal(first.epoch, epoch, 'nor does it later')
  await soon(first.force(), 'it is recorded')
  t.ok(first.epoch > epoch)
  await soon(again.until('paired'), 'the pair is whole')
})

t.test('a healthy pair reports a lost record at once, and sees it come back', async (t) => {
  const witness = await witnessOf(t)
  const { first, second } = await openPair(t, echo, by(witness))
  const faults = [first, second].map((member) => collect(member, 'fault'))
  const bothSay = (isLost: boolean) => () =>
    [first, second].every((member) => {
      const { arbiter, readiness } = member.status()
      return arbiter?.isReachable && arbiter.isRecordLost === isLost && readiness.isReady !== isLost
    })
  await eventually(bothSay(false), 'all is well')
  await witness.close()
  const empty = await witnessOf(t, { port: witness.port })
  await eventually(bothSay(true), 'a death would not be survived')
  t.equal(first.mode, 'paired')
  await t.rejects(first.force(), { message: /restart the standby, then force the primary/ })
  await empty.close()
  await witnessOf(t, witness)
  await eventually(bothSay(false), 'its disk is mounted again')
  const codes = faults.map((told) => told.map(({ error }) => error.code))
  t.strictSame(codes, [['ERR_HOTPAIR_ARBITER_RECORD'], ['ERR_HOTPAIR_ARBITER_RECORD']])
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

function abortedIn(ms: number, reason: Error): AbortSignal {
  const aborter = new AbortController()
  setTimeout(() => aborter.abort(reason), ms)
  return aborter.signal
}
