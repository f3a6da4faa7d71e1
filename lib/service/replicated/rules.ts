/**
 * Which version of the replicated rules a frame follows (docs/PROTOCOL.md#rule-versions). Version 1 is
 * that of releases up to 0.3.0. Whatever changes the tables or a result in another way needs a later one.
 *
 * The primary announces the version in a barrier, which older members process as any other. It holds
 * only for the rest of that epoch, because the next primary may be a release that keeps the tables
 * without knowing it.
 */

import { Codec } from '../../calls/codec.js'
import { type Announcement, requestTypes } from '../../calls/messages.js'
import type { EpochInfo } from '../../server/replica/application.js'

/** Snapshots hold this, so keep the field names. */
export interface Announced {
  readonly version: number
  readonly history: string
  readonly epoch: number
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

const newestVersion = 2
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

/** Undefined under version 1. */
export function keyTableAt({ effectKeys }: Holder, place: Place): KeyTable | undefined {
  return versionAt(effectKeys, place) === 2 ? effectKeys : undefined
}

/** The request that changes to the newest versions that both members have, if they are others. */
export function announcementFor(
  holder: Holder,
  info: EpochInfo,
  hasEffects: boolean,
): Uint8Array | undefined {
  const rules = info.hasOlderPeer ? 1 : newestVersion
  const keys = hasEffects && !info.hasOlderPeer ? 2 : 1
  if (rules === rulesAt(holder, info) && keys === versionAt(holder.effectKeys, info))
    return undefined
  const origin = holder.effectKeys?.origin ?? info.origin
  return codec.messages.encode([requestTypes.barrier, keys, info.epoch, origin, rules]).slice()
}

export function adoptRules(holder: Holder, announcement: Announcement, history: string): void {
  const { keys, epoch, origin, rules } = announcement
  holder.rules = { version: rules, history, epoch }
  // These timers may have ended unnoticed, under version 1 or in a skipped frame.
  holder.failedTimers?.clear()
  if (keys === 1 && holder.effectKeys === undefined) return
  const timers = holder.effectKeys?.timers ?? new Map()
  holder.effectKeys = { version: keys, epoch, origin, history, timers }
}
