/** Faults while only one member has `storage.copies: 2`. */

import { peerOf } from '#lib/util/branded.js'
import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'
import type { TwoCopiesCheck } from './check.js'
import { cancelSwitchover, type Episodes } from './episodes.js'
import type { Parties } from './parties.js'

export class MixedSettings {
  readonly #world: World
  readonly #dice: Dice
  readonly #check: TwoCopiesCheck
  readonly #parties: Parties

  constructor(world: World, dice: Dice, check: TwoCopiesCheck, parties: Parties) {
    this.#world = world
    this.#dice = dice
    this.#check = check
    this.#parties = parties
  }

  /** One member restarts without the option, and either may be lost after switchovers that are cancelled or not. */
  async failOver(): Promise<void> {
    const [world, dice, parties] = [this.#world, this.#dice, this.#parties]
    const id = peerOf(world.lastPrimary)
    world.syncs[id] = dice.oneOf('interval', 'interval', 'always')
    if (!(await this.#restartWith(id, 1))) return
    for (let left = dice.oneOf(1, 2, 3); left > 0; left -= 1) {
      if (dice.oneOf(false, false, true)) {
        world.switchover(2_000)
        await world.run(500)
      }
      if (!(await parties.untilSound())) return
      await cancelSwitchover(world)
      await world.run(dice.upTo(3, 15, 1_500))
      const lost = dice.oneOf(world.lastPrimary, world.lastPrimary, peerOf(world.lastPrimary))
      if (dice.oneOf(false, true)) world.kill(lost)
      else world.cutPower(lost)
      await world.run(20)
      if (!(await parties.serves(12, 20_000)))
        return world.findings.report('S14', `nobody serves without ${lost}: ${world.describe()}`)
      if (!(await parties.untilSound())) return
    }
    await this.#restartWith(id, 2)
  }

  /**
   * The witness loses its record while the members are not partners, and one of them runs or returns without
   * the option. They must pair again, but not while the volume of the member that was away is missing too.
   */
  async loseRecord(episodes: Episodes): Promise<void> {
    const [world, dice, parties] = [this.#world, this.#dice, this.#parties]
    const left = dice.oneOf('solo', 'in sync', 'in sync', 'replaced')
    const isMixedFirst = left !== 'replaced' && dice.oneOf(false, true)
    const oneCopy = isMixedFirst ? dice.oneOf(...ids) : undefined
    const hasInterval = world.settings.seed % 3 === 0
    if (oneCopy) world.syncs[oneCopy] = hasInterval ? 'interval' : 'always'
    if (hasInterval) world.judge.excuses.intervalMember = oneCopy
    if (!(await (oneCopy ? this.#restartWith(oneCopy, 1) : parties.untilSound()))) return
    if (dice.oneOf(false, true)) world.switchover(2_000)
    await world.run(500)
    if (left === 'replaced' && !(await episodes.isolateSolo(false))) return
    const away = left === 'replaced' ? world.lastPrimary : dice.oneOf(...ids)
    const isCut = isMixedFirst && dice.oneOf(false, false, true)
    world.note(`${away} leaves a peer that is ${left}`)
    if (left === 'in sync') world.arbiter.setDown(true)
    if (isCut) {
      world.partition()
      world.arbiter.cut(away, true)
    } else world.kill(away)
    await world.run(dice.upTo(20, 1_500))
    if (!isMixedFirst) [world.copies[away], world.syncs[away]] = [1, 'always']
    if (hasInterval && oneCopy === away && !isCut && dice.oneOf(false, true)) {
      world.copies[away] = 2
      world.judge.excuses.intervalMember = undefined
    }
    if (left === 'replaced' && dice.oneOf(false, true)) await this.#startUnmounted(away)
    else this.#emptyWitness()
    parties.repair(dice.oneOf('witness', away))
    await world.run(dice.upTo(3, 300, 3_000))
    if (dice.oneOf(false, false, true)) await parties.mayhem()
    if (await parties.untilSound()) await this.#restartWith(oneCopy ?? away, 2)
    world.judge.excuses.intervalMember = undefined
  }

  async #startUnmounted(id): Promise<void> {
    const world = this.#world
    const mount = world.disks[id].snapshot()
    world.note(`${id}: unmount the disk`)
    this.#check.onLoss()
    world.disks[id].wipe()
    // Only a member that has read the record follows the replaced primary.
    if (this.#dice.oneOf(false, true, true)) {
      world.start(id)
      await world.run(300)
    }
    this.#emptyWitness()
    for (const party of [id, 'witness']) this.#parties.repair(party)
    world.reconnect()
    await world.run(1_500)
    const again = this.#dice.oneOf('partition', id, peerOf(id), undefined)
    if (again === 'partition') world.partition()
    else if (again) world.kill(again)
    await world.run(1_000)
    world.reconnect()
    world.start(...ids)
    await world.run(2_500)
    world.kill(id)
    mount()
  }

  /** A member returns with a folder from before the pairing, after it has answered calls without its peer. */
  async returnWithFormerFolder(): Promise<void> {
    const [world, dice, parties] = [this.#world, this.#dice, this.#parties]
    const [oneCopy, id] = [dice.oneOf(...ids), dice.oneOf(...ids)]
    world.syncs[oneCopy] = 'always'
    if (!(await this.#restartWith(oneCopy, 1))) return
    world.kill(id)
    const mountFormer = world.disks[id].snapshot()
    this.#check.onLoss()
    world.disks[id].wipe()
    if (!(await parties.untilSound())) return
    if (dice.oneOf(false, true)) world.switchover(2_000)
    await world.run(500)
    world.partition()
    world.arbiter.cut(peerOf(id), true)
    await world.run(1_000)
    await parties.serves(3)
    world.kill(id)
    const mountLater = world.disks[id].snapshot()
    world.note(`${id}: mount the former folder`)
    mountFormer()
    this.#emptyWitness()
    if (dice.oneOf(false, true)) world.kill(peerOf(id))
    world.start(...ids)
    parties.repair('witness')
    world.reconnect()
    await world.run(3_500)
    world.kill(id)
    mountLater()
    if (await parties.untilSound()) await this.#restartWith(oneCopy, 2)
  }

  #emptyWitness(): void {
    const world = this.#world
    world.arbiter.setDown(true)
    this.#parties.hasLoss = true
    this.#check.onLoss()
    world.tail.disk.wipe()
    world.loseRecord()
  }

  async #restartWith(id, copies: number): Promise<boolean> {
    this.#world.note(`${id}: copies ${copies}`)
    await this.#world.close(id)
    this.#world.copies[id] = copies
    return await this.#parties.untilSound()
  }
}
