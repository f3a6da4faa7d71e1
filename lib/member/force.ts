/**
 * An operator's override, as a user asks for it: what cannot be is refused with a sentence that
 * says why, at once or when the arbiter has answered. What may be is decided by the rules
 * (`core/roles/force.ts`).
 */

import { PairError } from '../api/errors.js'
import type { ForceOptions } from '../api/member.js'
import { isWaiting, mayBeForced } from '../core/roles/force.js'
import type { State } from '../core/state.js'
import type { Host } from './host.js'

export interface Forced {
  readonly host: Pick<Host<unknown>, 'state' | 'arbitration' | 'ask'>
  readonly isObserver: boolean
  /** Resolves when the member rules a reign above `epoch`, with all that comes with the rule. */
  readonly rulesAbove: (epoch: number, signal: AbortSignal) => Promise<void>
}

/** As `Member.force`. */
export async function force(member: Forced, { isDryRun, signal }: ForceOptions): Promise<void> {
  const { host, isObserver, rulesAbove } = member
  if (isObserver) {
    throw new PairError('ERR_HOTPAIR_FORCE', 'this member observes, and never rules: see `observe`')
  }
  if (!mayBeForced(host.state)) {
    throw refusal(host.state, whyNot(host.state, host.arbitration.isRecordLost))
  }
  if (isDryRun) return
  signal?.throwIfAborted()
  // One that rules to no avail goes on in a reign of its own.
  const above = host.state.role === 'primary' ? host.state.epoch : 0
  const ended = new AbortController()
  const abort = () => ended.abort(signal?.reason)
  // When all that was posted is decided: a listener may have asked, amid another decision.
  const look = () =>
    queueMicrotask(() => {
      if (hasLapsed(host.state, above)) ended.abort(refusal(host.state, overtaken))
    })
  const rules = rulesAbove(above, ended.signal)
  const unwatch = host.arbitration.watch(look)
  signal?.addEventListener('abort', abort)
  host.ask({ type: 'force-asked' })
  look()
  try {
    await rules
  } catch (reason) {
    host.ask({ type: 'force-cancelled' })
    throw reason
  } finally {
    unwatch()
    signal?.removeEventListener('abort', abort)
  }
}

const overtaken =
  'while its arbiter was asked, the other member was heard, the record was changed, or the wish was taken back. Look at both before you ask again'

/** Nothing has come of the word, and nothing will. One that has stopped says that it is closed. */
function hasLapsed(state: State, above: number): boolean {
  if (state.role === 'stopped' || (state.role === 'primary' && state.epoch > above)) return false
  return state.claim === undefined && !('isForced' in state && state.isForced)
}

function refusal({ role }: State, why: string): PairError {
  return new PairError('ERR_HOTPAIR_FORCE', `this member is ${role}, and not forced: ${why}`)
}

function whyNot(state: State, isRecordLost: boolean): string {
  const isStranded = isRecordLost && (state.role === 'primary' || state.role === 'standby')
  if (!isWaiting(state) && !isStranded) {
    return 'only one that waits can be. In a pair that works a switchover changes the roles'
  }
  if (state.claim !== undefined) return 'it waits for an answer of its arbiter'
  if (isStranded) return 'it waits for no right yet. Start the standby anew, then force the primary'
  return `the other one is heard, and is ${state.peer?.presence.role}: it rules, or may`
}
