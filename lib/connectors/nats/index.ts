/** `hotpair/nats`: inputs from and outputs to NATS JetStream (docs/BROKERS.md#nats-jetstream). */

import type { Connector } from '../../api/connector.js'
import { natsConnector } from './connector.js'
import { type NatsOptions, parseNatsOptions } from './options.js'

export type { NatsInput, NatsOptions } from './options.js'

/**
 * Returns the option `connector` for NATS JetStream. It needs the packages `@nats-io/jetstream` and
 * `@nats-io/transport-node`.
 *
 * @throws ConfigError if an option is invalid.
 */
export function nats(options: NatsOptions): Connector {
  return natsConnector(parseNatsOptions(options))
}
