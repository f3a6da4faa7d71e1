/**
 * Where a member's own client keeps the calls that wait for an index, so that they delay no other
 * caller (docs/PROTOCOL.md#parked-calls).
 *
 * A command that is parked, or may be, holds the *lane* of its caller, whose later calls wait behind it.
 * Calls for HTTP requests have no order, and so no lane. A query holds none.
 *
 * Other calls with the name of a blocked one will probably be blocked too. They are sent a few at a
 * time, as *probes*, and each such command is guarded (see `PendingCall.stage`).
 */

import { callKinds } from '../calls/messages.js'
import { maxMarginMs } from '../calls/queueing.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { sizeOf } from './call-window.js'
import type { PendingCall } from './pending-call.js'

const retryMs = millis(50)
/** Probes of one name in flight. With their placeholders, what a member submits at once for a client. */
const minProbeLimit = 16
/** Of those, the blocked calls that the timer has released. They leave room for other calls. */
const maxRetried = 8
/** The parked calls of a name may need different indexes, so each gets a turn within about this many. */
const retriesPerRound = 20

interface Lane {
  readonly head: PendingCall
  readonly followers: Set<PendingCall>
}

/** The calls of one name. It lasts until `blocked` is empty. */
interface Group {
  /** Those that have needed an index, wherever they are now. */
  readonly blocked: Set<PendingCall>
  /** Blocked calls that wait for the timer, in the order of their turns. */
  readonly parked: Set<PendingCall>
  /** These wait for room among the probes. */
  readonly due: Set<PendingCall>
  readonly probes: Set<PendingCall>
  /** It grows with each probe that runs. */
  probeLimit: number
  /** How long it took to learn that the last call was blocked. */
  roundTripMs: number
}

interface ParkingOwner {
  /** Asks for a call of `release`. */
  onDue(): void
  /** The most calls in flight. */
  limit(): number
}

export class Parking {
  /** Of `calls`. */
  bytes = 0
  /** Those that are here, and so neither queued nor in a window. */
  readonly calls: Set<PendingCall> = new Set()
  readonly #clock: ClockPort
  readonly #owner: ParkingOwner
  readonly #groups = new Map<string, Group>()
  /** By caller. */
  readonly #lanes = new Map<string | undefined, Lane>()
  /** The lanes whose head is done, each with whether it has run. They hold until the next `release`. */
  readonly #ended = new Map<Lane, boolean>()
  #timer: Timer | undefined

  constructor(clock: ClockPort, owner: ParkingOwner) {
    this.#clock = clock
    this.#owner = owner
  }

  /** While it is false, only `onBlocked` has any effect. */
  get isActive(): boolean {
    return this.#groups.size > 0 || this.#lanes.size > 0
  }

  /** Whether the first of the queued calls may be numbered. If not, it has moved here. */
  admits(call: PendingCall): boolean {
    if (call.kind === callKinds.cancel) return true
    const group = this.#groupOf(call)
    const lane = this.#laneOf(call)
    if (lane && lane.head !== call) {
      if (group?.probes.delete(call)) this.#owner.onDue()
      return this.#keep(call, lane.followers)
    }
    if (group === undefined || call.stage === 'trusted') return true
    if (call.kind === callKinds.command) {
      call.stage = 'guarded'
      if (!lane && !call.http) this.#lanes.set(call.caller, { head: call, followers: new Set() })
    }
    if (group.probes.has(call)) return true
    if (group.blocked.has(call)) {
      this.#timer ??= this.#clock.setTimer(retryMs, this.#retry)
      return this.#keep(call, group.parked)
    }
    if (group.due.size > 0 || group.probes.size >= group.probeLimit)
      return this.#keep(call, group.due)
    group.probes.add(call)
    return true
  }

  isBlocked(call: PendingCall): boolean {
    return this.#groupOf(call)?.blocked.has(call) === true
  }

  /** `call` has needed an index. It is parked when it next comes to `admits`. */
  onBlocked(call: PendingCall): void {
    const group: Group = this.#groups.get(call.name) ?? {
      ...{ blocked: new Set(), parked: new Set(), due: new Set(), probes: new Set() },
      ...{ probeLimit: minProbeLimit, roundTripMs: 0 },
    }
    this.#groups.set(call.name, group)
    group.blocked.add(call)
    group.probes.delete(call)
    group.probeLimit = minProbeLimit
    group.roundTripMs = Math.min(maxMarginMs, this.#clock.now() - call.waitsSince)
    if (call.stage === 'trusted') call.stage = undefined
  }

  /** `call` has its reply, or has been given up. */
  remove(call: PendingCall, hasRun: boolean): void {
    const group = this.#groupOf(call)
    const lane = this.#laneOf(call)
    this.#take(call)
    if (lane?.head !== call) lane?.followers.delete(call)
    else if (!this.#ended.has(lane)) this.#ended.set(lane, hasRun)
    if (group || lane) this.#owner.onDue()
    if (group === undefined) return
    if (group.probes.has(call) && hasRun) group.probeLimit += 1
    // The index is probably ready, so the probes double with each round trip.
    if (group.blocked.has(call) && hasRun) this.#makeDue(group, 2)
    for (const set of [group.blocked, group.parked, group.due, group.probes]) set.delete(call)
  }

  /** The calls that must go before all queued ones now, in order. */
  release(): PendingCall[] {
    const calls: PendingCall[] = []
    for (const [name, { blocked, due, probes, probeLimit }] of this.#groups) {
      if (blocked.size === 0) this.#groups.delete(name)
      for (const call of due) {
        if (blocked.size > 0 && probes.size >= probeLimit) break
        due.delete(call)
        probes.add(call)
        calls.push(call)
      }
    }
    for (const [{ head, followers }, hasRun] of this.#ended) {
      this.#lanes.delete(head.caller)
      for (const call of followers) {
        // As probes, a pipeline of such commands would advance by one in each round trip.
        if (hasRun && call.kind === callKinds.command && call.name === head.name)
          call.stage = 'trusted'
        calls.push(call)
      }
    }
    this.#ended.clear()
    for (const call of calls) this.#take(call)
    return calls
  }

  /** Frees every lane and returns all calls, in any order. The blocked ones will be parked again. */
  releaseAll(): PendingCall[] {
    const calls = [...this.calls]
    for (const { parked, due, probes } of this.#groups.values())
      for (const set of [parked, due, probes]) set.clear()
    for (const each of [this.calls, this.#lanes, this.#ended]) each.clear()
    this.bytes = 0
    return calls
  }

  close(): void {
    this.#timer?.clear()
  }

  readonly #retry = (): void => {
    const groups = [...this.#groups.values()].filter(({ parked }) => parked.size > 0)
    this.#timer = groups.length > 0 ? this.#clock.setTimer(retryMs, this.#retry) : undefined
    // A busy member takes few calls at once, and most of them must be those of other callers.
    const room = Math.min(maxRetried, Math.ceil(this.#owner.limit() / 8))
    for (const group of groups) {
      const { blocked, due, probes } = group
      const retried = [...due, ...probes].filter((call) => blocked.has(call)).length
      this.#makeDue(group, Math.min(room - retried, Math.ceil(blocked.size / retriesPerRound)))
    }
    this.#owner.onDue()
  }

  #makeDue({ parked, due, roundTripMs }: Group, count: number): void {
    const size = due.size + count
    // A command that times out in flight has an unknown outcome.
    const earliest = this.#clock.now() + retryMs + 2 * roundTripMs
    for (const call of parked) {
      if (due.size >= size) return
      if (call.deadline < earliest) continue
      parked.delete(call)
      due.add(call)
    }
  }

  #groupOf({ kind, name, joint }: PendingCall): Group | undefined {
    return kind <= callKinds.query && joint === undefined ? this.#groups.get(name) : undefined
  }

  #laneOf({ http, caller }: PendingCall): Lane | undefined {
    return http ? undefined : this.#lanes.get(caller)
  }

  #keep(call: PendingCall, place: Set<PendingCall>): false {
    place.add(call)
    this.calls.add(call)
    this.bytes += sizeOf(call)
    call.sends = 0
    return false
  }

  #take(call: PendingCall): void {
    if (this.calls.delete(call)) this.bytes -= sizeOf(call)
  }
}
