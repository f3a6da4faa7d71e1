/**
 * Reports frames that were discarded when this member's state was replaced: writes the report file
 * first, then emits the `orphaned` event with its path.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { Orphans } from '../api/events.js'
import type { Config } from '../config/index.js'
import { type OrphanReportsOptions, writeOrphanReport } from '../files/orphan-reports.js'
import { defaultUserFolder } from '../files/own-folder.js'
import { diskTimeoutMs, waitForDisk } from '../files/timeout.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { systemClock } from '../runtime/clock.js'

interface OrphansOwner {
  readonly emit: (event: UntimedEvent) => void
  readonly fault: (error: PairError) => void
}

/** Tests replace the file system through `files`. */
type ReportLocation = Pick<Config<unknown>, 'pair' | 'member' | 'folder'> &
  Pick<OrphanReportsOptions, 'files'>

export class OrphanReporter {
  readonly #location: ReportLocation
  readonly #owner: OrphansOwner
  #frameCount = 0
  /** Settles when every report so far is done. Reports are written one at a time. */
  #queue: Promise<void> = Promise.resolve()
  #abandonWrites: () => void = () => {}
  /** Resolves when `close` stops waiting for the disk. */
  readonly #abandoned = new Promise<undefined>((resolve) => {
    this.#abandonWrites = () => resolve(undefined)
  })

  constructor(location: ReportLocation, owner: OrphansOwner) {
    this.#location = location
    this.#owner = owner
  }

  /** Frames discarded since this member was opened. */
  get frameCount(): number {
    return this.#frameCount
  }

  report(orphans: Orphans): void {
    this.#frameCount += orphans.frameCount
    this.#queue = this.#queue.then(() => this.#writeAndEmit(orphans))
  }

  /** Resolves when every event has been emitted, without a path if the disk timed out. */
  async close(): Promise<void> {
    if (await waitForDisk(this.#queue, systemClock)) return
    this.#abandonWrites()
    await this.#queue
  }

  async #writeAndEmit(orphans: Orphans): Promise<void> {
    const { history, epoch, frameCount, frames } = orphans
    const lost = frames.filter(({ kind, isTaken }) => kind === 'input' && isTaken !== true)
    const counts = { frameCount, listedCount: frames.length, lostCount: lost.length }
    const path = await this.#write(orphans)
    this.#owner.emit({ type: 'orphaned', history, epoch, ...counts, path })
  }

  async #write(orphans: Orphans): Promise<string | undefined> {
    const { folder = defaultUserFolder() } = this.#location
    try {
      const written = writeOrphanReport({ ...this.#location, folder }, orphans, systemClock.wall())
      const path = await Promise.race([written, this.#abandoned])
      if (path === undefined) throw new Error(`the disk did not respond within ${diskTimeoutMs} ms`)
      return path
    } catch (cause) {
      const subject = `the report of ${orphans.frameCount} discarded frames`
      const message = `${subject} cannot be written to ${folder}: ${reasonOf(cause)}`
      this.#owner.fault(new PairError('ERR_HOTPAIR_ORPHANS', message, { cause }))
      return undefined
    }
  }
}
