/** Declared errors, events and effects reach clients. Compiling this file is the test. */

import { connect } from 'hotpair/client'
import {
  type CommandContext,
  defineService,
  effect,
  error,
  event,
  openService,
  type ServiceOptions,
  validated,
} from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import * as web from 'hotpair/web'
import { z } from 'zod'
import { is } from './is.js'

interface Order {
  id: string
  cents: number
}

const helper = (ctx: CommandContext) => ctx.uuid()

const shop = defineService({
  atomic: true,
  init: () => ({ orders: new Map<string, Order>() }),
  errors: { FORBIDDEN: error<{ account: string }>(403), CLOSED: error() },
  events: { paid: event<Order>(), count: event<number>() },
  commands: {
    checkout(state, order: Order, ctx) {
      is<string | undefined>()(ctx.caller)
      helper(ctx)
      if (state.orders.has(order.id)) throw ctx.error('FORBIDDEN', { account: 'a' })
      return ctx.start('charge', order)
    },
    notify: validated(z.string(), (_state, text, ctx) => ctx.start('mail', text)),
    ping: (_state, _args: undefined, ctx) => ctx.start('ping'),
    wrong(_state, _args: undefined, ctx) {
      ctx.error('CLOSED')
      // @ts-expect-error the data is required.
      ctx.error('FORBIDDEN')
      // @ts-expect-error there is no such error.
      ctx.error('OTHER')
      // @ts-expect-error the value is a number.
      ctx.publish('count', 'one')
      // @ts-expect-error there is no such effect.
      ctx.start('other')
    },
  },
  queries: {
    order(state, id: string, ctx) {
      // @ts-expect-error the account is a string.
      ctx.error('FORBIDDEN', { account: 1 })
      return state.orders.get(id)
    },
  },
  effects: {
    charge: effect({
      run: async (order: Order, { key }) => ({ receipt: key + order.id }),
      done(state, order, result, ctx) {
        is<Order>()(order)
        state.orders.set(order.id, order)
        // @ts-expect-error the value is an order.
        ctx.publish('paid', 1)
        if (!result.ok) return ctx.start('charge', order)
        return order.cents > 0 ? result.value.receipt : ctx.start('mail', '')
      },
    }),
    mail: {
      run: (text, { signal }) => fetch(text, { signal }).then(({ ok }) => ok),
      retry: { attempts: 5 },
      done: (state, _text, result) => (result.ok ? state.orders.size : 0),
    },
    ping: effect({ run: async () => new Date() }),
  },
  // @ts-expect-error there is no such event.
  onTimer: (_state, _timer, ctx) => ctx.publish('other', 1),
})

export async function typed(options: ServiceOptions, thrown: unknown): Promise<void> {
  const client = await connect<typeof shop>({ endpoints: [] })
  is<string | number>()(await client.call('checkout', { id: '', cents: 1 }))
  is<number>()(await client.call('notify', ''))
  is<Date>()(await client.call('ping'))
  for await (const order of client.subscribe('paid')) is<Order>()(order)
  if (client.isError(thrown, 'FORBIDDEN')) is<{ account: string }>()(thrown.data)
  // @ts-expect-error there is no such error.
  client.isError(thrown, 'OTHER')
  // @ts-expect-error there is no such event.
  client.subscribe('other')
  // @ts-expect-error a client cannot name its caller.
  await client.call('ping', undefined, { caller: 'a' })

  const server = await openService(shop, options)
  is<number>()(await server.call('notify', '', { caller: 'a' }))
  if (server.isError(thrown, 'FORBIDDEN')) is<string>()(thrown.data.account)
  const pair = await simulateService(shop, { effects: { charge: (_order, { sleep }) => sleep(1) } })
  is<Order | undefined>()(await pair.query('order', '', { caller: 'a' }))
  is<Date>()(await pair.connect({ caller: 'a' }).call('ping'))
  pair.install('a', { service: shop })
}

export async function watched(): Promise<void> {
  const client = await web.connect<typeof shop>({ endpoints: [], token: async () => '', fetch })
  // So what follows holds for both clients.
  is<typeof client>()(await connect<typeof shop>({ endpoints: [] }))
  for await (const item of client.watch('count', { query: 'order', args: '1' })) {
    is<web.Watched<Order | undefined, number>>()(item)
    if ('state' in item) is<Order | undefined>()(item.state)
    else is<number>()(item.event)
  }
  // @ts-expect-error there is no such event.
  client.watch('other', { query: 'order', args: '1' })
  // @ts-expect-error that is a command.
  client.watch('paid', { query: 'notify', args: '1' })
  // @ts-expect-error the query needs its argument.
  client.watch('paid', { query: 'order' })
  // @ts-expect-error the argument is a string.
  client.watch('paid', { query: 'order', args: 1 })
  // @ts-expect-error a client cannot name its caller.
  client.watch('paid', { query: 'order', args: '1', caller: 'a' })
  // @ts-expect-error the URL selects TLS.
  await web.connect({ endpoints: [], tls: true })

  const untyped = await web.connect({ endpoints: [] })
  for await (const item of untyped.watch('any', { query: 'any' })) is<web.Watched>()(item)
}

// A `Caller` of a service with declarations has every method, and any other can still call them.
declare const caller: web.Caller<typeof shop>
declare const failure: unknown
if (caller.isError(failure, 'FORBIDDEN')) is<string>()(failure.data.account)
void ((client: web.Client<typeof shop>): web.Caller<typeof shop> => client)
void ((plain: web.Caller) => plain.watch('topic', { query: 'all' }))
void (<Of extends { commands: object }>(any: web.Caller<Of>) => any.isError)

const extended = defineService({
  ...shop,
  strict: true,
  commands: { ...shop.commands, count: (_state, _args: undefined, ctx) => ctx.publish('count', 1) },
})
declare const extendedCaller: web.Caller<typeof extended>
for await (const count of extendedCaller.subscribe('count')) is<number>()(count)
