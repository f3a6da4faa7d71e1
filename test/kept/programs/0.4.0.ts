/** Each statement compiles against release 0.4.0. Add to them, but change none. */

import type { Status } from 'hotpair'
import { type Caller, type Client, connect, type FullCaller, type LiveCaller, type LiveClient } from 'hotpair/client'
import { type CommandContext, defineService, type Service, type ServiceLimits, type StartOptions, type TableDeclaration, type TableKey, type TableOptions, type TablesOf, type TestContext, table } from 'hotpair/service'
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

// Options of a table that have the type any

interface Book { title: string; pages: number }
declare const untyped: any
const shelves = { spread: table<Book, string>({ ...untyped, version: 2 }), given: table<Book, number>(untyped), bare: table(untyped), named: table<Book>(untyped) }
export const pagesOf = (all: TablesOf<typeof shelves>): (number | undefined)[] => [all.spread.get('')?.pages, all.given.get(1)?.pages, all.named.get(1)?.pages]
export const byTitle = (all: TablesOf<typeof shelves>) => all.bare.by('title').get('')

// Wrappers of table()

export const passing: typeof table = (options) => table(options)
export const passingAll: typeof table = (...all) => table(...all)
export const versioned: typeof table = (options) => table({ ...options, version: options?.version ?? 1 })
export const written: typeof table = <Row, Key extends TableKey>(options?: TableOptions<Row, Key>): TableDeclaration<Row, Key> => table(options)
export const injected: { table: typeof table } = { table(options) { return { ...options } } }
export const bookTable = table<Book, string>
export const anyBookTable = table<Book>
export const books: TableDeclaration<Book, string>[] = [bookTable(), bookTable({ indexes: { title: ['title'] } }), bookTable(untyped), passing<Book, string>(), table(), table({ indexes: { title: ['title'] } })]
export const keyedBy = <Row, Key extends TableKey>(options: TableOptions<Row, Key>): TableDeclaration<Row, Key> => table<Row, Key>(options)
export const declarations: TableDeclaration[] = [] as ReturnType<typeof table>[]
export const ofBooks: TableDeclaration<Book, string>[] = [] as ReturnType<typeof bookTable>[]
export const forwarded = (...all: Parameters<typeof table>) => table(...all)
export const boundLater = <Row, Key extends TableKey>() => table<Row, Key>
export const tagged = [table<{ kind: 'book' }>({ version: 2, migrate: () => ({ kind: 'book' }) }), table<[string, number], string>({ version: 2, migrate: (old: string) => [old, 0] })]
export const taggedByResult: TableDeclaration<{ kind: 'book' }> = table({ version: 2, migrate: () => ({ kind: 'book' }) })
export const fromMigrate: TableDeclaration<Book, string> = table({ version: 2, migrate: (old: string, _from: number, key: string) => ({ title: key, pages: old.length }) })
const same = <Value,>(value: Value) => value
export const nested = [table<Book>({ indexes: same({ title: ['title'] }) }), table<Book, string>({ indexes: same({ title: { fields: ['title'] } }) }), table<Book, string>(same({ indexes: { title: ['title'] } }))]
// @ts-expect-error A boolean is no key.
table<Book, boolean>()

// Wrappers of a context and a client, and views of the status

export const defaulting: CommandContext = { ...ctx, start: (name, args, options) => ctx.start(name, args, { ...options, key: options?.key ?? '' }) }
export const withoutKey: CommandContext = { ...ctx, start(name, args, { key: _key, ...others } = {}) { return ctx.start(name, args, others) } }
export const hasKey = (options: Parameters<CommandContext['start']>[2]) => options !== undefined && 'key' in options
export const starting = (...all: Parameters<typeof ctx.start>) => all[2]
export const subscribing = (...all: Parameters<typeof client.subscribe>) => all[1]
export const { subscribe } = client
export const storage = status.storage && { ...status.storage }

// Variants that add a transaction

export const transacting: Shop = { ...shop, snapshot: (state) => state, restore: init, atomic: (state, run) => state.count > 0 && run() }
export const asMethod: Shop = { ...shop, atomic(_state, run) { run() } }
export const partly: Shop['atomic'][] = [true, undefined]
