/**
 * What a member has told, the newest thousand, numbered: for whoever comes later and asks what has
 * happened.
 *
 * Each entry is plain data, as it goes over HTTP. Numbers grow by one, so a reader sees what it has
 * missed. What the operator's own side does (a switchover that somebody asked for, callers with a
 * wrong token) is written down between the events of the pair.
 */

import type { PairEvent, PairEvents, RoleEvent, TakeoverEvent } from '../api/events.js'
import type { Member } from '../api/member.js'
import type { MemberId } from '../util/branded.js'

/** Entries that are kept. */
export const maxEntries = 1_000

/** Something that happened, as a line of JSON. */
export interface Entry {
  readonly no: number
  /** The member that tells it; an event may have a `member` of its own that it speaks of. */
  readonly teller: MemberId
  /** Wall clock of that member, in milliseconds since the epoch. */
  readonly at: number
  /** An event of the pair by its name, or `operator`. */
  readonly type: PairEvent['type'] | 'operator'
  readonly [detail: string]: unknown
}

/** What an operator, or somebody who would be one, has done. */
export interface OperatorAct {
  readonly at: number
  readonly what: 'switchover' | 'force' | 'refused'
  /** Who shall begin, where it is forced. */
  readonly to?: MemberId
  /** Of `refused`: how many were turned away since the last such entry; the rest is of the last. */
  readonly count?: number
  /** Who, as far as it is known, and why. */
  readonly by: string | undefined
  readonly reason: string | undefined
}

type Name = PairEvent['type']

/** Every event of a member; the compiler sees to it that none is missing. */
const names: Readonly<Record<Name, true>> = {
  role: true,
  mode: true,
  verdict: true,
  takeover: true,
  observed: true,
  skipped: true,
  switchover: true,
  reunion: true,
  orphaned: true,
  refused: true,
  fault: true,
  link: true,
  unit: true,
  arbiter: true,
  resync: true,
}

export class EventLog {
  readonly #member: Pick<Member<unknown>, 'on' | 'off'>
  readonly #id: MemberId
  readonly #listeners = new Set<(entry: Entry) => void>()
  readonly #actListeners = new Set<(act: OperatorAct) => void>()
  #entries: Entry[] = []
  #last = 0
  #role: RoleEvent | undefined
  #takeover: TakeoverEvent | undefined
  #resync: PairEvents['resync'] | undefined
  #orphaned: PairEvents['orphaned'] | undefined

  constructor(member: Pick<Member<unknown>, 'on' | 'off'>, id: MemberId) {
    this.#member = member
    this.#id = id
    for (const name of Object.keys(names)) if (isName(name)) member.on(name, this.#note)
  }

  /** The last change of the role, since this chronicle was begun. */
  get role(): RoleEvent | undefined {
    return this.#role
  }

  /** The last takeover by this member, with the time of each phase. */
  get takeover(): TakeoverEvent | undefined {
    return this.#takeover
  }

  /** The last time that a member has lost step, as this one tells it. */
  get resync(): PairEvents['resync'] | undefined {
    return this.#resync
  }

  /** The last report of frames that only a former state of this member had. */
  get orphaned(): PairEvents['orphaned'] | undefined {
    return this.#orphaned
  }

  /** The number of the newest entry; 0 before any. */
  get last(): number {
    return this.#last
  }

  /** What came after entry `no`, as far as it is kept. */
  after(no: number): readonly Entry[] {
    return this.#entries.filter((entry) => entry.no > no)
  }

  /** Calls `listener` with each new entry, until what is returned is called. */
  follow(listener: (entry: Entry) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Calls `listener` with whatever operators do from now on. */
  followActs(listener: (act: OperatorAct) => void): void {
    this.#actListeners.add(listener)
  }

  /** Writes down what is no event of the pair. */
  act(act: OperatorAct): void {
    this.#write({ type: 'operator', ...act })
    for (const listener of this.#actListeners) listener(act)
  }

  close(): void {
    for (const name of Object.keys(names)) if (isName(name)) this.#member.off(name, this.#note)
    this.#listeners.clear()
    this.#actListeners.clear()
  }

  readonly #note = (event: PairEvents[Name]): void => {
    if (event.type === 'role') this.#role = event
    if (event.type === 'takeover') this.#takeover = event
    if (event.type === 'resync') this.#resync = event
    if (event.type === 'orphaned') this.#orphaned = event
    this.#write(event)
  }

  #write(event: PairEvent | ({ readonly type: 'operator' } & OperatorAct)): void {
    this.#last += 1
    const entry: Entry = { no: this.#last, teller: this.#id, ...plain(event) }
    this.#entries.push(entry)
    if (this.#entries.length > maxEntries) this.#entries = this.#entries.slice(-maxEntries)
    for (const listener of this.#listeners) listener(entry)
  }
}

/** An error says its code and its sentence, and nothing of the machine. */
function plain<Event extends object>(event: Event): Event {
  if (!('error' in event) || !(event.error instanceof Error)) return event
  const { error } = event
  const code = 'code' in error ? String(error.code) : undefined
  return { ...event, error: { code, message: error.message } }
}

function isName(name: string): name is Name {
  return Object.hasOwn(names, name)
}
