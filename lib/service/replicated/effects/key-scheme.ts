/**
 * Which version of the effect keys a frame uses (docs/PROTOCOL.md#effect-keys). Version 1 is that of
 * release 0.3.0, and `starts.ts` derives both.
 *
 * The primary announces the version in a barrier, which older members process as any other. It holds
 * only for the rest of that epoch, because the next primary may be a release that keeps the table
 * without knowing it.
 */

import { Codec } from '../../../calls/codec.js'
import { type KeyScheme, requestTypes } from '../../../calls/messages.js'
import type { EpochInfo } from '../../../server/replica/application.js'

/** Snapshots hold this, so keep the field names. */
export interface KeyTable extends KeyScheme {
  readonly history: string
  /** The cause of the handler that has set each timer, by the timer's name. */
  readonly timers: Map<string, string>
}

interface Holder {
  effectKeys?: KeyTable
}

type Place = Pick<EpochInfo, 'history' | 'epoch'>

const codec = new Codec()

/** Undefined under version 1, which must leave the table as it is. */
export function keyTableAt({ effectKeys: table }: Holder, place: Place): KeyTable | undefined {
  if (table?.version !== 2 || table.history !== place.history) return undefined
  // The replay of a journal stays in the epoch of its snapshot.
  return place.epoch <= table.epoch ? table : undefined
}

/** The request that changes the version to the newest that both members have, if it is another. */
export function announcementFor(holder: Holder, info: EpochInfo): Uint8Array | undefined {
  const version = info.hasOlderPeer ? 1 : 2
  if (version === (keyTableAt(holder, info) ? 2 : 1)) return undefined
  const origin = holder.effectKeys?.origin ?? info.origin
  return codec.messages.encode([requestTypes.barrier, version, info.epoch, origin]).slice()
}

export function adoptScheme(holder: Holder, scheme: KeyScheme, history: string): void {
  holder.effectKeys = { ...scheme, history, timers: holder.effectKeys?.timers ?? new Map() }
}
