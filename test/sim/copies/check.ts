/**
 * S13: with two copies, every frame that a primary has committed is on two of the three disks, and later
 * primaries commit it too. This reads the synced bytes of the disks after every step that may change them.
 */

import { crc32c } from '#lib/wire/crc32c.js'
import { findLastMark } from '#lib/wire/storage-entries.js'
import { decodeTailBlocks } from '#lib/wire/tail.js'
import { ids, type World } from '../world.js'

const nowhere = { epoch: 0, frames: 0 }

export class TwoCopiesCheck {
  /** The frames up to here may have one copy, because the other was on a disk that is lost. */
  exposed = Number.POSITIVE_INFINITY
  readonly counts = { 'tail commits': 0 }
  readonly #world: World
  /** By epoch: the start of each epoch in its log. */
  readonly #lines = new Map<number, readonly { epoch: number; at: number }[]>()
  #committed = nowhere
  #seen = ''
  #hasLoss = false

  constructor(world: World) {
    const { clock } = world
    const { onStep } = clock
    this.#world = world
    clock.onStep = () => {
      onStep()
      this.#check()
    }
  }

  /** Call when a disk is wiped or damaged. */
  onLoss(): void {
    this.#hasLoss = true
    this.exposed = Math.max(this.#committed.frames, ...ids.map((id) => this.#logEnd(id).frames))
  }

  /** Call when both members are paired with sound disks. */
  onSound(): void {
    this.#hasLoss = false
    this.exposed = 0
  }

  #check(): void {
    const { pair, disks, tail } = this.#world
    const before = this.#committed
    for (const { server, state } of pair.members) {
      const { epoch, epochHistory, formerFrames } = server.replica
      if (epoch > 0 && !this.#lines.has(epoch)) this.#lines.set(epoch, epochHistory.epochs)
      const frames = formerFrames + server.reads.accepted
      if (server.isPrimary && frames > 0) this.#onCommitted({ epoch, frames })
      // The promise ends with a primary that an operator has left with one copy.
      const isOneCopy = !state.twoCopies || state.twoCopies.isWaived
      if (server.isPrimary && isOneCopy) this.exposed = Number.POSITIVE_INFINITY
    }
    const seen = `${disks.a.steps} ${disks.b.steps} ${tail.disk.steps} ${this.#committed.frames}`
    if (seen !== this.#seen) this.#checkDisks(this.#committed !== before)
    this.#seen = seen
  }

  #onCommitted(point): void {
    const known = this.#committed
    if (this.#common(point, known) < Math.min(point.frames, known.frames))
      this.#report(`epoch ${point.epoch} commits other frames than epoch ${known.epoch}`)
    if (point.frames > known.frames) this.#committed = point
  }

  #checkDisks(isNew: boolean): void {
    const committed = this.#committed
    if (committed.frames <= this.exposed || (this.#hasLoss && !isNew)) return
    const held = ids.map((id) => this.#common(this.#logEnd(id), committed))
    const [least, most] = [Math.min(...held), Math.max(...held)]
    if (least === committed.frames) return
    const { base, end } = this.#tailEnd()
    const inTail = this.#common(end, committed)
    const hasGap = base.frames > least && !this.#hasLoss
    this.counts['tail commits'] += Number(isNew)
    if (most < committed.frames || inTail < committed.frames || hasGap) {
      const found = `the logs have ${held.join(' and ')}, and the tail ${base.frames} to ${inTail}`
      this.#report(`${committed.frames} frames are committed, but ${found}`)
    }
  }

  #logEnd(id) {
    const files = [...this.#world.disks[id].syncedFiles].filter(([path]) =>
      /\.(log|snapshot)$/.test(path),
    )
    // A snapshot precedes the log of its number.
    const rank = ([path]) => 2 * Number.parseInt(path.slice(6), 10) + Number(path.endsWith('.log'))
    for (const [, bytes] of files.sort((one, other) => rank(other) - rank(one))) {
      const mark = findLastMark(bytes, 0, crc32c)
      if (mark) return mark
    }
    return nowhere
  }

  #tailEnd() {
    const numberOf = ([path]) => Number(path.split('.')[1])
    const files = [...this.#world.tail.disk.syncedFiles].sort(
      (one, other) => numberOf(other) - numberOf(one),
    )
    for (const [, bytes] of files) {
      const last = [...decodeTailBlocks(bytes, crc32c)].at(-1)
      if (last) return { base: last.base, end: last.isLast ? last.end : last.from }
    }
    return { base: nowhere, end: nowhere }
  }

  /** How many frames two logs share. */
  #common(one, other): number {
    const endsOf = ({ epoch, frames }) => {
      const line = this.#lines.get(epoch) ?? []
      return new Map(
        line.map((start, at) => [start.epoch, Math.min(frames, line[at + 1]?.at ?? frames)]),
      )
    }
    const [own, others] = [endsOf(one), endsOf(other)]
    return Math.max(0, ...[...own].map(([epoch, end]) => Math.min(end, others.get(epoch) ?? 0)))
  }

  #report(text: string): void {
    this.#world.findings.report('S13', text)
  }
}
