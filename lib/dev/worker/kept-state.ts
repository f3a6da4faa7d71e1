/** Saves a primary's state, and restores it under code that may have changed. */

import { PairError, reasonOf } from '../../api/errors.js'
import { tableProgramOf } from '../../api/program.js'
import type { RecoveredState } from '../../core/state.js'
import { systemClock } from '../../runtime/clock.js'
import type { ParsedService } from '../../service/definition.js'
import type { ServiceState } from '../../service/replicated/handlers.js'
import type { SimMember } from '../../sim/member.js'
import { captureSnapshot } from '../../storage/player.js'
import { addNewProperties, type Outline, outlineOf } from './new-properties.js'
import { rehearse } from './rehearsal.js'
import { type SavedState, writeState } from './state-file.js'

export type DevMember = SimMember<ServiceState<unknown>>

/** Changes that nobody has seen, such as those of timers, are saved in this share of the time. */
const savingShare = 0.1
const maxCreditMs = 500
const pageBytes = 65_536

interface KeptOptions {
  readonly service: ParsedService<unknown>
  readonly appVersion: string
  readonly path: string
}

export class KeptState {
  /** The members must run this, because the application's `restore` needs the new properties. */
  readonly service: ParsedService<unknown>
  /** The paths that `restore` has taken from `init()`. */
  added: readonly string[] = []
  /** What a deployment of this code would find in the restored rows. */
  findings: readonly string[] = []
  readonly #options: KeptOptions
  readonly #outline: Outline | undefined
  /** Set until the saved state has its new properties. */
  #former: Outline | undefined
  #savedFrames: number | undefined
  #creditMs = maxCreditMs
  #creditedAt: number = systemClock.now()

  /** Throws `ERR_HOTPAIR_STATE` if `init` does. */
  constructor(options: KeptOptions) {
    const { service } = options
    const { hooks } = service
    const restore = (data: never) => hooks.restore?.(this.#complete(data))
    this.#options = options
    this.#outline = service.tables ? undefined : outlineOf(() => this.#initial(), service.classes)
    this.service = hooks.restore ? { ...service, hooks: { ...hooks, restore } } : service
  }

  /** Throws what `Replica.restore` throws. */
  restore({ server: { replica }, clock }: DevMember, saved: SavedState): RecoveredState {
    const tables = tableProgramOf<ServiceState<unknown>>(replica.machine.app)
    if (saved.pages && !tables)
      throw new PairError('ERR_HOTPAIR_MIGRATE', 'the state is in tables, but the code has init')
    const pages = saved.pages && tables?.receive()
    for (const page of saved.pages ?? []) pages?.push(page)
    const isMigrated = tables ? !pages : saved.appVersion !== this.#options.appVersion
    this.#former = isMigrated ? undefined : saved.outline
    const from = { version: isMigrated ? saved.appVersion : undefined }
    replica.restore(saved.snapshot, saved, clock.now(), pages, from)
    this.#complete(replica.current?.state.state)
    const database = pages && replica.current?.state.rows?.database
    if (database) this.findings = rehearse(database)
    replica.clock.replayed(0)
    const { history, epoch, frames } = replica
    return { kind: 'recovered', history, epoch, frames, isSolo: true, isComplete: saved.isComplete }
  }

  isSaved(primary: DevMember): boolean {
    return primary.server.replica.frames === this.#savedFrames
  }

  /** Throws as `save` does. */
  saveIfChanged(primary: DevMember): void {
    if (!this.isSaved(primary)) this.save(primary, false)
  }

  /** Throws as `save` does. */
  saveIfDue(primary: DevMember): void {
    if (this.isSaved(primary)) return
    const now = systemClock.now()
    this.#creditMs = Math.min(maxCreditMs, this.#creditMs + savingShare * (now - this.#creditedAt))
    this.#creditedAt = now
    if (this.#creditMs <= 0) return
    try {
      this.save(primary, false)
    } finally {
      this.#creditMs -= systemClock.now() - now
    }
  }

  /** Throws `ERR_HOTPAIR_STATE` or `ERR_HOTPAIR_STORAGE`. */
  save({ id: primary, server: { replica } }: DevMember, isComplete: boolean): void {
    const { path, appVersion } = this.#options
    if (isComplete) this.#creditMs = maxCreditMs
    replica.ledger.store()
    const { history, frameNo, snapshot, pages: source } = captureSnapshot(replica)
    const pages: Uint8Array[] = []
    const room = new Uint8Array(source ? pageBytes : 0)
    for (let page = source?.read(room); page; page = source?.read(room))
      pages.push(Buffer.from(page))
    source?.close()
    const contents = { snapshot, pages: source && pages, outline: this.#outline }
    writeState(path, { primary, history, frameNo, isComplete, appVersion, ...contents })
    // If this worker continues, the file must stop being complete before anything is answered.
    this.#savedFrames = isComplete ? undefined : replica.frames
  }

  #complete<Data>(data: Data): Data {
    const [former, outline] = [this.#former, this.#outline]
    const { classes } = this.service
    this.#former = undefined
    if (former && outline)
      this.added = addNewProperties(data, { initial: this.#initial(), outline, former, classes })
    return data
  }

  #initial(): unknown {
    const { hooks } = this.#options.service
    try {
      return hooks.snapshot ? hooks.snapshot(hooks.init()) : hooks.init()
    } catch (cause) {
      const name = hooks.snapshot ? 'snapshot(init())' : 'init()'
      throw new PairError('ERR_HOTPAIR_STATE', `${name} threw: ${reasonOf(cause)}`, { cause })
    }
  }
}
