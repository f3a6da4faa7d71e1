/** Lets a gateway run on a simulated member. */

import type { SimMember } from '../../sim/member.js'
import type { ServiceState } from '../replicated/handlers.js'
import type { ServiceMember } from './submissions.js'

export function serviceMemberOf<State>(member: SimMember<ServiceState<State>>): ServiceMember {
  return {
    get role() {
      // As `Member.role`, which shows a new primary only once it accepts inputs.
      return member.role === 'primary' && !member.server.isPrimary ? 'standby' : member.role
    },
    get epoch() {
      return 'epoch' in member.state ? member.state.epoch : 0
    },
    get history() {
      return 'history' in member.state ? member.state.history : undefined
    },
    get peerNames() {
      return member.server.peerNames
    },
    get current() {
      return member.server.current
    },
    get server() {
      return member.server
    },
    receive: (data) => member.receive(data, undefined, 0, true),
    submit: (input) => member.act(() => member.server.receive(input)),
    report: (error) => member.fault(error),
  }
}
