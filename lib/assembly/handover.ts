/**
 * Prepares a planned change of the primary, by a switchover or a clean stop (docs/PROTOCOL.md#comparing-results).
 *
 * A peer with other code, or with a handler that is not deterministic, can differ at any frame. The
 * primary therefore holds its input until the peer is in sync and has matched every frame, by a state
 * transfer if necessary. Only then is the core asked, which changes the roles as in any switchover. A
 * service's state is compared before the input is held, because that takes long if it is large.
 *
 * A service's `deliver` may call the service, and so cannot end while input waits. Before that,
 * its primary therefore starts no further output and lets the running ones end (docs/PROTOCOL.md#switchover).
 *
 * A service's clients move to the standby before input is held, so that only that member has their
 * waiting calls.
 *
 * A standby whose event loop hangs still acknowledges frames, so every handover begins with a probe.
 */

import type { SwitchoverOutcome } from '../api/events.js'
import type { CoreInput } from '../core/event.js'
import {
  hasClaimedAfterExit,
  holdsLastCopy,
  isAskingStandby,
  isPeerCutOff,
  isPeerExcluded,
  isPeerJoining,
  isPeerReturning,
  mayStillResume,
} from '../core/last-copy.js'
import { isInSplitBrain, isRivalIdle } from '../core/roles/split-brain.js'
import type { State as CoreState } from '../core/state.js'
import { noEpoch } from '../core/transition.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { Runtime } from '../runtime/runtime.js'
import type { Server } from '../server/server.js'
import { comparesBeforeAck, expectsEqualState } from '../server/verification/policy.js'
import { type Epoch, millis } from '../util/branded.js'
import {
  closingDrainMs,
  isStored,
  nextStopStep,
  type StopFacts,
  type StopPhase,
} from './stop-plan.js'

const preparePollMs = millis(1)
const closePollMs = millis(10)
/** A transfer that has failed this often with the input held will not succeed. */
const maxFailures = 2
/** The part of the deadline that the comparison of a large state may use. */
const comparisonShare = 0.5
const offerEveryMs = 20
/** The part of the remaining time that clients may use to move. */
const redirectShare = 0.25
/** They get only this long if outputs wait for them. */
const maxHeldOutputMs = 5
/** How long an attempt or a stop waits for a peer that is cut off, hangs or cannot write. */
const maxUnfitMs = 2_000

type SwitchoverEvent = Extract<UntimedEvent, { type: 'switchover' }>

interface HandoverParts<State> {
  readonly clock: ClockPort
  readonly runtime: Pick<Runtime, 'state' | 'config' | 'post' | 'reconfigure'>
  readonly server: Server<State>
  readonly emit: (event: UntimedEvent) => void
  readonly peerLoopStallMs: () => number
  readonly isPeerStandby: (epoch: Epoch) => boolean
}

export interface StopRequest {
  readonly timeoutMs: number
  /** A connector sends the outputs, and needs no calls for that. */
  readonly hasBrokerOutput?: boolean | undefined
  isArbiterUnavailable(): boolean
  isPeerRefused?(): boolean
  refuseCalls(): void
  /** Called just before the core stops. `isUnanswered`: the standby's event loop has not answered. */
  onStop?(isUnanswered: boolean): void
}

/**
 * - `plain`: a switchover that needs only the standby's answer. Input waits for that, up to a window.
 * - `prepared`: one that needs a comparison, a transfer or the end of deliveries.
 * - `step-down`: the member closes, and an equal peer takes over without a switchover.
 */
type AttemptKind = 'plain' | 'prepared' | 'step-down'

interface Attempt {
  readonly kind: AttemptKind
  /** The first probe whose answer counts. */
  readonly probeNo: number
  readonly startedAt: number
  readonly deadline: number
  readonly failuresBefore: number
  readonly startFrameNo: number
  /** For the next step of the preparation. */
  timer: Timer | undefined
  preparedMs: number
  /** What it waits for: the probe, the comparison of the states, running deliveries, clients, the peer, or the core. */
  phase: 'asking' | 'comparing' | 'delivering' | 'redirecting' | 'holding' | 'switching'
  /** When the clients were sent to the standby, and how long they get. */
  redirect: { readonly from: number; readonly ms: number }
  offeredAt: number
  /** When the peer was last able to get in sync. */
  fitAt: number
}

/** One phase of a clean stop. */
interface Stop {
  readonly phase: StopPhase
  readonly request: StopRequest
  readonly since: number
  /** The first probe whose answer counts. */
  readonly probeNo: number
  /** When the peer was last able to become the standby. */
  peerFitAt: number
  /** An attempt has ended. */
  hasTried: boolean
  /** For the next step. Undefined once the core has been asked to stop. */
  timer?: Timer | undefined
}

export class Handover<State> {
  readonly #parts: HandoverParts<State>
  #attempt: Attempt | undefined
  #stop: Stop | undefined
  /** The last attempt was a `step-down`. */
  #hasChecked = false
  #peerLostAt = Number.NEGATIVE_INFINITY
  /** When this member was fenced while it asked its standby to step down. */
  #fencedAskingAt = Number.NEGATIVE_INFINITY
  /** The last verdict has followed `unreachable`. A firewall may have caused it. */
  #wasCutOff = false
  /** The last verdict was `process-gone` for the standby, during the stop. The same holds. */
  #isLossDoubted = false
  /** Until when a member that has stepped down from `epoch` waits for the takeover. */
  #takeover: { readonly epoch: Epoch; readonly deadline: number } | undefined

  constructor(parts: HandoverParts<State>) {
    this.#parts = parts
    parts.server.switchover.check.onVerified = () => {
      if (this.#preparing) this.#prepare(this.#preparing)
    }
    parts.server.replicator.probe.onAnswered = () => {
      if (this.#attempt?.phase === 'asking') this.#prepare(this.#attempt)
      else this.#wakeStop()
    }
  }

  /** The attempt, until the core is asked. */
  get #preparing(): Attempt | undefined {
    return this.#attempt?.phase === 'switching' ? undefined : this.#attempt
  }

  /** See `Assembly.brokenInvariant`. */
  brokenInvariant(): string | undefined {
    const attempt = this.#attempt
    const { isInputHeld, areOutputsHeld } = this.#parts.server.switchover
    if (attempt === undefined) {
      const isHeld = areOutputsHeld || (isInputHeld && !this.isClosing)
      return isHeld ? 'inputs or outputs are held without a handover' : undefined
    }
    if ((attempt.phase === 'switching') !== (attempt.timer === undefined))
      return `a handover that is ${attempt.phase} has ${attempt.timer ? 'a' : 'no'} next step`
    return attempt.kind === 'step-down' && !this.isClosing
      ? 'a member steps down without closing'
      : undefined
  }

  /** The outcome arrives as a `switchover` event. */
  switchover(deadlineMs: number): void {
    const { runtime, server } = this.#parts
    if (this.#attempt !== undefined) return
    const { mode, handover } = server.versions.policy
    const mayDiffer = comparesBeforeAck(mode) || server.sender.hasFollowerDiverged
    const needsPreparing = mayDiffer || (handover !== 'drained' && this.#isPaired)
    if (needsPreparing && this.#canPeerTakeState) this.#begin(deadlineMs, 'prepared')
    else if (this.#isPaired) this.#begin(deadlineMs, 'plain')
    else runtime.post({ type: 'switchover-asked', deadline: millis(deadlineMs) })
  }

  cancel(): void {
    if (this.#preparing) this.#fail('cancelled')
    else this.#parts.runtime.post({ type: 'switchover-cancelled' })
  }

  /** Takes the core's report, and returns it with the time of the preparation added. */
  onOutcome(event: SwitchoverEvent): SwitchoverEvent {
    const attempt = this.#attempt
    if (attempt?.phase !== 'switching') return event
    this.#end()
    return { ...event, tookMs: event.tookMs + attempt.preparedMs }
  }

  /** Call it after each step of the core, before its effects. */
  onStep(from: CoreState, input: CoreInput, to: CoreState): void {
    if (input.type === 'found') {
      this.#wasCutOff = from.peer?.condition === 'unreachable'
      if (!this.#wasCutOff) this.#peerLostAt = this.#parts.clock.now()
      this.#isLossDoubted = this.#stop !== undefined && hasClaimedAfterExit(to)
    }
    if (to.role !== 'fenced') this.#fencedAskingAt = Number.NEGATIVE_INFINITY
    else if (isAskingStandby(from)) this.#fencedAskingAt = this.#parts.clock.now()
    // A closing member leaves a split brain before it has announced its work. Otherwise a peer with
    // answered calls of its own might yield to it, or halt.
    const hasMetRival = to.role === 'fenced' && isInSplitBrain(to) && to.weight === undefined
    if (!hasMetRival || !this.isClosing || !this.#stop?.timer) return
    const { server } = this.#parts
    const mayYield = server.versions.peerSupports('displacedRivals') && isRivalIdle(to, server.work)
    if (mayYield && !isStored(this.#stopFacts(this.#stop))) return
    if (this.#preparing) this.#fail('standby-lost')
    this.#continueStop(this.#stop)
  }

  get isStopping(): boolean {
    return this.#stop !== undefined
  }

  /** A clean stop has reached the point at which calls are refused. */
  get isClosing(): boolean {
    return this.#stop?.phase === 'closing'
  }

  /**
   * The core has stopped, and its heartbeats must continue. Without an arbiter, a standby that stalls
   * before it has taken over trusts the step-down only from a heartbeat that was sent after the stall.
   */
  get awaitsTakeover(): boolean {
    const { clock, isPeerStandby } = this.#parts
    const takeover = this.#takeover
    return (
      takeover !== undefined && clock.now() < takeover.deadline && isPeerStandby(takeover.epoch)
    )
  }

  /** Stops the core, within this call if there is nothing to wait for. Idempotent. */
  stop(request: StopRequest): void {
    if (this.#stop !== undefined) return
    if (this.#preparing?.kind === 'plain') this.#fail('closed')
    this.#continueStop(this.#enter('serving', request))
  }

  #enter(phase: StopPhase, request: StopRequest): Stop {
    const since = this.#parts.clock.now()
    const probeNo = this.#parts.server.replicator.probe.nextNo
    this.#stop = { phase, request, since, probeNo, peerFitAt: since, hasTried: false }
    return this.#stop
  }

  #continueStop(stop: Stop): void {
    const { clock, runtime, server } = this.#parts
    const { request } = stop
    const next = () => this.#continueStop(this.#stop ?? stop)
    stop.timer?.clear()
    stop.timer = undefined
    const isSolo = runtime.state.role === 'primary' && !this.#isPaired
    if (!isSolo || !(this.#isPeerBlocked || request.isArbiterUnavailable()))
      stop.peerFitAt = clock.now()
    const facts = this.#stopFacts(stop)
    const step = nextStopStep(stop.phase, facts)
    runtime.reconfigure({ isDiscarding: !isStored(facts) })
    if (step === 'stop') {
      if (facts.isHandingOver && this.#preparing) this.#fail('standby-lost')
      const { state, config } = runtime
      if (state.role === 'primary' && this.#isPaired && !config.hasArbiter && !isStored(facts))
        this.#takeover = { epoch: state.epoch, deadline: stop.since + request.timeoutMs }
      request.onStop?.(facts.isUnanswered)
      return runtime.post({ type: 'close-asked' })
    }
    if (step === 'refuse-calls') {
      this.#enter('closing', request)
      request.refuseCalls()
      runtime.reconfigure({ isClosing: true })
      return next()
    }
    if (step === 'pass-outputs') {
      this.#enter('passing', request)
      if (!server.stepDownIfBlocked() && !request.isArbiterUnavailable())
        this.switchover(Math.min(closingDrainMs, request.timeoutMs))
      return next()
    }
    if (step === 'hand-over')
      this.#begin(
        facts.timeoutMs - facts.waitedMs,
        server.versions.policy.mode === 'results-after-ack' ? 'step-down' : 'prepared',
      )
    stop.timer = clock.setTimer(step === 'drain' ? preparePollMs : closePollMs, next)
  }

  #stopFacts(stop: Stop): StopFacts {
    const { request } = stop
    const { clock, runtime, server } = this.#parts
    const { state, config } = runtime
    const { versions, sender, counts, causes } = server
    const hasSuccessor = this.#canPeerTakeState && (this.#isPaired || server.awaitsHandover)
    const mayNeedCalls =
      server.isPrimary && versions.policy.handover !== 'drained' && !request.hasBrokerOutput
    const reliesOnStandby = this.isClosing && this.#isPaired && !holdsLastCopy(state)
    return {
      waitedMs: stop.phase === 'serving' ? 0 : clock.now() - stop.since,
      timeoutMs: request.timeoutMs,
      hasOutputsToPass: hasSuccessor && mayNeedCalls && counts.pending > 0,
      isHandingOver: this.#attempt !== undefined && this.#attempt.kind !== 'plain',
      isFenced: state.role === 'fenced',
      peerNeeds: this.#peerNeeds,
      hasTried: stop.hasTried,
      isAcknowledged: server.switchover.isAcknowledged,
      isReady: this.#isReady,
      hasQueuedInput: counts.waiting > 0,
      isPeerJoining: isPeerJoining(state, config) && !sender.isStuck && !request.isPeerRefused?.(),
      mayPeerReturn: this.#mayPeerReturn(request.timeoutMs),
      awaitsClaim:
        hasClaimedAfterExit(state) && counts.pending > 0 && !request.isArbiterUnavailable(),
      isPeerStalled: clock.now() - stop.peerFitAt > maxUnfitMs,
      isUnanswered: reliesOnStandby && !this.#hasAnswered(stop.probeNo),
      ackTimeoutMs: config.ackTimeout,
      hasStorage: server.storage !== undefined,
      isDiskFailing: Boolean(causes['storage-failing'] ?? causes['storage-blocking']),
    }
  }

  #mayPeerReturn(timeoutMs: number): boolean {
    const { clock, runtime } = this.#parts
    const { state, config } = runtime
    const isRecent = (at: number) => clock.now() - at < timeoutMs
    // The claim may exclude a living standby, and one that hears the request gives up its own.
    const isAtRisk = (this.#wasCutOff || isAskingStandby(state)) && state.outage !== 'lasting'
    if (hasClaimedAfterExit(state) && isAtRisk) return true
    if (isRecent(this.#fencedAskingAt) && mayStillResume(state)) return true
    const isDoubted = this.#wasCutOff || this.#isLossDoubted
    const mayBeAlive = isPeerCutOff(state, config) || (isDoubted && isPeerExcluded(state, config))
    return (isRecent(this.#peerLostAt) && mayBeAlive) || isPeerReturning(state, config)
  }

  /** Asks if necessary. Where that is impossible, no thread acknowledges, and heartbeats must do. */
  #hasAnswered(probeNo: number): boolean {
    const { server, peerLoopStallMs } = this.#parts
    const { probe } = server.replicator
    return probe.canAsk ? probe.confirm(probeNo) : peerLoopStallMs() === 0
  }

  get #peerNeeds(): StopFacts['peerNeeds'] {
    const { runtime, server } = this.#parts
    if (!expectsEqualState(server.versions.policy.mode))
      return this.#canPeerTakeState ? 'role' : undefined
    const isAlive = runtime.state.peer?.condition === 'alive'
    const follows = this.#isPaired || (server.sender.hasFollowerDiverged && this.#canPeerTakeState)
    const isDue =
      server.versions.policy.mode === 'results-after-ack' && isAlive && follows && !this.#hasChecked
    return isDue ? 'verification' : undefined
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

  #begin(timeoutMs: number, kind: AttemptKind): void {
    const { clock, server } = this.#parts
    const startedAt = clock.now()
    const attempt: Attempt = {
      ...{ startedAt, deadline: startedAt + timeoutMs, preparedMs: 0, fitAt: startedAt },
      redirect: { from: 0, ms: 0 },
      offeredAt: Number.NEGATIVE_INFINITY,
      failuresBefore: server.sender.failureCount,
      startFrameNo: server.current?.frameNo ?? 0,
      // A closing member has asked already.
      phase: this.isClosing && kind !== 'plain' ? 'comparing' : 'asking',
      kind,
      probeNo: server.replicator.probe.nextNo,
      timer: undefined,
    }
    this.#attempt = attempt
    this.#hasChecked = kind === 'step-down'
    if (kind === 'plain') server.switchover.holdInput()
    this.#prepare(attempt)
  }

  #prepare(attempt: Attempt): void {
    const { clock, runtime, server } = this.#parts
    const { role, peer } = runtime.state
    const now = clock.now()
    const remainingMs = attempt.deadline - now
    attempt.timer?.clear()
    attempt.timer = undefined
    attempt.preparedMs = now - attempt.startedAt
    if (!this.#isPeerUnfit(attempt)) attempt.fitAt = now
    if (role !== 'primary') return this.#fail(role === 'stopped' ? 'closed' : 'unknown')
    // A stop cannot be refused. Its successor then begins no rewrite.
    if (server.peerCauses['rehearsal-failed'] && this.#stop === undefined)
      return this.#fail('not-possible')
    if (attempt.phase === 'asking') this.#awaitAnswer(attempt)
    if (attempt.phase !== 'asking' && attempt.kind === 'plain')
      return this.#askCore(attempt, remainingMs)
    if (attempt.phase === 'comparing') this.#compare(attempt)
    if (attempt.phase === 'delivering') this.#awaitDeliveries(attempt)
    if (attempt.phase === 'redirecting') this.#awaitClients(attempt)
    // A listener of a failed transfer may have cancelled it.
    if (attempt !== this.#attempt) return
    if (attempt.phase === 'holding' && this.#catchUp(attempt)) {
      return attempt.kind === 'step-down' ? this.#end() : this.#askCore(attempt, remainingMs)
    }
    const hasFailed = server.sender.failureCount - attempt.failuresBefore >= maxFailures
    const isUnfit = now - attempt.fitAt > maxUnfitMs
    const isLost = peer?.condition !== 'alive' || peer.presence.role === 'stopped' || isUnfit
    if (isLost || hasFailed || (!this.#isPaired && server.versions.migrationError)) {
      return this.#fail('standby-lost')
    }
    if (remainingMs <= 0) return this.#fail('timeout')
    attempt.timer = clock.setTimer(preparePollMs, () => this.#prepare(attempt))
  }

  #awaitAnswer(attempt: Attempt): void {
    const { runtime, server } = this.#parts
    if (!this.#isPaired || this.#hasAnswered(attempt.probeNo)) attempt.phase = 'comparing'
    // Either the core pauses input next, or the standby is too slow for calls to wait.
    const isOver = attempt.phase !== 'asking' || attempt.preparedMs >= runtime.config.window
    if (attempt.kind === 'plain' && isOver) server.switchover.release({ keepsInput: false })
  }

  #askCore(attempt: Attempt, remainingMs: number): void {
    attempt.phase = 'switching'
    const deadline = millis(this.isClosing ? closingDrainMs : Math.max(1, remainingMs))
    this.#parts.runtime.post({ type: 'switchover-asked', deadline })
  }

  /** A closing primary answers no calls anyway. It gives up only a verification without a link. */
  #isPeerUnfit({ kind }: Attempt): boolean {
    if (!this.isClosing) return this.#isPeerBlocked
    return kind === 'step-down' && this.#parts.runtime.state.link === undefined
  }

  /** The peer is cut off, hangs or cannot write. */
  get #isPeerBlocked(): boolean {
    const { runtime, server } = this.#parts
    const { peer, link } = runtime.state
    if (link === undefined || peer?.hungIn !== undefined) return true
    return !this.#isPaired && server.peerCauses['storage-blocking'] !== undefined
  }

  /** Compares the states while calls are still answered. */
  #compare(attempt: Attempt): void {
    const { switchover, versions } = this.#parts.server
    const { check } = switchover
    const isOpen =
      versions.policy.handover === 'verified' &&
      this.#isPaired &&
      check.verifiedAt < attempt.startFrameNo
    const hasTime = attempt.preparedMs < comparisonShare * (attempt.deadline - attempt.startedAt)
    // The peer's code may need a new index for its first call, and its rehearsal may yet fail.
    const { isPreparing, peerCauses } = this.#parts.server
    if (hasTime && versions.differences && (isPreparing || peerCauses['rehearsal-running'])) return
    if (isOpen && hasTime) return check.isRunning ? undefined : switchover.verify(true)
    if (isOpen) check.cancel()
    attempt.phase = 'delivering'
    // A closing member takes no calls, so waiting would not help a delivery.
    if (versions.policy.handover !== 'drained' && !this.isClosing) switchover.holdOutputs()
  }

  #awaitDeliveries(attempt: Attempt): void {
    const { switchover, versions } = this.#parts.server
    if (versions.policy.handover !== 'drained' && !this.isClosing && switchover.isDelivering) return
    // Only now, because a failed attempt should not disturb the clients.
    const neededMs = this.#isPaired ? (switchover.clients?.begin() ?? 0) : 0
    const from = this.#parts.clock.now()
    attempt.phase = 'redirecting'
    attempt.redirect = { from, ms: Math.min(neededMs, redirectShare * (attempt.deadline - from)) }
  }

  #awaitClients(attempt: Attempt): void {
    const { clock, server } = this.#parts
    const { switchover, versions } = server
    const { from, ms } = attempt.redirect
    const isOutputWaiting = switchover.areOutputsHeld && server.counts.pending > 0
    if (clock.now() - from < (isOutputWaiting ? Math.min(ms, maxHeldOutputMs) : ms)) return
    attempt.phase = 'holding'
    if (!expectsEqualState(versions.policy.mode) || versions.policy.handover === 'verified')
      switchover.holdInput()
  }

  /** Returns whether the peer can take the role without changing a result. */
  #catchUp(attempt: Attempt): boolean {
    const { clock, server } = this.#parts
    const { switchover, versions } = server
    if (versions.policy.handover !== 'verified')
      return expectsEqualState(versions.policy.mode) || this.#isReady
    const { isRunning, isStateSmall } = switchover.check
    if (this.#isPaired) {
      if (switchover.isVerified) return attempt.kind === 'step-down' || this.#isReady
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
    const isSwitchover = this.#attempt?.kind !== 'step-down'
    this.#end()
    if (isSwitchover)
      emit({ type: 'switchover', outcome, epoch: 'epoch' in state ? state.epoch : noEpoch, tookMs })
  }

  /** A closing primary keeps the input held, so that its peer stays in sync until it steps down. */
  #end(): void {
    this.#attempt?.timer?.clear()
    this.#attempt = undefined
    if (this.#stop) this.#stop.hasTried = true
    this.#parts.server.switchover.release({ keepsInput: this.isClosing })
    this.#wakeStop()
  }

  /** Continues as soon as an attempt has ended, or the standby has answered. */
  #wakeStop(): void {
    const stop = this.#stop
    const timer = stop?.timer
    if (stop && timer)
      this.#parts.clock.defer(() => stop.timer === timer && this.#continueStop(stop))
  }
}
