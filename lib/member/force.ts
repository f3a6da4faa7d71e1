/**
 * Implements `Member.force()`. The core decides whether a member may be forced
 * (`core/roles/force.ts`); this module waits for the result and explains a refusal.
 */

import { PairError } from '../api/errors.js'
import type { ForceOptions } from '../api/member.js'
import { compareStored } from '../core/cold-start.js'
import { mayPeerBeFormer } from '../core/former-folders.js'
import { hasPeerOtherHistory } from '../core/history-order.js'
import { awaitsTail } from '../core/roles/election.js'
import {
  awaitsSecondDisk,
  isDiskInTheWay,
  isPeerWinning,
  isWaiting,
  mayBeForced,
} from '../core/roles/force.js'
import { awaitsConsent } from '../core/roles/outage.js'
import type { State as CoreState } from '../core/state.js'
import { isInterrupted } from '../health/readiness.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import type { Host } from './host.js'

interface ForceTarget<State> {
  readonly host: Host<State>
  readonly isObserver: boolean
  /** Resolves when the member is an active primary in an epoch above `epoch`. */
  readonly untilPrimaryAbove: (epoch: number, signal: AbortSignal) => Promise<void>
}

const pollMs = millis(10)

const overtaken =
  'while the arbiter was being asked, the peer appeared, the record changed or the request was ' +
  'cancelled; check both members before you try again'

const lapses = {
  primary:
    'the witness has just heard a primary, or has just started; check both members before you try again',
  tail: "the witness's log tail may have later calls, but this member cannot fetch them; force it again to give them up",
}

export async function force<State>(
  { host, isObserver, untilPrimaryAbove }: ForceTarget<State>,
  { isDryRun, signal }: ForceOptions,
): Promise<void> {
  if (isObserver) {
    const message = 'this member only observes (`observe: true`) and never becomes primary'
    throw new PairError('ERR_HOTPAIR_FORCE', message)
  }
  // Right after `openMember`, the recovery has yet to begin, and the files may well be empty.
  if (host.server.storage && host.state.role === 'starting' && !host.state.stored) {
    if (await untilRecovered(host, signal)) return
  }
  const { arbitration } = host
  // Programs for 0.3.0 force the primary after a lost record, which it now restores by itself.
  const isRestoring =
    host.state.role === 'primary' &&
    arbitration.wasRecordLost &&
    !isInterrupted(host.state, {}) &&
    (!arbitration.isRecordLost || host.state.mode !== 'paired')
  const isWaiver = mayWaive(host)
  if (isRestoring && !isWaiver) return isDryRun ? undefined : untilRestored(host, signal)
  const { state, coreConfig } = host
  const isAllowed = mayBeForced(state, coreConfig) && !isPeerWinning(state, coreConfig)
  if (!isAllowed && !awaitsConsent(state) && !isWaiver) {
    throw refusal(host.state, refusalReason(host))
  }
  if (isDryRun) return
  signal?.throwIfAborted()
  // A primary that is forced after the arbiter lost its record continues in a new epoch.
  const fromEpoch = host.state.role === 'primary' ? host.state.epoch : 0
  const wait = new AbortController()
  const abort = () => wait.abort(signal?.reason)
  // Check after the core has handled its queue: a listener may call `force()` during a transition.
  const check = () =>
    queueMicrotask(() => {
      if (hasLapsed(host.state, fromEpoch)) wait.abort(refusal(host.state, lapseOf(host.state)))
    })
  const promoted = untilPrimaryAbove(fromEpoch, wait.signal)
  const unwatch = host.arbitration.watch(check)
  signal?.addEventListener('abort', abort)
  host.request({ type: 'force-asked' })
  check()
  try {
    await promoted
    arbitration.wasRecordLost = false
  } catch (reason) {
    host.request({ type: 'force-cancelled' })
    throw reason
  } finally {
    unwatch()
    signal?.removeEventListener('abort', abort)
  }
}

/** A solo primary keeps its second copy for as long as the witness takes it. */
function mayWaive<State>({ state, coreConfig, server }: Host<State>): boolean {
  const { isMissing, isFull } = server.secondCopy ?? {}
  const isServing = state.role === 'primary' && state.mode !== 'paired' && !isMissing && !isFull
  return !isServing && awaitsSecondDisk(state, coreConfig)
}

/** Resolves with whether the member has then become primary by itself. */
async function untilRecovered<State>(
  host: Host<State>,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  for (let { state } = host; state.role === 'starting'; { state } = host) {
    if (state.stored && state.stored.kind !== 'recovering') break
    signal?.throwIfAborted()
    await new Promise<void>((resolve) => systemClock.setTimer(pollMs, resolve))
  }
  return host.state.role === 'primary'
}

async function untilRestored<State>(
  host: Host<State>,
  signal: AbortSignal | undefined,
): Promise<void> {
  while (host.arbitration.isRecordLost) {
    signal?.throwIfAborted()
    if (host.state.role !== 'primary') throw refusal(host.state, overtaken)
    await new Promise<void>((resolve) => systemClock.setTimer(pollMs, resolve))
  }
  host.arbitration.wasRecordLost = false
}

/** The request has failed and is no longer pending. A stopped member rejects with ClosedError. */
function hasLapsed(state: CoreState, fromEpoch: number): boolean {
  if (state.role === 'stopped') return false
  if (state.role === 'primary' && state.epoch > fromEpoch) return false
  if (state.role === 'starting' && state.election?.isForced) return false
  return state.claim === undefined && !('isForced' in state && state.isForced)
}

function lapseOf(state: CoreState): string {
  if (state.role !== 'starting' || state.twoCopies === undefined) return overtaken
  if (state.outage !== undefined)
    return 'the witness is unreachable; start it, or stop the peer and try again'
  if (state.election === undefined) return overtaken
  if (state.stored?.kind === 'recovering' || awaitsTail(state))
    return "the witness's log tail may have later calls; this member continues from it by itself once no primary writes to it"
  const { lapse } = state.election
  return lapse === undefined ? overtaken : lapses[lapse]
}

function refusal({ role }: CoreState, reason: string): PairError {
  return new PairError('ERR_HOTPAIR_FORCE', `this member is ${role} and was not forced: ${reason}`)
}

function refusalReason<State>({ state, coreConfig, arbitration }: Host<State>): string {
  const isStranded =
    arbitration.isRecordLost && (state.role === 'primary' || state.role === 'standby')
  if (state.outage && isInterrupted(state, {})) {
    return 'it needs its peer or the arbiter, which is unreachable; start or restart one of them'
  }
  if (!isWaiting(state) && !isStranded) {
    return 'only a waiting member can be forced; use a switchover to change roles in a working pair'
  }
  if (isDiskInTheWay(state)) {
    return 'it is still recovering, or cannot use its stored state; it never starts empty over that'
  }
  if (state.claim !== undefined) return 'it is waiting for an answer from the arbiter'
  if (isStranded) {
    return 'it does not need the arbiter yet; the primary restores the record, at the latest when the standby is stopped'
  }
  if (state.role === 'starting' && hasPeerOtherHistory(state))
    return 'its peer has another history, which may be the later one; to give that up, stop the peer first'
  if (state.role === 'starting' && mayPeerBeFormer(state, coreConfig.self))
    return 'its peer or the witness may have later calls in another folder; start both with the folders that they last had, or stop the peer first to give up such calls'
  const isWinning = state.role === 'starting' && compareStored(state, coreConfig) === 'wins'
  if (isWinning && (state.twoCopies || state.peer?.presence.hasTwoCopies))
    return 'its peer may still continue with the witness; start the witness, or stop the peer first'
  if (isWinning) return 'it has the better stored state, and needs only its arbiter to continue'
  if (state.peer?.presence.stored?.kind === 'recovered') {
    return 'its peer has a better stored state; force that member, or stop it and move its files away'
  }
  return `its peer is reachable (role ${state.peer?.presence.role}) and is or may become primary`
}
