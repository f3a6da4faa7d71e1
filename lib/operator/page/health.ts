/** The page's headline: whether the pair would survive the loss of its primary. Uses no DOM. */

import type { MemberStatus, PairStatus } from '#lib/operator/status.js'

export interface Headline {
  /** Selects the colour and the shape. `no` also covers a pair that is degraded. */
  readonly level: 'yes' | 'no' | 'unknown'
  readonly question: string
  readonly answer: string
  readonly reason: string
}

/** The members whose operator servers responded. */
export function seenMembers({ a, b }: PairStatus['members']): MemberStatus[] {
  return [a, b].filter((status) => 'role' in status)
}

export function headlineOf({
  outlook,
  members,
}: Pick<PairStatus, 'outlook' | 'members'>): Headline {
  const { state, ruler: primary, because: reason } = outlook
  if (primary === undefined) {
    const answer = state === 'split' ? 'Both members: split brain' : 'Neither member'
    return { level: 'no', question: 'Which member is primary?', answer, reason }
  }
  const question = `If member ${primary} failed now, would the service continue?`
  const takeover = `member ${primary === 'a' ? 'b' : 'a'} would take over`
  if (state === 'ok') return { level: 'yes', question, answer: `Yes, ${takeover}`, reason }
  if (outlook.remedy === 'switchover') {
    const answer = `Yes, but clients cannot connect to member ${primary}: switch over`
    return { level: 'no', question, answer, reason }
  }
  if (outlook.blockedBy === 'broker') {
    const answer = `Yes, but member ${primary} cannot use the broker now`
    return { level: 'no', question, answer, reason }
  }
  const answer = canFailOverOnce(seenMembers(members))
    ? `Only once: ${takeover}, but no new standby could sync`
    : 'No, the service would stop'
  return { level: 'no', question, answer, reason }
}

/** Whether the standby is in sync, and only an untransferable state makes the pair not ready. */
function canFailOverOnce(members: readonly MemberStatus[]): boolean {
  const problems = members.flatMap((status) => status.problems ?? [])
  const standby = members.map(standbyOf)[0]
  const isBlocked = problems.some(
    ({ kind, member }) =>
      kind === 'arbiter-unwritable' ||
      (['arbiter-unreachable', 'service-certificate-invalid'].includes(kind) && member === standby),
  )
  const isUntransferable = problems.some(({ kind }) => kind === 'state-not-transferable')
  return isUntransferable && !isBlocked && members.every(isInSync)
}

function standbyOf({ role, member }: MemberStatus): PairStatus['asked'] {
  if (role !== 'primary') return member
  return member === 'a' ? 'b' : 'a'
}

function isInSync({ role, mode, peer, arbiter }: MemberStatus): boolean {
  if (arbiter?.isRecordLost) return false
  if (role === 'standby') return arbiter?.isReachable !== false
  return mode === 'paired' && peer?.condition === 'alive'
}
