/**
 * The application's timers, which are part of the replicated state (docs/PROTOCOL.md#timers).
 *
 * `process` sets and clears timers. The primary creates a frame for each one that is due in pair
 * time, and both members remove the timer when they process that frame. Every call of `set` gets a
 * *setting* number, so that both ignore a frame whose timer was cleared or replaced in the
 * meantime. This module reads no clock.
 */

import { Heap } from '../../util/heap.js'

/** The keys are serialized in snapshots and enter the state digest, as do those of `TimerTable`. */
export interface TimerEntry {
  readonly name: string
  /** The due time, in pair time. */
  readonly due: number
  /** The setting number, counted from 1. */
  readonly setting: number
  readonly data: Uint8Array
}

export interface TimerTable {
  readonly settings: number
  readonly entries: readonly TimerEntry[]
}

/** In UTF-16 code units. A frame carries the name in its source field. */
export const maxTimerNameLength = 64
/** At the default limit of 10,000 timers, this allows 40 MiB. Larger data belongs in the state. */
export const maxTimerDataBytes = 4_096
/** Ten years. */
export const maxDelayMs: number = 10 * 365 * 86_400_000

export class Timers {
  maxTimers: number
  /** The due time of the timer that has fired last. It is valid only within that frame. */
  firedDue = 0
  readonly #table = new Map<string, TimerEntry>()
  /**
   * Ordered by due time. Entries that are no longer in the table are removed when they reach the
   * top, or all at once when they outnumber the others.
   */
  readonly #heap = new Heap<TimerEntry>(isBefore)
  #settings = 0

  constructor(maxTimers: number) {
    this.maxTimers = maxTimers
  }

  get size(): number {
    return this.#table.size
  }

  has(name: string): boolean {
    return this.#table.has(name)
  }

  /** The last setting number used. */
  get settings(): number {
    return this.#settings
  }

  /** Sets or replaces a timer. Returns false if a new name would exceed the limit. */
  set(name: string, due: number, data: Uint8Array): boolean {
    if (!this.#table.has(name) && this.#table.size >= this.maxTimers) return false
    this.#settings += 1
    const entry: TimerEntry = { name, due, setting: this.#settings, data }
    this.#table.set(name, entry)
    this.#add(entry)
    return true
  }

  clear(name: string): void {
    this.#table.delete(name)
  }

  /** The earliest due time, or undefined if no timer is set. */
  get earliest(): number | undefined {
    this.#dropStale()
    return this.#heap.first?.due
  }

  /**
   * Returns the next timer that is due at `stamp`, by due time and then name. Each is returned
   * once, and stays in the table until its frame is processed.
   */
  takeDue(stamp: number): TimerEntry | undefined {
    this.#dropStale()
    const { first } = this.#heap
    return first === undefined || first.due > stamp ? undefined : this.#heap.shift()
  }

  /** The timer `name`, if it is due at `stamp`. */
  due(name: string, stamp: number): TimerEntry | undefined {
    const entry = this.#table.get(name)
    return entry && entry.due <= stamp ? entry : undefined
  }

  /**
   * Removes a timer whose frame is being processed. Returns false if it was cleared or replaced.
   */
  fire(name: string, setting: number): boolean {
    const entry = this.#table.get(name)
    if (entry?.setting !== setting) return false
    this.firedDue = entry.due
    return this.#table.delete(name)
  }

  /** For snapshots and digests, in the order in which the timers were set. */
  list(): TimerTable {
    const entries = [...this.#table.values()].sort((a, b) => a.setting - b.setting)
    return { settings: this.#settings, entries }
  }

  reset({ settings, entries }: TimerTable): void {
    this.#settings = settings
    this.#table.clear()
    this.#heap.clear()
    for (const entry of entries) {
      this.#table.set(entry.name, entry)
      this.#add(entry)
    }
  }

  #isStale(entry: TimerEntry): boolean {
    return this.#table.get(entry.name) !== entry
  }

  #dropStale(): void {
    for (let { first } = this.#heap; first && this.#isStale(first); first = this.#heap.first) {
      this.#heap.shift()
    }
  }

  #add(entry: TimerEntry): void {
    // A standby never takes from the heap, so only this keeps its size bounded.
    const isMostlyStale = this.#heap.length > 2 * this.#table.size + 64
    if (isMostlyStale) this.#heap.filter((each) => !this.#isStale(each))
    this.#heap.push(entry)
  }
}

/** Changes to the timers that take effect together, or not at all. */
export class TimerChanges {
  size: number
  readonly #timers: Timers
  readonly #isSet = new Map<string, boolean>()
  readonly #steps: (() => void)[] = []

  constructor(timers: Timers) {
    this.#timers = timers
    this.size = timers.size
  }

  set(name: string, due: number, data: Uint8Array): boolean {
    if (!this.#has(name) && this.size >= this.#timers.maxTimers) return false
    this.#note(name, true)
    this.#steps.push(() => this.#timers.set(name, due, data))
    return true
  }

  clear(name: string): void {
    this.#note(name, false)
    this.#steps.push(() => this.#timers.clear(name))
  }

  apply(): void {
    for (const step of this.#steps) step()
  }

  #has(name: string): boolean {
    return this.#isSet.get(name) ?? this.#timers.has(name)
  }

  #note(name: string, isSet: boolean): void {
    this.size += Number(isSet) - Number(this.#has(name))
    this.#isSet.set(name, isSet)
  }
}

/** By due time, then by name. Comparing UTF-16 code units is independent of the locale. */
function isBefore(a: TimerEntry, b: TimerEntry): boolean {
  if (a.due !== b.due) return a.due < b.due
  return a.name < b.name
}
