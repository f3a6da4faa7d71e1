/** Each statement compiles against release 0.4.0. Add to them, but change none. */

import type { Status } from 'hotpair'
import { type Caller, type Client, connect, type FullCaller, type LiveCaller, type LiveClient } from 'hotpair/client'
import { type CommandContext, defineService, type Service, type ServiceLimits, type StartOptions, type TestContext } from 'hotpair/service'
import { bare, init, type Shop, type State, shop } from './shop.js'

declare const [ctx, overrides, status, limits]: [CommandContext, Partial<TestContext>, Status, ServiceLimits]
const timer = { name: '', value: 1 }

// Unit tests of handlers

const forTests: TestContext = { ...bare, ...overrides }
shop.onTimer?.(init(), timer, forTests)
shop.onTimer?.(init(), timer, { ...bare, ...overrides })
shop.commands.add(init(), 1, forTests)
shop.commands.add(init(), 1, { ...bare, caller: 'ann', clone: (value) => value })
shop.queries?.count(init(), undefined, { now: 1, clone: (value) => value })
export const taken: Parameters<NonNullable<Shop['onTimer']>>[2] = bare
const seen: (StartOptions | undefined)[] = []
export const spy: CommandContext = { ...ctx, start: (name, args, options) => (seen.push(options), ctx.start(name, args, { key: options?.key })) }
export const annotated: CommandContext = { ...ctx, start: (name, args, options?: StartOptions) => ctx.start(name, args, options) }
// @ts-expect-error A key is given as { key }.
ctx.start('mail', 1, 'key')

// Services made from others

const library = defineService({ init, commands: {}, snapshot: (state) => state, restore: init, atomic: (_state, run) => run() })
if (typeof library.atomic === 'function') library.atomic(init(), () => {})
export const wrapped: typeof library = { ...library, atomic: (state, run) => state.count > 0 && run() }
export const general: Service<State, object, object> = library
export const cautious: Shop = { ...shop, onTimer: (_state, _timer, ctx) => void ctx.start?.('report') }
export const declared: Shop = { ...shop, onTimer: (_state, _timer, ctx: TestContext) => void ctx.now }

// Callers

const strict = defineService({ strict: true, init, commands: {}, queries: { count: (state) => state.count } })
const client = await connect<typeof strict>({ endpoints: [] })
export const views: [Client<typeof strict>, FullCaller<typeof strict>, LiveCaller<typeof strict>, Caller<typeof strict>] = [client, client, client, client]
export const live: AsyncIterable<number> = client.live('count')
export const picked = (part: Pick<LiveClient<typeof strict>, 'live'>) => part.live('count')
export const checked = (caller: Caller<Shop>) => caller.watch?.('added', { query: 'count' })
export const stub = (fake: LiveClient<any>): typeof connect => async () => fake
export const used: number = status.resources.timers.used + limits.effects
export interface Extended<Of extends Shop> extends LiveClient<Of> { name: string }
const keep = <Of extends { commands: object }>(given: LiveClient<Of>) => given
export const kept: number = await keep(client).query('count')
export const generic = <Of extends typeof strict>(given: LiveClient<Of>): Caller<Of> => given
