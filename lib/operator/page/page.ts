/** Renders a status, or the lack of one, on the whole page. */

import type { PairStatus } from '#lib/operator/status.js'
import { sentence, timeOfDay } from '../text/format.js'
import { Charts } from './charts.js'
import type { Client } from './client.js'
import { wall } from './clock.js'
import { create, find, setShape, setText, setTexts } from './dom.js'
import { type Headline, headlineOf, seenMembers } from './health.js'
import { MemberCard } from './member-card.js'
import { Throughput } from './series.js'
import { showService } from './service.js'

export class Page {
  readonly #client: Client
  readonly #switchButton = find(document, '#switch', HTMLButtonElement)
  readonly #members = (['a', 'b'] as const).map((id) => ({
    id,
    card: new MemberCard(find(document, '#members'), id),
    throughput: new Throughput(),
  }))
  readonly #charts = new Charts()
  /** The member that served the page. */
  #home: PairStatus['asked'] | undefined
  /** Since when that member, and since when both members, have not responded. */
  #homeLostAt: number | undefined
  #allLostAt: number | undefined
  #announcement: string | undefined

  constructor(client: Client) {
    this.#client = client
  }

  show(pair: PairStatus): void {
    const headline = headlineOf(pair)
    this.#allLostAt = undefined
    document.body.dataset['contact'] = 'ok'
    setText(find(document, '#pair'), pair.pair)
    setText(find(document, '#source'), `as reported by member ${pair.asked}`)
    showHeadline(headline)
    const rates = this.#members.map(({ id, card, throughput }) => {
      const status = pair.members[id]
      const rate = 'role' in status ? throughput.update(status) : null
      card.update(pair, this.#client.origin, rate)
      return rate
    })
    this.#charts.update(pair, rates)
    this.#announce(pair, headline)
    const { state, remedy, canSwitchOver = state === 'ok' || remedy !== undefined } = pair.outlook
    this.#switchButton.disabled = !canSwitchOver
    showService(pair)
    showLimits(pair)
    this.#showFallback(pair)
    const warning = headline.level === 'yes' ? '' : '⚠ '
    const title = `${warning}${pair.pair}: ${titleOf(pair, headline)}`
    if (document.title !== title) document.title = title
  }

  /** Marks everything on the page as stale, because no status is available. */
  showStale(cause: string): void {
    this.#allLostAt ??= wall()
    document.body.dataset['contact'] = 'lost'
    this.#switchButton.disabled = true
    const since = timeOfDay(this.#allLostAt)
    showBanner(`${sentence(cause)} This page shows the status as of ${since}.`)
    showHeadline({
      level: 'unknown',
      question: 'Would the service survive a failure?',
      answer: 'Unknown',
      reason: `no status has been received since ${since}`,
    })
    document.title = '⚠ No contact with the pair'
  }

  /** Links to the peer's page, because reloading this one would fail while its member is down. */
  #showFallback({ asked, members }: PairStatus): void {
    if (this.#client.isHome) this.#home = asked
    if (this.#home === undefined || 'role' in members[this.#home]) {
      this.#homeLostAt = undefined
      return showBanner(undefined)
    }
    this.#homeLostAt ??= wall()
    const since = timeOfDay(this.#homeLostAt)
    const lost = `Member ${this.#home}, which served this page, has not responded since ${since}.`
    showBanner(`${lost} The status now comes from member ${asked}.`, this.#client.origin)
  }

  /** Screen readers announce changes of the roles and the headline, but never the figures. */
  #announce({ members }: PairStatus, { question, answer }: Headline): void {
    const [a, b] = [members.a, members.b].map((each) =>
      'role' in each ? each.role : 'unreachable',
    )
    const text = `Member a is ${a}, member b is ${b}. ${question} ${answer}.`
    const isChange = this.#announcement !== undefined && this.#announcement !== text
    this.#announcement = text
    if (isChange) setText(find(document, '#announcement'), text)
  }
}

/** The tab's title lacks the question, so it must make sense alone. */
function titleOf({ outlook }: PairStatus, { answer }: Headline): string {
  return outlook.state === 'down' && outlook.ruler === undefined ? 'No primary' : answer
}

function showHeadline({ level, question, answer, reason }: Headline): void {
  const section = find(document, '#health')
  section.dataset['level'] = level
  setShape(find(section, 'svg'), level)
  setText(find(section, '#question'), question)
  setText(find(section, '#answer'), answer)
  setText(find(section, '#reason'), sentence(reason))
}

function showBanner(text: string | undefined, href?: string): void {
  const banner = find(document, '#contact')
  banner.hidden = text === undefined
  if (text === undefined || banner.firstChild?.textContent === text) return
  banner.replaceChildren(create('span', { text }))
  if (href === undefined) return
  banner.appendChild(create('a', { text: 'Open its page' })).setAttribute('href', href)
}

function showLimits({ members }: PairStatus): void {
  const limits = new Set(seenMembers(members).flatMap((status) => status.limits))
  const section = find(document, '#limits')
  section.hidden = limits.size === 0
  setTexts(find(section, 'ul'), 'li', [...limits].map(sentence))
}
