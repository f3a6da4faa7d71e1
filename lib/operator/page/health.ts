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

export function headlineOf({ outlook }: Pick<PairStatus, 'outlook'>): Headline {
  const { state, ruler: primary, because: reason, failover = 'no', remedy, blockedBy } = outlook
  if (primary === undefined) {
    const answer = state === 'split' ? 'Both members: split brain' : 'Neither member'
    return { level: 'no', question: 'Which member is primary?', answer, reason }
  }
  if (state === 'down') {
    const answer = `Member ${primary} answers no calls${remedy ? ': switch over' : ''}`
    return { level: 'no', question: 'Is the service running?', answer, reason }
  }
  const question = `If member ${primary} failed now, would the service continue?`
  const takeover = `member ${primary === 'a' ? 'b' : 'a'} would take over`
  if (state === 'ok') return { level: 'yes', question, answer: `Yes, ${takeover}`, reason }
  const fault = blockedBy ? 'cannot use the broker now' : 'cannot do all of its work'
  const answers = {
    yes: `Yes, but member ${primary} ${fault}${remedy ? ': switch over' : ''}`,
    once: `Only once: ${takeover}, but no new standby could sync`,
    diverged: `With different results: ${takeover}, but has diverged`,
    no: 'No, the service would stop',
  }
  // A member before 0.4.0 reports no `failover`.
  return { level: 'no', question, answer: answers[remedy || blockedBy ? 'yes' : failover], reason }
}
