import type { Role, RoleCause } from '../../api/events.js'
import type { MemberId } from '../../util/branded.js'

/** What the program is told. */
export interface Change {
  readonly pair: string
  readonly member: MemberId
  readonly role: Role
  readonly from: Role
  /** `died`: the member's process has ended without stopping. */
  readonly cause: RoleCause | 'died'
  readonly epoch: number
}
