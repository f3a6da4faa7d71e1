/**
 * Decides whether the pair would survive the failure of its primary now, from one member's point of
 * view, and gives the reason in a sentence for operators. Also decides whether the member itself can
 * serve, for `/readyz`. Pure.
 */

import type { Role } from '../api/events.js'
import type { Problem } from '../api/problems.js'
import type { Readiness } from '../api/status.js'
import { arbiterRecord, needsSecondDisk } from '../core/claims.js'
import { isBackupHeld, mayKeepTwoCopies, needsVote } from '../core/cold-start.js'
import { foldersOf, isNewFolder, mayPeerBeFormer } from '../core/former-folders.js'
import { hasPeerOtherHistory, isHistoryInDoubt } from '../core/history-order.js'
import { awaitsTail } from '../core/roles/election.js'
import { mayBeForced } from '../core/roles/force.js'
import { areFoldersStored } from '../core/roles/new-folders.js'
import { noArbiter } from '../core/roles/new-witness.js'
import type { Joiner, StartingState, State } from '../core/state.js'
import { isAlive } from '../core/transition.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { essentials, preventedBy } from './table.js'

/** What a failover may take after its verdict, for the arbiter's grant and the record. */
export const failoverMarginMs = 1_000

type Primary = Extract<State, { role: 'primary' }>

/** What readiness depends on besides the core's state. */
interface Conditions {
  /** The member that runs with `observe: true`, if any. */
  readonly observer?: MemberId | undefined
  readonly isArbiterUnreachable?: boolean
  /** The arbiter returned an older record than this member knows. */
  readonly isRecordLost?: boolean
  /** The records show a newer state than any disk has. */
  readonly lacksRecordedState?: boolean
  readonly problems?: readonly Problem[]
  /** `isInterrupted` has held for longer than a failover takes. */
  readonly isOverdue?: boolean
  /** The standby's event loop has not answered for `ackTimeoutMs`. */
  readonly isStandbyBlocked?: boolean
  /** The primary's event loop has not run for longer than a failover takes. */
  readonly isPrimaryBlocked?: boolean
}

/** What `canServe` depends on besides the core's state. */
interface ServingConditions extends Conditions {
  /** As the user sees it: a new primary shows its old role until it accepts inputs. */
  readonly role: Role
  readonly isClosing: boolean
  /** Set while the peer runs other code. */
  readonly mixed: { readonly awaitsHandover: boolean } | undefined
}

/** Whether this member answers calls as primary, or would after a clean stop of the primary. */
export function canServe(state: State, self: MemberId, conditions: ServingConditions): boolean {
  const { role, problems = [], isClosing, isRecordLost, mixed } = conditions
  const asPrimary = preventedBy(problems, self)
  if (isClosing || isBlocked(state, self, conditions)) return false
  if (role === 'primary') return !asPrimary('calls', 'connections')

  const prevents = preventedBy(problems, peerOf(self))
  // While neither member has the broker, a rollout makes nothing worse.
  if (prevents('cleanStop', 'indexes') || (asPrimary('broker') && !prevents('broker'))) return false
  // Other code can fall out of sync at any frame. Returning takes a transfer and the arbiter's grant.
  const mayLoseSync = mixed !== undefined || prevents('sameResults')
  if (mayLoseSync && (isRecordLost || prevents('resync'))) return false
  if (role === 'loading') return !hasLostPartner(state) && mixed?.awaitsHandover === true
  // After a stall, the primary may have continued without this member.
  return role === 'standby' && (state.role !== 'standby' || state.distrustsBefore === undefined)
}

function isBlocked(state: State, self: MemberId, conditions: Conditions): boolean {
  const { problems = [], isRecordLost, isOverdue } = conditions
  const cannotClaim = isRecordLost || preventedBy(problems, self)('claims')
  return isOverdue || (cannotClaim && hasLostPartner(state))
}

/**
 * Whether calls wait for the peer, the arbiter or the end of a takeover. That is brief in any
 * failover. A switchover does not count, because it has its own deadline.
 */
export function isInterrupted(
  state: State,
  {
    isAccepting = true,
    isAckOverdue = false,
  }: Partial<Record<'isAccepting' | 'isAckOverdue', boolean>>,
): boolean {
  if (hasLostPartner(state)) return true
  const { link } = state
  if (state.role === 'standby') return link !== state.primary || state.handover !== undefined
  if (state.role !== 'primary') return false
  if (!isAccepting || state.distrustsBefore !== undefined) return true
  // Calls already wait for a follower that is about to become the standby.
  if (state.mode === 'pairing') return isAckOverdue
  return state.mode === 'paired' && (link !== state.mirror || state.hasAsked)
}

/** Whether the primary of a follower, or the standby of a paired primary, is gone or has restarted. */
function hasLostPartner(state: State): boolean {
  if (state.role !== 'primary') return 'primary' in state && !isAlive(state, state.primary)
  return state.mode === 'paired' && state.mirror !== undefined && !isAlive(state, state.mirror)
}

export function readinessOf(state: State, self: MemberId, conditions: Conditions = {}): Readiness {
  const { problems = [] } = conditions
  const differing = problems.find(({ kind }) => kind === 'results-differ')?.member
  const isServed = state.role === 'primary' || state.role === 'loading'
  const { isReady, because } =
    differing !== undefined && isServed
      ? notReady(`member ${differing} runs other code and is out of sync`)
      : roleReadiness(state, self, conditions)
  const prevents = preventedBy(problems, state.role === 'primary' ? self : peerOf(self))
  const waits = isBlocked(state, self, conditions)
  const isInSync = isReady && !waits
  const { isPrimaryBlocked = false } = conditions
  const cause = isPrimaryBlocked
    ? `the blocked event loop of member ${peerOf(self)}`
    : 'the peer or the arbiter'
  const prefix = waits || isPrimaryBlocked ? `calls wait for ${cause}: ` : ''
  return {
    isReady: isInSync && !prevents(...essentials),
    because: [prefix + because, ...reportsOf(problems)].join('; '),
    isInSync,
    isBlocked: waits || isPrimaryBlocked,
  }
}

/** Both members usually report the same cause, so each kind is shown once. */
function reportsOf(problems: readonly Problem[]): string[] {
  return problems
    .filter(({ kind }, at) => problems.findIndex((first) => first.kind === kind) === at)
    .map(({ member, message }) => `member ${member} reports: ${message}`)
}

/** The list that `because` was joined from, given the `problems` of the same status. */
export function reasonsOf(
  { because }: Pick<Readiness, 'because'>,
  problems: readonly Problem[] = [],
): string[] {
  const reports = reportsOf(problems)
  const end = ['', ...reports].join('; ')
  return because.endsWith(end)
    ? [because.slice(0, because.length - end.length), ...reports]
    : [because]
}

function roleReadiness(state: State, self: MemberId, conditions: Conditions): Readiness {
  const { observer, isArbiterUnreachable, isRecordLost, lacksRecordedState } = conditions
  const peerId = peerOf(self)
  if (observer !== undefined) {
    return notReady(`member ${observer} is an observer and never takes over`)
  }
  if (isRecordLost && (state.role === 'primary' || state.role === 'standby')) {
    return notReady(`the arbiter has lost its record, and ${lostRecordEffect(state, self)}`)
  }
  switch (state.role) {
    case 'primary':
      return primaryReadiness(state, self, conditions)
    case 'standby':
      if (state.distrustsBefore !== undefined) return unconfirmedAfterStall(self)
      if (isArbiterUnreachable) {
        const effect = `cannot take over from member ${peerId} while the arbiter is unreachable`
        return notReady(`member ${self} is in sync, but ${effect}`)
      }
      return ready(`member ${self} is in sync with member ${peerId} in epoch ${state.epoch}`)
    case 'loading':
      if (isArbiterUnreachable && awaitsWitness(state, self))
        return notReady(`member ${self} ${newFolderReason}`)
      if (state.phase === 'asking' && state.peer?.presence.repairNonce)
        return notReady(`member ${self} waits for member ${peerId} to restore the arbiter's record`)
      return notReady(`member ${self} is receiving the state from member ${peerId}`)
    case 'fenced':
      return notReady(`member ${self} is fenced with possibly outdated state and sees no primary`)
    case 'starting':
      if (state.stored) return notReady(coldStartReason(state, self, lacksRecordedState))
      return notReady(`member ${self} has no state and ${waitReason(state, peerId)}`)
    case 'stopped':
      return notReady(`member ${self} is closed`)
  }
}

function lostRecordEffect(state: State, self: MemberId): string {
  const other = `member ${peerOf(self)}`
  const isUnconfirmed =
    state.role === 'primary' && state.mode !== 'paired' && needsSecondDisk(state)
  if (isUnconfirmed || (mayBeForced(state) && mayKeepTwoCopies(state)))
    return `${other} may have later calls; start the witness or ${other} with the folder that it last had, or force member ${self} and give up such calls`
  return mayBeForced(state) ? `member ${self} waits to be forced` : 'cannot grant a failover'
}

function primaryReadiness(
  state: Primary,
  self: MemberId,
  { isArbiterUnreachable, isStandbyBlocked }: Conditions,
): Readiness {
  const { mode, peer, link, epoch, distrustsBefore } = state
  const subject = `member ${peerOf(self)}`
  if (mode === 'paired') {
    if (distrustsBefore !== undefined) return unconfirmedAfterStall(self)
    if (peer?.condition !== 'alive') {
      return notReady(`${subject} was in sync, but is ${peer?.condition}`)
    }
    if (hasLostPartner(state)) return notReady(`${subject} was in sync, but has restarted`)
    if (peer.hungIn !== undefined) {
      return notReady(`${subject} was in sync, but its event loop hangs`)
    }
    if (isStandbyBlocked) return notReady(`${subject} is in sync, but its event loop is blocked`)
    const linkNote = link === state.mirror ? '' : '; the data link is down'
    return ready(`${subject} is in sync in epoch ${epoch}${linkNote}`)
  }
  if (peer === undefined) return notReady(`${subject} has not been seen`)
  if (peer.condition !== 'alive') return notReady(`${subject} is ${peer.condition}`)
  if (peer.hungIn !== undefined) return notReady(`the event loop of ${subject} hangs`)
  if (peer.presence.role !== 'loading') return notReady(`${subject} is ${peer.presence.role}`)
  if (isArbiterUnreachable && awaitsWitness(state, peerOf(self)))
    return notReady(`${subject} ${newFolderReason}`)
  const isAdmitted = state.admitted === peer.incarnation && state.mirror === undefined
  if (state.awaitsFolders || (isAdmitted && !areFoldersStored(state)))
    return notReady(`${subject} waits until both members have written their vote files`)
  if (mode !== 'pairing') return notReady(`${subject} is receiving the state`)
  return notReady(
    isArbiterUnreachable
      ? `${subject} has the state, but cannot become the standby while the arbiter is unreachable`
      : `${subject} has the state and is catching up`,
  )
}

/** A starting member waits if its own record or the arbiter's lists the absent peer as in sync. */
function waitReason({ record, kept, peer, isDamaged }: StartingState, peerId: MemberId): string {
  if (isDamaged && peer?.condition !== 'alive')
    return `its record file is damaged, so it waits for member ${peerId}, which may hold the state`
  const records = [record, typeof kept === 'object' ? kept : undefined]
  const isListed = records.some((each) => each?.inSync.some(({ member }) => member === peerId))
  if (!isListed || peer?.condition === 'alive') return 'sees no primary'
  return `waits for member ${peerId}, which may hold the state but is not responding`
}

const newFolderReason =
  'has a new or former storage folder, or no vote file, and cannot join while the witness is unreachable'

/** Whether `joiner`, this member or its peer, needs a new folder epoch. */
function awaitsWitness(state: State, joiner: MemberId): boolean {
  const brought: Joiner = state.role === 'loading' ? state : { ...state.peer?.presence }
  return isNewFolder(brought, foldersOf(state)[joiner])
}

/** What a starting member with `storage` is doing, or what it waits for. */
export function coldStartReason(
  state: StartingState,
  self: MemberId,
  lacksRecordedState = false,
): string {
  const { stored, peer, phase } = state
  const [subject, other] = [`member ${self}`, `member ${peerOf(self)}`]
  const theirs = peer?.condition === 'alive' ? peer.presence : undefined
  if (stored?.kind === 'recovering') return `${subject} is recovering its state from disk`
  if (stored?.kind === 'unusable' && stored.isFormer)
    return `${subject} has files from before its storage folder was last replaced, and waits for ${other} and the witness to continue; if they cannot, start ${subject} with its later folder, or force it and give up the calls that it lacks`
  if (stored?.kind === 'unusable') {
    return `${subject} cannot use its stored state, and waits for ${other} or an operator`
  }
  const own = state.outdated ?? stored
  const has = own?.kind === 'recovered' ? `has recovered ${own.frames} frames` : 'has an empty disk'
  if (theirs?.stored?.kind === 'recovering')
    return `${subject} ${has}, and ${other} is still recovering`
  if ((state.outage || typeof state.kept === 'string') && theirs && hasFormerPeer(state, self))
    return `${subject} ${has}, but ${other} has files from before its storage folder was last replaced; start the witness or ${other} with the folder that it last had; if neither has another, force ${self}, which gives up any calls in those`
  if (isBackupHeld(state) && theirs?.role === 'starting')
    return `${subject} has a backup, but ${heldBackupReason(state, self)}`
  const rivalry = otherHistoryReason(state, self)
  if (rivalry) return `${subject} ${has}, but ${rivalry}`
  const lacks = state.twoCopies?.formerWitness ? 'its vote file' : "the witness's record"
  const isUnrecorded = state.twoCopies?.formerWitness || !arbiterRecord(state)
  if (theirs?.role === 'starting' && isUnrecorded && mayPeerBeFormer(state, self))
    return `${subject} ${has}, but without ${lacks} it cannot tell whether ${other} has later calls in another folder; start ${other} and the witness with the folders that they last had, or stop ${other} and force ${subject}, which gives up such calls`
  const isPeerActive = theirs !== undefined && !['starting', 'stopped'].includes(theirs.role)
  const mayVote = theirs?.ballot && !('hasGivenWay' in (theirs.stored ?? {}))
  if (needsVote(state, self) && !isPeerActive && !mayVote)
    return `${subject} ${has}, but ${newWitnessReason(state, self)}`
  if (theirs?.stored?.kind === 'unusable') {
    return `${subject} ${has}, but ${other} may have more in files that it cannot use; repair those, or force a member`
  }
  if (
    stored?.kind === 'recovered' &&
    stored.isSolo &&
    theirs?.stored?.kind === 'recovered' &&
    theirs.stored.isSolo
  ) {
    return `${subject} ${has}, but both members ran solo (split brain); force the one to keep`
  }
  if (theirs?.role === 'primary' && lacksProofOfPrimary(state))
    return `${subject} ${has}, and the witness has no record to show that ${other} is still the primary; start the witness with the folder that it had, or force ${other}`
  if (lacksRecordedState && (theirs?.role === 'starting' || phase === 'waiting')) {
    return `${subject} ${has}, but ${missingStateReason(state, self)}`
  }
  if (theirs && theirs.role !== 'stopped')
    return `${subject} ${has}, and waits for ${other}, which is ${theirs.role}`
  if (phase !== 'waiting') return `${subject} ${has}, and is listening for ${other}`
  if (awaitsTail(state))
    return `${subject} ${has}, and continues from the witness's log tail unless ${other} is still primary`
  if (stored?.kind === 'empty') {
    return `${subject} ${has}, and only ${other} can tell whether the pair is new; start ${other}`
  }
  return `${subject} ${has}, but ${other} may have a newer state; start ${other}, or force ${subject}`
}

/** The cause and the remedy when a restored backup waits beside a starting peer. */
function heldBackupReason({ peer }: StartingState, self: MemberId): string {
  const other = `member ${peerOf(self)}`
  const { stored, hasTwoCopies } = peer?.presence ?? {}
  const force = `force member ${self} to continue from the backup and give up those calls`
  if (stored?.kind === 'empty')
    return `${other} may have later calls on a volume that is not mounted; start ${other} with the folder that it had, or ${force}`
  if (stored?.kind === 'recovered' && stored.isRestored)
    return `so has ${other}, and the pair may have answered later calls; force the member whose backup it should continue from, and give up those calls`
  const remedy = hasTwoCopies
    ? `check the witness's disk and the status of ${other}`
    : `start ${other} with storage.copies: 2`
  return `a log tail at this or a former witness may have later calls, and ${other} has not continued from it; ${remedy}, or force the member with the later state and give up those calls`
}

/** The cause and the remedy when nothing shows which of two histories is the later one. */
function otherHistoryReason(state: StartingState, self: MemberId): string | undefined {
  const [{ stored, peer, twoCopies }, other] = [state, `member ${peerOf(self)}`]
  if (!twoCopies || stored?.kind !== 'recovered' || stored.isRestored) return undefined
  const { role, history, epoch = 0 } = peer?.condition === 'alive' ? peer.presence : {}
  const leave = `restart member ${self} with its latest folder or an empty one`
  if (role === 'primary' && history !== stored.history && epoch < stored.epoch)
    return `${other} serves another history; to join that, ${leave}`
  if (hasPeerOtherHistory(state)) {
    const recorded = arbiterRecord(state)?.history
    const holder = recorded === stored.history ? `member ${self}` : recorded === history && other
    const witness = holder ? `has that of ${holder}` : state.outage ? 'is away' : 'has neither'
    return `${other} has another history, and the witness ${witness}; if the wait lasts, stop the member whose folder is from before the last forced start, and force the other if it still waits`
  }
  const isAlone = role === undefined || role === 'starting' || role === 'stopped'
  return isAlone && stored.isSolo && isHistoryInDoubt(state, self)
    ? `the witness has another history, which may be later; to keep that, ${leave}; to give it up, force member ${self}`
    : undefined
}

function hasFormerPeer(state: StartingState, self: MemberId): boolean {
  const { role, isBlank, epoch = 0 } = state.peer?.presence ?? {}
  const hasLog = role === 'starting' && !isBlank
  return hasLog && mayKeepTwoCopies(state) && epoch < foldersOf(state)[peerOf(self)]
}

function lacksProofOfPrimary(state: StartingState): boolean {
  const { stored, kept = state.outage } = state
  const isNew = stored?.kind !== 'recovered' || stored.isRestored === true
  return mayKeepTwoCopies(state) && isNew && typeof kept === 'string'
}

/** The cause and the remedy when the witness may lack the tail, and the peer cannot vote. */
function newWitnessReason({ twoCopies, peer, stored }: StartingState, self: MemberId): string {
  if (stored?.kind === 'recovered' && stored.isSolo)
    return `the witness has no record to show that member ${peerOf(self)} has not taken over in another folder; start either with the folder that it last had, or force member ${self}, which gives up any calls in that`
  const former = twoCopies?.formerWitness
  const start = `start member ${peerOf(self)} with its disk and the same witness`
  const hasState = peer?.condition === 'alive' && !peer.presence.isBlank
  const force = `force ${hasState ? 'the member with the later state' : `member ${self}`} and give up any calls in a log tail`
  if (former === undefined)
    return `the witness has no record of that state; start the witness with the folder that it last had, whose log tail may have answered calls, or ${start}; if both are lost, ${force}`
  return former === noArbiter
    ? `its disk does not show that it has used this witness with two copies; ${start}, or ${force}`
    : `its witness has changed; ${start}, or start member ${self} with its former arbiter, ${former}, whose log tail may have answered calls; if both are lost, ${force}`
}

/** The cause and the remedy when the records show a newer state than any disk has. */
function missingStateReason({ stored, outdated, peer }: StartingState, self: MemberId): string {
  const other = `member ${peerOf(self)}`
  const theirs = peer?.condition === 'alive' ? peer.presence : undefined
  const isEmpty = (outdated ?? stored)?.kind === 'empty'
  const mount = 'mount or restore the newer disk'
  if (theirs?.role !== 'starting') {
    const cause = isEmpty ? 'the pair has run before' : 'a record shows a later state'
    return `${cause}; ${mount}, start ${other} if it has that state, or force member ${self}`
  }
  if (isEmpty && theirs.isBlank) {
    return `the pair has run before and ${other} has no state either; mount or restore the disks, or force a member to start from init()`
  }
  if (isEmpty) return `the state of ${other} may be outdated; ${mount}, or force ${other}`
  const cause = theirs.isBlank
    ? `${other} may have run without it and now has an empty disk`
    : 'a record shows a later state than either disk has'
  return `${cause}; ${mount}, or force the member whose state you want to keep`
}

/** The pair may have changed while this member's heartbeat thread was stalled. */
function unconfirmedAfterStall(self: MemberId): Readiness {
  const pending = `member ${peerOf(self)} has not yet confirmed that the pair is still in sync`
  return notReady(`member ${self} stalled, and ${pending}`)
}

function ready(because: string): Readiness {
  return { isReady: true, because }
}

function notReady(because: string): Readiness {
  return { isReady: false, because }
}
