/** The rows that every subject holds: about 100 bytes of JSON each. */

export interface Order {
  customer: string
  symbol: string
  quantity: number
  price: number
  at: number
}

export const keyOf = (index: number): string => `order:${index}`
export const anyBelow = (count: number): number => Math.floor(Math.random() * count)

export function createOrder(): Order {
  const [customer, symbol] = [`customer-${anyBelow(1e6)}`, `SYMBOL-${anyBelow(500)}`]
  return { customer, symbol, quantity: anyBelow(1_000), price: anyBelow(1e5), at: Date.now() }
}
