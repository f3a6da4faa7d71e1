/**
 * Versions of a small application for `hotpair replay`: a till that adds up sales.
 *
 * The first is deterministic. Each of the others has one bug that would show in a pair.
 */

import type { PlainApp } from 'hotpair'

export interface Till {
  total: number
  /** By article, in the order in which they were first sold. */
  sold: Map<string, { count: number; last: number }>
}

interface Changes {
  /** What is written down as the time of a sale. */
  readonly at?: (now: number) => number
  readonly price?: number
  /** The names of the articles, in the order in which the day is closed. */
  readonly names?: ((state: Till, article: string) => Iterable<string>) | undefined
}

export function till({ at = (now) => now, price = 2, names }: Changes): PlainApp<Till> {
  return {
    init: () => ({ total: 0, sold: new Map() }),
    process(state, { data, now }, ctx) {
      const article = Buffer.from(data).toString()
      const sale = state.sold.get(article) ?? { count: 0, last: 0 }
      state.sold.set(article, { count: sale.count + 1, last: at(now) })
      state.total += price
      const known = [...(names?.(state, article) ?? state.sold.keys())]
      if (ctx.frameNo % 10 === 0) ctx.send(Buffer.from(`${state.total}: ${known.join(' ')}`))
    },
    deliver: () => {},
  }
}

export const sound: PlainApp<Till> = till({})
export const dearer: PlainApp<Till> = till({ price: 3 })
export const clock: PlainApp<Till> = till({ at: () => Date.now() })
// Taken out of its object, as a bundler may do it.
const { random } = Math
/** For one millisecond in so many the program below takes chance for the time. */
export const seldom = 3_001
export const chance: PlainApp<Till> = till({ at: (now) => (now % seldom === 0 ? random() : now) })
/** Lists the articles as they came into `seen`, which is outside of the state. */
export function seenIn(seen: Set<string>): Changes['names'] {
  return (_state, article) => seen.add(article)
}

/** Empty in a member that has just restored a snapshot. */
export const order: PlainApp<Till> = till({ names: seenIn(new Set()) })

/** Does not come back from the first frame whose time ends so. */
export const hanging: PlainApp<Till> = till({
  at(now) {
    while (now % 10 === 7);
    return now
  },
})

export const quitting: PlainApp<Till> = till({ at: () => process.exit(3) })
