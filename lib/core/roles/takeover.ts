/**
 * The promotion of a standby or a fenced former primary (docs/PROTOCOL.md#takeover). The callers decide
 * whether it is allowed.
 */

import type { Verdict } from '../../api/events.js'
import type { Epoch } from '../../util/branded.js'
import type { Suspect, Transition } from '../effect.js'
import type { CoreConfig, FencedState, StandbyState, State } from '../state.js'
import {
  announce,
  commonFields,
  emitRole,
  go,
  hungFrame,
  nextOwnEpoch,
  soloPrimary,
} from '../transition.js'

/**
 * Promotes a standby, or halts before a suspect frame. `granted` is the epoch that the arbiter
 * granted, if any.
 */
export function takeOver(
  state: StandbyState,
  verdict: Verdict | 'renounced',
  config: CoreConfig,
  granted?: Epoch,
): Transition<State> {
  const suspect = suspectOf(state, config)
  if (suspect && config.onSuspect === 'halt') return halt(state, suspect.frameNo, config)
  const epoch = granted ?? nextOwnEpoch(state, config)
  const isGiven = verdict === 'renounced'
  const heard = state.peer?.presence
  const hasHeardPaired = heard?.mode === 'paired' && heard.epoch >= state.epoch
  const mayHearSolo = verdict === 'unreachable' && !hasHeardPaired
  const followed = mayHearSolo && { followed: state.epoch }
  const next = { ...soloPrimary(state, state.history, epoch, config), isGiven, ...followed }
  return go(
    next,
    { type: 'stop-acknowledging' },
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'read-out' },
    { type: 'open-gate' },
    { type: 'take-over', epoch, verdict, suspect },
    emitRole(state, next, 'takeover', verdict === 'renounced' ? undefined : verdict),
    { type: 'emit-mode', mode: 'solo', epoch },
  )
}

/** Resumes a former primary in a new epoch. Deliveries that it had started are in doubt. */
export function resumeAsPrimary(
  state: FencedState,
  config: CoreConfig,
  cause: 'takeover' | 'reunion' = 'takeover',
  granted?: Epoch,
): Transition<State> {
  const epoch = granted ?? nextOwnEpoch(state, config)
  const next = soloPrimary(state, state.history, epoch, config)
  return go(
    next,
    { type: 'store-record', record: next.record },
    announce(next, config),
    { type: 'open-gate' },
    { type: 'take-over', epoch, verdict: 'renounced', suspect: undefined },
    emitRole(state, next, cause),
    { type: 'emit-mode', mode: 'solo', epoch },
  )
}

/** Whether a takeover would halt before a suspect frame instead. */
export function wouldHalt(state: StandbyState, config: CoreConfig): boolean {
  return config.onSuspect === 'halt' && suspectOf(state, config) !== undefined
}

function suspectOf(state: StandbyState, config: CoreConfig): Suspect | undefined {
  const frameNo = hungFrame(state)
  return frameNo === undefined ? undefined : { frameNo, isSkipped: config.onSuspect === 'skip' }
}

/** Applies `onSuspect: 'halt'`: stops before a frame that might hang this member too. */
function halt(state: StandbyState, frameNo: number, config: CoreConfig): Transition<State> {
  const next: FencedState = {
    ...commonFields(state),
    role: 'fenced',
    epoch: state.epoch,
    history: state.history,
    renounced: state.epoch,
    isHalted: true,
    suspect: frameNo,
  }
  return go(
    next,
    { type: 'stop-acknowledging' },
    announce(next, config),
    { type: 'halt', frameNo },
    emitRole(state, next, 'suspect', 'hung'),
  )
}
