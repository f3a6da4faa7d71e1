/**
 * S5: the log of one in-sync member is a prefix of its peer's, and their final states are equal.
 * Reads both application states and computes its own digests.
 */

import { createHash } from 'node:crypto'
import { serialize } from 'node:v8'
import { logOf, type State } from '../swarm/app.js'
import type { Findings } from './violation.js'

export function checkLogs(findings: Findings, primary: State, standby: State, what: string): void {
  const log = logOf(primary)
  const other = logOf(standby)
  const shorter = Math.min(log.length, other.length)
  if (Buffer.compare(bytesOf(log, shorter), bytesOf(other, shorter)) === 0) return
  const at = other.findIndex((id, index) => log[index] !== id)
  findings.report('S5', `${what}: frame ${at + 1} differs between the members`)
}

export function checkFinalStates(findings: Findings, primary: State, standby: State): void {
  checkLogs(findings, primary, standby, 'at the end')
  const lag = logOf(primary).length - logOf(standby).length
  if (lag !== 0) return findings.report('S5', `at the end the standby is ${lag} frames behind`)
  if (digestOf(primary) === digestOf(standby)) return
  findings.report('S5', 'at the end the two states have different digests')
}

function bytesOf(log: Uint32Array, count: number): Uint8Array {
  return new Uint8Array(log.buffer, log.byteOffset, count * 4)
}

/** Typed arrays and nothing else, so bytes are equal where values are. */
function digestOf(state: State): string {
  const { sums, now, due, ballast, doubles = [] } = state
  const values = [
    logOf(state).slice(),
    sums,
    now,
    due,
    ballast,
    new Float64Array(doubles),
    typeof state.poison,
  ]
  return createHash('sha256').update(serialize(values)).digest('hex')
}
