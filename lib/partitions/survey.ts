/**
 * Asks the other hosts whether a member may run here. Hosts can hold different versions of the file,
 * and a second copy of a member would disturb its peer or, if empty, replace the state.
 */

import { PairError } from '../api/errors.js'
import { OperatorClient } from '../operator/client.js'
import type { MemberStatus } from '../operator/status.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { type Layout, type Partition, type Seat, seatsOf } from './layout.js'

export interface Candidate {
  readonly layout: Layout
  readonly partition: Partition
  readonly member: MemberId
  readonly token: string | undefined
}

export type Finding =
  /** No host answers for this partition. */
  | { readonly type: 'alone' }
  /** The peer runs at `peer`, and expects this member here. */
  | { readonly type: 'expected'; readonly peer: Seat }
  | { readonly type: 'objection'; readonly reason: string }

/** Asks the peer's host and, if that is silent, all others: the file may be ahead of a move. */
export async function survey(candidate: Candidate): Promise<Finding> {
  const { layout, partition, member } = candidate
  const first = await ask(candidate, partition[peerOf(member)])
  if (first.type !== 'alone') return first
  const others = seatsOf(layout, partition.index).filter(
    ({ hostName }) => hostName !== partition.a.hostName && hostName !== partition.b.hostName,
  )
  const findings = await Promise.all(others.map((seat) => ask(candidate, seat)))
  const find = (type: Finding['type']) => findings.find((each) => each.type === type)
  return find('objection') ?? find('expected') ?? first
}

/** Rejects with `ERR_HOTPAIR_PARTITIONS` if another pair answers at `seat`. */
export async function ask({ partition, member, token }: Candidate, seat: Seat): Promise<Finding> {
  const client = new OperatorClient(new URL(`http://${seat.operator}`), token)
  const status = await client.memberStatus().catch(() => undefined)
  if (status === undefined) return { type: 'alone' }
  if (status.pair !== partition.pair) {
    const text = `${seat.hostName} runs ${status.pair} where this file has ${partition.pair}; all hosts need the same name and partition count`
    throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
  }
  const reason = objectionOf(status, partition[member], member)
  if (reason === undefined) return { type: 'expected', peer: seat }
  const remedy = 'give all hosts the same file, and reload it'
  return { type: 'objection', reason: `${seat.hostName} ${reason}; ${remedy}` }
}

function objectionOf(status: MemberStatus, own: Seat, member: MemberId): string | undefined {
  if (status.member === member) return 'still runs it'
  const expected = status.addresses?.[member][0]
  return expected === own.heartbeat ? undefined : `expects it at ${expected}`
}
