/** What `npm run sim -- --disks` does to the files of the members and to the arbiter's record. */

import type { MemberId } from '#lib/util/branded.js'
import type { CopyCheck } from '../check/copies.js'
import type { SimDisk } from '../record-disk.js'
import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'

/** Each function puts one part back as it was at `at`. */
interface Copy {
  readonly at: number
  readonly arbiter: () => void
  readonly members: Record<MemberId, Record<'storage' | 'permit' | 'folder', () => void>>
}

export interface Flip {
  readonly path: string
  readonly offset: number
  /** Whether the bit is still flipped in a file of that name. */
  readonly remains: () => boolean
}

export class Harm {
  readonly counts = { flips: 0, 'short logs': 0, 'old disks': 0, 'old records': 0 }
  /** The parties that were hit since the pair was last sound. */
  readonly victims = new Set<MemberId | 'arbiter'>()
  readonly #world: World
  readonly #dice: Dice
  readonly #check: CopyCheck
  #copies: Copy[] = []

  constructor(world: World, dice: Dice, check: CopyCheck) {
    this.#world = world
    this.#dice = dice
    this.#check = check
  }

  /** Copies all disks and the arbiter's record, as snapshots of their volumes would. */
  takeCopy(): void {
    const { disks, pair, arbiters, clock } = this.#world
    const partsOf = (id: MemberId) => {
      const [disk, image] = [disks[id], disks[id].image()]
      const storage = () => {
        const keepPermit = disk.permits.copy()
        disk.revert(image)
        keepPermit()
      }
      return { storage, permit: disk.permits.copy(), folder: pair.diskOf(id)?.copy() ?? (() => {}) }
    }
    const records = [...arbiters.values()].map((arbiter) => arbiter.copy())
    const arbiter = () => {
      for (const revert of records) revert()
    }
    this.#copies.push({ at: clock.now(), arbiter, members: { a: partsOf('a'), b: partsOf('b') } })
  }

  /** Other code may be unable to read the copies so far. */
  dropCopies(): void {
    this.#copies = []
    this.takeCopy()
  }

  /** Any one of the faults of a member's files. */
  hit(id: MemberId): void {
    const { flip, shorten, revert } = this
    this.#dice.oneOf(flip, shorten, shorten, revert, revert, revert).call(this, id)
  }

  flip(id: MemberId): Flip | undefined {
    const { disks, pair } = this.#world
    const dice = this.#dice
    const files = [disks[id], disks[id].permits, pair.diskOf(id)].flatMap((disk?: SimDisk) =>
      [...(disk?.files ?? [])]
        .filter(([path, { length }]) => length > 0 && !/\.(replaced|damaged)$/.test(path))
        .map(([path, bytes]) => ({ disk, path, bytes })),
    )
    // There may be many more logs than other files.
    const kindOf = ({ path }) => path.split('.').at(-1)
    const kind = dice.oneOf('log', 'snapshot', ...new Set(files.map(kindOf)))
    const ofKind = files.filter((file) => kindOf(file) === kind)
    if (ofKind.length === 0) return undefined
    const { disk, path, bytes } = dice.oneOf(dice.oneOf(...ofKind), ofKind.at(-1))
    const bits = 8 * bytes.length
    const edge = Math.floor(dice.upTo(Math.min(bits, 800)))
    const bit = dice.oneOf(edge, bits - 1 - edge, Math.floor(dice.upTo(bits)))
    disk.flip(path, bit)
    this.#onHarm(
      id,
      'flips',
      `flip bit ${bit & 7} of byte ${bit >> 3} of ${bytes.length} in ${path}`,
    )
    const damaged = Buffer.from(disk.files.get(path))
    const finalPath = path.replace(/(?<=\.(log|snapshot))\..*tmp$/, '')
    const remains = () =>
      [path, finalPath].some((each) =>
        damaged.equals(disk.files.get(each)?.subarray(0, damaged.length) ?? Buffer.of()),
      )
    return { path: finalPath, offset: bit >> 3, remains }
  }

  /** The newest log loses its end, or is deleted. */
  shorten(id: MemberId): void {
    const [disk, dice] = [this.#world.disks[id], this.#dice]
    const path = [...disk.files.keys()]
      .filter((each) => each.endsWith('.log'))
      .sort()
      .at(-1)
    if (path === undefined) return
    const { length } = disk.files.get(path)
    const kept = Math.max(0, length - 1 - Math.floor(dice.upTo(100, 1_000, length, length)))
    const isDeleted = dice.upTo(5) < 1
    if (isDeleted) disk.delete(path)
    else disk.truncate(path, kept)
    this.#onHarm(
      id,
      'short logs',
      isDeleted ? `delete ${path}` : `cut ${path} from ${length} to ${kept} bytes`,
    )
  }

  /** With `latest`, all parts return to the last copy. */
  revert(id: MemberId, which?: 'latest'): void {
    const { at, members } = which ? this.#copies.at(-1) : this.#someCopy()
    const all = ['storage', 'permit', 'folder']
    const some = [all, all, all, all.slice(0, 2), ...all.map((part) => [part])]
    const parts = which ? all : this.#dice.oneOf(...some)
    for (const part of parts) members[id][part]()
    // A running member loses the file that it is about to rename.
    if (parts.includes('folder') && this.#world.pair.member(id))
      this.#world.alarms.onCause('broken folder', id)
    this.#onHarm(id, 'old disks', `return to the ${parts.join(', ')} of ${at.toFixed(1)} ms`)
  }

  wipe(id: MemberId): void {
    this.#world.disks[id].wipe()
    this.#world.pair.diskOf(id)?.wipe()
    this.#onHarm(id, 'old disks', 'replace the disks with empty ones')
  }

  /** The arbiter restarts with an earlier record. */
  revertRecord(which?: 'latest'): void {
    const { at, arbiter } = which ? this.#copies.at(-1) : this.#someCopy()
    this.#world.note(`the arbiter returns to its record of ${at.toFixed(1)} ms`)
    arbiter()
    this.#onRecordHarm()
  }

  /** The arbiter restarts with a damaged file, which it reads as no record. */
  loseRecord(): void {
    this.#world.loseRecord()
    this.#onRecordHarm()
  }

  #someCopy(): Copy {
    return this.#dice.oneOf(this.#dice.oneOf(...this.#copies), ...this.#copies.slice(-2))
  }

  #onRecordHarm(): void {
    const { arbiters, judge } = this.#world
    for (const arbiter of arbiters.values())
      if (ids.every((id) => arbiter.serves(id))) arbiter.restart(5)
    this.counts['old records'] += 1
    this.victims.add('arbiter')
    this.#world.alarms.onCause('lost record')
    // STORAGE.md: "It may also be an old copy itself."
    judge.maySetBack = true
    judge.excuses.isInDoubt = true
  }

  #onHarm(id: MemberId, kind: keyof Harm['counts'], text: string): void {
    const { judge } = this.#world
    this.#world.note(`disk of ${id}: ${text}`)
    this.counts[kind] += 1
    this.victims.add(id)
    this.#check.onHarm(id)
    // STORAGE.md: "The arbiter cannot reveal every old copy."
    judge.maySetBack = true
    judge.excuses.isInDoubt = true
  }
}
