/** One member's card: role, addresses, figures, heartbeats and queues. */

import type {
  LinkStatus,
  MemberStatus,
  PairStatus,
  QueueStatus,
  UnreachableStatus,
} from '#lib/operator/status.js'
import { describeCause } from '../text/events.js'
import {
  archiveText,
  capitalize,
  count,
  duration,
  roundMillis,
  sentence,
  storageText,
  timeOfDay,
} from '../text/format.js'
import { wall } from './clock.js'
import { cloneTemplate, find, setBars, setRows, setShape, setText, setTexts } from './dom.js'

type MemberId = PairStatus['asked']

/** A peer that is silent for longer is no longer shown as alive. */
const longSilenceMs = 1_000
/** A queue is highlighted from this usage on. */
const highUsage = 0.7

const modes = { solo: 'no standby', paired: 'paired', waiting: 'holding back outputs' }
const phases = {
  listening: 'looking for the peer',
  drawing: 'both are starting, comparing',
  waiting: 'waiting for the peer or an operator',
  asking: 'requesting the state',
  'catching-up': 'catching up',
}
/** The names in the status are also metric labels, so they are translated only here. */
const queueLabels: Readonly<Record<string, string>> = {
  'inputs that wait': 'queued inputs',
  'inputs held': 'buffered inputs',
}

export class MemberCard {
  readonly #id: MemberId
  readonly #card: Element
  /** When the member last responded. Its figures stay on the card while it is unreachable. */
  #seenAt: number | undefined

  constructor(parent: Element, id: MemberId) {
    parent.append(cloneTemplate('member'))
    this.#id = id
    this.#card = find(parent, 'article:last-child')
    this.#card.id = `member-${id}`
    find(this.#card, '.body').dataset['member'] = id
    setText(find(this.#card, 'h2'), `Member ${id}`)
  }

  /** `origin` is the operator server that returned `pair`; `rate` is this member's throughput. */
  update(pair: PairStatus, origin: string, rate: number | null): void {
    const status = pair.members[this.#id]
    const peer = pair.members[this.#id === 'a' ? 'b' : 'a']
    const role = 'role' in status ? status.role : 'unseen'
    this.#card.setAttribute('data-role', role)
    const view = 'role' in peer ? peer.peer : undefined
    const isAlive = view?.condition === 'alive' && view.silentMs < longSilenceMs
    setShape(find(this.#card, '.role svg'), role === 'unseen' && isAlive ? 'unknown' : role)
    this.#set('role', role !== 'unseen' ? capitalize(role) : isAlive ? 'Running' : 'Unreachable')
    // An unreachable or 0.1.0 member reports no addresses, but its peer knows them too.
    const addresses = (addressesOf(status) ?? addressesOf(peer))?.[this.#id] ?? []
    const http = pair.asked === this.#id ? origin : pair.peer
    const lines = http === undefined ? addresses : [...addresses, http]
    setTexts(find(this.#card, '.addresses'), 'li', lines)
    find(this.#card, '.unreachable').hidden = 'role' in status
    if ('role' in status) this.#showFigures(status, rate)
    else this.#showUnreachable(status, peer)
    find(this.#card, '.figures').hidden = this.#seenAt === undefined
  }

  #showUnreachable({ unseen }: UnreachableStatus, peer: MemberStatus | UnreachableStatus): void {
    // The member may be running without its operator server, which its heartbeats would show.
    const view = 'role' in peer ? peer.peer : undefined
    const heartbeat =
      view && `${conditionText(view.condition)}, last heartbeat ${duration(view.silentMs)} ago`
    this.#set('summary', capitalize(heartbeat ?? ''))
    const age = this.#seenAt === undefined ? '' : ` Figures as of ${timeOfDay(this.#seenAt)}:`
    this.#set('unreachable', `${sentence(unseen)}${age}`)
  }

  #showFigures(status: MemberStatus, rate: number | null): void {
    const { counts, record, unit, epoch } = status
    this.#seenAt = wall()
    this.#set('summary', summaryOf(status))
    this.#set('throughput', rate === null ? '–' : count(rate))
    this.#set('frame', count(counts.frameNo))
    this.#set('epoch', epoch === 0 ? 'none' : String(epoch))
    this.#set('unacknowledged', count(counts.unacknowledged))
    this.#set('lag', counts.lag === 0 ? '0' : `${count(counts.lag)}, ${duration(counts.lagMs)}`)
    this.#set('pending', count(counts.pending))
    this.#set('peer', peerText(status))
    this.#set('arbiter', arbiterText(status))
    const stored = record?.isFailing ? 'cannot be written' : 'on disk'
    this.#set('record', record === undefined ? 'in memory' : stored)
    const archive = status.storage?.archive ? `; archive ${archiveText(status.storage)}` : ''
    this.#set('storage', storageText(status.storage) + archive)
    this.#set('unit', unit.place === 'process' ? 'unit process' : 'server process')
    this.#showLinks(status.links)
    this.#showQueues(status.queues)
  }

  #showLinks(links: readonly LinkStatus[]): void {
    const range = ({ p50, p99 }: LinkStatus['jitterMs']) =>
      `${roundMillis(p50)} / ${roundMillis(p99)} ms`
    const rows = links.map(({ roundTripMs, jitterMs, lost, sent }, index) => [
      `${index + 1}`,
      range(roundTripMs),
      range(jitterMs),
      `${lost} of ${count(sent)}`,
    ])
    setRows(find(this.#card, 'tbody'), rows)
  }

  #showQueues(queues: readonly QueueStatus[]): void {
    const bars = queues.map(({ name, used, most: limit }) => {
      const usage = Math.min(1, used / limit)
      const text = used > 0 && usage < 0.01 ? '< 1 %' : `${Math.round(usage * 100)} %`
      return { name: queueLabels[name] ?? name, usage, text, isHigh: usage >= highUsage }
    })
    setBars(find(this.#card, '.queues ul'), bars)
  }

  #set(field: string, text: string): void {
    setText(find(this.#card, `[data-is=${field}]`), text)
  }
}

/** 'Paired since 03:12:15\nPrimary since 03:12:10: takeover after the peer exited'. */
function summaryOf(status: MemberStatus): string {
  const { role, mode, modeSince, phase, since, cause, verdict, stateLost, storage } = status
  const sinceText = (at: number | undefined) => (at === undefined ? '' : ` since ${timeOfDay(at)}`)
  return [
    mode && `${modes[mode]}${sinceText(modeSince)}`,
    storage?.recovery ? 'recovering the state from disk' : phase && phases[phase],
    cause && `${role}${sinceText(since)}: ${describeCause(cause, verdict)}`,
    stateLost && 'started with empty state; the earlier state is lost',
    storage?.loss && 'restarted from disk; the last inputs may be lost',
  ]
    .flatMap((line) => (line ? [capitalize(line)] : []))
    .join('\n')
}

function addressesOf(status: MemberStatus | UnreachableStatus): MemberStatus['addresses'] {
  return 'role' in status ? status.addresses : undefined
}

function peerText({ peer }: MemberStatus): string {
  if (peer === undefined) return 'no heartbeat yet'
  const isLate = peer.condition === 'alive' && peer.silentMs >= longSilenceMs
  return isLate ? `silent for ${duration(peer.silentMs)}` : conditionText(peer.condition)
}

function conditionText(condition: string): string {
  return condition.replaceAll('-', ' ')
}

function arbiterText({ arbiter, problems }: MemberStatus): string {
  if (arbiter === undefined) return 'none'
  if (!arbiter.isReachable) return `${arbiter.name} is unreachable`
  if (arbiter.isRecordLost) return `${arbiter.name} has lost its record`
  const isUnwritable = problems?.some(({ kind }) => kind === 'arbiter-unwritable')
  return `${arbiter.name} ${isUnwritable ? 'cannot write' : 'is reachable'}`
}
