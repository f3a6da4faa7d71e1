/** Sums the rows of a database file with `node:sqlite`, which returns them one by one. */

import { createRequire } from 'node:module'
import { serve } from '../support/serve.js'
import type { Order } from './rows.js'

let select: { iterate(): Iterable<Order> }

serve({
  open(path: string) {
    // The types are those of Node.js 20, which lacks this module.
    const { DatabaseSync } = createRequire(import.meta.url)('node:sqlite')
    select = new DatabaseSync(path).prepare(
      'SELECT customer, symbol, quantity, price, at FROM orders',
    )
  },
  sum() {
    let sum = 0
    for (const { price } of select.iterate()) sum += price
    return sum
  },
})
