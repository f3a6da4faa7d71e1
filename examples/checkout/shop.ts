/**
 * A checkout that charges each order once, through any failover, without failover code.
 * examples/README.md shows how to run it.
 */
import { defineService, effect, error, event } from 'hotpair/service'

interface Order {
  readonly id: string
  readonly items: readonly string[]
  readonly card: string
}

interface PlacedOrder extends Order {
  readonly owner: string | undefined
  status: 'pending' | 'paid' | 'declined'
}

const provider = process.env['PROVIDER_URL'] ?? 'http://127.0.0.1:7600'
const centsPerItem = 500

export const shop = defineService({
  strict: true,
  init: () => ({
    stock: new Map(Object.entries({ tea: 1_000_000, teapot: 1 })),
    orders: new Map<string, PlacedOrder>(),
    revenue: 0,
  }),
  errors: { SOLD_OUT: error<{ item: string }>(409), DUPLICATE: error(409), NOT_FOUND: error(404) },
  events: { paid: event<string>() },
  commands: {
    checkout({ stock, orders }, { id, items, card }: Order, ctx) {
      if (orders.has(id)) throw ctx.error('DUPLICATE')
      for (const item of items) {
        const left = stock.get(item) ?? 0
        // This also puts back the items that the loop has taken.
        if (left === 0) throw ctx.error('SOLD_OUT', { item })
        stock.set(item, left - 1)
      }
      orders.set(id, { id, items, card, owner: ctx.caller, status: 'pending' })
      return ctx.start('charge', { id, card, cents: centsPerItem * items.length })
    },
  },
  queries: {
    status({ orders }, id: string, ctx) {
      const order = orders.get(id)
      if (order === undefined || order.owner !== ctx.caller) throw ctx.error('NOT_FOUND')
      return order.status
    },
    totals: ({ stock, revenue }) => ({ stock, revenue }),
  },
  effects: {
    charge: effect({
      async run(payment: { id: string; card: string; cents: number }, { key, signal }) {
        const request = { method: 'POST', headers: { 'idempotency-key': key }, signal }
        const response = await fetch(provider, { ...request, body: JSON.stringify(payment) })
        const receipt = await response.text()
        if (response.status === 402) return undefined
        if (!response.ok) throw new Error(`the provider answered ${response.status}`)
        return receipt
      },
      // After a failed attempt the card may have been charged, so only an answer settles the order.
      retry: { attempts: Number.POSITIVE_INFINITY },
      done(state, { id, cents }, result, ctx) {
        const order = state.orders.get(id)
        if (order === undefined) throw ctx.error('NOT_FOUND')
        const receipt = result.ok ? result.value : undefined
        order.status = receipt === undefined ? 'declined' : 'paid'
        if (receipt === undefined) {
          for (const item of order.items) state.stock.set(item, (state.stock.get(item) ?? 0) + 1)
        } else {
          state.revenue += cents
          ctx.publish('paid', id)
        }
        return { status: order.status, receipt }
      },
    }),
  },
})
