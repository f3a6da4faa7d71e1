/** Each statement compiles against release 0.3.0. Add to them, but change none. */

import type { Status } from 'hotpair'
import { type Caller, type Client, connect, connectPartitions, type PartitionsClient } from 'hotpair/client'
import { type Command, type CommandContext, defineService, effect, openService, type Query, type Service, type ServiceLimits, type ServiceOptions } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { connect as connectWeb } from 'hotpair/web'
import { init, type Shop, type State, shop } from './shop.js'

declare const [caller, untyped, anyClient, thrown]: [Caller<Shop>, Caller, Client<any>, unknown]
declare const [ctx, limits, options]: [CommandContext, ServiceLimits, ServiceOptions]
const close = async () => {}

// Functions that take a caller

export const data = untyped.isError(thrown, 'POOR') ? thrown.data : undefined
void caller.watch('added', { query: 'count' }).next().then((item) => item.done || item.value.state?.toFixed())
export const watching: { watch: unknown; isError: unknown } = caller
export const picked = (part: Pick<Caller, 'isError'>) => part.isError(thrown, 'POOR') && thrown.declared
export const generic = <Of extends Shop>(any: Caller<Of>) => any.watch.length
export const watchOptions: Parameters<Caller<Shop>['watch']>[1]['query'] = 'count'

// Test doubles

export const closable: Client<Shop> = { ...caller, close, [Symbol.asyncDispose]: close }
export const assigned: Client<Shop> = Object.assign(caller, { close, [Symbol.asyncDispose]: close })
export const wrap = <Of extends Shop>(any: Caller<Of>): Client<Of> => ({ ...any, close, [Symbol.asyncDispose]: close })
export const forwarding: Caller<Shop> = { ...caller, watch: (topic, more) => caller.watch(topic, more) }
export const disposing: Client<Shop> = { ...closable, async [Symbol.asyncDispose]() {} }
export const counts: Record<keyof Client & string, number> = { call: 0, query: 0, subscribe: 0, watch: 0, isError: 0, close: 0 }
export const stub: typeof connect = async () => anyClient
export const webStub: typeof connectWeb = async () => anyClient
export const partitionsStub = (fake: PartitionsClient<any>): typeof connectPartitions => async () => fake
export const status = (fake: Omit<Status, 'resources'>): Status => fake

// Types taken from values

type CommandOf<Value> = Value extends Client<infer Of> ? keyof Of['commands'] : never
const client = await connect<Shop>({ endpoints: [] })
const web = await connectWeb<Shop>({ endpoints: [] })
const simulated = (await simulateService(shop)).connect()
const partitions = await connectPartitions<Shop>({ layout: '' })
export const names: [CommandOf<typeof client>, CommandOf<typeof web>, CommandOf<typeof simulated>] = ['add', 'add', 'add']
export const ofPartitions: typeof partitions extends PartitionsClient<infer Of> ? keyof Of['commands'] : never = 'add'
export const state: Shop extends Service<infer Of, any, any> ? Of : never = init()
const same = <Of extends { commands: object }>(given: Client<Of>) => given
export const sum: number = await same(client).call('add', 1)
const sameCaller = <Of extends { commands: object }>(given: Caller<Of>) => given
export const routed: number = await sameCaller(partitions.for('key')).call('add', 1)
export const callers: Caller<Shop>[] = [client, await openService(shop, options)]

// Explicit type arguments

type Commands = Record<string, Command<State>>
defineService<State, Commands>({ init, commands: { send: (_, to, ctx) => ctx.start('mail', to) }, effects: { mail: { run() {} } } })
defineService<State, Commands, Record<string, Query<State>>>({ init, commands: {}, effects: { mail: effect({ run: () => 1, done: (state) => state.count }) } })

// Services made from others

export const timed: Shop = { ...shop, onTimer: (state, _, ctx) => void ctx.start('report', ctx.clone(state).count) }
export const fed: Shop = { ...shop, onMessage(_state, _message, ctx) { throw ctx.error('NO') } }
export const changed: Shop = { ...shop, commands: { add: (state, by, ctx) => ctx.clone(state).count + by } }
export const refusing: Shop = { ...shop, queries: { count(_state, _args, ctx) { throw ctx.error('NO') } } }
export const rollsBack: boolean = shop.atomic ?? false

// Limits and contexts

export const numbers: Record<keyof ServiceLimits, number> = limits
export const required: { effects: number } = limits
export const keys = ['ann'].map(ctx.start.bind(ctx, 'mail')).map(({ key }) => key)
export const shopLimits = shop.limits
