/**
 * The one question that decides a night: if the primary died now, would the pair go on? Answered
 * here from what both members say, or the one that can be asked, for whoever shows it. Pure.
 *
 * Where both are seen both must say yes: the standby knows what it holds, and the primary what it
 * has let go of.
 */

import { type MemberId, peerOf } from '../util/branded.js'
import type { MemberSight, PairSight } from './sight.js'

export interface Outlook {
  /**
   * ok: a takeover would succeed now. at-risk: somebody rules, and nobody could take over. down:
   * nobody rules. split: both do.
   */
  readonly state: 'ok' | 'at-risk' | 'down' | 'split'
  /** Who rules; undefined where nobody does, or both. */
  readonly ruler: MemberId | undefined
  /** What it rests on, or what is missing. */
  readonly because: string
}

export function outlookOf({ a, b }: PairSight['members']): Outlook {
  const seen = [a, b].filter((sight) => 'role' in sight)
  const [ruler, second] = seen.filter(({ role }) => role === 'primary')
  if (ruler === undefined) return withoutRuler(seen)
  if (second !== undefined) {
    const because = 'they do not hear each other, or meet just now; then one of them yields'
    return { state: 'split', ruler: undefined, because }
  }
  const other = seen.find((sight) => sight !== ruler)
  const doubter = [ruler, other].find((sight) => sight && !sight.readiness.isReady)
  return answer(ruler.member, doubter ?? ruler)
}

/** A standby may hear a primary that cannot be asked itself. */
function withoutRuler(seen: readonly MemberSight[]): Outlook {
  const standby = seen.find(({ peer }) => peer?.role === 'primary' && peer.condition === 'alive')
  if (standby !== undefined) return answer(peerOf(standby.member), standby)
  const because = seen.map(({ readiness }) => readiness.because).join('; ')
  return { state: 'down', ruler: undefined, because }
}

function answer(ruler: MemberId, { readiness }: MemberSight): Outlook {
  return { state: readiness.isReady ? 'ok' : 'at-risk', ruler, because: readiness.because }
}
