/**
 * Reads heartbeat statistics from the board, and adds and subtracts readings.
 *
 * The counters are cumulative, so each is read on its own without the seqlock. The statistics of a
 * period are the difference between two readings.
 */

import type { BeatStatistics, Histogram, LinkStatistics, PathStatistics } from '../api/status.js'
import type { BeatStatisticsFacts, Facts } from './binding.js'

type Buckets = Histogram['buckets']

const nanosPerMilli = 1e6
const microsPerMilli = 1e3

const emptyHistogram: Histogram = histogramOf([], 0)
const emptyPath: PathStatistics = { sent: 0, heard: 0, lost: 0, late: 0, jitter: emptyHistogram }
const emptyLink: LinkStatistics = { udp: emptyPath, tcp: emptyPath, roundTrip: emptyHistogram }

/** The statistics before the first heartbeat. */
export const noStatistics: BeatStatistics = {
  isRealtime: false,
  silence: emptyHistogram,
  lateness: emptyHistogram,
  links: [],
}

/** Copies the statistics of the heartbeat thread and of its first `links` links. */
export function readStatistics(
  board: ArrayBufferLike,
  facts: Facts,
  links: number,
): BeatStatistics {
  const words = new BigInt64Array(board)
  const layout = facts.beatStatistics
  const at = (offset: number) =>
    Number(Atomics.load(words, offset / BigInt64Array.BYTES_PER_ELEMENT))
  const histogram = (offset: number): Histogram => {
    const buckets: { belowMs: number; count: number }[] = []
    for (let index = 0; index < layout.bucketCount; index++) {
      const count = at(offset + layout.buckets + index * BigInt64Array.BYTES_PER_ELEMENT)
      if (count > 0) buckets.push({ belowMs: upperBoundMs(index, layout), count })
    }
    return histogramOf(buckets, at(offset + layout.longest) / nanosPerMilli)
  }
  const path = (offset: number): PathStatistics => ({
    sent: at(offset + layout.sent),
    heard: at(offset + layout.heard),
    lost: at(offset + layout.lost),
    late: at(offset + layout.late),
    jitter: histogram(offset + layout.jitter),
  })
  return {
    isRealtime: at(facts.board.statistics + layout.realtime) !== 0,
    silence: histogram(facts.board.statistics + layout.silence),
    lateness: histogram(facts.board.statistics + layout.lateness),
    links: Array.from({ length: links }, (_, index) => {
      const offset = facts.board.statistics + index * layout.linkBytes
      return {
        udp: path(offset + layout.udp),
        tcp: path(offset + layout.tcp),
        roundTrip: histogram(offset + layout.roundTrip),
      }
    }),
  }
}

/** Adds the statistics of two heartbeat threads that served the same links in succession. */
export function addStatistics(previous: BeatStatistics, current: BeatStatistics): BeatStatistics {
  const count = Math.max(previous.links.length, current.links.length)
  return {
    isRealtime: current.isRealtime,
    silence: addHistograms(previous.silence, current.silence),
    lateness: addHistograms(previous.lateness, current.lateness),
    links: Array.from({ length: count }, (_, index) => {
      const one = previous.links[index] ?? emptyLink
      const other = current.links[index] ?? emptyLink
      return {
        udp: addPaths(one.udp, other.udp),
        tcp: addPaths(one.tcp, other.tcp),
        roundTrip: addHistograms(one.roundTrip, other.roundTrip),
      }
    }),
  }
}

function addPaths(one: PathStatistics, other: PathStatistics): PathStatistics {
  return {
    sent: one.sent + other.sent,
    heard: one.heard + other.heard,
    lost: one.lost + other.lost,
    late: one.late + other.late,
    jitter: addHistograms(one.jitter, other.jitter),
  }
}

function addHistograms(one: Histogram, other: Histogram): Histogram {
  const counts = new Map<number, number>()
  for (const { belowMs, count } of [...one.buckets, ...other.buckets]) {
    counts.set(belowMs, count + (counts.get(belowMs) ?? 0))
  }
  const buckets = [...counts]
    .map(([belowMs, count]) => ({ belowMs, count }))
    .sort((left, right) => left.belowMs - right.belowMs)
  return histogramOf(buckets, Math.max(one.maxMs, other.maxMs))
}

/** The statistics of the period between two readings of the same links. */
export function statisticsBetween(earlier: BeatStatistics, later: BeatStatistics): BeatStatistics {
  return {
    isRealtime: later.isRealtime,
    silence: histogramBetween(earlier.silence, later.silence),
    lateness: histogramBetween(earlier.lateness, later.lateness),
    links: later.links.map((link, index) => {
      const before = earlier.links[index]
      return before === undefined ? link : linkBetween(before, link)
    }),
  }
}

function linkBetween(earlier: LinkStatistics, later: LinkStatistics): LinkStatistics {
  return {
    udp: pathBetween(earlier.udp, later.udp),
    tcp: pathBetween(earlier.tcp, later.tcp),
    roundTrip: histogramBetween(earlier.roundTrip, later.roundTrip),
  }
}

function pathBetween(earlier: PathStatistics, later: PathStatistics): PathStatistics {
  return {
    sent: later.sent - earlier.sent,
    heard: later.heard - earlier.heard,
    // This counter can decrease: a reordered heartbeat counts as lost until it arrives.
    lost: Math.max(0, later.lost - earlier.lost),
    late: later.late - earlier.late,
    jitter: histogramBetween(earlier.jitter, later.jitter),
  }
}

function histogramBetween(earlier: Histogram, later: Histogram): Histogram {
  const before = new Map(earlier.buckets.map(({ belowMs, count }) => [belowMs, count]))
  const buckets = later.buckets
    .map(({ belowMs, count }) => ({ belowMs, count: count - (before.get(belowMs) ?? 0) }))
    .filter(({ count }) => count > 0)
  // The period's exact maximum is known only if it is the overall one. Otherwise use the upper
  // bound of its highest bucket.
  const top = buckets.at(-1)?.belowMs ?? 0
  return histogramOf(buckets, Math.min(later.maxMs, top))
}

function histogramOf(buckets: Buckets, maxMs: number): Histogram {
  const count = buckets.reduce((sum, bucket) => sum + bucket.count, 0)
  const quantile = (share: number): number => {
    let remaining = Math.ceil(share * count)
    for (const bucket of buckets) {
      remaining -= bucket.count
      if (remaining <= 0) return Math.min(bucket.belowMs, maxMs)
    }
    return maxMs
  }
  return {
    count,
    p50Ms: count === 0 ? 0 : quantile(0.5),
    p99Ms: count === 0 ? 0 : quantile(0.99),
    p999Ms: count === 0 ? 0 : quantile(0.999),
    maxMs: count === 0 ? 0 : maxMs,
    buckets,
  }
}

/** The exclusive upper bound of bucket `index`. */
export function upperBoundMs(
  index: number,
  { linear, perDoubling }: Pick<BeatStatisticsFacts, 'linear' | 'perDoubling'>,
): number {
  if (index < linear) return (index + 1) / microsPerMilli
  const doubling = Math.floor((index - linear) / perDoubling)
  const within = (index - linear) % perDoubling
  const width = (linear / perDoubling) * 2 ** doubling
  return (linear * 2 ** doubling + (within + 1) * width) / microsPerMilli
}
