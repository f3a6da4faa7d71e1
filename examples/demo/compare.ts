/**
 * Compares the outputs that the sink received with those of the oracle.
 *
 * The comparison uses only these two lists, never what the members report about themselves.
 */

export interface Comparison {
  /** Outputs that were expected but never delivered. */
  readonly lost: number
  /** Outputs whose number had already been delivered. */
  readonly duplicated: number
  /** Outputs delivered after a higher number. */
  readonly reordered: number
  /** Both lists have the same numbers and bytes in the same order. */
  readonly identical: boolean
}

/** Output number n must equal `expected[n - 1]`. */
export function compare(
  delivered: readonly { readonly number: number; readonly data: string }[],
  expected: readonly string[],
): Comparison {
  const seen = new Set<number>()
  let duplicated = 0
  let reordered = 0
  let highest = 0
  let identical = delivered.length === expected.length
  for (const [index, { number, data }] of delivered.entries()) {
    if (number !== index + 1 || data !== expected[index]) identical = false
    if (seen.has(number)) duplicated++
    else if (number < highest) reordered++
    seen.add(number)
    highest = Math.max(highest, number)
  }
  let lost = 0
  for (let number = 1; number <= expected.length; number++) if (!seen.has(number)) lost++
  return { lost, duplicated, reordered, identical }
}
