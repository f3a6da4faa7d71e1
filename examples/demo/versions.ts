/**
 * Two versions of the demo's application, for the `upgrade` fault. Version 2 also counts input
 * bytes, so its state has a different shape. Both produce the same outputs.
 *
 * Each version can migrate the state of the other. Version 1 needs that for a rollback, because a
 * restarted member gets its state from its peer.
 */

import type { PlainApp } from 'hotpair'
import { type Statistics, statistics } from '../statistics.js'

/** The functions that differ between versions. `deliver` is the same for both. */
export type Version<State> = Required<Pick<PlainApp<State>, 'init' | 'process' | 'migrate'>>

interface StateV2 {
  readonly statistics: Statistics
  bytes: number
}

export const version1: Version<Statistics> = {
  ...statistics,
  // The cast is safe: hotpair has verified the digest of this state, which comes from version 2.
  migrate: (state) => (state as StateV2).statistics,
}

export const version2: Version<StateV2> = {
  init: () => ({ statistics: statistics.init(), bytes: 0 }),
  // Likewise, this state comes from version 1.
  migrate: (state) => ({ statistics: state as Statistics, bytes: 0 }),
  process(state, frame, ctx) {
    state.bytes += frame.data.length
    statistics.process(state.statistics, frame, ctx)
  },
}
