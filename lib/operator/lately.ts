/**
 * How the beats fared in about the last minute: the member counts since it was opened, which says
 * little of now.
 */

import type { Member } from '../member/member.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'
import type { LinkSight } from './sight.js'

type Statistics = ReturnType<Member<unknown>['beatStatistics']>

/** A look every ten seconds, of which six are kept. */
const lookMs: Millis = millis(10_000)
const mostLooks = 6

export class Lately {
  readonly #member: Pick<Member<unknown>, 'beatStatistics'>
  readonly #clock: ClockPort
  #looks: Statistics[] = []
  #timer: Timer | undefined

  constructor(member: Pick<Member<unknown>, 'beatStatistics'>, clock: ClockPort) {
    this.#member = member
    this.#clock = clock
    this.#look()
  }

  get links(): readonly LinkSight[] {
    const { links } = this.#member.beatStatistics(this.#looks[0])
    return links.map(({ udp, tcp, roundTrip }) => {
      // Each beat goes both ways: what has come by either was heard.
      const [better] = [udp, tcp].sort((one, other) => one.lost - other.lost)
      const { sent, heard, lost, late, jitter } = better ?? udp
      return { sent, heard, lost, late, roundTripMs: spanOf(roundTrip), jitterMs: spanOf(jitter) }
    })
  }

  close(): void {
    this.#timer?.clear()
  }

  #look(): void {
    this.#looks = [...this.#looks, this.#member.beatStatistics()].slice(-mostLooks)
    this.#timer = this.#clock.setTimer(lookMs, () => this.#look())
  }
}

function spanOf({ p50Ms, p99Ms, maxMs }: Statistics['links'][number]['roundTrip']) {
  return { p50: p50Ms, p99: p99Ms, max: maxMs }
}
