import type { Role, RoleCause } from '../../api/events.js'
import type { MemberId } from '../../util/branded.js'

/** A role change as the hook receives it. Passed as JSON between runners of any release. */
export interface RoleChange {
  readonly pair: string
  readonly member: MemberId
  readonly role: Role
  readonly from: Role
  /** `died`: the member's process exited without closing the member. */
  readonly cause: RoleCause | 'died'
  readonly epoch: number
}
