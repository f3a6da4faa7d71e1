/**
 * A model application: it keeps running statistics of every numeric field in its JSON inputs, and
 * sends an output for each outlier.
 *
 * The state is plain data, so hotpair can copy it to the standby. `process` is deterministic: it
 * depends only on the state and the frame, so both members compute the same state and outputs. It
 * reads no clock, uses no random numbers and awaits nothing. It counts a malformed record instead
 * of throwing.
 */

import type { PlainApp } from 'hotpair'

/** Running statistics of one field, by Welford's numerically stable one-pass algorithm. */
export interface FieldStatistics {
  count: number
  mean: number
  /** Sum of the squared distances from the mean. */
  squares: number
  min: number
  max: number
}

export interface Statistics {
  records: number
  /** The number of records that were not JSON objects. */
  unreadable: number
  readonly fields: Map<string, FieldStatistics>
}

/** A field needs this many earlier values before a value can count as an outlier. */
const minSamples = 30
/** An outlier is more than this many standard deviations from the mean. */
const outlierDeviations = 2
/** Bounds the size of the state, whatever the input. Further fields are ignored. */
const maxFields = 1000

const decoder = new TextDecoder()
const encoder = new TextEncoder()

/** The deterministic part of the application. The caller adds `deliver`, which does the I/O. */
export const statistics: Pick<PlainApp<Statistics>, 'init' | 'process'> = {
  init: () => ({ records: 0, unreadable: 0, fields: new Map() }),

  process(state, frame, ctx) {
    const record = parse(frame.data)
    state.records++
    if (record === undefined) state.unreadable++
    for (const [field, value] of Object.entries(record ?? {})) {
      if (typeof value !== 'number') continue
      const stats = statisticsOf(state, field)
      if (stats === undefined) continue
      const { count, mean } = stats
      const deviation = Math.sqrt(stats.squares / count)
      if (count >= minSamples && Math.abs(value - mean) > outlierDeviations * deviation) {
        const outlier = { field, value, mean, deviation, count, record: state.records }
        ctx.send(encoder.encode(JSON.stringify(outlier)), { channel: 'outlier' })
      }
      add(stats, value)
    }
  },
}

function parse(data: Uint8Array): object | undefined {
  try {
    const record: unknown = JSON.parse(decoder.decode(data))
    return typeof record === 'object' && record !== null ? record : undefined
  } catch {
    return undefined
  }
}

function statisticsOf({ fields }: Statistics, field: string): FieldStatistics | undefined {
  const stats = fields.get(field)
  if (stats !== undefined || fields.size >= maxFields) return stats
  const empty = { count: 0, mean: 0, squares: 0, min: Infinity, max: -Infinity }
  fields.set(field, empty)
  return empty
}

function add(stats: FieldStatistics, value: number): void {
  const delta = value - stats.mean
  stats.count++
  stats.mean += delta / stats.count
  stats.squares += delta * (value - stats.mean)
  stats.min = Math.min(stats.min, value)
  stats.max = Math.max(stats.max, value)
}
