/**
 * The rounds of `npm run sim -- --disks`. Each begins in a sound pair, and ends when the members have
 * paired again, by themselves if nothing else is allowed.
 */

import { type MemberId, peerOf } from '#lib/util/branded.js'
import type { CopyCheck } from '../check/copies.js'
import { rememberedEpochs } from '../check/faults.js'
import type { Dice } from '../storage/dice.js'
import type { Faults } from '../storage/faults.js'
import { ids, type World } from '../world.js'
import type { Harm } from './harm.js'
import type { Operator } from './operator.js'

export interface Parts {
  readonly world: World
  readonly dice: Dice
  readonly faults: Faults
  readonly harm: Harm
  readonly operator: Operator
  readonly check: CopyCheck
}

/** By then, a running member has found and repaired any damage. */
const repairMs = 15_000
/** For a member to start, give up on the arbiter or its peer, and claim. */
const startMs = 10_000

/** All parties crash before or soon after the first claim. */
export async function crashInFirstStart(parts: Parts): Promise<void> {
  const { world, dice, operator } = parts
  world.workload.isIdle = dice.oneOf(false, true)
  world.start(...ids)
  const isClaiming = () => world.pair.members.some(({ state }) => state.claim)
  await world.until(() => world.pair.primary || isClaiming(), 2_000, 0.2)
  await world.run(dice.upTo(1, 5, 30 * world.settings.diskMs))
  for (const id of ids) world.cutPower(id)
  await startBoth(parts)
  await operator.restore('a crash in the first start')
}

export async function cutPower(parts: Parts): Promise<void> {
  const { world, operator, dice } = parts
  const traces = () => [
    ...world.orphans.map((_, at) => `orphan report ${at + 1}`),
    ...ids.flatMap((id) =>
      [...world.disks[id].files.keys()].filter(isSetAside).map((path) => id + path),
    ),
  ]
  // A file that an earlier round has damaged is set aside only when it is pruned.
  const obsolete = ids.flatMap((id) => {
    const paths = [...world.disks[id].files.keys()].sort()
    const first = paths.findLast((path) => path.endsWith('.snapshot'))?.replace('snapshot', 'log')
    return paths.filter((path) => path < first).map((path) => `${id}${path}.replaced`)
  })
  const before = [...traces(), ...obsolete]
  const epoch = world.pair.primary?.state.epoch
  const first = dice.oneOf(...ids)
  world.cutPower(first)
  await world.run(dice.upTo(0, 0, 3, 100))
  world.cutPower(peerOf(first))
  await startBoth(parts)
  await operator.restore('a power cut')
  await world.run(300)
  const trace = traces().find((each) => !before.includes(each))
  // PROTOCOL.md: "Other uncertain frames are orphans, unless the primary has settled each of a service's calls"
  const { epochs = [] } = world.pair.primary?.server.replica.epochHistory ?? {}
  const hasStartedAlone = epochs.some((start) => start.isUncompared && start.epoch > epoch)
  if (trace && world.settings.sync === 'always' && !hasStartedAlone)
    world.findings.report('S10', `a power cut has lost nothing, and has left ${trace}`)
}

const isSetAside = (path: string) => path.endsWith('.replaced')

/** The member must then be able to start from its own disk. */
export async function flipWhileRunning(parts: Parts): Promise<void> {
  const { world, dice, harm, operator, check } = parts
  const id = dice.oneOf(...ids)
  const flip = harm.flip(id)
  const chainFrom = () =>
    [...world.disks[id].files.keys()]
      .filter((path) => path.endsWith('.snapshot'))
      .sort()
      .at(-1)
  // The last write of a recovered log is repeated in the next one. The start below shows if it is read.
  const isInOldTail = () =>
    world.pair
      .member(id)
      .server.storage.folder.segments.slice(0, -1)
      .some(({ path, bytes }) => path === flip.path && bytes <= flip.offset)
  // A recovery reads only the newest snapshot and the logs from its number on.
  const isNeeded = () =>
    /\.(log|snapshot)$/.test(flip?.path) &&
    flip.path >= chainFrom()?.replace('snapshot', 'log') &&
    !isInOldTail()
  if (!(await world.until(() => !isNeeded() || !flip.remains(), repairMs)))
    return world.findings.report('S10', `${id} has not repaired ${flip.path}`)
  await operator.restore('a flipped bit')
  await world.run(300)
  check.onRepaired()
  world.judge.maySetBack = false
  await runAlone(parts, id)
  await world.run(300)
  world.cutPower(id)
  await world.run(20)
  world.start(id)
  await expectPrimary(world, `after a repair, ${id} alone`)
  await operator.restore('a flipped bit')
}

export async function flipWhileStopped(parts: Parts): Promise<void> {
  const { world, dice, harm, operator } = parts
  const id = dice.oneOf(...ids)
  if (dice.oneOf(false, true)) await stop(parts, id)
  else for (const each of ids) world.cutPower(each)
  const isPeerDown = world.pair.members.length === 0
  if (isPeerDown && world.arbiter && dice.upTo(4) < 1) harm.loseRecord()
  else harm.flip(id)
  await startBoth(parts)
  await operator.restore('a flipped bit')
}

/** A disk goes back in time, and sometimes the other disk or the arbiter too. */
export async function setBack(parts: Parts): Promise<void> {
  const { world, dice, harm, operator, faults } = parts
  const id = dice.oneOf(...ids)
  const before = dice.oneOf('solo', 'disturbance', 'nothing', 'nothing')
  if (before === 'solo') await runAlone(parts, dice.oneOf(...ids))
  if (before === 'disturbance') faults.disturb()
  harm.takeCopy()
  await world.run(dice.upTo(5, 100, 600, 2_000))
  await world.until(() => faults.areOver)
  const isRunning = dice.upTo(5) < 1
  if (isRunning) harm.hit(id)
  await world.run(isRunning ? dice.upTo(5, 300, 2_000) : 0)
  await stopBoth(parts)
  if (!isRunning) harm.hit(id)
  if (dice.upTo(8) < 1) harm.hit(dice.oneOf(...ids))
  if (world.arbiter && dice.upTo(4) < 1) dice.oneOf(harm.revertRecord, harm.loseRecord).call(harm)
  await startBoth(parts, dice.oneOf(id, id, peerOf(id)))
  await operator.restore()
}

/** The copy is so recent that the arbiter's record may not reveal it, and its member starts first. */
export async function startFromRecentCopy(parts: Parts): Promise<void> {
  const { world, dice, harm, operator } = parts
  const id = dice.oneOf(...ids)
  // Its inherited outputs then keep the new ones waiting, through another stop.
  const isReceiverAway = dice.upTo(3) < 1
  world.workload.isIdle = false
  world.sink.isDown = isReceiverAway
  await world.run(isReceiverAway ? 200 : 0)
  harm.takeCopy()
  world.sink.isDown = false
  await world.run(dice.upTo(50, 400, 400))
  world.workload.isIdle = dice.oneOf(false, true)
  await world.run(dice.upTo(0, 20, 150))
  for (const each of ids) world.cutPower(each)
  harm.revert(id, 'latest')
  world.sink.isDown = isReceiverAway
  for (let starts = isReceiverAway ? 2 : 1; starts > 0; starts -= 1) {
    await world.run(20)
    world.start(id)
    await world.until(() => world.pair.primary, 2_000)
    await world.run(dice.upTo(5, 100, 1_000))
    if (starts > 1) await stop(parts, id)
  }
  world.sink.isDown = false
  await operator.restore()
}

/** A member starts alone with outputs in doubt, whose receiver stays away through further faults. */
export async function startWithoutReceiver(parts: Parts): Promise<void> {
  const { world, dice, operator } = parts
  const { sink } = world
  const [id, away] = [dice.oneOf(...ids), dice.oneOf('channel 0', 'channel 1')]
  world.workload.isIdle = false
  sink.unconfirmed.add(away)
  await world.run(dice.upTo(400, 1_000))
  for (const each of ids) world.cutPower(each)
  sink.unconfirmed.delete(away)
  sink.down.add(away)
  await world.run(20)
  world.start(id)
  await world.until(() => world.pair.primary, 2_000)
  await world.run(dice.upTo(5, 1_000, 2_000))
  const sequel = dice.oneOf('join', 'join', 'power cut', 'nothing')
  if (sequel === 'join') {
    await operator.restore()
    await stop(parts, dice.oneOf(...ids))
  } else if (sequel === 'power cut') {
    world.cutPower(id)
    world.start(id)
  }
  await world.run(dice.upTo(5, 1_000))
  sink.down.delete(away)
  await operator.restore()
}

/** Both disks are intact, but the arbiter has forgotten that one member has run alone. */
export async function setBackArbiter(parts: Parts): Promise<void> {
  const { world, dice, harm, operator } = parts
  const id = dice.oneOf(...ids)
  const hit = () => dice.oneOf(harm.revertRecord, harm.revertRecord, harm.loseRecord).call(harm)
  harm.takeCopy()
  if (dice.upTo(4) < 1) {
    hit()
    await world.run(2_000)
    await stop(parts, id)
    await expectPrimary(world, 'after the arbiter has lost its record, the last member')
    return operator.restore('a lost record')
  }
  await runAlone(parts, peerOf(id))
  await stop(parts, peerOf(id))
  hit()
  await startBoth(parts, dice.oneOf(id, id, peerOf(id)))
  await operator.restore()
}

/** Two healthy members need no arbiter, whatever keeps it from granting. */
export async function restartWithoutGrant(parts: Parts): Promise<void> {
  const { world, dice, operator } = parts
  const id = dice.oneOf(...ids)
  const isUnwritable = dice.oneOf(false, true)
  const set = (isOn: boolean) => {
    for (const arbiter of world.arbiters.values()) {
      if (isUnwritable) arbiter.isUnwritable = isOn
      else arbiter.cut(peerOf(id), isOn)
    }
  }
  const what = isUnwritable ? 'the arbiter cannot write' : `${peerOf(id)} lacks the arbiter`
  world.note(what)
  set(true)
  // With 'interval', a member can consent only if it had noticed the outage before it crashed.
  const mustNotice = isUnwritable && world.settings.sync === 'interval'
  await world.run(mustNotice ? 7_000 : dice.upTo(0, 500, 2_000))
  await stop(parts, id)
  await world.run(20 + dice.upTo(20, 300))
  world.start(id)
  if (!(await serves(world)))
    world.findings.report('S9', `both are healthy, ${what}, and none serves: ${world.describe()}`)
  await world.run(dice.upTo(50, 500))
  world.note('the arbiter is back')
  set(false)
  await operator.restore('an outage of the arbiter')
}

/** An empty member starts in a partition, and only it reaches an arbiter without a record. */
export async function replaceInPartition(parts: Parts): Promise<void> {
  const { world, dice, harm, operator } = parts
  const id = dice.oneOf(...ids)
  const cut = (isOn: boolean) => {
    for (const arbiter of world.arbiters.values()) arbiter.cut(peerOf(id), isOn)
  }
  await runAlone(parts, peerOf(id))
  world.note('partition')
  world.partition()
  cut(true)
  harm.wipe(id)
  harm.loseRecord()
  // PROTOCOL.md: "An empty member starts a history only if no record shows an earlier one"
  world.findings.makeVoid('S1', 'S2', 'S4')
  world.workload.isIdle = dice.oneOf(false, true)
  world.start(id)
  await world.run(dice.upTo(300, 1_500, 1_500))
  const heals = [() => cut(false), () => world.reconnect()]
  for (const heal of dice.oneOf(heals, heals.toReversed())) {
    heal()
    await world.run(dice.upTo(0, 50, 1_000))
  }
  await operator.restore()
}

/**
 * A member starts from an old copy, and restarts until it has forgotten all epochs of its peer, which is
 * away with answered calls. The peer must refuse that state, or keep its files and report that.
 */
export async function forgetEpochs(parts: Parts): Promise<void> {
  const { world, dice, harm, operator } = parts
  const { workload, pair } = world
  const id = dice.oneOf(...ids)
  const away = peerOf(id)
  // Without an arbiter, only a copy that says solo starts alone.
  if (world.arbiter === undefined) await runAlone(parts, id)
  await world.run(300)
  harm.takeCopy()
  await operator.restore('a restart')
  await serves(world)
  await world.run(300)
  const { frames } = pair.member(away).server.replica
  for (const each of ids) world.cutPower(each)
  harm.revert(id, 'latest')
  if (world.arbiter) harm.revertRecord('latest')
  const files = newestFilesOf(world, away)
  world.start(id)
  await world.until(() => pair.primary?.server.replica.frames > frames, 5_000)
  workload.isIdle = true
  for (let left = rememberedEpochs + 1; left > 0 && pair.primary; left -= 1) {
    await world.close(id)
    world.start(id)
    await world.until(() => pair.primary, startMs)
  }
  await operator.restore()
  if (!parts.check.hasSetAside(away)) return
  const isKept = (bytes) =>
    [...world.disks[away].files].some(
      ([path, kept]) => isSetAside(path) && Buffer.compare(kept, bytes) === 0,
    )
  if (!(await world.until(() => files.every(isKept), repairMs, 100)))
    world.findings.report('S10', `${away} has not kept the files that it could not compare`)
}

/** The contents of what a recovery reads. */
function newestFilesOf({ disks }: World, id: MemberId): Uint8Array[] {
  const files = [...disks[id].image()].filter(([path]) => /\.(log|snapshot)$/.test(path))
  const snapshots = files.map(([path]) => path).filter((path) => path.endsWith('.snapshot'))
  const first = snapshots.sort().at(-1).replace('snapshot', 'log')
  return files.filter(([path]) => path >= first).map(([, bytes]) => bytes)
}

/** Resumes the load, and resolves with whether it is answered. */
function serves(world: World): Promise<boolean> {
  const { judge, pair, workload } = world
  const answered = judge.acceptedCount
  workload.isIdle = false
  return world.until(() => pair.primary && judge.acceptedCount > answered, startMs)
}

async function expectPrimary(world: World, who: string): Promise<void> {
  if (await serves(world)) return
  world.findings.report('S9', `${who} does not serve: ${world.describe()}`)
}

async function runAlone(parts: Parts, id: MemberId): Promise<void> {
  const { world, dice } = parts
  await stop(parts, peerOf(id))
  await world.until(() => world.pair.member(id)?.mode === 'solo')
  await world.run(dice.upTo(50, 400, 1_500))
}

async function stop({ world, dice }: Parts, id: MemberId): Promise<void> {
  await world[dice.oneOf('close', 'kill', 'cutPower', 'cutPower')](id)
}

async function stopBoth(parts: Parts): Promise<void> {
  const { world, dice } = parts
  const isPowerCut = dice.oneOf(false, true, true)
  for (const id of dice.oneOf(ids, ids.toReversed())) {
    if (isPowerCut) world.cutPower(id)
    else await stop(parts, id)
  }
}

/** The second member may be late or slow, and the first may restart meanwhile. */
async function startBoth(parts: Parts, first = parts.dice.oneOf(...ids)): Promise<void> {
  const { world, dice, faults } = parts
  const second = peerOf(first)
  if (dice.upTo(3) < 1) world.workload.isIdle = true
  await world.run(20 + dice.upTo(100, 600))
  const isSlow = world.pair.member(second) === undefined && dice.upTo(5) < 1
  world.start(first)
  await world.run(isSlow ? 0 : dice.upTo(0, 50, 800, 2_500, 2_500))
  if (!isSlow && dice.upTo(5) < 1) {
    await stop(parts, first)
    await world.run(20 + dice.upTo(100))
    if (dice.oneOf(false, true, true)) world.start(first)
    await world.run(dice.upTo(50, 800))
  }
  world.start(second)
  if (isSlow) await recoverSlowly(parts, second)
  else if (dice.upTo(5) < 1) faults.disturb()
  await world.until(() => faults.areOver)
}

async function recoverSlowly({ world, dice }: Parts, id: MemberId): Promise<void> {
  await world.until(() => world.pair.member(id)?.isBegun, 1_000, 1)
  world.disks[id].slowMs = dice.oneOf(60, 150, 400)
  world.failDisk(id, 'slow')
  const isOver = () => world.pair.member(id)?.server.storage.status.state !== 'recovering'
  await world.until(isOver, dice.upTo(1_500, 4_000))
  world.failDisk(id, undefined)
}
