/**
 * A witness has lost its record for good. Tests each recovery in docs/OPERATING.md, using only
 * commands against member processes.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { OperatorClient } from '#lib/operator/client.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { freePorts } from '../../examples/demo/ports.js'
import { folderOf, openWitness, secret } from '../arbiter/witness/world.js'
import { eventually, soon } from '../member/support.js'
import { until } from '../operator/support.js'
import { hotpair, patient, start, startAtTerminal } from '../support/processes.js'

t.setTimeout(200_000)

const pairs = [{ name: 'test', secrets: [secret] }]
const isReady = ({ readiness }: MemberStatus) => readiness.isReady
const waits = ({ readiness }: MemberStatus) => readiness.because.endsWith('waits to be forced')

/** A pair in sync with a as primary, whose witness has restarted with an empty folder. */
async function openBereft(t: Test) {
  const folder = folderOf(t)
  const witness = await openWitness(t, pairs)
  const port = await freePorts(6, [])
  const urls = { a: `127.0.0.1:${port + 4}`, b: `127.0.0.1:${port + 5}` }
  const module = join(folder, 'app.mjs')
  writeFileSync(module, 'export const app = { init: () => ({}), process() {}, deliver() {} }')
  const run = (member: MemberId) => {
    const file = join(folder, `${member}.json`)
    const settings = {
      ...{ pair: 'test', member, secret, ...patient, hangAfterMs: patient.windowMs },
      members: { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 2}` },
      arbiter: { witness: { address: `127.0.0.1:${witness.port}`, timeoutMs: 3_000 } },
      operator: { listen: urls[member], peer: `http://${urls[peerOf(member)]}` },
    }
    writeFileSync(file, JSON.stringify(settings), { mode: 0o600 })
    return start(t, ['run', module, '--config', file])
  }
  const seen = (member: MemberId, fits: (current: MemberStatus) => boolean) => {
    const client = new OperatorClient(new URL(`http://${urls[member]}`), undefined)
    const poll = () => client.memberStatus().catch(() => undefined)
    return until(poll, (current) => current !== undefined && fits(current))
  }
  const a = run('a')
  const before = await seen('a', ({ role }) => role === 'primary')
  const b = run('b')
  await seen('b', isReady)
  await witness.close()
  await openWitness(t, pairs, { port: witness.port })
  for (const id of ['a', 'b'] as const) await seen(id, ({ arbiter }) => !!arbiter?.isRecordLost)
  return { running: { a, b }, urls, run, seen, history: before?.history }
}

for (const [role, dead] of [
  ['primary', 'a'],
  ['standby', 'b'],
] as const) {
  t.test(`the ${role} dies: its peer is forced, and keeps its history`, async (t) => {
    const { running, urls, run, seen, history } = await openBereft(t)
    const left = peerOf(dead)
    running[dead].child.kill('SIGKILL')
    await seen(left, waits)
    const force = ['switchover', urls[left], '--to', left, '--force']
    t.match(await hotpair(t, [...force, '--dry-run']), { code: 0, out: /keep its history/ })
    t.match(await hotpair(t, [...force, '--yes']), {
      code: 0,
      out: /has rewritten the record/,
      err: /Make sure that it is down/,
    })
    run(dead)
    t.match(await seen(left, isReady), { role: 'primary', mode: 'paired', history })
  })
}

t.test('no member dies: the standby is restarted, and the primary forced', async (t) => {
  const { running, urls, run, seen, history } = await openBereft(t)
  const status = await hotpair(t, ['status', urls.a])
  t.match(status, { code: 1, out: /AT RISK[\s\S]*the arbiter has lost its record/ })
  const force = ['switchover', urls.a, urls.b, '--to', 'a', '--force']
  t.match(await hotpair(t, [...force, '--yes']), { code: 1, err: /restart the standby/ })
  running.b.child.kill('SIGTERM')
  await soon(running.b.ended, 'it has ended')
  run('b')
  await seen('b', ({ role }) => role === 'loading')
  await seen('a', waits)
  const asking = startAtTerminal(t, force)
  await eventually(() => asking.out.includes('rewrite the record: '), 'it asks first')
  asking.child.stdin.write('a\n')
  t.match(await soon(asking.ended, 'it has ended'), { code: 0, out: /has rewritten the record/ })
  t.match(await seen('b', isReady), { role: 'standby', history })
})
