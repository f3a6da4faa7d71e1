/**
 * The faults of a seed in which a disk loses what it had, and the operator who deals with them.
 *
 * Each begins in a sound pair. One member may then run alone for a while, so that only its disk has
 * the last inputs. The operator acts only if the pair waits, and never chooses an older state while
 * a newer one can be brought back.
 */

import { compareStored } from '#lib/core/cold-start.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { ids, type World } from '../world.js'
import type { Dice } from './dice.js'
import type { Faults } from './faults.js'

type Image = ReturnType<World['disks']['a']['image']>

export class DiskLoss {
  readonly #world: World
  readonly #dice: Dice
  readonly #faults: Faults
  /** Copies of the disks, from an earlier epoch than any that is running. */
  #images: Record<MemberId, Image> | undefined

  constructor(world: World, dice: Dice, faults: Faults) {
    this.#world = world
    this.#dice = dice
    this.#faults = faults
  }

  get #hasRecord(): boolean {
    return this.#world.settings.hasArbiter || this.#world.settings.hasFolder
  }

  /** Call while both members are down. */
  takeImages(): void {
    const { disks } = this.#world
    this.#images = { a: disks.a.image(), b: disks.b.image() }
  }

  async inject(): Promise<void> {
    const dice = this.#dice
    const id = dice.oneOf(...ids)
    // Without a record, nothing can tell that the only disk with the last inputs is an old copy.
    const mayRevert = this.#images !== undefined && this.#hasRecord
    await dice.oneOf(
      () => this.#damage(id),
      () => this.#deleteFiles(id),
      () => this.#lose([id], 'wiped'),
      () => this.#lose([id], 'missing'),
      () => this.#lose(this.#hasRecord ? ids : [id], 'missing'),
      () => this.#lose([id], mayRevert ? 'outdated' : 'wiped'),
      () => this.#lose(mayRevert ? ids : [id], mayRevert ? 'outdated' : 'missing'),
    )()
  }

  /** The files vanish under a running member. They must be back before both lose power. */
  async #deleteFiles(id: MemberId): Promise<void> {
    const world = this.#world
    if (this.#dice.oneOf(false, true)) await this.#runAlone(id)
    world.note(`delete the files of ${id}`)
    world.disks[id].wipe()
    if (this.#dice.oneOf(false, true)) await world.close(id)
    else await world.run(2_500)
    for (const each of ids) world.cutPower(each)
    await this.#startBoth()
  }

  async #damage(id: MemberId): Promise<void> {
    const world = this.#world
    for (const each of ids) world.cutPower(each)
    // The tail of the last log cannot be told from a torn one.
    const files = [...world.disks[id].files].filter(([path]) => /\.(log|snapshot)$/.test(path))
    const [path] = this.#dice.oneOf(...files)
    const at = 12 + Math.floor(this.#dice.upTo(100))
    world.note(`damage ${path} of ${id} at ${at}`)
    world.disks[id].flip(path, 8 * at + 4)
    world.onDiskLost(id)
    await this.#startBoth()
    if (await this.#waits()) await this.#force(peerOf(id))
  }

  async #lose(which: readonly MemberId[], how: 'wiped' | 'missing' | 'outdated'): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const { judge, disks } = world
    const alone = dice.oneOf(which[0], which[0], peerOf(which[0]), undefined)
    if (alone !== undefined) await this.#runAlone(alone)
    for (const id of dice.oneOf(ids, ids.toReversed())) await this.#stop(id)
    const volumes = which.map((id) => disks[id].image())
    for (const id of which) {
      world.note(`the disk of ${id} is ${how}`)
      if (how === 'outdated') disks[id].revert(this.#images[id])
      else disks[id].wipe()
      world.onDiskLost(id, this.#hasRecord)
    }
    const { lostWithDisk } = judge
    await this.#startBoth()
    const isWaiting = await this.#waits()
    const isBack = how === 'missing' || (how === 'outdated' && dice.oneOf(false, true))
    if (isWaiting && !isBack) return this.#force(which.length > 1 ? which[0] : peerOf(which[0]))
    const isOlderServed = judge.lostWithDisk > lostWithDisk
    if (!isBack || (!isWaiting && which.length > 1)) return
    for (const [index, id] of which.entries()) {
      // A waiting member notices the mount by itself.
      if (!isWaiting || dice.oneOf(false, true)) await world.close(id)
      world.note(`the volume of ${id} is back`)
      disks[id].revert(volumes[index])
      // It had joined with the other disk, which the pair may have relied on.
      if (!isWaiting) world.onDiskLost(id)
    }
    world.start(...which)
    if (!isWaiting) await this.#rejoin([which[0]], isOlderServed)
    // Without an arbiter, the first of two volumes can let its member continue.
    else if (which.length > 1) await this.#rejoin(which, false)
  }

  /** A member that is back with frames which the primary lacks must wait, or else report them. */
  async #rejoin(back: readonly MemberId[], hasLostInputs: boolean): Promise<void> {
    const world = this.#world
    const isRefusing = (id) =>
      /older state/.test(world.pair.member(id)?.server.standby.receiver.failure)
    await world.until(() => world.pair.isPaired || back.some(isRefusing))
    const id = back.find(isRefusing)
    if (world.pair.isPaired || id === undefined) {
      if (hasLostInputs) world.judge.report('S2', `${back[0]} has discarded accepted inputs`)
      return
    }
    await world.close(peerOf(id))
    world.onDiskLost(peerOf(id))
    await this.#force(id)
    world.start(peerOf(id))
  }

  async #runAlone(id: MemberId): Promise<void> {
    const world = this.#world
    await this.#stop(peerOf(id))
    await world.until(() => world.pair.member(id)?.mode === 'solo')
    await world.run(400)
  }

  async #stop(id: MemberId): Promise<void> {
    await this.#world[this.#dice.oneOf('close', 'close', 'kill', 'cutPower')](id)
  }

  async #startBoth(): Promise<void> {
    const [world, first] = [this.#world, this.#dice.oneOf(...ids)]
    await world.run(20 + this.#dice.upTo(100))
    world.start(first)
    await world.run(this.#dice.upTo(0, 50, 800))
    world.start(peerOf(first))
    if (this.#dice.oneOf(false, true)) this.#faults.disturb()
    await world.until(() => this.#faults.areOver)
  }

  /** Whether the members wait for an operator instead of pairing. */
  async #waits(): Promise<boolean> {
    const { pair } = this.#world
    const isStuck = ({ state, runtime }) =>
      state.role === 'starting' &&
      state.peer?.condition === 'alive' &&
      compareStored(state, runtime.config) === 'stuck'
    await this.#world.until(() => pair.isPaired || pair.members.every(isStuck))
    return !pair.isPaired
  }

  async #force(id: MemberId): Promise<void> {
    const world = this.#world
    // A joiner that has dropped its state reads it again, and refuses to be forced meanwhile.
    await world.until(() => world.availability.health.areReplaysOver)
    await world.run(50)
    world.force(id)
    await world.until(() => world.pair.primary?.id === id)
  }
}
