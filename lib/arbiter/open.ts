/**
 * Creates the client for the configured arbiter. No other module knows the implementations.
 */

import type { ArbiterConfig, WitnessConfig } from '../config/arbiter.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import { type MemberId, millis } from '../util/branded.js'
import { WitnessClient } from './witness/client.js'

/** The member that uses the arbiter. */
interface ArbiterContext {
  readonly pair: string
  readonly member: MemberId
  /** The pair's secret, if any; two during a rotation. */
  readonly secrets: readonly string[]
  readonly clock: ClockPort
  /** Returns a number in [0, 1), for backoff jitter. */
  readonly random: () => number
}

export function openWitness(
  { address, timeoutMs }: WitnessConfig,
  context: ArbiterContext,
): ArbiterPort {
  return new WitnessClient({ ...context, address, timeout: millis(timeoutMs) })
}

/** Returns a client that connects on first use, or undefined for `arbiter: 'none'`. */
export async function openArbiter(
  choice: ArbiterConfig,
  context: ArbiterContext,
): Promise<ArbiterPort | undefined> {
  switch (choice.kind) {
    case 'none':
      return undefined
    case 'witness':
      return openWitness(choice, context)
    case 'etcd': {
      // Imported lazily, so that only members that use etcd load the HTTP client.
      const { EtcdClient } = await import('./etcd/client.js')
      return new EtcdClient({ ...context, ...choice, timeout: millis(choice.timeoutMs) })
    }
  }
}
