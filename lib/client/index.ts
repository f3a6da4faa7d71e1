/** `hotpair/client`: calls a service from another process (docs/SERVICES.md). It loads no addon. */

import type { ServiceShape, UntypedService } from '../api/service.js'
import { invalidValue } from '../config/check.js'
import { type Client, checkOptions } from './client.js'
import { type AccessOptions, accessKeys, createClients } from './dial.js'

export { CallError, type CallOutcome, ConfigError, isPairError, PairError } from '../api/errors.js'
export type { Caller, CallOptions, DeclaredCallError, QueryOptions } from '../api/service.js'
export { type PartitionLayout, partitionOf } from '../partitions/layout.js'
export type { Client } from './client.js'
export { connectPartitions, type PartitionsClient, type PartitionsOptions } from './partitions.js'

/** The options of `connect`. */
export interface ClientOptions extends AccessOptions {
  /** The `listen` address of each member as `host:port`; 1 to 8. */
  readonly endpoints: readonly string[]
}

const optionKeys: ReadonlySet<string> = new Set(['endpoints', ...accessKeys])

/**
 * Connects to a service, whose type gives the types of the calls: `connect<typeof seats>(…)`.
 * Resolves once one member has accepted the client. It reconnects by itself until it is closed.
 *
 * @throws ConfigError if an option is invalid.
 * @throws PairError `ERR_HOTPAIR_UNAUTHORIZED`, `ERR_HOTPAIR_TOO_MANY_CLIENTS` or
 * `ERR_HOTPAIR_CLIENT_PROTOCOL` at once, or `ERR_HOTPAIR_UNREACHABLE` after `timeoutMs`.
 */
export async function connect<Of extends ServiceShape = UntypedService>(
  options: ClientOptions,
): Promise<Client<Of>> {
  const { endpoints, signal } = checkOptions(options, optionKeys)
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > 8) {
    throw invalidValue('endpoints', "must be an array of 1 to 8 'host:port'", endpoints)
  }
  const create = createClients(options, endpoints)
  signal?.throwIfAborted()
  const client = create(endpoints)
  await client.connected(signal)
  return client.typed()
}
