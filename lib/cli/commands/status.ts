/**
 * `hotpair status`: both members at a glance, once or again and again.
 */

import { styleText } from 'node:util'
import type { OperatorClient } from '../../operator/client.js'
import {
  isSeen,
  type MemberStatus,
  type PairStatus,
  type UnreachableStatus,
} from '../../operator/status.js'
import { count, counted, dayAndTime, duration, size } from '../../operator/text/format.js'
import { systemClock } from '../../runtime/clock.js'
import { millis, peerOf } from '../../util/branded.js'
import { printable, printableData } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag } from '../args.js'
import { endWithReader, inColumns } from '../output.js'
import {
  type Answer,
  answerOf,
  askFlags,
  askUsage,
  clientsOf,
  type Look,
  lookAt,
  nobodyAnswers,
  unanswered,
} from '../query.js'

const usage = `usage: hotpair status [URL [URL]] [--config FILE] [--watch] [--json] [--token-file FILE]

${askUsage}
  --watch            looks again every second, until it is ended
  --json             one line of JSON: what both members say of themselves

examples:
  hotpair status                               the member on this host, and the other one through it
  hotpair status control-a:7480 control-b:7480 each of them, also when the other one is down
  hotpair status --config a.jsonc              the same, with addresses and token from the settings
  hotpair status >/dev/null || page-somebody   the exit code is the answer

exit codes: 0 a takeover would succeed now, 1 it would not, 2 the call is wrong, 3 no member
answers`

/** Between two looks: as fast as a person reads, and no load for a member. */
const againMs = millis(1_000)
/** Back to the corner, and nothing left of what stood there. */
const home = '\x1b[H\x1b[J'

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly isWatching: boolean
  readonly isJson: boolean
}

/** Resolves when it was shown; with `--watch` only where a member refuses the token. */
export async function statusCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  endWithReader()
  const isScreen = process.stdout.isTTY === true
  const hasColour = isScreen && !process.env['NO_COLOR']
  for (;;) {
    const look = await lookAt(call.clients)
    process.exitCode = codeOf(look)
    const says = call.isJson ? printable(json(look)) : text(look, hasColour)
    // Whoever reads JSON reads it where it always comes.
    if (!call.isWatching || look.isRefused)
      return look.pair || call.isJson ? console.log(says) : console.error(says)
    console.log(isScreen && !call.isJson ? `${home}${says}` : says)
    await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  }
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = { ...askFlags, watch: { type: 'boolean', default: false }, ...helpFlag } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const clients = clientsOf(values, positionals, process.env)
  return { clients, isWatching: values.watch, isJson: values.json }
}

function codeOf({ pair }: Look): number {
  if (pair === undefined) return unanswered
  return answerOf(pair).state === 'ok' ? 0 : 1
}

function json({ pair, failures }: Look): string {
  return JSON.stringify({ ...(pair && { ...answerOf(pair), ...pair }), failures })
}

function text({ pair, failures }: Look, hasColour: boolean): string {
  if (pair === undefined) return nobodyAnswers(failures)
  return statusText(printableData(pair), { failures: failures.map(printable), hasColour })
}

/* MERGED status-text.ts:
 * The status of a pair as text: the answer, then since when and why, then both members side by
 * side, then what is unusual. Colour only repeats what a word says. Pure.
 */

const words: Readonly<Record<Answer['state'], readonly [string, 'green' | 'yellow' | 'red']>> = {
  ok: ['OK', 'green'],
  'at-risk': ['AT RISK', 'yellow'],
  down: ['DOWN', 'red'],
  split: ['SPLIT', 'red'],
}

type Row = readonly [label: string, of: (sight: MemberStatus) => string]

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
export function statusText(pair: PairStatus, { failures, hasColour }: Showing): string {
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

function table({ members: { a, b } }: PairStatus): readonly string[] {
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

function cell(sight: MemberStatus | UnreachableStatus, of: Row[1]): string {
  return isSeen(sight) ? of(sight) : '?'
}

function withTime(number: number, what: string, ms: number): string {
  return number === 0 ? counted(number, what) : `${counted(number, what)}, ${duration(ms)}`
}

function heard(peer: MemberStatus['peer']): string {
  if (peer === undefined) return 'never'
  return peer.condition === 'alive' ? `${duration(peer.silentMs)} ago` : peer.condition
}

function arbiterOf({ arbiter, problems }: MemberStatus): string {
  if (arbiter === undefined) return 'none'
  if (!arbiter.isReachable) return 'does not answer'
  if (problems?.some(({ kind }) => kind === 'arbiter-unwritable')) return 'cannot write'
  return arbiter.isRecordLost ? 'has lost its record' : 'answers'
}

function linkOf({ links }: MemberStatus, index: number): string {
  const link = links[index]
  if (link === undefined) return 'none'
  const { heard, lost, roundTripMs } = link
  if (heard === 0) return 'silent'
  return `${duration(roundTripMs.p50)}, lost ${count(lost)} of ${count(lost + heard)}`
}

/* MERGED oddities.ts:
 * What is not as it should be, or has happened since a member was started and wants a look: a
 * sentence each. Where nothing is, there is none. Pure.
 */

type Compared = NonNullable<NonNullable<MemberStatus['mixed']>['compared']>

/** Of a bound; beyond it somebody is soon throttled. */
const muchUsed = 0.5
/** Of the beats in about the last minute. A lost one is bridged; many at once look like a death. */
const manyLost = 0.01
/** Two weeks: time enough to have another one made. */
const soonEndsMs = 1_209_600_000
/** Milliseconds that an event loop may take to come round before it is worth a word. */
const longVouchMs = 100

export function odditiesOf({ members }: PairStatus): readonly string[] {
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
function heardBy(other: PairStatus['members']['a']): string {
  if (!isSeen(other)) return ''
  const { member, peer } = other
  if (peer === undefined) return `; ${member} has never heard it`
  if (peer.condition === 'alive') return `; ${member} hears it, as ${peer.role}`
  return `; ${member} finds it ${peer.condition}, and last heard it ${duration(peer.silentMs)} ago`
}

function oddOf(sight: MemberStatus): readonly string[] {
  return [...nowOdd(sight), ...sinceStart(sight)]
}

function nowOdd(sight: MemberStatus): readonly string[] {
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

function sinceStart(sight: MemberStatus): readonly string[] {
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
function differences(a: MemberStatus, b: MemberStatus): readonly string[] {
  const [one, other] = [versionsOf(a), versionsOf(b)]
  return Object.keys(one)
    .filter((key) => key in other && one[key] !== other[key])
    .map((key) => `${key} differs: ${one[key]} on a, ${other[key]} on b`)
}

function versionsOf({ hotpair, settings }: MemberStatus): Readonly<Record<string, string>> {
  return { hotpair: hotpair ?? 'an earlier one', ...settings }
}
