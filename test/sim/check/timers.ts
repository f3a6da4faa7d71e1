/**
 * Every timer fires exactly once, and only after it was set, according to the log of the final
 * primary. The application checks due times and their order as each timer fires.
 */

import { describeInput, type Inputs, isTimer, timerOf } from '../swarm/order.js'
import type { Findings } from './violation.js'

/** Requires: more than the longest delay has passed since the last input. */
export function checkTimers(findings: Findings, log: Uint32Array, inputs: Inputs): void {
  const fired = new Set<number>()
  const set = new Set<number>()
  for (const id of log) {
    if (!isTimer(id)) {
      if (inputs.byId(id).timerMs !== undefined) set.add(timerOf(id))
      continue
    }
    if (fired.has(id)) findings.report('timers', `${describeInput(id)} has fired twice`)
    if (!set.has(id)) findings.report('timers', `${describeInput(id)} fires before it is set`)
    fired.add(id)
  }
  for (const id of set) {
    if (fired.has(id)) continue
    findings.report('timers', `${describeInput(id)} has never fired`)
    return
  }
}
