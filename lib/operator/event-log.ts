/**
 * Keeps a member's latest events, interleaved with operator actions, for clients that ask later.
 * Entries are plain JSON data and are numbered consecutively, so a reader can detect a gap.
 */

import type { EffectFilter } from '../api/effects.js'
import type { PairEvent, PairEvents } from '../api/events.js'
import type { Member } from '../api/member.js'
import type { MemberId } from '../util/branded.js'

export const maxEntries = 1_000

/** One event as `GET /events` returns it. */
export interface Entry {
  /** Counts from 1 at each start of the member. */
  readonly no: number
  /** The member that emitted the event. A `member` field, if any, is the event's subject. */
  readonly teller: MemberId
  /** That member's wall clock, in Unix milliseconds. */
  readonly at: number
  /** The name of a pair event, or `operator` for an `OperatorAct`. */
  readonly type: PairEvent['type'] | 'operator'
  readonly [detail: string]: unknown
}

/** A switchover or forced promotion requested over HTTP, or a refused request. */
export interface OperatorAct {
  readonly at: number
  readonly what:
    | 'switchover'
    | 'force'
    | 'refused'
    | 'retry-effects'
    | 'cancel-effects'
    | 'accept-rehearsal'
    | 'import-rows'
  /** For `retry-effects` and `cancel-effects`: which ones. */
  readonly filter?: EffectFilter
  /** For `force`: the member to promote. */
  readonly to?: MemberId
  /** For `refused`: requests since the previous such entry. The other fields describe the last. */
  readonly count?: number
  /** The client's address, if known. */
  readonly by: string | undefined
  readonly reason: string | undefined
}

export type LoggedEvent = PairEvent | ({ readonly type: 'operator' } & OperatorAct)

/** Every event type of a member. As a mapped type, the list is checked for completeness. */
export const eventTypes: readonly PairEvent['type'][] = Object.values({
  role: 'role',
  mode: 'mode',
  verdict: 'verdict',
  takeover: 'takeover',
  observed: 'observed',
  skipped: 'skipped',
  switchover: 'switchover',
  reunion: 'reunion',
  orphaned: 'orphaned',
  refused: 'refused',
  fault: 'fault',
  link: 'link',
  unit: 'unit',
  arbiter: 'arbiter',
  resync: 'resync',
} satisfies { [Type in PairEvent['type']]: Type })

export class EventLog {
  readonly #member: Pick<Member<unknown>, 'on' | 'off'>
  readonly #id: MemberId
  readonly #listeners = new Set<(entry: Entry) => void>()
  readonly #actionListeners = new Set<(action: OperatorAct) => void>()
  readonly #latest: Partial<PairEvents> = {}
  #entries: Entry[] = []
  #last = 0

  constructor(member: Pick<Member<unknown>, 'on' | 'off'>, id: MemberId) {
    this.#member = member
    this.#id = id
    for (const type of eventTypes) member.on(type, this.#onEvent)
  }

  /** The latest event of each type, even if its entry has been dropped, except expected resyncs. */
  get latest(): Partial<PairEvents> {
    return this.#latest
  }

  /** The number of the newest entry, or 0. */
  get last(): number {
    return this.#last
  }

  /** The retained entries after entry `no`. */
  after(no: number): readonly Entry[] {
    return this.#entries.filter((entry) => entry.no > no)
  }

  /** Calls `listener` with each new entry until the returned function is called. */
  follow(listener: (entry: Entry) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  followActions(listener: (action: OperatorAct) => void): void {
    this.#actionListeners.add(listener)
  }

  recordAction(action: OperatorAct): void {
    this.#append({ type: 'operator', ...action })
    for (const listener of this.#actionListeners) listener(action)
  }

  close(): void {
    for (const type of eventTypes) this.#member.off(type, this.#onEvent)
    this.#listeners.clear()
    this.#actionListeners.clear()
  }

  readonly #onEvent = (event: PairEvent): void => {
    if (!this.#isExpectedResync(event)) Object.assign(this.#latest, { [event.type]: event })
    this.#append(event)
  }

  /** Other code may answer differently on purpose, which is no divergence to investigate. */
  #isExpectedResync(event: PairEvent): boolean {
    if (event.type !== 'resync' || event.reason !== 'divergence') return false
    const { fault } = this.#latest
    return event.member === this.#id && fault?.error.code === 'ERR_HOTPAIR_RESULTS_DIFFER'
  }

  #append(event: LoggedEvent): void {
    this.#last += 1
    const entry: Entry = { no: this.#last, teller: this.#id, ...withPlainError(event) }
    this.#entries.push(entry)
    if (this.#entries.length > maxEntries) this.#entries = this.#entries.slice(-maxEntries)
    for (const listener of this.#listeners) listener(entry)
  }
}

/** Reduces an error to its code and message, so that no stack trace is served. */
function withPlainError<Event extends object>(event: Event): Event {
  if (!('error' in event) || !(event.error instanceof Error)) return event
  const { error } = event
  const code = 'code' in error ? String(error.code) : undefined
  return { ...event, error: { code, message: error.message } }
}
