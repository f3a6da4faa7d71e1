/** One call of a long query runs on both members only if the first has failed, and if the service allows it. */

import type { MemberId } from '#lib/util/branded.js'
import type { World } from '../world.js'
import { repeatsLongQueries } from './service.js'

/** Each entry is replaced when that member restarts or loses its peer. */
const contactsOf = ({ pair }: World) => pair.members.map(({ server }) => server.longQueries.peer)

export class LongRunCheck {
  /** The latest run of each call, by the call's random argument. */
  readonly #runs = new Map()

  onRun(world: World, id: MemberId, argument: number): void {
    const last = this.#runs.get(argument)
    const contacts = contactsOf(world)
    this.#runs.set(argument, { id, contacts })
    if (last === undefined || last.id === id) return
    const { role, server } = world.pair.member(last.id) ?? {}
    const couldRepeat =
      contacts.every((each, at) => each?.hasOtherCode === false && each === last.contacts[at]) &&
      ['primary', 'standby'].includes(role) &&
      !server.hasDiverged &&
      // HANGS.md: "Stopping the former primary after a switchover counts too"
      !world.closing.has(world.pair.member(last.id))
    if (couldRepeat || !repeatsLongQueries(world.settings))
      world.judge.report('S5', 'a long query has run on both members')
  }
}
