/** The application that the measured pairs run: a `Map` of small objects, updated by each input. */

import { serialize } from 'node:v8'

interface Order {
  readonly id: number
  readonly owner: string
  price: number
  quantity: number
}

export type Orders = Map<number, Order>

/** Every pair on two hosts has a secret, and with it TLS. */
export const secret = 'a secret for benchmarks only'

/** The size of the state, unless a benchmark is about that size. */
export const defaultEntries = 10_000

export function createOrders(entries: number): Orders {
  const orders: Orders = new Map()
  for (let id = 0; id < entries; id++) {
    orders.set(id, { id, owner: `customer-${id % 1_000}`, price: 100 + (id % 50), quantity: 1 })
  }
  return orders
}

export function updateOrder(orders: Orders, frameNo: number): void {
  const order = orders.get(frameNo % orders.size)
  if (order !== undefined) order.quantity += 1
}

/** About how many entries serialize to `megabytes`. */
export function entriesFor(megabytes: number): number {
  const sample = 100_000
  return Math.round((megabytes * 1e6 * sample) / serialize(createOrders(sample)).length)
}
