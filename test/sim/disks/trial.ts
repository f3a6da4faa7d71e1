/**
 * One seed of `npm run sim -- --disks`: the files of the members and the arbiter's record suffer
 * flipped bits, lose their ends and return to earlier copies, under load or while the clients pause.
 */

import { CopyCheck } from '../check/copies.js'
import { streamOf } from '../random.js'
import type { Settings } from '../settings.js'
import type { Canary } from '../storage/canaries.js'
import { Deployments } from '../storage/deployments.js'
import { Dice } from '../storage/dice.js'
import { Faults } from '../storage/faults.js'
import { settingsOf, shareProblems } from '../storage/trial.js'
import { type Outcome, World } from '../world.js'
import { Harm } from './harm.js'
import { Operator } from './operator.js'
import { excuseReusedNumbers } from './reused-numbers.js'
import * as rounds from './rounds.js'

const roundsPerSeed = 4

function diskSettingsOf(seed: number): Partial<Settings> {
  const dice = new Dice(streamOf(seed, 'disk settings'))
  const base = settingsOf(seed, dice.oneOf(...Array(6).fill('storage'), 'deploy', 'tables'))
  return {
    ...base,
    sync: dice.oneOf('always', 'always', 'always', 'interval'),
    hasArbiter: dice.upTo(5) > 1,
    paceMs: dice.oneOf(30, 80, 150),
    // Their checks cannot follow a state that goes back and returns.
    ...{ hasOrders: false, broker: undefined },
  }
}

export async function runDisks(seed: number, canary?: Canary): Promise<Outcome> {
  const settings = { ...diskSettingsOf(seed), ...(canary && { nativeLinks: 0 }) }
  const world = new World({ ...settings, wraps: canary?.wraps })
  world.note(JSON.stringify(settings))
  canary?.plant?.(world)
  const dice = new Dice(streamOf(seed, 'faults'))
  const check = new CopyCheck(world)
  const [harm, operator] = [new Harm(world, dice, check), new Operator(world, dice, check)]
  const reuses = excuseReusedNumbers(world, harm)
  await run({ world, dice, check, harm, operator, faults: new Faults(world, dice) })
  const { outcome, judge } = world
  const yields = world.eventsOf('role').filter(({ cause }) => cause === 'reunion').length
  const counts = {
    ...harm.counts,
    setbacks: judge.setbacks,
    yields,
    ...operator.counts,
    ...check.counts,
    ...reuses,
  }
  const { virtualMs, frames, faults, takeovers, outputs, repeats, samples, events } = outcome.counts
  const common = { virtualMs, frames, faults, takeovers, outputs, repeats, samples, events }
  return { ...outcome, counts: { ...common, ...counts } }
}

async function run(parts: rounds.Parts): Promise<void> {
  const { world, dice, check, harm, operator, faults } = parts
  const { judge, findings, settings, workload } = world
  const deployments = new Deployments(world, dice, faults)
  world.alarms.start()
  shareProblems(world)
  // PROTOCOL.md: "The primary accepts the next number (any from a new source)"
  workload.onPromotion = (member) => {
    const inputs = judge.inputsOf(world.stateOf(member))
    const knowsSources = [0, 1].every((index) => inputs.includes(`source ${index} 1`))
    if (judge.maySetBack && settings.kind !== 'service' && !knowsSources) findings.makeVoid('S2')
  }
  if (dice.upTo(4) < 1) await rounds.crashInFirstStart(parts)
  else await operator.restore('the first start')
  for (let left = roundsPerSeed; left > 0 && (await untilSound(parts)); left -= 1) {
    if (settings.deploys && left === 3) {
      world.injectedFaults += await deployments.deploy()
      if (!(await untilSound(parts))) break
      harm.dropCopies()
    }
    harm.takeCopy()
    workload.isIdle = dice.upTo(5) < 1
    await world.run(dice.upTo(5, 300, 1_500))
    const round = chooseRound(parts, left === 1)
    world.note(`round: ${round.name}`)
    world.injectedFaults += 1
    await round(parts)
  }
  if (!(await untilSound(parts))) return
  const epochs = new Dice(streamOf(settings.seed, 'epochs'))
  // No copy from before it may return afterwards, so it comes last.
  if (epochs.upTo(8) < 1 && settings.sync === 'always') {
    world.note('round: forgetEpochs')
    world.injectedFaults += 1
    await rounds.forgetEpochs({ ...parts, dice: epochs })
    if (!(await untilSound(parts))) return
  }
  await world.until(() => judge.acceptedCount >= 20)
  await world.finish()
  if (findings.violations.length === 0) check.atEnd()
}

function chooseRound({ world, dice }: rounds.Parts, isLast: boolean) {
  const { cutPower, flipWhileRunning, flipWhileStopped, setBack, setBackArbiter } = rounds
  const choices = [cutPower, flipWhileRunning, flipWhileStopped, flipWhileStopped]
  if (world.arbiter) choices.push(setBackArbiter, setBackArbiter, rounds.restartWithoutGrant)
  if (world.arbiter && world.settings.sync === 'always')
    choices.push(...Array(3).fill(rounds.startFromRecentCopy), rounds.startWithoutReceiver)
  // It suspends other properties for the rest of the run.
  if (world.arbiter && isLast) choices.push(...Array(3).fill(rounds.replaceInPartition))
  return dice.oneOf(...choices, ...Array(5).fill(setBack))
}

/** Resumes the load, and waits until both disks have what the members have. */
async function untilSound({ world, check, harm }: rounds.Parts): Promise<boolean> {
  const { pair, judge, findings, workload } = world
  if (findings.violations.length > 0) return false
  const isSound = () =>
    pair.isPaired && pair.members.every(({ server }) => server.storage.status.state === 'ok')
  const answered = judge.acceptedCount
  workload.isIdle = false
  // A source that the state does not know may start at any number, which would hide a loss.
  await world.until(() => isSound() && judge.acceptedCount > answered + 2)
  await world.run(300)
  if (!(await world.until(isSound)))
    findings.report('S6', `the pair is not sound: ${world.describe()}`)
  judge.onSound()
  check.onRepaired()
  harm.victims.clear()
  return findings.violations.length === 0
}
