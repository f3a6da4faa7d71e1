/** A service that takes deposits from clients and from a broker. */

import { defineService } from 'hotpair/service'

const add = (state, key, amount) => state.set(key, (state.get(key) ?? 0) + amount).get(key)

export const service = defineService({
  init: () => new Map(),
  commands: { deposit: (state, { key, amount }) => add(state, key, amount) },
  queries: { balances: (state) => Object.fromEntries(state) },
  onMessage(state, { topic, data }, ctx) {
    const key = topic.split('.').at(-1)
    ctx.send(Buffer.from(`${key} ${add(state, key, Number(Buffer.from(data).toString()))}`))
  },
})
