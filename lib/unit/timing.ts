/** Compares heartbeat timings. */

import type { HeartbeatTiming } from '../ports/heartbeat.js'

export function isSameTiming(one: HeartbeatTiming, other: HeartbeatTiming): boolean {
  return (
    one.heartbeatMs === other.heartbeatMs &&
    one.windowMs === other.windowMs &&
    one.hangAfterMs === other.hangAfterMs
  )
}
