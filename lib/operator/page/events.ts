/** The list of both members' events, newest first. */

import type { TakeoverEvent } from '#lib/api/events.js'
import type { Entry, LoggedEvent } from '#lib/operator/event-log.js'
import type { PairStatus } from '#lib/operator/status.js'
import { describeEvent } from '../text/events.js'
import { duration, exactTime } from '../text/format.js'
import type { Client } from './client.js'
import { create, find } from './dom.js'
import { seenMembers } from './health.js'

type ListedEvent = LoggedEvent & Pick<Entry, 'no' | 'teller'>

const maxEvents = 300

export class EventList {
  readonly #client: Client
  readonly #list = find(document, '#list')
  /** The last entry fetched from each member. Numbering restarts with each incarnation. */
  readonly #cursors = new Map<string, { readonly incarnation: string; readonly no: number }>()
  #events: readonly ListedEvent[] = []
  #isFetching = false

  constructor(client: Client) {
    this.#client = client
    const checkbox = find(document, '#all', HTMLInputElement)
    const showDetails = () => this.#list.classList.toggle('all', checkbox.checked)
    checkbox.addEventListener('change', showDetails)
    // Browsers restore a checkbox after a reload.
    showDetails()
  }

  /** Fetches events only if a member's `lastEvent` shows that there are new ones. Never rejects. */
  async update({ asked, members }: PairStatus): Promise<void> {
    if (this.#isFetching) return
    this.#isFetching = true
    try {
      for (const { member, incarnation, lastEvent } of seenMembers(members)) {
        const cursor = this.#cursors.get(member)
        const after = cursor?.incarnation === incarnation && cursor.no <= lastEvent ? cursor.no : 0
        if (after === lastEvent) continue
        const path = `/events?after=${after}${member === asked ? '' : '&of=peer'}`
        // The server is this library, so the body is not validated.
        const events = (await this.#client.request(path)) as readonly ListedEvent[]
        this.#cursors.set(member, { incarnation, no: events.at(-1)?.no ?? lastEvent })
        if (events.length > 0) this.#add(events)
      }
    } catch {
      // The next poll retries, and the status shows which member is unreachable.
    } finally {
      this.#isFetching = false
    }
  }

  #add(events: readonly ListedEvent[]): void {
    // The sort is stable, so a member's events of the same millisecond keep their order.
    const all = [...events.toReversed(), ...this.#events].sort((one, other) => other.at - one.at)
    this.#events = all.slice(0, maxEvents)
    find(document, '#no-events').hidden = true
    this.#list.replaceChildren(...this.#events.map(renderEvent))
  }
}

function renderEvent(event: ListedEvent): Element {
  const time = create('time', { text: exactTime(event.at) })
  const member = create('b', { text: event.teller })
  const text = create('span', { text: describeEvent(event) })
  const row = create('li', { className: importanceOf(event) }, time, create('p', {}, member, text))
  if (event.type === 'takeover') row.append(renderPhases(event))
  return row
}

/** A `major` event is shown in bold, and a `detail` only on request. */
function importanceOf(event: LoggedEvent): 'major' | 'normal' | 'detail' {
  switch (event.type) {
    case 'takeover':
    case 'observed':
    case 'skipped':
    case 'reunion':
    case 'orphaned':
    case 'fault':
      return 'major'
    case 'verdict':
    case 'refused':
    case 'link':
    case 'unit':
      return 'detail'
    case 'mode':
      return event.mode === 'waiting' ? 'detail' : 'normal'
    case 'arbiter':
      return event.isReachable ? 'detail' : 'normal'
    case 'operator':
      if (event.what === 'refused') return 'detail'
      return event.what === 'force' ? 'major' : 'normal'
    default:
      return 'normal'
  }
}

/** A stacked bar of the phases that the event lists; these may differ between releases. */
function renderPhases({ phases }: TakeoverEvent): Element {
  const totalMs = Object.values(phases).reduce((sum, ms) => sum + ms, 0) || 1
  const bars = create('div', { className: 'bars' })
  const names = create('div', { className: 'names' })
  for (const [key, ms] of Object.entries(phases)) {
    bars.appendChild(create('i')).style.flexGrow = String(Math.max(ms / totalMs, 0.01))
    names.append(create('span', { text: `${key.replace(/Ms$/, '')} ${duration(ms)}` }))
  }
  return create('div', { className: 'phases' }, bars, names)
}
