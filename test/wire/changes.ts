/**
 * Mutations of valid input (changed, removed or inserted bytes), as an attacker or a bad disk would
 * produce them.
 *
 * FUZZ_SECONDS runs each property that long, with a seed that fast-check prints. The default is a
 * few hundred runs.
 */

import { fc } from '../support/fast-check.js'

export const fuzzSeconds = Number(process.env['FUZZ_SECONDS'] ?? 0)
export const effort: fc.Parameters<unknown> =
  fuzzSeconds > 0
    ? { numRuns: 2 ** 30, plugins: [fc.interruptAfterTimeLimit(fuzzSeconds * 1_000)] }
    : { numRuns: 400 }

/** At `at` so many bytes are taken away and others put in their place. */
export interface Change {
  readonly at: number
  readonly without: number
  readonly bytes: Uint8Array
}

export const change: fc.Arbitrary<Change> = fc.record({
  at: fc.nat(),
  without: fc.oneof({ weight: 3, arbitrary: fc.constant(1) }, fc.nat(6)),
  bytes: fc.oneof(
    { weight: 3, arbitrary: fc.uint8Array({ minLength: 1, maxLength: 1 }) },
    fc.uint8Array({ maxLength: 6 }),
    fc.constantFrom(0, 255).map((byte) => new Uint8Array(8).fill(byte)),
  ),
})

export function changed(good: Uint8Array, changes: readonly Change[]): Uint8Array {
  let bytes = Buffer.from(good)
  for (const { at, without, bytes: put } of changes) {
    const place = at % (bytes.length + 1)
    bytes = Buffer.concat([bytes.subarray(0, place), put, bytes.subarray(place + without)])
  }
  return bytes
}
