/**
 * Resolves the addresses of the data link, of arbiters and of a client's members.
 *
 * Host names are resolved on every attempt, because a member may come back with another IP address.
 * A DNS lookup cannot be cancelled and occupies a libuv pool thread until it returns, so concurrent
 * lookups of one name are shared.
 */

import dns, { type LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { isIP, type LookupFunction } from 'node:net'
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

/**
 * A `lookup` for sockets with equal options. It shares concurrent lookups, and offers the addresses
 * of a name in turn, so that a new connection does not repeat the choice of the last one.
 */
export function createLookup(): LookupFunction {
  const waiting = new Map<string, Parameters<LookupFunction>[2][]>()
  /** By name: its addresses, the most recently offered last. */
  const offered = new Map<string, readonly string[]>()
  const inTurn = (host: string, found: readonly LookupAddress[]): LookupAddress[] => {
    const before = offered.get(host) ?? []
    // Keep the resolver's first IP version first, because the other one may have no route.
    const rank = ({ address, family }: LookupAddress) =>
      family === found[0]?.family ? before.indexOf(address) : before.length
    const sorted = found.toSorted((one, other) => rank(one) - rank(other))
    const ips = sorted.map(({ address }) => address)
    offered.set(host, [...ips.slice(1), ...ips.slice(0, 1)])
    return sorted
  }
  return (host, options, done) => {
    const others = waiting.get(host)
    if (others !== undefined) return void others.push(done)
    const callers = [done]
    waiting.set(host, callers)
    dns.lookup(host, { ...options, all: true }, (error, found) => {
      waiting.delete(host)
      for (const caller of callers) {
        const sorted = error ? [] : inTurn(host, found)
        if (options.all) caller(error, sorted)
        else caller(error, sorted[0]?.address ?? '', sorted[0]?.family)
      }
    })
  }
}

/** The error for an address whose host name cannot be resolved. */
export function unresolvable(address: Address, cause: unknown): NativeError {
  const reason = reasonOf(cause)
  const message = `the data address ${formatAddress(address)} cannot be resolved: ${reason}`
  return new NativeError('ERR_HOTPAIR_ADDRESS', message, { cause })
}
