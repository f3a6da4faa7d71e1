/** The parent's side of a run: starts its process (`run.ts`), sends it requests and kills it. */

import { type ChildProcess, fork } from 'node:child_process'
import { Duplex } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { PairError } from '../api/errors.js'
import type { Rehearsed } from '../service/table-app/offline.js'
import type { Millis } from '../util/branded.js'
import type { StorageEntry } from '../wire/storage-entries.js'
import type { PlayedEntries } from './log-run.js'
import {
  type FrameDetails,
  type OpenLogRequest,
  type OpenRequest,
  type RunRequest,
  type RunResponse,
  type RunStatus,
  watchdogFd,
} from './messages.js'
import type { Checkpoint } from './player.js'
import { ProgressTimeout } from './timeout.js'

interface ProcessOptions {
  /** Seeds `Math.random` and V8's hash tables, which makes the run repeatable. */
  readonly seed: number
  /** Equal in both runs, as it is on both members. */
  readonly timeZone: string
  /** How long one frame, or any work outside a frame, may take. */
  readonly timeout: Millis
}

type RunOptions = ProcessOptions & Omit<OpenRequest, 'type'>

const program = fileURLToPath(new URL('./run.js', import.meta.url))

/** Requests reject with `ERR_HOTPAIR_JOURNAL` if the run fails, exits or times out. */
export class Runner {
  /** The application's version if the journal's states need `app.migrate`. */
  migratesTo: string | undefined
  readonly #child: ChildProcess
  readonly #timeout: ProgressTimeout
  readonly #timeoutMs: number
  #onResponse: (response: RunResponse) => void = () => {}

  private constructor({ seed, timeZone, timeout }: ProcessOptions) {
    const flags = [`--random-seed=${seed}`, `--hash-seed=${seed}`]
    this.#child = fork(program, {
      execArgv: [...process.execArgv, ...flags],
      // HOTPAIR_REPLAY makes `openMember` refuse, in case the application's module calls it.
      env: { ...process.env, TZ: timeZone, HOTPAIR_REPLAY: '1' },
      serialization: 'advanced',
      // Keep the application's output off stdout, which carries the report.
      stdio: ['ignore', process.stderr, process.stderr, 'ipc', 'pipe'],
    })
    const watchdog = this.#child.stdio[watchdogFd]
    if (!(watchdog instanceof Duplex)) throw new Error('the replay process has no watchdog pipe')
    this.#timeout = new ProgressTimeout(watchdog, timeout)
    this.#timeoutMs = timeout
    this.#child.on('message', (response: RunResponse) => this.#onResponse(response))
    this.#child.on('exit', (code, signal) => {
      const reason = `the replay process exited unexpectedly (${signal ?? `exit code ${code}`})`
      this.#onResponse({ type: 'failed', reason })
    })
    this.#child.on('error', ({ message }) => this.#onResponse({ type: 'failed', reason: message }))
  }

  /** Rejects if the application cannot be loaded or does not fit the journal. */
  static async open(options: RunOptions): Promise<Runner> {
    const { app, journal, checkpoint, shiftMs } = options
    const runner = new Runner(options)
    const response = await runner.#request({ type: 'open', app, journal, checkpoint, shiftMs })
    if (response.type !== 'ready') throw unexpected(response)
    runner.migratesTo = response.migratesTo
    return runner
  }

  /** Starts a run for a backup or storage folder. Rejects if the application cannot be loaded. */
  static async openLog(options: ProcessOptions & Omit<OpenLogRequest, 'type'>): Promise<Runner> {
    const { app, settings } = options
    const runner = new Runner(options)
    const response = await runner.#request({ type: 'open-log', app, settings })
    if (response.type === 'log-ready') return runner
    runner.kill()
    throw unexpected(response)
  }

  async play(entries: readonly StorageEntry[]): Promise<PlayedEntries> {
    const response = await this.#request({ type: 'play', entries })
    if (response.type === 'played') return response.played
    throw unexpected(response)
  }

  async rehearse(): Promise<Rehearsed> {
    for (;;) {
      const response = await this.#request({ type: 'rehearse' })
      if (response.type !== 'rehearsed') throw unexpected(response)
      if (response.result) return response.result
    }
  }

  async advance(to: number): Promise<RunStatus> {
    const response = await this.#request({ type: 'advance', to })
    if (response.type === 'status') return response.status
    throw unexpected(response)
  }

  /** Resolves to a checkpoint from which another run can resume, or the reason there is none. */
  async checkpoint(): Promise<Checkpoint | string> {
    const response = await this.#request({ type: 'checkpoint' })
    if (response.type === 'checkpoint') return response.checkpoint
    if (response.type === 'no-checkpoint') return response.reason
    throw unexpected(response)
  }

  async details(): Promise<FrameDetails> {
    const response = await this.#request({ type: 'details' })
    if (response.type === 'details') return response.details
    throw unexpected(response)
  }

  kill(): void {
    this.#onResponse = () => {}
    this.#timeout.stop()
    this.#child.kill('SIGKILL')
  }

  async #request(request: RunRequest): Promise<RunResponse> {
    const response = await new Promise<RunResponse>((resolve) => {
      this.#onResponse = resolve
      this.#child.send(request)
      this.#timeout.start((frameNo) => {
        resolve({ type: 'failed', reason: this.#timeoutMessage(frameNo) })
      })
    })
    this.#timeout.stop()
    if (response.type !== 'failed') return response
    this.kill()
    throw new PairError(response.code ?? 'ERR_HOTPAIR_JOURNAL', response.reason)
  }

  #timeoutMessage(frameNo: number): string {
    const subject = frameNo === 0 ? 'the application' : `process() of frame ${frameNo}`
    const seconds = this.#timeoutMs / 1_000
    return `${subject} timed out after ${seconds} s: fix the hang, or raise --patience`
  }
}

function unexpected(response: RunResponse): Error {
  return new Error(`unexpected response '${response.type}' from the replay process`)
}
