/**
 * One seed of `npm run sim -- --copies`: a service with tables and `storage.copies: 2`. Each round injects
 * overlapping faults into all three parties, and mostly ends with only two of them, which must then serve
 * (S14). The next round begins from there, so the same two are rarely left twice.
 */

import { millis, peerOf } from '#lib/util/branded.js'
import { ArchiveCheck } from '../archive/check.js'
import { streamOf } from '../random.js'
import type { Canary } from '../storage/canaries.js'
import { Deployments } from '../storage/deployments.js'
import { Dice } from '../storage/dice.js'
import { Faults } from '../storage/faults.js'
import { settingsOf, shareProblems } from '../storage/trial.js'
import { ids, type Outcome, World } from '../world.js'
import { TwoCopiesCheck } from './check.js'

const roundsPerSeed = 6
/** For a timeout of the witness, a step-down, an election, a replay and a join. */
const serveWithinMs = 20_000
const parties = ['a', 'b', 'witness'] as const

export async function runCopies(seed: number, canary?: Canary): Promise<Outcome> {
  const dice = new Dice(streamOf(seed, 'copies'))
  const settings = {
    ...settingsOf(seed, 'tables'),
    ...{ sync: 'always', copies: 2, tables: 'always', hasArbiter: true, arbiterPushes: true },
    ...{ deploys: dice.oneOf(false, true), paceMs: dice.oneOf(15, 40, 120) },
  }
  const world = new World({ ...settings, wraps: canary?.wraps })
  world.note(JSON.stringify(settings))
  const archive = seed % 4 === 0 ? new ArchiveCheck(world) : undefined
  const rounds = new Rounds(world, dice)
  archive?.injectFaults()
  canary?.plant?.(world, archive)
  await rounds.run()
  if (world.findings.violations.length === 0) await archive?.finish()
  const { outcome } = world
  return { ...outcome, counts: { ...outcome.counts, ...rounds.counts, ...rounds.check.counts } }
}

class Rounds {
  readonly counts = {
    'two parties': 0,
    'one party': 0,
    'lost disks': 0,
    fetches: 0,
    cuts: 0,
    votes: 0,
  }
  readonly check: TwoCopiesCheck
  readonly #world: World
  readonly #dice: Dice
  readonly #deployments: Deployments
  readonly #faults: Faults
  /** A disk is lost, and the pair has not replaced its content yet. */
  #hasLoss = false

  constructor(world: World, dice: Dice) {
    this.#world = world
    this.#dice = dice
    this.check = new TwoCopiesCheck(world)
    this.#faults = new Faults(world, dice)
    this.#deployments = new Deployments(world, dice, this.#faults)
    world.on('event', (member, { type, from, role }) => {
      if (type === 'role' && role === 'primary' && from === 'starting')
        this.counts.votes += Number(member.state.twoCopies?.vote === member.state.epoch)
    })
    const { onStep } = world.clock
    const last = { a: '', b: '' }
    let isTicking = false
    world.clock.onStep = () => {
      onStep()
      for (const { id, state, server } of world.pair.members) {
        const isFetching = state.election !== undefined && state.stored.kind === 'recovering'
        const now = !isFetching ? '' : server.storage.status.recovery ? 'cuts' : 'fetches'
        if (now && now !== last[id]) this.counts[now] += 1
        last[id] = now
        // The clock gives promises a fixed number of rounds per timer, and a lone member has few timers.
        if (state.stored?.kind !== 'recovering' || isTicking) continue
        isTicking = true
        world.clock.setTimer(millis(0.1), () => (isTicking = false))
      }
    }
  }

  get #isClean(): boolean {
    return this.#world.findings.violations.length === 0
  }

  async run(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    world.start(...ids)
    shareProblems(world)
    await world.until(() => world.judge.acceptedCount > 2)
    await this.#untilSound()
    for (let round = 0; round < roundsPerSeed && this.#isClean; round += 1) {
      const kind = dice.oneOf(
        'two',
        'two',
        'two',
        'two',
        'replace',
        'fork',
        'one',
        'disk',
        'deploy',
      )
      world.note(`round: ${kind}`)
      world.injectedFaults += 1
      if (kind === 'disk') await this.#loseDisk()
      else if (kind === 'replace') await this.#replaceSolo()
      else if (kind === 'fork') await this.#fork()
      else if (kind === 'deploy' && world.settings.deploys) await this.#deploy()
      else await this.#mayhem()
      if (kind === 'one') await this.#leaveOne()
      else if (this.#isClean) await this.#leaveTwo(dice.oneOf(...parties))
      if (dice.oneOf(false, false, false, true) && this.#isClean) await this.#untilSound()
    }
    if (this.#isClean) await this.#untilSound()
    if (this.#isClean) await world.finish()
  }

  /** Short faults, which often hit the reaction to the one before. */
  async #mayhem(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    for (let left = dice.oneOf(1, 2, 4, 7); left > 0; left -= 1) {
      const party = dice.oneOf(...parties, world.lastPrimary)
      if (dice.oneOf(false, true)) this.#repair(party)
      else this.#harm(party)
      if (dice.upTo(8) < 1) world.switchover(1_000)
      await this.#whileReacting()
    }
  }

  /** A solo primary is replaced while it runs, and may reach the witness again before its peer. */
  async #replaceSolo(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#untilSound())) return
    world.partition()
    await world.run(1_500)
    const { lastPrimary: id } = world
    world.arbiter.cut(id, true)
    await world.until(() => world.lastPrimary !== id, 5_000)
    await world.run(dice.upTo(50, 3_000))
    world.arbiter.cut(id, false)
    await world.run(dice.upTo(50, 1_000))
  }

  /** A primary logs frames that it cannot commit, and returns when only the tail has its successor's. */
  async #fork(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#untilSound())) return
    const { lastPrimary: id } = world
    const successor = peerOf(id)
    if (dice.oneOf(false, true)) {
      world.kill(successor)
      await world.run(dice.upTo(300))
    }
    world.partition()
    world.arbiter.cut(id, true)
    await world.run(dice.upTo(30, 300, 1_500))
    if (dice.oneOf(false, true)) await world.close(id)
    else world.cutPower(id)
    world.start(successor)
    const due = world.judge.acceptedCount + dice.oneOf(1, 1, 20)
    await world.until(() => world.judge.acceptedCount >= due, 10_000, 0.5)
    world.cutPower(successor)
    await this.#leaveTwo(successor)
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
  #harm(party): void {
    const [world, dice] = [this.#world, this.#dice]
    const how = dice.oneOf('kill', 'power', 'power', 'cut', 'cut', 'disk', 'pause', 'close')
    const diskFault = dice.oneOf('full', 'broken', 'stalled', 'writeback')
    world.note(`${party}: ${how}`)
    world.injectedFaults += 1
    if (party === 'witness') return this.#harmWitness(how, diskFault)
    if (how === 'disk') world.failDisk(party, diskFault, serveWithinMs)
    else if (how === 'cut') this.#cutOff(party)
    else if (world.pair.member(party) === undefined) return
    else if (how === 'kill') world.kill(party)
    else if (how === 'power') world.cutPower(party)
    else if (how === 'close') world.beginClose(party)
    else world.pause(party, dice.upTo(300, 4_000), dice.oneOf('stall', 'block'))
  }

  #harmWitness(how: string, diskFault): void {
    const { arbiter, tail } = this.#world
    if (how === 'disk') tail.disk.fault = diskFault
    else if (how === 'cut') for (const id of ids) arbiter.cut(id, true)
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

  #repair(party): void {
    const world = this.#world
    world.note(`${party}: repair`)
    if (party === 'witness') {
      world.tail.disk.fault = undefined
      return world.arbiter.setDown(false)
    }
    if (world.disks[party].fault) world.failDisk(party, undefined)
    world.start(party)
    if (this.#dice.oneOf(false, true)) world.reconnect()
  }

  /** The third party gets another fault, and keeps those that it has. */
  async #leaveTwo(third): Promise<void> {
    const world = this.#world
    if (this.#hasLoss) return
    const members = ids.filter((id) => id !== third)
    const wasCut = third === 'witness' ? undefined : !world.arbiter.serves(third)
    world.note(`all but ${third}`)
    for (const party of parties) if (party !== third) this.#repair(party)
    if (wasCut) world.arbiter.cut(third, true)
    this.#harm(third)
    if (third === 'witness') world.reconnect()
    // Calls that were committed earlier may still be answered.
    await world.run(20)
    const due = world.judge.acceptedCount + 12
    const hasServed = () => {
      world.start(...members)
      return world.judge.acceptedCount >= due
    }
    this.counts['two parties'] += 1
    if (!(await world.until(hasServed, serveWithinMs)))
      world.findings.report('S14', `nobody serves without ${third}: ${world.describe()}`)
    await world.run(this.#dice.upTo(1, 20, 400))
  }

  /** The member that is left answers nothing, which S13 checks, and says why. */
  async #leaveOne(): Promise<void> {
    const world = this.#world
    const id = world.lastPrimary
    world.note(`only ${id}`)
    this.#repair(id)
    world.cutPower(peerOf(id))
    world.arbiter.setDown(true)
    await world.run(this.#dice.upTo(500, 4_000))
    const { mode, server, isRunning } = world.pair.member(id) ?? {}
    const isTold = () =>
      world.pair.member(id)?.server !== server ||
      !server.isPrimary ||
      server.causes['no-second-copy'] ||
      server.storage.isBlocked
    this.counts['one party'] += 1
    if (isRunning && mode === 'solo' && !(await world.until(isTold, 5_000)))
      world.findings.report('S14', `${id} is alone and reports no problem`)
  }

  /** One disk is lost at a time, while the pair may be using the tail. */
  async #loseDisk(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#untilSound())) return
    const away = dice.oneOf(...parties, undefined)
    if (away) await this.#leaveTwo(away)
    const party = dice.oneOf(...parties, world.lastPrimary)
    const how = dice.oneOf('wipe', 'wipe', 'flip')
    world.note(`${party}: ${how} the disk`)
    this.counts['lost disks'] += 1
    this.#hasLoss = true
    this.check.onLoss()
    if (party === 'witness') world.arbiter.setDown(true)
    else world.cutPower(party)
    const disk = party === 'witness' ? world.tail.disk : world.disks[party]
    if (how === 'wipe') disk.wipe()
    else this.#flip(disk)
    if (party === 'witness' && how === 'wipe' && dice.oneOf(false, true)) world.loseRecord()
    if (party !== 'witness' && how === 'wipe' && dice.oneOf(false, true))
      world.pair.diskOf(party)?.wipe?.()
    if (dice.oneOf(false, true)) this.#repair(party)
    if (party === 'witness' && dice.oneOf(false, true)) {
      // The other member must not continue from what is left.
      world.cutPower(world.lastPrimary)
      for (const each of [party, peerOf(world.lastPrimary)]) this.#repair(each)
      await world.run(3_000)
    }
    if (dice.oneOf(false, true)) await this.#mayhem()
    await this.#untilSound()
  }

  /** Damage in the very last write of a file looks like a torn write, so this spares the end. */
  #flip(disk): void {
    const files = [...disk.files].filter(
      ([path, { length }]) => /log$|snapshot$|tail$/.test(path) && length > 0,
    )
    const [path, bytes] = files.length > 0 ? this.#dice.oneOf(...files) : []
    if (path) disk.flip(path, Math.floor(this.#dice.upTo(8 * bytes.length)))
  }

  async #deploy(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#untilSound())) return
    const hit = () => world.isFeeding && this.#harmWitness(dice.oneOf('kill', 'power'), undefined)
    if (dice.oneOf(false, true)) {
      const atMs = dice.upTo(100, 1_000)
      world.clock.setTimer(millis(atMs), hit)
      world.clock.setTimer(millis(atMs + dice.upTo(100, 2_000)), () => this.#repair('witness'))
    }
    world.injectedFaults += await this.#deployments.deploy()
    await world.until(() => this.#faults.areOver, 60_000)
    await this.#untilSound()
  }

  async #untilSound(): Promise<boolean> {
    const world = this.#world
    for (const party of parties) this.#repair(party)
    world.reconnect()
    const isSound = () => {
      world.start(...ids)
      const isOk = ({ server }) =>
        server.storage.status.state === 'ok' && !server.causes['tail-failing']
      return world.pair.isPaired && world.pair.members.every(isOk)
    }
    for (let left = 10; left > 0 && (await world.until(isSound, 60_000)); left -= 1) {
      // A lost tail is restored by the next probe, and a damaged file replaced by the next snapshot.
      await world.run(this.#hasLoss ? 6_000 : 300)
      if (!isSound()) continue
      world.judge.onSound()
      this.check.onSound()
      this.#hasLoss = false
      return true
    }
    world.findings.report('S14', `the pair has not formed again: ${world.describe()}`)
    return false
  }
}
