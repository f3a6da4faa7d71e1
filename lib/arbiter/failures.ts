/**
 * Errors shared by the arbiter clients. `ArbiterPort` documents what each code guarantees. `name`
 * identifies the arbiter to an operator, for example `witness 10.0.0.3:7500`.
 */

import { ClosedError, PairError, reasonOf } from '../api/errors.js'

const checkConnectivity = 'check that it is healthy and that this host can reach it'

/** The request failed and certainly changed nothing. */
export function unreachableError(name: string, cause: unknown): PairError {
  const message = `the arbiter (${name}) is unavailable: ${reasonOf(cause)}; ${checkConnectivity}`
  return new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message, { cause })
}

/** A swap was sent and may or may not have been applied. */
export function unknownOutcomeError(name: string, cause: unknown): PairError {
  const problem = `the arbiter (${name}) may or may not have updated the record`
  const message = `${problem}: ${reasonOf(cause)}; ${checkConnectivity}`
  return new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', message, { cause })
}

/** The arbiter responded, but does not serve this member. */
export function refusedError(name: string, reason: string, remedy: string): PairError {
  const message = `the arbiter (${name}) refused this member: ${reason}; ${remedy}`
  return new PairError('ERR_HOTPAIR_ARBITER_REFUSED', message)
}

/** The stored value cannot be decoded as a record. */
export function invalidRecordError(name: string, reason: string, remedy: string): PairError {
  const message = `the arbiter (${name}) holds an unreadable record: ${reason}; ${remedy}`
  return new PairError('ERR_HOTPAIR_ARBITER_RECORD', message)
}

export function closedError(): ClosedError {
  return new ClosedError('the arbiter client is closed')
}
