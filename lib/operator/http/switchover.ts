/**
 * Handles `POST /switchover`, one request at a time. A member that is not primary forwards the
 * request to its peer. The client's address and reason go to the event log.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import { judge } from '../../health/verdict.js'
import { type Instant, peerOf } from '../../util/branded.js'
import type { SwitchoverAnswer, SwitchoverRequest } from '../client.js'
import { counted } from '../text/format.js'
import { forcePeer, forceSelf, isAlreadyPrimary, type SwitchoverParts } from './force.js'
import { noPeerAddress } from './peer-proxy.js'

/** The default of `member.switchover()`. */
const defaultDeadlineMs = 5_000
/** Added to the deadline of a forwarded request, for the peer's promotion and the round trip. */
const forwardMarginMs = 10_000

type TimedRequest = SwitchoverRequest & { readonly deadlineMs: number }

export class SwitchoverHandler {
  readonly #parts: SwitchoverParts
  /** Describes the request in progress. */
  #inProgress: string | undefined

  constructor(parts: SwitchoverParts) {
    this.#parts = parts
  }

  /** `by` is the client's address. Rejects with a `PairError`. */
  async run(request: SwitchoverRequest, by: string | undefined): Promise<SwitchoverAnswer> {
    // Checked first, because during a switchover neither member is primary.
    if (this.#inProgress !== undefined) {
      throw refused(`another is already in progress, ${this.#inProgress}`)
    }
    const { member } = this.#parts
    const { deadlineMs = defaultDeadlineMs } = request
    const status = member.status()
    const { member: self, readiness, counts, epoch, arbiter } = status
    const isPrimary = member.role === 'primary'
    if (request.to === self && (request.force === true ? isAlreadyPrimary(status) : isPrimary)) {
      const says = `member ${self} is already primary in epoch ${epoch}`
      return { from: peerOf(self), to: self, isDone: false, epoch, tookMs: undefined, says }
    }
    if (request.force === true) return this.#force({ ...request, deadlineMs }, by)
    if (!isPrimary) return this.#forward(request, deadlineMs)
    const { canSwitchOver, failover } = judge([status])
    if (!canSwitchOver && failover === 'yes' && arbiter?.isReachable === false) {
      throw refused('the arbiter, which must record the new primary, is unreachable')
    }
    if (!canSwitchOver) throw refused(`the peer cannot take over: ${readiness.because}`)
    if (request.isDryRun !== true) return this.#handOver({ ...request, deadlineMs }, by)
    const outputs = counted(counts.pending, 'output')
    const backlog = `${outputs} and ${counted(counts.unacknowledged, 'frame')}`
    const to = peerOf(self)
    const work =
      failover === 'diverged' || status.mode !== 'paired'
        ? `the results of member ${to} differ, so calls would wait while it receives the state`
        : readiness.because
    const says = `${work}; ${backlog} would have to drain within ${deadlineMs} ms`
    return { from: self, to, isDone: false, epoch: undefined, tookMs: undefined, says }
  }

  async #handOver(request: TimedRequest, by: string | undefined): Promise<SwitchoverAnswer> {
    const { member, eventLog, clock } = this.#parts
    const { deadlineMs, reason } = request
    const from = member.status().member
    const to = peerOf(from)
    this.#inProgress = describeRequest(request, by)
    eventLog.recordAction({ at: clock.wall(), what: 'switchover', by, reason })
    let steppedDownAt: Instant | undefined
    const onRole = () => {
      steppedDownAt = clock.now()
    }
    member.on('role', onRole)
    try {
      const { epoch, tookMs } = await member.switchover({ deadlineMs })
      // Capped, because a stall of this event loop delays only the response, not the peer.
      const silentMs =
        steppedDownAt === undefined ? undefined : Math.min(tookMs, clock.now() - steppedDownAt)
      const says = `member ${to} is primary in epoch ${epoch}, after ${tookMs.toFixed(1)} ms`
      return { from, to, isDone: true, epoch, tookMs, silentMs, says }
    } finally {
      member.off('role', onRole)
      this.#inProgress = undefined
    }
  }

  async #force(request: TimedRequest, by: string | undefined): Promise<SwitchoverAnswer> {
    const { to, deadlineMs } = request
    if (to === undefined) throw refused("force requires 'to'")
    const forced = { ...request, to }
    if (to !== this.#parts.member.status().member) {
      return forcePeer(this.#parts, forced, { by, timeoutMs: deadlineMs + forwardMarginMs })
    }
    if (request.isDryRun === true) return forceSelf(this.#parts, forced, by)
    this.#inProgress = describeRequest(request, by)
    try {
      return await forceSelf(this.#parts, forced, by)
    } finally {
      this.#inProgress = undefined
    }
  }

  async #forward(request: SwitchoverRequest, deadlineMs: number): Promise<SwitchoverAnswer> {
    const { member, peerClient } = this.#parts
    const { role, readiness } = member.status()
    if (peerClient === undefined) {
      throw refused(`this member is ${role} and cannot forward to the peer: ${noPeerAddress}`)
    }
    // Without a primary, the members would forward the request to each other forever.
    const peer = await peerClient.memberStatus().catch((error: unknown) => {
      throw refused(`this member is not primary (${readiness.because}), and ${reasonOf(error)}`)
    })
    if (peer.role !== 'primary') {
      throw refused(`there is no primary at this moment: the members are ${role} and ${peer.role}`)
    }
    return peerClient.switchover(request, deadlineMs + forwardMarginMs)
  }
}

/** Validates a parsed request body. Returns the request, or why it is invalid. */
export function parseSwitchoverRequest(body: unknown): SwitchoverRequest | string {
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    return 'the body must be a JSON object'
  }
  const { to, reason, deadlineMs, isDryRun, force, ...rest }: Record<string, unknown> = { ...body }
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined) {
    return `unknown key '${unknown}'; the keys are to, reason, deadlineMs, isDryRun and force`
  }
  if (to !== undefined && to !== 'a' && to !== 'b') return "to must be 'a' or 'b'"
  if (reason !== undefined && (typeof reason !== 'string' || reason.length > 500)) {
    return 'reason must be a string of at most 500 characters'
  }
  const isInRange = typeof deadlineMs === 'number' && deadlineMs >= 1 && deadlineMs <= 600_000
  if (deadlineMs !== undefined && !isInRange) return 'deadlineMs must be a number from 1 to 600000'
  if (isDryRun !== undefined && typeof isDryRun !== 'boolean') {
    return 'isDryRun must be true or false'
  }
  if (force !== undefined && typeof force !== 'boolean') return 'force must be true or false'
  if (force === true && to === undefined) return "force needs to: 'a' or 'b', the member to promote"
  return { to, reason, deadlineMs: isInRange ? deadlineMs : undefined, isDryRun, force }
}

function describeRequest({ reason }: SwitchoverRequest, by: string | undefined): string {
  return `requested by ${by ?? 'an unknown client'}${reason ? `: ${reason}` : ''}`
}

function refused(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_SWITCHOVER_STATE', `no switchover: ${reason}`)
}
