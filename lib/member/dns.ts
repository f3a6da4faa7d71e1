/**
 * Names of hosts: this member's own must resolve at open; the other's are asked for again and again
 * while it is not heard, because it may come back under another address.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { NativeError, reasonOf } from '../api/errors.js'
import { type Address, isLoopback } from '../config/addresses.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** 0: whichever there is. */
export type Family = 0 | 4 | 6

/** Resolves a name to a numeric address of a family; rejects when it cannot. */
export type Resolve = (host: string, family: Family) => Promise<string>

export const systemResolve: Resolve = async (host, family) =>
  (await lookup(host, { family })).address

/** The family of a numeric address. */
export function familyOf(address: string): Family {
  return isIP(address) === 6 ? 6 : 4
}

/**
 * How long opening waits for the names of the other member. Who opens without them hears nobody and
 * may begin to rule beside a member that does: so a resolver has the time to ask its second server
 * (5 s a try, by default), and only one that never answers is not waited for.
 */
const firstPatienceMs = 15_000

/** First and longest pause between two rounds of questions. */
const firstPauseMs = 500
const longestPauseMs = 10_000

/** The numeric address of one of this member's own. Rejects with ERR_HOTPAIR_ADDRESS. */
export async function resolveOwn({ host, port }: Address, resolve: Resolve): Promise<string> {
  try {
    return await resolve(host, 0)
  } catch (cause) {
    const text = `the address ${host}:${port} of this member cannot be resolved: ${reasonOf(cause)}`
    throw new NativeError('ERR_HOTPAIR_ADDRESS', text, { cause })
  }
}

/** Whether `address` is one of this host: both members may be here. */
function isHere(address: string): boolean {
  if (isLoopback(address)) return true
  try {
    const own = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
    return own.some((each) => each.address === address)
  } catch {
    // Listing interfaces needs a free descriptor and AF_NETLINK, which a sandbox may deny.
    return false
  }
}

/**
 * Why the other member, at `other`, cannot reach this one at `own`, which is what its name means
 * here. Debian and Ubuntu write `127.0.1.1` and the name of the host into /etc/hosts: each member
 * would listen where nobody comes, hear nobody, and rule.
 */
function unreachable({ host }: Address, own: string, other: string): string | undefined {
  if (isIP(host) !== 0 || !isLoopback(own) || isHere(other)) return undefined
  return `the name ${host} of this member means ${own} here, where the other member at ${other} cannot reach it: name the network address of this host in \`members\`, or mend its line in /etc/hosts`
}

/** What `promise` brings, unless `signal` aborts first: then its reason. */
function unlessAborted<Value>(
  promise: Promise<Value>,
  signal: AbortSignal | undefined,
): Promise<Value> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
    promise.finally(() => signal.removeEventListener('abort', abort)).then(resolve, reject)
  })
}

/** Hosts of the two ends of each link, in the order of the addresses. */
export interface Hosts {
  readonly own: readonly string[]
  /** Undefined while its name cannot be resolved. */
  readonly other: readonly (string | undefined)[]
}

/** Who follows the names of the other member. */
export interface NamesOwner {
  /** The other member is not heard: it may have come back elsewhere. */
  isAway(): boolean
  /** The name of `link` means another address. */
  changed(link: number, host: string): void
  /**
   * The other member cannot be found at `address`, as its name cannot be resolved: told once, and
   * again after it could be. Or it cannot find this one, as is known now.
   */
  refused(address: Address, message: string): void
}

/** The other member's addresses, link by link, followed while it is away. */
export class PeerNames {
  readonly #addresses: readonly Address[]
  readonly #resolve: Resolve
  readonly #known: (string | undefined)[] = []
  /** By link: why its name cannot be resolved, and whether that was told. */
  readonly #unknown = new Map<number, { readonly reason: string; isTold: boolean }>()
  /** By link: the question that is not answered yet. */
  readonly #asked = new Map<number, Promise<string | undefined>>()
  #families: readonly Family[] = []
  #own: readonly { readonly address: Address; readonly host: string }[] = []
  #timer: Timer | undefined
  #pauseMs = firstPauseMs

  constructor(addresses: readonly Address[], resolve: Resolve) {
    this.#addresses = addresses
    this.#resolve = resolve
  }

  /** Whether a name cannot be resolved at present. */
  get hasUnknown(): boolean {
    return this.#unknown.size > 0
  }

  /**
   * Both ends of each link. Rejects as `resolveOwn`, also where the other member cannot reach what
   * this one's name means, and when `signal` aborts.
   */
  async hosts(self: readonly Address[], clock: ClockPort, signal?: AbortSignal): Promise<Hosts> {
    const asked = Promise.all(self.map((each) => resolveOwn(each, this.#resolve)))
    const own = await unlessAborted(asked, signal)
    this.#own = self.map((address, link) => ({ address, host: own[link] ?? '' }))
    const other = await unlessAborted(this.first(own.map(familyOf), clock), signal)
    for (const [link, host] of other.entries()) {
      const message = this.#unreachableFrom(link, host)
      if (message !== undefined) throw new NativeError('ERR_HOTPAIR_ADDRESS', message)
    }
    return { own, other }
  }

  /**
   * Asks once for all; what cannot be resolved yet, or not in time, is undefined. `families` are
   * those of this member's own ends of the links: nothing goes from one family to the other.
   */
  async first(
    families: readonly Family[],
    clock: ClockPort,
  ): Promise<readonly (string | undefined)[]> {
    this.#families = families
    const late = new Promise<undefined>((resolve) => {
      this.#timer = clock.setTimer(millis(firstPatienceMs), () => {
        const reason = `no name server has answered within ${firstPatienceMs} ms`
        for (const link of this.#asked.keys()) this.#unknown.set(link, { reason, isTold: false })
        resolve(undefined)
      })
    })
    const links = [...this.#addresses.keys()]
    const found = await Promise.all(links.map((link) => Promise.race([this.#ask(link), late])))
    this.close()
    this.#known.push(...found)
    return found
  }

  /** Asks again, with back-off, while the other is away; tells what has changed. */
  follow(clock: ClockPort, owner: NamesOwner): void {
    this.#tellUnknown(owner)
    if (this.#addresses.every(({ host }) => isIP(host) !== 0)) return
    this.#timer = clock.setTimer(millis(this.#pauseMs), () => {
      const isAway = owner.isAway()
      this.#pauseMs = isAway ? Math.min(2 * this.#pauseMs, longestPauseMs) : firstPauseMs
      const asked = isAway ? this.#askAgain(owner) : Promise.resolve()
      void asked.then(() => {
        if (this.#timer !== undefined) this.follow(clock, owner)
      })
    })
  }

  close(): void {
    this.#timer?.clear()
    this.#timer = undefined
  }

  async #askAgain(owner: NamesOwner): Promise<void> {
    for (const [link, address] of this.#addresses.entries()) {
      const found = await this.#ask(link)
      if (found === undefined || found === this.#known[link] || this.#timer === undefined) continue
      this.#known[link] = found
      owner.changed(link, found)
      const message = this.#unreachableFrom(link, found)
      if (message !== undefined) owner.refused(address, message)
    }
  }

  #unreachableFrom(link: number, other: string | undefined): string | undefined {
    const own = this.#own[link]
    return own && other !== undefined ? unreachable(own.address, own.host, other) : undefined
  }

  /** A question that is still under way is not asked a second time. */
  #ask(link: number): Promise<string | undefined> {
    const asked = this.#asked.get(link) ?? this.#answer(link)
    this.#asked.set(link, asked)
    return asked
  }

  async #answer(link: number): Promise<string | undefined> {
    const { host = '' } = this.#addresses[link] ?? {}
    try {
      const found = await this.#resolve(host, this.#families[link] ?? 0)
      this.#unknown.delete(link)
      return found
    } catch (cause) {
      const isTold = this.#unknown.get(link)?.isTold ?? false
      this.#unknown.set(link, { reason: reasonOf(cause), isTold })
      return undefined
    } finally {
      this.#asked.delete(link)
    }
  }

  #tellUnknown(owner: NamesOwner): void {
    for (const [link, unknown] of this.#unknown) {
      const address = this.#addresses[link]
      if (unknown.isTold || address === undefined) continue
      unknown.isTold = true
      const where = `${address.host}:${address.port}`
      const message = `the address ${where} of the other member cannot be resolved: ${unknown.reason}`
      owner.refused(address, message)
    }
  }
}
