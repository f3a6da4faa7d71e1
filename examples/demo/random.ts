/**
 * A seeded random number generator, so that a run can be repeated.
 *
 * The seed fixes the order of the faults and the delays between them. It does not control the
 * operating system's scheduling, so exact timings still vary.
 */

export interface Random {
  /** 0 ≤ number < 1. */
  next(): number
  /** min ≤ number < max. */
  between(min: number, max: number): number
  /** A copy of the list in random order. */
  shuffled<T>(list: readonly T[]): T[]
}

/** Mulberry32. Its 32 bits of state are enough for scheduling faults. */
export function createRandom(seed: number): Random {
  let state = seed >>> 0
  function next(): number {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
  const between = (min: number, max: number) => min + next() * (max - min)
  function shuffled<T>(list: readonly T[]): T[] {
    const keyed = list.map((value) => ({ value, key: next() }))
    return keyed.sort((one, other) => one.key - other.key).map(({ value }) => value)
  }
  return { next, between, shuffled }
}
