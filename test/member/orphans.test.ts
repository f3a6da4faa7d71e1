/**
 * Discarded frames always cause an `orphaned` event: with the path of a finished report, or with a
 * fault if the report cannot be written.
 */

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { OrphanedFrame, Orphans } from '#lib/api/events.js'
import type { Files } from '#lib/files/atomic-file.js'
import { OrphanReporter } from '#lib/member/orphans.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import { historyId } from '#lib/util/branded.js'
import { temporaryFolder } from '../support/folder.js'

const input = { stamp: 7, kind: 'input', source: 's', data: Buffer.from('x'), outputs: [] } as const
const frames: readonly OrphanedFrame[] = [
  { ...input, frameNo: 8, seq: 4, isTaken: true },
  { ...input, frameNo: 9, seq: 5, isTaken: false },
]
const orphans: Orphans = { history: historyId('0'.repeat(32)), epoch: 105, frameCount: 5, frames }
const wanted = { type: 'orphaned', epoch: 105, frameCount: 5, listedCount: 2, lostCount: 1 }

function reporterOf(folder: string, files?: Pick<Files, 'rename' | 'sync'>) {
  const events: UntimedEvent[] = []
  const faults: PairError[] = []
  const reporter = new OrphanReporter(
    { pair: 'line-4', member: 'a', folder, ...(files && { files }) },
    { emit: (event) => void events.push(event), fault: (error) => void faults.push(error) },
  )
  return { reporter, events, faults }
}

t.test('the event names a report that is there', async (t) => {
  const { reporter, events, faults } = reporterOf(join(temporaryFolder(t), 'own'))
  reporter.report(orphans)
  t.equal(reporter.frameCount, 5)
  await reporter.close()
  t.match(events, [{ ...wanted, path: /line-4-.*orphans-/ }])
  const [event] = events
  t.ok(event?.type === 'orphaned' && existsSync(event.path ?? ''))
  t.same(faults, [])
})

t.test('without a report the event is still emitted, with a fault', async (t) => {
  const file = join(temporaryFolder(t), 'a-file')
  writeFileSync(file, '')
  const { reporter, events, faults } = reporterOf(file)
  reporter.report(orphans)
  reporter.report({ ...orphans, frameCount: 2, frames: [] })
  await reporter.close()
  t.match(events, [
    { ...wanted, path: undefined },
    { frameCount: 2, listedCount: 0 },
  ])
  t.match(faults, [
    { code: 'ERR_HOTPAIR_ORPHANS', message: /5 discarded frames cannot be written/ },
    {},
  ])
  t.equal(reporter.frameCount, 7)
})

t.test('a hung disk does not block close', async (t) => {
  const still = () => new Promise<void>(() => {})
  const { reporter, events, faults } = reporterOf(join(temporaryFolder(t), 'own'), {
    rename: still,
    sync: still,
  })
  reporter.report(orphans)
  reporter.report({ ...orphans, frameCount: 2 })
  await reporter.close()
  t.match(
    events,
    [{ ...wanted, path: undefined }, { frameCount: 2 }],
    'each event is still emitted',
  )
  t.match(faults, [{ message: /the disk did not respond within 1000 ms/ }, {}])
})
