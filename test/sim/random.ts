/**
 * Seeded random numbers, with a separate stream for each purpose.
 *
 * Separate streams keep a run similar while it is shrunk: removing a fault does not change how long
 * deliveries take.
 */

import { seededRandom } from '#lib/testing/simulate-pair.js'

/** The stream for one purpose. `use` is hashed into the seed, so renaming it changes every run. */
export function streamOf(seed: number, use: string): () => number {
  let mixed = seed | 0
  for (let index = 0; index < use.length; index += 1) {
    mixed = Math.imul(mixed ^ use.charCodeAt(index), 0x0100_0193)
  }
  return seededRandom(mixed)
}
