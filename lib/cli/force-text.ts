/**
 * What somebody must see who is about to force a member: what both are, and what may be lost. Pure.
 */

import { isSeen, type MemberSight, type PairSight, type UnseenSight } from '../operator/status.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { inColumns } from './columns.js'
import { answerOf } from './outlook.js'
import { count, counted } from './quantities.js'

type Sight = MemberSight | UnseenSight

/** Without a line end at the end. */
export function forceText(pair: PairSight, to: MemberId): string {
  const { a, b } = pair.members
  const cell = (sight: Sight, of: (sight: MemberSight) => string) =>
    isSeen(sight) ? of(sight) : '?'
  const holds = ({ counts }: MemberSight) => counted(counts.whole, 'frame')
  return [
    `${pair.pair}: ${answerOf(pair).answer}`,
    '',
    ...inColumns([
      ['', 'a', 'b'],
      ['role', cell(a, ({ role }) => role), cell(b, ({ role }) => role)],
      ['holds', cell(a, holds), cell(b, holds)],
    ]),
    '',
    warningOf(pair.members, to),
  ].join('\n')
}

function warningOf(members: PairSight['members'], to: MemberId): string {
  const other = peerOf(to)
  const [own, theirs] = [members[to], members[other]]
  if (!isSeen(theirs)) {
    const first = `WARNING: ${other} is not seen (${theirs.unseen}).`
    const then = 'If it rules, both will; what only it holds is lost. Make sure that it is down.'
    return `${first}\n${then}`
  }
  const held = theirs.counts.whole
  if (held === 0) return `${other} holds nothing that could be lost.`
  if (isSeen(own) && held <= own.counts.whole) return `What only ${other} holds will be lost.`
  const than = isSeen(own) ? `, ${to} ${count(own.counts.whole)}` : ''
  const first = `WARNING: ${other} holds more: ${counted(held, 'frame')}${than}.`
  return `${first}\nWhat only ${other} holds will be lost. Should it not be --to ${other}?`
}
