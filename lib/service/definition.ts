/** `validated`, `longQuery`, and the validation of a definition. */

import { CallError, ConfigError } from '../api/errors.js'
import type { Unchecked } from '../api/omissible.js'
import type { Limits } from '../api/options.js'
import type {
  AnyDeclarations,
  Command,
  DeclaredLimits,
  Query,
  SchemaIssue,
  Service,
  ServiceLimits,
  StandardSchema,
} from '../api/service.js'
import type { SnapshotOf, TableLimits } from '../api/tables.js'
import { maxNameLength } from '../calls/messages.js'
import {
  checkFunction,
  checkNumber,
  checkObject,
  checkString,
  invalidValue,
  rejectUnknownKeys,
} from '../config/check.js'
import { parseLimits } from '../config/index.js'
import { parseSchema, type Schema } from '../tables/schema.js'
import { isThenable } from '../util/thenable.js'
import { parseClasses } from './class-definition.js'
import { checkHandler, entriesOf, parseErrors, parseEvents } from './declarations.js'
import { type ParsedEffect, parseEffects } from './effect-definition.js'
import { wrappedHandler } from './fingerprint.js'
import type { ClassRegistry } from './replicated/classes/registry.js'
import { isLong, type LongRun, longHandler } from './replicated/long-runs.js'
import { invalidArguments, isRefusalOf } from './replicated/thrown.js'
import { parseSafeguards, type Safeguards, safeguardsOfTables } from './strict.js'

/** Without a `Context`, these admit the handlers of any service. */
export type Commands<State, Context = never> = Readonly<Record<string, Command<State, Context>>>
export type Queries<State, Context = never> = Readonly<Record<string, Query<State, Context>>>
export type AnyService<State> = Service<State, Commands<State>, Queries<State>, AnyDeclarations>

/** A validated definition. The maps keep names such as `constructor` from finding anything. */
export interface ParsedService<State> extends Safeguards {
  readonly hooks: AnyService<State>
  readonly commands: ReadonlyMap<string, Command<State, never>>
  readonly queries: ReadonlyMap<string, Query<State, never>>
  readonly effects: ReadonlyMap<string, ParsedEffect>
  /** The HTTP status of each declared error. */
  readonly errors: ReadonlyMap<string, number>
  readonly events: ReadonlySet<string>
  /** The present name by the former one. `commands`, `queries` and `effects` have both. */
  readonly renamed: ReadonlyMap<string, string>
  readonly limits: ServiceLimits
  readonly classes: ClassRegistry | undefined
  /** Undefined for a service with `init`. */
  readonly tables: ParsedTables | undefined
  /** Gets what a handler has thrown, unless that is declared or becomes a fault. For `hotpair dev`. */
  readonly onThrown?: (handler: string, thrown: unknown) => void
  readonly repeatLongQueries: boolean
}

export interface ParsedTables {
  readonly schema: Schema
  /** The default of `tableBytes` depends on the member. */
  readonly limits: Omit<TableLimits, 'tableBytes'> & { readonly tableBytes: number | undefined }
}

const MiB = 1_048_576

export const serviceLimitBounds: Readonly<
  Record<keyof ServiceLimits, readonly [defaultValue: number, min: number, max: number]>
> = {
  sessions: [10_000, 1, 1_000_000],
  replyBytes: [64 * MiB, 1_024, 1_024 * MiB],
  resultBytes: [8 * MiB, 1_024, 16 * MiB],
  keys: [100_000, 1, 10_000_000],
  keyBytes: [64 * MiB, 1_024, 1_024 * MiB],
  keyRetentionMs: [60_000, 0, 31_536_000_000],
  events: [100_000, 1, 10_000_000],
  eventBytes: [16 * MiB, 1_024, 1_024 * MiB],
  effects: [10_000, 1, 100_000],
  effectBytes: [64 * MiB, 1_024, 1_024 * MiB],
}

const tableLimitBounds = {
  rowBytes: [MiB, 16, 8 * MiB],
  transactionBytes: [8 * MiB, 1_024, 16 * MiB],
  tableBytes: [undefined, 1_024, 2 ** 48],
} as const

const hookKeys = [
  'onTimer',
  'onMessage',
  'deliver',
  'deliverBatch',
  'wasReceived',
  'prepare',
  'snapshot',
  'restore',
  'migrate',
] as const
const definitionKeys: ReadonlySet<string> = new Set([
  'init',
  'tables',
  'version',
  'commands',
  'queries',
  'strict',
  'compatibility',
  'atomic',
  'classes',
  'queryMode',
  'repeatLongQueries',
  'effects',
  'errors',
  'events',
  'renamed',
  'onExpire',
  ...hookKeys,
  'replicateGlobals',
  'limits',
])

const maxIssues = 20
const maxIssueLength = 200

/**
 * Returns a command or query that checks its arguments with a Standard Schema, such as one of Zod,
 * Valibot or ArkType, and passes the schema's output to `handler`. Invalid arguments fail the call
 * with `ERR_HOTPAIR_ARGUMENTS`. The schema runs on both members, and must be synchronous.
 *
 * @throws ConfigError if `schema` is no Standard Schema.
 */
export function validated<State, Input, Output, Context, Result>(
  schema: StandardSchema<Input, Output>,
  handler: (state: State, args: Output, ctx: Context) => Result,
): (state: State, args: Input, ctx: Context) => Result {
  const standard = schema?.['~standard']
  if (typeof standard?.validate !== 'function') {
    throw invalidValue('schema', 'must implement Standard Schema', schema)
  }
  checkFunction('handler', handler)
  const checked = (state: State, args: Input, ctx: Context): Result => {
    const result = standard.validate(args)
    if (isThenable(result)) {
      result.then(undefined, () => {})
      throw argumentsError(
        [{ message: 'the schema is asynchronous, which is not supported' }],
        checked,
      )
    }
    if ('issues' in result && result.issues) throw argumentsError(result.issues, checked)
    try {
      // A result without issues has a value.
      return handler(state, (result as { readonly value: Output }).value, ctx)
    } catch (thrown) {
      // The handler has called itself, and may have changed the state before.
      throw isRefusalOf(checked, thrown) ? Object.assign(thrown, { outcome: 'executed' }) : thrown
    }
  }
  return Object.assign(checked, { [wrappedHandler]: handler })
}

/**
 * Returns a query for a service with tables that reads one snapshot with `for await`, while other calls
 * go on (docs/TABLES.md#long-queries). Beyond its limits it fails with `ERR_HOTPAIR_LONG_QUERY`.
 *
 * @example
 * import { defineService, longQuery, table } from 'hotpair/service'
 *
 * defineService({
 *   tables: { orders: table<{ cents: number }>() },
 *   commands: {},
 *   queries: {
 *     revenue: longQuery(async ({ orders }) => {
 *       let sum = 0
 *       for await (const { cents } of orders.values()) sum += cents
 *       return sum
 *     }),
 *   },
 * })
 *
 * @throws ConfigError if `handler` is no function.
 */
export function longQuery<State, Args, Context, Result>(
  handler: (tables: SnapshotOf<State>, args: Args, ctx: Context) => Result,
): (state: State, args: [Args] extends [never] ? unknown : Args, ctx: Context) => Awaited<Result>
export function longQuery(handler: (...args: Unchecked[]) => unknown): unknown {
  checkFunction('the argument of longQuery()', handler)
  const mark = { [longHandler]: handler }
  const query = (_tables: unknown, args: unknown, ctx: unknown): LongRun =>
    Object.assign((snapshot: unknown) => handler(snapshot, args, ctx), mark)
  return Object.assign(query, mark, { [wrappedHandler]: handler })
}

function argumentsError(found: readonly SchemaIssue[], handler: unknown): CallError {
  const issues = found.slice(0, maxIssues).map(({ message, path = [] }) => ({
    message: String(message).slice(0, maxIssueLength),
    path: path
      .map((step) => String(typeof step === 'object' ? step.key : step))
      .join('.')
      .slice(0, maxIssueLength),
  }))
  const text = issues.map(({ message, path }) => (path === '' ? message : `${path}: ${message}`))
  const error = new CallError('ERR_HOTPAIR_ARGUMENTS', 'not-executed', '', { issues })
  const message = `invalid arguments: ${text.join('; ')}`
  return Object.assign(error, { message, [invalidArguments]: handler })
}

/** Whether `value` is meant as a service. `parseService` says whether it is a valid one. */
export function looksLikeService(value: unknown): value is AnyService<unknown> {
  return (
    typeof value === 'object' &&
    value !== null &&
    'commands' in value &&
    ('init' in value || 'tables' in value)
  )
}

/** Throws ConfigError. */
export function parseService<State>(hooks: AnyService<State>): ParsedService<State> {
  if (typeof hooks !== 'object' || hooks === null) {
    throw invalidValue('service', 'must be the result of defineService()', hooks)
  }
  rejectUnknownKeys(hooks, definitionKeys, '')
  const declared: unknown = Reflect.get(hooks, 'tables')
  const hasTables = declared !== undefined
  if (!hasTables) checkFunction('init', hooks.init)
  if (!hasTables && Reflect.get(hooks, 'onExpire') !== undefined)
    throw new ConfigError('onExpire', 'onExpire needs a service with tables')
  for (const key of hookKeys) if (hooks[key] !== undefined) checkFunction(key, hooks[key])
  if ((hooks.snapshot === undefined) !== (hooks.restore === undefined)) {
    throw new ConfigError('snapshot', 'set both snapshot and restore, or neither')
  }
  if (hooks.version !== undefined) checkString('version', hooks.version, 0, 200)
  const { repeatLongQueries = true } = hooks
  if (typeof repeatLongQueries !== 'boolean')
    throw invalidValue('repeatLongQueries', 'must be true or false', repeatLongQueries)
  const commands = parseHandlers('commands', hooks.commands)
  const queries = parseHandlers('queries', hooks.queries ?? {}, hasTables)
  const effects = parseEffects(hooks.effects ?? {})
  const renamed = parseRenamed(hooks.renamed ?? {}, [commands, queries, effects], Object(declared))
  return {
    hooks,
    commands: withFormerNames(commands, renamed),
    queries: withFormerNames(queries, renamed),
    effects: withFormerNames(effects, renamed),
    errors: parseErrors(hooks.errors ?? {}),
    events: parseEvents(hooks.events ?? {}),
    ...(hasTables ? safeguardsOfTables(hooks) : parseSafeguards(hooks)),
    classes: hooks.classes === undefined ? undefined : parseClasses(hooks.classes),
    renamed,
    repeatLongQueries,
    limits: parseServiceLimits(hooks.limits ?? {}, hasTables),
    tables: hasTables ? parseTables(declared, Object(hooks), [...renamed.values()]) : undefined,
  }
}

function parseTables(
  declared: unknown,
  hooks: {
    readonly limits?: Partial<TableLimits>
    readonly renamed?: Readonly<Record<string, string>>
    readonly compatibility?: string
    readonly onExpire?: unknown
  },
  handlers: readonly string[],
): ParsedTables {
  const { renamed, compatibility, onExpire } = hooks
  const given = hooks.limits ?? {}
  const limit = (key: keyof TableLimits) => {
    const [defaultValue, min, max] = tableLimitBounds[key]
    return checkNumber(`limits.${key}`, given[key] ?? defaultValue, min, max, true)
  }
  const tableBytes = given.tableBytes === undefined ? undefined : limit('tableBytes')
  const limits = {
    rowBytes: limit('rowBytes'),
    transactionBytes: limit('transactionBytes'),
    tableBytes,
  }
  const schema = parseSchema(declared, renamed, { handlers, compatibility, onExpire })
  for (const { name, expires } of schema.values()) {
    const isOwn = !Object.hasOwn(Object(onExpire), name)
    const key = isOwn ? `tables.${name}.expires.onExpire` : `onExpire.${name}`
    if (expires?.onExpire) checkHandler(key, expires.onExpire)
  }
  return { schema, limits }
}

/** The result leaves out what names only a table. */
function parseRenamed(
  option: Readonly<Record<string, string>>,
  kinds: readonly ReadonlyMap<string, unknown>[],
  tables: object,
): Map<string, string> {
  if (typeof option !== 'object' || option === null || Array.isArray(option)) {
    throw invalidValue('renamed', "must be an object such as { old: 'new' }", option)
  }
  for (const [former, present] of Object.entries(option)) {
    const key = `renamed.${checkString('a name in renamed', former, 1, maxNameLength)}`
    const owners = kinds.filter((kind) => kind.has(present))
    if (owners.length === 0 && !Object.hasOwn(tables, present))
      throw invalidValue(key, 'must name a command, a query, an effect or a table', present)
    const hasBoth = owners.length === 0 && Object.hasOwn(tables, former)
    if (hasBoth || owners.some((kind) => kind.has(former))) {
      throw new ConfigError(
        key,
        `${key} is still defined under its former name; remove one of them`,
      )
    }
  }
  return new Map(Object.entries(option).filter(([, name]) => kinds.some((kind) => kind.has(name))))
}

function withFormerNames<Handler>(
  handlers: ReadonlyMap<string, Handler>,
  renamed: ReadonlyMap<string, string>,
): Map<string, Handler> {
  const all = new Map(handlers)
  for (const [former, present] of renamed) {
    const handler = handlers.get(present)
    if (handler !== undefined) all.set(former, handler)
  }
  return all
}

function parseHandlers<Handler>(
  key: string,
  handlers: Readonly<Record<string, Handler>>,
  mayBeLong = false,
): Map<string, Handler> {
  for (const [name, handler] of entriesOf(key, handlers)) {
    const place = `${key}.${name}`
    checkHandler(place, handler, mayBeLong ? '; for many rows, use longQuery()' : '')
    if (!mayBeLong && [handler, Object(handler)[wrappedHandler]].some(isLong))
      throw new ConfigError(place, `${place} cannot be a longQuery, which is for queries on tables`)
  }
  return new Map(Object.entries(handlers))
}

/** The option `limits` with the service's `timers` and `channels`. If both have one, the higher applies. */
export function memberLimitsOf<State>(
  { hooks }: ParsedService<State>,
  option?: Partial<Limits>,
): Limits {
  const limits = parseLimits(option)
  const higher = (key: 'timers' | 'channels') =>
    Math.max(hooks.limits?.[key] ?? limits[key], option?.[key] ?? 0)
  return { ...limits, timers: higher('timers'), channels: higher('channels') }
}

function parseServiceLimits(option: Partial<DeclaredLimits>, hasTables: boolean): ServiceLimits {
  const keys = Object.keys({ ...serviceLimitBounds, ...(hasTables && tableLimitBounds) })
  const given = checkObject<ServiceLimits>('limits', option, [...keys, 'timers', 'channels'])
  if (option.timers !== undefined) parseLimits({ timers: option.timers })
  if (option.channels !== undefined) parseLimits({ channels: option.channels })
  const limit = (key: keyof ServiceLimits) => {
    const [defaultValue, min, max] = serviceLimitBounds[key]
    return checkNumber(`limits.${key}`, given[key] ?? defaultValue, min, max, true)
  }
  return {
    sessions: limit('sessions'),
    replyBytes: limit('replyBytes'),
    resultBytes: limit('resultBytes'),
    keys: limit('keys'),
    keyBytes: limit('keyBytes'),
    keyRetentionMs: limit('keyRetentionMs'),
    events: limit('events'),
    eventBytes: limit('eventBytes'),
    effects: limit('effects'),
    effectBytes: limit('effectBytes'),
  }
}
