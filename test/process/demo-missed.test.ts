// suite: integration, timed
/**
 * If the standby loses sync just as a fault is injected, the demo must not kill the member that has
 * the only copy of the state. Overload causes this by chance; these tests stop the standby instead.
 */

import t, { type Test } from 'tap'
import type { Fault } from '../../examples/demo/faults.js'
import { injectors } from '../../examples/demo/injectors.js'
import type { MemberProcess } from '../../examples/demo/members.js'
import { Stage } from '../nemesis/stage.js'

const { signal } = new AbortController()
/** Long enough that a member starved of CPU does not look hung. */
const hangAfterMs = 2_000

interface Pair {
  readonly stage: Stage
  readonly primary: MemberProcess
  readonly standby: MemberProcess
}

async function withPair(t: Test, act: (pair: Pair) => Promise<void>): Promise<void> {
  const lines: string[] = []
  const settings = { seed: 1, rate: 1_000, seconds: 20, unit: 'embedded', hangAfterMs } as const
  const print = (line: string) => void lines.push(line)
  const stage = await Stage.open({ ...settings, network: undefined, print })
  const { members, source } = stage
  try {
    await stage.start(signal)
    await members.untilInSync(signal)
    const primary = members.primary ?? members.a
    await act({ stage, primary, standby: members.peerOf(primary) })
    source.stop()
    await stage.finish(signal)
    t.strictSame([...stage.problems, ...stage.stream.flaws], [], 'the output is unaffected')
  } catch (error) {
    t.comment(lines.join('\n'))
    throw error
  } finally {
    stage.close()
  }
}

t.test('poison on a solo primary counts as missed, and the state survives', async (t) => {
  await withPair(t, async ({ stage, primary, standby }) => {
    const { members, source } = stage
    standby.child?.kill('SIGSTOP')
    await members.until(() => primary.mode === 'solo', 'the primary runs solo', signal)
    const holder = primary.child?.pid
    const at = performance.now()
    const blank = { until: Infinity, refusals: 0, isMissed: false }
    const fault: Fault = { ...blank, name: 'poison', member: primary.member, at }
    const sides = { victim: primary, survivor: standby, epoch: primary.epoch }
    const injected = injectors.poison({
      fault,
      ...sides,
      members,
      source,
      signal,
      returnMs: 0,
      hangAfterMs,
    })
    await members.until(() => members.hangs.victim === primary.member, 'the primary hangs', signal)
    standby.child?.kill('SIGCONT')
    await injected
    t.ok(fault.isMissed)
    t.strictSame(source.inserted, [fault.releasedSeq])
    await members.untilInSync(signal)
    t.equal(primary.child?.pid, holder, 'the process that held the state was not ended')
  })
})

t.test('untilInSync waits for a stopped standby, despite earlier reports', async (t) => {
  await withPair(t, async ({ stage: { members }, standby }) => {
    standby.child?.kill('SIGSTOP')
    t.ok(members.isPaired, 'the latest reports still say paired')
    let isAwake = false
    const waking = setTimeout(() => {
      isAwake = true
      standby.child?.kill('SIGCONT')
    }, 300)
    await members.untilInSync(signal)
    clearTimeout(waking)
    t.ok(isAwake)
  })
})
