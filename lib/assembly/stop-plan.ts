/**
 * The steps of a clean stop, which `Handover` carries out. Pure.
 *
 * 1. `serving`: the stop has just been requested.
 * 2. `passing`: a service's `deliver` may call the service, so a primary with pending outputs
 *    switches over while it still answers calls.
 * 3. `closing`: calls are refused. A joining peer gets the state, that of a service is verified, and
 *    a peer with other code gets the primary role. Then the core stops, which is a step-down.
 *    A standby gets the role in neither way before its event loop has answered.
 *    If the state is on no disk, a peer that has just become unreachable gets time to return.
 */

export type StopPhase = 'serving' | 'passing' | 'closing'

export type StopStep = 'pass-outputs' | 'refuse-calls' | 'hand-over' | 'drain' | 'wait' | 'stop'

export interface StopFacts {
  /** Time in this phase, and `closeTimeoutMs`. */
  readonly waitedMs: number
  readonly timeoutMs: number
  /** A successor could take pending outputs that may need this member's calls. */
  readonly hasOutputsToPass: boolean
  readonly isHandingOver: boolean
  /** This member has stepped down, and has not seen its successor yet. */
  readonly isFenced: boolean
  /** What a peer that can take the state lacks: the role if its code differs, or else a verification. */
  readonly peerNeeds: 'role' | 'verification' | undefined
  /** A handover has ended in this phase. */
  readonly hasTried: boolean
  /** The peer has acknowledged every frame; `isReady`: as standby, with no claim pending. */
  readonly isAcknowledged: boolean
  readonly isReady: boolean
  readonly hasQueuedInput: boolean
  /** The peer is on its way to becoming the standby, and has neither failed nor been refused. */
  readonly isPeerJoining: boolean
  /** The peer was lost less than `timeoutMs` ago and may be alive, or is back and the roles are not settled. */
  readonly mayPeerReturn: boolean
  /** The standby has exited, and outputs wait until the available arbiter lets this member continue alone. */
  readonly awaitsClaim: boolean
  /** The peer is no standby, and has been unable to become one for a while. */
  readonly isPeerStalled: boolean
  /** This member has a standby whose event loop has not answered since calls were refused. */
  readonly isUnanswered: boolean
  readonly ackTimeoutMs: number
  readonly hasStorage: boolean
  /** This member's own disk is full, broken or stalled, and may lack answered calls. */
  readonly isDiskFailing: boolean
}

/** How long a closing primary lets its outputs drain for a switchover. It then steps down instead. */
export const closingDrainMs = 2_000
/** How long it lets queued inputs be numbered, which would otherwise be rejected. */
const closingQueueMs = 100
/** A shorter `closeTimeoutMs`, such as 0, must not make a healthy standby look hung. */
const minAnswerMs = 1_000

export function nextStopStep(phase: StopPhase, facts: StopFacts): StopStep {
  const { waitedMs, timeoutMs, peerNeeds, hasTried } = facts
  const hasTime = waitedMs < timeoutMs
  if (phase === 'serving')
    return facts.hasOutputsToPass && hasTime ? 'pass-outputs' : 'refuse-calls'
  if (phase === 'closing' && facts.isPeerStalled && isStored(facts)) return 'stop'
  if (facts.isHandingOver) return 'wait'
  if (phase === 'passing')
    return facts.isFenced && hasTime && waitedMs < closingDrainMs ? 'wait' : 'refuse-calls'
  // Without the claim, the drain would spend that time on outputs that cannot leave.
  const mayBeGranted = facts.awaitsClaim && waitedMs < timeoutMs + closingDrainMs
  if (((facts.mayPeerReturn && hasTime) || mayBeGranted) && !isStored(facts)) return 'wait'

  const maySwitch = hasTried ? hasTime && !facts.isAcknowledged : hasTime || facts.isReady
  const isDue =
    peerNeeds === 'role'
      ? maySwitch && !facts.isUnanswered
      : peerNeeds === 'verification' && hasTime
  if (isDue) return facts.hasQueuedInput && waitedMs < closingQueueMs ? 'drain' : 'hand-over'
  if (facts.isUnanswered) return waitedMs < answerTimeoutMs(facts) ? 'wait' : 'stop'
  return hasTime && facts.isPeerJoining ? 'wait' : 'stop'
}

/** Without a working disk the state would be lost, so even a small chance is worth a wait. */
export function isStored({ hasStorage, isDiskFailing }: StopFacts): boolean {
  return hasStorage && !isDiskFailing
}

/** A standby may still resume, or be restarted and join. With storage, no state depends on that. */
function answerTimeoutMs({ timeoutMs, ackTimeoutMs, hasStorage, peerNeeds }: StopFacts): number {
  const limitMs = Math.max(timeoutMs, Math.min(ackTimeoutMs, minAnswerMs))
  return hasStorage && peerNeeds === undefined ? Math.min(limitMs, ackTimeoutMs) : limitMs
}
