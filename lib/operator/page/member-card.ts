/**
 * One member: its role by word and shape, its figures, its beats and its queues. Its place on the
 * page never changes, whoever rules.
 */

import type { LinkStatus, MemberStatus, PairStatus, QueueStatus } from '#lib/operator/status.js'
import { describeCause } from '../text/events.js'
import {
  capitalize as capital,
  count,
  duration,
  roundMillis as millis,
  sentence,
} from '../text/format.js'
import { timeOfDay, wall } from './clock.js'
import { copyOf, fill, make, part, say, shape } from './dom.js'

type Sight = PairStatus['members']['a']

/** Beats that are missed for so long are worth a look. */
const longSilenceMs = 1_000
/** Used so much, a queue is told apart. */
const muchUsed = 0.7

export class MemberCard {
  readonly #card: Element
  /** When it was seen last: its figures are of then. */
  #seenAt: number | undefined

  constructor(home: Element, member: string) {
    home.append(copyOf('member'))
    this.#card = part(home, 'article:last-child')
    this.#card.id = `member-${member}`
    for (const name of ['.figures', '.silent']) part(this.#card, name).dataset['member'] = member
    say(part(this.#card, 'h2'), `Member ${member}`)
  }

  /** `other`: what the other member says, which may know more of one that is not seen. */
  show(sight: Sight, other: Sight): void {
    const role = 'role' in sight ? sight.role : 'unseen'
    this.#card.setAttribute('data-role', role)
    shape(part(this.#card, '.role svg'), role)
    this.#say('role', role === 'unseen' ? 'Not seen' : capital(role))
    const isUnseen = 'unseen' in sight
    part(this.#card, '[data-is=silent]').hidden = !isUnseen
    if (isUnseen) this.#showSilence(sight.unseen, other)
    else this.#showFigures(sight)
    part(this.#card, '.figures').hidden = this.#seenAt === undefined
  }

  #showSilence(why: string, other: Sight): void {
    this.#say('more', heardBy(other))
    const last =
      this.#seenAt === undefined ? '' : ` What it said last, at ${timeOfDay(this.#seenAt)}:`
    this.#say('silent', `${sentence(why)}${last}`)
  }

  #say(name: string, text: string): void {
    say(part(this.#card, `[data-is=${name}]`), text)
  }

  #showFigures(sight: MemberStatus): void {
    const { counts, arbiter, peer, record, unit } = sight
    this.#seenAt = wall()
    const lost = sight.stateLost ? '; started with empty state, the earlier state is lost' : ''
    this.#say('more', originOf(sight) + lost)
    this.#say('frame', count(counts.frameNo))
    this.#say('unacknowledged', count(counts.unacknowledged))
    this.#say('lag', counts.lag === 0 ? '0' : `${count(counts.lag)}, ${duration(counts.lagMs)}`)
    this.#say('pending', count(counts.pending))
    this.#say('heard', peer === undefined ? 'not yet' : conditionOf(peer))
    const isUnwritable = sight.problems?.some(({ kind }) => kind === 'arbiter-unwritable')
    const writes = isUnwritable ? 'cannot write' : 'answers'
    const answers = arbiter?.isRecordLost ? 'has lost its record' : writes
    const reached = arbiter?.isReachable ? answers : 'does not answer'
    this.#say('arbiter', arbiter === undefined ? 'none' : `${arbiter.name} ${reached}`)
    this.#say('reign', sight.epoch === 0 ? 'none' : String(sight.epoch))
    const kept = record?.isFailing ? 'cannot be written' : 'on disk'
    this.#say('record', record === undefined ? 'in memory' : kept)
    this.#say('unit', unit.place === 'process' ? 'a unit' : 'the server')
    this.#showLinks(sight.links)
    this.#showQueues(sight.queues)
  }

  #showLinks(links: readonly LinkStatus[]): void {
    const row = () => make('tr', {}, make('th'), make('td'), make('td'), make('td'))
    const rows = fill(part(this.#card, 'tbody'), links.length, row)
    for (const [index, { roundTripMs, jitterMs, lost, sent }] of links.entries()) {
      const span = ({ p50, p99 }: { readonly p50: number; readonly p99: number }) =>
        `${millis(p50)} – ${millis(p99)} ms`
      const cells = [`${index + 1}`, span(roundTripMs), span(jitterMs), `${lost} of ${count(sent)}`]
      for (const [at, text] of cells.entries()) {
        const cell = rows[index]?.children[at]
        if (cell) say(cell, text)
      }
    }
  }

  #showQueues(queues: readonly QueueStatus[]): void {
    const one = () => make('li', {}, make('span'), make('i', {}, make('i')), make('b'))
    const rows = fill(part(this.#card, '.queues ul'), queues.length, one)
    for (const [index, { name, used, most }] of queues.entries()) {
      const row = rows[index]
      if (row === undefined) continue
      const share = Math.min(1, used / most)
      say(part(row, 'span'), name)
      say(part(row, 'b'), used > 0 && share < 0.01 ? '< 1 %' : `${Math.round(share * 100)} %`)
      row.classList.toggle('high', share >= muchUsed)
      part(row, 'i > i').style.width = `${share * 100}%`
    }
  }
}

/** `paired since 03:12:10 (takeover: process gone)` */
function originOf({ mode, phase, since, cause, verdict }: MemberStatus): string {
  const done = phase === undefined ? '' : phases[phase]
  const how = mode === undefined ? done : modes[mode]
  const when = since === undefined ? '' : ` since ${timeOfDay(since)}`
  const why = cause === undefined ? '' : ` (${describeCause(cause, verdict)})`
  return `${how}${when}${why}`.trim()
}

const modes = { solo: 'alone', paired: 'paired', waiting: 'sends nothing new' }
const phases = {
  listening: 'listens for the other one',
  drawing: 'draws lots, as both are blank',
  waiting: 'waits for the other one, or for you',
  asking: 'asks for the state',
  'catching-up': 'has a state, and catches up',
}

/** `alive`, unless it says nothing for longer than beats should take. */
function conditionOf({ condition, silentMs }: NonNullable<MemberStatus['peer']>): string {
  const isLate = condition === 'alive' && silentMs >= longSilenceMs
  return isLate ? `silent for ${duration(silentMs)}` : condition
}

/** A member whose operator's side is gone may live all the same: the beats know. */
function heardBy(other: Sight): string {
  if (!('role' in other) || other.peer === undefined) return ''
  return `${other.peer.condition}, last heard ${duration(other.peer.silentMs)} ago`
}
