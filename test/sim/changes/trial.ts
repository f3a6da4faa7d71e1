/**
 * One seed of `npm run sim -- --changes`: an operator deploys and rolls back random releases under
 * load. The last release has no fault and enough room, so all work must then take effect.
 */

import { type MemberId, peerOf } from '#lib/util/branded.js'
import { streamOf } from '../random.js'
import { nativeLinksOf, withStorage } from '../settings.js'
import type { Canary } from '../storage/canaries.js'
import { Dice } from '../storage/dice.js'
import { Faults } from '../storage/faults.js'
import { ids, type Outcome, World } from '../world.js'
import { ampleBytes, type Release } from './releases.js'
import { ChangesWorkload, rootOf } from './workload.js'

const deployments = 2
const minCalls = 20

export async function runChanges(seed: number, canary?: Canary, given = {}): Promise<Outcome> {
  const dice = new Dice(streamOf(seed, 'settings'))
  const settings = {
    ...withStorage,
    ...{ seed, kind: 'service', sync: 'always', nativeLinks: nativeLinksOf(seed) },
    ...{ heartbeatMs: 40, windowMs: 160, chunks: 1 },
    hasArbiter: dice.oneOf(false, true),
    compactBytes: dice.oneOf(131_072, 1_048_576),
    sendsFiles: dice.oneOf(false, true),
    paceMs: dice.oneOf(20, 40, 80),
    broker: dice.oneOf('stream', 'stream', 'messages'),
    ...given,
  }
  const world = new World({ ...settings, Workload: ChangesWorkload, wraps: canary?.wraps })
  world.note(JSON.stringify(settings))
  canary?.plant?.(world)
  await new Operator(world).run()
  return world.outcome
}

function isOutdated(member): boolean {
  return rootOf(member)?.rows.maintenance.isOutdated === true
}

class Operator {
  readonly #world: World
  readonly #load: ChangesWorkload
  readonly #dice: Dice
  readonly #faults: Faults
  /** What both members run between two deployments. */
  #current: Release
  /** How many more faults may hit the maintenance in this deployment. */
  #interruptions = 0

  constructor(world: World) {
    this.#world = world
    this.#load = world.workload
    this.#dice = new Dice(streamOf(world.settings.seed, 'operator'))
    this.#faults = new Faults(world, this.#dice)
    this.#current = this.#load.first
    world.on('maintenance', () => this.#interrupt())
  }

  async run(): Promise<void> {
    const [world, load, dice] = [this.#world, this.#load, this.#dice]
    const isClean = () => world.findings.violations.length === 0
    world.note(load.releases.describe(this.#current))
    await this.#pairUp()
    for (const [id, rows] of load.rowCounts.entries()) await this.#send('fill', { id, rows })
    world.note(`the tables take ${this.#usedBytes} bytes`)
    load.begin()
    for (let left = deployments; left > 0 && isClean(); left -= 1) {
      await this.#deploy(load.releases.next(this.#current, this.#usedBytes))
      if (dice.oneOf(false, true)) await this.#emptyIfFull()
    }
    await world.until(() => load.frames >= minCalls && world.clock.now() >= 1_000, 2_000)
    if (isClean()) await this.#end()
    if (isClean()) await world.finish(8_000)
    for (const { id } of world.pair.members) world.note(`${id}: ${load.describe(id)}`)
  }

  async #deploy(next: Release): Promise<void> {
    const [world, load, dice, former] = [this.#world, this.#load, this.#dice, this.#current]
    const id = peerOf(world.lastPrimary)
    this.#countChanges(former, next)
    this.#interruptions = dice.oneOf(0, 0, 1, 2)
    if (dice.upTo(5) < 1) await this.#restartBoth(next)
    else {
      await this.#restart(id, next)
      if (dice.oneOf(false, true, true)) await this.#awaitRehearsal(id, next)
      if (dice.upTo(8) < 1) return this.#rollBack([id], former, next)
      await this.#handOver(id)
    }
    if (dice.upTo(next.tables.some(({ fault }) => fault) ? 4 : 16) < 1) void load.send('burst')
    await world.run(dice.upTo(30, 300, 900))
    if (dice.oneOf(false, false, true)) await this.#awaitRehearsal(world.lastPrimary, next)
    const updated = this.#current === next ? ids : [id]
    if (dice.upTo(3) < 1) return this.#rollBack(updated, former, next)
    if (world.settings.copies === 2) await this.#expectHandover()
    if (this.#current !== next) await this.#restart(peerOf(id), next)
    this.#current = next
    await world.run(dice.upTo(30, 300))
  }

  /** If that is too late, only newer code helps. */
  async #rollBack(which: readonly MemberId[], former: Release, next: Release): Promise<void> {
    const [world, load] = [this.#world, this.#load]
    load.count('rollbacks')
    for (const id of which) await this.#restart(id, former)
    this.#current = former
    await world.run(this.#dice.upTo(100, 400))
    await this.#pairUp()
    if (!isOutdated(world.pair.primary)) return
    load.count('lateRollbacks')
    await this.#replaceAll(load.releases.fixed(next))
  }

  /** With two copies, newer code must get the role back from older code that has taken over. */
  async #expectHandover(): Promise<void> {
    const world = this.#world
    const [older, ...others] = world.pair.members.filter(isOutdated)
    if (older === undefined || others.length > 0) return
    await this.#restart(peerOf(older.id))
    const hasFailed = () => this.#rehearsalOf(peerOf(older.id))?.state === 'failed'
    const hasEnded = () => world.pair.isPaired && (hasFailed() || !isOutdated(world.pair.primary))
    if (!(await world.until(hasEnded, 40_000)))
      world.findings.report('S14', `older code stays primary: ${world.describe()}`)
  }

  /** Waits for the verdict, and may answer a failure. */
  async #awaitRehearsal(id: MemberId, release: Release): Promise<void> {
    const [world, load] = [this.#world, this.#load]
    await world.until(() => this.#rehearsalOf(id)?.isComplete !== false, 2_000)
    if (this.#rehearsalOf(id)?.state !== 'failed') return
    load.count('failed')
    const answer = this.#dice.oneOf('accept', 'accept', 'repair', 'none')
    world.note(`the rehearsal of ${id} has failed: ${answer}`)
    if (answer === 'accept' && this.#accept(id)) load.count('accepted')
    if (answer === 'repair') void load.send('repair', { release })
    const hasEnded = () => this.#rehearsalOf(id)?.state !== 'failed'
    if (answer === 'repair' && (await world.until(hasEnded, 1_200))) load.count('repaired')
    await world.run(this.#dice.upTo(200))
  }

  #accept(id: MemberId): boolean {
    const { pair, network } = this.#world
    let isAccepted = false
    pair.member(id)?.act(() => (isAccepted = network.acceptRehearsal(id)))
    return isAccepted
  }

  /** A failed rehearsal refuses a switchover, but neither a stop nor a failover. */
  async #handOver(id: MemberId): Promise<void> {
    const world = this.#world
    await world.run(this.#dice.upTo(5, 200))
    if (world.lastPrimary === id) return
    const maySwitch = this.#rehearsalOf(id)?.state !== 'failed'
    if (!maySwitch || this.#dice.oneOf(false, true)) return this.#restart(peerOf(id))
    world.injectedFaults += 1
    world.switchover(1_000)
    await world.until(() => world.lastPrimary === id, 1_000)
  }

  /** Deletes rows by their keys, which must always be possible. */
  async #emptyIfFull(): Promise<void> {
    const { id } = this.#dice.oneOf(...this.#current.tables)
    if (this.#usedBytes < 0.99 * this.#current.tableBytes) return
    const rows = this.#dice.oneOf(100, 2_000)
    if ((await this.#send('drain', { id, rows })) === undefined) this.#load.count('emptied')
    await this.#world.run(this.#dice.upTo(300))
  }

  /** Without an operator's `accept`, the rehearsal must pass once no row is in its way. */
  async #end(): Promise<void> {
    const world = this.#world
    const release = this.#load.releases.fixed(this.#current, ampleBytes)
    this.#interruptions = 0
    const { tables, tableBytes } = this.#current
    const isFaulty = tables.some(({ fault, schema }) => fault || schema === 'strict')
    if (isFaulty || tableBytes < ampleBytes) await this.#replaceAll(release)
    world.isFeeding = false
    await this.#send('repair', { release })
    // Work that was kept may add rows that are in the way.
    for (let left = 4; left > 0 && !(await world.until(() => world.isSettled, 1_500)); left -= 1)
      await this.#send('repair', { release })
    await this.#send('repair', { release })
    await world.run(50)
  }

  async #replaceAll(release: Release): Promise<void> {
    const first = peerOf(this.#world.lastPrimary)
    if (this.#dice.oneOf(false, true)) return this.#restartBoth(release)
    for (const id of [first, peerOf(first)]) await this.#restart(id, release)
    this.#current = release
  }

  async #restart(id: MemberId, release?: Release): Promise<void> {
    if (release) this.#load.install(id, release)
    await this.#stop([id])
  }

  async #restartBoth(release: Release): Promise<void> {
    for (const id of ids) this.#load.install(id, release)
    this.#current = release
    await this.#stop(ids)
  }

  /** Stops members, and starts them again. */
  async #stop(which: readonly MemberId[]): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    const how = dice.oneOf('beginClose', 'beginClose', 'kill', 'cutPower')
    const members = which.map((id) => world.pair.member(id))
    world.injectedFaults += which.length
    for (const id of which) world[how](id)
    await world.until(() => members.every((member) => !member?.isAlive), 60_000)
    await world.run(dice.upTo(20, 200))
    await this.#pairUp()
  }

  async #pairUp(): Promise<void> {
    const world = this.#world
    const isPaired = () => this.#faults.areOver && world.pair.isPaired
    await world.until(() => this.#faults.areOver)
    world.start(...ids)
    if (!(await world.until(isPaired, 20_000)))
      world.findings.report('S6', `the members have not paired: ${world.describe()}`)
  }

  #interrupt(): void {
    const [world, dice] = [this.#world, this.#dice]
    if (this.#interruptions === 0 || dice.oneOf(false, true, true)) return
    this.#interruptions -= 1
    world.injectedFaults += 1
    this.#faults.interruptWithoutLoss()
  }

  /** Resolves with the code of the call's error. */
  async #send(name: string, args: object): Promise<string | undefined> {
    const answers = []
    void this.#load.send(name, args).then((code) => answers.push(code))
    if (!(await this.#world.until(() => answers.length > 0, 10_000)))
      this.#world.findings.report('S6', `${name} has got no answer: ${this.#world.describe()}`)
    return answers[0]
  }

  #rehearsalOf(id: MemberId) {
    const rehearsal = rootOf(this.#world.pair.member(id))?.rows.database.rehearsal
    return rehearsal?.isDue ? rehearsal.status : undefined
  }

  get #usedBytes(): number {
    const sizes = this.#world.pair.members.map((each) => rootOf(each)?.rows.database.store.bytes)
    return Math.max(20_000, ...sizes.filter(Boolean))
  }

  #countChanges(former: Release, next: Release): void {
    const changed = (field: string) =>
      former.tables.filter((table) => table[field] !== next.tables[table.id][field]).length
    this.#load.count('releases')
    if (changed('version') > 1) this.#load.count('twoRaised')
    if (changed('name') > 0) this.#load.count('renames')
  }
}
