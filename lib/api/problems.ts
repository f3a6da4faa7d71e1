/** Lasting conditions that weaken a pair, as status shows them. docs/PROBLEMS.md has remedies. */

import type { MemberId } from '../util/branded.js'

export const problemKinds = [
  'arbiter-unreachable',
  'arbiter-unwritable',
  'peer-refused',
  'transfer-failing',
  'state-not-transferable',
  'state-altered-by-transfer',
  'comparison-stopped',
  'clock-offset',
] as const

export type ProblemKind = (typeof problemKinds)[number]

/** One condition. It is listed for as long as it lasts. */
export interface Problem {
  /** Stable; later releases may add kinds. */
  readonly kind: ProblemKind
  /** The member that found it. */
  readonly member: MemberId
  /** The cause, for people. */
  readonly message: string
}

/** The problems of one member: a message for each kind that it has. */
export type Causes = { readonly [Kind in ProblemKind]?: string | undefined }

export function listProblems(member: MemberId, causes: Causes): Problem[] {
  return problemKinds.flatMap((kind) => {
    const message = causes[kind]
    return message === undefined ? [] : [{ kind, member, message }]
  })
}
