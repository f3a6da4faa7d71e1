/** Validates the option `connector` against the other options. `nats()` and `mqtt()` check their own. */

import type { Connector } from '../api/connector.js'
import { ConfigError } from '../api/errors.js'
import type { Limits, MemberOptions } from '../api/options.js'
import { checkNumber, invalidType } from './check.js'

/** Room for the placeholder of a skipped message. */
const minInputBytes = 4_096

/** Throws ConfigError. */
export function parseConnector<State>(
  { connector, inDoubt }: MemberOptions<State>,
  limits: Limits,
): Connector | undefined {
  if (connector === undefined) return undefined
  if (typeof connector?.create !== 'function') {
    throw invalidType('connector', 'must be the result of nats() or mqtt()', connector)
  }
  checkNumber('limits.inputBytes', limits.inputBytes, minInputBytes, 2 ** 26, true)
  const isExact = connector.broker === 'nats' && connector.hasOutput
  if (!isExact || Object.values(inDoubt ?? {}).every((policy) => policy === 'resend')) {
    return connector
  }
  const text = 'inDoubt cannot be used with nats.output, which publishes each output exactly once'
  throw new ConfigError('inDoubt', text)
}
