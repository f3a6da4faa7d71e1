/**
 * Implements each fault, including the victim's recovery.
 *
 *   kill           SIGKILL the primary; restart it after a delay
 *   restart        SIGKILL the primary; restart it at once, within the detection window
 *   stop           SIGSTOP the primary; SIGCONT it after the takeover
 *   block          block the primary's event loop for longer than `hangAfterMs`
 *   poison         insert a record that hangs any member that processes it
 *   switchover     hand the primary role to the standby
 *   upgrade        change the application version, first on the standby, then on its peer
 *   kill-standby   SIGKILL the standby; restart it after a delay
 *   stop-standby   SIGSTOP the standby; SIGCONT it once the primary runs solo
 *   block-standby  block the standby's event loop for longer than `hangAfterMs`
 *
 * With these, the members get `storage`, and restart in either order:
 *
 *   power-cut      SIGKILL both members
 *   shutdown       close both members
 *
 * Only with units as separate processes:
 *
 *   server-kill    SIGKILL the primary's server; its unit survives and serves the next one
 *   server-hang    block the event loop of the primary's server for longer than `hangAfterMs`
 *   unit-kill      SIGKILL the primary's unit; no role may change
 *   both-kill      SIGKILL the primary's server and unit, as if its host had failed
 *
 * No fault affects the sink, and only `poison` affects the source.
 *
 * Faults start while the pair is in sync (see `faults.ts`), but under heavy load the standby can
 * lose sync at that very moment. The victim then has the only copy of the state. So a victim that
 * is still alive is killed only once its peer is primary. Otherwise it continues, and the fault
 * counts as missed.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Fault } from './faults.js'
import type { MemberProcess, Members } from './members.js'
import { poison } from './poison.js'
import type { Source } from './source.js'

export type FaultName =
  | 'kill'
  | 'restart'
  | 'stop'
  | 'block'
  | 'poison'
  | 'switchover'
  | 'upgrade'
  | 'kill-standby'
  | 'stop-standby'
  | 'block-standby'
  | 'power-cut'
  | 'shutdown'
  | 'server-kill'
  | 'server-hang'
  | 'unit-kill'
  | 'both-kill'

/** Each fault's target, and its description in the timeline, to which the member ID is appended. */
export const faultKinds: Readonly<
  Record<
    FaultName,
    { readonly target: 'primary' | 'standby' | 'both'; readonly description: string }
  >
> = {
  kill: { target: 'primary', description: 'sending SIGKILL to member' },
  restart: { target: 'primary', description: 'sending SIGKILL to member' },
  stop: { target: 'primary', description: 'sending SIGSTOP to member' },
  block: { target: 'primary', description: 'blocking the event loop of member' },
  poison: { target: 'primary', description: 'sending a record that will hang member' },
  switchover: { target: 'primary', description: 'requesting a planned switchover from member' },
  upgrade: { target: 'standby', description: 'changing the app version, starting with member' },
  'kill-standby': { target: 'standby', description: 'sending SIGKILL to member' },
  'stop-standby': { target: 'standby', description: 'sending SIGSTOP to member' },
  'block-standby': { target: 'standby', description: 'blocking the event loop of member' },
  'power-cut': { target: 'both', description: 'sending SIGKILL to the standby and to member' },
  shutdown: { target: 'both', description: 'closing the standby and member' },
  'server-kill': { target: 'primary', description: 'sending SIGKILL to the server of member' },
  'server-hang': { target: 'primary', description: 'blocking the event loop of member' },
  'unit-kill': { target: 'primary', description: 'sending SIGKILL to the unit of member' },
  'both-kill': {
    target: 'primary',
    description: 'sending SIGKILL to the server and unit of member',
  },
}

const isFaultName = (name: string): name is FaultName => name in faultKinds
const faultNames = Object.keys(faultKinds).filter(isFaultName)
/** The faults that require `--unit process`. */
const unitFaults: readonly FaultName[] = ['server-kill', 'server-hang', 'unit-kill', 'both-kill']

/** Whether the fault kills a unit. */
export const needsUnit = (name: FaultName) => name === 'unit-kill' || name === 'both-kill'

/** Whether the fault includes a switchover. */
export const hasSwitchover = (name: FaultName) => name === 'switchover' || name === 'upgrade'

/** `upgrade` takes as long as several other faults, and the others need `storage`. */
export const optionalFaults: readonly FaultName[] = ['upgrade', 'power-cut', 'shutdown']

/** The default faults. */
export function faultsFor(unit: 'embedded' | 'process'): readonly FaultName[] {
  const excluded = unit === 'process' ? optionalFaults : [...optionalFaults, ...unitFaults]
  return faultNames.filter((name) => !excluded.includes(name))
}

/** The run fails after this many refused switchover requests. */
const maxSwitchoverAttempts = 5

/** The arguments of an injector. */
export interface FaultContext {
  readonly fault: Fault
  readonly victim: MemberProcess
  readonly survivor: MemberProcess
  /** The epoch at the time of the fault. */
  readonly epoch: number
  /** The delay before the victim returns, counted from when the survivor runs solo. */
  readonly returnMs: number
  readonly hangAfterMs: number
  readonly members: Members
  readonly source: Source
  readonly signal: AbortSignal
}

export const injectors: Readonly<Record<FaultName, (context: FaultContext) => Promise<void>>> = {
  kill,
  restart,
  stop,
  block,
  poison: injectPoison,
  switchover,
  upgrade,
  'kill-standby': kill,
  'stop-standby': stop,
  'block-standby': block,
  'power-cut': (context) => restartBoth(context, 'kill'),
  shutdown: (context) => restartBoth(context, 'close'),
  'server-kill': kill,
  'server-hang': block,
  'unit-kill': killUnit,
  'both-kill': killBoth,
}

async function kill(context: FaultContext): Promise<void> {
  await context.members.kill(context.victim, context.signal)
  await awaitSurvivor(context)
  await restartLater(context)
}

async function restart(context: FaultContext): Promise<void> {
  const { members, victim, signal } = context
  await members.kill(victim, signal)
  members.open(victim)
  await awaitSurvivor(context)
}

/** The delay decides which member returns first. */
async function restartBoth(context: FaultContext, stop: 'kill' | 'close'): Promise<void> {
  const { members, victim, survivor, returnMs, signal } = context
  const both = returnMs % 2 < 1 ? [victim, survivor] : [survivor, victim]
  await Promise.all(both.map((side) => members[stop](side, signal)))
  for (const side of both) await restartLater({ ...context, victim: side, returnMs: returnMs / 2 })
}

/** Only the heartbeat sender may change: first to the server, then to a new unit. */
async function killUnit({ members, victim, fault, epoch, signal }: FaultContext): Promise<void> {
  const oldPid = victim.unitPid
  members.killUnit(victim)
  const isBack = () => victim.unitPid !== undefined && victim.unitPid !== oldPid
  await members.until(isBack, `member ${victim.member} has a new unit`, signal)
  if (victim.epoch !== epoch || victim.role !== 'primary') fault.hasChangedRoles = true
}

async function killBoth(context: FaultContext): Promise<void> {
  context.members.killUnit(context.victim)
  await kill(context)
}

async function stop(context: FaultContext): Promise<void> {
  const { victim, fault, returnMs, signal } = context
  victim.child?.kill('SIGSTOP')
  await awaitSurvivor(context)
  await sleep(returnMs, undefined, { signal })
  fault.resumedAt = performance.now()
  victim.child?.kill('SIGCONT')
}

/** Blocks for three times `hangAfterMs`, so that the peer notices even on a busy machine. */
async function block(context: FaultContext): Promise<void> {
  const { members, victim, hangAfterMs } = context
  members.send(victim, { type: 'block', milliseconds: 3 * hangAfterMs })
  await awaitSurvivor(context)
}

/**
 * Kills the hung member, as an operator would, once its peer has taken over. If the peer cannot
 * take over, the hung member has the only copy of the state and is released instead.
 */
async function injectPoison(context: FaultContext): Promise<void> {
  const { fault, members, source, signal } = context
  members.hangs.arm()
  const seq = source.insert(poison)
  const isHung = () => members.hangs.victim !== undefined
  await members.until(isHung, 'a member hangs on the poison record', signal)
  // The roles may have changed since the victim was chosen.
  const victim = members[members.hangs.victim ?? context.victim.member]
  const hung = { ...context, victim, survivor: members.peerOf(victim) }
  await awaitSurvivor(hung)
  if (fault.isMissed) {
    fault.releasedSeq = seq
    return members.hangs.release()
  }
  await members.kill(victim, signal)
  await restartLater(hung)
}

/**
 * A refused switchover changes nothing, so it is retried. The old primary may also report a refusal
 * because it got no reply; if its peer is primary by then, the switchover succeeded.
 */
async function switchover(context: FaultContext): Promise<void> {
  const { members, victim, fault, signal } = context
  for (let attempt = 1; attempt <= maxSwitchoverAttempts && fault.tookMs === undefined; attempt++) {
    await members.until(() => members.isPaired, 'the pair is in sync before the switchover', signal)
    if (members.primary !== victim) fault.tookMs = performance.now() - fault.at
    if (members.primary !== victim) return
    members.send(victim, { type: 'switchover' })
    const isAnswered = () => fault.tookMs !== undefined || fault.refusals === attempt
    await members.until(isAnswered, 'the switchover completes or is refused', signal)
  }
  if (fault.tookMs === undefined)
    throw new Error(`${maxSwitchoverAttempts} switchovers were refused in a row`)
  await awaitSurvivor(context)
}

/** Follows docs/UPGRADING.md: upgrade the standby, switch over, upgrade the former primary. */
async function upgrade(context: FaultContext): Promise<void> {
  const { members, victim, survivor, signal } = context
  const next = victim.appVersion === '1' ? '2' : '1'
  await replace(context, next)
  await switchover({ ...context, victim: survivor, survivor: victim })
  await members.until(() => members.isPaired, 'the pair is in sync after the switchover', signal)
  await replace({ ...context, victim: survivor, survivor: victim }, next)
}

async function replace(context: FaultContext, version: MemberProcess['appVersion']): Promise<void> {
  const { members, victim, signal } = context
  await members.close(victim, signal)
  victim.appVersion = version
  await restartLater(context)
  const expected = `member ${victim.member} is the standby with version ${version}`
  await members.until(() => members.isPaired, expected, signal)
}

async function restartLater({ members, victim, returnMs, signal }: FaultContext): Promise<void> {
  await sleep(returnMs, undefined, { signal })
  await members.park(victim, signal)
  members.open(victim)
}

/** A standby that lost sync at the time of the fault cannot take over. */
function isMissed({ survivor }: FaultContext): boolean {
  return survivor.role === 'loading' || survivor.role === 'fenced'
}

/**
 * Waits until the survivor is a solo primary or, if the victim is already back, the primary of a
 * newer epoch. Marks the fault as missed if the survivor cannot take over.
 */
async function awaitSurvivor(context: FaultContext): Promise<void> {
  const { fault, victim, survivor, epoch, members, signal } = context
  const isPrimary = () =>
    survivor.role === 'primary' &&
    (survivor.mode === 'solo' || (survivor.mode !== undefined && survivor.epoch > epoch))
  const expected = `member ${survivor.member} is primary after ${fault.name} of ${victim.member}`
  await members.until(() => isPrimary() || isMissed(context), expected, signal)
  fault.isMissed = !isPrimary()
}
