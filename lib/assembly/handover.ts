/**
 * Prepares a planned change of the primary, by a switchover or a clean stop (docs/PROTOCOL.md#27).
 *
 * A peer with other code, or with a handler that is not deterministic, can differ at any frame. The
 * primary therefore holds its input until the peer is in sync and has matched every frame, by a state
 * transfer if necessary. Only then is the core asked, which changes the roles as in any switchover. A
 * service's state is compared before the input is held, because that takes long if it is large.
 *
 * A service's `deliver` may call the service, and so cannot end while input waits. Before that,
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
/** The part of the deadline that the comparison of a large state may use. */
const comparisonShare = 0.5
const offerEveryMs = 20
/** Without a data link nothing can be verified. After this long, a closing primary steps down anyway. */
const maxUnlinkedMs = 2_000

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
  readonly startFrameNo: number
  /** Set until the core is asked. */
  timer: Timer | undefined
  preparedMs: number
  /** What it waits for: the comparison of the states, running deliveries, or the peer. */
  phase: 'comparing' | 'delivering' | 'holding'
  /** The member closes, and an equal peer takes over from its step-down without a switchover. */
  readonly stepsDown: boolean
  offeredAt: number
  linkedAt: number
}

export class Handover<State> {
  readonly #parts: HandoverParts<State>
  #attempt: Attempt | undefined
  #lastOutcome: SwitchoverOutcome | undefined
  #isClosing = false
  #hasChecked = false
  /** Lets a closing member continue as soon as an attempt has ended. */
  #onEnd: (() => void) | undefined

  constructor(parts: HandoverParts<State>) {
    this.#parts = parts
    parts.server.switchover.check.onVerified = () => {
      if (this.#attempt?.timer) this.#prepare(this.#attempt)
    }
  }

  /** The outcome arrives as a `switchover` event. */
  switchover(deadlineMs: number): void {
    const { runtime, server } = this.#parts
    if (this.#attempt !== undefined) return
    const { match, passesOutputs } = server.versions
    const mayDiffer = match === 'compared' || server.sender.hasFollowerDiverged
    const needsPreparing = mayDiffer || (passesOutputs && this.#isPaired)
    if (needsPreparing && this.#canPeerTakeState) this.#begin(deadlineMs, false)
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
   * Calls `close` once a joining peer has the state, that of a service is verified, and one with other
   * code has the primary role, or after `timeoutMs`. That is within this call if there is nothing to
   * wait for.
   */
  beforeClose(timeoutMs: number, isHopeless: () => boolean, close: () => void): void {
    const { clock, runtime, server } = this.#parts
    const startedAt = clock.now()
    const poll = (): void => {
      this.#onEnd = undefined
      const waitedMs = clock.now() - startedAt
      const remainingMs = timeoutMs - waitedMs
      const isDue = this.#isSwitchoverDue(remainingMs) || this.#isCheckDue(remainingMs)
      const isQueued = server.counts.waiting > 0 && waitedMs < closingQueueMs
      if (isDue && !isQueued) this.#begin(remainingMs, server.versions.isMonitored)
      const isJoining = remainingMs > 0 && isPeerJoining(runtime.state, runtime.config)
      const isWaiting = isDue || this.#attempt !== undefined || (isJoining && !isHopeless())
      if (!isWaiting) return close()
      const timer = clock.setTimer(isDue && isQueued ? preparePollMs : closePollMs, poll)
      this.#onEnd = () => {
        timer.clear()
        clock.defer(poll)
      }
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

  #isCheckDue(remainingMs: number): boolean {
    const { runtime, server } = this.#parts
    if (!server.versions.isMonitored || this.#attempt !== undefined || remainingMs <= 0)
      return false
    if (this.#hasChecked || runtime.state.peer?.condition !== 'alive') return false
    return this.#isPaired || (server.sender.hasFollowerDiverged && this.#canPeerTakeState)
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

  #begin(timeoutMs: number, stepsDown: boolean): void {
    const { clock, server } = this.#parts
    const startedAt = clock.now()
    const attempt: Attempt = {
      ...{ startedAt, deadline: startedAt + timeoutMs, preparedMs: 0, linkedAt: startedAt },
      offeredAt: Number.NEGATIVE_INFINITY,
      failuresBefore: server.sender.failureCount,
      startFrameNo: server.current?.frameNo ?? 0,
      phase: 'comparing',
      stepsDown,
      timer: undefined,
    }
    this.#attempt = attempt
    this.#hasChecked = stepsDown
    this.#prepare(attempt)
  }

  #prepare(attempt: Attempt): void {
    const { clock, runtime, server } = this.#parts
    const { role, peer, link } = runtime.state
    const now = clock.now()
    const remainingMs = attempt.deadline - now
    attempt.timer?.clear()
    attempt.timer = undefined
    attempt.preparedMs = now - attempt.startedAt
    if (link !== undefined) attempt.linkedAt = now
    if (role !== 'primary') return this.#fail(role === 'stopped' ? 'closed' : 'unknown')
    if (attempt.phase === 'comparing') this.#compare(attempt)
    if (attempt.phase === 'delivering') this.#awaitDeliveries(attempt)
    if (attempt.phase === 'holding' && this.#catchUp(attempt)) {
      if (attempt.stepsDown) return this.#end('done')
      const deadline = millis(this.#isClosing ? closingDrainMs : Math.max(1, remainingMs))
      return runtime.post({ type: 'switchover-asked', deadline })
    }
    const hasFailed = server.sender.failureCount - attempt.failuresBefore >= maxFailures
    const isCutOff = attempt.stepsDown && now - attempt.linkedAt > maxUnlinkedMs
    const isLost = peer?.condition !== 'alive' || peer.presence.role === 'stopped' || isCutOff
    if (isLost || hasFailed || (!this.#isPaired && server.versions.migrationError)) {
      return this.#fail('standby-lost')
    }
    if (remainingMs <= 0) return this.#fail('timeout')
    attempt.timer = clock.setTimer(preparePollMs, () => this.#prepare(attempt))
  }

  /** Compares the states while calls are still answered. */
  #compare(attempt: Attempt): void {
    const { switchover, versions } = this.#parts.server
    const { check } = switchover
    const isOpen =
      versions.isVerifiable && this.#isPaired && check.verifiedAt < attempt.startFrameNo
    const hasTime = attempt.preparedMs < comparisonShare * (attempt.deadline - attempt.startedAt)
    if (isOpen && hasTime) return check.isRunning ? undefined : switchover.verify(true)
    if (isOpen) check.cancel()
    attempt.phase = 'delivering'
    // A closing member takes no calls, so waiting would not help a delivery.
    if (versions.passesOutputs && !this.#isClosing) switchover.holdOutputs()
  }

  #awaitDeliveries(attempt: Attempt): void {
    const { switchover, versions } = this.#parts.server
    if (versions.passesOutputs && !this.#isClosing && switchover.isDelivering) return
    attempt.phase = 'holding'
    if (versions.match !== 'equal' || versions.isVerifiable) switchover.holdInput()
  }

  /** Returns whether the peer can take the role without changing a result. */
  #catchUp(attempt: Attempt): boolean {
    const { clock, server } = this.#parts
    const { switchover, versions } = server
    if (!versions.isVerifiable) return versions.match === 'equal' || this.#isReady
    const { isRunning, isStateSmall } = switchover.check
    if (this.#isPaired) {
      if (switchover.isVerified) return attempt.stepsDown || this.#isReady
      if (!isRunning) switchover.verify(isStateSmall)
    } else if (clock.now() - attempt.offeredAt >= offerEveryMs) {
      attempt.offeredAt = clock.now()
      switchover.offerState()
    }
    return false
  }

  #fail(outcome: SwitchoverOutcome): void {
    const { clock, runtime, emit } = this.#parts
    const { state } = runtime
    const tookMs = clock.now() - (this.#attempt?.startedAt ?? 0)
    const isSwitchover = this.#attempt?.stepsDown !== true
    this.#end(outcome)
    if (isSwitchover)
      emit({ type: 'switchover', outcome, epoch: 'epoch' in state ? state.epoch : noEpoch, tookMs })
  }

  /** A closing primary keeps the input held, so that its peer stays in sync until it steps down. */
  #end(outcome: SwitchoverOutcome): void {
    this.#attempt?.timer?.clear()
    this.#attempt = undefined
    this.#lastOutcome = outcome
    this.#parts.server.switchover.release({ keepsInput: this.#isClosing })
    const onEnd = this.#onEnd
    this.#onEnd = undefined
    onEnd?.()
  }
}
