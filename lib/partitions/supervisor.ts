/**
 * The first process of `hotpair run` with a partitions file. It spreads this host's members over
 * worker processes, restarts a worker that ends, and passes on a changed placement. It talks to no
 * other host and decides no roles.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { isDeepStrictEqual } from 'node:util'
import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import type { SettingsObject } from '../config/check.js'
import { checkProcess, serveChecks } from '../operator/probes.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { checkFolder, createFolder, rememberPlacement } from './folder.js'
import { areMembersReady } from './host-readiness.js'
import { membersOn, type PartitionSettings } from './settings.js'

export interface HostOptions {
  /** The path of the application's module. */
  readonly path: string
  readonly file: PartitionSettings
  readonly host: string
  readonly isQuiet: boolean
  readonly isJson: boolean
}

/** What the command around a supervisor does for it. */
export interface SupervisorOwner {
  /** The entry point of a worker process. */
  readonly workerProgram: URL
  /** Reads the file again. Throws ConfigError. */
  reload(): PartitionSettings
  /** Reports the members of this host, such as `3a`, and the workers that run them. */
  placed(members: readonly string[], pids: readonly (number | undefined)[]): void
  warn(message: string): void
}

/** What a worker should be running. It gets a new one after each reload. */
export interface Assignment extends Omit<HostOptions, 'file'> {
  readonly given: SettingsObject
  readonly failback: boolean
  /** Every partition that this worker was ever given, even if it has left the host. */
  readonly partitions: readonly number[]
  /** The command is just starting, so a member that cannot open ends it. */
  readonly isFirst: boolean
}

/** A worker's report that a member could not open under an assignment with `isFirst`. */
export interface StartFailure {
  readonly message: string
  readonly isConfig: boolean
}

interface Worker {
  readonly partitions: number[]
  child?: ChildProcess | undefined
  /** Of its latest process, which a signal to the whole group may end before this one stops. */
  exitCode?: number | null
}

/** A worker's exit code if its stop has lost input. Node.js itself does not use it. */
export const lostInputCode = 74

const restartMs = millis(1_000)
/** The keys that a reload may change. */
const placementKeys: readonly string[] = ['hosts', 'hostOrder', 'spareHosts', 'placement']

export class Supervisor {
  readonly #options: HostOptions
  readonly #owner: SupervisorOwner
  readonly #workers: Worker[] = []
  #file: PartitionSettings
  #isStopping = false
  /** Concurrent probes share one round of requests to the members. */
  #readiness: Promise<boolean> | undefined
  #stop: (failure?: StartFailure) => void = () => {}

  constructor(options: HostOptions, owner: SupervisorOwner) {
    this.#owner = owner
    this.#options = options
    this.#file = options.file
  }

  /** Resolves with the exit code after `signal` has aborted. Rejects if a member cannot start. */
  async run(signal: AbortSignal): Promise<number> {
    const { folders, layout, probes } = this.#file
    if (probes)
      await serveChecks(
        probes,
        checkProcess(() => this.#isReady()),
      )
    if (signal.aborted) return 0
    for (const folder of folders) {
      createFolder(folder)
      checkFolder(folder, layout)
    }
    for (const folder of folders) rememberPlacement(folder, layout)
    const failure = await new Promise<StartFailure | undefined>((resolve) => {
      this.#stop = resolve
      signal.addEventListener('abort', () => resolve(undefined))
      process.on('SIGHUP', () => this.#reload())
      this.#assign(true)
    })
    this.#isStopping = true
    await Promise.all(this.#workers.map(({ child }) => child && end(child)))
    const hasLostInput = this.#workers.some(({ exitCode }) => exitCode === lostInputCode)
    if (failure === undefined) return hasLostInput ? 1 : 0
    throw failure.isConfig ? new ConfigError('module', failure.message) : new Error(failure.message)
  }

  async #isReady(): Promise<boolean> {
    this.#readiness ??= areMembersReady(this.#file.layout, this.#options.host).finally(() => {
      this.#readiness = undefined
    })
    return (await this.#readiness) && !this.#isStopping
  }

  /** Call before this process is killed. A hung worker would otherwise keep its ports. */
  killWorkers(): void {
    for (const { child } of this.#workers) child?.kill('SIGKILL')
  }

  #assign(isFirst: boolean): void {
    const { layout, processes = availableParallelism() } = this.#file
    const members = membersOn(layout, this.#options.host)
    // The usual primaries come first, so that they too are spread evenly.
    for (const { partition } of members.toSorted((x, y) => x.member.localeCompare(y.member))) {
      const workers = this.#workers
      if (workers.some(({ partitions }) => partitions.includes(partition.index))) continue
      if (workers.length < processes) workers.push({ partitions: [] })
      const [lightest] = workers.toSorted((x, y) => x.partitions.length - y.partitions.length)
      lightest?.partitions.push(partition.index)
    }
    for (const worker of this.#workers) this.#instruct(worker, isFirst)
    const names = members.map(({ partition, member }) => `${partition.index}${member}`)
    const pids = this.#workers.map(({ child }) => child?.pid)
    this.#owner.placed(names, pids)
  }

  #instruct(worker: Worker, isFirst: boolean): void {
    const { path, host, isQuiet, isJson } = this.#options
    const { given, failback } = this.#file
    const { partitions } = worker
    const assignment: Assignment = {
      path,
      host,
      isQuiet,
      isJson,
      given,
      failback,
      partitions,
      isFirst,
    }
    try {
      worker.child ??= this.#spawn(worker)
      // If the worker has ended, its successor gets the current assignment.
      if (worker.child.connected) worker.child.send(assignment, () => {})
    } catch (error) {
      // `fork` throws when memory is short. Ending this process would stop the other workers too.
      this.#restart(worker, `failed: ${reasonOf(error)}`)
    }
  }

  #restart(worker: Worker, cause: string): void {
    worker.child = undefined
    if (this.#isStopping) return
    this.#owner.warn(
      `the worker of partitions ${worker.partitions.join(', ')} ${cause}; restarting it`,
    )
    systemClock.setTimer(restartMs, () => this.#isStopping || this.#instruct(worker, false))
  }

  #spawn(worker: Worker): ChildProcess {
    const child = fork(this.#owner.workerProgram)
    worker.exitCode = null
    const onEnd = (cause: string) => {
      if (worker.child === child) this.#restart(worker, cause)
    }
    child.on('message', (message: { readonly startFailure?: StartFailure } | null) => {
      // The application may send messages of its own, as it would to a process manager.
      if (message?.startFailure) this.#stop(message.startFailure)
    })
    child.on('error', (error) => onEnd(`failed: ${error.message}`))
    child.on('exit', (code, signal) => {
      worker.exitCode = code
      onEnd(`ended with ${signal ?? `code ${code}`}`)
    })
    return child
  }

  #reload(): void {
    if (this.#isStopping) return
    try {
      const next = this.#owner.reload()
      checkReload(this.#file, next)
      for (const folder of next.folders) rememberPlacement(folder, next.layout)
      this.#file = next
    } catch (error) {
      return this.#owner.warn(`the file was not reloaded: ${reasonOf(error)}`)
    }
    this.#assign(false)
  }
}

function end(child: ChildProcess): Promise<unknown> {
  const ended = new Promise((resolve) => child.once('exit', resolve).once('error', resolve))
  if (child.connected) child.disconnect()
  return ended
}

/** One member of each partition must stay where it is, to hand the state on. */
export function checkReload(current: PartitionSettings, next: PartitionSettings): void {
  const keys = new Set([...Object.keys(current.given), ...Object.keys(next.given)])
  const changed = [...keys].find(
    (key) =>
      !placementKeys.includes(key) && !isDeepStrictEqual(current.given[key], next.given[key]),
  )
  if (changed !== undefined) {
    throw new ConfigError(changed, `${changed} has changed, which needs a restart`)
  }
  const moved = next.layout.partitions.find(({ index, a, b }) => {
    const former = current.layout.partitions[index]
    return former?.a.host !== a.host && former?.b.host !== b.host
  })
  if (moved === undefined) return
  const text = `both members of partition ${moved.index} would move; move one at a time, and add hosts under spareHosts`
  throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
}
