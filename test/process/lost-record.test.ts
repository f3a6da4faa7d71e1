/**
 * A witness has lost its record for good. Tests each recovery in docs/OPERATING.md, using only
 * commands against member processes.
 */

import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import type { MemberStatus } from '#lib/operator/status.js'
import { peerOf } from '#lib/util/branded.js'
import { openWitness, secret } from '../arbiter/witness/world.js'
import { ids, ProcessPair } from '../support/process-pair.js'
import { hotpair, startAtTerminal } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

const pairs = [{ name: 'test', secrets: [secret] }]
const isReady = ({ readiness }: MemberStatus) => readiness.isReady
const waits = ({ readiness }: MemberStatus) => readiness.because.endsWith('waits to be forced')

const module = fileURLToPath(new URL('./programs/idle.js', import.meta.url))

/** A pair in sync, whose witness has restarted with an empty folder. */
async function openWithLostRecord(t: Test) {
  const witness = await openWitness(t, pairs)
  const arbiter = { witness: { address: `127.0.0.1:${witness.port}`, timeoutMs: 3_000 } }
  const pair = await ProcessPair.create(t, module, { secret, arbiter, operator: {} })
  await pair.startBoth()
  const roles = await pair.roles()
  const { history } = await pair.untilStatus(roles.standby, isReady)
  await witness.close()
  await openWitness(t, pairs, { port: witness.port })
  for (const id of ids) await pair.untilStatus(id, ({ arbiter }) => arbiter?.isRecordLost)
  return { pair, urls: pair.operator, history, ...roles }
}

for (const role of ['primary', 'standby'] as const) {
  t.test(`the ${role} dies: its peer is forced, and keeps its history`, async (t) => {
    const { pair, urls, history, [role]: dead } = await openWithLostRecord(t)
    const left = peerOf(dead)
    await pair.kill(dead)
    await pair.untilStatus(left, waits)
    const force = ['switchover', urls[left], '--to', left, '--force']
    t.match(await hotpair(t, [...force, '--dry-run']), { code: 0, out: /keep its history/ })
    t.match(await hotpair(t, [...force, '--yes']), {
      code: 0,
      out: /has rewritten the record/,
      err: /Make sure that it is down/,
    })
    pair.start(dead)
    t.match(await pair.untilStatus(left, isReady), { role: 'primary', mode: 'paired', history })
  })
}

t.test('no member dies: the standby is restarted, and the primary forced', async (t) => {
  const { pair, urls, history, primary, standby } = await openWithLostRecord(t)
  const status = await hotpair(t, ['status', urls[primary]])
  t.match(status, { code: 1, out: /AT RISK[\s\S]*the arbiter has lost its record/ })
  const force = ['switchover', urls[primary], urls[standby], '--to', primary, '--force']
  t.match(await hotpair(t, [...force, '--yes']), { code: 1, err: /restart the standby/ })
  await pair.kill(standby, 'SIGTERM')
  pair.start(standby)
  await pair.untilStatus(standby, ({ role }) => role === 'loading')
  await pair.untilStatus(primary, waits)
  const asking = startAtTerminal(t, force)
  await eventually(() => asking.out.includes('rewrite the record: '), 'it asks first')
  asking.child.stdin.write(`${primary}\n`)
  t.match(await soon(asking.ended, 'it has ended'), { code: 0, out: /has rewritten the record/ })
  t.match(await pair.untilStatus(standby, isReady), { role: 'standby', history })
})
