/**
 * The situations in which S9 does not hold. docs/PROTOCOL.md#exceptions gives the reason for
 * each. They are consulted only once a call is late.
 */

import type { SimMember } from '#lib/sim/member.js'
import type { MemberId } from '#lib/util/branded.js'
import type { World } from '../world.js'
import type { Health } from './health.js'

export interface Period {
  readonly from: number
  readonly to: number
}

/** The end of a process that was up to date, and the last faults that it had seen. */
export interface Exit {
  readonly member: SimMember<unknown>
  readonly at: number
  readonly pairedAt: number
  readonly soloAt: number
  readonly disk: Period
  readonly arbiter: Period
}

interface Outage {
  readonly world: World
  readonly health: Health
  /** The up-to-date process. If it has ended, a healthy one runs on its disk. */
  readonly holder: SimMember<unknown>
  readonly wasSolo: boolean
  /** The last epoch that has had a primary. */
  readonly epoch: number
  readonly exits: ReadonlyMap<MemberId, Exit>
  /** The arbiter's last loss of its record came with another fault. */
  readonly wasRestoreDisturbed: boolean
}

function isInSync({ role, mode }: SimMember<unknown>['state']): boolean {
  return role === 'standby' || mode === 'paired'
}

/** The members must do without the arbiter. */
function lacksArbiter({ health }: Outage): boolean {
  return health.areBothHealthy && (health.hasArbiterFault('a') || health.hasArbiterFault('b'))
}

/** The holder has restarted from a log that is not solo, and must do without its peer. */
function restartsAlone(outage: Outage): boolean {
  const { world, health, holder, wasSolo, exits } = outage
  if (holder.isAlive || health.areBothHealthy) return false
  const exit = exits.get(holder.id)
  return !wasSolo || !couldWrite(world, exit, exit.soloAt)
}

/** Whether the process had the time for a write that was due at `dueAt`. */
function couldWrite({ largest }: World, { at, disk }: Exit, dueAt: number) {
  const writeMs = 2 * largest.heartbeatMs + 6 * largest.heartbeatDelayMs + 20 * largest.diskMs
  return Math.max(disk.to + 1_000, dueAt) + writeMs < at
}

export const exceptions: Readonly<Record<string, (outage: Outage) => boolean>> = {
  'granted-to-peer': ({ health, holder: { id }, epoch }) => {
    const record = health.arbiterOf(id)?.record
    const isOmitted = record?.epoch > epoch && record.inSync.every(({ member }) => member !== id)
    return isOmitted && !health.areBothHealthy
  },

  'record-not-restored': ({ health, holder, wasSolo, wasRestoreDisturbed }) =>
    wasRestoreDisturbed && !(wasSolo && holder.isAlive) && !health.arbiterOf(holder.id).record,

  'stepped-down': ({ health, holder, epoch, wasSolo }) =>
    !wasSolo && holder.state.renounced >= epoch && !health.areBothHealthy,

  'replay-refused': ({ world: { settings, pair, faults }, health, holder, exits }) => {
    const isRefusal = ({ id, error }) =>
      /_(RESULTS_DIFFER|STORAGE_VERSION)$/.test(error.code) &&
      pair.member(id)?.server.storage.problems['storage-unusable']?.includes(error.message) &&
      (id === holder.id || (health.areBothHealthy && exits.size > 0))
    return (settings.deploys || settings.hiddenInput !== undefined) && faults.some(isRefusal)
  },

  'interval-restart': (outage) =>
    restartsAlone(outage) && outage.world.settings.sync === 'interval',

  'no-claim-permit': (outage) => {
    if (!restartsAlone(outage)) return false
    const { world, exits, holder } = outage
    const { windowMs, arbiterTimeoutMs } = world.settings
    const exit = exits.get(holder.id)
    if (exit.member.state.isDiverged) return true
    const backAt = exit.arbiter.to + arbiterTimeoutMs / 2
    const wasLong = Math.min(backAt, exit.at) - exit.arbiter.from > 3 * windowMs
    return !couldWrite(world, exit, Math.max(exit.pairedAt, wasLong ? backAt : 0))
  },

  'crash-while-pairing': ({ world, health, holder, wasSolo }) => {
    if (!wasSolo || holder.isAlive || health.areBothHealthy) return false
    const wasJoined = holder.state.mirror !== undefined || holder.state.claim !== undefined
    const isRecorded = health.arbiterOf(holder.id).record?.inSync.length > 1
    const isWithdrawn = world.pair.member(holder.id).state.stored?.isSolo === false
    return wasJoined && (isWithdrawn || isRecorded)
  },

  'hand-over': (outage) => {
    const record = outage.health.arbiterOf(outage.holder.id)?.record
    const isBehind = ({ member }: Exit) => member.state.epoch < record.epoch
    return (
      lacksArbiter(outage) && record?.inSync.length > 1 && [...outage.exits.values()].some(isBehind)
    )
  },

  'claim-in-doubt': (outage) =>
    lacksArbiter(outage) &&
    outage.world.pair.members.some(
      ({ id, state }) =>
        !isInSync(state) &&
        !state.peer?.presence.consent &&
        outage.health.arbiterOf(id).mayApply(state.claim?.record),
    ),

  'arbiters-differ': ({ world: { pair } }) =>
    pair.members.every(({ role }) => role === 'starting') &&
    new Set(pair.members.map(({ arbiter }) => arbiter)).size > 1,

  'no-disk': (outage) => {
    const { sync, hasFolder } = outage.world.settings
    return lacksArbiter(outage) && outage.exits.size > 0 && sync === undefined && !hasFolder
  },

  'no-consent-permit': (outage) => {
    const { world, exits } = outage
    if (!lacksArbiter(outage) || exits.size !== 1 || world.settings.sync === 'always') return false
    const [exit] = exits.values()
    if (outage.wasSolo) return !couldWrite(world, exit, exit.soloAt)
    // Late claims before the outage do not show in a read.
    const cutAt = outage.health.arbiterOf(exit.member.id).cutAt(exit.member.id)
    const lostAt = cutAt <= exit.at ? Math.max(cutAt, exit.arbiter.from) : exit.arbiter.from
    const noticedAt = lostAt + 1.5 * world.settings.arbiterTimeoutMs
    return (
      exit.arbiter.to < exit.at ||
      exit.member.state.claim !== undefined ||
      !couldWrite(world, exit, Math.max(exit.pairedAt, noticedAt))
    )
  },
}

/** These end by themselves, so they excuse a call if they have held in the second half of its wait. */
export const delays: Readonly<Record<string, (world: World) => boolean>> = {
  'outbox-full': ({ pair, settings }) => {
    const counts = pair.primary?.server.counts
    return counts?.outboxBytes >= settings.outboxBytes / 2 && counts.unacknowledged === 0
  },

  'closing-primary': ({ pair }) =>
    pair.members.some(
      ({ role, server }) => role === 'stopped' && server.isPrimary && server.counts.pending > 0,
    ),

  'repeated-disk-failure': (world) => {
    const id = world.pair.primary?.id
    if (id === undefined || !world.availability.health.hasDiskFault(id)) return false
    const isSign = ({ cause, from }) => cause === 'disk-failed' || from === 'starting'
    return world.eventsOf('role', id).findLast(isSign).cause === 'disk-failed'
  },
}

export const exceptionNames = Object.keys({ ...exceptions, ...delays })
