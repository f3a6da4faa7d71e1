import { storageCanaries } from '../storage/canaries.js'

/**
 * Whether a checker has caught `canary`. An error that the planted code throws is reported as
 * `invariants`, and says nothing about the checkers.
 */
export function isCaught(
  violations: readonly { readonly promise: string }[],
  canary: string | undefined,
  isStorage: boolean | undefined,
): boolean {
  const expected = isStorage ? storageCanaries[canary ?? '']?.breaks : undefined
  return violations.some(({ promise }) =>
    expected ? promise === expected : promise !== 'invariants',
  )
}
