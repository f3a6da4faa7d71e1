/**
 * Disks that are wiped, damaged or replaced by an old copy, one at a time. While the other holder of the
 * last calls is away, the two parties that are left must not continue without those.
 */

import { peerOf } from '#lib/util/branded.js'
import type { Dice } from '../storage/dice.js'
import { ids, type World } from '../world.js'
import { takeBackup } from './backup.js'
import type { TwoCopiesCheck } from './check.js'
import type { Episodes } from './episodes.js'
import { type Parties, parties } from './parties.js'

const hourMs = 3_600_000

export class Losses {
  readonly #world: World
  readonly #dice: Dice
  readonly #check: TwoCopiesCheck
  readonly #parties: Parties

  constructor(world: World, dice: Dice, check: TwoCopiesCheck, all: Parties) {
    this.#world = world
    this.#dice = dice
    this.#check = check
    this.#parties = all
  }

  /** Any party loses its disk, while the pair may be using the tail. */
  async loseDisk(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    if (!(await all.untilSound())) return
    const away = dice.oneOf(...parties, undefined)
    if (away) await all.leaveTwo(away)
    const party = dice.oneOf(...parties, world.lastPrimary)
    this.#stop(party)
    if (party !== 'witness') world.cutPower(party)
    this.#spoil(party, dice.oneOf('wipe', 'wipe', 'flip'))
    if (dice.oneOf(false, true)) all.repair(party)
    if (dice.oneOf(false, true)) await all.mayhem()
    await all.untilSound()
  }

  /** The tail is lost while the standby is away, and the primary fails before or just after it notices. */
  async loseTail(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const id = await this.#runSolo()
    if (id === undefined) return
    this.#stop('witness')
    this.#spoil(
      'witness',
      dice.oneOf('wipe', 'flip', 'flip the end of', 'shorten', 'drop a file of'),
    )
    all.repair('witness')
    const { revision } = world.tail.disk
    const wait = dice.oneOf('none', 'first step', 'first step', 'restored')
    if (wait === 'first step')
      await world.until(() => world.tail.disk.revision > revision, 2_000, 0.2)
    if (wait === 'restored') await this.#expectOneCopy(id)
    world.cutPower(id)
    await this.#tempt(peerOf(id), 'witness')
  }

  /** One of two holders loses the end of its log or all of it, and the other is down. */
  async loseLog(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const isSolo = dice.oneOf(false, true)
    if (!(await (isSolo ? this.#runSolo() : all.untilSound()))) return
    const how = dice.oneOf('wipe', 'wipe', 'flip the end of', 'shorten', 'drop a file of')
    const id = isSolo ? world.lastPrimary : dice.oneOf('a', 'b')
    await all.serves(3)
    for (const party of parties) this.#stop(party)
    this.#spoil(id, how)
    await this.#tempt(id, isSolo ? peerOf(id) : 'witness')
  }

  /** One of two holders is replaced by an old copy of its files, and the other is down. */
  async putCopyBack(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const mode = dice.oneOf('paired', 'solo', 'solo', 'paired, then solo')
    if (!(await (mode === 'solo' ? this.#runSolo() : all.untilSound()))) return
    const id = world.lastPrimary
    const holders = [id, mode === 'paired' ? peerOf(id) : 'witness']
    const party = dice.oneOf(...holders)
    const [image, putRecordBack] = [this.#diskOf(party).image(), world.arbiter.copy()]
    if (mode === 'paired, then solo') await this.#runSolo()
    await all.serves(3)
    const how = dice.oneOf('revert', 'revert', 'overwrite')
    // TWO-COPIES.md: "a copy that overwrites the files in place, if it lacks only calls of the last second before a crash"
    if (how === 'overwrite') await world.run(1_500)
    for (const each of parties) this.#stop(each)
    this.#spoil(party, how, image)
    if (party === 'witness') putRecordBack()
    const two = [party, parties.find((each) => !holders.includes(each))]
    if (two[1] === 'witness' && dice.oneOf(false, true)) await this.#cancelForce(party)
    if (party !== 'witness') return await this.#tempt(...two)
    for (const each of two) all.repair(each)
    await world.run(3_500)
    await this.#replaceWitness()
  }

  /** A party works with an empty folder, and its volume is mounted only when the other holder is down. */
  async mountLate(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    if (!(await (dice.oneOf(false, true) ? this.#runSolo() : all.untilSound()))) return
    const party = dice.oneOf('witness', world.lastPrimary, peerOf(world.lastPrimary))
    if (dice.oneOf(false, true)) for (const id of ids) this.#stop(id)
    this.#stop(party)
    let mount = this.#unmount(party)
    this.#spoil(party, 'wipe')
    if (party === 'witness') world.loseRecord()
    for (let left = dice.oneOf(1, 1, 2); left > 0; left -= 1) {
      const holder = await this.#workWithNewFolder(party)
      if (holder === undefined) return
      for (const each of parties) this.#stop(each)
      const next = this.#unmount(party)
      world.note(`${party}: mount the former folder`)
      mount()
      mount = next
      all.hasLoss = true
      this.#check.onLoss()
      world.reconnect()
      const two = parties.filter((each) => each !== holder)
      const losesVote = world.settings.seed % 16 >= 8
      if (losesVote) this.#loseVoteFile(two.find((each) => each !== party))
      for (const each of two) all.repair(each)
      await world.run(3_500)
      if (losesVote) return await this.#mountUnlessPaired(party, mount)
    }
    await all.untilSound()
  }

  /**
   * The witness runs on its former folder while members that have lost their vote files elect a primary.
   * The voter fails at once, and then meets the witness's later folder.
   */
  async electBesideFormerWitness(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    if (!(await all.untilSound())) return
    this.#stop('witness')
    const mountFormer = this.#unmount('witness')
    this.#spoil('witness', 'wipe')
    world.loseRecord()
    if (!(await all.untilSound())) return
    const { lastPrimary } = world
    for (const each of parties) this.#stop(each)
    const mountLater = this.#unmount('witness')
    world.note('witness: mount the former folder')
    mountFormer()
    this.#check.onLoss()
    for (const id of dice.oneOf([lastPrimary], [peerOf(lastPrimary)], ids)) this.#loseVoteFile(id)
    const isWitnessLate = dice.oneOf(false, true)
    if (!isWitnessLate) all.repair('witness')
    world.start(...ids)
    if (!(await world.until(() => world.pair.primary, 20_000, 0.05)))
      return world.findings.report('S14', `nobody is elected: ${world.describe()}`)
    const voter = peerOf(world.pair.primary.id)
    if (dice.oneOf(false, false, true)) await world.run(dice.upTo(3, 30, 3_000))
    this.#stop(voter)
    all.repair('witness')
    await all.serves(3, 3_000)
    for (const each of parties) this.#stop(each)
    world.note('witness: mount the later folder')
    mountLater()
    this.#check.onLoss()
    all.hasLoss = true
    await this.#tempt(voter, 'witness')
  }

  #loseVoteFile(party): void {
    if (party === 'witness') return
    const { permits } = this.#world.disks[party]
    const path = [...permits.files.keys()].find((each) => each.endsWith('.vote'))
    this.#world.note(`${party}: lose the vote file`)
    if (this.#dice.oneOf(false, true)) permits.flip(path, 200)
    else permits.wipe()
  }

  /**
   * All three start with new folders, and a backup is forced while the clock is behind the pair's epochs.
   * A member's former volume then returns, before or after the new history has passed those epochs.
   */
  async forceBehindEpochs(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    if (!(await all.untilSound())) return
    world.workload.isIdle = true
    await world.run(2_000)
    const [id, party] = [world.lastPrimary, dice.oneOf(...ids)]
    const restore = takeBackup(world, id)
    if (!(await this.#restartAhead(hourMs))) return
    for (const each of parties) this.#stop(each)
    const mountFormer = this.#unmount(party)
    for (const each of parties) this.#diskOf(each).wipe()
    for (const each of ids) world.pair.diskOf(each)?.wipe?.()
    world.loseRecord()
    this.#check.onFreshStart()
    // TWO-COPIES.md: "The pair continues from a restored backup only when you force that member"
    world.judge.excuses.isInDoubt = true
    await restore()
    this.#check.onLoss()
    for (const each of parties) all.repair(each)
    await world.run(3_000)
    world.note(`force ${id} behind the epochs`)
    world.force(id)
    world.workload.isIdle = false
    if (!(await all.untilSound())) return
    if (dice.oneOf(false, true) && !(await this.#restartAhead(2 * hourMs))) return
    if (dice.oneOf(false, true)) world.cutPower(peerOf(party))
    await all.serves(5)
    for (const each of parties) this.#stop(each)
    const mountLater = this.#unmount(party)
    world.note(`${party}: mount the folder from before the force`)
    mountFormer()
    this.#check.onLoss()
    const away = dice.oneOf('witness', 'witness', 'witness', peerOf(party), undefined, undefined)
    for (const each of parties) if (each !== away) all.repair(each)
    await world.run(3_500)
    await this.#mountUnlessPaired(party, mountLater)
  }

  /** What an operator does if the pair waits for a party's later folder. */
  async #mountUnlessPaired(party, mount: () => void): Promise<void> {
    if (!this.#world.pair.isPaired) {
      this.#stop(party)
      mount()
      this.#check.onLoss()
    }
    this.#parties.hasLoss = true
    await this.#parties.untilSound()
  }

  /** Raises the epochs, but not pair time. */
  async #restartAhead(leadMs: number): Promise<boolean> {
    const world = this.#world
    for (const id of ids) this.#stop(id)
    for (const id of ids) world.pair.timeOf(id).stepWallClock(leadMs)
    world.start(...ids)
    const hasEpoch = ({ state }) => state.claim ?? state.election?.vote
    await world.until(() => world.pair.members.some(hasEpoch), 8_000, 0.02)
    for (const id of ids) world.pair.timeOf(id).stepWallClock(-leadMs)
    return await this.#parties.untilSound()
  }

  /** Returns a function that puts the present files back. They are no copies then. */
  #unmount(party): () => void {
    const world = this.#world
    const mount = this.#diskOf(party).snapshot()
    const putRecordBack = party === 'witness' ? world.arbiter.copy() : () => {}
    return () => {
      mount()
      putRecordBack()
    }
  }

  /** Resolves with the other holder of the last calls, as early as possible or after some time. */
  async #workWithNewFolder(party) {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    for (const each of parties) all.repair(each)
    world.reconnect()
    const isUsed = () => {
      world.start(...ids)
      if (party !== 'witness') return world.pair.primary?.state.mode === mode
      return world.pair.primary && world.arbiter.record?.claim !== found?.claim
    }
    const [found, mode] = [world.arbiter.record, dice.oneOf('pairing', 'paired', undefined)]
    if (mode === undefined) await all.untilSound()
    else if (!(await world.until(isUsed, 20_000, 0.1))) return undefined
    const isSolo = party === 'witness' || (mode !== 'pairing' && dice.oneOf(false, true))
    // The tail then still continues the former folder's log.
    if (!isSolo) this.#stop('witness')
    const other = party === 'witness' ? peerOf(world.lastPrimary) : peerOf(party)
    if (isSolo) world.cutPower(other)
    if (!(await all.serves(dice.oneOf(3, 20), 5_000))) return void (await all.untilSound())
    if (party === 'witness') return peerOf(other)
    return isSolo ? 'witness' : other
  }

  /** A force of the copy gives up during the salvage, so the copy must not count afterwards. */
  async #cancelForce(id): Promise<void> {
    const world = this.#world
    for (const party of [id, 'witness']) this.#parties.repair(party)
    const member = world.pair.member(id)
    if (!(await world.until(() => member.state.stored?.kind === 'unusable', 3_000))) return
    world.note(`force ${id}, and cancel that`)
    for (const type of ['force-asked', 'force-cancelled'])
      member.act(() => member.runtime.post({ type }))
  }

  /** The members continue beside a witness that refuses its files, until an operator removes those. */
  async #replaceWitness(): Promise<void> {
    const [world, all] = [this.#world, this.#parties]
    world.start(...ids)
    world.reconnect()
    if (!(await all.serves(3, 20_000)))
      world.findings.report('S14', `nobody serves beside a copied witness: ${world.describe()}`)
    this.#stop('witness')
    world.tail.disk.wipe()
    world.loseRecord()
    await all.untilSound()
  }

  /** A replaced primary still runs, and meets what is left of its successor's grant. */
  async loseSuccessor(episodes: Episodes): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const id = await episodes.isolateSolo(false)
    if (id === undefined) return
    this.#stop(peerOf(id))
    this.#stop('witness')
    const party = dice.oneOf(peerOf(id), 'witness')
    this.#spoil(party, 'wipe')
    if (party === 'witness') world.loseRecord()
    else world.reconnect()
    await this.#tempt(id, party)
  }

  /**
   * The primary's disk is replaced, and its peer may meet a witness that lacks the tail. That peer is down,
   * is the standby, or still takes itself for the solo primary.
   */
  async replaceDisk(episodes: Episodes): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const peer = dice.oneOf('down', 'down', 'standby', 'replaced')
    const before = {
      down: () => this.#runSolo(),
      standby: () => all.untilSound(),
      replaced: () => episodes.isolateSolo(false),
    }
    if (!(await before[peer]())) return
    const id = world.lastPrimary
    const hasBackup = peer !== 'standby' && dice.oneOf(false, true, true)
    if (hasBackup) await this.#restoreBackup(id)
    else {
      world.cutPower(id)
      this.#spoil(id, 'wipe')
    }
    if (hasBackup && world.settings.seed % 16 === 11) return await this.#interruptJoin(id)
    if (hasBackup && peer === 'down' && world.settings.seed % 16 < 8) await this.#meetUnmounted(id)
    if (!hasBackup || dice.oneOf(false, true))
      await this.#meetWithoutTail(peer === 'down' && dice.oneOf(false, true))
    all.repair(dice.oneOf(id, peerOf(id)))
    await world.run(dice.upTo(1, 300, 3_000))
    await this.#tempt(id, peerOf(id))
  }

  /** The backup of `id` meets a peer whose volume is not mounted. */
  async #meetUnmounted(id): Promise<void> {
    const world = this.#world
    const disk = world.disks[peerOf(id)]
    world.note(`${peerOf(id)}: unmount the disk`)
    const mount = disk.snapshot()
    disk.wipe()
    world.start(...ids)
    await world.run(4_000)
    if (world.pair.primary) world.findings.report('S14', 'a backup continues without a force')
    for (const each of ids) this.#stop(each)
    mount()
  }

  /** A join removes the marker of the backup before it has brought the later calls. */
  async #interruptJoin(id): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    world.reconnect()
    for (const party of parties) this.#parties.repair(party)
    await world.until(() => world.pair.member(id)?.state.role === 'loading', 10_000, 0.2)
    await world.run(dice.upTo(1, 10, 100))
    world.note(`${id}: interrupt the join`)
    for (const each of ids) this.#stop(each)
    await this.#tempt(id, 'witness')
  }

  /** Both members run beside another witness, or beside one whose volume is not mounted. */
  async #meetWithoutTail(isMoved: boolean): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const { arbiter, tail } = world
    const putRecordBack = arbiter.copy()
    arbiter.setDown(true)
    const mount = tail.disk.snapshot()
    if (isMoved) world.useWitness('second witness')
    else {
      tail.disk.wipe()
      world.loseRecord()
      arbiter.setDown(false)
    }
    world.start(dice.oneOf(...ids))
    await world.run(dice.upTo(1, 300, 3_000))
    world.start(...ids)
    world.reconnect()
    await world.run(4_000)
    if (world.pair.isPaired) world.findings.report('S14', 'the pair continues without the tail')
    if (isMoved) {
      for (const each of ids) this.#stop(each)
      world.useWitness('witness')
    } else {
      arbiter.setDown(true)
      mount()
      putRecordBack()
    }
    arbiter.setDown(false)
  }

  /** The backup lacks the last calls of the tail. */
  async #restoreBackup(id): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const { storage, replica, reads } = world.pair.member(id).server
    const restore = takeBackup(world, id)
    const { frames } = storage.log
    // TWO-COPIES.md: "A backup with calls that the pair has dropped does not join"
    await world.until(() => replica.formerFrames + reads.accepted >= frames, 10_000, 0.5)
    await all.serves(dice.oneOf(3, 20))
    world.cutPower(id)
    this.#spoil(id, 'wipe')
    await restore()
    this.#check.counts.restores += 1
  }

  /** Resolves with a primary that has committed calls with the tail. */
  async #runSolo() {
    const [world, all] = [this.#world, this.#parties]
    if (!(await all.untilSound())) return undefined
    const { lastPrimary: id } = world
    world.cutPower(peerOf(id))
    await world.until(() => world.pair.member(id).mode === 'solo', 3_000, 1)
    return (await all.serves(this.#dice.oneOf(3, 3, 20))) ? id : undefined
  }

  async #expectOneCopy(id): Promise<void> {
    const world = this.#world
    const reports = world.tail.damage.length
    await world.run(2_500)
    const isLost = world.tail.damage.length > reports
    if (
      isLost &&
      !(await world.until(() => world.pair.member(id).server.causes['one-copy'], 3_000))
    )
      world.findings.report('S14', `${id} does not report that the tail's calls have one copy`)
  }

  /** Gives two parties the time to continue, which the other checkers would then judge. */
  async #tempt(...two): Promise<void> {
    for (const party of two) this.#parties.repair(party)
    await this.#world.run(3_500)
    await this.#parties.untilSound()
  }

  /** Without a power cut, after which damage to the last write looks like an interrupted write. */
  #stop(party): void {
    const world = this.#world
    if (party === 'witness') world.arbiter.setDown(true)
    else if (world.pair.member(party)) world.kill(party)
  }

  #diskOf(party) {
    return party === 'witness' ? this.#world.tail.disk : this.#world.disks[party]
  }

  #spoil(party, how: string, image = undefined): void {
    const [world, dice] = [this.#world, this.#dice]
    const disk = this.#diskOf(party)
    world.note(`${party}: ${how} the disk`)
    this.#check.counts['lost disks'] += 1
    this.#parties.hasLoss = true
    this.#check.onLoss()
    if (image) return disk[how](image)
    if (how === 'wipe') {
      disk.wipe()
      if (dice.oneOf(false, true)) return
      return party === 'witness' ? world.loseRecord() : world.pair.diskOf(party)?.wipe?.()
    }
    const numberOf = ([path]) => Number(/\d+(?=\.\d+\.tail$|\.log$|\.snapshot$)/.exec(path))
    const files = [...disk.files].filter(([path, { length }]) => numberOf([path]) && length > 0)
    const logs = files.filter(([path]) => !path.endsWith('.snapshot'))
    const newest = logs.sort((one, other) => numberOf(one) - numberOf(other)).at(-1)
    const [path, { length }] = (how === 'flip' ? dice.oneOf(...files) : newest) ?? [undefined, []]
    if (path === undefined) return
    const nearEnd = Math.max(0, Math.floor(length - dice.upTo(40, 400)))
    if (how === 'drop a file of') disk.delete(path)
    else if (how === 'shorten') disk.truncate(path, nearEnd)
    else disk.flip(path, 8 * (how === 'flip' ? Math.floor(dice.upTo(length)) : nearEnd))
  }
}
