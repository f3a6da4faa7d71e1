/**
 * What one member keeps its replica in: outbox, staging of loads, the region of a shared state, and
 * the journal.
 */

import type { PairError } from '../api/errors.js'
import type { Config } from '../config/index.js'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { type KeyedRegion, openRegion } from '../native/region.js'
import { nativeSnapshot } from '../native/snapshot.js'
import type { ServerOptions } from '../ports/server.js'
import { systemClock, wallText } from '../runtime/clock.js'
import { outboxRoom } from '../server/input/flow-control.js'
import { Journal } from '../store/journal.js'
import { systemDisk } from '../store/journal-disk.js'
import { regionKey } from '../unit/keys.js'
import type { Incarnation } from '../util/branded.js'

export interface Memory<State> extends Pick<ServerOptions<State>, 'outbox' | 'snapshot'> {
  readonly region: KeyedRegion | undefined
  readonly journal: Journal | undefined
}

/** Whose memory it is. */
export interface MemoryOwner {
  readonly incarnation: Incarnation
  fault(error: PairError): void
}

/** @throws NativeError `ERR_HOTPAIR_SHARED_MEMORY` when the region cannot be had. */
export function memoryOf<State>(config: Config<State>, owner: MemoryOwner): Memory<State> {
  const { app, limits, pair, secrets } = config
  const { state } = app
  // The one that may fail comes first, so that nothing is left behind.
  const region = state && openRegion({ bytes: state.bytes, key: regionKey(pair, secrets[0]) })
  const journal = journalOf(config, owner)
  const outbox = openOutbox(outboxRoom(limits.outboxBytes))
  return { region, journal, outbox, snapshot: nativeSnapshot }
}

function journalOf<State>(config: Config<State>, owner: MemoryOwner): Journal | undefined {
  const { pair, member, settings, journal } = config
  if (journal === undefined) return undefined
  const binding = loadBinding()
  return new Journal({
    ...journal,
    disk: systemDisk,
    clock: systemClock,
    head: { pair, member, incarnation: owner.incarnation, settings },
    timeText: wallText,
    crc32c: (data) => binding.crc32c(data),
    failed: (error) => owner.fault(error),
  })
}
