/** The tables of a service (docs/TABLES.md). Types only. */

import type { Unchecked } from './omissible.js'
import type { StandardSchema } from './standard-schema.js'

/** Keys sort by type in this order, and then by value. Strings sort by code point. */
export type TableKey = number | bigint | Date | string | readonly TableKey[]

/** What an indexed field may hold. A missing field counts as `null`, which sorts first. */
export type IndexValue = null | boolean | number | bigint | Date | string | readonly IndexValue[]

/** A row as a table returns it. Arrays have their own case, so that a row's type may be recursive. */
export type Frozen<Value> = unknown extends Value
  ? Value
  : Value extends string | number | bigint | boolean | Date | Uint8Array
    ? Value
    : Value extends ReadonlyMap<infer Key, infer Item>
      ? ReadonlyMap<Frozen<Key>, Frozen<Item>>
      : Value extends ReadonlySet<infer Item>
        ? ReadonlySet<Frozen<Item>>
        : Value extends readonly (infer Item)[]
          ? Item[] extends Value
            ? readonly Frozen<Item>[]
            : { readonly [At in keyof Value]: Frozen<Value[At]> }
          : { readonly [Field in keyof Value]: Frozen<Value[Field]> }

type FieldOf<Row> = unknown extends Row ? string : Row extends unknown ? keyof Row & string : never

/** The fields by which an index sorts. `null` removes the index that had this name. */
export type IndexDeclaration<Row = unknown> =
  | readonly FieldOf<Row>[]
  | { readonly fields: readonly FieldOf<Row>[]; readonly unique?: boolean }
  | null

/** The argument of `table()`. */
export interface TableOptions<Row = unknown, Key extends TableKey = TableKey> {
  readonly indexes?: Readonly<Record<string, NoInfer<IndexDeclaration<Row>>>>
  /** The format of the rows, from 1 to 255. Raise it to rewrite them with `migrate`. Default 1. */
  readonly version?: number
  /** Converts a row of an earlier version. It may run several times, and must give the same result. */
  migrate?(row: unknown, fromVersion: number, key: Key): Row | Frozen<Row>
}

/** What `table()` returns. */
export interface TableDeclaration<Row = unknown, Key extends TableKey = TableKey>
  extends TableOptions<unknown, Key> {
  /** Only a type. */
  readonly types?: { readonly row: Row; readonly key: Key }
}

/** One function for each version from 2 on, which converts a row of the version before. */
type MigrationSteps<Key> = {
  readonly [version: number]: { step(row: unknown, key: Key): unknown }['step']
} & { readonly call?: never }

/** The argument of `table()` with `migrate` as an object. */
export interface SteppedOptions<Row, Key extends TableKey>
  extends Omit<TableOptions<Row, Key>, 'migrate'> {
  readonly migrate: MigrationSteps<Key>
}

/** The argument of `table()` for a checked table. The schemas must be synchronous. */
export interface CheckedOptions<Input, Row, Key extends TableKey, Indexes> {
  /** `set` and `update` store a row under its output. */
  readonly key?: StandardSchema<unknown, Key>
  /**
   * With `true`, `get`, `has` and `delete` apply `key` too. Otherwise they take stored keys. Unless
   * it is `false`, one that misses a row for that reason warns, and may fail its command with
   * `ERR_HOTPAIR_TABLE_KEY`.
   */
  readonly convertLookups?: boolean
  /** `set`, `update` and `migrate` store its output for new values. Stored ones are only checked. */
  readonly row: StandardSchema<Input, Row>
  readonly indexes?: Indexes
  readonly version?: number
  readonly migrate?: NoInfer<MigrationSteps<Key> | TableOptions<Input, Key>['migrate']>
}

/** What `table()` returns for a table with `row`. */
export interface CheckedDeclaration<Row, Key extends TableKey, Indexes, Input = Row>
  extends TableDeclaration<Row, Key> {
  /** Only a type. */
  readonly checked: { readonly indexes: Indexes; readonly input: Input }
}

/** Selects rows by their keys or, in an index, by the values of its first fields. */
export interface RangeOptions<Bound = TableKey> {
  /** The lower bound, which is included. */
  readonly from?: Bound | undefined
  /** The upper bound, which is excluded. */
  readonly to?: Bound | undefined
  /** An array of the first elements or fields, or the start of a string. */
  readonly prefix?: string | readonly Bound[] | undefined
  /** Yields the same range from its upper end. */
  readonly reverse?: boolean | undefined
  readonly limit?: number | undefined
}

/** What `page` returns. */
export interface Page<Key, Row> {
  readonly rows: [Key, Frozen<Row>][]
  /** Leads to the next page, and is absent on the last. */
  readonly cursor?: string
}

export interface PageStart {
  /** That of the page before. It cannot lead outside the range. */
  readonly cursor?: string | null | undefined
}

interface Paged<Row, Key, Options> {
  /**
   * Up to `limit` rows of a range, by default 100.
   *
   * @throws PairError `ERR_HOTPAIR_TABLE_KEY` if an option or the cursor is invalid.
   */
  page(options?: Options & PageStart): Page<Key, Row>
  /** The number of rows in a range. It decodes none of them. */
  count(options?: Options): number
}

/** Rows in order. An iteration sees the changes that are made ahead of its position. */
export interface OrderedRows<Row, Key, Bound> extends Iterable<[Key, Frozen<Row>]> {
  /** Both are always present. They are typed only with `row`, so that a test double needs neither. */
  page?: Unchecked
  count?: Unchecked
  /** @throws PairError `ERR_HOTPAIR_TABLE_KEY` if an option is invalid. */
  range(options?: RangeOptions<Bound>): IterableIterator<[Key, Frozen<Row>]>
  keys(options?: RangeOptions<Bound>): IterableIterator<Key>
  values(options?: RangeOptions<Bound>): IterableIterator<Frozen<Row>>
}

/** The rows of a table in the order of some fields, and then of their keys. */
export interface TableIndex<Row = unknown, Key = TableKey>
  extends OrderedRows<Row, Key, IndexValue> {
  /** The first row with this value in the first field, or with an array's values in the first fields. */
  get(value: IndexValue): Frozen<Row> | undefined
}

/** A table as a query gets it. An invalid key throws `ERR_HOTPAIR_TABLE_KEY`. */
export interface ReadonlyTable<Row = unknown, Key extends TableKey = TableKey>
  extends OrderedRows<Row, Key, TableKey> {
  readonly size: number
  get(key: Key): Frozen<Row> | undefined
  has(key: Key): boolean
  by(index: string): TableIndex<Row, Key>
}

/** A table as a command gets it. A method that throws has changed nothing. */
export interface Table<Row = unknown, Key extends TableKey = TableKey>
  extends ReadonlyTable<Row, Key> {
  /**
   * Stores a copy of `row`.
   *
   * @throws PairError `ERR_HOTPAIR_TABLE_KEY`, `ERR_HOTPAIR_DUPLICATE`, `ERR_HOTPAIR_ROW_TOO_LARGE`,
   * `ERR_HOTPAIR_TRANSACTION_TOO_LARGE`, `ERR_HOTPAIR_TABLES_FULL`, or `ERR_HOTPAIR_STATE` unless the
   * row is plain data.
   */
  set(key: Key, row: Row | Frozen<Row>): void
  /**
   * Stores and returns the result of `change`, which gets the row, or `initial` if there is none.
   *
   * @throws PairError `ERR_HOTPAIR_NO_ROW` if there is neither, or what `set` throws.
   */
  update(
    key: Key,
    change: (row: Frozen<Row>) => Row | Frozen<Row>,
    initial?: Row | Frozen<Row>,
  ): Frozen<Row>
  /** Returns whether there was a row. */
  delete(key: Key): boolean
}

type NamesOf<Indexes> = {
  [Name in keyof Indexes & string]: Indexes[Name] extends null ? never : Name
}[keyof Indexes & string]

type ValueOf<Row, Field> = Row extends unknown
  ? Field extends keyof Row
    ? unknown extends Row[Field]
      ? IndexValue
      : Exclude<Frozen<Row[Field]>, undefined> | (undefined extends Row[Field] ? null : never)
    : null
  : never

/** The types of an index's fields, as a tuple. */
type ValuesOf<Row, Index> = (
  Index extends { readonly fields: infer List }
    ? List
    : Index
) extends infer Fields extends readonly unknown[]
  ? { [At in keyof Fields]: ValueOf<Row, Fields[At]> }
  : never

/** The first one or more of `Values`. */
type Starts<Values extends readonly unknown[]> = number extends Values['length']
  ? Readonly<Values>
  : Values extends readonly [infer First, ...infer Rest]
    ? readonly [First] | readonly [First, ...Starts<Rest>]
    : never

/** An array stands for several fields, so one that is a field's value must be wrapped. */
type Lookup<Values extends readonly unknown[]> =
  Exclude<Values[0], readonly unknown[]> | Starts<Values>

interface CheckedRange<Bound, Prefix> extends Pick<RangeOptions, 'reverse' | 'limit'> {
  readonly from?: Bound | undefined
  readonly to?: Bound | undefined
  /** `undefined` is refused. */
  readonly prefix?: Prefix
}

interface CheckedRows<Row, Key, Bound, Prefix>
  extends Iterable<[Key, Frozen<Row>]>,
    Paged<Row, Key, CheckedRange<Bound, Prefix>> {
  /** @throws PairError `ERR_HOTPAIR_TABLE_KEY` if an option is invalid, or a bound has another type than the stored values. */
  range(options?: CheckedRange<Bound, Prefix>): IterableIterator<[Key, Frozen<Row>]>
  keys(options?: CheckedRange<Bound, Prefix>): IterableIterator<Key>
  values(options?: CheckedRange<Bound, Prefix>): IterableIterator<Frozen<Row>>
}

/** An index of a checked table. `Values` has the types of its fields. */
export interface CheckedIndex<Row, Key, Values extends readonly unknown[]>
  extends CheckedRows<
    Row,
    Key,
    Lookup<[...Values, Key]> | readonly [],
    | Starts<[...Values, Key]>
    | readonly []
    | ([Extract<Values[0], string>] extends [never] ? never : string)
  > {
  /** As in `TableIndex`, but `null` is refused. */
  get(value: Lookup<{ [At in keyof Values]: Exclude<Values[At], null> }>): Frozen<Row> | undefined
}

type KeyStarts<Key> = Key extends readonly unknown[] ? Starts<Key> | readonly [] : never
type KeyText<Key> = Key extends string ? string : never

/** A table with `row` as a query gets it. */
export interface ReadonlyCheckedTable<Row, Key extends TableKey, Indexes>
  extends CheckedRows<
    Row,
    Key,
    Key | KeyStarts<Key> | KeyText<Key>,
    KeyStarts<Key> | KeyText<Key>
  > {
  readonly size: number
  get(key: Key): Frozen<Row> | undefined
  has(key: Key): boolean
  by<Name extends NamesOf<Indexes>>(
    index: Name,
  ): CheckedIndex<Row, Key, ValuesOf<Row, Indexes[Name]>>
}

/** A table with `row` as a command gets it. Writes also throw `ERR_HOTPAIR_ROW_INVALID`. */
export interface CheckedTable<Row, Key extends TableKey, Indexes, Input = Row>
  extends ReadonlyCheckedTable<Row, Key, Indexes> {
  set(key: Key, row: Input | Frozen<Input>): void
  /** Returns the schema's output. */
  update(
    key: Key,
    change: (row: Frozen<Row>) => Input | Frozen<Input>,
    initial?: Row | Frozen<Row>,
  ): Frozen<Row>
  delete(key: Key): boolean
}

/** The first argument of a command, as in `TablesOf<typeof tables>`. */
export type TablesOf<Tables> = {
  readonly [Name in keyof Tables]: TableOf<
    Bounded<Tables[Name]>,
    RowOf<Tables[Name]>,
    KeyOf<Tables[Name]>
  >
}

/** As methods, they leave the variance of `Tables` as it is for the other handlers. */
export type ExpiryHandlers<Tables, Context> = {
  readonly [Name in keyof Tables]?: {
    onExpire(
      tables: TablesOf<Tables>,
      entry: [key: KeyOf<Tables[Name]>, row: Frozen<RowOf<Tables[Name]>>],
      ctx: Context,
    ): void
  }['onExpire']
}

/** The first argument of a query. A `TablesOf` is assignable to it. */
export type ReadonlyTablesOf<Tables> = {
  readonly [Name in keyof Tables]: ReadonlyTableOf<
    Bounded<Tables[Name]>,
    RowOf<Tables[Name]>,
    KeyOf<Tables[Name]>
  >
}

/** A table or an index whose ranges are read with `for await`. */
type Streamed<Rows> = Rows extends {
  range(options?: infer Options): IterableIterator<[infer Key, infer Row]>
}
  ? Pick<Rows, keyof Rows & ('size' | 'get' | 'has')> &
      Paged<Row, Key, NonNullable<Options>> &
      AsyncIterable<[Key, Row]> & {
        range(options?: Options): AsyncIterableIterator<[Key, Row]>
        keys(options?: Options): AsyncIterableIterator<Key>
        values(options?: Options): AsyncIterableIterator<Row>
      }
  : never

type StreamedIndexes<Rows> = Rows extends {
  by: (index: string) => TableIndex<infer Row, infer Key>
}
  ? { by(index: string): Streamed<TableIndex<Row, Key>> }
  : Rows extends ReadonlyCheckedTable<infer Row, infer Key, infer Indexes>
    ? {
        by<Name extends NamesOf<Indexes>>(
          index: Name,
        ): Streamed<CheckedIndex<Row, Key, ValuesOf<Row, Indexes[Name]>>>
      }
    : never

/** The first argument of a long query, as in `SnapshotOf<ReadonlyTablesOf<typeof tables>>`. */
export type SnapshotOf<Tables> = {
  readonly [Name in keyof Tables]: Streamed<Tables[Name]> & StreamedIndexes<Tables[Name]>
}

interface Checked {
  readonly checked: { readonly indexes: unknown; readonly input: unknown }
}

/** Gives a type parameter a constraint that is not `Checked`. */
type Bounded<Given> = Given & { readonly version?: number | undefined }

// Both have the same distributive conditions, so that in generic code and for `any` they are plain
// tables, and one is assignable to the other.
type TableOf<Given, Row, Key extends TableKey> = Given extends Checked
  ? 0 extends 1 & Given
    ? Table<Row, Key>
    : CheckedTable<Row, Key, Given['checked']['indexes'], Given['checked']['input']>
  : Table<Row, Key>

type ReadonlyTableOf<Given, Row, Key extends TableKey> = Given extends Checked
  ? 0 extends 1 & Given
    ? ReadonlyTable<Row, Key>
    : ReadonlyCheckedTable<Row, Key, Given['checked']['indexes']>
  : ReadonlyTable<Row, Key>

type RowOf<Declaration> =
  Declaration extends TableDeclaration<infer Row, infer _Key> ? Row : unknown
type KeyOf<Declaration> =
  Declaration extends TableDeclaration<infer _Row, infer Key> ? Key : TableKey

/** The further `limits` of a service with tables. */
export interface TableLimits {
  /** One encoded row. Default 1 MiB, at most 8 MiB. */
  readonly rowBytes: number
  /** One handler's changes, events, outputs, effects and result. Default 8 MiB, at most 16 MiB. */
  readonly transactionBytes: number
  /** All keys, rows and index entries. Default: 40 % of the memory that the process may use. */
  readonly tableBytes: number
}
