/** Translates effects into calls on the server, and into events and faults for the user. */

import { PairError } from '../api/errors.js'
import type { ResyncReason, Weighed, Weight } from '../api/events.js'
import type { Effect, InstantEffect } from '../core/effect.js'
import { resyncsToAlarm } from '../core/resync.js'
import type { State } from '../core/state.js'
import { assertNever } from '../core/transition.js'
import type { RuntimePorts } from '../ports/runtime.js'
import type { ServerPort, TakeoverTimes } from '../ports/server.js'

/** The effects that `Runtime` dispatches itself. */
type NotServed =
  | 'announce'
  | 'set-timer'
  | 'clear-timer'
  | 'open-gate'
  | 'close-gate'
  | 'stop'
  | 'read-arbiter'
  | 'claim'
  | 'withdraw-claim'
  | 'tell-role'
  | 'tell-mode'
  | 'tell-resync'
  | 'tell-reunion'
  | 'tell-switchover'
  | 'tell-observed'

/** Executes `effect` on the server. `state` is the latest one, which may be newer than `effect`. */
export function applyServerEffect(
  server: ServerPort,
  effect: Exclude<InstantEffect, { type: NotServed }>,
  state: State,
  times: TakeoverTimes,
): void {
  switch (effect.type) {
    case 'begin':
      return server.begin(effect)
    case 'take-over':
      return server.takeOver(effect.epoch, effect.verdict, times, effect.suspect)
    case 'halt':
      return server.halt(effect.frameNo)
    case 'go-solo':
      return server.goSolo(effect.epoch)
    case 'demote':
      return server.demote()
    case 'weigh':
      return server.weigh()
    case 'stop-intake':
      return server.stopIntake()
    case 'hold-intake':
      return server.switchover.holdIntake()
    case 'release-intake':
      return server.switchover.releaseIntake()
    case 'hand-over':
      return server.switchover.handOver(effect.former, effect.epoch)
    case 'succeed':
      return server.switchover.succeed(effect.epoch, effect.mirror)
    case 'ask-load':
    case 'drop-load':
    case 'ask-resume':
    case 'stop-acknowledging':
      return follow(server.standby, effect.type, state)
    default:
      return feed(server.replicator, effect)
  }
}

function follow(
  following: ServerPort['standby'],
  what: 'ask-load' | 'drop-load' | 'ask-resume' | 'stop-acknowledging',
  state: State,
): void {
  switch (what) {
    case 'ask-load':
      return following.askLoad(state.highest)
    case 'drop-load':
      return following.dropLoad()
    case 'stop-acknowledging':
      return following.stopAcknowledging()
    case 'ask-resume':
      if (state.role === 'standby') following.askResume(state.epoch, state.history)
  }
}

type FeedEffect = Extract<
  InstantEffect,
  {
    type:
      | 'send-load'
      | 'postpone-load'
      | 'resume-feed'
      | 'refuse-resume'
      | 'drop-feed'
      | 'hold'
      | 'release'
      | 'tell-in-sync'
  }
>

function feed(feeding: ServerPort['replicator'], effect: FeedEffect): void {
  switch (effect.type) {
    case 'send-load':
      return feeding.sendLoad(effect.to)
    case 'postpone-load':
      return feeding.postponeLoad()
    case 'resume-feed':
      return feeding.resumeStream(effect.to)
    case 'refuse-resume':
      return feeding.refuseResume()
    case 'drop-feed':
      return feeding.dropStream()
    case 'hold':
      return feeding.hold()
    case 'release':
      return feeding.release()
    case 'tell-in-sync':
      return feeding.sendInSync(effect.epoch)
    default:
      return assertNever(effect)
  }
}


const reasons: Readonly<Record<ResyncReason, string>> = {
  gap: 'frames were missing in the stream',
  divergence: 'an output differed between the members: look for a clock, randomness or I/O',
  overflow:
    'its outbox was full: raise limits.outboxBytes, or look why the primary sends so slowly',
  lag: 'it held more unprocessed frames than limits.lagFrames: it is too slow',
  state: 'its state could not be taken over',
  protocol: 'the protocol was broken',
  asked:
    'it acknowledged nothing within ackTimeoutMs: it is too slow, or its event loop stood still',
  dropped: 'the primary fed it no more',
  refused: 'the primary would not let it go on after the link had broken',
}

/**
 * Emits `resync`, and also a fault once the pair keeps transferring state instead of staying in
 * sync.
 */
export function emitResync(
  { member, reason, inARow, wait }: Extract<Effect, { type: 'tell-resync' }>,
  tell: RuntimePorts['emit'],
): void {
  tell({ type: 'resync', member, reason, inARow, waitMs: wait })
  if (inARow < resyncsToAlarm) return
  const text = `member ${member} has lost step ${inARow} times in a row and waits ${Math.ceil(wait)} ms before it loads again; this time ${reasons[reason]}`
  const error = new PairError('ERR_HOTPAIR_RESYNC', text)
  tell({ type: 'fault', error, frameNo: undefined, channel: undefined })
}


/** Emits `reunion`, and also a fault if both members halt, because an operator must then act. */
export function emitSplitBrain(
  { outcome, epoch, own, other }: Extract<Effect, { type: 'tell-reunion' }>,
  tell: RuntimePorts['emit'],
): void {
  tell({ type: 'reunion', outcome, epoch, own: weighed(own), other: weighed(other) })
  if (outcome !== 'halts') return
  const text = `both members ruled apart and have accepted inputs (${own?.alone} here, ${other?.alone} on the other one); as reunion 'halt' has it, nobody rules until an operator calls force() on the member whose state is to stay`
  const error = new PairError('ERR_HOTPAIR_REUNION', text)
  tell({ type: 'fault', error, frameNo: undefined, channel: undefined })
}

function weighed(weight: Weight | undefined): Weighed | undefined {
  return weight && { alone: weight.alone, whole: weight.whole }
}
