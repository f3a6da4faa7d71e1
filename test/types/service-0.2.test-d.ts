/** Patterns that compile against release 0.2.0. Compiling this file is the test. */

import type { Caller, Client } from 'hotpair/client'
import {
  type Command,
  type CommandContext,
  defineService,
  openService,
  type Service,
  type ServiceLimits,
  type ServiceOptions,
  type ServiceServer,
  validated,
} from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { z } from 'zod'

type State = { count: number }
type Shape = { commands: object }
declare const options: ServiceOptions

const shop = defineService({
  init: () => ({ count: 0 }),
  commands: {
    add: (state, by: number, ctx) => state.count + by + ctx.now,
    annotated: (_state, _args: undefined, ctx: CommandContext) => ctx.uuid(),
    checked: validated(z.number(), (_state: State, by, ctx: CommandContext) => by + ctx.now),
  },
  queries: { age: (_state, since: number, ctx) => ctx.now - since },
  onTimer: (_state, { name }, ctx) => ctx.clearTimer(name),
})

// Unit tests of handlers

const ctx = {
  now: 0,
  random: () => 0,
  uuid: () => '',
  publish() {},
  send() {},
  setTimer() {},
  clearTimer() {},
}
shop.queries?.age(shop.init(), 1, { now: 5 }) satisfies number | undefined
shop.commands.add(shop.init(), 1, ctx) satisfies number
shop.commands.add(shop.init(), 1, { ...ctx, publish: (topic) => topic.length })
shop.commands.annotated(shop.init(), undefined, ctx) satisfies string
shop.commands.checked(shop.init(), 1, ctx) satisfies number
shop.onTimer?.(shop.init(), { name: '', value: 1 }, ctx)
// @ts-expect-error The argument is a number.
shop.commands.add(shop.init(), '', ctx)

// Wrappers and generic helpers

void (({ call, query, subscribe }: Client<typeof shop>): Caller<typeof shop> => ({
  call,
  query,
  subscribe,
}))
void (({ call, query, subscribe }: Client): Caller => ({ call, query, subscribe }))
void (<Of extends Shape>(client: Client<Of>): Caller<Of>[] => [
  client,
  {
    call: (name, ...rest) => client.call(name, ...rest),
    query: client.query,
    subscribe: (topic, more) => client.subscribe(topic, more),
  },
])
export declare class Double<Of extends Shape> implements Caller<Of> {
  call: Caller<Of>['call']
  query: Caller<Of>['query']
  subscribe: Caller<Of>['subscribe']
}
void (<Item>(queue: Caller<{ commands: { pop: (state: never) => Item } }>): Promise<Item> =>
  queue.call('pop'))
void (<Of extends Shape>(client: Client<Of>, topic: string): AsyncIterable<number> =>
  client.subscribe<number>(topic))
void (<Of extends Shape>(client: Caller<Of>) => client.subscribe('added'))
void (<Of extends typeof shop>(client: Caller<Of>) => client.subscribe<number>('added'))
void (<Value>(client: Client<typeof shop>): AsyncIterable<Value> =>
  client.subscribe<Value>('added'))
void (async <Item>(item: Item): Promise<Item> => {
  const box = defineService({
    init: () => ({ item }),
    commands: { take: (state, _args: undefined, _ctx) => state.item },
  })
  return await (await openService(box, options)).call('take')
})
void (<Map extends Record<string, Command<State>>>(commands: Map): Service<State, Map, object> =>
  defineService({ init: shop.init, commands }))
void ((await openService(shop, options)) satisfies Caller<typeof shop>)
void ((await openService(shop, options)) satisfies ServiceServer<
  State,
  typeof shop.commands,
  NonNullable<typeof shop.queries>
>)

// Services made from others

const limits: ServiceLimits = {
  sessions: 1,
  replyBytes: 1,
  resultBytes: 1,
  keys: 1,
  keyBytes: 1,
  keyRetentionMs: 1,
  events: 1,
  eventBytes: 1,
}
const more = defineService({
  ...defineService({ ...shop, limits }),
  migrate: () => ({ count: 0 }),
  commands: { ...shop.commands, at: (state, _args: undefined, ctx) => state.count + ctx.now },
})
const pair = await simulateService(more)
void ((await pair.call('at')) + (await pair.call('add', 1)) + (await pair.query('age', 1)))
pair.install('a', { service: defineService(shop), appVersion: '2' })
void ((service: Service<State, typeof shop.commands, Record<never, never>>) =>
  defineService({ ...service }))
void ({
  ...shop,
  commands: { ...shop.commands, add: (state, by, ctx) => state.count + by + ctx.now },
} satisfies typeof shop)
void ({
  ...shop.commands,
  add: (_state: State, by: number, _ctx: CommandContext) => by,
} satisfies typeof shop.commands)
