/**
 * Maps a channel's own output numbers to those that receivers see (docs/PROTOCOL.md#split-series).
 *
 * The two are equal, unless a series has begun while outputs of the former one were in doubt. Those keep
 * their series and number, and only the later ones count from 1. The outbox, notices and the log go on
 * with the channel's own numbers, so both members and a replay derive the same identities.
 */

import type { HistoryId } from '../../util/branded.js'

/** The outputs after `base`, up to the next span's, count from 1 in `series`. Serialized in snapshots. */
export interface Span {
  readonly series: HistoryId
  readonly base: number
}

interface Spanned {
  readonly sent: number
  /** Ascending. Empty unless the channel has been split. */
  readonly spans: readonly Span[]
}

export function spanOf({ spans }: Spanned, number: number): Span | undefined {
  return spans.length === 0 ? undefined : spans.findLast(({ base }) => base < number)
}

/** What a receiver sees as `Output.number`. */
export function numberInSeries(channel: Spanned, number: number): number {
  return number - (spanOf(channel, number)?.base ?? 0)
}

/** How many outputs precede the series of the first unsent one. */
export function baseOfUnsent(channel: Spanned): number {
  return spanOf(channel, channel.sent + 1)?.base ?? 0
}

/** The last number in the series of the first unsent output. Infinite in the present series. */
export function endOfUnsent({ spans, sent }: Spanned): number {
  const next = spans.length === 0 ? undefined : spans.find(({ base }) => base > sent)
  return next?.base ?? Number.POSITIVE_INFINITY
}

/** Adds `next` to a channel whose present series is `series`, and forgets the spans that are sent. */
export function withSpan(channel: Spanned, series: HistoryId, next: Span): readonly Span[] {
  const known = channel.spans.length > 0 ? channel.spans : [{ series, base: 0 }]
  const spans = [...known.filter(({ base }) => base < next.base), next]
  return spans.filter((_, at) => (spans[at + 1]?.base ?? Number.POSITIVE_INFINITY) > channel.sent)
}
