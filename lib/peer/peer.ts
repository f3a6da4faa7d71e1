/**
 * Implements `PeerPort` with a listener, a dialer and at most one link.
 *
 * Both members listen, and `b` dials. A newly authenticated connection replaces the current link,
 * because a peer that redials has abandoned the old one, even if this member has not noticed yet.
 */

import { ClosedError } from '../api/errors.js'
import type { CertificateStatus } from '../api/status.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { OpenLink } from '../ports/link.js'
import type { PeerCounters, PeerHandlers, PeerPort } from '../ports/peer.js'
import { elapsed, type Incarnation, type MemberId, millis } from '../util/branded.js'
import type { Address } from '../util/net.js'
import {
  commonProtocol,
  encodeHello,
  type Hello,
  oldestProtocolVersion,
  protocolVersion,
} from '../wire/hello.js'
import { certificateSetting, nativeLinkSetting, packetLimitOf } from '../wire/settings.js'
import { Resolver } from './address.js'
import type { Certificates } from './certificates.js'
import type { Connection } from './connection.js'
import type { Paths } from './data-path.js'
import { Dialer } from './dialer.js'
import type { HandshakeContext, HandshakeOutcome } from './handshake.js'
import { identify } from './identify.js'
import { renewKeysOf } from './key-renewal.js'
import { Link, type LinkLimits, type LinkOwner } from './link.js'
import { Listener } from './listener.js'
import { NativeUpgrade } from './native-upgrade.js'
import { PacketSocket } from './packet-socket.js'
import { Refusals } from './refusals.js'
import { SideConnections } from './side-connections.js'
import { PreSharedKeys } from './tls.js'

export interface PeerOptions {
  readonly pair: string
  readonly self: MemberId
  readonly incarnation: Incarnation
  /** Settings that the handshake compares, key by key. */
  readonly settings: Readonly<Record<string, string>>
  /**
   * Up to two. The dialer offers them in order, and the listener accepts either. With none,
   * connections are plain TCP, which option validation allows on loopback only.
   */
  readonly secrets: readonly string[]
  /** Requires a secret. The hello announces it, so a mismatch between the members is refused. */
  readonly certificates?: Certificates | undefined
  /** The data addresses of this member; port 0 lets the system choose. */
  readonly listen: readonly Address[]
  /** The peer's data addresses, which member `b` dials in this order. */
  readonly dial: readonly Address[]
  /** Maximum length of a packet body received on the link. */
  readonly maxPacketBytes: number
  readonly clock: ClockPort
  /** Without it, or if the peer has none, the link uses the streams of Node.js. */
  readonly openLink?: OpenLink | undefined
  readonly paths?: Paths
  /** Returns a number in [0, 1). */
  readonly random: () => number
  readonly limits?: Partial<LinkLimits>
  /** After this many bytes, a stream link with TLS is replaced. */
  readonly renewalBytes?: number
  /** False while a new link would restart a state transfer. */
  readonly mayReplaceLink?: () => boolean
  /** Supported protocol versions. Default: those in `wire/hello.ts`. */
  readonly protocol?: { readonly newest: number; readonly oldest: number }
}

// 1 MiB is about 4,000 frames of 256 bytes, or the bandwidth-delay product of 1 Gbit/s at 8 ms.
// Less would leave such a network idle; much more would only delay backpressure.
const highWaterBytes = 1_048_576

// Replies and notices are written above the high-water mark too, so a hard limit is needed. This is
// twice the default limit on unacknowledged frames; a peer that far behind is not reading.
const writeLimitBytes = 134_217_728

// A shorter-lived link does not reset the backoff. Otherwise two processes that are both configured
// as member `b` would replace each other's link hundreds of times per second.
const stableLinkMs = 1_000

// Lets a takeover read the old link first, and the heartbeats catch up with a new one.
const staleLinkMs = millis(500)

export class Peer implements PeerPort {
  readonly #options: PeerOptions
  readonly #limits: LinkLimits
  readonly #context: HandshakeContext
  readonly #resolver: Resolver = new Resolver()
  readonly #listener: Listener
  readonly #dialer: Dialer | undefined
  readonly #refusals: Refusals
  readonly #sides: SideConnections
  readonly #counters: { -readonly [Name in keyof PeerCounters]: number } = {
    dials: 0,
    dialFailures: 0,
    accepted: 0,
    links: 0,
    refusals: 0,
    unauthenticated: 0,
    evicted: 0,
    protocolFaults: 0,
    packetsReceived: 0,
    sides: 0,
  }
  #handlers: PeerHandlers | undefined
  #link: Link | undefined
  /** The connection of the most recent link. */
  #connection: Connection | undefined
  #lastUnauthenticated: string | undefined
  #secretInUse = 0
  #staleLinkTimer: Timer | undefined
  #addressCheck: AbortController | undefined
  #closing: Promise<void> | undefined

  /** @throws RangeError if the pair name or a setting is too long for a hello. */
  constructor(options: PeerOptions) {
    const { secrets, pair, clock, certificates, openLink: open } = options
    const { newest, oldest } = options.protocol ?? {
      newest: protocolVersion,
      oldest: oldestProtocolVersion,
    }
    const localHello: Hello = {
      protocol: newest,
      oldestProtocol: oldest,
      pair: options.pair,
      member: options.self,
      incarnation: options.incarnation,
      settings: {
        ...options.settings,
        ...(certificates && certificateSetting(certificates.isRequired)),
        ...(open && nativeLinkSetting),
      },
    }
    // Fail now, rather than in every handshake, if the hello exceeds its limits.
    encodeHello(localHello)
    this.#options = options
    this.#limits = { highWaterBytes, writeLimitBytes, ...options.limits }
    this.#context = {
      localHello,
      preSharedKeys: secrets.length === 0 ? undefined : new PreSharedKeys(secrets, pair),
      certificates,
      clock,
      upgrade:
        open &&
        new NativeUpgrade({ open, clock, maxBodyBytes: (peer) => this.#maxBodyBytes(peer) }),
    }
    this.#refusals = new Refusals((refusal) => this.#handlers?.refused(refusal))
    this.#sides = new SideConnections(this.#context, options.self === 'b', {
      opened: () => this.#counters.sides++,
      refused: () => this.#counters.unauthenticated++,
    })
    this.#listener = this.#createListener()
    this.#dialer = options.self === 'b' ? this.#createDialer() : undefined
  }

  /** The peer has moved to `addresses`. */
  dialInstead(addresses: readonly Address[]): void {
    if (this.#dialer) this.#dialer.addresses = addresses
  }

  /** Where this member listens for data, once open. */
  get addresses(): readonly Address[] {
    return this.#listener.addresses
  }

  /** The host of the most recent unauthenticated or evicted connection. */
  get lastUnauthenticated(): string | undefined {
    return this.#lastUnauthenticated
  }

  /** Index of the secret that authenticated the most recent link. */
  get secretInUse(): number {
    return this.#secretInUse
  }

  /** The status of this member's certificate, if it has one. */
  get certificate(): CertificateStatus | undefined {
    return this.#options.certificates?.status
  }

  /** `ips` are those of the `listen` addresses, if known. A second lookup might give others. */
  async open(handlers: PeerHandlers, ips: readonly string[] = []): Promise<void> {
    if (this.#handlers !== undefined) throw new Error('the data connection is already open')
    this.#handlers = handlers
    const listen = this.#options.listen.map(({ host, port }, at) => ({
      host: ips[at] ?? host,
      port,
    }))
    if (this.#dialer) this.#dialer.sources = ips
    try {
      await this.#listener.open(listen, this.#resolver)
      if (this.#closing !== undefined) throw new ClosedError()
    } catch (error) {
      await this.close()
      throw error
    }
    this.#options.certificates?.open(() => this.dialNow())
    this.#dialer?.dialNow()
  }

  dialNow(): void {
    this.#dialer?.dialNow()
  }

  /**
   * Heartbeats arrive from the process that `heard` returns. A link to another one leads to a host
   * that has vanished, and with unacknowledged data TCP would keep it for about 15 minutes.
   */
  onPeerHeard(heard: () => bigint | undefined): void {
    this.dialNow()
    const link = this.#link
    if (link === undefined || link.hello.incarnation === heard()) return
    this.#staleLinkTimer ??= this.#options.clock.setTimer(staleLinkMs, () => {
      this.#staleLinkTimer = undefined
      if (link.hello.incarnation !== heard()) link.close('the peer has restarted')
    })
  }

  /**
   * Whether the linked peer's data port is reachable at the link's remote IP address. Member `b` has
   * dialed it. Member `a` sees a source address, and tries a handshake there. Never rejects.
   */
  async listensAtLinkAddress(): Promise<boolean> {
    const link = this.#link
    const [configured] = this.#options.dial
    if (link === undefined || configured === undefined) return false
    if (this.#dialer !== undefined) return true
    this.#addressCheck?.abort()
    this.#addressCheck = new AbortController()
    const address = { host: link.remote.host, port: configured.port }
    const found = await identify(address, this.#context, this.#addressCheck.signal)
    return found === link.hello.incarnation
  }

  counters(): PeerCounters {
    return { ...this.#counters }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#options.certificates?.close()
    const stopped = this.#dialer?.stop()
    const closed = this.#listener.close()
    this.#sides.close()
    this.#addressCheck?.abort()
    this.#link?.close('this member is closing')
    this.#connection?.completeTeardown()
    await Promise.all([stopped, closed, this.#context.upgrade?.close()])
  }

  #createListener(): Listener {
    return new Listener(this.#context, {
      accepted: () => this.#counters.accepted++,
      evicted: (address) => {
        this.#counters.evicted++
        this.#lastUnauthenticated = address
      },
      handshakeEnded: (outcome, address, hasReceivedData) => {
        // A client that sent nothing is a health probe. Evictions have their own counter.
        const isUnauthenticated =
          outcome.kind === 'aborted' && outcome.cause !== 'cancelled' && hasReceivedData
        // Member `b` only dials, so it never adopts an incoming connection.
        const isMisdialled = outcome.kind === 'accepted' && this.#dialer !== undefined
        const isAddressCheck =
          isMisdialled && outcome.hello.incarnation === this.#link?.hello.incarnation
        if (isUnauthenticated || (isMisdialled && !isAddressCheck)) {
          this.#counters.unauthenticated++
          this.#lastUnauthenticated = address
        }
        if (isMisdialled) outcome.connection.destroy()
        else this.#onHandshake(outcome, address)
      },
    })
  }

  #createDialer(): Dialer {
    const { dial, random, paths } = this.#options
    return new Dialer({
      addresses: dial,
      resolver: this.#resolver,
      random,
      context: this.#context,
      paths,
      owner: {
        pathFailed: () => this.#link?.close('its network path failed; switching to another'),
        dialled: () => this.#counters.dials++,
        failed: () => this.#counters.dialFailures++,
        unresolved: (message, address) =>
          this.#refusals.report({ code: 'ERR_HOTPAIR_ADDRESS', message, address }),
        handshakeEnded: (outcome, address) => {
          this.#refusals.recordDial(outcome, address)
          this.#onHandshake(outcome, address)
        },
      },
    })
  }

  #onHandshake(outcome: HandshakeOutcome, address: string): void {
    if (outcome.kind === 'accepted') this.#onAccepted(outcome)
    else if (outcome.kind === 'refused') {
      this.#counters.refusals++
      this.#refusals.report({ ...outcome.refusal, address })
    }
  }

  #onAccepted(outcome: Extract<HandshakeOutcome, { kind: 'accepted' }>): void {
    const { connection, hello, requestNo, secretIndex } = outcome
    if (requestNo !== undefined && connection instanceof PacketSocket)
      this.#sides.arrived(connection, hello.incarnation, requestNo)
    else this.#adopt(connection, hello, secretIndex)
  }

  /** The peer replicates inputs up to its own limit. */
  #maxBodyBytes({ settings }: Hello): number {
    return Math.max(this.#options.maxPacketBytes, packetLimitOf(settings))
  }

  #adopt(connection: Connection, hello: Hello, secretIndex: number): void {
    const handlers = this.#handlers
    if (handlers === undefined || this.#closing !== undefined) {
      connection.destroy()
      return
    }
    this.#link?.close('replaced')
    this.#dialer?.linkUp()
    this.#connection?.completeTeardown()
    this.#connection = connection
    const { pair, member, incarnation, settings } = hello
    if (connection instanceof PacketSocket) {
      connection.limit = this.#maxBodyBytes(hello)
      connection.deferTeardown()
      connection.reuseReadBuffer()
    }
    this.#context.upgrade?.onLinkUp()
    const protocol = commonProtocol(this.#context.localHello, hello) ?? hello.protocol
    const link = new Link(
      connection,
      { protocol, pair, member, incarnation, settings },
      { clock: this.#options.clock, limits: this.#limits, owner: this.#linkOwner(handlers) },
    )
    this.#link = link
    if (connection instanceof PacketSocket && this.#context.preSharedKeys)
      this.#renewKeys(connection, link)
    this.#secretInUse = secretIndex
    this.#counters.links++
    this.#refusals.reset()
    handlers.linkUp(link)
  }

  #renewKeys(connection: PacketSocket, link: Link): void {
    const { renewalBytes, mayReplaceLink } = this.#options
    renewKeysOf(connection, {
      bytes: renewalBytes,
      replace: () => mayReplaceLink?.() !== false && this.#dialer?.dialBesideLink(),
      close: () => link.close('its TLS keys must be renewed'),
    })
  }

  #linkOwner(handlers: PeerHandlers): LinkOwner {
    return {
      packet: (link, body) => {
        this.#counters.packetsReceived++
        handlers.packet(link, body)
      },
      drained: (link) => handlers.drained(link),
      down: (link, reason) => this.#down(link, reason),
      openSide: (link, request) => this.#sides.open(link, request),
      protocolFault: () => this.#counters.protocolFaults++,
    }
  }

  #down(link: Link, reason: string): void {
    this.#link = undefined
    this.#staleLinkTimer?.clear()
    this.#staleLinkTimer = undefined
    this.#sides.linkDown()
    const uptime = elapsed(link.since, this.#options.clock.now())
    // Notify the dialer first, so that the `linkDown` handler can call `dialNow`.
    this.#dialer?.linkDown(uptime >= stableLinkMs)
    this.#handlers?.linkDown(link, reason)
  }
}
