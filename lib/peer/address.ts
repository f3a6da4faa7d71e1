/**
 * Resolves the addresses of the data link.
 *
 * Host names are resolved on every attempt, because a member may come back with another IP address.
 * A DNS lookup cannot be cancelled and occupies a libuv pool thread until it returns, so concurrent
 * lookups of one name are shared.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { NativeError, reasonOf } from '../api/errors.js'
import { type Address, formatAddress } from '../util/net.js'

/** Resolves host names, with at most one lookup in flight per name. */
export class Resolver {
  readonly #pending = new Map<string, Promise<readonly string[]>>()

  /** The IP addresses of `host`, in the resolver's order. Rejects with the DNS error. */
  resolve(host: string): Promise<readonly string[]> {
    if (isIP(host) !== 0) return Promise.resolve([host])
    const pending = this.#pending.get(host)
    if (pending !== undefined) return pending
    const lookupResult = lookup(host, { all: true, order: 'verbatim' })
      .then((results) => results.map(({ address }) => address))
      .finally(() => this.#pending.delete(host))
    this.#pending.set(host, lookupResult)
    return lookupResult
  }
}

/** The error for an address whose host name cannot be resolved. */
export function unresolvable(address: Address, cause: unknown): NativeError {
  const reason = reasonOf(cause)
  const message = `the data address ${formatAddress(address)} cannot be resolved: ${reason}`
  return new NativeError('ERR_HOTPAIR_ADDRESS', message, { cause })
}
