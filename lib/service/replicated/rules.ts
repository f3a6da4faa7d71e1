/**
 * Which version of the replicated rules a frame follows (docs/PROTOCOL.md#rule-versions). Version 1 is
 * that of releases up to 0.3.0, and 2 that of 0.4.0. Whatever changes the bookkeeping or a result in
 * another way needs a later one, even a correction, because stored frames must replay as they ran.
 *
 * The primary announces the version in a barrier, which older members process as any other. It holds
 * only for the rest of that epoch, because the next primary may be a release that keeps the tables
 * without knowing it.
 */

import { Codec } from '../../calls/codec.js'
import { type Announcement, requestTypes } from '../../calls/messages.js'
import type { EpochInfo, FrameContext } from '../../server/replica/application.js'
import type { Safeguards } from '../strict.js'

/** Snapshots hold this, so keep the field names. */
export interface Announced {
  readonly version: number
  readonly history: string
  readonly epoch: number
  /** The primary's option `compatibility`. From version 3 of the rules. */
  readonly compatibility?: string
}

/** Effect keys have a version of their own, so that a service without effects keeps no causes. */
export interface KeyTable extends Announced {
  readonly origin: string
  /** The cause of the handler that has set each timer, by the timer's name. */
  readonly timers: Map<string, string | number>
}

interface Holder {
  rules?: Announced
  failedTimers?: Map<string, number>
  effectKeys?: KeyTable
}

type Place = Pick<Announced, 'history' | 'epoch'>

const codec = new Codec()

function versionAt(announced: Announced | undefined, place: Place): number {
  // The replay of a journal stays in the epoch of its snapshot.
  const holds = announced?.history === place.history && place.epoch <= announced.epoch
  return holds ? announced.version : 1
}

/** Under version 1, a frame must leave all fields that later versions have added as they are. */
export function rulesAt({ rules }: Holder, place: Place): number {
  return versionAt(rules, place)
}

/** The version by which a handler sees its state and its `ctx`. */
export function handlerRulesAt(
  holder: Holder,
  frame: FrameContext,
  { isStrict, checksStoredValues }: Safeguards,
): number {
  // 0.3.0 cannot run such a service, and 0.4.0 has ignored version 1 in this respect.
  const least = isStrict || checksStoredValues ? 2 : frame.leastHandlerRules
  return Math.max(least, rulesAt(holder, frame))
}

/** Whether 0.3.0 prevails where 0.4.0 contradicts it. */
export function followsRelease03(holder: Holder, place: Place): boolean {
  return rulesAt(holder, place) === 1 || holder.rules?.compatibility === '0.3'
}

/** Version 3 changes nothing for other services, whose logs thus stay usable by 0.4.0. */
export function newestRulesOf({ isStrict, isAtomic, compatibility }: Safeguards): number {
  return (isAtomic && !isStrict) || compatibility !== undefined ? 3 : 2
}

/** What a service would announce if no peer were older. */
export interface WantedRules {
  readonly version: number
  readonly compatibility?: string | undefined
  readonly hasEffects: boolean
}

/** Undefined under version 1. */
export function keyTableAt({ effectKeys }: Holder, place: Place): KeyTable | undefined {
  return versionAt(effectKeys, place) === 2 ? effectKeys : undefined
}

/** The request that changes to the newest versions that both members have, if they are others. */
export function announcementFor(
  holder: Holder,
  info: EpochInfo,
  wanted: WantedRules,
): Uint8Array | undefined {
  const rules = Math.min(wanted.version, info.peerRules)
  const keys = wanted.hasEffects && rules >= 2 ? 2 : 1
  if (rules === rulesAt(holder, info) && keys === versionAt(holder.effectKeys, info))
    return undefined
  const origin = holder.effectKeys?.origin ?? info.origin
  const fields = [requestTypes.barrier, keys, info.epoch, origin, rules]
  if (rules >= 3 && wanted.compatibility) fields.push(wanted.compatibility)
  return codec.messages.encode(fields).slice()
}

export function adoptRules(holder: Holder, announcement: Announcement, history: string): void {
  const { keys, epoch, origin, rules, compatibility } = announcement
  holder.rules = { version: rules, history, epoch, ...(compatibility && { compatibility }) }
  // These timers may have ended unnoticed, under version 1 or in a skipped frame.
  holder.failedTimers?.clear()
  if (keys === 1 && holder.effectKeys === undefined) return
  const timers = holder.effectKeys?.timers ?? new Map()
  holder.effectKeys = { version: keys, epoch, origin, history, timers }
}
