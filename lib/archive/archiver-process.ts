/** The entry point of the process that archives a member's files. It answers with `ArchiverReport`s. */

import { randomBytes } from 'node:crypto'
import { readdirSync, writeFileSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import { systemDisk } from '../files/disk.js'
import { loadBinding } from '../native/load.js'
import { systemClock } from '../runtime/clock.js'
import { attempt } from '../util/attempt.js'
import { openStore } from './stores/open.js'
import type { ArchiverJob, ArchiverMessage } from './system.js'
import { Archiver } from './write/archiver.js'
import { folderMemory } from './write/memory.js'

function start({ url, keepDays, folder, head }: ArchiverJob): Archiver {
  const parts = {
    ...{ keepDays, head, disk: systemDisk, clock: systemClock },
    store: openStore(url, folder),
    memory: folderMemory(folder, url),
    crc32c: loadBinding().crc32c,
    randomId: () => randomBytes(6).toString('hex'),
  }
  return new Archiver(parts, (report) => process.send?.(report, () => {}))
}

process.once('message', (first: ArchiverMessage) => {
  const archiver = first.type === 'start' ? start(first.job) : undefined
  process.on('message', (message: ArchiverMessage) => {
    if (message.type === 'update') archiver?.update(message.files)
    else if (message.type === 'check') archiver?.check(message.check)
    else archiver?.releaseFiles()
  })
})
// An ordinary exit would wait for a stalled file server.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
// A terminal and systemd signal all processes at once, but the member's last frames are yet to come.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
attempt(() => writeFileSync('/proc/self/oom_score_adj', '1000'))
// On Linux, each thread has a priority of its own.
for (const thread of attempt(() => readdirSync('/proc/self/task')) ?? [0]) {
  attempt(() => setPriority(Number(thread), constants.priority.PRIORITY_BELOW_NORMAL))
}
