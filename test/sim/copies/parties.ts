/** Faults and repairs of the two members and the witness, and the checks that any two of them serve (S14). */

import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'
import type { TwoCopiesCheck } from './check.js'

/** For a timeout of the witness, a step-down, an election, a replay and a join. */
const serveWithinMs = 20_000
export const parties = ['a', 'b', 'witness'] as const

export class Parties {
  /** A disk is lost, and the pair has not replaced its content yet. */
  hasLoss = false
  readonly #world: World
  readonly #dice: Dice
  readonly #check: TwoCopiesCheck

  constructor(world: World, dice: Dice, check: TwoCopiesCheck) {
    this.#world = world
    this.#dice = dice
    this.#check = check
  }

  /** Resolves with whether `count` more calls were answered in time. */
  serves(count: number, withinMs = 10_000): Promise<boolean> {
    const { judge } = this.#world
    const due = judge.acceptedCount + count
    return this.#world.until(() => judge.acceptedCount >= due, withinMs, 0.5)
  }

  /** Short faults, which often hit the reaction to the one before. */
  async mayhem(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    for (let left = dice.oneOf(1, 2, 4, 7); left > 0; left -= 1) {
      const party = dice.oneOf(...parties, world.lastPrimary)
      if (dice.oneOf(false, true)) this.repair(party)
      else this.harm(party)
      if (dice.upTo(8) < 1) world.switchover(1_000)
      await this.#whileReacting()
    }
  }

  /** Runs for some time, or until just after the next change of a role or mode. */
  async #whileReacting(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const { length } = world.events
    if (dice.oneOf(false, true)) return await world.run(dice.upTo(3, 30, 300, 1_500))
    await world.until(() => world.events.length > length, 1_500, 0.5)
    await world.run(dice.upTo(0.5, 3, 15))
  }

  /** The party cannot take part until `#repair`. */
  harm(party): void {
    const [world, dice] = [this.#world, this.#dice]
    const how = dice.oneOf('kill', 'power', 'power', 'cut', 'cut', 'disk', 'pause', 'close')
    const diskFault = dice.oneOf('full', 'broken', 'stalled', 'writeback')
    world.note(`${party}: ${how}`)
    world.injectedFaults += 1
    if (party === 'witness') return this.harmWitness(how, diskFault)
    if (how === 'disk') world.failDisk(party, diskFault, serveWithinMs)
    else if (how === 'cut') this.#cutOff(party)
    else if (world.pair.member(party) === undefined) return
    else if (how === 'kill') world.kill(party)
    else if (how === 'power') world.cutPower(party)
    else if (how === 'close') world.beginClose(party)
    else world.pause(party, dice.upTo(300, 4_000), dice.oneOf('stall', 'block'))
  }

  harmWitness(how: string, diskFault): void {
    const { arbiter, tail } = this.#world
    if (how === 'disk') {
      tail.disk.fault = diskFault
      // A nearly full disk refuses the tail before the record.
      arbiter.isUnwritable = diskFault !== 'stalled' && this.#dice.oneOf(false, true)
    } else if (how === 'cut') for (const id of ids) arbiter.cut(id, true)
    else arbiter.setDown(true)
    if (how === 'power') tail.disk.cutPower()
  }

  /** From its peer, from the witness, or from both. */
  #cutOff(id): void {
    const world = this.#world
    const from = this.#dice.oneOf('peer', 'witness', 'both', 'both')
    if (from !== 'witness') world.partition()
    if (from !== 'peer') world.arbiter.cut(id, true)
  }

  repair(party): void {
    const world = this.#world
    world.note(`${party}: repair`)
    if (party === 'witness') {
      world.tail.disk.fault = undefined
      world.arbiter.isUnwritable = false
      return world.arbiter.setDown(false)
    }
    if (world.disks[party].fault) world.failDisk(party, undefined)
    world.start(party)
    if (this.#dice.oneOf(false, true)) world.reconnect()
  }

  /** The third party gets another fault, and keeps those that it has. */
  async leaveTwo(third): Promise<void> {
    const world = this.#world
    if (this.hasLoss) return
    const members = ids.filter((id) => id !== third)
    const wasCut = third === 'witness' ? undefined : !world.arbiter.serves(third)
    world.note(`all but ${third}`)
    for (const party of parties) if (party !== third) this.repair(party)
    if (wasCut) world.arbiter.cut(third, true)
    this.harm(third)
    if (third === 'witness') world.reconnect()
    // Calls that were committed earlier may still be answered.
    await world.run(20)
    const due = world.judge.acceptedCount + 12
    const hasServed = () => {
      world.start(...members)
      return world.judge.acceptedCount >= due
    }
    this.#check.counts['two parties'] += 1
    if (!(await world.until(hasServed, serveWithinMs)))
      world.findings.report('S14', `nobody serves without ${third}: ${world.describe()}`)
    await world.run(this.#dice.upTo(1, 20, 400))
  }

  /** Repairs everything. Resolves with whether the members are then paired, with working disks. */
  async untilSound(): Promise<boolean> {
    const world = this.#world
    for (const party of parties) this.repair(party)
    world.reconnect()
    const isSound = () => {
      world.start(...ids)
      const isOk = ({ server }) =>
        server.storage.status.state === 'ok' && !server.causes['tail-failing']
      return world.pair.isPaired && world.pair.members.every(isOk)
    }
    for (let left = 10; left > 0 && (await world.until(isSound, 60_000)); left -= 1) {
      // A lost tail is restored by the next probe, and a damaged file replaced by the next snapshot.
      await world.run(this.hasLoss ? 6_000 : 300)
      if (!isSound()) continue
      world.judge.onSound()
      this.#check.onSound()
      this.hasLoss = false
      return true
    }
    world.findings.report('S14', `the pair has not formed again: ${world.describe()}`)
    return false
  }
}
