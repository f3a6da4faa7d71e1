/**
 * Two members that ruled apart have met, in the user's words; where nobody goes on, as a fault too,
 * because a person has to decide.
 */

import { PairError } from '../api/errors.js'
import type { Weighed, Weight } from '../api/events.js'
import type { Effect } from '../core/effect.js'
import type { RuntimePorts } from './ports.js'

export function tellReunion(
  { outcome, epoch, own, other }: Extract<Effect, { type: 'tell-reunion' }>,
  tell: RuntimePorts['tell'],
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
