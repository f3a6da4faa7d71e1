/**
 * Schedules the faults that are injected while the stream runs. `injectors.ts` implements them.
 *
 * The seed determines their order and timing. A fault starts only while the standby is in sync,
 * because only then does hotpair guarantee that nothing is lost. It ends when the pair is in sync
 * again. Each round has every selected fault once, and the switchover twice: there and back.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type FaultName, faultKinds, injectors, needsUnit } from './injectors.js'
import type { MemberProcess, Members } from './members.js'
import type { Random } from './random.js'
import type { Source } from './source.js'

/** The record of one injected fault, filled in as it progresses. */
export interface Fault {
  readonly name: FaultName
  readonly member: 'a' | 'b'
  /** The start time, from `performance.now()`. */
  readonly at: number
  /** When the pair was in sync again. `Infinity` until then. */
  until: number
  /** The standby lost sync just as the fault was injected, as can happen under heavy load. */
  isMissed: boolean
  /** The `seq` of a poison record that hung a primary without a standby, which was released. */
  releasedSeq?: number
  /** Killing only the unit changed the primary's role or epoch, which is a failure. */
  hasChangedRoles?: boolean
  /** When a stopped member was sent SIGCONT. */
  resumedAt?: number
  /** Set when the peer has taken over. */
  takeover?: { readonly verdict: string; readonly inDoubt: number }
  /** The number of refused switchover requests. */
  refusals: number
  /** The duration of a completed switchover, as measured by the former primary. */
  tookMs?: number
}

/** Delays in milliseconds, each drawn at random from `[min, max]`. */
export interface Pace {
  readonly beforeFault: readonly [number, number]
  /** Until the victim is restarted or resumed. */
  readonly beforeReturn: readonly [number, number]
}

/** The default: each fault occurs once or twice in a 40 s stream. */
export const normalPace: Pace = { beforeFault: [200, 900], beforeReturn: [300, 1000] }
/** For `--short`: about four faults in 7 s. */
export const fastPace: Pace = { beforeFault: [100, 500], beforeReturn: [100, 400] }

export interface FaultPlan {
  readonly selected: readonly FaultName[]
  readonly pace: Pace
  /** How long an event loop may be blocked before its member counts as hung. */
  readonly hangAfterMs: number
  readonly random: Random
  readonly members: Members
  readonly source: Source
  /** Whether enough of the stream is left for another fault. */
  readonly hasTimeLeft: () => boolean
  readonly onFault: (fault: Fault) => void
  readonly onOver: (fault: Fault) => void
  readonly signal: AbortSignal
}

/** Injects faults, one at a time, until the stream is nearly over. */
export async function runFaults(plan: FaultPlan): Promise<void> {
  const { selected, pace, random, members, signal } = plan
  let round: FaultName[] = []
  while (selected.length > 0) {
    if (round.length === 0) round = random.shuffled(roundOf(selected))
    const name = round.shift()
    const pauseMs = random.between(...pace.beforeFault)
    await members.until(() => members.isPaired, 'the pair is in sync', signal)
    const injectAt = performance.now() + pauseMs
    while (performance.now() < injectAt && plan.hasTimeLeft())
      await sleep(10, undefined, { signal })
    if (name === undefined || !plan.hasTimeLeft()) return
    await injectFault(name, plan)
  }
}

function roundOf(selected: readonly FaultName[]): FaultName[] {
  return selected.flatMap((name) => (name === 'switchover' ? [name, name] : [name]))
}

/** Injects one fault and waits until the pair is in sync again. */
export async function injectFault(
  name: FaultName,
  plan: Omit<FaultPlan, 'selected' | 'hasTimeLeft'>,
): Promise<void> {
  const { members, signal, random, pace, source, hangAfterMs } = plan
  const returnMs = random.between(...pace.beforeReturn)
  const primary = await primaryFor(name, members, signal)
  // No `await` from here to the injection, so that the check above is still valid.
  const victim = faultKinds[name].target === 'standby' ? members.peerOf(primary) : primary
  const survivor = members.peerOf(victim)
  const at = performance.now()
  const fault: Fault = {
    name,
    member: victim.member,
    at,
    until: Infinity,
    refusals: 0,
    isMissed: false,
  }
  plan.onFault(fault)
  const epoch = primary.epoch
  await injectors[name]({
    fault,
    victim,
    survivor,
    epoch,
    returnMs,
    hangAfterMs,
    members,
    source,
    signal,
  })
  await members.until(() => members.isPaired, 'the pair is in sync again', signal)
  fault.until = performance.now()
  plan.onOver(fault)
}

/** Returns the primary once the pair is in sync and the fault's preconditions hold. */
async function primaryFor(
  name: FaultName,
  members: Members,
  signal: AbortSignal,
): Promise<MemberProcess> {
  for (;;) {
    await members.untilInSync(signal)
    const { primary } = members
    if (primary === undefined) continue
    const lacksUnit = needsUnit(name) && primary.unitPid === undefined
    // A restart must finish within the detection window, so start its process in advance.
    const lacksSpare = name === 'restart' && primary.spare === undefined
    if (!lacksUnit && !lacksSpare) return primary
    if (lacksSpare) await members.park(primary, signal)
    const hasUnit = () => primary.unitPid !== undefined || members.primary !== primary
    if (lacksUnit) await members.until(hasUnit, `member ${primary.member} has a unit`, signal)
  }
}
