/**
 * The operator of `npm run sim -- --deploy`, who changes code, settings, Node.js and the witness one
 * member at a time, and sometimes rolls back. Other faults occur meanwhile.
 */

import type { SimOverrides } from '#lib/sim/options.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { tableReleases } from '../tables/service.js'
import { ids, type World } from '../world.js'
import type { Dice } from './dice.js'
import type { Faults } from './faults.js'
import { type ReleaseName, releases } from './releases.js'

interface Setup {
  readonly release: ReleaseName
  /** The version of the table that is rewritten. */
  readonly format?: number
  readonly overrides: SimOverrides
}

export class Deployments {
  readonly #world: World
  readonly #dice: Dice
  readonly #faults: Faults
  /** What both members run between two deployments. */
  #current: Setup
  #witnesses = 0
  /** How many more faults may hit the maintenance of tables in this deployment. */
  #interruptions = 0

  constructor(world: World, dice: Dice, faults: Faults) {
    this.#world = world
    this.#dice = dice
    this.#faults = faults
    this.#current = { release: world.workload.firstRelease, overrides: {} }
    world.on('maintenance', () => {
      if (this.#interruptions === 0 || dice.oneOf(false, false, true)) return
      this.#interruptions -= 1
      world.injectedFaults += 1
      faults.interrupt()
    })
  }

  /** Resolves with the number of faults, once both members have the same setup again. */
  async deploy(): Promise<number> {
    const [world, dice, former] = [this.#world, this.#dice, this.#current]
    const next = world.settings.tables ? this.#nextTables() : this.#nextSetup()
    const isNewWitness = next.overrides.arbiter !== former.overrides.arbiter
    const first = dice.oneOf(
      peerOf(world.lastPrimary),
      peerOf(world.lastPrimary),
      world.lastPrimary,
    )
    // Only a further version undoes a rewrite, and nothing undoes the move to tables.
    const isFinal = isNewWitness || next.format !== former.format
    this.#interruptions = 2
    const isRolledBack = !isFinal && dice.oneOf(false, false, true)
    // Members that both start with different witnesses would wait for each other.
    if (isNewWitness) for (const id of ids) world.overrides[id] = next.overrides
    let count = 2 + (await this.#replace(first, next, former))
    // A second switchover gives the older code what the newer one has made of the tables.
    for (let left = dice.oneOf(0, world.settings.tables ? 2 : 0, 1); left > 0; left -= 1) {
      world.switchover(2_000)
      await world.run(dice.upTo(5, 300))
    }
    count += isRolledBack
      ? await this.#replace(first, former, next)
      : await this.#replace(peerOf(first), next, former)
    this.#interruptions = 0
    this.#current = isRolledBack ? former : next
    await world.until(() => world.pair.isPaired)
    return count
  }

  #nextTables(): Setup {
    const [dice, { release, format, overrides }] = [this.#dice, this.#current]
    const isNewFormat = release === 'first' || dice.oneOf(false, false, true)
    return {
      release: dice.oneOf(...Object.keys(tableReleases).filter((name) => name !== release)),
      format: isNewFormat ? (format ?? 1) + 1 : format,
      overrides: dice.oneOf(overrides, overrides, { ...overrides, ...this.#someSettings() }),
    }
  }

  #nextSetup(): Setup {
    const [world, dice, { release, overrides }] = [this.#world, this.#dice, this.#current]
    const isService = world.settings.kind === 'service'
    const change = dice.oneOf('settings', 'witness', 'node', ...(isService ? codeChanges : []))
    if (change === 'witness' && world.settings.arbiterPushes) {
      return { release, overrides: { ...overrides, arbiter: `witness ${++this.#witnesses}` } }
    }
    if (change === 'node') {
      return { release, overrides: { ...overrides, node: `${overrides.node ?? ''}+` } }
    }
    const others = Object.keys(releases).filter((name) => name !== release)
    return {
      release: codeChanges.includes(change) ? dice.oneOf(...others) : release,
      overrides: change === 'code' ? overrides : { ...overrides, ...this.#someSettings() },
    }
  }

  #someSettings(): SimOverrides {
    const dice = this.#dice
    const all = {
      heartbeatMs: dice.oneOf(10, 20, 25),
      windowMs: dice.oneOf(80, 100, 200),
      hangAfterMs: dice.oneOf(400, 500, 900),
      inFlight: dice.oneOf(1, 8, 32),
      outboxBytes: dice.oneOf(2_097_152, 4_194_304),
      sources: dice.oneOf(64, 256),
      timers: dice.oneOf(5_000, 10_000),
      reunion: dice.oneOf('more-work', 'halt'),
    }
    return Object.fromEntries(Object.entries(all).filter(() => dice.oneOf(false, true)))
  }

  /** Restarts `id` with `setup`, and waits until it is ready. Resolves with the number of faults. */
  async #replace(id: MemberId, setup: Setup, former: Setup): Promise<number> {
    const [world, dice, faults] = [this.#world, this.#dice, this.#faults]
    let count = dice.oneOf(false, false, true) ? faults.overlap() : 0
    await world.run(dice.upTo(0, 5, 200))
    if (!faults.mayStop(id)) await world.until(() => faults.mayStop(id))
    const member = world.pair.member(id)
    this.#configure(id, setup)
    world[dice.oneOf('beginClose', 'beginClose', 'beginClose', 'kill')](id)
    await world.until(() => !member?.isAlive, 60_000)
    await world.run(dice.upTo(20, 200))
    world.start(id)
    if (dice.oneOf(false, true))
      count += dice.oneOf(0, 0, 0, 1) ? faults.stopBoth() : faults.overlap()
    await world.run(dice.upTo(50, 300, 1_000))
    await world.until(() => faults.areOver, 60_000)
    world.start(...ids)
    if (await world.until(() => this.#isReady, 6_000)) return count
    await world.until(() => world.availability.health.areReplaysOver, 60_000)
    if (!this.#isBlocked(id)) return count
    // The remedy that the error names.
    this.#configure(id, former)
    await world.close(id)
    world.start(id)
    await world.until(() => this.#isReady)
    return count + (await this.#replace(id, setup, former))
  }

  #configure(id: MemberId, { release, format, overrides }: Setup): void {
    this.#world.note(`deploy ${release} ${JSON.stringify({ format, ...overrides })} to ${id}`)
    this.#world.overrides[id] = overrides
    this.#world.install(id, release, format)
  }

  /** As `/readyz` on both members. */
  get #isReady(): boolean {
    const { pair } = this.#world
    return pair.isPaired || pair.primary?.server.sender.isFollowerWaiting === true
  }

  /** The new code cannot replay the log that the former code has left. */
  #isBlocked(id: MemberId): boolean {
    const problem = this.#world.pair.member(id)?.server.storage?.problems['storage-unusable']
    return /former code|that version/.test(problem ?? '')
  }
}

const codeChanges = ['code', 'code', 'code', 'code', 'code and settings']
