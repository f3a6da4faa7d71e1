// suite: full
import { join } from 'node:path'
import t from 'tap'
import { open, portsOfPair, startAlone } from '../member/support.js'
import { eventually, soon, timing } from '../support/timing.js'
import { installFormer, skip } from './former.js'

t.test('a large state moves to and from 0.1.0, and is compared', { skip }, async (t) => {
  const { openMember: openOld } = await import(join(installFormer('0.1.0'), 'index.js'))
  const app = {
    init: () => new Map(Array.from({ length: 20_000 }, (_, id) => [id, { count: 0 }])),
    process: (state, _input, { frameNo }) => void state.get(frameNo).count++,
    deliver() {},
  }
  const { a, b } = await portsOfPair()
  const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
  const times = { ...timing, ackTimeoutMs: 60_000, digestEvery: 1 }
  const common = { ...times, pair: 'test', members, arbiter: 'none', app } as const
  const faults: string[] = []
  async function begin(member, isOld) {
    const opened = await (isOld ? openOld({ ...common, member }) : open(t, { ...common, member }))
    t.teardown(() => opened.close())
    opened.on('fault', ({ error }) => faults.push(error.code))
    return opened
  }
  let primary = await begin('a', true)
  await startAlone(primary)
  for (const [member, isOld] of [
    ['b', false],
    ['a', true],
  ]) {
    const standby = await begin(member, isOld)
    await soon(primary.until('paired'), 'the state has moved')
    const { frameNo } = await primary.receive(Buffer.of(1))
    await eventually(() => {
      primary.receive(Buffer.of(1)).catch(() => {})
      return standby.status().counts.comparedAt >= frameNo
    }, 'the states are compared')
    t.strictSame(faults, [])
    await primary.close()
    await soon(standby.until('primary'), 'the standby takes over')
    primary = standby
  }
  t.strictSame(
    primary.read((state) => [state.size, state.get(1)]),
    [20_000, { count: 1 }],
  )
})
