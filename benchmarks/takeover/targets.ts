/** The targets for takeover time, relative to its peers, and whether they were met. */

import { atMost, type Row, type Target } from '../support/findings.js'

export const subjects = {
  withUnit: 'hotpair, unit process',
  bareChain: 'bare chain, unit process',
  handRolled: 'hand-rolled pair',
  keepalived: 'keepalived, 10 ms',
} as const

const frozen = 'SIGSTOP, 10/30 ms'

/** Omits a target if one of its rows was not measured. */
export function targetsOf(rows: readonly Row[]): Target[] {
  const find = (subject: string, name = 'kill -9') =>
    rows.find((row) => row.subject === subject && row.case === name)
  const ratio = (what: string, bound: number, own?: number, peer?: number) =>
    own === undefined || peer === undefined ? [] : [atMost(what, own / peer, bound)]
  const { p50, p99 } = find('hotpair') ?? {}
  return [
    ...ratio('kill -9: hotpair / hand-rolled, p50', 0.4, p50, find(subjects.handRolled)?.p50),
    ...ratio('kill -9: hotpair / keepalived, p50', 0.1, p50, find(subjects.keepalived)?.p50),
    ...ratio(
      `${frozen}: hotpair / keepalived, p50`,
      1,
      find('hotpair', frozen)?.p50,
      find(subjects.keepalived, frozen)?.p50,
    ),
    ...ratio('kill -9: p99 / p50', 3, p99, p50),
    ...ratio(
      'kill -9: 1,000 MiB / small, p50',
      1.5,
      find('hotpair', 'kill -9, 1,000 MiB')?.p50,
      p50,
    ),
    ...ratio(
      'kill -9: unit process / bare chain, p50',
      2.5,
      find(subjects.withUnit)?.p50,
      find(subjects.bareChain)?.p50,
    ),
    ...rows.flatMap(timeoutTarget),
  ]
}

/** A fault that only a timeout reveals should cost 5 ms more than that timeout. */
function timeoutTarget({ subject, case: name, p99, max }: Row): Target[] {
  const timeoutMs = name === 'hung loop' ? 500 : Number(/\/(\d+) ms/.exec(name)?.[1])
  if (subject !== 'hotpair' || Number.isNaN(timeoutMs)) return []
  return [atMost(`${name}: ${p99 === undefined ? 'max' : 'p99'}, ms`, p99 ?? max, timeoutMs + 5)]
}
