/** Each statement compiles against release 0.5.0. Add to them, but change none. */

import type { Status } from 'hotpair'
import type { Caller, Client, DeclaredCallError } from 'hotpair/client'
import { type CheckedDeclaration, type CommandContext, type DefinedContext, defineService, event, type OrderedRows, openService, type Service, type ServiceLimits, type ServiceOptions, type TableDeclaration, type TableKey, type TablesOf, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { z } from 'zod'
import { init, type Shop, type State, shop } from './shop.js'

declare const [caller, ctx, status, options, untyped]: [Caller<Shop>, CommandContext, Status, ServiceOptions, any]

// Checked tables with explicit type arguments

const book = z.object({ title: z.string(), pages: z.number().default(1), due: z.date().optional() })
type Given = z.input<typeof book>
type Book = z.output<typeof book>
type Indexes = { readonly title: readonly ['title'] }
type Books = CheckedDeclaration<Book, string, Record<never, never>, Given>
const bookTable = table<Given, Book, string>
const shared = { key: z.string(), row: book, version: 2, migrate: { 2: (old: object) => old } }
export const books: Books[] = [bookTable({ row: book }), bookTable(untyped), table<Given, Book, string>({ ...untyped, row: book }), table(shared), table({ ...shared }), ...([] as ReturnType<typeof bookTable>[])]
const tables = {
  two: table<Given, Book>({ row: book }),
  spread: table<Given, Book>({ ...untyped, row: book }),
  four: table<Given, Book, string, Indexes>({ row: book, indexes: { title: ['title'] } }),
  lengths: table<string, number>({ row: z.string().transform((text) => text.length) }),
  loose: table({ row: z.any(), key: z.any(), indexes: { title: ['title'] } }),
  foreign: table({ row: untyped, version: 2, migrate: { 2: (old, key) => [old, key] } }),
  stepped: table<Book, string>({ version: 2, migrate: { 2: (old, key) => [old, key.length] }, expires: { field: 'due', onExpire: (_all, [key, row]) => key.repeat(row.pages) } }),
}
export const checked: { checked: object }[] = [tables.two, tables.spread, tables.four, tables.lengths, tables.loose, tables.foreign]
export const pagesOf = (all: TablesOf<typeof tables>): (number | undefined)[] => [all.two.get(1)?.pages, all.spread.get(1)?.pages, all.four.by('title').get('')?.pages, all.lengths.get(1), all.stepped.get('')?.pages]
export const expected: TableDeclaration<Book, string>[] = [table({ row: book }), table({ version: 2, migrate: { 2: (_old, key) => key.length } }), table({ expires: { field: 'due' } })]
export const checkedBy = <Row,>(row: z.ZodType<Row, Row>): CheckedDeclaration<Row, TableKey, Record<never, never>> => table({ row })
declare function schemaOf<Output, Input>(): z.ZodType<Output, Input>
const same = <Value,>(value: Value) => value
const kinds = z.object({ kind: z.literal('book') })
export const inferred = [table<Given, Book, string>({ key: schemaOf(), row: schemaOf() }), table<string, number>({ row: schemaOf() }), table<Given, Book, string, Indexes>({ row: book, indexes: same({ title: ['title'] }) })]
export const literal = [table({ row: kinds, version: 2, migrate: (_old) => ({ kind: 'book' }) }), table<{ kind: 'book' }, { kind: 'book' }, string>({ row: kinds, version: 2, migrate: () => ({ kind: 'book' }) })]
// @ts-expect-error A checked table needs its schema.
table<Given, Book, string>({})

// Services

const announcing = defineService({ init, events: { count: event<number>() }, commands: {} })
export const counts: AsyncIterable<number>[] = [(await openService(announcing, options)).subscribe('count'), (await simulateService(announcing)).connect().subscribe('count')]
export const wider = await openService({ ...announcing, events: { ...announcing.events, name: event<string>() } }, options)
wider.subscribe('name')
type Parts<Given> = Given extends Service<infer Of, any, any, infer Declared, infer Context> ? [Of, keyof Declared['events'], Context] : never
export const parts = (given: Parts<typeof announcing>): [State, 'count', DefinedContext] => given
export const tagged = <Commands, Queries>(service: Service<State, Commands, Queries>) => service.commands
tagged(shop).add(init(), 1, ctx)
export interface Named extends Shop { name: string }
const { commands, ...others } = shop
export const joined: Shop = { ...others, commands }
export const older: Shop = { ...shop, compatibility: '0.3' }
export const release = (service: Service<State, object, object>): ('0.3' | undefined)[] => [service.compatibility, shop.compatibility]
const library = defineService({ tables, commands: {} })
export const none: undefined = library.compatibility
// @ts-expect-error Release 0.3.0 has no tables.
defineService({ tables, commands: {}, compatibility: '0.3' })
// @ts-expect-error The same without defineService.
void openService({ tables, commands: {}, compatibility: '0.3' }, options)

// Contexts and the status

export const indexed: CommandContext = { ...ctx, start: (name, args, given) => ctx.start(name, args, typeof given === 'number' ? {} : given) }
export const lag: number | undefined = status.storage?.archive?.lagMs

// No declaration serves both one of these and the program of 0.4.0 in its comment.

// class Rows implements OrderedRows<…> { private count = 0 }
export const sizeOf = (rows: OrderedRows<Book, string, TableKey>): number => rows.count()
// (all: ServiceLimits, key: keyof NonNullable<Shop['limits']>) => all[key]
export const limit: keyof NonNullable<Shop['limits']> = 'timers'
export const listed: Required<ServiceLimits> = { sessions: 1, replyBytes: 1, resultBytes: 1, keys: 1, keyBytes: 1, keyRetentionMs: 1, events: 1, eventBytes: 1, effects: 1, effectBytes: 1 }
// if (caller.watch) return 'live'
export const first = caller.watch('added', { query: 'count' }).next().then((item) => item.value)
// const double: Caller<Shop> = { ...caller, isError: () => false }
export const guard: (error: unknown, name: 'POOR') => error is DeclaredCallError = caller.isError
export const dataOf = (thrown: unknown) => caller.isError(thrown, 'POOR') && thrown.data
// const double: Readonly<Caller<Shop>> = { call, query, subscribe }, and a spread Partial<Caller<Shop>> after those three
export const watching: Pick<Client<Shop>, 'watch'> = caller

// What the function of `update` returns can be passed to `set`.
type Parsed = import('hotpair/service').CheckedTable<{ n: number }, string, Record<never, never>, { n: string }>
export const upsert = (rows: Parsed, change: Parameters<Parsed['update']>[1]): void => rows.set('k', change({ n: 1 }))
