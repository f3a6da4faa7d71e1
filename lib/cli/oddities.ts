/**
 * What is not as it should be, or has happened since a member was started and wants a look: a
 * sentence each. Where nothing is, there is none. Pure.
 */

import { isSeen, type MemberSight, type PairSight } from '../operator/status.js'
import { peerOf } from '../util/branded.js'
import { counted, dayAndTime, duration } from './quantities.js'

type Compared = NonNullable<NonNullable<MemberSight['mixed']>['compared']>

/** Of a bound; beyond it somebody is soon throttled. */
const muchUsed = 0.5
/** Of the beats in about the last minute. A lost one is bridged; many at once look like a death. */
const manyLost = 0.01
/** Two weeks: time enough to have another one made. */
const soonEndsMs = 1_209_600_000
/** Milliseconds that an event loop may take to come round before it is worth a word. */
const longVouchMs = 100

export function odditiesOf({ members }: PairSight): readonly string[] {
  const { a, b } = members
  const unseen = (['a', 'b'] as const).flatMap((id) => {
    const sight = members[id]
    if (isSeen(sight)) return []
    return [`${id} is not seen: ${sight.unseen}${heardBy(members[peerOf(id)])}`]
  })
  const own = [a, b]
    .filter(isSeen)
    .flatMap((sight) => oddOf(sight).map((says) => `${sight.member} ${says}`))
  const problems = [a, b]
    .filter(isSeen)
    .flatMap(({ member: asked, problems = [] }) =>
      problems.filter(({ member }) => member === asked || !isSeen(members[member])),
    )
    .map(({ member, message }) => `${member} reports: ${message}`)
  return [...unseen, ...problems, ...own, ...(isSeen(a) && isSeen(b) ? differences(a, b) : [])]
}

/** What its beats tell the other one, which go on when HTTP does not: so it is known since when. */
function heardBy(other: PairSight['members']['a']): string {
  if (!isSeen(other)) return ''
  const { member, peer } = other
  if (peer === undefined) return `; ${member} has never heard it`
  if (peer.condition === 'alive') return `; ${member} hears it, as ${peer.role}`
  return `; ${member} finds it ${peer.condition}, and last heard it ${duration(peer.silentMs)} ago`
}

function oddOf(sight: MemberSight): readonly string[] {
  return [...nowOdd(sight), ...sinceStart(sight)]
}

function nowOdd(sight: MemberSight): readonly string[] {
  const { at, arbiter, record, certificate, peer, isLinked, links, queues, mixed } = sight
  const says: string[] = []
  if (mixed?.compared) says.push(comparedText(mixed.compared))
  if (arbiter?.isReachable === false) says.push(`does not reach the arbiter, ${arbiter.name}`)
  if (record?.isFailing) says.push(`cannot keep its record in ${record.path}`)
  if (certificate?.isFailing) says.push(`cannot use its changed certificate, ${certificate.path}`)
  if (certificate !== undefined && certificate.validUntil - at < soonEndsMs) {
    says.push(`has a certificate that ends on ${dayAndTime(certificate.validUntil)}`)
  }
  if (peer?.condition === 'alive' && !isLinked) says.push('hears the other one without a data link')
  if (peer !== undefined && peer.condition === 'alive' && peer.vouchAgeMs > longVouchMs) {
    says.push(`hears that the event loop of the other one stands for ${duration(peer.vouchAgeMs)}`)
  }
  for (const [index, { heard, lost }] of links.entries()) {
    const share = lost / Math.max(1, heard + lost)
    if (share <= manyLost) continue
    says.push(`has lost ${(100 * share).toFixed(0)} % of the beats of link ${index + 1} lately`)
  }
  for (const { name, used, most } of queues) {
    if (used <= muchUsed * most) continue
    says.push(`has used ${((100 * used) / most).toFixed(0)} % of a bound: ${name}`)
  }
  return says
}

function sinceStart(sight: MemberSight): readonly string[] {
  const { member, refused, skipped, orphanedFrames, orphaned, resync, counts } = sight
  const { beats, connections, links } = refused
  const says: string[] = []
  if (beats + connections + links > 0) {
    const parts = [counted(beats, 'beat'), counted(connections, 'connection')]
    says.push(`has turned away ${parts.join(', ')} and ${counted(links, 'link')} since its start`)
  }
  if (sight.stateLost) {
    const { at, formerHistory } = sight.stateLost
    says.push(`started with empty state on ${dayAndTime(at)}; history ${formerHistory} is lost`)
  }
  if (skipped > 0) says.push(`has left out ${counted(skipped, 'frame')} in takeovers`)
  if (orphanedFrames > 0) {
    const report = orphaned?.path === undefined ? '' : `: see ${orphaned.path}`
    says.push(`has lost ${counted(orphanedFrames, 'frame')} with a state that gave way${report}`)
  }
  if (resync?.reason === 'divergence' && resync.member === member) {
    says.push(`has diverged from the other one, last on ${dayAndTime(resync.at)}`)
  }
  if (counts.repeated > 0) {
    says.push(`has sent ${counted(counts.repeated, 'output')} that may have been sent before`)
  }
  return says
}

function comparedText({ alike, otherwise, firstOtherwise }: Compared): string {
  const same = `says the same as the other version on ${counted(alike, 'frame')}`
  return otherwise === 0
    ? same
    : `${same}, and otherwise on ${otherwise}, first on frame ${firstOtherwise}`
}

/** Members that differ in these do not stand by each other; in versions they may (`migrate`). */
function differences(a: MemberSight, b: MemberSight): readonly string[] {
  const [one, other] = [versionsOf(a), versionsOf(b)]
  return Object.keys(one)
    .filter((key) => key in other && one[key] !== other[key])
    .map((key) => `${key} differs: ${one[key]} on a, ${other[key]} on b`)
}

function versionsOf({ hotpair, settings }: MemberSight): Readonly<Record<string, string>> {
  return { hotpair: hotpair ?? 'an earlier one', ...settings }
}
