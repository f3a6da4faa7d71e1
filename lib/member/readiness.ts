/**
 * Whether the pair would survive the death of its primary at this moment, as one member can tell,
 * and why: one sentence for whoever has to decide at night. Pure.
 */

import type { Problem } from '../api/problems.js'
import type { Readiness } from '../api/status.js'
import { mayBeForced } from '../core/roles/force.js'
import type { State } from '../core/state.js'
import type { MemberId } from '../util/branded.js'
import { peerOf } from '../util/branded.js'

type Primary = Extract<State, { role: 'primary' }>

interface Surroundings {
  /** Which member only observes, if one does. */
  readonly observer?: MemberId | undefined
  /** The member's arbiter does not answer it. */
  readonly isArbiterAway?: boolean
  /** It keeps less than it did. */
  readonly isRecordLost?: boolean
  readonly problems?: readonly Problem[]
}

/** Whether a failover and the rejoin after it would succeed in spite of this problem. */
export function isWarning({ kind }: Problem): boolean {
  return ['state-altered-by-transfer', 'comparison-stopped', 'clock-offset'].includes(kind)
}

export function readinessOf(state: State, self: MemberId, around: Surroundings = {}): Readiness {
  const { isReady, because } = ofRole(state, self, around)
  const { problems = [] } = around
  const standby = state.role === 'primary' ? peerOf(self) : self
  // While the peer is refused or its transfer fails, the role alone already says no.
  const isBlocked = problems.some(
    ({ kind, member }) =>
      kind === 'arbiter-unwritable' ||
      kind === 'state-not-transferable' ||
      (kind === 'arbiter-unreachable' && member === standby),
  )
  // Both members usually report the same cause.
  const causes = problems
    .filter(({ kind }, at) => problems.findIndex((first) => first.kind === kind) === at)
    .map(({ member, message }) => `; member ${member} reports: ${message}`)
  return { isReady: isReady && !isBlocked, because: because + causes.join('') }
}

function ofRole(
  state: State,
  self: MemberId,
  { observer, isArbiterAway = false, isRecordLost = false }: Surroundings,
): Readiness {
  const other = peerOf(self)
  if (observer !== undefined) return no(`member ${observer} observes, and never takes over`)
  if (isRecordLost && (state.role === 'primary' || state.role === 'standby')) {
    const then = mayBeForced(state)
      ? `member ${self} waits to be forced`
      : 'would let nobody go on after a death'
    return no(`the arbiter has lost its record, and ${then}`)
  }
  switch (state.role) {
    case 'primary':
      return ofPrimary(state, other, isArbiterAway)
    case 'standby':
      if (state.distrustsBefore !== undefined) return no(stoodStill(self, other))
      if (isArbiterAway) {
        return no(
          `member ${self} is in sync, and could not take over from a dead member ${other} before the arbiter answers`,
        )
      }
      return yes(`member ${self} is in sync with member ${other} in reign ${state.epoch}`)
    case 'loading':
      return no(`member ${self} loads the state of member ${other}`)
    case 'fenced':
      return no(`member ${self} holds a state that may lack something, and nobody is heard to rule`)
    case 'starting':
      return no(`member ${self} is blank, and ${waitsFor(state, other)}`)
    case 'stopped':
      return no(`member ${self} is closed`)
  }
}

/** A record, its own or that of the arbiter, may name somebody who holds the state. */
function waitsFor({ record, kept, peer }: State, other: MemberId): string {
  const records = [record, typeof kept === 'object' ? kept : undefined]
  const isNamed = records.some((each) => each?.inSync.some(({ member }) => member === other))
  if (!isNamed || peer?.condition === 'alive') return 'nobody is heard to rule'
  return `waits for member ${other}, which may hold the state by the record and is not heard`
}

function ofPrimary(state: Primary, other: MemberId, isArbiterAway: boolean): Readiness {
  const { mode, peer, link, mirror, epoch, distrustsBefore } = state
  if (mode === 'paired') {
    if (distrustsBefore !== undefined) return no(stoodStill(peerOf(other), other))
    if (peer?.condition !== 'alive')
      return no(`member ${other} was in sync, and is ${peer?.condition}`)
    if (peer.hungIn !== undefined)
      return no(`member ${other} was in sync, and its event loop hangs`)
    const linked = link === mirror ? '' : '; the data link between them is down'
    return yes(`member ${other} is in sync in reign ${epoch}${linked}`)
  }
  if (peer === undefined) return no(`member ${other} has not been heard`)
  if (peer.condition !== 'alive') return no(`member ${other} is ${peer.condition}`)
  if (peer.presence.role !== 'loading') return no(`member ${other} is ${peer.presence.role}`)
  if (mode !== 'pairing') return no(`member ${other} loads the state`)
  return no(
    isArbiterAway
      ? `member ${other} has loaded the state, and is in sync only when the arbiter has answered`
      : `member ${other} loads the state, and is nearly done`,
  )
}

/** What was in sync before may be so no longer. */
function stoodStill(self: MemberId, other: MemberId): string {
  return `member ${self} stood still for a window, and has not heard since that member ${other} is in sync`
}

function yes(because: string): Readiness {
  return { isReady: true, because }
}

function no(because: string): Readiness {
  return { isReady: false, because }
}
