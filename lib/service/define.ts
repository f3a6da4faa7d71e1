/** `defineService` and `table`, which infer the types of a service. */

import type { InferredClasses } from '../api/classes.js'
import type { SupportsLive } from '../api/live.js'
import type { Unchecked } from '../api/omissible.js'
import type {
  AlsoInferring,
  AnyDeclarations,
  AsReceived,
  CommandContext,
  CommandState,
  Declarations,
  DeclaredAsReceived,
  DeclaredLimits,
  DefinedContext,
  FixedByTables,
  IfTables,
  NotFromContext,
  QueryContext,
  QueryState,
  Service,
  TableService,
  Testable,
  TestContext,
} from '../api/service.js'
import type {
  CheckedDeclaration,
  CheckedOptions,
  ExpiryHandlers,
  Frozen,
  IndexDeclaration,
  SteppedOptions,
  TableDeclaration,
  TableKey,
  TableLimits,
  TableOptions,
  TablesOf,
} from '../api/tables.js'
import { type AnyService, type Commands, parseService, type Queries } from './definition.js'
import type { Effects } from './effect-definition.js'
import { callerOf, setSourceFile } from './fingerprint.js'
import type { EffectChecks, HandlerChecks, InferringArgs, StrictContext } from './strict-types.js'

/** What is left out is `never` while a nested call such as `validated` is inferred. */
type IfStrict<Strict, Tables, Then, Else> = IfTables<
  Tables,
  Then,
  [Strict, true] extends [true, Strict] ? Then : Else
>

/** The default of `EffectName`, which tells a service without effects from one with computed names. */
type NoEffects = 'the service has no effects'

type Named<Errors, Events, EffectName extends string> = Declarations<
  Errors,
  Events,
  Readonly<Record<EffectName, unknown>>
>

/** The handlers' types may not depend on the whole effects, whose `done` is a handler too. */
type ContextOf<Errors, Events, EffectName extends string, ArgsMap, Strict, Tables> = IfStrict<
  Strict,
  Tables,
  StrictContext<Named<Errors, Events, EffectName>, ArgsMap>,
  CommandContext<Named<Errors, Events, [EffectName] extends [NoEffects] ? string : EffectName>>
>

/** As the default of `EffectMap` itself, this would leave effects untyped under TypeScript 5. */
type EffectsOrDefault<EffectMap> = string extends keyof EffectMap
  ? unknown extends EffectMap[keyof EffectMap]
    ? Declarations['effects']
    : EffectMap
  : EffectMap

/** The options of both kinds of service. */
interface Definition<State, Tables, CommandMap, QueryMap, Of extends AnyDeclarations, Context>
  extends Omit<
    Service<
      CommandState<State, Tables>,
      CommandMap,
      QueryMap,
      Of,
      Context,
      boolean,
      '0.4' | IfTables<Tables, never, '0.3'>
    >,
    'init' | 'classes' | 'migrate' | 'limits' | 'types'
  > {
  /** Returns the initial state of a new history. Changed code also calls it to check a state. */
  readonly init?: () => State
  /** Takes the place of `init` (docs/TABLES.md): each the result of `table()`. */
  readonly tables?: Tables
  /** As on `app`. With `tables`, it fills them from the state of a former version that had `init`. */
  migrate?(
    state: unknown,
    fromVersion: string,
    ...rest: IfTables<Tables, [tables: NoInfer<TablesOf<Tables>>], []>
  ): IfTables<Tables, void, NoInfer<State>>
  /** By table: runs after a row has expired, in the transaction that deletes it (docs/TABLES.md#expiry). */
  readonly onExpire?: IfTables<Tables, ExpiryHandlers<NotFromContext<Tables>, Context>, never>
  readonly limits?: Partial<IfTables<Tables, DeclaredLimits & TableLimits, DeclaredLimits>>
}

interface WithClasses<Classes, Types> {
  /** The classes whose instances the state may hold (docs/OBJECTS.md#classes). */
  readonly classes?: Classes & InferredClasses<Types>
}

interface WithInit<State> {
  readonly init: () => State
}

/** Rejects `table<Row>` without its parentheses. */
type NotFunction = object & { readonly call?: never }

interface WithTables<Names extends PropertyKey> extends FixedByTables {
  readonly tables: Readonly<Record<Names, TableDeclaration & NotFunction>>
}

type Defined<State, Tables, CommandMap, QueryMap, Of extends AnyDeclarations, Atomic> = IfTables<
  Tables,
  // The index keeps an expected `Service` from being matched against this branch.
  [TableService<Tables, CommandMap, QueryMap, Of, TestContext>][Tables extends unknown ? 0 : never],
  // Unless `atomic` is a function, it can be read as a boolean. As a second member of an intersection,
  // `any` leaves a variant's function its parameter types.
  Service<State, CommandMap, QueryMap, Of, DefinedContext> &
    ([Atomic] extends [boolean | undefined] ? { readonly atomic?: Unchecked } : unknown)
>

/**
 * Validates a service and infers its types. Pass the result to `openService`, and its type to
 * `connect`.
 *
 * @example
 * import { defineService, table } from 'hotpair/service'
 * import { z } from 'zod'
 *
 * export const seats = defineService({
 *   tables: { owners: table({ key: z.string(), row: z.string() }) },
 *   commands: {
 *     book({ owners }, { seat, name }: { seat: string; name: string }) {
 *       if (owners.has(seat)) return false
 *       owners.set(seat, name)
 *       return true
 *     },
 *   },
 *   queries: { count: ({ owners }) => owners.size },
 * })
 *
 * @throws ConfigError
 */
export function defineService<
  State,
  CommandMap extends Commands<
    CommandState<State, Tables>,
    ContextOf<Errors, Events, EffectName, ArgsMap, Strict, Tables>
  >,
  QueryMap extends Queries<QueryState<State, Tables>, QueryContext<Declarations<Errors>>> = Record<
    never,
    never
  >,
  Errors extends Declarations['errors'] = Declarations['errors'],
  Events extends Declarations['events'] = Declarations['events'],
  EffectName extends string = NoEffects,
  EffectMap = Readonly<Record<string, unknown>>,
  Tables = unknown,
  Classes = unknown,
  ClassTypes = unknown,
  Strict extends boolean = false,
  ArgsMap = unknown,
  Atomic = boolean,
>(
  service: Definition<
    State,
    Tables,
    CommandMap &
      Commands<
        CommandState<State, Tables>,
        ContextOf<Errors, Events, EffectName, ArgsMap, Strict, Tables>
      >,
    QueryMap & Queries<QueryState<State, Tables>, QueryContext<Declarations<Errors>>>,
    Declarations<
      Errors,
      Events,
      EffectMap & { [Name in EffectName]?: unknown } & Effects<
          CommandState<State, Tables>,
          ContextOf<Errors, Events, EffectName, ArgsMap, Strict, Tables>
        >
    >,
    ContextOf<Errors, Events, EffectName, ArgsMap, Strict, Tables>
  > &
    IfTables<Tables, WithTables<keyof NoInfer<Tables>>, WithInit<State>> &
    WithClasses<Classes, ClassTypes> & { readonly strict?: Strict } & AlsoInferring<
      Tables,
      { readonly effects?: InferringArgs<ArgsMap>; readonly atomic?: Atomic }
    > &
    NoInfer<
      IfStrict<
        Strict,
        Tables,
        {
          readonly commands: HandlerChecks<CommandMap, EffectMap>
          readonly queries?: HandlerChecks<QueryMap, EffectMap>
          readonly effects?: EffectChecks<EffectMap>
        },
        unknown
      >
    > &
    AlsoInferring<
      Tables,
      Service<
        State,
        Commands<State>,
        Queries<State>,
        Declarations<unknown, unknown, Effects<State, never>>
      >
    >,
): Defined<
  State,
  Tables,
  Testable<CommandMap> & CommandMap & AsReceived<CommandMap, EffectMap, Classes>,
  Testable<QueryMap> &
    QueryMap &
    AsReceived<QueryMap, EffectMap, Classes> &
    IfStrict<Strict, Tables, SupportsLive, unknown>,
  Declarations<
    DeclaredAsReceived<Errors, Classes>,
    DeclaredAsReceived<Events, Classes>,
    EffectsOrDefault<EffectMap>
  >,
  Atomic
>
export function defineService(service: object): object {
  // `parseService` validates both kinds.
  parseService(service as AnyService<unknown>)
  setSourceFile(service, callerOf(defineService))
  return service
}

/** The names of the fields that hold a date or milliseconds. */
type TimeFieldOf<Row> = unknown extends Row
  ? string
  : Row extends unknown
    ? {
        [Field in keyof Row & string]-?: NonNullable<Row[Field]> extends Date | number
          ? Field
          : never
      }[keyof Row & string]
    : never

type Expiring<Row, Key> = {
  /** Deletes each row once the time in its `field` has passed (docs/TABLES.md#expiry). */
  readonly expires?: NoInfer<{
    readonly field: TimeFieldOf<Row>
    /** Like the service's `onExpire`, but the type of `tables` cannot be inferred here. */
    onExpire?(tables: Unchecked, entry: [key: Key, row: Frozen<Row>], ctx: CommandContext): void
  }>
}

// A function can have the type `typeof table` without annotating its parameter only if all overloads
// have type parameters with the same constraints. Their defaults may differ, so the last one, `Kind`,
// tells `<Row, Key>` from `<Input, Row, Key, Indexes>`. No caller passes it.

type IndexesOf<Row> = Readonly<Record<string, IndexDeclaration<NoInfer<Row>>>>
type KeyUnlessChecked<Kind> = [Kind] extends ['checked'] ? Unchecked : TableKey
/** As the type of `this`, it refuses each call of an overload that takes no schema. */
type UnlessChecked<Kind> = [Kind] extends ['checked'] ? never : unknown
/** Only a checked table takes a third type argument. */
type KindBy<Third> = [Third] extends [never] ? 'unchecked' : 'checked'

/**
 * The compiler compares a function with overloads by setting their type parameters to `any`. This
 * then admits a function that knows only unchecked tables.
 */
type OrErased<Type, Kind> = Type | (0 extends 1 & Kind ? Unchecked : never)

/** The index keeps an expected type from being matched against the first branch. */
type Declared<First, Second extends TableKey, Third extends TableKey, Fourth, Kind> = OrErased<
  [Kind] extends ['checked']
    ? [CheckedDeclaration<Second, Third, Fourth, First>][Kind extends unknown ? 0 : never]
    : TableDeclaration<First, Second>,
  Kind
>

/**
 * Only `any` has `isAny`. The other members are needed because the compiler infers the result of a
 * nested function or call once, from the first overload that it tries.
 */
type OnlyAny<First, Second extends TableKey, Third extends TableKey, Fourth> = {
  readonly isAny: never
  readonly indexes?: [Third] extends [never] ? IndexesOf<First> : Fourth
  readonly migrate?: TableOptions<First, Second>['migrate']
} & Pick<CheckedOptions<First, Second, Third, Fourth>, 'key' | 'row'>

/** Declares an unchecked table from options of type `any`. */
export function table<
  Row = unknown,
  Key extends KeyUnlessChecked<Kind> = TableKey,
  Third extends TableKey = never,
  Fourth extends IndexesOf<Key> = Record<never, never>,
  Kind = KindBy<Third>,
>(
  options: OrErased<OnlyAny<Row, Key, Third, Fourth>, Kind>,
): Declared<Row, Key, Third, Fourth, Kind>
/**
 * Declares one of a service's `tables`, whose types come from its schemas (docs/TABLES.md).
 *
 * @example
 * import { table } from 'hotpair/service'
 * import { z } from 'zod'
 *
 * const holds = table({
 *   key: z.string(),
 *   row: z.object({ user: z.string(), until: z.date() }),
 *   indexes: { user: ['user'] },
 *   expires: { field: 'until' },
 * })
 */
export function table<
  Input,
  Row extends KeyUnlessChecked<Kind>,
  Key extends TableKey = TableKey,
  const Indexes extends IndexesOf<Row> = Record<never, never>,
  Kind = 'checked',
>(
  options: OrErased<CheckedOptions<Input, Row, Key, Indexes> & Expiring<Row, Key>, Kind>,
): OrErased<CheckedDeclaration<Row, Key, Indexes, Input>, Kind>
/** Declares a table without a `row` schema, and with one `migrate` for each version. */
export function table<
  Row = unknown,
  Key extends KeyUnlessChecked<Kind> = TableKey,
  Third extends TableKey = never,
  Fourth extends IndexesOf<Key> = Record<never, never>,
  Kind = KindBy<Third>,
>(
  this: UnlessChecked<Kind>,
  options: OrErased<SteppedOptions<Row, Key> & Expiring<Row, Key>, Kind>,
): Declared<Row, Key, Third, Fourth, Kind>
/** Not for calls. It lets a function of type `typeof table` read and pass on its options. */
export function table<
  Row = unknown,
  Key extends KeyUnlessChecked<Kind> = TableKey,
  Third extends TableKey = never,
  Fourth extends IndexesOf<Key> = Record<never, never>,
  Kind = KindBy<Third>,
>(this: never, options: Unchecked): Declared<Row, Key, Third, Fourth, Kind>
/**
 * Declares a table without a `row` schema. `defineService` validates the options.
 *
 * @example
 * import { table } from 'hotpair/service'
 *
 * const users = table<{ city: string }, string>({ indexes: { city: ['city'] } })
 */
export function table<
  Row = unknown,
  Key extends KeyUnlessChecked<Kind> = TableKey,
  Third extends TableKey = never,
  Fourth extends IndexesOf<Key> = Record<never, never>,
  Kind = KindBy<Third>,
>(
  this: UnlessChecked<Kind>,
  options?: TableOptions<Row, Key> & Expiring<Row, Key>,
): Declared<Row, Key, Third, Fourth, Kind>
export function table(options: object = {}): object {
  return options
}
