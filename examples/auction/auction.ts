/** The auction's rules. Both members run them, and the page takes its types from them. */
import { defineService, error, event, validated } from 'hotpair/service'
import { z } from 'zod'

export interface Bid {
  readonly number: number
  readonly bidder: string
  readonly euros: number
  readonly at: Date
}

const offer = z.object({
  bidder: z.string().trim().min(1).max(40),
  euros: z.int().max(1_000_000),
})

export const auction = defineService({
  strict: true,
  init: (): { bids: Bid[]; primary: string } => ({ bids: [], primary: '' }),
  errors: { TOO_LOW: error<{ minimum: number }>(409) },
  // For readers that need every bid. The page needs only the latest, and uses no topic.
  events: { bids: event<Bid>() },
  commands: {
    bid: validated(offer, ({ bids }, { bidder, euros }, ctx) => {
      const minimum = (bids.at(-1)?.euros ?? 0) + 1
      if (euros < minimum) throw ctx.error('TOO_LOW', { minimum })
      const bid = { number: bids.length + 1, bidder, euros, at: new Date(ctx.now) }
      bids.push(bid)
      ctx.publish('bids', bid)
      return bid.number
    }),
    setPrimary(state, name: string) {
      state.primary = name
    },
  },
  queries: {
    latest: validated(z.int().min(1).max(100), ({ bids }, count) => bids.slice(-count)),
    primary: ({ primary }) => primary,
  },
})
