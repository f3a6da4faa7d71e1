/** Whether the table of pending effects has room for another (docs/EFFECTS.md#limits). */

import type { ServiceLimits } from '../../../api/service.js'
import { isWithinShare } from '../shares.js'

interface Entry {
  readonly name: string
  readonly args: string
  readonly caller: string | undefined
  readonly isInReserve?: true
}

/** Each is also the name of its limit. */
export const units = ['effects', 'effectBytes'] as const
export type Unit = (typeof units)[number]

/** One effect serves many callers, so it may hold this many of their shares. */
const sharesPerEffect = 8

export function bytesOf({ args, caller = '' }: Entry): number {
  return args.length + caller.length
}

/** The groups that an entry belongs to. Only `own` counts entries outside the reserve. */
function groupsOf({ name, caller }: Entry): Record<'own' | 'all' | 'name' | 'caller', string> {
  const who = caller === undefined ? '' : `=${caller}`
  return { own: `${name.length} ${name}${who}`, all: '', name: `n${name}`, caller: `c${who}` }
}

/** Sums by group. They follow from the entries, so snapshots do not hold them. */
export class Holdings {
  readonly #sums = new Map<string, Record<Unit, number>>()

  constructor(entries: Iterable<Entry>) {
    for (const entry of entries) this.count(entry, 1)
  }

  count(entry: Entry, sign: 1 | -1): void {
    const groups = groupsOf(entry)
    for (const group of entry.isInReserve ? Object.values(groups) : [groups.own]) {
      const sum = this.#sums.get(group) ?? { effects: 0, effectBytes: 0 }
      sum.effects += sign
      sum.effectBytes += sign * bytesOf(entry)
      if (sum.effects > 0) this.#sums.set(group, sum)
      else this.#sums.delete(group)
    }
  }

  of(group: string, unit: Unit): number {
    return this.#sums.get(group)?.[unit] ?? 0
  }
}

/**
 * For a table that is full in `unit`. The caller must have few of this effect, and neither the caller
 * nor the effect much of the reserve. Timers may have filled the table beyond its limit, so only the
 * entries that were admitted here count against the reserve.
 */
export function fitsReserve(
  entry: Entry,
  unit: Unit,
  { limits, holdings }: { readonly limits: ServiceLimits; readonly holdings: readonly Holdings[] },
): boolean {
  const size = unit === 'effects' ? 1 : bytesOf(entry)
  const held = (group: string) => holdings.reduce((sum, each) => sum + each.of(group, unit), size)
  const groups = groupsOf(entry)
  const own = Math.max(
    held(groups.own),
    held(groups.name) / sharesPerEffect,
    entry.caller === undefined ? 0 : held(groups.caller),
  )
  return isWithinShare({ limit: limits[unit], total: limits[unit] + held(groups.all), own })
}
