/** How the operator server reaches the rehearsal of a service's tables. It is not public. */

import type { MemberId } from '../util/branded.js'

/** A service's member has a `RehearsalControl` under this key. The CLI may be another copy of hotpair. */
export const rehearsalControl: unique symbol = Symbol.for('hotpair.rehearsalControl')

/** The answer of `POST /rehearsal/accept`. */
export interface AcceptAnswer {
  /** The members that have accepted their failures. */
  readonly accepted: readonly MemberId[]
}

export interface RehearsalControl {
  /** Returns false unless this member's rehearsal is complete, has failed, and holds its change. */
  accept(): boolean
}
