/**
 * Tells the user when this member's state has given way to one that lacks some of its frames: the
 * report first, then the event that names it.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { Orphans } from '../api/events.js'
import type { Config } from '../config/index.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { systemClock } from '../runtime/clock.js'
import { type OrphanReportsOptions, writeOrphanReport } from '../store/orphan-reports.js'
import { folderOfUser } from '../store/own-folder.js'
import { isDoneInTime, patience } from '../store/timeout.js'

export interface OrphansOwner {
  readonly emit: (event: UntimedEvent) => void
  readonly fault: (error: PairError) => void
}

type Place = Pick<Config<unknown>, 'pair' | 'member' | 'folder'> &
  Pick<OrphanReportsOptions, 'files'>

export class OrphanReporter {
  readonly #place: Place
  readonly #owner: OrphansOwner
  #frameCount = 0
  #telling: Promise<void> = Promise.resolve()
  #giveUp: () => void = () => {}
  /** Resolves when no disk is waited for any more. */
  readonly #late = new Promise<undefined>((resolve) => {
    this.#giveUp = () => resolve(undefined)
  })

  constructor(place: Place, owner: OrphansOwner) {
    this.#place = place
    this.#owner = owner
  }

  /** Frames that were lost with states of this member since it was opened. */
  get frameCount(): number {
    return this.#frameCount
  }

  /** One report after the other. */
  report(orphans: Orphans): void {
    this.#frameCount += orphans.frameCount
    this.#telling = this.#telling.then(() => this.#report(orphans))
  }

  /** Resolves when all is told: with its report, or without it when the disk has had its time. */
  async close(): Promise<void> {
    if (await isDoneInTime(this.#telling, systemClock)) return
    this.#giveUp()
    await this.#telling
  }

  async #report(orphans: Orphans): Promise<void> {
    const { history, epoch, frameCount, frames } = orphans
    const lost = frames.filter(({ kind, isTaken }) => kind === 'input' && isTaken !== true)
    const counts = { frameCount, listedCount: frames.length, lostCount: lost.length }
    const path = await this.#write(orphans)
    this.#owner.emit({ type: 'orphaned', history, epoch, ...counts, path })
  }

  async #write(orphans: Orphans): Promise<string | undefined> {
    const { folder = folderOfUser() } = this.#place
    try {
      const written = writeOrphanReport({ ...this.#place, folder }, orphans, systemClock.wall())
      const path = await Promise.race([written, this.#late])
      if (path === undefined) throw new Error(`the disk has taken more than ${patience} ms`)
      return path
    } catch (cause) {
      const what = `the report of ${orphans.frameCount} frames that only the former state had cannot be written to ${folder}`
      const message = `${what}: ${reasonOf(cause)}`
      this.#owner.fault(new PairError('ERR_HOTPAIR_ORPHANS', message, { cause }))
      return undefined
    }
  }
}
