/** An operator changes the witness, and back to one that still has its folder (docs/UPGRADING.md#add-or-move-a-witness). */

import { peerOf } from '#lib/util/branded.js'
import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'
import type { TwoCopiesCheck } from './check.js'
import type { Parties } from './parties.js'

export class Moves {
  readonly #world: World
  readonly #dice: Dice
  readonly #check: TwoCopiesCheck
  readonly #parties: Parties
  #witnesses = ['witness', 'second witness']

  constructor(world: World, dice: Dice, check: TwoCopiesCheck, parties: Parties) {
    this.#world = world
    this.#dice = dice
    this.#check = check
    this.#parties = parties
  }

  async run(): Promise<void> {
    for (let left = 3; left > 0 && this.#world.findings.violations.length === 0; left -= 1) {
      this.#check.counts.moves += 1
      await this.#move()
      if (!(await this.#parties.untilSound())) return
    }
  }

  async #move(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const { lastPrimary: id, arbiter: former } = world
    const other = peerOf(id)
    await this.#stop(other)
    await this.#parties.serves(dice.oneOf(1, 10))
    const hasFailed = dice.oneOf(false, false, true)
    former.setDown(hasFailed)
    this.#switchWitness()
    world.start(other)
    await world.run(dice.upTo(20, 1_500))
    await this.#stop(id)
    this.#abandonTail()
    await world.run(dice.upTo(20, 3_000))
    former.setDown(false)
    if (dice.oneOf(false, false, true)) {
      if (dice.oneOf(false, true)) await this.#returnEmpty(id)
      return await this.#goBackAlone(other)
    }
    world.start(id)
    if (dice.oneOf(false, true)) return await this.#expectService('with the new witness')
    await this.#undoHalfway(id)
  }

  /** The former primary has lost its disk. Its peer must not continue with it. */
  async #returnEmpty(id): Promise<void> {
    const world = this.#world
    world.cutPower(id)
    world.disks[id].wipe()
    world.pair.diskOf(id)?.wipe?.()
    this.#parties.hasLoss = true
    world.start(id)
    await world.run(3_000)
    await this.#stop(id)
  }

  /** The former primary stays down, and only the former witness has its last calls. */
  async #goBackAlone(id): Promise<void> {
    await this.#stop(id)
    this.#switchWitness()
    this.#world.start(id)
    await this.#expectService('with the former witness')
  }

  /** The members are cut apart during or after their election, and one returns to the former witness. */
  async #undoHalfway(id): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const hasVoted = () => world.pair.members.some(({ state }) => state.election?.vote)
    await world.until(() => hasVoted() || world.pair.primary, 10_000, 0.2)
    await world.run(dice.upTo(2, 20, 200, 2_000))
    world.partition()
    await world.run(dice.upTo(500, 3_000))
    const undone = dice.oneOf(id, peerOf(id))
    await this.#stop(undone)
    this.#switchWitness()
    world.start(undone)
    await world.run(4_000)
    if (dice.oneOf(false, true)) this.#switchWitness()
    for (const each of ids) await this.#stop(each)
    this.#abandonTail()
  }

  // TWO-COPIES.md: "The calls in the former tail have one copy until the members have paired"
  #abandonTail(): void {
    this.#check.onLoss()
  }

  #switchWitness(): void {
    this.#witnesses.reverse()
    this.#world.useWitness(this.#witnesses[0])
  }

  async #stop(id): Promise<void> {
    const world = this.#world
    if (world.pair.member(id) === undefined) return
    const how = this.#dice.oneOf('close', 'kill', 'cutPower')
    await world[how](id)
  }

  async #expectService(when: string): Promise<void> {
    if (!(await this.#parties.serves(12, 20_000)))
      this.#world.findings.report('S14', `nobody serves ${when}: ${this.#world.describe()}`)
  }
}
