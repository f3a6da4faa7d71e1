/**
 * A service whose calls can be judged from the clients' records alone, the clients that keep those
 * records, and the judge. Each `append` returns its position in a list.
 */

import { defineService } from 'hotpair/service'

export const ledger = defineService({
  init: () => ({ ids: [] }),
  commands: {
    append({ ids }, id, ctx) {
      ctx.publish('ids', id)
      return ids.push(id)
    },
  },
  queries: { length: ({ ids }) => ids.length, ids: ({ ids }) => ids },
})

export class Records {
  /** `began` and `ended` are ticks of a counter, so they give the order in real time. */
  operations = []
  #ticks = 0

  append(caller, id, options) {
    return this.#record({ id }, caller.call('append', id, options))
  }

  query(caller) {
    return this.#record({}, caller.query('length'))
  }

  async #record(fields, promise) {
    const operation = { ...fields, began: ++this.#ticks }
    this.operations.push(operation)
    await promise.then(
      (value) => Object.assign(operation, { value }),
      ({ code, outcome }) => Object.assign(operation, { code, outcome }),
    )
    operation.ended = ++this.#ticks
  }
}

/**
 * What is wrong with `operations`, given the final list. Failures count unless `mayFail`, which an
 * operation may also have.
 */
export function violations(operations, ids, { mayFail = false } = {}) {
  const found = []
  const appends = operations.filter(({ id }) => id !== undefined)
  const byId = new Map(appends.map((append) => [append.id, append]))
  if (new Set(ids).size !== ids.length) found.push('a call ran twice')
  for (const id of ids) {
    if (!byId.has(id)) found.push(`${id} was never called`)
    else if (byId.get(id).outcome === 'not-executed') found.push(`${id} ran, but is "not executed"`)
  }
  for (const { id, value, code, ended, mayFail: isAllowed = mayFail } of operations) {
    if (ended === undefined) found.push(`${id ?? 'a query'} is unanswered`)
    else if (code !== undefined && !isAllowed) found.push(`${id ?? 'a query'} failed with ${code}`)
    else if (id !== undefined && code === undefined && ids[value - 1] !== id) {
      found.push(`${id} was answered with ${value}, where it is not`)
    }
  }
  // Whatever an answered operation saw, every operation that begins later must see too.
  const answered = operations.filter(({ value }) => value !== undefined)
  const byEnd = answered.toSorted((one, other) => one.ended - other.ended)
  let [seen, next] = [0, 0]
  for (const { id, value, began, ended } of answered) {
    for (; byEnd[next]?.ended < began; next++) seen = Math.max(seen, byEnd[next].value)
    if (id === undefined ? value < seen : value <= seen) {
      found.push(`${id ?? 'a query'} is stale: ${value} after ${seen}`)
    }
    if (value > 0 && !(byId.get(ids[value - 1])?.began < ended)) {
      found.push(`${id ?? 'a query'} saw ${value} before that call was made`)
    }
  }
  return found.slice(0, 10)
}
