/**
 * The status of a pair as text: the answer, then since when and why, then both members side by
 * side, then what is unusual. Colour only repeats what a word says. Pure.
 */

import { styleText } from 'node:util'
import { isSeen, type MemberSight, type PairSight, type UnseenSight } from '../operator/status.js'
import { inColumns } from './columns.js'
import { odditiesOf } from './oddities.js'
import { type Answer, answerOf } from './outlook.js'
import { count, counted, duration, size } from './quantities.js'

const words: Readonly<Record<Answer['state'], readonly [string, 'green' | 'yellow' | 'red']>> = {
  ok: ['OK', 'green'],
  'at-risk': ['AT RISK', 'yellow'],
  down: ['DOWN', 'red'],
  split: ['SPLIT', 'red'],
}

type Row = readonly [label: string, of: (sight: MemberSight) => string]

const rows: readonly Row[] = [
  ['role', ({ role, mode, phase = mode }) => (phase === undefined ? role : `${role}, ${phase}`)],
  ['for', ({ at, since }) => (since === undefined ? 'not known' : duration(at - since))],
  ['reign', ({ epoch }) => String(epoch)],
  ['last frame', ({ counts }) => count(counts.frameNo)],
  ['lag', ({ counts }) => withTime(counts.lag, 'frame', counts.lagMs)],
  [
    'unacknowledged',
    ({ counts }) => withTime(counts.unacknowledged, 'frame', counts.unacknowledgedMs),
  ],
  ['outbox', ({ counts }) => `${counted(counts.unsent, 'output')}, ${size(counts.outboxBytes)}`],
  ['hears the other', ({ peer }) => heard(peer)],
  ['data link', ({ isLinked }) => (isLinked ? 'up' : 'down')],
  ['arbiter', arbiterOf],
  ['process', ({ unit }) => (unit.place === 'embedded' ? `${unit.pid}` : `unit ${unit.pid}`)],
]

interface Showing {
  /** Why somebody could not be asked from here. */
  readonly failures: readonly string[]
  readonly hasColour: boolean
}

/** All of it, without a line end at the end. */
export function statusText(pair: PairSight, { failures, hasColour }: Showing): string {
  const { state, answer, because, reign } = answerOf(pair)
  const [word, colour] = words[state]
  const shown = hasColour ? styleText(['bold', colour], word) : word
  const oddities = new Set([...odditiesOf(pair), ...failures])
  return [
    `${shown}  ${pair.pair}: ${answer}${because === undefined ? '' : `: ${because}`}`,
    ...(reign === undefined ? [] : [reign]),
    '',
    ...table(pair),
    ...(oddities.size === 0 ? [] : ['', 'unusual:', ...[...oddities].map((says) => `  ${says}`)]),
  ].join('\n')
}

function table({ members: { a, b } }: PairSight): readonly string[] {
  const links = Math.max(...[a, b].map((sight) => (isSeen(sight) ? sight.links.length : 0)))
  const linkRows = Array.from({ length: links }, (_, index): Row => {
    return [links === 1 ? 'link' : `link ${index + 1}`, (sight) => linkOf(sight, index)]
  })
  const cells = [
    ['', 'a', 'b'],
    ...[...rows, ...linkRows].map(([label, of]) => [label, cell(a, of), cell(b, of)]),
  ]
  return inColumns(cells)
}

function cell(sight: MemberSight | UnseenSight, of: Row[1]): string {
  return isSeen(sight) ? of(sight) : '?'
}

function withTime(number: number, what: string, ms: number): string {
  return number === 0 ? counted(number, what) : `${counted(number, what)}, ${duration(ms)}`
}

function heard(peer: MemberSight['peer']): string {
  if (peer === undefined) return 'never'
  return peer.condition === 'alive' ? `${duration(peer.silentMs)} ago` : peer.condition
}

function arbiterOf({ arbiter, problems }: MemberSight): string {
  if (arbiter === undefined) return 'none'
  if (!arbiter.isReachable) return 'does not answer'
  if (problems?.some(({ kind }) => kind === 'arbiter-unwritable')) return 'cannot write'
  return arbiter.isRecordLost ? 'has lost its record' : 'answers'
}

function linkOf({ links }: MemberSight, index: number): string {
  const link = links[index]
  if (link === undefined) return 'none'
  const { heard, lost, roundTripMs } = link
  if (heard === 0) return 'silent'
  return `${duration(roundTripMs.p50)}, lost ${count(lost)} of ${count(lost + heard)}`
}
