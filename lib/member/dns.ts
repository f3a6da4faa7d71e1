/**
 * Resolves the host names in `members`. This member's own must resolve when it opens. The peer's
 * are resolved again, because it may return with another address. DNS may lag behind such a move, so
 * an address at which the peer has authenticated itself takes precedence.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { NativeError, reasonOf } from '../api/errors.js'
import { isLoopback } from '../config/addresses.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import type { Address } from '../util/net.js'
import { type AddressWait, isInterfaceAddress, waitForOwnAddress } from './own-address.js'

/** An IP version; 0 means either. */
type Family = 0 | 4 | 6

/** Resolves a name to an IP address, or rejects. Of several, it keeps to `current`. */
type Resolve = (host: string, family: Family, current?: string) => Promise<string>

/** The IP addresses of both ends of each link, in the order of `members`. */
export interface ResolvedHosts {
  readonly self: readonly string[]
  /** Undefined where the peer's name does not resolve yet. */
  readonly peer: readonly (string | undefined)[]
}

interface ResolverOwner {
  /** No heartbeats arrive from the process that was linked last, so the peer may have moved. */
  isPeerAbsent(): boolean
  /** The peer's IP address on `link` is now `host`. */
  changed(link: number, host: string): void
  /**
   * The peer's `address` does not resolve (reported once, until it resolves again), or its new
   * address shows that the peer cannot reach this member.
   */
  failed(address: Address, message: string): void
}

/**
 * How long opening waits for the peer's names. Without them a member sees no peer and may become a
 * second primary, so the resolver gets time to try its second server (5 s per attempt by default).
 */
const openTimeoutMs = 15_000

/** Lookups are frequent for a minute after the data link changes: twice a usual DNS cache's 30 s. */
const fastRetryMs = 1_000
const fastRetries = 60
const slowRetryMs = 10_000

export const systemResolve: Resolve = async (host, family, current) => {
  const ips = (await lookup(host, { family, all: true })).map(({ address }) => address)
  return ips.find((ip) => ip === current) ?? ips[0] ?? host
}

/** Tracks the IP address of the peer on each link. */
export class PeerResolver {
  #addresses: readonly Address[]
  readonly #resolve: Resolve
  /** By link: the peer's last known IP address. */
  readonly #resolved: (string | undefined)[] = []
  /** By link: why the name does not resolve, and whether that has been reported. */
  readonly #unresolved = new Map<number, { readonly reason: string; isReported: boolean }>()
  /** By link: the lookup in progress. */
  readonly #pending = new Map<number, Promise<string | undefined>>()
  #families: readonly Family[] = []
  /** By link: this member's configured host and its IP address. */
  #self: readonly { readonly name: string; readonly ip: string }[] = []
  /** Undefined once closed. */
  #timer: Timer | undefined
  #watcher: { readonly clock: ClockPort; readonly owner: ResolverOwner } | undefined
  #fastRetriesLeft = fastRetries
  /** Identifies the current data link. */
  #dataLink: symbol | undefined
  /** The peer has authenticated itself at its last known address, so lookups are suspended. */
  #isConfirmed = false

  constructor(addresses: readonly Address[], resolve: Resolve) {
    this.#addresses = addresses
    this.#resolve = resolve
  }

  get hasUnresolved(): boolean {
    return this.#unresolved.size > 0
  }

  /**
   * Resolves both ends of each link. Rejects with ERR_HOTPAIR_ADDRESS if an own name does not
   * resolve or resolves to an address that the peer cannot reach, and with the reason of `signal`.
   */
  async resolveAll(
    self: readonly Address[],
    clock: ClockPort,
    wait: AddressWait = { addressWaitMs: 0 },
  ): Promise<ResolvedHosts> {
    const { signal } = wait
    const local: Address[] = []
    for (const each of self) local.push(await waitForOwnAddress(each, wait, clock))
    const lookups = Promise.all(local.map((each) => resolveOwn(each, this.#resolve)))
    const selfIps = await abortable(lookups, signal)
    this.#self = self.map(({ host }, link) => ({ name: host, ip: selfIps[link] ?? '' }))
    const peerIps = await abortable(this.resolvePeer(selfIps.map(familyOf), clock), signal)
    for (const [link, ip] of peerIps.entries()) {
      const message = this.#loopbackProblem(link, ip)
      if (message !== undefined) throw new NativeError('ERR_HOTPAIR_ADDRESS', message)
    }
    return { self: selfIps, peer: peerIps }
  }

  /**
   * The first lookup of the peer's names; a failure or timeout gives undefined. `families` are
   * those of this member's addresses, because both ends of a link need the same IP version.
   */
  async resolvePeer(
    families: readonly Family[],
    clock: ClockPort,
  ): Promise<readonly (string | undefined)[]> {
    this.#families = families
    const timeout = new Promise<undefined>((resolve) => {
      this.#timer = clock.setTimer(millis(openTimeoutMs), () => {
        const reason = `no name server has answered within ${openTimeoutMs} ms`
        for (const link of this.#pending.keys()) {
          this.#unresolved.set(link, { reason, isReported: false })
        }
        resolve(undefined)
      })
    })
    const links = [...this.#addresses.keys()]
    const ips = await Promise.all(links.map((link) => Promise.race([this.#lookup(link), timeout])))
    this.close()
    this.#resolved.push(...ips)
    return ips
  }

  /** Repeats the lookups while the peer's address is unconfirmed, until `close`. */
  watch(clock: ClockPort, owner: ResolverOwner): void {
    this.#watcher = { clock, owner }
    this.#reportUnresolved(owner)
    this.#schedule(fastRetryMs)
  }

  /**
   * The data link is up, with `ip` at its other end. NAT may have rewritten that, so it is used only
   * if `isPeerThere` agrees. With several links, it is not known which one `ip` belongs to.
   */
  async onLinkUp(ip: string, isPeerThere: () => Promise<boolean>): Promise<void> {
    const dataLink = Symbol()
    this.#dataLink = dataLink
    this.#fastRetriesLeft = fastRetries
    const isSingle = this.#addresses.length === 1
    this.#isConfirmed = isSingle && ip === this.#resolved[0]
    if (this.#isConfirmed) return
    this.#schedule(1)
    if (!isSingle || !this.#mayBePeer(ip) || !(await isPeerThere())) return
    if (this.#dataLink !== dataLink) return
    this.#isConfirmed = true
    this.#move(0, ip)
  }

  onLinkDown(): void {
    this.#dataLink = undefined
    this.#fastRetriesLeft = fastRetries
    this.#schedule(fastRetryMs)
  }

  /** The peer has other addresses from now on. */
  replace(addresses: readonly Address[]): void {
    this.#addresses = addresses
    this.#isConfirmed = false
    this.#fastRetriesLeft = fastRetries
    this.#schedule(1)
  }

  close(): void {
    this.#timer?.clear()
    this.#timer = undefined
    this.#watcher = undefined
  }

  /** A configured IP address is never replaced, and a proxy on this host is not the peer. */
  #mayBePeer(ip: string): boolean {
    const own = this.#self[0]?.ip ?? ''
    if (isIP(this.#addresses[0]?.host ?? '') !== 0 || ip.includes('%')) return false
    return ip !== own && isIP(ip) === this.#families[0] && isLoopback(ip) === isLoopback(own)
  }

  #schedule(delayMs: number): void {
    if (this.#watcher === undefined) return
    const { clock, owner } = this.#watcher
    this.#timer?.clear()
    this.#timer = undefined
    if (this.#addresses.every(({ host }, link) => host === this.#resolved[link])) return
    const timer = clock.setTimer(millis(delayMs), () => {
      if (this.#dataLink === undefined && owner.isPeerAbsent()) this.#isConfirmed = false
      void this.#refresh(owner).then(() => {
        if (this.#timer !== timer) return
        this.#schedule(this.#fastRetriesLeft-- > 0 ? fastRetryMs : slowRetryMs)
      })
    })
    this.#timer = timer
  }

  /** One name at a time, so that a slow name server occupies only one thread of the libuv pool. */
  async #refresh(owner: ResolverOwner): Promise<void> {
    const addresses = this.#addresses
    for (const link of addresses.keys()) {
      if (this.#isConfirmed) return
      const ip = await this.#lookup(link)
      if (this.#isConfirmed || this.#watcher === undefined || addresses !== this.#addresses) return
      if (ip !== undefined) this.#move(link, ip)
    }
    if (owner.isPeerAbsent()) this.#reportUnresolved(owner)
  }

  #move(link: number, ip: string): void {
    const owner = this.#watcher?.owner
    const address = this.#addresses[link]
    if (owner === undefined || address === undefined || ip === this.#resolved[link]) return
    this.#resolved[link] = ip
    owner.changed(link, ip)
    const message = this.#loopbackProblem(link, ip)
    if (message !== undefined) owner.failed(address, message)
  }

  /** Joins the lookup in progress, if there is one. */
  #lookup(link: number): Promise<string | undefined> {
    const pending = this.#pending.get(link) ?? this.#startLookup(link)
    this.#pending.set(link, pending)
    return pending
  }

  async #startLookup(link: number): Promise<string | undefined> {
    const { host = '' } = this.#addresses[link] ?? {}
    try {
      const ip = await this.#resolve(host, this.#families[link] ?? 0, this.#resolved[link])
      this.#unresolved.delete(link)
      return ip
    } catch (cause) {
      const isReported = this.#unresolved.get(link)?.isReported ?? false
      this.#unresolved.set(link, { reason: reasonOf(cause), isReported })
      return undefined
    } finally {
      this.#pending.delete(link)
    }
  }

  #reportUnresolved(owner: ResolverOwner): void {
    for (const [link, failure] of this.#unresolved) {
      const address = this.#addresses[link]
      if (failure.isReported || address === undefined) continue
      failure.isReported = true
      const subject = `the peer's address ${address.host}:${address.port}`
      const own = this.#self[link]?.ip
      const need = own
        ? ` (it needs an IPv${familyOf(own)} address, as this member uses ${own})`
        : ''
      owner.failed(address, `${subject} cannot be resolved: ${failure.reason}${need}`)
    }
  }

  /**
   * A message if this member's name resolves to loopback although the peer is on another host.
   * Debian and Ubuntu map the host name to 127.0.1.1 in /etc/hosts. Each member would then listen
   * where its peer cannot reach it, and both would become primary.
   */
  #loopbackProblem(link: number, peerIp: string | undefined): string | undefined {
    const self = this.#self[link]
    if (self === undefined || peerIp === undefined) return undefined
    if (isIP(self.name) !== 0 || !isLoopback(self.ip) || isLocalAddress(peerIp)) return undefined
    return (
      `this member's name ${self.name} resolves to ${self.ip}, which the peer at ${peerIp} ` +
      "cannot reach: use this host's network address in `members`, or correct /etc/hosts"
    )
  }
}

/** Resolves one of this member's own addresses. Rejects with ERR_HOTPAIR_ADDRESS. */
export async function resolveOwn({ host, port }: Address, resolve: Resolve): Promise<string> {
  try {
    return await resolve(host, 0)
  } catch (cause) {
    const message = `this member's address ${host}:${port} cannot be resolved: ${reasonOf(cause)}`
    throw new NativeError('ERR_HOTPAIR_ADDRESS', message, { cause })
  }
}

export function familyOf(ip: string): 4 | 6 {
  return isIP(ip) === 6 ? 6 : 4
}

function isLocalAddress(ip: string): boolean {
  return isLoopback(ip) || isInterfaceAddress(ip)
}

/** Settles like `promise`, or rejects with the reason of `signal` if that aborts first. */
function abortable<Value>(promise: Promise<Value>, signal?: AbortSignal): Promise<Value> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort, { once: true })
    promise.finally(() => signal.removeEventListener('abort', abort)).then(resolve, reject)
  })
}
