/** `hotpair/service`: commands and queries on a pair, exactly once (docs/SERVICES.md). */

export { CallError, type CallOutcome } from '../api/errors.js'
export type {
  BrokerMessage,
  Caller,
  CallerOption,
  CallOptions,
  Command,
  CommandContext,
  Declarations,
  DeclaredCallError,
  Effect,
  EffectContext,
  EffectResult,
  ErrorDeclaration,
  EventDeclaration,
  Query,
  QueryContext,
  QueryOptions,
  Service,
  ServiceLimits,
  ShapeOf,
  StartedEffect,
} from '../api/service.js'
export type { Authenticate } from './callers.js'
export { error, event } from './declarations.js'
export { defineService, validated } from './definition.js'
export { effect } from './effects/definition.js'
export type { HttpHandler, HttpOptions } from './http.js'
export type { AccessOptions, ServiceOptions } from './options.js'
export { openService, type ServiceServer } from './server.js'
export type { CallTrace } from './tracing.js'
