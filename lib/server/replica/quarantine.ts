/** The calls that a member refuses for a while, because they have hung or crashed a member. */

import { maxCallsPerFrame, type NamedCall } from '../../api/program.js'
import { digestOf } from '../../wire/call-mark.js'

/** Long enough for a supervisor to replace the failed member, and for clients to give up. */
export const quarantineMs = 600_000
/** The calls of two full frames. */
export const maxEntries: number = 2 * maxCallsPerFrame

/** A call that has ended after all is refused for this many times its duration. */
export const pauseFactor = 10

/** How long a logged query or a handler waits for the former primary to show that it ends. */
export const patienceMs = 5_000

/** How much of the library's own work in one call does not count as a hang. */
export const maxExemptMs = 10_000

export interface QuarantineEntry {
  readonly digest: number
  /** If only a query's digest is known, the first query with that digest becomes the call. */
  call?: NamedCall
  readonly onIdentified?: (call: NamedCall) => void
  /** Other callers may still make the call. */
  readonly isPerCaller?: boolean
  /** Whether the peer may still return from the call. */
  readonly isProvisional?: () => boolean
  until: number
}

export class Quarantine {
  readonly #now: () => number
  #entries: readonly QuarantineEntry[] = []

  constructor(now: () => number) {
    this.#now = now
  }

  /** Also forgets what has expired. */
  get isEmpty(): boolean {
    if (this.#entries.length === 0) return true
    const now = this.#now()
    this.#entries = this.#entries.filter(({ until }) => until > now)
    return this.#entries.length === 0
  }

  add(known: Omit<QuarantineEntry, 'until'>, ms: number = quarantineMs): QuarantineEntry {
    const entry = { ...known, until: this.#now() + Math.min(ms, quarantineMs) }
    const entries = [...this.#entries, entry]
    // The entry that ends first gives way, so that brief ones cannot displace the others.
    this.#entries = entries.sort((one, other) => one.until - other.until).slice(-maxEntries)
    return entry
  }

  find(call: NamedCall): QuarantineEntry | undefined {
    if (this.isEmpty) return undefined
    const digest = digestOf(call)
    return this.#entries.findLast((entry) => {
      if (entry.digest !== digest) return false
      if (call.kind === 'query' && entry.call === undefined) {
        entry.call = call
        entry.onIdentified?.(call)
      }
      const { kind, name, args, caller } = entry.call ?? {}
      const isSame = kind === call.kind && name === call.name && args === call.args
      return isSame && (!entry.isPerCaller || caller === call.caller)
    })
  }
}
