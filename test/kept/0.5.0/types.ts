// A strict program against the types that release 0.5.0 added. It must keep compiling, and is never run.
import type { ErrorCode, MemberOptions, ProblemKind, Status } from 'hotpair'
import { type Caller, connect } from 'hotpair/client'
import { type OperatorClient, serveOperator } from 'hotpair/operator'
import {
  type CheckedDeclaration, type CheckedIndex, type CheckedTable, type CommandContext, type DefinedContext, defineService, type Frozen, longQuery, type Page,
  type ReadonlyCheckedTable, type ReadonlyTablesOf, type RehearsalFinding, type RehearsalStatus, type ServiceLimits, type SnapshotOf, type TableDeclaration,
  type TablesOf, table, validated,
} from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { connect as connectWeb } from 'hotpair/web'

/** `is<T>()(value)` compiles only if the type of `value` is exactly T, so never for `any`. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
declare function is<Expected>(): <Actual>(value: Actual, ...differs: Same<Actual, Expected> extends true ? [] : [never]) => void
type Result<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly { readonly message: string; readonly path?: readonly PropertyKey[] | undefined }[] }
declare function schema<Output, Input = Output>(): {
  readonly '~standard': { readonly version: 1; readonly validate: (value: unknown) => Result<Output>; readonly types?: { readonly input: Input; readonly output: Output } | undefined }
}

// Checked tables

interface Order { customer: string; cents: bigint; at: Date; until?: Date; tags: string[] }
type Given = Omit<Order, 'tags'> & { tags?: string[] }
const [text, order] = [schema<string>(), schema<Order, Given>()]
const tables = {
  orders: table({
    key: text,
    row: order,
    indexes: { customer: ['customer', 'at'], cents: { fields: ['cents'], unique: true }, gone: null },
    version: 3,
    migrate: {
      2: ({ euros, ...rest }: { euros: number }, key) => (is<string>()(key), { ...rest, cents: BigInt(euros) }),
      3: (row: object) => ({ ...row, tags: [] }),
    },
    expires: {
      field: 'until',
      onExpire({ counts }, [key, order], ctx) {
        is<string>()(key)
        is<Frozen<Order>>()(order)
        is<CommandContext>()(ctx)
        counts.delete(key)
      },
    },
  }),
  lines: table({ key: schema<[string, number]>(), row: schema<number>(), version: 2, migrate: (row: string, from) => Number(row) + from }),
  counts: table<number, string>({ version: 2, migrate: { 2: (row: string) => Number(row) } }),
  holds: table<{ until: number }>({ expires: { field: 'until' } }),
}
is<TableDeclaration<number, string>>()(tables.counts)
export const declared: [CheckedDeclaration<number, [string, number], Record<never, never>>, TableDeclaration<Order, string>] = [tables.lines, tables.orders]
// @ts-expect-error There is no such field.
table({ row: schema<Order>(), indexes: { name: ['name'] } })
// @ts-expect-error It holds no time.
table({ row: schema<Order>(), expires: { field: 'customer' } })

type Indexes = { readonly customer: readonly ['customer', 'at'] }
const cancel = (orders: CheckedTable<Order, string, Indexes, Given>, id: string) => orders.delete(id)
const total = (orders: ReadonlyCheckedTable<Order, string, Indexes>) => orders.count()
const first = (index: CheckedIndex<Order, string, readonly [string, Date]>) => index.get('c7')
const size = ({ orders }: ReadonlyTablesOf<typeof tables>) => orders.size
const clear = ({ lines }: TablesOf<typeof tables>, id: string) => [...lines.keys({ prefix: [id] })].map((key) => lines.delete(key))
async function sum({ orders }: SnapshotOf<ReadonlyTablesOf<typeof tables>>) {
  let cents = 0n
  for await (const order of orders.values()) cents += order.cents
  return cents
}

const shop = defineService({
  tables,
  renamed: { purchases: 'orders' },
  limits: { timers: 20_000 },
  commands: {
    clear,
    place({ orders, counts }, id: string) {
      orders.set(id, { customer: 'c7', cents: 1n, at: new Date() })
      // @ts-expect-error The key is text.
      orders.get(1)
      // @ts-expect-error A field is missing.
      orders.set(id, { customer: 'c7' })
      // @ts-expect-error There is no such index.
      orders.by('gone')
      // @ts-expect-error The index has another type.
      orders.by('cents').get('1')
      is<Frozen<Order> | undefined>()(orders.by('customer').get(['c7', new Date()]))
      is<[string, Frozen<Order>][]>()([...orders.by('customer').range({ prefix: ['c7'], from: ['c7', new Date(), id], reverse: true, limit: 1 })])
      is<string[]>()([...orders.keys({ prefix: 'o', from: undefined })])
      void [cancel(orders, id), total(orders), first(orders.by('customer')), counts.page({ limit: 1 }).rows, counts.count()]
      return orders.update(id, (order) => ({ ...order, cents: order.cents + 1n }), { customer: '', cents: 0n, at: new Date(), tags: [] })
    },
  },
  queries: {
    size,
    page({ orders }, cursor: string | null | undefined) {
      is<number>()(orders.by('customer').count({ prefix: ['c7'] }))
      const page = orders.by('customer').page({ prefix: ['c7'], reverse: true, limit: 50, cursor })
      is<Page<string, Order>>()(page)
      is<string | undefined>()(page.cursor)
      return page
    },
    sum: longQuery(sum),
    report: longQuery(async ({ orders, counts }, customer: string) => {
      const keys: string[] = []
      for await (const key of orders.by('customer').keys({ prefix: [customer] })) keys.push(key)
      for await (const [key, count] of counts) keys.push(key.repeat(count))
      is<Frozen<Order> | undefined>()(orders.get('o1'))
      is<number>()(counts.count() + counts.page().rows.length + orders.size)
      // @ts-expect-error A snapshot cannot be changed.
      orders.delete('o1')
      return keys
    }),
    checked: validated(schema<string>(), longQuery(async ({ orders }, id) => orders.has(id))),
  },
})

export async function calls() {
  const client = await connect<typeof shop>({ endpoints: [] })
  is<bigint>()(await client.query('sum'))
  is<string[]>()(await client.query('report', 'c7'))
  is<boolean>()(await (await connectWeb<typeof shop>({ endpoints: [] })).query('checked', 'o1'))
  is<Frozen<Order>>()(await (await simulateService(shop)).call('place', 'o1'))
}

// Programs of 0.3.0

const till = defineService({ compatibility: '0.3', atomic: true, init: () => ({ count: 0 }), commands: { add: (state, by: number, ctx) => (state.count += by * ctx.now) } })
export const rollsBack: boolean = till.atomic ?? false
export const add = (ctx: DefinedContext) => till.commands.add({ count: 0 }, 1, ctx)
export const mailAll = (ctx: CommandContext, all: string[]) => all.map(ctx.start.bind(ctx, 'mail'))
export const dataOf = (caller: Caller, thrown: unknown) => (caller.isError(thrown, 'POOR') ? thrown.data : undefined)
export const effectsOf = (limits: ServiceLimits) => is<number>()(limits.effects)

// Options, the status and the operator

export const storages: NonNullable<MemberOptions<unknown>['storage']>[] = [
  { folder: 'data', archive: { url: 's3://bucket/line-4', keepDays: 30 } },
  { folder: 'data', archive: { url: new URL('file:///archive') } },
]
export async function operate(member: Parameters<typeof serveOperator>[0], operator: OperatorClient) {
  for (const rows of ['none', 'read', 'write'] as const) await serveOperator(member, { listen: '127.0.0.1:0', rows })
  is<readonly ('a' | 'b')[]>()((await operator.acceptRehearsal({ reason: 'why', isSelfOnly: true })).accepted)
}

declare const status: Status
is<number | undefined>()(status.service?.liveLagMs)
is<RehearsalStatus | undefined>()(status.service?.database?.rehearsal)
const { archive } = status.storage ?? {}
if (archive) is<[string, number, number | undefined, number | undefined, number | undefined]>()([archive.url, archive.lagMs, archive.oldestAt, archive.newestAt, archive.gaps] as const satisfies unknown[])
export const states: NonNullable<typeof archive>['state'][] = ['ok', 'standby', 'behind', 'failing']
export const finding: RehearsalFinding = { table: 'orders', kind: 'migrate', isFailure: true, rows: 1, keys: ['1'], message: '' }
export const findings: RehearsalFinding['kind'][] = ['migrate', 'schema', 'index', 'duplicate', 'size']
export const rehearsals: RehearsalStatus[] = (['running', 'passed', 'failed', 'accepted'] as const).map((state) => ({ state, isComplete: true, rows: 1, bytes: { used: 1, limit: 2 }, findings: [finding] }))
export const codes: ErrorCode[] = ['ERR_HOTPAIR_ARCHIVE', 'ERR_HOTPAIR_ARCHIVE_MOMENT', 'ERR_HOTPAIR_ROW_INVALID', 'ERR_HOTPAIR_LONG_QUERY', 'ERR_HOTPAIR_IMPORT']
export const problems: ProblemKind[] = [
  'rehearsal-running', 'rehearsal-failed', 'rehearsal-warning', 'work-kept', 'table-undeclared', 'index-undeclared', 'clients-refused', 'live-queries-behind',
  'expiry-overdue', 'archive-failing', 'archive-behind',
]
