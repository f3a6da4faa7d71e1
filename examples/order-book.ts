/**
 * A matching engine from npm as a replicated service: `hotpair run order-book.js --config a.jsonc`.
 *
 * `nodejs-order-book` knows nothing of hotpair. Its book is made of class instances, which
 * `snapshot` and `restore` convert, and it stamps orders with `Date.now()`, which `strict`
 * makes equal on both members.
 */

import { type CommandContext, defineService, event, validated } from 'hotpair/service'
import { type IProcessOrder, OrderBook, Side } from 'nodejs-order-book'
import { z } from 'zod'

const marketOrder = z.object({ side: z.enum(Side), size: z.int().positive() })
const limitOrder = marketOrder.extend({ price: z.int().positive() })

/** The library's own snapshot omits the last traded price. */
const snapshotOf = (book: OrderBook) => ({ orders: book.snapshot(), price: book.marketPrice })

export const exchange = defineService({
  strict: true,
  init: () => new OrderBook(),
  snapshot: snapshotOf,
  restore: ({ orders, price }: ReturnType<typeof snapshotOf>) =>
    Object.assign(new OrderBook({ snapshot: orders }), { _marketPrice: price }),
  events: { fills: event() },
  commands: {
    limit: validated(limitOrder, (book, order, ctx) => {
      const id = Math.random().toString(36).slice(2)
      return { id, ...report(book, book.limit({ ...order, id }), ctx) }
    }),
    market: validated(marketOrder, (book, order, ctx) => report(book, book.market(order), ctx)),
    cancel: validated(z.string(), (book, id) => book.cancel(id) !== undefined),
  },
  queries: {
    depth: (book) => book.depth(),
    price: (book) => book.marketPrice,
    order: validated(z.string(), (book, id) => book.order(id)),
  },
})

function report(book: OrderBook, { err, done, quantityLeft }: IProcessOrder, ctx: CommandContext) {
  if (err !== null) throw Object.assign(new Error(err.message), { code: err.code, status: 400 })
  const filled = done.map(({ id }) => id)
  if (filled.length > 0) ctx.publish('fills', { filled, price: book.marketPrice, at: new Date() })
  return { filled, quantityLeft }
}
