/**
 * The situations in which S9 does not hold. docs/FAILURE-MODEL.md#exceptions gives the reason for
 * each. They are consulted only once a call is late.
 */

import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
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
}

/** The members must do without the arbiter. */
function lacksArbiter({ health }: Outage): boolean {
  return health.areBothHealthy && (health.hasArbiterFault('a') || health.hasArbiterFault('b'))
}

/** The holder has restarted from a log that is not solo, and must do without its peer. */
function restartsAlone({ health, holder, wasSolo }: Outage): boolean {
  return !holder.isAlive && !wasSolo && !health.areBothHealthy
}

/** Whether the process had the time to store a permit that was due at `dueAt`. */
function couldStorePermit({ largest }: World, { at, pairedAt, disk }: Exit, dueAt: number) {
  const writeMs = 2 * largest.heartbeatMs + 6 * largest.heartbeatDelayMs + 20 * largest.diskMs
  return Math.max(pairedAt, disk.to + 1_000, dueAt) + writeMs < at
}

export const exceptions: Readonly<Record<string, (outage: Outage) => boolean>> = {
  'granted-to-peer': ({ health, holder: { id }, epoch }) => {
    const record = health.arbiterOf(id)?.record
    const isOmitted = record?.epoch > epoch && record.inSync.every(({ member }) => member !== id)
    return isOmitted && !health.areBothHealthy
  },

  'stepped-down': ({ health, holder, epoch, wasSolo }) =>
    !wasSolo && holder.state.renounced >= epoch && !health.areBothHealthy,

  'replay-refused': ({ world: { settings, pair, faults }, health, holder, exits }) => {
    const isRefusal = ({ id, error }) =>
      /_(RESULTS_DIFFER|STORAGE_VERSION)$/.test(error.code) &&
      pair.member(id)?.server.storage.problems['storage-unusable']?.includes(error.message) &&
      (id === holder.id || (health.areBothHealthy && exits.size > 0))
    return (settings.deploys || settings.hiddenInput !== undefined) && faults.some(isRefusal)
  },

  'peer-replaying': ({ health, holder }) =>
    !holder.isAlive && health.isReplaying(peerOf(holder.id)),

  'interval-restart': (outage) =>
    restartsAlone(outage) && outage.world.settings.sync === 'interval',

  'no-claim-permit': (outage) => {
    if (!restartsAlone(outage)) return false
    const { world, exits, holder } = outage
    const { windowMs, arbiterTimeoutMs } = world.settings
    const exit = exits.get(holder.id)
    const backAt = exit.arbiter.to + arbiterTimeoutMs / 2
    const wasLong = Math.min(backAt, exit.at) - exit.arbiter.from > 3 * windowMs
    return !couldStorePermit(world, exit, wasLong ? backAt : 0)
  },

  'hand-over': (outage) => {
    const record = outage.health.arbiterOf(outage.holder.id)?.record
    const isBehind = ({ member }: Exit) => member.state.epoch < record.epoch
    const isNeeded = restartsAlone(outage) || lacksArbiter(outage)
    return isNeeded && record.inSync.length > 1 && [...outage.exits.values()].some(isBehind)
  },

  'claim-in-doubt': (outage) =>
    lacksArbiter(outage) &&
    outage.world.pair.members.some(
      ({ id, state }) =>
        state.role === 'starting' && outage.health.arbiterOf(id).mayApply(state.claim?.record),
    ),

  'no-disk': (outage) => {
    const { sync, hasFolder } = outage.world.settings
    return lacksArbiter(outage) && outage.exits.size > 0 && sync === undefined && !hasFolder
  },

  'no-consent-permit': (outage) => {
    const { world, exits } = outage
    if (!lacksArbiter(outage) || exits.size !== 1 || world.settings.sync === 'always') return false
    const [exit] = exits.values()
    const noticedAt = exit.arbiter.from + 1.5 * world.settings.arbiterTimeoutMs
    return (
      !outage.wasSolo && (exit.arbiter.to < exit.at || !couldStorePermit(world, exit, noticedAt))
    )
  },
}
