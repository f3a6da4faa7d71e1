/** The production environment of `storage`: the real disk, its lock and the compaction process. */

import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { PairError, reasonOf } from '../api/errors.js'
import type { Config } from '../config/index.js'
import { systemDisk } from '../files/disk.js'
import type { SystemMemory } from '../memory/system.js'
import { loadBinding } from '../native/load.js'
import type { Timer } from '../ports/clock.js'
import type { SnapshotJob, StorageOptions, StoragePlace } from '../ports/storage.js'
import { systemClock } from '../runtime/clock.js'
import { type Incarnation, millis } from '../util/branded.js'
import { rulesSetting } from '../wire/settings.js'
import { type CodeOrigin, codeOriginOf } from './code-changes.js'
import { replayDiffers, replayKilled } from './compaction.js'
import { SystemStorageLock } from './lock.js'

const MiB = 1_048_576

/** A returning peer is sent up to this much that it has already. */
const maxSegmentBytes = 8 * MiB

/** Serializing this much pauses the primary for a few milliseconds. */
const inlineStateBytes = MiB / 4

/** A process that waits for a dead disk outlives SIGKILL. */
const killWaitMs = millis(2_000)

/** What the compaction process is told (`storage/compaction-process.ts`). */
export interface CompactionJob extends SnapshotJob, Pick<StoragePlace, 'folder' | 'head'> {
  readonly code: CodeOrigin
  readonly limits: Config<unknown>['limits']
  readonly trap: Config<unknown>['trap']
}

/** Its answer, which is empty after a success. */
export interface CompactionResult {
  readonly failure?: string
  readonly hasDiffered?: boolean
}

export interface FolderLock {
  close(): Promise<void>
}

export function storageOptionsOf<State>(
  config: Config<State>,
  incarnation: Incarnation,
  memory?: SystemMemory,
): StorageOptions | undefined {
  const { storage, pair, member, limits, trap } = config
  if (storage === undefined) return undefined
  const { folder, sync, module, compactBytes } = storage
  const settings = { ...config.settings, ...rulesSetting }
  const head = { pair, member, incarnation, settings, begunAt: systemClock.wall() }
  const startedAt = head.begunAt - 1_000 * process.uptime()
  const code = module === undefined ? undefined : codeOriginOf(module, startedAt)
  return {
    disk: systemDisk,
    folder,
    lock: new SystemStorageLock(folder),
    head,
    crc32c: loadBinding().crc32c,
    sync,
    copies: storage.copies,
    onSuspect: config.onSuspect,
    compactBytes,
    segmentBytes: Math.min(maxSegmentBytes, compactBytes / 4),
    // Above what a paired primary may send without an acknowledgement.
    maxQueuedBytes: Math.max(64 * MiB, limits.unacknowledgedBytes) + 2 * limits.inputBytes,
    inlineStateBytes,
    buildSnapshot:
      code &&
      ((job, signal) => compact({ ...job, folder, head, code, limits, trap }, signal, memory)),
  }
}

/** Creates and locks the folder, then calls `inspect`. If that rejects, the lock is released. */
export async function openStorage(
  { folder, lock = new SystemStorageLock(folder) }: Pick<StoragePlace, 'folder' | 'lock'>,
  inspect: () => Promise<void>,
): Promise<FolderLock> {
  try {
    await lock.acquire()
    await inspect()
    return lock
  } catch (cause) {
    await lock.close()
    if (cause instanceof PairError) throw cause
    const text = `the storage folder ${folder} cannot be used: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_STORAGE', text, { cause })
  }
}

/** Loaders and memory limits apply to the replay too, but not a debugger's port or a `-e` script. */
function isInherited(flag: string, index: number, flags: readonly string[]): boolean {
  const isScript = /^(-e|-p|--eval|--print)$/.test(flags[index - 1] ?? '')
  return !isScript && !/^(-e$|-p$|--(inspect|watch|eval|print|input-type|test))/.test(flag)
}

/** A process rather than a thread, so that a full heap cannot take the member along. */
function compact(job: CompactionJob, signal: AbortSignal, memory?: SystemMemory): Promise<void> {
  return new Promise((resolve, reject) => {
    const program = fileURLToPath(new URL('./compaction-process.js', import.meta.url))
    const child = fork(program, {
      execArgv: process.execArgv.filter(isInherited),
      // HOTPAIR_REPLAY makes `openMember` refuse, in case the module calls it.
      env: { ...process.env, HOTPAIR_REPLAY: '1' },
      serialization: 'advanced',
      // The application's own output would appear twice.
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      signal,
      killSignal: 'SIGKILL',
    })
    memory?.addChild(child)
    let giveUp: Timer | undefined
    let result: CompactionResult | undefined
    child.on('message', (message: CompactionResult) => {
      result = message
    })
    child.on('error', (error) => {
      if (child.pid === undefined) reject(error)
      else if (signal.aborted) giveUp ??= systemClock.setTimer(killWaitMs, () => reject(error))
    })
    child.on('close', (code, killedBy) => {
      giveUp?.clear()
      const ending = `its process ended with ${killedBy ?? `exit code ${code}`}`
      const { failure, hasDiffered }: CompactionResult = result ?? { failure: ending }
      if (failure === undefined) resolve()
      else if (!result && killedBy === 'SIGKILL' && !signal.aborted) reject(replayKilled(failure))
      else reject(hasDiffered ? replayDiffers(failure) : new Error(failure))
    })
    child.send(job)
  })
}
