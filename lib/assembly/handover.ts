/**
 * Prepares a planned change of the primary, by a switchover or a clean stop (docs/PROTOCOL.md#27).
 *
 * A peer with other code can fall out of sync at any frame. The primary therefore holds its input
 * until the peer is in sync and has matched every frame, by a state transfer if necessary. Only then
 * is the core asked, which changes the roles as in any switchover.
 *
 * A service's `deliver` may call the service, and so cannot end while input waits. Before all else,
 * its primary therefore starts no further output and lets the running ones end (docs/PROTOCOL.md#17).
 */

import type { SwitchoverOutcome } from '../api/events.js'
import { isPeerJoining } from '../core/last-copy.js'
import { noEpoch } from '../core/transition.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { Runtime } from '../runtime/runtime.js'
import type { Server } from '../server/server.js'
import { millis } from '../util/branded.js'

const preparePollMs = millis(1)
const closePollMs = millis(10)
/** How long a closing primary lets its outputs drain for a switchover. It then steps down instead. */
const closingDrainMs = 2_000
/** How long it lets queued inputs be numbered, which would otherwise be rejected. */
const closingQueueMs = 100
/** A transfer that has failed this often with the input held will not succeed. */
const maxFailures = 2

type SwitchoverEvent = Extract<UntimedEvent, { type: 'switchover' }>

interface HandoverParts<State> {
  readonly clock: ClockPort
  readonly runtime: Pick<Runtime, 'state' | 'config' | 'post'>
  readonly server: Server<State>
  readonly emit: (event: UntimedEvent) => void
}

/** A switchover for which input or outputs are held. */
interface Attempt {
  readonly startedAt: number
  readonly deadline: number
  readonly failuresBefore: number
  /** Set until the core is asked. */
  timer: Timer | undefined
  preparedMs: number
  awaitsDeliveries: boolean
}

export class Handover<State> {
  readonly #parts: HandoverParts<State>
  #attempt: Attempt | undefined
  #lastOutcome: SwitchoverOutcome | undefined
  #isClosing = false

  constructor(parts: HandoverParts<State>) {
    this.#parts = parts
  }

  /** The outcome arrives as a `switchover` event. */
  switchover(deadlineMs: number): void {
    const { runtime, server } = this.#parts
    if (this.#attempt !== undefined) return
    const { match, passesOutputs } = server.versions
    const needsPreparing = match === 'compared' || (passesOutputs && this.#isPaired)
    if (needsPreparing && this.#canPeerTakeState) this.#begin(deadlineMs)
    else runtime.post({ type: 'switchover-asked', deadline: millis(deadlineMs) })
  }

  cancel(): void {
    if (this.#attempt?.timer) this.#fail('cancelled')
    else this.#parts.runtime.post({ type: 'switchover-cancelled' })
  }

  /** Takes the core's report, and returns it with the time of the preparation added. */
  onOutcome(event: SwitchoverEvent): SwitchoverEvent {
    const attempt = this.#attempt
    if (attempt === undefined || attempt.timer !== undefined) return event
    this.#end(event.outcome)
    return { ...event, tookMs: event.tookMs + attempt.preparedMs }
  }

  /**
   * Calls `close` once a joining peer has the state, and one with other code also the primary role,
   * or after `timeoutMs`. That is within this call if there is nothing to wait for.
   */
  beforeClose(timeoutMs: number, isHopeless: () => boolean, close: () => void): void {
    const { clock, runtime, server } = this.#parts
    const startedAt = clock.now()
    const poll = (): void => {
      const waitedMs = clock.now() - startedAt
      const remainingMs = timeoutMs - waitedMs
      const isDue = this.#isSwitchoverDue(remainingMs)
      const isQueued = server.counts.waiting > 0 && waitedMs < closingQueueMs
      if (isDue && !isQueued) this.#begin(remainingMs)
      const isJoining = remainingMs > 0 && isPeerJoining(runtime.state, runtime.config)
      const isWaiting = isDue || this.#attempt !== undefined || (isJoining && !isHopeless())
      if (isWaiting) clock.setTimer(closePollMs, poll)
      else close()
    }
    this.#isClosing = true
    this.#lastOutcome = undefined
    poll()
  }

  #isSwitchoverDue(remainingMs: number): boolean {
    const isNeeded = this.#parts.server.versions.match !== 'equal' && this.#canPeerTakeState
    if (!isNeeded || this.#attempt !== undefined) return false
    if (this.#lastOutcome === undefined) return remainingMs > 0 || this.#isReady
    return remainingMs > 0 && !this.#parts.server.switchover.isAcknowledged
  }

  /** Whether this member is the primary, and its peer is in sync or could be brought in sync. */
  get #canPeerTakeState(): boolean {
    const { runtime, server } = this.#parts
    const { role, peer, link } = runtime.state
    if (role !== 'primary' || peer?.condition !== 'alive' || link !== peer.incarnation) return false
    if (!['loading', 'standby'].includes(peer.presence.role) || server.isPeerObserver) return false
    if (this.#isPaired) return true
    const { isStuck, isFollowerWaiting } = server.sender
    return server.versions.migrationError === undefined && (isFollowerWaiting || !isStuck)
  }

  get #isPaired(): boolean {
    const { state } = this.#parts.runtime
    return state.role === 'primary' && state.mode === 'paired'
  }

  get #isReady(): boolean {
    const { runtime, server } = this.#parts
    const isIdle = runtime.state.claim === undefined
    return this.#isPaired && isIdle && server.switchover.isAcknowledged
  }

  #begin(timeoutMs: number): void {
    const { clock, server } = this.#parts
    const startedAt = clock.now()
    const times = { startedAt, deadline: startedAt + timeoutMs, preparedMs: 0 }
    // A closing member takes no calls, so waiting would not help a delivery.
    const awaitsDeliveries = server.versions.passesOutputs && !this.#isClosing
    const failuresBefore = server.sender.failureCount
    const attempt = { ...times, failuresBefore, awaitsDeliveries, timer: undefined }
    this.#attempt = attempt
    if (awaitsDeliveries) server.switchover.holdOutputs()
    else server.switchover.holdInput()
    this.#prepare(attempt)
  }

  #prepare(attempt: Attempt): void {
    const { clock, runtime, server } = this.#parts
    const { role, peer } = runtime.state
    const remainingMs = attempt.deadline - clock.now()
    attempt.timer = undefined
    attempt.preparedMs = clock.now() - attempt.startedAt
    if (role !== 'primary') return this.#fail(role === 'stopped' ? 'closed' : 'unknown')
    const isEqual = server.versions.match === 'equal'
    if (attempt.awaitsDeliveries && (this.#isClosing || !server.switchover.isDelivering)) {
      attempt.awaitsDeliveries = false
      if (!isEqual) server.switchover.holdInput()
    }
    if (!attempt.awaitsDeliveries && (isEqual || this.#isReady)) {
      const deadline = millis(this.#isClosing ? closingDrainMs : Math.max(1, remainingMs))
      return runtime.post({ type: 'switchover-asked', deadline })
    }
    const hasFailed = server.sender.failureCount - attempt.failuresBefore >= maxFailures
    const isLost = peer?.condition !== 'alive' || peer.presence.role === 'stopped'
    if (isLost || hasFailed || (!this.#isPaired && server.versions.migrationError)) {
      return this.#fail('standby-lost')
    }
    if (remainingMs <= 0) return this.#fail('timeout')
    attempt.timer = clock.setTimer(preparePollMs, () => this.#prepare(attempt))
  }

  #fail(outcome: SwitchoverOutcome): void {
    const { clock, runtime, emit } = this.#parts
    const { state } = runtime
    const tookMs = clock.now() - (this.#attempt?.startedAt ?? 0)
    this.#end(outcome)
    emit({ type: 'switchover', outcome, epoch: 'epoch' in state ? state.epoch : noEpoch, tookMs })
  }

  /** A closing primary keeps the input held, so that its peer stays in sync until it steps down. */
  #end(outcome: SwitchoverOutcome): void {
    this.#attempt?.timer?.clear()
    this.#attempt = undefined
    this.#lastOutcome = outcome
    this.#parts.server.switchover.release({ keepsInput: this.#isClosing })
  }
}
