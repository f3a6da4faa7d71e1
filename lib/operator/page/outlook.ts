/**
 * Whether the pair would go on if its primary died now, in words that a person grasps at once.
 * Pure.
 */

import type { PairStatus } from '#lib/operator/status.js'

export interface Outlook {
  readonly answer: 'yes' | 'no'
  readonly question: string
  readonly says: string
  readonly because: string
}

export function inWords({ state, ruler, because }: PairStatus['outlook']): Outlook {
  if (ruler === undefined) {
    const says = state === 'split' ? 'Both members rule' : 'Nobody rules'
    return { answer: 'no', question: 'Who rules?', says, because }
  }
  const question = `If member ${ruler} died now, would the pair go on?`
  if (state !== 'ok') return { answer: 'no', question, says: 'No, the service would stop', because }
  const heir = ruler === 'a' ? 'b' : 'a'
  return { answer: 'yes', question, says: `Yes, member ${heir} would take over`, because }
}
