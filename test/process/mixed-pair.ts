/** A service with storage and a witness, whose member a runs a kept release, and b this build. */

import { basename, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { MemberId } from 'hotpair'
import { connect } from 'hotpair/client'
import type { TableStatus } from 'hotpair/service'
import type { Test } from 'tap'
import { ids, ProcessPair } from '../support/process-pair.js'
import { cli } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { formerProgram, installFormer, type releases } from './former.js'

interface Options {
  readonly release: keyof typeof releases
  /**
   * The service's file in `programs`, or the path of a module that is kept with the release. It may
   * import hotpair, and the files beside it.
   */
  readonly module: string
  /** Replace those of the pair's settings. */
  readonly settings?: Record<string, unknown>
}

interface Deployment {
  /** Another module, from now on. */
  readonly module?: string
  /** The member's environment variables, from now on. */
  readonly env?: NodeJS.ProcessEnv
}

export class MixedPair {
  readonly processes: ProcessPair
  readonly #t: Test
  readonly #release: Options['release']
  readonly #deployed: Record<MemberId, Deployment>

  private constructor(t: Test, processes: ProcessPair, { release, module }: Options) {
    this.processes = processes
    this.#t = t
    this.#release = release
    this.#deployed = { a: { module }, b: { module } }
  }

  /** Resolves when the members are in sync, and the release is primary. */
  static async open(t: Test, options: Options): Promise<MixedPair> {
    const processes = await ProcessPair.create(t, options.module, {
      ...{ folder: 'record', digestEvery: 20, service: {}, operator: {} },
      storage: { sync: 'always' },
      ...options.settings,
    })
    const pair = new MixedPair(t, processes, options)
    await processes.startWitness()
    for (const id of ids) pair.start(id)
    await pair.switchTo('a')
    return pair
  }

  start(id: MemberId, changes: Deployment = {}): void {
    const { module, env } = Object.assign(this.#deployed[id], changes)
    const isFormer = id === 'a'
    this.processes.module = isFormer
      ? formerProgram(this.#release, basename(module))
      : resolve(fileURLToPath(new URL('programs', import.meta.url)), module)
    this.processes.start(id, { program: this.commandLineOf(id), env })
  }

  /** The `hotpair` program of the same build as member `id`. */
  commandLineOf(id: MemberId): string {
    return id === 'a' ? join(installFormer(this.#release), 'cli/main.js') : cli
  }

  /** Stops a member cleanly, and starts it with these changes. */
  async deploy(id: MemberId, changes: Deployment): Promise<void> {
    await this.processes.stop(id)
    this.start(id, changes)
    await this.untilInSync()
  }

  /** Resolves with the primary. A standby whose code is older than a table is in sync, but not ready. */
  async untilInSync(): Promise<MemberId> {
    await this.processes.untilPaired()
    for (const id of ids)
      await this.processes.untilStatus(id, ({ readiness }) => readiness.isInSync)
    return (await this.processes.untilPaired()).primary
  }

  async switchTo(id: MemberId): Promise<void> {
    if ((await this.untilInSync()) === id) return
    await this.processes.untilReady(id)
    await this.processes.client(id).switchover({ to: id }, 30_000)
    await eventually(async () => (await this.untilInSync()) === id, `${id} is primary`)
  }

  /** A client of the same build as member `id`, which by default calls only that member. */
  async connect(id: MemberId, members: readonly MemberId[] = [id]) {
    const former = pathToFileURL(join(installFormer(this.#release), 'client/index.js')).href
    const open = id === 'a' ? (await import(former)).connect : connect
    const endpoints = members.map((each) => this.processes.listen[each])
    const client = await open({ endpoints, timeoutMs: 60_000 })
    this.#t.teardown(() => client.close())
    return client
  }

  /** Waits until both members report a table that `accept` takes. */
  async untilTable(name: string, accept: (table: TableStatus) => boolean): Promise<void> {
    const isAccepted = ({ service }) =>
      service.database?.tables.some((table) => table.name === name && accept(table))
    for (const id of ids) await this.processes.untilStatus(id, isAccepted)
  }

  /** The logged lines that show a difference between the members, or a damaged file. */
  get disagreements() {
    const codes =
      /DIVERGED|_STORAGE_(?!WAITING)|STATE_LOST|INVARIANT|_LOAD|_PEER_|PROTOCOL|RESULTS_DIFFER|MIGRATE/
    const lines = [...this.processes.lines('refused'), ...this.processes.lines('fault')]
    return lines.filter((line) => codes.test(JSON.stringify(line)))
  }
}
