/** `hotpair/service`: commands and queries on a pair, exactly once (docs/SERVICES.md). */

export type { EncodedClass } from '../api/classes.js'
export { CallError, type CallOutcome } from '../api/errors.js'
export type { LiveCaller, LiveClient, LiveOptions, SupportsLive } from '../api/live.js'
export type {
  BrokerMessage,
  Caller,
  CallerOption,
  CallOptions,
  Command,
  CommandContext,
  Declarations,
  DeclaredCallError,
  DeclaredLimits,
  DefinedContext,
  Effect,
  EffectContext,
  EffectResult,
  ErrorDeclaration,
  EventDeclaration,
  FullCaller,
  ListedLimits as ServiceLimits,
  Query,
  QueryContext,
  QueryOptions,
  Service,
  ShapeOf,
  StartedEffect,
  StartOptions,
  TableService,
  Testable,
  TestContext,
  Watched,
  WatchOptions,
} from '../api/service.js'
export type {
  CallStatus,
  DatabaseStatus,
  IndexStatus,
  RefusalReason,
  RehearsalFinding,
  RehearsalStatus,
  ServiceStatus,
  ServiceTable,
  TableStatus,
  Usage,
} from '../api/service-status.js'
export type {
  CheckedDeclaration,
  CheckedIndex,
  CheckedOptions,
  CheckedTable,
  ExpiryHandlers,
  Frozen,
  IndexDeclaration,
  IndexValue,
  OrderedRows,
  Page,
  RangeOptions,
  ReadonlyCheckedTable,
  ReadonlyTable,
  ReadonlyTablesOf,
  SnapshotOf,
  SteppedOptions,
  Table,
  TableDeclaration,
  TableIndex,
  TableKey,
  TableLimits,
  TableOptions,
  TablesOf,
} from '../api/tables.js'
export { error, event } from './declarations.js'
export { defineService, table } from './define.js'
export { longQuery, validated } from './definition.js'
export { effect } from './effect-definition.js'
export { type Authenticate, type CanWatch, tryAgain } from './gateway/access-hooks.js'
export type { CallTrace } from './gateway/tracing.js'
export type { HttpHandler } from './http/handler.js'
export type { HttpOptions } from './http/options.js'
export type { AccessOptions, ServiceOptions } from './options.js'
export { type LiveServer, openService, type ServiceServer } from './server.js'
export type { StartedWith, StrictContext } from './strict-types.js'
