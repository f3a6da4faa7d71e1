/**
 * Creates the client for the configured arbiter. No other module knows the implementations.
 */

import type { ArbiterConfig, WitnessConfig } from '../config/arbiter.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import { millis } from '../util/branded.js'
import type { WitnessClientOptions } from './witness/client.js'
import { WitnessClient } from './witness/client.js'

/** The member that uses the arbiter. */
type ArbiterContext = Omit<WitnessClientOptions, 'address' | 'timeout'>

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
