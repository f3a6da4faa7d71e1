/** `hotpair/service`: commands and queries on a pair, exactly once (docs/SERVICES.md). */

export { CallError, type CallOutcome } from '../api/errors.js'
export type {
  BrokerMessage,
  Caller,
  CallOptions,
  Command,
  CommandContext,
  Query,
  QueryContext,
  QueryOptions,
  Service,
  ServiceLimits,
} from '../api/service.js'
export { defineService, validated } from './definition.js'
export type { HttpHandler, HttpOptions } from './http.js'
export type { AccessOptions, ServiceOptions } from './options.js'
export { openService, type ServiceServer } from './server.js'
