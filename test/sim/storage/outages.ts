/**
 * Faults that outlast the bound of S9, and leave enough parties to serve. Each begins in a sound
 * pair. The load is light while they last, which keeps them cheap.
 */

import { compareStored } from '#lib/core/cold-start.js'
import { type MemberId, millis, peerOf } from '#lib/util/branded.js'
import { restoreMsOf } from '../check/availability.js'
import { streamOf } from '../random.js'
import { ids, type World } from '../world.js'
import { Dice } from './dice.js'
import { Faults } from './faults.js'

/** The checkers are told of a fault for this long at a time, because its end is not known. */
const leaseMs = 1_000
const lightPaceMs = 250

export class Outages {
  readonly #world: World
  readonly #dice: Dice
  readonly #faults: Faults
  /** Each ends one fault. */
  readonly #repairs: (() => unknown)[] = []

  constructor(world: World) {
    this.#world = world
    this.#dice = new Dice(streamOf(world.settings.seed, 'outages'))
    this.#faults = new Faults(world, this.#dice)
  }

  async inject(): Promise<void> {
    const world = this.#world
    const kinds = { 'sick joiner': this.#harmJoiner }
    if (world.arbiter) {
      kinds['one party'] = this.#harmOne
      kinds['restart without the arbiter'] = this.#restartWithoutArbiter
      kinds['lost record'] = this.#loseRecord
      kinds['power cut'] = this.#cutPower
      kinds['missed failover'] = this.#missFailover
    }
    if (world.arbiter && world.settings.sync === 'always') {
      kinds['power cut in a failover'] = this.#cutInFailover
      kinds['power cut after a step-down'] = this.#cutAfterStepDown
      kinds['disk of a solo primary'] = this.#failSoloDisk
    }
    const kind = this.#dice.oneOf('sick joiner', ...Object.keys(kinds))
    world.note(`outage: ${kind}`)
    await kinds[kind].call(this)
    await this.#outlastBound()
    world.note('the outage ends')
    this.#repair()
    world.roles.disturbed()
    await world.run(110)
    for (const id of ids) this.#faults.restartIfUnusable(id)
    await this.#forceIfRecordLost()
  }

  /** The operator chooses the member that is still in sync, or else the better disk. */
  async #forceIfRecordLost(): Promise<void> {
    const world = this.#world
    const { health, wasRestoreDisturbed } = world.availability
    const hasRecord = () => health.arbiterOf('a')?.record
    if (!wasRestoreDisturbed) return
    await world.until(() => health.areReplaysOver)
    if (await world.until(hasRecord, 2_000)) return
    const { members } = world.pair
    const stale = members.find(({ state }) => state.epoch < state.peer?.presence.epoch)
    const chosen =
      members.find(({ role }) => role !== 'starting') ??
      members.find(({ state, runtime }) => compareStored(state, runtime.config) === 'wins')
    // FAILURE-MODEL.md: "The primary restores it; a failover before that needs an operator"
    world.judge.excuses.isInDoubt = true
    world.roles.disturbed()
    if (stale) await this.#restart(stale.id)
    else if (chosen) world.force(chosen.id)
  }

  async #outlastBound(): Promise<void> {
    const { workload, clock, availability, settings } = this.#world
    await this.#world.run(2 * settings.windowMs)
    workload.paceMs = lightPaceMs
    await this.#world.until(() => availability.health.areReplaysOver)
    await clock.run(availability.deadline + this.#dice.upTo(100, 1_000))
    workload.paceMs = settings.paceMs
  }

  /** The fault comes a moment after the start, the transfer, the pairing or `in-sync` has begun. */
  async #harmJoiner(): Promise<void> {
    const [world, dice, id] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    const { pair, settings } = world
    await this.#restart(id)
    // Without the arbiter, pairing lasts.
    if (world.arbiter && dice.oneOf(false, true)) this.#stopArbiter()
    const isLoading = () => pair.member(id)?.role === 'loading'
    const isPairing = () => pair.member(peerOf(id))?.mode === 'pairing'
    const isTold = () => isLoading() && pair.member(peerOf(id))?.mode === 'paired'
    const isDue = dice.oneOf(() => true, isLoading, isPairing, isPairing, isTold)
    await world.until(() => isDue() || pair.isPaired, 1_000, 0.2)
    const isLate = isDue === isPairing || isDue === isTold
    await world.run(isLate ? dice.upTo(0, 0, 2) : dice.upTo(3, 40 * settings.diskMs))
    dice.oneOf(this.#hang, this.#hang, this.#failDisk, this.#failDisk, this.#harm).call(this, id)
  }

  async #harmOne(): Promise<void> {
    const dice = this.#dice
    // Shorter faults leave the pair in the middle of something.
    if (dice.oneOf(false, true)) this.#faults.overlap()
    await this.#world.run(dice.upTo(5, 200, 700))
    dice.oneOf(this.#harm, this.#harm, this.#stopArbiter).call(this, dice.oneOf(...ids))
    await this.#world.until(() => this.#faults.areOver, 60_000)
  }

  async #restartWithoutArbiter(): Promise<void> {
    const dice = this.#dice
    if (dice.oneOf(false, false, true)) await this.#beginFailover()
    this.#stopArbiter()
    await this.#world.run(dice.oneOf(0, 800) + dice.upTo(0, 50, 700))
    await this.#restart(dice.oneOf(...ids))
    if (dice.oneOf(true, true, false)) return
    await this.#world.run(dice.upTo(5, 50, 300))
    await this.#restart(dice.oneOf(...ids))
  }

  async #loseRecord(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    world.loseRecord()
    await world.run(restoreMsOf(world.largest) * dice.oneOf(1, 1, dice.upTo(0.05, 0.5)))
    await dice.oneOf(this.#harmOne, this.#harmOne, this.#cutPower, this.#harmJoiner).call(this)
  }

  /** One host stays down. The arbiter is back by the time the other is. */
  async #cutPower(): Promise<void> {
    const [world, dice, first] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    world.cutPower(first)
    await world.run(dice.upTo(0, 0, 0, 3, 100))
    world.cutPower(peerOf(first))
    await world.run(20 + dice.upTo(100))
    this.#repair()
    world.start(dice.oneOf(...ids))
  }

  async #cutInFailover(): Promise<void> {
    await this.#beginFailover()
    await this.#cutPower()
  }

  /** The arbiter may not know that the peer of a hung member has continued. */
  async #cutAfterStepDown(): Promise<void> {
    const [world, dice, id] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    this.#stopArbiter()
    await world.run(dice.upTo(0, 1_500))
    dice.oneOf(this.#hang, this.#hang, () => world.beginClose(id)).call(this, id)
    await world.run(500 + dice.upTo(300))
    await this.#cutPower()
  }

  /** A member wakes after its peer has continued, and the arbiter cannot tell it. */
  async #missFailover(): Promise<void> {
    const [world, dice, id] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    if (dice.oneOf(false, false, true)) {
      // The permits change.
      this.#stopArbiter()
      await world.run(800 + dice.upTo(600))
      this.#repair()
      await world.run(dice.upTo(300))
    }
    this.#atArbiters(`${id} lacks the arbiter`, (arbiter, isOn) => arbiter.cut(id, isOn))
    dice.oneOf(this.#freeze, this.#partition).call(this, id)
    await world.until(() => world.pair.member(peerOf(id)).mode === 'solo', 1_000, 1)
    await world.run(dice.upTo(0, 20, 200))
    const isLost = dice.oneOf(false, false, true)
    if (isLost) world.loseRecord()
    if (!isLost || dice.oneOf(false, true)) await this.#restart(peerOf(id))
    this.#repair()
    if (!isLost) this.#stopArbiter()
  }

  /** It must hand over to a joiner. Its log then still says solo. */
  async #failSoloDisk(): Promise<void> {
    const [world, dice, id] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    await this.#restart(peerOf(id))
    this.#failDisk(id)
    if (dice.oneOf(false, true)) return
    await world.run(dice.upTo(1_000, 3_000))
    await this.#cutPower()
  }

  /** Returns soon after a step-down or a claim, which the arbiter may get late or never. */
  async #beginFailover(): Promise<void> {
    const [world, dice, id] = [this.#world, this.#dice, this.#dice.oneOf(...ids)]
    const { pair } = world
    dice.oneOf(this.#stopArbiter, this.#delayClaims, () => {}).call(this)
    dice.oneOf(
      () => world.pause(id, 700, 'block'),
      () => world.pause(id, 200),
      () => world.beginClose(id),
      () => world.switchover(500),
      () => this.#failDisk(id),
      () => this.#partition(id),
    )()
    const hasBegun = () => !pair.isPaired || pair.members.some(({ state }) => state.claim)
    await world.until(hasBegun, 2_500, 0.5)
    await world.run(dice.upTo(0, 3, 30, 200))
  }

  async #restart(id: MemberId): Promise<void> {
    await this.#world[this.#dice.oneOf('close', 'kill', 'kill', 'cutPower')](id)
    await this.#world.run(20 + this.#dice.upTo(20, 300))
    this.#world.start(id)
  }

  #harm(id: MemberId): void {
    const world = this.#world
    const stop = () => world[this.#dice.oneOf('kill', 'cutPower')](id)
    const cuts = world.arbiter ? [this.#partition, this.#isolate] : []
    this.#dice.oneOf(stop, this.#hang, this.#freeze, this.#failDisk, ...cuts).call(this, id)
  }

  #hang(id: MemberId): void {
    this.#pause(id, 'block', 'unblock')
  }

  #freeze(id: MemberId): void {
    this.#pause(id, 'stop', 'wake')
  }

  #pause(id: MemberId, begin: 'block' | 'stop', end: 'unblock' | 'wake'): void {
    const { pair, judge, alarms } = this.#world
    const member = pair.member(id)
    this.#renew(() => {
      judge.excuses.onStall(id, leaseMs)
      alarms.onCause('pause', id, leaseMs)
    })
    this.#begin(`${begin} ${id}`, (isOn) => {
      if (member?.isAlive) member[isOn ? begin : end]()
      if (!isOn) pair.dial()
    })
  }

  #failDisk(id: MemberId): void {
    const world = this.#world
    const fault = this.#dice.oneOf('slow', 'slow', 'stalled', 'broken', 'full')
    world.disks[id].slowMs = this.#dice.oneOf(60, 150, 400, 2_000)
    world.failDisk(id, fault)
    this.#renew(() => world.judge.excuses.onDiskFault(id, leaseMs))
    this.#repairs.push(() => world.failDisk(id, undefined))
    const folder = world.pair.diskOf(id)
    // Its permit can then be neither stored nor removed.
    if (!folder || fault !== 'broken') return
    world.alarms.onCause('broken folder', id)
    this.#begin(`the folder of ${id} is broken`, (isOn) => (folder.isFailing = isOn))
  }

  #partition(id: MemberId): void {
    this.#world.alarms.onCause('lost contact')
    for (const from of this.#dice.oneOf([id], ids)) {
      this.#begin(`${from} is not heard`, (isOn) =>
        this.#world.pair[isOn ? 'cutFrom' : 'heal'](from),
      )
    }
  }

  #isolate(id: MemberId): void {
    this.#partition(id)
    this.#atArbiters(`${id} lacks the arbiter`, (arbiter, isOn) => arbiter.cut(id, isOn))
  }

  #stopArbiter(): void {
    this.#atArbiters('the arbiter is down', (arbiter, isOn) => {
      for (const id of ids) arbiter.cut(id, isOn)
    })
  }

  #delayClaims(): void {
    const ms = this.#dice.upTo(300, 1_500)
    this.#atArbiters(`claims are ${ms.toFixed(0)} ms late`, (arbiter, isOn) => {
      for (const id of ids) arbiter.hold(id, isOn ? ms : 0)
    })
  }

  #atArbiters(what: string, set: (arbiter: World['arbiter'], isOn: boolean) => void): void {
    this.#begin(what, (isOn) => {
      for (const arbiter of this.#world.arbiters.values()) set(arbiter, isOn)
    })
  }

  /** Announces a fault until it is repaired. */
  #renew(announce?: () => void): void {
    const { roles, clock, settings } = this.#world
    // A claim may still wait for its next attempt afterwards.
    roles.onUnsteady(2 * leaseMs + settings.arbiterTimeoutMs)
    announce?.()
    const timer = clock.setTimer(millis(leaseMs), () => this.#renew(announce))
    this.#repairs.push(() => timer.clear())
  }

  #repair(): void {
    for (const repair of this.#repairs.splice(0)) repair()
  }

  #begin(what: string, set: (isOn: boolean) => void): void {
    this.#world.note(what)
    this.#renew()
    set(true)
    this.#repairs.push(() => set(false))
  }
}
