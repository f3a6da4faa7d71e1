/**
 * The calls that a client has not sent yet. They leave in order, except those that a member makes for
 * HTTP requests: there each caller and name has a lane, and the lanes take turns.
 */

import { maxCallsPerMessage } from '../calls/messages.js'
import { Deque } from '../util/deque.js'
import { sizeOf } from './call-window.js'
import type { PendingCall } from './pending-call.js'

export class SendQueue {
  bytes = 0
  readonly #ordered = new Deque<PendingCall>()
  readonly #lanes = new Map<string, Deque<PendingCall>>()
  /** The lanes that have calls, in the order of their turns. */
  readonly #turns = new Deque<Deque<PendingCall>>()
  #takenInTurn = 0

  get first(): PendingCall | undefined {
    return this.#turns.first?.first
  }

  push(call: PendingCall, goesFirst: boolean = call.http?.isNewestFirst ?? false): void {
    const key = call.http?.lane
    const lane = key === undefined ? this.#ordered : (this.#lanes.get(key) ?? new Deque())
    if (key !== undefined && lane.length === 0) this.#lanes.set(key, lane)
    if (lane.length === 0) this.#turns.push(lane)
    if (goesFirst) lane.insert(0, call)
    else lane.push(call)
    this.bytes += sizeOf(call)
  }

  /** Removes `first`. A turn is one message: a single call, or many cheap ones. */
  shift(isCheap: boolean): void {
    const lane = this.#turns.first
    const call = lane?.shift()
    if (lane === undefined || call === undefined) return
    this.bytes -= sizeOf(call)
    const keepsTurn =
      call.isSettled ||
      call.joint === 'first' ||
      (isCheap && ++this.#takenInTurn < maxCallsPerMessage)
    if (lane.length > 0 && keepsTurn) return
    this.#takenInTurn = 0
    this.#turns.shift()
    if (lane.length > 0) this.#turns.push(lane)
    else if (call.http?.lane !== undefined) this.#lanes.delete(call.http.lane)
  }

  /**
   * Puts `earlier` before the others, and returns all. It removes the calls that were given up, which
   * would pile up while no member is available.
   */
  rebuild(earlier: readonly PendingCall[] = []): readonly PendingCall[] {
    return this.#refill([...earlier, ...this.#all])
  }

  /** Adds `others`, restores the order in which all were made, and returns them. */
  merge(others: readonly PendingCall[]): readonly PendingCall[] {
    return this.#refill([...others, ...this.#all].sort((one, other) => one.callNo - other.callNo))
  }

  get #all(): PendingCall[] {
    return [...this.#turns].flatMap((lane) => [...lane])
  }

  #refill(all: readonly PendingCall[]): readonly PendingCall[] {
    const calls = all.filter(({ isSettled }) => !isSettled)
    for (const each of [this.#ordered, this.#lanes, this.#turns]) each.clear()
    this.bytes = 0
    for (const call of calls) this.push(call, false)
    return calls
  }
}
