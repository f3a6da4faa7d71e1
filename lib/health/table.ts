/** What each kind of problem prevents. Problems only add up, so a second one never helps. */

import {
  listProblems,
  type Problem,
  type ProblemKind,
  type ProblemMessages,
} from '../api/problems.js'
import type { MemberId } from '../util/branded.js'

/**
 * The primary answers `calls`, accepts `connections`, uses its `broker`, runs its `effects`, writes
 * to its `disk`, and has its `claims` granted by the arbiter. It has `room` for every caller, and
 * its code can read all `tables`.
 *
 * The standby would serve after a crash (`takeover`), a `switchover` or a `cleanStop` of the primary,
 * with the `sameResults` and the `indexes` of its code. A peer can `join` now, could `resync` if it lost sync, and could `rejoin`
 * after a failover.
 */
export type Ability =
  | ('calls' | 'connections' | 'broker' | 'effects' | 'disk' | 'claims' | 'room' | 'tables')
  | ('takeover' | 'switchover' | 'cleanStop' | 'sameResults' | 'join' | 'resync' | 'rejoin')
  | 'indexes'

/** By the role of the member that reports the problem. */
type Row = { readonly [Role in 'primary' | 'standby' | 'either']?: readonly Ability[] }

const serving = ['calls', 'connections', 'broker', 'effects', 'tables'] as const
const failover = ['takeover', 'switchover'] as const
const unusable = [...failover, 'cleanStop'] as const

const table: Readonly<Record<ProblemKind, Row>> = {
  // A takeover needs only the standby's access, and a clean stop needs no arbiter.
  'arbiter-unreachable': { primary: ['claims'], standby: failover, either: ['resync'] },
  'arbiter-unwritable': { either: ['claims', 'resync', ...failover] },
  'peer-refused': { either: ['join'] },
  'transfer-failing': { either: ['join'] },
  'storage-unusable': { either: ['join'] },
  'state-not-transferable': { either: ['resync', 'rejoin', 'switchover'] },
  'storage-blocking': { primary: ['calls', 'disk'], standby: unusable },
  'storage-failing': { primary: ['disk'] },
  'broker-unreachable': { primary: ['broker'], standby: failover },
  'broker-refused': { primary: ['broker'], standby: failover },
  'stream-unusable': { primary: ['broker'], either: failover },
  'results-differ': { standby: ['takeover'] },
  diverged: { either: ['sameResults'] },
  'standby-unusable': { either: unusable },
  'effect-unknown': { primary: ['effects'], standby: failover },
  'service-certificate-invalid': { primary: ['connections'], standby: unusable },
  'service-certificate-expiring': {},
  'state-altered-by-transfer': {},
  'comparison-stopped': {},
  'clock-offset': {},
  'compaction-failing': {},
  'archive-failing': {},
  'archive-behind': {},
  'settings-differ': {},
  'deliveries-overdue': {},
  'effects-overdue': {},
  'effects-parked': {},
  'effects-full': { either: ['room'] },
  'effects-abandoned': {},
  'timers-failing': {},
  'expiry-overdue': {},
  'keys-full': { either: ['room'] },
  // A pool may be exactly as large as the limit.
  'clients-full': {},
  'clients-refused': { either: ['room'] },
  'many-viewers': {},
  'live-queries-behind': {},
  'heap-high': {},
  'memory-high': {},
  'many-timers': {},
  'loop-stalls': {},
  overloaded: { either: ['room'] },
  'tables-high': {},
  'tables-full': { either: ['room'] },
  // A standby that alone is outdated reports `standby-unusable` instead.
  'code-outdated': { primary: ['tables'] },
  'index-pending': { either: ['room'], standby: ['indexes'] },
  'index-duplicates': {},
  'migrate-failed': { primary: ['room'] },
  'rehearsal-running': { standby: ['room', 'indexes'] },
  // A failover stays possible, and the new primary then begins no rewrite.
  'rehearsal-failed': { either: ['room'], standby: ['switchover', 'cleanStop'] },
  'rehearsal-warning': {},
  'work-kept': { primary: ['room'] },
  'table-undeclared': {},
  'index-undeclared': {},
  'no-second-copy': { primary: ['calls'] },
  'one-copy': {},
  'tail-high': {},
  'tail-full': { primary: ['room'] },
  // A new primary could commit nothing without its peer.
  'tail-failing': { primary: ['takeover', 'cleanStop'], standby: ['takeover', 'cleanStop'] },
  // A member that is in sync takes over without its vote file.
  'vote-failing': {},
}

/**
 * Without any of these, a pair is not ready. `room` is not among them, because a caller must not be
 * able to block the deployment that raises a limit.
 */
export const essentials: readonly Ability[] = [...serving, 'takeover', 'sameResults', 'rejoin']

/** Whether any of the abilities is prevented. */
export type Prevents = (...abilities: readonly Ability[]) => boolean

export function preventedBy(problems: readonly Problem[], primary: MemberId): Prevents {
  const prevented = problems.flatMap(({ kind, member }) => {
    // A later release may report other kinds.
    const { either = [], ...byRole }: Row = table[kind] ?? {}
    return [...either, ...(byRole[member === primary ? 'primary' : 'standby'] ?? [])]
  })
  return (...abilities) => abilities.some((each) => prevented.includes(each))
}

/** What the problems of one member would prevent if it were primary. */
export function preventedAsPrimary(causes: ProblemMessages): Prevents {
  return preventedBy(listProblems('a', causes), 'a')
}

/** Whether a failover and the rejoin after it would succeed in spite of this problem. */
export function isWarning(problem: Problem): boolean {
  return !(['a', 'b'] as const).some((id) => preventedBy([problem], id)(...essentials, 'join'))
}
