// suite: integration, alone
/**
 * A witness has lost its record for good. Tests each recovery in docs/ARBITERS.md, using only
 * commands against member processes.
 */

import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import type { MemberStatus } from '#lib/operator/status.js'
import { peerOf } from '#lib/util/branded.js'
import { openWitness, secret } from '../arbiter/witness/world.js'
import { ProcessPair } from '../support/process-pair.js'
import { hotpair, startAtTerminal } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

const pairs = [{ name: 'test', secrets: [secret] }]
const isReady = ({ readiness }: MemberStatus) => readiness.isReady
const waits = ({ readiness }: MemberStatus) => readiness.because.endsWith('waits to be forced')

const module = fileURLToPath(new URL('./programs/idle.js', import.meta.url))

/** A pair in sync, whose witness is down. `reopen` starts that with an empty folder. */
async function openWithLostRecord(t: Test) {
  const witness = await openWitness(t, pairs)
  const arbiter = { witness: { address: `127.0.0.1:${witness.port}`, timeoutMs: 3_000 } }
  const pair = await ProcessPair.create(t, module, { secret, arbiter, operator: {} })
  await pair.startBoth()
  const roles = await pair.roles()
  const { history } = await pair.untilStatus(roles.standby, isReady)
  await witness.close()
  const reopen = () => openWitness(t, pairs, { port: witness.port })
  return { pair, urls: pair.operator, history, reopen, ...roles }
}

for (const role of ['primary', 'standby'] as const) {
  t.test(`the ${role} dies: its peer is forced, and keeps its history`, async (t) => {
    const { pair, urls, history, reopen, [role]: dead } = await openWithLostRecord(t)
    const left = peerOf(dead)
    await pair.kill(dead)
    await reopen()
    await pair.untilStatus(left, waits)
    const force = ['switchover', urls[left], '--to', left, '--force']
    t.match(await hotpair(t, [...force, '--dry-run']), { code: 0, out: /keep its history/ })
    const asking = startAtTerminal(t, force)
    await eventually(() => asking.out.includes('continue alone: '), 'it asks first')
    asking.child.stdin.write(`${left}\n`)
    const out = /Make sure that it is down[\s\S]*has kept its history/
    t.match(await soon(asking.ended, 'it has ended'), { code: 0, out })
    pair.start(dead)
    t.match(await pair.untilStatus(left, isReady), { role: 'primary', mode: 'paired', history })
  })
}

t.test('while the witness is down, --force fails or makes the primary serve', async (t) => {
  const { pair, urls, history, reopen, primary, standby } = await openWithLostRecord(t)
  const force = ['switchover', urls[primary], '--to', primary, '--force', '--yes']
  await pair.kill(standby)
  await pair.untilStatus(primary, ({ readiness }) => readiness.isBlocked)
  t.match(await hotpair(t, force), { code: 1, err: /was not forced/ })
  pair.start(standby)
  await pair.untilStatus(primary, ({ peer }) => peer?.role === 'starting')
  t.match(await hotpair(t, force), { code: 0, out: /has kept its history/ })
  await reopen()
  t.match(await pair.untilStatus(standby, isReady), { role: 'standby', history })
})
