/**
 * All that an image has beside the state, gathered from the replica as of its last frame.
 */

import type { Epoch } from '../util/branded.js'
import type { ImageMeta, PendingEntry } from './image.js'
import type { Replica } from './replica.js'

type Gathered = Pick<
  Replica<unknown>,
  | 'history'
  | 'frameNo'
  | 'formerFrames'
  | 'line'
  | 'clock'
  | 'sources'
  | 'ledger'
  | 'timers'
  | 'skipped'
>

export function metaOf(
  replica: Gathered,
  epoch: Epoch,
  pending: Iterable<PendingEntry>,
): Omit<ImageMeta, 'digest'> {
  const { history, frameNo, formerFrames, line, clock, sources, ledger, timers, skipped } = replica
  return {
    ...{ history, epoch, frameNo, formerFrames, skipped, pending },
    reigns: line.reigns,
    stamp: clock.last,
    sources: sources.list(),
    archivedSources: sources.archive.rows(),
    channels: ledger.channels.list(),
    series: ledger.channels.series,
    timers: timers.list(),
  }
}
