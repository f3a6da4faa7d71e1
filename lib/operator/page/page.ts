/**
 * The page as a whole: what each status changes in it, and what it says when nobody answers.
 */

import type { PairStatus } from '#lib/operator/status.js'
import { sentence } from '../text/format.js'
import { Charts } from './charts.js'
import { timeOfDay, wall } from './clock.js'
import type { Contact } from './contact.js'
import { fill, make, part, say, shape } from './dom.js'
import { MemberCard } from './member-card.js'
import { inWords, type Outlook } from './outlook.js'
import { Said } from './said.js'

export class Page {
  readonly #contact: Contact
  readonly #switch = part(document, '#switch', HTMLButtonElement)
  readonly #cards = {
    a: new MemberCard(part(document, '#members'), 'a'),
    b: new MemberCard(part(document, '#members'), 'b'),
  }
  readonly #said = new Said()
  readonly #charts = new Charts()
  /** The member that this page came from. */
  #home: PairStatus['asked'] | undefined
  /** Since when that one, or everybody, does not answer. */
  #homeLostAt: number | undefined
  #allLostAt: number | undefined

  constructor(contact: Contact) {
    this.#contact = contact
  }

  show(pair: PairStatus): void {
    const { a, b } = pair.members
    const outlook = inWords(pair.outlook)
    this.#allLostAt = undefined
    document.body.dataset['contact'] = 'held'
    say(part(document, '#pair'), pair.pair)
    say(part(document, '#through'), `seen through member ${pair.asked}`)
    this.#showOutlook(outlook)
    this.#cards.a.show(a, b)
    this.#cards.b.show(b, a)
    this.#charts.show(pair)
    this.#said.tell(pair, outlook)
    this.#switch.disabled = outlook.answer !== 'yes'
    this.#showLimits([a, b].flatMap((sight) => ('role' in sight ? sight.limits : [])))
    this.#showHome(pair)
    const mark = outlook.answer === 'yes' ? '' : '⚠ '
    const title = `${mark}${pair.pair}: ${outlook.says}`
    if (document.title !== title) document.title = title
  }

  /** Nobody answers, or whoever does refuses: `why`. What is shown is old from now on. */
  lose(why: string): void {
    this.#allLostAt ??= wall()
    document.body.dataset['contact'] = 'lost'
    this.#switch.disabled = true
    const since = timeOfDay(this.#allLostAt)
    this.#tellContact(`${sentence(why)} What you see is from ${since} and may be wrong by now.`)
    const says = 'Not known'
    const because = `nothing has been heard since ${since}`
    const question = 'Would the pair go on?'
    this.#showOutlook({ answer: 'unknown', question, says, because })
    document.title = '⚠ No contact with the pair'
  }

  #showOutlook(outlook: Outlook | (Omit<Outlook, 'answer'> & { answer: 'unknown' })): void {
    const { answer, question, says, because } = outlook
    const section = part(document, '#outlook')
    section.dataset['answer'] = answer
    shape(part(section, 'svg'), answer)
    say(part(section, '#question'), question)
    say(part(section, '#answer'), says)
    say(part(section, '#because'), sentence(because))
  }

  /** Whoever reloads a page whose member is gone has none, so that must be said. */
  #showHome({ asked, members }: PairStatus): void {
    if (this.#contact.isHome) this.#home = asked
    const isLost = this.#home !== undefined && !('role' in members[this.#home])
    if (!isLost) {
      this.#homeLostAt = undefined
      return this.#tellContact(undefined)
    }
    this.#homeLostAt ??= wall()
    const since = timeOfDay(this.#homeLostAt)
    const lost = `Member ${this.#home}, from which this page came, has not answered since ${since}.`
    this.#tellContact(`${lost} You see what member ${asked} tells.`, this.#contact.place)
  }

  #tellContact(text: string | undefined, place?: string): void {
    const banner = part(document, '#contact')
    banner.hidden = text === undefined
    if (text === undefined || banner.firstChild?.textContent === text) return
    const link = make('a', { text: 'Open the page of that one' })
    if (place !== undefined) link.setAttribute('href', place)
    banner.replaceChildren(make('span', { text }), ...(place === undefined ? [] : [link]))
  }

  #showLimits(all: readonly string[]): void {
    const limits = [...new Set(all)]
    const section = part(document, '#limits')
    section.hidden = limits.length === 0
    const lines = fill(part(section, 'ul'), limits.length, () => make('li'))
    for (const [index, line] of lines.entries()) say(line, sentence(limits[index] ?? ''))
  }
}
