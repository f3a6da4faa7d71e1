/** Orders of faults that a rule of two copies exists for, and that random faults seldom reach. */

import { peerOf } from '#lib/util/branded.js'
import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'
import type { TwoCopiesCheck } from './check.js'
import type { Parties } from './parties.js'

/** Longer than the elections of an episode. */
const clockLeadMs = 60_000

export class Episodes {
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

  /** A solo primary is replaced while it runs, and may reach the witness again before its peer. */
  async replaceSolo(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const id = await this.isolateSolo(dice.oneOf(false, true))
    if (id === undefined) return
    await world.run(dice.upTo(50, 1_000))
    world.arbiter.cut(id, false)
    await world.run(dice.upTo(50, 1_000))
  }

  /**
   * Resolves with a solo primary that reaches nobody, once its successor has answered calls. If
   * `isIdle`, it has no uncommitted frame, which would keep its reads waiting.
   */
  async isolateSolo(isIdle: boolean) {
    const world = this.#world
    if (!(await this.#parties.untilSound())) return undefined
    world.partition()
    await world.run(1_000)
    const { lastPrimary: id, workload } = world
    workload.isIdle = isIdle
    if (isIdle) await world.run(500)
    world.arbiter.cut(id, true)
    if (isIdle) world.pause(id, 3_000)
    await world.until(() => world.lastPrimary !== id, 5_000)
    const calls = isIdle && world.network.connect(world.clock, 120_000, { members: [peerOf(id)] })
    for (let left = calls ? 8 : 0; left > 0; left -= 1) workload.clients.callBriefly(calls, 60_000)
    if (isIdle) await world.until(() => world.pair.member(id)?.isRunning !== false, 3_000)
    for (let left = isIdle ? 5 : 0; left > 0; left -= 1) {
      workload.readers.feed()
      await world.run(100)
    }
    workload.isIdle = false
    await this.#parties.serves(1, 2_000)
    return world.lastPrimary === id ? undefined : id
  }

  /** A primary logs frames that it cannot commit, and returns when only the tail has its successor's. */
  async fork(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const id = await this.#leaveUncommitted()
    if (id === undefined) return
    world.start(peerOf(id))
    await this.#parties.serves(dice.oneOf(1, 1, 20))
    world.cutPower(peerOf(id))
    await this.#parties.leaveTwo(peerOf(id))
  }

  /**
   * Raft's figure 8: a primary commits frames of its earlier epoch, while its peer's disk has an epoch
   * in between that no other disk has.
   */
  async commitOldFrames(): Promise<void> {
    const world = this.#world
    const id = await this.#leaveUncommitted()
    if (id === undefined) return
    const other = peerOf(id)
    world.start(other)
    await world.until(() => world.pair.member(other)?.server.isPrimary, 5_000, 0.2)
    world.arbiter.cut(other, true)
    await this.#untilEpochIsStored(other)
    world.cutPower(other)
    world.arbiter.cut(id, false)
    world.start(id)
    await this.#parties.serves(1)
    world.cutPower(id)
    await this.#parties.leaveTwo(id)
  }

  /** A member votes for a peer whose clock is ahead, restarts, and continues with the witness. */
  async voteAndRestart(): Promise<void> {
    const world = this.#world
    if (!(await this.#parties.untilSound())) return
    const { lastPrimary: id } = world
    const voter = peerOf(id)
    world.arbiter.setDown(true)
    for (const each of ids) world.cutPower(each)
    const time = world.pair.timeOf(id)
    const hasProposed = () => world.pair.member(id).state.election?.vote !== undefined
    time.stepWallClock(clockLeadMs)
    world.start(...ids)
    await world.until(() => hasProposed() || world.pair.primary, 8_000, 0.2)
    time.stepWallClock(-clockLeadMs)
    await world.until(() => world.pair.primary, 8_000, 0.2)
    world.cutPower(voter)
    await this.#untilEpochIsStored(id)
    world.cutPower(id)
    await this.#parties.leaveTwo(id)
    world.cutPower(voter)
    await this.#parties.leaveTwo(voter)
  }

  /** The member that is left answers nothing, which S13 checks, and says why. An operator may force it. */
  async leaveOne(): Promise<void> {
    const world = this.#world
    const id = world.lastPrimary
    world.note(`only ${id}`)
    this.#parties.repair(id)
    world.cutPower(peerOf(id))
    world.arbiter.setDown(true)
    await world.run(this.#dice.upTo(500, 4_000))
    const { mode, server, isRunning } = world.pair.member(id) ?? {}
    const isTold = () =>
      world.pair.member(id)?.server !== server ||
      !server.isPrimary ||
      server.causes['no-second-copy'] ||
      server.storage.isBlocked
    this.#check.counts['one party'] += 1
    if (isRunning && mode === 'solo' && !(await world.until(isTold, 5_000)))
      world.findings.report('S14', `${id} is alone and reports no problem`)
  }

  /** The primary has every answered call, so forcing it loses none, with or without a restart first. */
  async chooseOneCopy(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#parties.untilSound())) return
    const { lastPrimary: id } = world
    world.cutPower(peerOf(id))
    await world.run(dice.upTo(1, 500))
    world.arbiter.setDown(true)
    if (dice.oneOf(false, true)) {
      world.cutPower(id)
      // TWO-COPIES.md: "A member that was starting begins a new history."
      world.judge.excuses.isInDoubt = true
    }
    world.start(id)
    const isForced = () => world.pair.member(id).state.twoCopies?.isWaived
    for (let left = 10; left > 0 && !isForced(); left -= 1) {
      await world.run(1_000)
      world.force(id)
      await world.until(isForced, 100)
    }
    this.#check.counts.forces += 1
    if (!(await this.#parties.serves(5)))
      return world.findings.report('S14', `${id} does not serve when forced: ${world.describe()}`)
    if (!world.pair.member(id).server.causes['one-copy'])
      world.findings.report('S14', `${id} does not report that it keeps one copy`)
    // TWO-COPIES.md: "A witness that was unreachable does not know of the choice."
    this.#parties.repair('witness')
    await world.until(() => world.arbiter.record.epoch >= world.pair.member(id).state.epoch, 5_000)
    await this.#parties.untilSound()
  }

  /** Resolves with a former primary that is down, and has frames that no other disk has. */
  async #leaveUncommitted() {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#parties.untilSound())) return undefined
    const { lastPrimary: id } = world
    if (dice.oneOf(false, true)) {
      world.kill(peerOf(id))
      await world.run(dice.upTo(300))
    }
    world.arbiter.cut(id, true)
    const { storage } = world.pair.member(id).server
    const { frames } = storage.log
    if (world.pair.member(peerOf(id))) world.cutPower(peerOf(id))
    world.partition()
    await world.until(() => storage.log.durable.frames > frames, 500, 1)
    // A compaction is due.
    if (dice.oneOf(false, true)) storage.addWork(3_600_000)
    await world.run(dice.upTo(30, 300, 1_500))
    if (dice.oneOf(false, true)) await world.close(id)
    else world.cutPower(id)
    return id
  }

  async #untilEpochIsStored(id): Promise<void> {
    const world = this.#world
    await world.until(() => world.pair.member(id)?.server.storage.mayCommit, 200, 0.2)
  }
}

/** The hand-over is claimed, but cancelled before its grant arrives. */
export async function cancelSwitchover(world: World): Promise<void> {
  const { primary } = world.pair
  world.switchover(1_000)
  await world.until(() => primary.state.claim?.purpose.type === 'hand-over', 1_000, 0.05)
  if (world.pair.member(primary.id) === primary) primary.cancelSwitchover()
}
