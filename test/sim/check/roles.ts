/**
 * S6: after a single fault of a primary with an in-sync standby, the standby takes over within a
 * deadline. Without a fault there is no verdict, no takeover and no role change in a healthy pair.
 *
 * Observes when faults start and end, and the members' events.
 */

import type { State } from '#lib/core/state.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import { type MemberId, millis, peerOf } from '#lib/util/branded.js'
import type { Action } from '../swarm/script.js'
import type { World } from '../world.js'

/** What the simulated process needs to be found gone, beside the delays of the network. */
const detectMs = 0.5
/** Turns of event loops, barriers and retries of a takeover, with room. */
const turnsMs = 15
/** Until an arbiter that did not answer is asked again, at the latest, and its answer given up. */
const arbiterMs = 1_500
/** How long a member that was closed waits for its receivers and for the other one. */
const settleMs = 2_000
// PROTOCOL.md: "2 s more for each of up to two switchovers that cannot drain"
const passingMs = 2_000

/**
 * A member that has asked its peer to step down, or has claimed an epoch without it, is the last
 * certain to hold everything. The record may already exclude the peer, which then cannot take over
 * (docs/PROTOCOL.md#arbitration).
 */
export function hasAsked(state: State): boolean {
  const asked = state.claim?.purpose.type
  if (asked === 'go-solo' || asked === 'take-over' || asked === 'take-back') return true
  return state.role === 'primary' && state.hasAsked
}

/** Faults that last and may hold a takeover up. */
const unsettling: ReadonlySet<Action['do']> = new Set([
  ...(['stop', 'block', 'slow', 'cut', 'reject', 'unit-stop'] as const),
  ...(['arbiter-gone', 'arbiter-late'] as const),
])

export class RoleCheck {
  /** Set by a driver that announces every fault. Without that, nothing is checked. */
  isActive = false
  /** Takeovers that met their deadline. */
  met = 0
  /** Until then, a lasting fault may delay a takeover. */
  unsteadyUntil = 0
  readonly #world: World
  /** Each disturbance cancels the deadlines that were set before it. */
  #disturbances = 0
  /** Until then, a fault may be the cause of a verdict or takeover. */
  #excusedUntil = 0
  /** Until then, no role may change. */
  #stableUntil = 0
  readonly #closing = new WeakSet()

  constructor(world: World) {
    this.#world = world
  }

  get isSteady(): boolean {
    return this.unsteadyUntil <= this.#now
  }

  /** Call just before the fault is injected. */
  onFault(action: Action, who?: MemberId): void {
    const forMs = unsettling.has(action.do) ? action.forMs : 0
    const lastsMs = action.do.startsWith('arbiter-') ? 2 * forMs + arbiterMs : forMs
    const endsMs = action.do === 'close' ? settleMs : (action.withinMs ?? 0)
    this.disturbed(lastsMs + endsMs + this.findsMs)
    if (this.isActive && this.isSteady) this.#expectTakeover(action, who)
    const closing = action.do === 'close' && this.#world.pair.member(who)
    if (closing) this.#closing.add(closing)
    if (lastsMs > 0) this.unsteadyUntil = Math.max(this.unsteadyUntil, this.#now + lastsMs)
  }

  /** A fault that lasts for `ms`, and requires no takeover. */
  onUnsteady(ms: number): void {
    this.onFault({ do: 'slow', forMs: ms })
  }

  /** Something has happened that may delay a takeover, or cause one within `ms`. */
  disturbed(ms = this.findsMs): void {
    this.#excuse(ms)
    this.#world.doubts.disturbed()
  }

  expectStableRoles(ms: number): void {
    this.#stableUntil = this.#now + ms
  }

  onEvent(id: MemberId, event: UntimedEvent): void {
    // A heartbeat that has moved counts silence anew, so its verdict may come a window later.
    if (event.type === 'unit') this.#excuse(0)
    // A solo primary that was asked to close stops only once its peer has joined.
    if (event.type === 'role' && event.cause === 'closed')
      this.#excusedUntil = Math.max(this.#excusedUntil, this.#now + settleMs + this.findsMs)
    if (event.type === 'verdict' && event.verdict !== 'alive') {
      this.found(id, `finds its peer ${event.verdict}`)
    }
    if (event.type === 'role' && this.#now < this.#stableUntil) {
      this.#report(`${id} is ${event.role} (${event.cause}) although the pair was healthy`)
    }
  }

  /** `id` reaches a verdict on its peer, or takes over. */
  found(id: MemberId, what: string): void {
    const past = this.#now - this.#excusedUntil
    if (past <= 0 || this.#world.pair.member(peerOf(id)) === undefined) return
    this.#report(`${id} ${what}, ${past.toFixed(1)} ms after the last fault`)
  }

  get #now(): number {
    return this.#world.clock.now()
  }

  #report(text: string): void {
    if (this.isActive) this.#world.findings.report('S6', text)
  }

  #excuse(ms: number): void {
    this.#disturbances += 1
    this.#excusedUntil = Math.max(this.#excusedUntil, this.#now + ms)
  }

  #expectPrimary(id: MemberId, withinMs: number, why: string): void {
    const disturbances = this.#disturbances
    this.#world.clock.setTimer(millis(withinMs), () => {
      if (disturbances !== this.#disturbances) return
      const role = this.#world.pair.member(id)?.role ?? 'down'
      if (role === 'primary') this.met += 1
      else this.#report(`${id} is ${role} ${withinMs.toFixed(1)} ms after ${why}`)
    })
  }

  /** The longest time from the end of a fault to its last verdict. */
  get findsMs(): number {
    const { windowMs, heartbeatMs, hangAfterMs, ackTimeoutMs } = this.#world.largest
    const finds = 1.25 * (windowMs + Math.max(hangAfterMs, ackTimeoutMs)) + 4 * heartbeatMs
    return finds + this.#tripsMs
  }

  /** The head start, a read, a claim that finds another record, and one that is granted. */
  get #rightMs(): number {
    const hasArbiter = this.#world.arbiters.size > 0
    const { arbiterMs: oneWayMs, heartbeatMs } = this.#world.largest
    return hasArbiter ? 1.1 * heartbeatMs + 9 * oneWayMs + turnsMs : 0
  }

  get #tripsMs(): number {
    const { heartbeatDelayMs, linkDelayMs } = this.#world.largest
    return 4.5 * (heartbeatDelayMs + linkDelayMs) + turnsMs + this.#rightMs
  }

  /** From the death of a server whose unit survives until the standby is primary. */
  get #goneMs(): number {
    const { ipcMs, heartbeatDelayMs, linkDelayMs } = this.#world.largest
    return 3 * ipcMs + 1.6 * heartbeatDelayMs + 4.5 * linkDelayMs + turnsMs + this.#rightMs
  }

  /** If only the primary fails, the standby must take over within a deadline. */
  #expectTakeover(action: Action, who: MemberId): void {
    const { pair, largest: settings } = this.#world
    const { windowMs, heartbeatMs, hangAfterMs } = settings
    if (!pair.isPaired || pair.primary?.id !== who || pair.net.isConnected === false) return
    // One that stands still already: which of the two counts, and from when, is not said here.
    if (!pair.members.every(({ isSendingHeartbeats }) => isSendingHeartbeats)) return
    if (pair.members.some(({ state }) => hasAsked(state))) return
    const trips = this.#tripsMs
    const successor = peerOf(who)
    // A closing primary that has handed its role over is the standby for a moment.
    if (this.#closing.has(pair.member(successor))) return
    const expect = (ms: number, why: string) => this.#expectPrimary(successor, ms, why)
    const lossMs = settings.heartbeatLoss > 0 ? settings.maxHeartbeatsLostInRow * heartbeatMs : 0
    if (action.do === 'close') {
      const cannotDrain = settings.kind === 'service' && this.#world.sink.isDown
      const withinMs = (cannotDrain ? passingMs : 0) + settleMs + windowMs + trips
      return expect(withinMs, `the clean stop of ${who}`)
    }
    const hungMs = 1.25 * hangAfterMs + 2 * lossMs + 2 * heartbeatMs + trips
    const unheardMs = 1.02 * windowMs + 2 * heartbeatMs + trips
    const { incarnation } = pair.primary
    const isWatched = pair.hosts[who].unit?.serves(incarnation) === true
    if (isWatched && action.do === 'kill') {
      // The next server joins before its death was said often enough: then it is missed.
      const { forMs = Number.POSITIVE_INFINITY } = action
      if (lossMs > 0 && forMs < settings.ipcMs + lossMs + heartbeatMs) {
        return expect(unheardMs, `the end of ${who}, which restarted at once`)
      }
      // No window and no probe: its unit has seen it die and says so.
      if (lossMs === 0) this.#world.doubts.expect(pair.primary.name, successor)
      const goneMs = this.#goneMs + 2 * lossMs
      return expect(goneMs, `the death of ${who}, which its unit has seen`)
    }
    if (action.do === 'kill' || action.do === 'both-kill') {
      return expect(detectMs + trips, `the end of ${who}`)
    }
    if (isWatched && action.do === 'stop') {
      // Its unit keeps sending heartbeats, and finds the event loop unresponsive.
      if (action.forMs <= 1.05 * hungMs) return
      return expect(1.05 * hungMs, `the stop of ${who}, whose unit keeps running`)
    }
    const isSilent = action.do === 'stop' || (action.do === 'unit-stop' && isWatched)
    if (isSilent && action.forMs > unheardMs) {
      return expect(unheardMs, `the stop of ${who}`)
    }
    if (action.do === 'block' && action.forMs > hungMs) {
      expect(hungMs, `the block of ${who}`)
    }
  }
}
