/** What `strict` and tables refuse at compile time. Compiling this file is the test. */

import { type CommandContext, defineService, effect, table, validated } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { z } from 'zod'
import { is } from './is.js'

interface Order {
  items: string[]
  side: 'buy' | 'sell'
}

const init = () => ({ count: 0 })
const tables = { orders: table<Order, string>() }
const helper = (ctx: CommandContext) => ctx.uuid()

defineService({ init, commands: { released: async (_state, _args, ctx) => ctx.start('any', 1) } })

defineService({
  strict: true,
  init,
  commands: {
    fine: (state) => state.count,
    // @ts-expect-error it is async.
    async add(state, amount: number) {
      state.count += amount
    },
    // @ts-expect-error it may return a promise.
    load: validated(z.string(), (state, url) => state.count || fetch(url)),
  },
})
defineService({
  tables,
  commands: {},
  // @ts-expect-error it is async.
  queries: { size: async ({ orders }) => orders.size },
})
defineService({
  tables,
  // @ts-expect-error there are no effects.
  commands: { go: (_tables, _args, ctx) => void ctx.start('mail', helper(ctx)) },
})

defineService({
  strict: true,
  init,
  commands: {
    // @ts-expect-error there is no such side.
    wrong: (_state, _args, ctx) => ctx.start('charge', { items: [], side: 'hold' }),
    // @ts-expect-error the order is missing.
    missing: (state, _args, ctx) => state.count || ctx.start('charge'),
    // @ts-expect-error the text is a string.
    plain: (_state, _args, ctx) => ctx.start('mail', 1),
  },
  effects: {
    charge: effect({ run: (order: Order, { key }) => order.side + key }),
    mail: { run: (text: string, { key }) => text + key },
    // @ts-expect-error the text is a string.
    chain: effect({ run() {}, done: (_state, _args, _result, ctx) => ctx.start('mail', 1) }),
  },
})

const mail = effect({ run: (text: string, { key }) => text + key })
const shop = defineService({
  tables,
  commands: {
    literal: (_tables, _args: undefined, ctx) => ctx.start('charge', { items: ['a'], side: 'buy' }),
    row({ orders }, id: string, ctx) {
      const order = orders.get(id)
      return order && ctx.start('charge', order, { key: helper(ctx) })
    },
    untyped: (_tables, text: string) => JSON.parse(text),
    unknown: (_tables, value: unknown) => value,
    background(_tables, _args: undefined, ctx) {
      // @ts-expect-error the text is a string.
      ctx.start('mail', 1)
      // @ts-expect-error the level is missing.
      ctx.start('log')
      // @ts-expect-error there is no such effect.
      ctx.start('other')
      ctx.start('ping')
      return ctx.start('mail', '')
    },
  },
  effects: {
    charge: effect({
      run: async (order: Order, { key }) => order.side + key,
      done: ({ orders }, order, result, ctx) =>
        result.ok ? orders.size : ctx.start('charge', order),
    }),
    mail,
    log: { run: (level: number) => level, done: ({ orders }) => orders.size },
    ping: { run() {} },
  },
})
const pair = await simulateService(shop)
is<number>()(await pair.call('literal'))
is<string>()(await pair.call('background'))
defineService({ ...shop, version: '2' })

export const generic = <Value>(first: Value) =>
  defineService({
    strict: true,
    init: () => ({ value: first }),
    commands: {
      get: (state) => state.value,
      send: (state, _args, ctx) => ctx.start('send', state.value),
    },
    effects: { send: { run: (value: Value) => value } },
  })

const counter = defineService({
  strict: true,
  init,
  commands: { id: (_state, _args: undefined, ctx) => helper(ctx) },
})
is<string>()(await (await simulateService(counter)).call('id'))
defineService({ ...counter, version: '2' })
void ((ctx: CommandContext) => counter.commands.id(init(), undefined, ctx))

defineService({
  strict: true,
  init,
  commands: {
    right: validated(z.string(), (_state, text, ctx) => ctx.start('mail', text)),
    // @ts-expect-error the text is a string.
    wrong: validated(z.number(), (_state, text, ctx) => ctx.start('mail', text)),
  },
  effects: { mail: effect({ run: (text: string, { key }) => text + key }) },
})
defineService({
  init,
  commands: { released: validated(z.number(), (_state, text, ctx) => ctx.start('mail', text)) },
  effects: { mail },
})
