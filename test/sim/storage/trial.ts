/**
 * One seed of `npm run sim -- --storage`: a pair with storage, and often with a service and an
 * arbiter, goes through rounds of overlapping faults under load. A round may begin before the pair
 * has recovered from the one before, so many faults hit a recovery, a transfer or a compaction.
 * With `--deploy`, most rounds are deployments. With `--hidden`, the service is not deterministic, and
 * half of the rounds are planned handovers. With `--reads`, the service is strict, and every fifth seed
 * deploys. Each seed ends with long outages; with `--reads`, about every third does.
 * `--tables` is like `--reads`, but two thirds of its seeds deploy, and a fifth have no storage.
 * `--archive` takes turns between `--storage`, `--deploy` and `--tables`, and adds an archive.
 */

import { millis } from '#lib/util/branded.js'
import { ArchiveCheck } from '../archive/check.js'
import { streamOf } from '../random.js'
import type { Mode } from '../seeds.js'
import { nativeLinksOf, type Settings, withStorage } from '../settings.js'
import { ids, type Outcome, World } from '../world.js'
import type { Canary } from './canaries.js'
import { injectCrashLoop } from './crash-loop.js'
import { Deployments } from './deployments.js'
import { Dice } from './dice.js'
import { DiskLoss } from './disk-loss.js'
import { Faults } from './faults.js'
import { Outages } from './outages.js'

const roundsPerSeed = 7
/** With deployments or readers, a round costs more. */
const costlyRounds = 4
/** A seed with tables ends after two rounds, or as soon as it has enough faults. */
const tableRounds = 2

/** A joiner must drop its state, and half of the processes have no room for a replay. */
const littleMemory = (random: () => number) => () => {
  const freeBytes = random() < 0.5 ? 1e7 : 1e9
  const room = { freeBytes, freeHeapBytes: 1e6, heapBytes: 1e8, dataBytes: 1e8 }
  return { room: () => room, collect() {} }
}

export function settingsOf(seed: number, mode: Mode): Partial<Settings> {
  if (mode === 'archive') {
    const settings = settingsOf(seed, ['storage', 'deploy', 'tables'][seed % 3])
    return { ...settings, sync: settings.sync ?? 'interval' }
  }
  const deploys = mode === 'deploy' || (mode === 'reads' && seed % 5 === 0)
  const dice = new Dice(streamOf(seed, 'settings'))
  const clocks = streamOf(seed, 'clocks')
  const wall = () => (clocks() - 0.5) * 4_000
  return {
    ...withStorage,
    seed,
    nativeLinks: nativeLinksOf(seed),
    playedBack: 0.05,
    wallA: wall(),
    wallB: wall(),
    deploys,
    sync: dice.oneOf('interval', 'always'),
    kind: dice.oneOf(...Array(deploys ? 12 : 3).fill('service'), 'plain', 'shared', 'converted'),
    isTight: dice.oneOf(false, false, true),
    hasArbiter: dice.oneOf(false, true, true),
    arbiterPushes: dice.oneOf(false, true),
    hasFolder: dice.oneOf(false, false, true),
    diskMs: dice.oneOf(0.05, 0.5, 3),
    compactBytes: dice.oneOf(8_192, 32_768, 1_048_576),
    maxQueuedBytes: dice.oneOf(16_384, 1_048_576),
    paceMs: dice.oneOf(10, 30, 60),
    sendsFiles: dice.oneOf(false, true, true),
    compactsByReplay: dice.oneOf(false, true, true),
    hasOrders: dice.oneOf(false, true),
    broker: { 3: 'stream', 5: 'messages' }[seed % 7],
    digestSliceWork: dice.oneOf(16, 3_072),
    ...(seed % 4 === 1 && { memory: littleMemory(streamOf(seed, 'memory')) }),
    ...(mode === 'reads' && { kind: 'service', isStrict: true }),
    ...(mode === 'tables' && tableSettingsOf(dice)),
    // A handover compares a state exactly only if it has few slices.
    ...(mode === 'hidden' && {
      kind: 'service',
      hiddenInput: dice.oneOf('random', 'rare', 'file', 'host'),
      ...(seed % 3 === 0 && { digestSliceWork: 3_072 }),
    }),
  }
}

function tableSettingsOf(dice: Dice): Partial<Settings> {
  const deploys = dice.oneOf(false, true, true)
  const hasStorage = dice.upTo(5) > 1
  return {
    ...{ kind: 'service', isStrict: true, deploys, paceMs: dice.oneOf(30, 80, 150) },
    tables: deploys && hasStorage && dice.upTo(5) < 1 ? 'later' : 'always',
    // One frame fills a table.
    maxQueuedBytes: dice.oneOf(131_072, 1_048_576),
    ...(!hasStorage && { sync: undefined, memory: undefined }),
  }
}

export async function runRounds(mode: Mode, seed: number, canary?: Canary): Promise<Outcome> {
  // No planted bug is in the link, and `firstSeed` should not depend on its timing.
  const settings = { ...settingsOf(seed, mode), ...(canary && { nativeLinks: 0 }) }
  const world = new World({ ...settings, wraps: canary?.wraps })
  world.note(JSON.stringify(settings))
  const archive = mode === 'archive' ? new ArchiveCheck(world) : undefined
  archive?.injectFaults()
  canary?.plant?.(world, archive)
  await new Rounds(world).run()
  if (world.findings.violations.length === 0) await archive?.finish()
  for (const key of archive?.store.everWritten.keys() ?? []) world.note(`archived ${key}`)
  for (const id of ids) {
    for (const [path, { length }] of world.disks[id].files)
      world.note(`${id} ${path}: ${length} bytes`)
  }
  const { outcome } = world
  return { ...outcome, counts: { ...outcome.counts, ...archive?.counts } }
}

/** As the health monitor of a real member does. Step-downs and repairs depend on it. */
export function shareProblems(world: World): void {
  for (const { server, state, isRunning } of world.pair.members) {
    const causes = { ...server.causes, 'arbiter-unreachable': state.outage && 'no answer' }
    if (isRunning && state.role !== 'stopped') server.shareProblems(causes)
  }
  world.clock.setTimer(millis(250), () => shareProblems(world))
}

class Rounds {
  readonly #world: World
  readonly #dice: Dice
  readonly #faults: Faults
  readonly #diskLoss: DiskLoss
  readonly #deployments: Deployments

  constructor(world: World) {
    this.#world = world
    this.#dice = new Dice(streamOf(world.settings.seed, 'faults'))
    this.#faults = new Faults(world, this.#dice)
    this.#diskLoss = new DiskLoss(world, this.#dice, this.#faults)
    this.#deployments = new Deployments(world, this.#dice, this.#faults)
    world.roles.isActive = true
    world.availability.start()
    world.alarms.start()
  }

  async run(): Promise<void> {
    const world = this.#world
    const { judge, findings, pair } = world
    world.start(...ids)
    shareProblems(world)
    // A source that the state does not know may start at any number, which would hide a loss.
    await world.until(() => pair.isPaired && judge.acceptedCount > 2)
    await world.run(300)
    const { deploys, isStrict, seed, sync, tables } = world.settings
    const rounds = tables ? tableRounds : deploys || isStrict ? costlyRounds : roundsPerSeed
    const isDue = (round: number) =>
      round < rounds || (tables && world.injectedFaults <= costlyRounds)
    for (let round = 0; isDue(round) && findings.violations.length === 0; round += 1) {
      await world.run(this.#dice.upTo(5, 50, 300))
      world.injectedFaults += await (world.workload.quotes ? this.#hiddenRound() : this.#round())
      await world.until(() => this.#faults.areOver, 60_000)
      world.start(...ids)
      if (this.#dice.oneOf(false, true, true)) await world.until(() => pair.isPaired, 3_000)
    }
    const isShort = world.injectedFaults <= rounds
    if (sync && (!isStrict || isShort || seed % (tables ? 6 : 3) === 0)) await this.#injectOutages()
    if (sync) await this.#injectCrashLoop()
    if (tables) await world.until(() => judge.acceptedCount >= 20)
    if (findings.violations.length === 0) await world.finish()
  }

  async #injectOutages(): Promise<void> {
    const world = this.#world
    const { quotes } = world.workload
    const outages = new Outages(world)
    // Most kinds need an arbiter.
    for (let left = world.arbiter && !world.settings.deploys ? 2 : 1; left > 0; left -= 1) {
      if (world.findings.violations.length > 0 || !(await this.#untilSound())) return
      if (quotes) quotes.isPlanned = false
      await outages.inject()
      world.injectedFaults += 1
      if (quotes) await this.#forceIfBlocked()
    }
  }

  /** In a quarter of the seeds. */
  async #injectCrashLoop(): Promise<void> {
    const world = this.#world
    const dice = new Dice(streamOf(world.settings.seed, 'crash loop'))
    if (dice.upTo(4) >= 1 || world.findings.violations.length > 0) return
    if (!(await this.#untilSound())) return
    if (world.workload.quotes) world.workload.quotes.isPlanned = false
    await injectCrashLoop(world, dice)
    world.injectedFaults += 1
    if (world.workload.quotes) await this.#forceIfBlocked()
  }

  /** Resolves with the number of faults. */
  async #round(): Promise<number> {
    const faults = this.#faults
    if (this.#world.settings.deploys && this.#dice.oneOf(false, true, true, true)) {
      return (await this.#untilSound()) ? this.#deployments.deploy() : 0
    }
    const canIsolate = this.#world.settings.isStrict && this.#world.arbiter !== undefined
    if (canIsolate && this.#dice.oneOf(false, false, true)) return faults.isolate()
    if (this.#world.settings.sync === undefined) return faults.overlap()
    const kind = this.#dice.oneOf(
      'overlap',
      'overlap',
      'overlap',
      'overlap',
      'both',
      'close',
      'disk',
    )
    if (kind === 'overlap') return faults.overlap()
    if (kind === 'both')
      return faults.stopBoth() + (this.#dice.oneOf(false, true) ? faults.overlap() : 0)
    if (!(await this.#untilSound())) return 0
    await (kind === 'close' ? this.#closeBoth() : this.#diskLoss.inject())
    // A second loss before the pair has replaced the first could leave nothing.
    if (kind === 'disk') await this.#untilSound()
    return 1
  }

  async #hiddenRound(): Promise<number> {
    const [world, dice, faults] = [this.#world, this.#dice, this.#faults]
    const { pair, judge } = world
    const { quotes } = world.workload
    const kind = dice.oneOf('switchover', 'close', 'close both', 'overlap', 'overlap', 'both')
    quotes.file += dice.oneOf(0, 1)
    quotes.isPlanned = kind !== 'overlap' && kind !== 'both'
    await world.run(dice.upTo(5, 50, 300))
    world.note(`round: ${kind}`)
    const count = kind === 'overlap' ? faults.overlap() : kind === 'both' ? faults.stopBoth() : 1
    if (kind === 'switchover') world.switchover(2_000)
    if (kind === 'close') await world.close(world.lastPrimary)
    if (kind === 'close both') await this.#closeBoth()
    await world.until(() => faults.areOver, 60_000)
    await world.run(50)
    world.start(...ids)
    await this.#forceIfBlocked()
    await this.#untilSound()
    const state = pair.isPaired && world.stateOf(pair.primary)
    for (const text of state ? quotes.check([], state) : []) judge.report('S2', text)
    return count
  }

  /** The way out that the error names, if a replay has differed. */
  async #forceIfBlocked(): Promise<void> {
    const world = this.#world
    if (await world.until(() => world.pair.isPaired, 3_000)) return
    const { members } = world.pair
    const statusOf = ({ server }) => server.storage.status
    const endOf = (member) => statusOf(member).logEnd ?? { epoch: 0, frames: 0 }
    await world.until(() => members.every((each) => statusOf(each).state !== 'recovering'), 60_000)
    await world.run(300)
    const isBlocked = members.some(({ server }) =>
      /force this member to accept/.test(server.storage.problems['storage-unusable'] ?? ''),
    )
    if (!isBlocked || world.pair.primary) return
    if (world.workload.quotes.isPlanned)
      world.judge.report('S6', 'a planned stop needs an operator')
    // WITHOUT-TABLES.md: "Force the member to accept the new results under a new history."
    world.judge.excuses.isInDoubt = true
    const lead = (one, other) => one.epoch - other.epoch || one.frames - other.frames
    world.force(members.toSorted((one, other) => lead(endOf(other), endOf(one)))[0].id)
  }

  /** Waits until both disks have what the members have, except for the current interval. */
  async #untilSound(): Promise<boolean> {
    const world = this.#world
    const isSound = () =>
      world.pair.isPaired &&
      world.pair.members.every(({ server }) => (server.storage?.status.state ?? 'ok') === 'ok')
    await world.until(isSound)
    await world.run(300)
    if (isSound() && world.workload.tables) await world.workload.tables.inspect()
    if (isSound()) world.judge.onSound()
    return isSound()
  }

  async #closeBoth(): Promise<void> {
    const [world, dice] = [this.#world, this.#dice]
    if (dice.oneOf(false, true)) await world.close(dice.oneOf(...ids))
    await world.close(...ids)
    world.judge.excuses.isInDoubt = false
    if (dice.oneOf(false, true)) for (const id of ids) world.cutPower(id)
    this.#diskLoss.takeImages()
    world.start(dice.oneOf(...ids))
    await world.run(dice.upTo(0, 50, 800))
    world.start(...ids)
  }
}
