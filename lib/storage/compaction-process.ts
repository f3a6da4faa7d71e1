/**
 * The entry point of the process that compacts a storage folder: it replays the snapshot and the logs
 * with the application's module, and writes the result to a new snapshot. It answers its parent with
 * a `CompactionResult`.
 */

import { constants, setPriority } from 'node:os'
import { reasonOf } from '../api/errors.js'
import { systemDisk } from '../files/disk.js'
import { setTrap } from '../globals/determinism-guard.js'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { outboxCapacity } from '../server/input/flow-control.js'
import { createReplayMachine } from '../server/machine/create.js'
import { Replica } from '../server/replica/replica.js'
import { loadAppModule } from '../service/app-module.js'
import { findChangedCode } from './code-changes.js'
import { buildSnapshot, hasReplayDiffered, replayDiffers } from './compaction.js'
import type { CompactionJob, CompactionResult } from './system.js'

async function compact(job: CompactionJob): Promise<void> {
  const { code, head, limits } = job
  // If the member's guard throws, those exceptions are part of the results.
  const guard = job.trap === 'throw' ? setTrap({ mode: 'throw', report: () => {} }) : undefined
  const { app, appVersion = head.settings['appVersion'] } = await loadAppModule(code.path)
  if (appVersion !== head.settings['appVersion']) {
    throw new Error(`${code.path} now has appVersion ${JSON.stringify(appVersion)}`)
  }
  const changed = await findChangedCode(code)
  if (changed !== undefined) throw replayDiffers(`${changed} has changed since this member started`)
  const loop = {
    markFrame: (frameNo: number) => guard?.markFrame(frameNo),
    announceBlock: () => () => {},
  }
  const outbox = openOutbox(outboxCapacity(limits.outboxBytes))
  const events = { fault: () => {}, skipped: () => {} }
  // The member has already accepted this state.
  const machine = createReplayMachine(app, { checkShape: false })
  const replica = new Replica(machine, outbox, limits, loop, events)
  const place = { disk: systemDisk, folder: job.folder, head, crc32c: loadBinding().crc32c }
  await buildSnapshot(place, replica, job)
}

process.on('disconnect', () => process.exit(1))
process.once('message', (job: CompactionJob) => {
  void compact(job)
    .then(
      (): CompactionResult => ({}),
      (error: unknown) => ({ failure: reasonOf(error), hasDiffered: hasReplayDiffered(error) }),
    )
    .then((result) => process.send?.(result, () => process.exit(0)))
})
try {
  setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
} catch {
  // The member already runs at a lower priority.
}
