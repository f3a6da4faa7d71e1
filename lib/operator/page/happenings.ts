/**
 * What both members have told, newest first. A status says the number of a member's newest event,
 * so the page asks for events only when there are some that it has not read.
 */

import type { PairEvent } from '#lib/api/events.js'
import type { OperatorAct } from '#lib/operator/event-log.js'
import type { PairStatus } from '#lib/operator/status.js'
import type { Contact } from './contact.js'

type MemberId = PairStatus['asked']

/** An event as it comes over HTTP, by its fields: an error is there as its code and message. */
export type Told = PairEvent | ({ readonly type: 'operator' } & OperatorAct)

export interface Happening {
  /** Who told it: of some events the field `member` means the other one. */
  readonly by: MemberId
  readonly told: Told
}

/** More than anybody scrolls through; members keep a thousand. */
const most = 300

interface Reading {
  /** Events are numbered from 1 in each start of a member. */
  incarnation: string
  last: number
}

export class Happenings {
  readonly #contact: Contact
  readonly #onNews: (all: readonly Happening[]) => void
  readonly #readings = new Map<MemberId, Reading>()
  #all: readonly Happening[] = []
  #isReading = false

  constructor(contact: Contact, onNews: (all: readonly Happening[]) => void) {
    this.#contact = contact
    this.#onNews = onNews
  }

  /** Reads what is new according to `pair`. Never rejects: the next status says the same again. */
  async follow({ asked, members }: PairStatus): Promise<void> {
    if (this.#isReading) return
    this.#isReading = true
    try {
      for (const sight of [members.a, members.b]) {
        if (!('role' in sight)) continue
        const { member, incarnation, lastEvent } = sight
        const before = this.#readings.get(member)
        const isSame = before?.incarnation === incarnation && before.last <= lastEvent
        const last = isSame ? before.last : 0
        if (last === lastEvent) continue
        const whose = member === asked ? '' : '&of=peer'
        // Each entry is an event of this same library, and its number.
        const found = (await this.#contact.ask(`/events?after=${last}${whose}`)) as Entries
        this.#readings.set(member, { incarnation, last: found.at(-1)?.no ?? lastEvent })
        this.#add(found.map((told) => ({ by: member, told })))
      }
    } catch {
      // Whoever does not answer is told as such by the status.
    } finally {
      this.#isReading = false
    }
  }

  #add(found: readonly Happening[]): void {
    if (found.length === 0) return
    // Stable, so what one member has told in one millisecond stays in its order.
    const all = [...found.toReversed(), ...this.#all]
    this.#all = all.sort((one, other) => other.told.at - one.told.at).slice(0, most)
    this.#onNews(this.#all)
  }
}

type Entries = readonly (Told & { readonly no: number })[]
