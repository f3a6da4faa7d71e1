/**
 * The two charts of the page: how the beats fare, and how far the standby is behind.
 */

import type { PairStatus } from '#lib/operator/status.js'
import { count, duration } from '../text/format.js'
import { Chart } from './chart.js'
import { wall } from './clock.js'
import { part } from './dom.js'
import { Past } from './past.js'

type Sight = PairStatus['members']['a']

export class Charts {
  readonly #home: HTMLElement = part(document, '#charts')
  readonly #roundTrip = new Past(2)
  readonly #behind = new Past(2)
  readonly #charts: readonly Chart[] = [
    new Chart(part(document, '#round-trip'), this.#roundTrip, {
      lines: ['a', 'b'],
      write: duration,
      least: 1,
    }),
    new Chart(part(document, '#behind'), this.#behind, {
      lines: ['unacknowledged', 'lag'],
      write: count,
      least: 20,
    }),
  ]

  #ruling: PairStatus['asked'] | undefined

  /** Once a second there is something to draw. */
  show({ members: { a, b } }: PairStatus): void {
    const at = Math.floor(wall() / 1000)
    const seen = [a, b].filter((sight) => 'role' in sight)
    this.#markChange(at, seen.find(({ role }) => role === 'primary')?.member)
    const tripOf = (sight: Sight) => ('role' in sight && sight.isLinked ? sight.roundTripMs : null)
    const isNew = this.#roundTrip.add(at, [tripOf(a), tripOf(b)])
    const worst = (name: 'unacknowledged' | 'lag') =>
      Math.max(...seen.map(({ counts }) => counts[name]))
    this.#behind.add(at, [worst('unacknowledged'), worst('lag')])
    if (!isNew) return
    this.#home.hidden = false
    for (const chart of this.#charts) chart.draw()
  }

  #markChange(at: number, ruling: PairStatus['asked'] | undefined): void {
    if (ruling === undefined || ruling === this.#ruling) return
    const isFirst = this.#ruling === undefined
    this.#ruling = ruling
    if (!isFirst) for (const past of [this.#roundTrip, this.#behind]) past.mark(at)
  }
}
