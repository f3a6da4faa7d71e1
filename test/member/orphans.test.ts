/**
 * What only the former state of a member had is told whatever happens: with its report, which is
 * there by then, and where none can be written with the reason.
 */

import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { OrphanedFrame, Orphans } from '#lib/api/events.js'
import { OrphanReporter } from '#lib/member/orphans.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import type { Files } from '#lib/store/atomic-file.js'
import { historyId } from '#lib/util/branded.js'

const input = { stamp: 7, kind: 'input', source: 's', data: Buffer.from('x'), outputs: [] } as const
const frames: readonly OrphanedFrame[] = [
  { ...input, frameNo: 8, seq: 4, isTaken: true },
  { ...input, frameNo: 9, seq: 5, isTaken: false },
]
const orphans: Orphans = { history: historyId('0'.repeat(32)), epoch: 105, frameCount: 5, frames }
const wanted = { type: 'orphaned', epoch: 105, frameCount: 5, listedCount: 2, lostCount: 1 }

function tellerOf(folder: string, files?: Pick<Files, 'rename' | 'sync'>) {
  const told: UntimedEvent[] = []
  const faults: PairError[] = []
  const teller = new OrphanReporter(
    { pair: 'line-4', member: 'a', folder, ...(files && { files }) },
    { emit: (event) => void told.push(event), fault: (error) => void faults.push(error) },
  )
  return { teller, told, faults }
}

function homeOf(t: Test): string {
  const home = mkdtempSync(join(tmpdir(), 'hp-orphans-'))
  t.teardown(() => rmSync(home, { recursive: true, force: true }))
  return home
}

t.test('the event names a report that is there', async (t) => {
  const { teller, told, faults } = tellerOf(join(homeOf(t), 'own'))
  teller.report(orphans)
  t.equal(teller.frameCount, 5)
  await teller.close()
  t.match(told, [{ ...wanted, path: /line-4-.*orphans-/ }])
  const [event] = told
  t.ok(event?.type === 'orphaned' && existsSync(event.path ?? ''))
  t.same(faults, [])
})

t.test('where no report can be written it is told all the same, and why', async (t) => {
  const file = join(homeOf(t), 'a-file')
  writeFileSync(file, '')
  const { teller, told, faults } = tellerOf(file)
  teller.report(orphans)
  teller.report({ ...orphans, frameCount: 2, frames: [] })
  await teller.close()
  t.match(told, [
    { ...wanted, path: undefined },
    { frameCount: 2, listedCount: 0 },
  ])
  t.match(faults, [{ code: 'ERR_HOTPAIR_ORPHANS', message: /5 frames.*cannot be written/ }, {}])
  t.equal(teller.frameCount, 7)
})

t.test('a disk that stands still keeps no member open', async (t) => {
  const still = () => new Promise<void>(() => {})
  const { teller, told, faults } = tellerOf(join(homeOf(t), 'own'), { rename: still, sync: still })
  teller.report(orphans)
  teller.report({ ...orphans, frameCount: 2 })
  await teller.close()
  t.match(told, [{ ...wanted, path: undefined }, { frameCount: 2 }], 'each is told all the same')
  t.match(faults, [{ message: /the disk has taken more than 1000 ms/ }, {}])
})
