/**
 * S7: replayed heartbeats must not change what a member knows about its peer.
 *
 * An attacker records delivered heartbeats and replays them at any later time: to the same or a
 * later incarnation, across partitions, and after the sender's death. Without the key, the attacker
 * can neither forge heartbeats nor replay data link traffic.
 */

import { isDeepStrictEqual } from 'node:util'
import type { SimPacket } from '#lib/sim/detector.js'
import type { SimHeartbeat } from '#lib/sim/heartbeat.js'
import type { SimPair } from '#lib/sim/pair.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { streamOf } from '../random.js'
import type { World } from '../world.js'

/** Heartbeats kept per member. They are sampled at random, so that some are very old. */
const maxKept = 64

export class ReplayCheck<State> {
  readonly #world: World<State>
  readonly #random: () => number
  readonly #kept: Readonly<Record<MemberId, SimPacket[]>> = { a: [], b: [] }
  /** The number of heartbeats replayed. */
  count = 0

  constructor(world: World<State>) {
    this.#world = world
    this.#random = streamOf(world.settings.seed, 'replays')
  }

  /** `packet` has reached the host of `to`. */
  heard(packet: SimPacket, to: MemberId): void {
    const { clock, pair, settings } = this.#world
    const random = this.#random
    // What nobody has read is not old: it may come late.
    if (settings.playedBack === 0 || !placeOf(pair, to)?.isSending) return
    const kept = this.#kept[to]
    kept[kept.length < maxKept ? kept.length : Math.floor(random() * maxKept)] = packet
    if (random() >= settings.playedBack) return
    clock.setQuietTimer(millis(random() * settings.windowMs), () => this.#playBack(pair, to))
  }

  #playBack(pair: SimPair<State>, to: MemberId): void {
    const kept = this.#kept[to]
    const packet = kept[Math.floor(this.#random() * kept.length)]
    const place = placeOf(pair, to)
    if (packet === undefined || place === undefined) return
    const before = known(place)
    pair.hosts[to].arrive(packet)
    this.count += 1
    if (isDeepStrictEqual(known(place), before)) return
    this.#world.findings.report('S7', `${to} accepted replayed heartbeat ${packet.seq}`)
  }
}

/** Where the living server of `id` is heard and spoken for. */
function placeOf<State>(pair: SimPair<State>, id: MemberId): SimHeartbeat | undefined {
  const member = pair.member(id)
  return member && pair.hosts[id].heartbeatOf(member.incarnation)
}

/** Excludes the member's own sequence number, because an unknown sender gets a reply. */
function known(place: SimHeartbeat): unknown {
  return { ...place.view(), ownSeq: 0n }
}
