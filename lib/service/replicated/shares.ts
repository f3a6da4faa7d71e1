/**
 * How the users of a bounded table share it (docs/SERVICE-REFERENCE.md#limits). Below the limit, anybody may
 * add to it. Beyond that is a reserve of half the limit, for those who hold little. Their share shrinks
 * with what is left of it, so that even several greedy ones leave room for the next.
 */

/** All in one unit, such as entries or bytes. */
export interface Usage {
  readonly limit: number
  /** Of the whole table. */
  readonly total: number
  /** Of the one who wants more. */
  readonly own: number
}

const reserveFraction = 1 / 2
const shareOfFree = 1 / 8

/** Replicated tables follow this from version 2 of the rules, so a change needs a new version. */
export function isWithinShare({ limit, total, own }: Usage): boolean {
  return total < limit || own < (limit * (1 + reserveFraction) - total) * shareOfFree
}
