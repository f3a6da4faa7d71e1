/**
 * One seed of `npm run sim -- --copies`: a service with tables and `storage.copies: 2`. Each round injects
 * overlapping faults into all three parties, and mostly ends with only two of them, which must then serve
 * (S14). The next round begins from there, so the same two are rarely left twice.
 * Every eighth seed is one of `--changes` instead, for its full tables and failing migrations.
 */

import { millis } from '#lib/util/branded.js'
import { ArchiveCheck } from '../archive/check.js'
import { runChanges } from '../changes/trial.js'
import { streamOf } from '../random.js'
import type { Canary } from '../storage/canaries.js'
import { Deployments } from '../storage/deployments.js'
import { Dice } from '../storage/dice.js'
import { Faults } from '../storage/faults.js'
import { settingsOf, shareProblems } from '../storage/trial.js'
import { ids, type Outcome, World } from '../world.js'
import { TwoCopiesCheck } from './check.js'
import { cancelSwitchover, Episodes } from './episodes.js'
import { Losses } from './losses.js'
import { MixedSettings } from './mixed.js'
import { Moves } from './moves.js'
import { Parties, parties } from './parties.js'

const roundsPerSeed = 4
const twoCopies = { sync: 'always', copies: 2, hasArbiter: true, arbiterPushes: true }

export async function runCopies(seed: number, canary?: Canary): Promise<Outcome> {
  let check: TwoCopiesCheck
  const plant = (world: World, archive?: ArchiveCheck) => {
    check = new TwoCopiesCheck(world)
    watchElections(world, check.counts)
    canary?.plant?.(world, archive)
    return check
  }
  const run = seed % 8 === 7 ? runChanges : runRounds
  const outcome = await run(seed, { ...canary, plant }, twoCopies)
  return { ...outcome, counts: { ...outcome.counts, ...check.counts } }
}

async function runRounds(seed: number, { wraps, plant }: Canary, given): Promise<Outcome> {
  const dice = new Dice(streamOf(seed, 'copies'))
  const settings = {
    ...{ ...settingsOf(seed, 'tables'), ...given, tables: 'always' },
    ...{ deploys: dice.oneOf(false, true), paceMs: dice.oneOf(25, 80, 80, 150, 150) },
  }
  const world = new World({ ...settings, wraps })
  world.note(JSON.stringify(settings))
  const archive = seed % 4 === 0 ? new ArchiveCheck(world) : undefined
  archive?.injectFaults()
  await new Rounds(world, dice, plant(world, archive)).run()
  if (world.findings.violations.length === 0) await archive?.finish()
  return world.outcome
}

function watchElections(world: World, counts): void {
  world.on('event', (member, { type, from, role }) => {
    if (type === 'role' && role === 'primary' && from === 'starting')
      counts.votes += Number(member.state.twoCopies?.vote === member.state.epoch)
  })
  const { onStep } = world.clock
  const last = { a: '', b: '' }
  let isTicking = false
  world.clock.onStep = () => {
    onStep()
    for (const { id, state, server } of world.pair.members) {
      const isFetching = state.election !== undefined && state.stored.kind === 'recovering'
      const now = !isFetching ? '' : server.storage.status.recovery ? 'cuts' : 'fetches'
      if (now && now !== last[id]) counts[now] += 1
      last[id] = now
      // The clock gives promises a fixed number of rounds per timer, and a lone member has few timers.
      if (state.stored?.kind !== 'recovering' || isTicking) continue
      isTicking = true
      world.clock.setTimer(millis(0.1), () => (isTicking = false))
    }
  }
}

class Rounds {
  readonly #world: World
  readonly #dice: Dice
  readonly #parties: Parties
  readonly #episodes: Episodes
  readonly #losses: Losses
  readonly #mixed: MixedSettings
  readonly #moves: Moves
  readonly #deployments: Deployments
  readonly #faults: Faults

  constructor(world: World, dice: Dice, check: TwoCopiesCheck) {
    this.#world = world
    this.#dice = dice
    this.#parties = new Parties(world, dice, check)
    this.#episodes = new Episodes(world, dice, check, this.#parties)
    this.#losses = new Losses(world, dice, check, this.#parties)
    this.#mixed = new MixedSettings(world, dice, check, this.#parties)
    this.#moves = new Moves(world, dice, check, this.#parties)
    this.#faults = new Faults(world, dice)
    this.#deployments = new Deployments(world, dice, this.#faults)
  }

  get #isClean(): boolean {
    return this.#world.findings.violations.length === 0
  }

  async run(): Promise<void> {
    const [world, dice, all] = [this.#world, this.#dice, this.#parties]
    const rounds = this.#rounds()
    const kinds = [...Object.keys(rounds), ...Array(6).fill('mayhem')]
    world.start(...ids)
    shareProblems(world)
    await world.until(() => world.judge.acceptedCount > 2)
    await all.untilSound()
    for (let round = 0; round < roundsPerSeed && this.#isClean; round += 1) {
      const kind = dice.oneOf(...kinds)
      world.note(`round: ${kind}`)
      world.injectedFaults += 1
      if (world.settings.seed % 8 === 3 && world.pair.isPaired) {
        await cancelSwitchover(world)
        await world.run(dice.upTo(5, 100, 1_000))
      }
      await rounds[kind]()
      if (kind !== 'one party' && this.#isClean) await all.leaveTwo(dice.oneOf(...parties))
      if (dice.oneOf(false, false, false, true) && this.#isClean) await all.untilSound()
    }
    if (this.#isClean) await all.untilSound()
    if (this.#isClean && world.settings.seed % 4 === 1) await this.#mixed.failOver()
    if (this.#isClean && world.settings.seed % 4 === 2) await this.#moves.run()
    if (this.#isClean && [3, 4].includes(world.settings.seed % 8))
      await this.#losses.replaceDisk(this.#episodes)
    if (this.#isClean && [0, 5, 6].includes(world.settings.seed % 8))
      await this.#losses.putCopyBack()
    if (this.#isClean && [1, 2, 4].includes(world.settings.seed % 8)) await this.#losses.mountLate()
    if (this.#isClean && world.settings.seed % 8 === 6) await this.#losses.forceBehindEpochs()
    if (this.#isClean && world.settings.seed % 8 === 0)
      await this.#losses.electBesideFormerWitness()
    if (this.#isClean && [3, 5].includes(world.settings.seed % 8))
      await this.#mixed.loseRecord(this.#episodes)
    if (this.#isClean && world.settings.seed % 16 === 9) await this.#mixed.returnWithFormerFolder()
    if (this.#isClean) await world.finish()
  }

  #rounds() {
    const [all, episodes, losses] = [this.#parties, this.#episodes, this.#losses]
    return {
      mayhem: () => all.mayhem(),
      deploy: () => (this.#world.settings.deploys ? this.#deploy() : all.mayhem()),
      'one party': () => all.mayhem().then(() => episodes.leaveOne()),
      'one copy': () => episodes.chooseOneCopy(),
      'replaced primary': () => episodes.replaceSolo(),
      fork: () => episodes.fork(),
      'old frames': () => episodes.commitOldFrames(),
      vote: () => episodes.voteAndRestart(),
      'lost disk': () => losses.loseDisk(),
      'lost tail': () => losses.loseTail(),
      'lost log': () => losses.loseLog(),
      'lost successor': () => losses.loseSuccessor(episodes),
    }
  }

  async #deploy(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (!(await this.#parties.untilSound())) return
    const hit = () =>
      world.isFeeding && this.#parties.harmWitness(dice.oneOf('kill', 'power'), undefined)
    if (dice.oneOf(false, true)) {
      const atMs = dice.upTo(100, 1_000)
      world.clock.setTimer(millis(atMs), hit)
      world.clock.setTimer(millis(atMs + dice.upTo(100, 2_000)), () =>
        this.#parties.repair('witness'),
      )
    }
    world.injectedFaults += await this.#deployments.deploy()
    await world.until(() => this.#faults.areOver, 60_000)
    await this.#parties.untilSound()
  }
}
