/**
 * Seeded random numbers, with a separate stream for each purpose.
 *
 * Separate streams keep a run similar while it is shrunk: removing a fault does not change how long
 * deliveries take.
 */

/** A seeded generator of numbers in [0, 1). */
export function generator(seed: number): () => number {
  let state = Math.imul(seed, 0x9e37_79b1)
  return () => {
    state = (state + 0x6d2b_79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

/** The stream for one purpose. `use` is hashed into the seed, so renaming it changes every run. */
export function streamOf(seed: number, use: string): () => number {
  let mixed = seed | 0
  for (let index = 0; index < use.length; index += 1) {
    mixed = Math.imul(mixed ^ use.charCodeAt(index), 0x0100_0193)
  }
  return generator(mixed)
}
