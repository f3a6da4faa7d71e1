/**
 * The entry point of a run: a child process that replays a journal or a storage log with one
 * application, as requested by its `Runner`. Its watchdog thread kills it if the parent disappears.
 */

import { serialize } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { isPairError, PairError, reasonOf } from '../api/errors.js'
import { programOf } from '../api/program.js'
import { setTrap, shiftDate, type TrapHandle } from '../globals/determinism-guard.js'
import { type AppModule, loadAppModule } from '../service/app-module.js'
import { attempt } from '../util/attempt.js'
import { JournalFile } from './journal-file.js'
import { LogRun } from './log-run.js'
import type {
  FrameDetails,
  NondeterministicCall,
  OpenLogRequest,
  OpenRequest,
  RunRequest,
  RunResponse,
  RunStatus,
} from './messages.js'
import { Player } from './player.js'
import { Progress } from './progress.js'

const progress = new Progress()
const watchdog = new URL('./watchdog.js', import.meta.url)
new Worker(watchdog, { workerData: progress.memory }).unref()

class Run {
  /** The application's version if the journal's states need `app.migrate`. */
  readonly migratesTo: string | undefined
  readonly #player: Player<unknown>
  /** If the member's guard threw, those exceptions are part of the recorded results. */
  readonly #guardMode: 'report' | 'throw'
  readonly #isStrict: boolean | undefined
  #guard: TrapHandle | undefined

  constructor({ journal, checkpoint }: OpenRequest, { app, appVersion }: AppModule) {
    this.#isStrict = programOf(app)?.isStrict
    const file = new JournalFile(journal)
    const { settings } = file.head()
    this.#guardMode = settings['trap'] === 'throw' ? 'throw' : 'report'
    const limit = (key: string) => {
      const value = Number(settings[key])
      if (Number.isSafeInteger(value)) return value
      const text = `${journal} cannot be used: its header has no valid limits.${key}`
      throw new PairError('ERR_HOTPAIR_JOURNAL', text)
    }
    const recordedVersion = settings['appVersion'] ?? ''
    // A module that exports no version is assumed to be the one that wrote the journal.
    const isOtherVersion = appVersion !== undefined && appVersion !== recordedVersion
    const migrates = isOtherVersion && app.state === undefined && app.migrate !== undefined
    this.migratesTo = migrates ? appVersion : undefined
    this.#player = new Player({
      app,
      fromVersion: migrates ? recordedVersion : undefined,
      limits: {
        outboxBytes: limit('outboxBytes'),
        sources: limit('sources'),
        channels: limit('channels'),
        timers: limit('timers'),
      },
      steps: file.steps(),
      markFrame: (frameNo) => {
        progress.markFrame(frameNo)
        this.#guard?.markFrame(frameNo)
      },
    })
    if (checkpoint !== undefined) this.#player.resume(checkpoint)
  }

  advance(to: number): RunStatus {
    const calls: NondeterministicCall[] = []
    const report = ({ message }: PairError, frameNo: number) => {
      calls.push({ frameNo, message })
    }
    // A guard reports each call site only once, so every advance gets a new one.
    this.#guard = setTrap({ mode: this.#guardMode, isStrict: this.#isStrict, report })
    const resultsDigest = this.#player.advance(to)
    this.#guard.close()
    const stateDigest = this.#player.digest()
    return { resultsDigest, stateDigest, mismatch: this.#player.mismatch, calls }
  }

  checkpoint(): RunResponse {
    try {
      const checkpoint = this.#player.checkpoint()
      if (checkpoint !== undefined) return { type: 'checkpoint', checkpoint }
      return { type: 'no-checkpoint', reason: 'its state has no snapshot at that point' }
    } catch (error) {
      return { type: 'no-checkpoint', reason: reasonOf(error) }
    }
  }

  details(): FrameDetails {
    const { fault, outputs } = this.#player.lastResult
    return {
      fault: fault?.message,
      outputs,
      stateAndTimers: attempt(() => serialize(this.#player.stateAndTimers)),
    }
  }
}

let run: Run | undefined
let logRun: LogRun | undefined

async function open(request: OpenRequest): Promise<RunResponse> {
  if (request.shiftMs !== 0) shiftDate(request.shiftMs)
  // Install the guard before the import and never close it, so that it also covers references that
  // the application saves, such as `const { random } = Math`.
  setTrap({ mode: 'report', report: () => {} })
  run = new Run(request, await loadAppModule(request.app))
  return { type: 'ready', migratesTo: run.migratesTo }
}

async function openLog({ app, settings }: OpenLogRequest): Promise<RunResponse> {
  // As above, for the references that the application saves.
  setTrap({ mode: 'report', report: () => {} })
  const module = await loadAppModule(app)
  const guard = setTrap({
    isStrict: programOf(module.app)?.isStrict,
    // If the member's guard threw, those exceptions are part of the logged results.
    mode: settings['trap'] === 'throw' ? 'throw' : 'report',
    report: ({ message }) => logRun?.noteNondeterminism(message),
  })
  logRun = new LogRun(module, settings, (frameNo) => {
    progress.markFrame(frameNo)
    guard.markFrame(frameNo)
  })
  return { type: 'log-ready' }
}

async function handle(request: RunRequest): Promise<RunResponse> {
  if (request.type === 'open-log') return openLog(request)
  if (request.type === 'play' || request.type === 'rehearse') {
    if (logRun === undefined) throw new Error('no log is open')
    if (request.type === 'rehearse') return { type: 'rehearsed', result: logRun.rehearse() }
    return { type: 'played', played: logRun.play(request.entries) }
  }
  if (request.type === 'open') return open(request)
  if (run === undefined) throw new Error('no journal is open')
  if (request.type === 'checkpoint') return run.checkpoint()
  if (request.type === 'details') return { type: 'details', details: run.details() }
  return { type: 'status', status: run.advance(request.to) }
}

process.on('message', (request: RunRequest) => {
  const isLog = ['open-log', 'play', 'rehearse'].includes(request.type)
  const failed = (error: unknown): RunResponse => ({
    type: 'failed',
    reason: reasonOf(error),
    ...(isLog && isPairError(error) && { code: error.code }),
  })
  void handle(request)
    .catch(failed)
    .then((response) => process.send?.(response))
})
