/**
 * S7, as far as beats can show it: a stranger keeps those that have been heard, and says them again
 * at any later time: to the same start of a member and to later ones, through cuts, after the death
 * of whoever had said them. Nothing of what a member knows of the other one may change by it.
 *
 * He has no key, so he can say nothing of his own; what is said on a connection he cannot repeat.
 */

import { isDeepStrictEqual } from 'node:util'
import type { VirtualClock } from '#lib/sim/clock.js'
import type { SimBeat } from '#lib/sim/detector.js'
import type { SimHeartbeat } from '#lib/sim/heartbeat.js'
import type { SimPair } from '#lib/sim/pair.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import type { Findings } from './violation.js'

export interface ReplayOptions {
  readonly clock: VirtualClock
  readonly random: () => number
  /** Share of beats after which an old one is played back. */
  readonly share: number
  /** At most so long after. */
  readonly withinMs: number
}

/** Beats that are kept for each member; which of all is drawn, so that some are very old. */
const mostKept = 64

export class ReplayCheck<State> {
  readonly #findings: Findings
  readonly #options: ReplayOptions
  readonly #kept: Readonly<Record<MemberId, SimBeat[]>> = { a: [], b: [] }
  /** Beats that were played back. */
  count = 0

  constructor(findings: Findings, options: ReplayOptions) {
    this.#findings = findings
    this.#options = options
  }

  /** `beat` has come to the host of `to`. */
  heard(pair: SimPair<State>, beat: SimBeat, to: MemberId): void {
    const { clock, random, share, withinMs } = this.#options
    // What nobody has read is not old: it may come late.
    if (share === 0 || !placeOf(pair, to)?.isBeating) return
    const kept = this.#kept[to]
    kept[kept.length < mostKept ? kept.length : Math.floor(random() * mostKept)] = beat
    if (random() >= share) return
    clock.setQuietTimer(millis(random() * withinMs), () => this.#playBack(pair, to))
  }

  #playBack(pair: SimPair<State>, to: MemberId): void {
    const kept = this.#kept[to]
    const beat = kept[Math.floor(this.#options.random() * kept.length)]
    const place = placeOf(pair, to)
    if (beat === undefined || place === undefined) return
    const before = known(place)
    pair.hosts[to].arrive(beat)
    this.count += 1
    if (isDeepStrictEqual(known(place), before)) return
    this.#findings.report('S7', `${to} believes beat ${beat.seq}, which it had heard before`)
  }
}

/** Where the living server of `id` is heard and spoken for. */
function placeOf<State>(pair: SimPair<State>, id: MemberId): SimHeartbeat | undefined {
  const member = pair.member(id)
  return member && pair.hosts[id].beatsFor(member.incarnation)
}

/** All but the number of the own beats: who says something for the first time is answered. */
function known(place: SimHeartbeat): unknown {
  return { ...place.view(), ownSeq: 0n }
}
