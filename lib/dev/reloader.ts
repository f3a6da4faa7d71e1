/**
 * Keeps the latest working version of the code running. Each version gets a worker of its own:
 *
 *     new worker   load ───────────────► start ─────────► serve
 *     old worker          pause ► save           killed
 *
 * If a step fails, the old worker resumes. Clients wait from `pause` until one of them serves.
 * A module that opens a port of its own is loaded a second time, once the old worker is gone.
 */

import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { asPairError, PairError } from '../api/errors.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import type { Forwarder } from './forwarder.js'
import type { TypedMessage, WorkerPorts, WorkerSettings } from './messages.js'
import type { DevStatus, LogEntry, PairView } from './page/view.js'
import { replaceFile } from './state-folder.js'
import { Watcher } from './watcher.js'
import { WorkerProcess } from './worker-process.js'

/** A worker that is silent for this long is at a breakpoint, or in an endless loop. */
const blockedMs = 3_000
const slowLoadMs = 10_000
const drainMs = 1_000
/** A worker that crashes again this soon stays down until the code changes. */
const crashLoopMs = 10_000
/** Between two attempts at a reload for which the state could not be saved. */
const retryMs = millis(1_000)
const maxLogEntries = 100

const resetAdvice = "enter 'reset', or start with --reset, to discard the state"
const remedies: Readonly<Record<string, string>> = {
  ERR_HOTPAIR_MIGRATE: `or ${resetAdvice}`,
  ERR_HOTPAIR_STORAGE: 'the reload is repeated until the state is saved',
  ERR_HOTPAIR_LOAD: resetAdvice,
  ERR_HOTPAIR_STORAGE_DAMAGED: resetAdvice,
}

/** Resolves with whether `promise` settles in time. */
function settles(promise: Promise<unknown>, withinMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = systemClock.setTimer(millis(withinMs), () => resolve(false))
    const onSettled = () => {
      timer.clear()
      resolve(true)
    }
    promise.then(onSettled, onSettled)
  })
}

/** A worker that is ready to serve. */
interface Started {
  readonly worker: WorkerProcess
  readonly ports: WorkerPorts
  readonly view: PairView
  readonly isReset: boolean
}

export class Reloader {
  readonly #settings: WorkerSettings
  readonly #forwarder: Forwarder
  readonly #print: (entry: LogEntry) => void
  readonly #watcher = new Watcher(() => void this.reload())
  #running: { readonly worker: WorkerProcess; readonly ports: WorkerPorts } | undefined
  /** Until it serves. A further change ends it, because it may never finish loading. */
  #candidate: WorkerProcess | undefined
  #work: Promise<void> = Promise.resolve()
  #requestCount = 0
  #isResetDue = false
  #isClosed = false
  #crashedAt = Number.NEGATIVE_INFINITY
  #files: readonly string[] = []
  #error: PairError | undefined
  #entries: readonly LogEntry[] = []
  #calls: readonly LogEntry[] = []
  #view: PairView | undefined
  #viewing: Promise<unknown> | undefined

  constructor(settings: WorkerSettings, forwarder: Forwarder, print: (entry: LogEntry) => void) {
    this.#settings = settings
    this.#forwarder = forwarder
    this.#print = print
    this.#watcher.watch([resolve(settings.module)], Number.POSITIVE_INFINITY)
  }

  async status(): Promise<DevStatus> {
    this.#viewing ??= this.#running?.worker
      .ask('view')
      .catch(() => this.#view)
      .then((view) => {
        this.#view = view
        this.#viewing = undefined
      })
    const isFresh = await settles(Promise.resolve(this.#viewing), blockedMs)
    const ofWorker = !this.#running ? 'stopped' : isFresh ? 'running' : 'blocked'
    return {
      module: this.#settings.module,
      error: this.#error?.message,
      condition: this.#candidate ? 'loading' : ofWorker,
      pair: this.#view,
      log: this.#entries,
      calls: this.#calls,
    }
  }

  /** Never rejects. */
  reload(): Promise<void> {
    if (this.#isClosed) return this.#work
    const count = this.#cancelReload()
    this.#work = this.#work.then(() => (count === this.#requestCount ? this.#reload() : undefined))
    return this.#work
  }

  /** Starts again from `init()`, if the code works. Never rejects. */
  reset(): Promise<void> {
    this.#isResetDue = true
    return this.reload()
  }

  async replacePrimary(how: 'kill' | 'switchover'): Promise<void> {
    await (await this.#runningWorker()).ask(how)
  }

  async publish(topic: string, data: Buffer): Promise<void> {
    const message: TypedMessage = { topic, base64: data.toString('base64') }
    await (await this.#runningWorker()).ask('publish', message)
  }

  async #runningWorker(): Promise<WorkerProcess> {
    await this.#work
    if (this.#running === undefined) throw new PairError('ERR_HOTPAIR_DEV', 'no version is running')
    return this.#running.worker
  }

  /** Rejects if the state cannot be saved; call `abort` then. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#watcher.close()
    this.#cancelReload()
    await this.#work
    await this.#pauseAndSave()
    await this.#stop()
  }

  /** For a process that cannot wait. A blocked worker would not notice its end. */
  abort(): void {
    this.#cancelReload()
    void this.#stop()
  }

  readonly #log = (entry: LogEntry): void => {
    const isTraffic = entry.type === 'call' || entry.type === 'output'
    if (isTraffic) this.#calls = [...this.#calls, entry].slice(-maxLogEntries)
    else this.#entries = [...this.#entries, entry].slice(-maxLogEntries)
    this.#print(entry)
  }

  #cancelReload(): number {
    void this.#candidate?.kill()
    return ++this.#requestCount
  }

  async #reload(verb = this.#running ? 'reloaded' : 'started'): Promise<void> {
    const [count, readAt] = [this.#requestCount, systemClock.wall()]
    const worker = new WorkerProcess(this.#settings, this.#log)
    this.#candidate = worker
    try {
      const started = await this.#start(worker, readAt)
      if (started) await this.#changeTo(started, verb)
      else {
        await Promise.all([worker.kill(), this.#stop()])
        if (count === this.#requestCount) return await this.#reload(verb)
      }
    } catch (error) {
      await worker.kill()
      // A blocked worker would not answer.
      this.#running?.worker.ask('resume').catch(() => {})
      if (count === this.#requestCount) this.#fail(asPairError(error, 'ERR_HOTPAIR_DEV'))
    }
    this.#candidate = undefined
    this.#watch(Number.POSITIVE_INFINITY)
    const target = this.#running?.ports ?? this.#error
    if (target) this.#forwarder.release(target)
  }

  /** Resolves with undefined if the running worker may hold a port that `worker` needs. */
  async #start(worker: WorkerProcess, readAt: number): Promise<Started | undefined> {
    const isInTheWay = () => worker.hasPortConflict && this.#running !== undefined
    try {
      await this.#load(worker, readAt)
      const isReset = this.#isResetDue
      await this.#saveForNext()
      const ports = await worker.ask(isReset ? 'startEmpty' : 'start')
      const view = await worker.ask('view')
      return isInTheWay() ? undefined : { worker, ports, view, isReset }
    } catch (error) {
      const hasFailedToLoad = ['ERR_HOTPAIR_CONFIG', 'ERR_HOTPAIR_DEV'].includes(Object(error).code)
      if (!hasFailedToLoad || !isInTheWay()) throw error
      await this.#saveForNext()
      return undefined
    }
  }

  /** Lists the files first too, because any of them may hang or end the worker. */
  async #load(worker: WorkerProcess, readAt: number): Promise<void> {
    const addFiles = async () => {
      const files = await worker.ask('files')
      this.#files = [...new Set([...this.#files, ...files])]
      this.#watch(readAt)
      return files
    }
    await addFiles()
    const loading = worker.ask('load')
    if (!(await settles(loading, slowLoadMs))) {
      const message = `${this.#settings.module} is still loading; look for a top-level await or loop that does not end`
      this.#log({ type: 'note', message })
    }
    await loading.catch(() => {})
    const files = await addFiles()
    await loading
    // After an error the former files stay, because a deleted one may return.
    this.#files = files
  }

  /** The remedy for an error may also be a new file or package. */
  #watch(readAt: number): void {
    const files = [resolve(this.#settings.module), ...this.#files]
    const more = this.#error ? [...files.map((path) => dirname(path)), resolve('package.json')] : []
    this.#watcher.watch([...files, ...more], readAt)
  }

  async #saveForNext(): Promise<void> {
    const isReset = this.#isResetDue
    await this.#pauseAndSave().catch((error: PairError) => {
      if (isReset) return
      if (error.code !== 'ERR_HOTPAIR_STATE') throw error
      const message = 'the state cannot be saved, so the new code starts from the last saved one'
      this.#log({ type: 'note', message })
    })
  }

  async #changeTo({ worker, ports, view, isReset }: Started, verb: string): Promise<void> {
    const { module, stateFile } = this.#settings
    if (isReset && existsSync(stateFile))
      replaceFile({ from: stateFile, to: `${stateFile}.before-reset` })
    this.#candidate = undefined
    await this.#stop()
    this.#isResetDue &&= !isReset
    this.#running = { worker, ports }
    this.#error = undefined
    this.#view = view
    void worker.ended.then((error) => this.#running?.worker === worker && this.#onCrash(error))
    // An effect may block it at once.
    worker.ask('serve').catch(() => {})
    const { a, b } = view.roles
    this.#log({
      type: 'loaded',
      message: `${isReset ? 'reset' : verb} ${module}: a is ${a}, b is ${b}`,
    })
  }

  async #pauseAndSave(): Promise<void> {
    await settles(this.#forwarder.hold(), drainMs)
    const worker = this.#running?.worker
    if (worker === undefined) return
    if (await settles(worker.ask('pause'), blockedMs)) return void (await worker.ask('save'))
    const message = 'ended the running version, which was blocked; its last saved state is kept'
    this.#log({ type: 'note', message })
    await this.#stop()
  }

  async #stop(): Promise<void> {
    const worker = this.#running?.worker
    this.#running = undefined
    await worker?.kill()
  }

  #onCrash(error: PairError): void {
    const isRepeated = systemClock.now() - this.#crashedAt < crashLoopMs
    this.#crashedAt = systemClock.now()
    this.#running = undefined
    if (isRepeated) {
      this.#fail(error)
      return this.#forwarder.release(error)
    }
    const message = `${error.message}; it restarts from the last saved state`
    this.#log({ type: 'error', code: error.code, message })
    void this.#forwarder.hold()
    void this.reload()
  }

  #fail({ code, message: reason }: PairError): void {
    // The state that goes on changing must not be discarded by a later save.
    if (this.#running) this.#isResetDue = false
    const next = this.#running ? 'the last working version keeps running' : 'waiting for a change'
    const message = [reason, remedies[code] ?? [], next].flat().join('\n')
    const isRetried = code === 'ERR_HOTPAIR_STORAGE'
    const isRepeated = message === (isRetried ? this.#error : this.#entries.at(-1))?.message
    const count = this.#requestCount
    if (isRetried)
      systemClock.setTimer(retryMs, () => count === this.#requestCount && void this.reload())
    this.#error = new PairError(code, message)
    if (!isRepeated) this.#log({ type: 'error', code, message })
  }
}
