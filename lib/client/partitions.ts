/** A client of a partitioned service: one ordinary client per partition, chosen by key. */

import { fileURLToPath } from 'node:url'
import { ClosedError } from '../api/errors.js'
import type { ServiceCaller } from '../api/live.js'
import type { FullCaller, ServiceShape, UntypedService } from '../api/service.js'
import { checkNumber, invalidType } from '../config/check.js'
import {
  type Partition,
  type PartitionLayout,
  parseLayout,
  partitionOf,
} from '../partitions/layout.js'
import type { ServiceClient } from './client.js'
import { type AccessOptions, accessKeys, createClients } from './dial.js'
import { checkOptions } from './options.js'

/** The options of `connectPartitions`. */
export interface PartitionsOptions<Layout = PartitionLayout> extends AccessOptions {
  /** The hosts' partitions file: its content or, for `connectPartitions`, also its path. */
  readonly layout: Layout
}

/** Calls the partitions of a service. Calls to different partitions have no order. */
export interface PartitionsClient<Of extends ServiceShape = UntypedService, Each = FullCaller<Of>> {
  /** The number of partitions. */
  readonly count: number
  /**
   * The partition that owns `key`, according to `partitionOf`. It is connected at its first use.
   *
   * @throws ConfigError if `key` is invalid.
   * @throws ClosedError after `close`.
   */
  for(key: string | number): Each
  /** Like `for`, but by number, from 0 to `count - 1`. */
  partition(index: number): Each
  /** Closes the connections as `Client.close` does. Idempotent. */
  close(): Promise<void>
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

const optionKeys: ReadonlySet<string> = new Set(['layout', ...accessKeys])
/** Partitions that are tried at first. One answer shows that the token and the count are right. */
const probedCount = 3

/**
 * Connects to a partitioned service (docs/PARTITIONS.md). Resolves once one partition has accepted
 * the client.
 *
 * @throws What `connect` throws, and `ERR_HOTPAIR_PARTITIONS` if the hosts have another layout.
 */
export async function connectPartitions<Of extends ServiceShape = UntypedService>(
  options: PartitionsOptions<PartitionLayout | string | URL>,
): Promise<PartitionsClient<Of, ServiceCaller<Of>>> {
  const { layout, signal } = checkOptions(options, optionKeys)
  const { partitions } = parseLayout(await contentOf(layout))
  const endpointsOf = ({ a, b }: Partition) => [a.service, b.service]
  const create = createClients(options, partitions.flatMap(endpointsOf))
  const connect = (partition: Partition) => create(endpointsOf(partition), partition.pair)
  signal?.throwIfAborted()
  await probe(partitions.slice(0, probedCount).map(connect), signal)
  const clients = new Map<number, ServiceClient>()
  let closed: Promise<void> | undefined
  const partition = (index: number): ServiceCaller<Of> => {
    const found = partitions[checkNumber('index', index, 0, partitions.length - 1, true)]
    if (closed || found === undefined) throw new ClosedError('the client is closed')
    const client = clients.get(index) ?? connect(found)
    clients.set(index, client)
    return client.typed()
  }
  const close = () => {
    closed ??= Promise.all(Array.from(clients.values(), (each) => each.close())).then(() => {})
    return closed
  }
  return {
    count: partitions.length,
    for: (key) => partition(partitionOf(key, partitions.length)),
    partition,
    close,
    [Symbol.asyncDispose]: close,
  }
}

async function contentOf(layout: PartitionLayout | string | URL | undefined): Promise<object> {
  if (typeof layout === 'string' || layout instanceof URL) {
    const isFileUrl = layout instanceof URL && layout.protocol === 'file:'
    const path = isFileUrl ? fileURLToPath(layout) : String(layout)
    // Other clients need not load the parser.
    const { parseSettingsFile } = await import('../config/settings-file.js')
    const { resolveValues } = await import('../config/settings-values.js')
    return resolveValues(parseSettingsFile({ key: 'layout', path }, () => {}))
  }
  if (typeof layout === 'object' && layout !== null) return layout
  throw invalidType('layout', 'must be the path or parsed content of a partitions file', layout)
}

/** Settles as the first of `clients` does, and closes them all. */
async function probe(clients: readonly ServiceClient[], signal: AbortSignal | undefined) {
  const done = new AbortController()
  const abort = () => done.abort(signal?.reason)
  signal?.addEventListener('abort', abort)
  try {
    await Promise.race(clients.map((client) => client.connected(done.signal)))
  } finally {
    signal?.removeEventListener('abort', abort)
    done.abort()
    for (const client of clients) client.destroy()
  }
}
