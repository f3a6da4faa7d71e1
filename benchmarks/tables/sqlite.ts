/** Sums the rows of a database file with `node:sqlite`, which returns them one by one. */

import { DatabaseSync, type StatementSync } from 'node:sqlite'
import { serve } from '../support/serve.js'

let select: StatementSync

serve({
  open(path: string) {
    select = new DatabaseSync(path).prepare(
      'SELECT customer, symbol, quantity, price, at FROM orders',
    )
  },
  sum() {
    let sum = 0
    for (const { price } of select.iterate()) sum += price as number
    return sum
  },
})
