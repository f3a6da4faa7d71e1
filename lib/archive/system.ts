/**
 * Runs the archiver in a child process, so that neither its work and garbage nor a stalled file server
 * can delay a call or the member's exit.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { reasonOf } from '../api/errors.js'
import type { ArchiveConfig } from '../config/archive.js'
import type { ArchiveCheck, ArchiverPort, ArchiverReport, TermFiles } from '../ports/archive.js'
import type { Timer } from '../ports/clock.js'
import type { StorageOptions, StoragePlace } from '../ports/storage.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { checkInstalled } from './stores/installed.js'

/** A small `compactBytes` must not remove a log within one update. */
const minKeptBytes = 16_777_216
/** Starting a process pauses a large member, so the wait doubles while the archiver keeps ending. */
const firstRestartMs = 1_000
const maxRestartMs = 300_000
/** Otherwise the buffers of each second cause a full garbage collection, on all cores. */
const collectorFlags = ['--initial-old-space-size=64', '--single-threaded-gc']
/** Node.js exits with this if its V8 lacks a flag. */
const badFlagCode = 9

export type ArchiverJob = ArchiveConfig & Pick<StoragePlace, 'folder' | 'head'>

/** What the process is told (`archive/archiver-process.ts`). */
export type ArchiverMessage =
  | { readonly type: 'start'; readonly job: ArchiverJob }
  | { readonly type: 'update'; readonly files: TermFiles }
  | { readonly type: 'check'; readonly check: ArchiveCheck }
  | { readonly type: 'release' }

export function withArchive(
  storage: StorageOptions | undefined,
  config: ArchiveConfig | undefined,
): StorageOptions | undefined {
  if (storage === undefined || config === undefined) return storage
  const job = { ...config, folder: storage.folder, head: storage.head }
  const open = (onReport: (report: ArchiverReport) => void) => new ArchiverProcess(job, onReport)
  return { ...storage, archive: { url: config.url, minKeptBytes, open } }
}

class ArchiverProcess implements ArchiverPort {
  readonly #job: ArchiverJob
  readonly #onReport: (report: ArchiverReport) => void
  #child: ChildProcess | undefined
  #restart: Timer | undefined
  #flags = collectorFlags
  #restartMs = firstRestartMs
  /** The last update, until its term is archived. */
  #files: TermFiles | undefined
  #check: ArchiveCheck | undefined
  #doneUpdateNo = 0
  /** Each replaces an earlier one of its key, so that a stopped process fills no memory. */
  readonly #unsent = new Map<unknown, ArchiverMessage>()
  #isSending = false

  constructor(job: ArchiverJob, onReport: (report: ArchiverReport) => void) {
    checkInstalled(job.url)
    this.#job = job
    this.#onReport = onReport
    this.#start()
  }

  update(files: TermFiles): void {
    this.#files = files
    this.#unsent.delete(files.termNo - 2)
    this.#send(files.termNo, { type: 'update', files })
  }

  check(check: ArchiveCheck): void {
    this.#check = check
    this.#send('check', { type: 'check', check })
  }

  releaseFiles(): void {
    this.#send('release', { type: 'release' })
  }

  close(): void {
    const child = this.#child
    this.#child = undefined
    this.#restart?.clear()
    child?.kill('SIGKILL')
    // A process that waits for a dead file server outlives SIGKILL.
    child?.unref()
    child?.channel?.unref()
  }

  #start(): void {
    const startedAt = systemClock.now()
    this.#unsent.clear()
    this.#isSending = false
    try {
      const child = fork(fileURLToPath(new URL('./archiver-process.js', import.meta.url)), {
        execArgv: [
          ...this.#flags,
          ...process.execArgv.filter((flag) => /^--use-\w+-ca$/.test(flag)),
        ],
        serialization: 'advanced',
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      })
      const end = (reason: string) => child === this.#child && this.#onEnd(reason, startedAt)
      this.#child = child
      child.on(
        'message',
        (report: ArchiverReport) => child === this.#child && this.#onMessage(report),
      )
      child.on('error', (error) => end(error.message))
      child.on('exit', (code, signal) => {
        if (code === badFlagCode) this.#flags = []
        end(signal ?? `exit code ${code}`)
      })
      this.#send('start', { type: 'start', job: this.#job })
      if (this.#files) this.update(this.#files)
      if (this.#check) this.check(this.#check)
    } catch (error) {
      this.#onEnd(reasonOf(error), startedAt)
    }
  }

  #onMessage(report: ArchiverReport): void {
    this.#doneUpdateNo = Math.max(this.#doneUpdateNo, report.doneUpdateNo)
    if (this.#files?.isLast && this.#files.updateNo === this.#doneUpdateNo) this.#files = undefined
    this.#onReport({ ...report, doneUpdateNo: this.#doneUpdateNo })
  }

  #onEnd(reason: string, startedAt: number): void {
    this.close()
    if (systemClock.now() - startedAt > maxRestartMs) this.#restartMs = firstRestartMs
    this.#restart = systemClock.setTimer(millis(this.#restartMs), () => this.#start())
    this.#restartMs = Math.min(maxRestartMs, 2 * this.#restartMs)
    const failure = `the process that writes the archive ${this.#job.url} has ended (${reason}), and will be restarted`
    this.#onReport({ doneUpdateNo: this.#doneUpdateNo, failure, progress: undefined })
  }

  #send(key: unknown, message: ArchiverMessage): void {
    this.#unsent.set(key, message)
    this.#sendNext()
  }

  #sendNext(): void {
    const [child, [next]] = [this.#child, this.#unsent]
    if (!child?.connected || this.#isSending || next === undefined) return
    this.#unsent.delete(next[0])
    this.#isSending = true
    child.send(next[1], () => {
      if (child !== this.#child) return
      this.#isSending = false
      this.#sendNext()
    })
  }
}
