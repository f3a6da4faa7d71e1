/** Translates effects into calls on the server, and into events and faults for the user. */

import { PairError } from '../api/errors.js'
import type { ResyncReason, SoloWork, SplitBrainWork } from '../api/events.js'
import type { Effect, InstantEffect } from '../core/effect.js'
import { resyncFaultThreshold } from '../core/resync.js'
import type { State } from '../core/state.js'
import { assertNever } from '../core/transition.js'
import type { RuntimePorts } from '../ports/runtime.js'
import type { ServerPort, TakeoverTimes } from '../ports/server.js'

const resyncReasons: Readonly<Record<ResyncReason, string>> = {
  gap: 'frames were missing from the stream',
  divergence: 'an output differed between the members; look for clocks, randomness or I/O',
  overflow: 'its outbox was full; raise limits.outboxBytes, or check why the primary sends slowly',
  lag: 'it was too slow and had more unprocessed frames than limits.lagFrames',
  state: 'it could not restore the state',
  protocol: 'a message violated the protocol',
  asked: 'it acknowledged nothing within ackTimeoutMs; it is too slow, or its event loop stalled',
  dropped: 'the primary stopped replicating to it',
  refused: 'the primary refused to resume replication after a reconnect',
}

/** The effects that `Runtime` dispatches itself. */
type RuntimeEffectType =
  | 'announce'
  | 'set-timer'
  | 'clear-timer'
  | 'open-gate'
  | 'close-gate'
  | 'stop'
  | 'read-arbiter'
  | 'claim'
  | 'withdraw-claim'
  | 'store-permit'
  | 'remove-permit'
  | 'store-vote'
  | 'store-witness'
  | 'store-folders'
  | 'bypass-folders'
  | 'store-history'
  | 'emit-role'
  | 'emit-mode'
  | 'emit-resync'
  | 'emit-split-brain'
  | 'emit-switchover'
  | 'emit-observed'

/** Executes `effect` on the server. `state` is the latest one, which may be newer than `effect`. */
export function applyServerEffect(
  server: ServerPort,
  effect: Exclude<InstantEffect, { type: RuntimeEffectType }>,
  state: State,
  times: TakeoverTimes,
): void {
  switch (effect.type) {
    case 'begin-history':
      return server.beginHistory(effect)
    case 'recover':
      return server.recover(effect)
    case 'check-tail':
      return server.secondCopy?.checkTail()
    case 'fetch-tail':
      return server.secondCopy?.fetchTail()
    case 'waive-copy':
      return server.secondCopy?.waive(effect.isWaived)
    case 'take-over':
      return server.takeOver(effect.epoch, effect.verdict, times, effect.suspect, effect.mayFork)
    case 'halt':
      return server.halt(effect.frameNo)
    case 'go-solo':
      return server.goSolo(effect.epoch, effect.mayFork)
    case 'demote':
      return server.demote()
    case 'give-way':
      return server.giveWay()
    case 'count-work':
      return server.countWork()
    case 'stop-input':
      return server.stopInput()
    case 'pause-input':
      return server.switchover.pauseInput()
    case 'resume-input':
      return server.switchover.resumeInput()
    case 'hand-over':
      return server.switchover.handOver(effect.former, effect.epoch)
    case 'accept-hand-over':
      return server.switchover.acceptHandOver(effect.epoch, effect.standby)
    case 'request-transfer':
      return server.standby.requestTransfer(state.highest)
    case 'abandon-transfer':
      return server.standby.abandonTransfer()
    case 'stop-acknowledging':
      return server.standby.stopAcknowledging()
    case 'request-resume':
      if (state.role === 'standby') server.standby.requestResume(state.epoch, state.history)
      return
    case 'start-transfer':
      return server.sender.startTransfer(effect.to)
    case 'postpone-transfer':
      return server.sender.postponeTransfer()
    case 'resume-stream':
      return server.replicator.resumeStream(effect.to)
    case 'refuse-resume':
      return server.replicator.refuseResume()
    case 'drop-stream':
      return server.replicator.dropStream()
    case 'begin-pairing':
      return server.replicator.beginPairing()
    case 'cancel-pairing':
      return server.replicator.cancelPairing()
    case 'send-in-sync':
      return server.replicator.sendInSync(effect.epoch)
    default:
      return assertNever(effect)
  }
}

/**
 * Emits `resync`, and also a fault once the pair keeps transferring state instead of staying in
 * sync.
 */
export function emitResync(
  { member, reason, inARow, wait }: Extract<Effect, { type: 'emit-resync' }>,
  emit: RuntimePorts['emit'],
): void {
  emit({ type: 'resync', member, reason, inARow, waitMs: wait })
  if (inARow < resyncFaultThreshold) return
  const text =
    `member ${member} has lost sync ${inARow} times in a row and waits ${Math.ceil(wait)} ms ` +
    `before the next state transfer; this time ${resyncReasons[reason]}`
  const error = new PairError('ERR_HOTPAIR_RESYNC', text)
  emit({ type: 'fault', error, frameNo: undefined, channel: undefined })
}

/** Emits `reunion`, and also a fault if both members halt, because an operator must then act. */
export function emitSplitBrain(
  { outcome, epoch, own, other }: Extract<Effect, { type: 'emit-split-brain' }>,
  emit: RuntimePorts['emit'],
): void {
  emit({ type: 'reunion', outcome, epoch, own: publicWeight(own), other: publicWeight(other) })
  if (outcome !== 'halts') return
  const text =
    `split brain: both members accepted inputs as primary (${own?.alone} here, ` +
    `${other?.alone} on the peer) and halted because reunion is 'halt'; ` +
    'call force() on the member whose state should be kept'
  const error = new PairError('ERR_HOTPAIR_REUNION', text)
  emit({ type: 'fault', error, frameNo: undefined, channel: undefined })
}

function publicWeight(weight: SplitBrainWork | undefined): SoloWork | undefined {
  return weight && { alone: weight.alone, whole: weight.whole }
}
