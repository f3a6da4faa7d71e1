/** `hotpair/client`: calls a service from another process (docs/SERVICES.md). It loads no addon. */

import type { LiveClient } from '../api/live.js'
import type { ServiceShape, UntypedService } from '../api/service.js'
import { checkString, invalidValue } from '../config/check.js'
import { type AccessOptions, accessKeys, createClients } from './dial.js'
import { checkOptions } from './options.js'

export { CallError, type CallOutcome, ConfigError, isPairError, PairError } from '../api/errors.js'
export type { LiveCaller, LiveClient, LiveOptions, ServiceCaller } from '../api/live.js'
export type {
  Caller,
  CallOptions,
  Client,
  DeclaredCallError,
  FullCaller,
  QueryOptions,
  Watched,
  WatchOptions,
} from '../api/service.js'
export { type PartitionLayout, partitionOf } from '../partitions/layout.js'
export { connectPartitions, type PartitionsClient, type PartitionsOptions } from './partitions.js'

/** The options of `connect`. */
export interface ClientOptions extends AccessOptions {
  /**
   * The `listen` address of each member as `host:port`; 1 to 8. A single one may also be a load
   * balancer in front of both members, or a name with the addresses of both.
   */
  readonly endpoints: readonly string[]
  /** The pair's name. Members of other pairs are not used. Default: that of the first to answer. */
  readonly pair?: string | undefined
}

const optionKeys: ReadonlySet<string> = new Set(['endpoints', 'pair', ...accessKeys])

/**
 * Connects to a service, whose type gives the types of the calls: `connect<typeof seats>(…)`.
 * Resolves once one member has accepted the client. It reconnects by itself until it is closed.
 *
 * @example
 * import { connect } from 'hotpair/client'
 * import type { seats } from './seats.js'
 *
 * const client = await connect<typeof seats>({ endpoints: ['127.0.0.1:7500', '127.0.0.1:7501'] })
 * await client.call('book', '4A')
 * await client.close()
 *
 * @throws ConfigError if an option is invalid.
 * @throws PairError `ERR_HOTPAIR_UNAUTHORIZED`, `ERR_HOTPAIR_TOO_MANY_CLIENTS`,
 * `ERR_HOTPAIR_WRONG_PAIR` or `ERR_HOTPAIR_CLIENT_PROTOCOL` at once, or
 * `ERR_HOTPAIR_UNREACHABLE` after `timeoutMs`.
 */
export async function connect<Of extends ServiceShape = UntypedService>(
  options: ClientOptions,
): Promise<LiveClient<Of>> {
  const { endpoints, pair, signal } = checkOptions(options, optionKeys)
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > 8) {
    throw invalidValue('endpoints', "must be an array of 1 to 8 'host:port'", endpoints)
  }
  if (pair !== undefined) checkString('pair', pair, 1, 64)
  const create = createClients(options, endpoints, pair)
  signal?.throwIfAborted()
  const client = create(endpoints)
  await client.connected(signal)
  return client.typed()
}
