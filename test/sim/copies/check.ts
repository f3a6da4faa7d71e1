/**
 * S13: with two copies, every frame that a primary has committed is on two of the three disks, and later
 * primaries commit it too. The tail has a committed frame together with the epoch that committed it, and
 * gets no frame that its writer's disk lacks. This reads the synced bytes of the disks after every step that may change them.
 */

import type { HistoryId } from '#lib/util/branded.js'
import { hasTail } from '#lib/util/claim-id.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { findLastMark } from '#lib/wire/storage-entries.js'
import { decodeTailBlocks } from '#lib/wire/tail.js'
import type { SimArbiter } from '../arbiter.js'
import { ids, type World } from '../world.js'

const nowhere = { epoch: 0, frames: 0 }

export class TwoCopiesCheck {
  /** The frames up to here may have one copy, because the other was on a disk that is lost. */
  exposed = Number.POSITIVE_INFINITY
  readonly counts = {
    ...{ 'tail commits': 0, 'two parties': 0, 'one party': 0, 'lost disks': 0 },
    ...{ fetches: 0, cuts: 0, votes: 0, forces: 0, moves: 0, restores: 0 },
  }
  readonly #world: World
  /** By epoch: the start of each epoch in its log. */
  readonly #lines = new Map<number, readonly { epoch: number; at: number }[]>()
  /** By disk: what it had at its last revision. */
  readonly #read = new Map()
  readonly #histories = new Set<HistoryId>()
  #committed = nowhere
  /** That of the primary which has committed last. */
  #witness: SimArbiter
  /** The end of the tail, and the last epoch that the record had led to when it last got frames. */
  #uploaded = nowhere
  #uploadedIn = 0
  #seen = ''
  #hasLoss = false
  /** A member has run without the option since the pair was last sound. */
  #isMixed = false

  constructor(world: World) {
    const { clock } = world
    const { onStep } = clock
    this.#world = world
    this.#witness = world.arbiter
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

  /** Call when an operator gives up all three disks for a backup. The next history may have lower epochs. */
  onFreshStart(): void {
    this.#committed = nowhere
    this.#uploadedIn = 0
    this.#lines.clear()
    this.onLoss()
  }

  /** Call when both members are paired with sound disks. */
  onSound(): void {
    this.#hasLoss = false
    this.#isMixed = false
    this.exposed = 0
  }

  #check(): void {
    const { pair, disks, arbiters } = this.#world
    const before = this.#committed
    for (const { server, state, arbiter } of pair.members) {
      const { epoch, epochHistory, formerFrames } = server.replica
      if (epoch > 0 && !this.#lines.has(epoch)) this.#lines.set(epoch, epochHistory.epochs)
      const frames = formerFrames + server.reads.accepted
      if (server.isPrimary) this.#noteHistory(state.history, formerFrames)
      if (server.isPrimary && frames > this.#committed.frames) this.#witness = arbiters.get(arbiter)
      if (server.isPrimary && frames > 0) this.#onCommitted({ epoch, frames })
      this.#isMixed ||= !state.twoCopies
      // The promise ends with a primary that an operator has left with one copy.
      const isOneCopy = !state.twoCopies || state.twoCopies.isWaived
      if (server.isPrimary && isOneCopy) this.exposed = Number.POSITIVE_INFINITY
    }
    const { tail } = this.#witness
    const seen = `${disks.a.revision} ${disks.b.revision} ${tail.disk.revision} ${this.#committed.frames}`
    if (seen !== this.#seen) this.#checkDisks(this.#committed !== before)
    this.#seen = seen
  }

  /** The judge decides which calls a crash with `'interval'` may lose. The others are those of the log that continues. */
  #noteHistory(history: HistoryId, formerFrames: number): void {
    const isNew = !this.#histories.has(history)
    this.#histories.add(history)
    // TWO-COPIES.md: "After the crash of a member with `sync: 'interval'`, the pair begins a new history if it cannot show that nothing is missing"
    if (!isNew || !this.#world.judge.excuses.hasCrashedWithInterval) return
    this.#committed = nowhere
    this.exposed = Math.max(this.exposed, formerFrames)
  }

  #onCommitted(point): void {
    const known = this.#committed
    if (this.#common(point, known) < Math.min(point.frames, known.frames))
      this.#report(`epoch ${point.epoch} commits other frames than epoch ${known.epoch}`)
    if (point.frames > known.frames) this.#committed = point
  }

  #checkDisks(isNew: boolean): void {
    const committed = this.#committed
    this.#checkUpload()
    // A switchover to a member with one copy deletes the tail, also if it is cancelled.
    if (this.#isMixed && !hasTail(this.#witness.record))
      this.exposed = Math.max(this.exposed, committed.frames)
    if (committed.frames <= this.exposed || (this.#hasLoss && !isNew)) return
    const held = ids.map((id) => this.#common(this.#logEnd(id), committed))
    const [least, most] = [Math.min(...held), Math.max(...held)]
    if (least === committed.frames) return
    const { base, end, isGapMarked } = this.#tailEnd()
    const inTail = this.#common(end, committed)
    // TWO-COPIES.md: "While only one member has the option, that one reports `one-copy`: its peer's disk may lack answered calls"
    const hasGap = base.frames > least && !this.#hasLoss && !(this.#isMixed && isGapMarked)
    this.counts['tail commits'] += Number(isNew)
    if (most < committed.frames || inTail < committed.frames || hasGap) {
      const found = `the logs have ${held.join(' and ')}, and the tail ${base.frames} to ${inTail}`
      this.#report(`${committed.frames} frames are committed, but ${found}`)
    } else if (isNew && end.epoch < this.#uploadedIn)
      this.#report(`epoch ${committed.epoch} commits with a tail that ends in epoch ${end.epoch}`)
  }

  #checkUpload(): void {
    const { end } = this.#tailEnd()
    const isNew = end.frames > this.#uploaded.frames && end.epoch >= this.#uploaded.epoch
    // The record of a cancelled switchover has an epoch that nobody begins.
    const recorded = this.#witness.record?.epoch ?? 0
    if (isNew)
      this.#uploadedIn = Math.max(0, ...[...this.#lines.keys()].filter((each) => each <= recorded))
    this.#uploaded = end
    const writer = this.#world.pair.members.find(
      ({ server }) => server.isPrimary && server.replica.epoch === end.epoch,
    )
    if (!isNew || !writer || this.#hasLoss || !writer.server.storage.log.hasWritten) return
    if (this.#common(this.#logEnd(writer.id), end) < end.frames)
      this.#report(`the tail has ${end.frames} frames before the disk of ${writer.id}`)
  }

  #logEnd(id) {
    return this.#readOnce(this.#world.disks[id], (files) => {
      const found = []
      for (const [path, bytes] of files) {
        const isLog = path.endsWith('.log')
        // A snapshot precedes the log of its number.
        if (isLog || path.endsWith('.snapshot'))
          found.push({ bytes, rank: 2 * Number.parseInt(path.slice(6), 10) + Number(isLog) })
      }
      for (const { bytes } of found.sort((one, other) => other.rank - one.rank)) {
        const mark = findLastMark(bytes, 0, crc32c)
        if (mark) return mark
      }
      return nowhere
    })
  }

  #tailEnd() {
    return this.#readOnce(this.#witness.tail.disk, (files) => {
      const found = [...files]
        .filter(([path]) => path.endsWith('.tail'))
        .map(([path, bytes]) => ({ bytes, no: Number(path.split('.')[1]) }))
      for (const { bytes } of found.sort((one, other) => other.no - one.no)) {
        const last = [...decodeTailBlocks(bytes, crc32c)].at(-1)
        if (!last) continue
        return {
          base: last.base,
          end: last.isLast ? last.end : last.from,
          isGapMarked: last.hasGap,
        }
      }
      return { base: nowhere, end: nowhere }
    })
  }

  #readOnce(disk, read) {
    if (this.#read.get(disk)?.revision !== disk.revision)
      this.#read.set(disk, { revision: disk.revision, found: read(disk.syncedFiles) })
    return this.#read.get(disk).found
  }

  /** How many frames two logs share. */
  #common(one, other): number {
    if (one.epoch === other.epoch && this.#lines.has(one.epoch))
      return Math.min(one.frames, other.frames)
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
