/** Lasting conditions that weaken a pair, as listed in the status (docs/MONITORING.md#problems). */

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
  'storage-failing',
  'storage-blocking',
  'storage-unusable',
  'compaction-failing',
  'broker-unreachable',
  'broker-refused',
  'stream-unusable',
  'results-differ',
  'standby-unusable',
  'settings-differ',
  'deliveries-overdue',
  'effects-overdue',
  'effects-parked',
  'effects-full',
  'effects-abandoned',
  'timers-failing',
  'effect-unknown',
  'service-certificate-expiring',
  'service-certificate-invalid',
  'many-viewers',
  'diverged',
  'heap-high',
  'memory-high',
  'many-timers',
  'loop-stalls',
  'keys-full',
  'clients-full',
  'overloaded',
  'tables-high',
  'tables-full',
  'code-outdated',
  'index-pending',
  'index-duplicates',
  'migrate-failed',
  'rehearsal-running',
  'rehearsal-failed',
  'rehearsal-warning',
  'work-kept',
  'table-undeclared',
  'index-undeclared',
  'clients-refused',
  'live-queries-behind',
  'expiry-overdue',
  'archive-failing',
  'archive-behind',
  'no-second-copy',
  'one-copy',
  'tail-high',
  'tail-full',
  'tail-failing',
  'vote-failing',
] as const

/** The kind of a problem. docs/MONITORING.md#problems gives the cause and the remedy of each. */
export type ProblemKind = (typeof problemKinds)[number]

/** A condition that weakens the pair. It stays in `status().problems` for as long as it lasts. */
export interface Problem {
  /** Stable; later releases may add kinds. */
  readonly kind: ProblemKind
  /** The member that found it. */
  readonly member: MemberId
  /** The cause, for people. The text may change. */
  readonly message: string
}

/** The problems of one member: a message for each kind that it has. */
export type ProblemMessages = { readonly [Kind in ProblemKind]?: string | undefined }

export function listProblems(member: MemberId, causes: ProblemMessages): Problem[] {
  return problemKinds.flatMap((kind) => {
    const message = causes[kind]
    return message === undefined ? [] : [{ kind, member, message }]
  })
}
