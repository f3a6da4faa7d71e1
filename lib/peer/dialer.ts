/**
 * Connects to the peer until a link is up. Each round tries every address in turn, one attempt at a
 * time, with backoff between rounds.
 *
 * Only member `b` dials, so the members never open two competing connections. The owner manages the
 * link and reports when it goes down.
 */

import { connect, isIP, type Socket } from 'node:net'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { type Address, formatAddress } from '../util/net.js'
import { type Resolver, unresolvable } from './address.js'
import { Backoff } from './backoff.js'
import { DataPath, type Paths } from './data-path.js'
import { Handshake, type HandshakeContext, type HandshakeOutcome } from './handshake.js'

// For a DNS lookup or a connect. The longest round trip on earth takes 0.3 s. The kernel resends a
// lost SYN after 1 s, and by then another address or a new attempt is the better choice.
const stepTimeoutMs = millis(1_000)

// A refusal needs an operator to fix it, so it is retried less often than an absent peer.
const maxBackoffMs = millis(1_000)
const maxBackoffAfterRefusalMs = millis(5_000)

export interface DialerOwner {
  dialled(): void
  /** The connect failed or timed out. */
  failed(): void
  handshakeEnded(outcome: HandshakeOutcome, address: string): void
  /** The link's path is dead and another one works. The owner should close the link. */
  pathFailed(): void
  /** A host name cannot be resolved. */
  unresolved(message: string, address: string): void
}

export interface DialerOptions {
  readonly addresses: readonly Address[]
  readonly resolver: Resolver
  readonly random: () => number
  readonly context: HandshakeContext
  /** If omitted, the link never moves to another path while it is up. */
  readonly paths?: Paths | undefined
  readonly owner: DialerOwner
}

export class Dialer {
  /** A replacement must have the same length, and applies from the next round. */
  addresses: readonly Address[]
  /** By path: the IP address to connect from. The peer learns from it where this member listens. */
  sources: readonly string[] = []
  readonly #options: DialerOptions
  readonly #clock: ClockPort
  readonly #backoff: Backoff
  #isStopped = false
  #isLinked = false
  // This round looks for a connection to replace the link.
  #isReplacing = false
  #wasRefused = false
  // Set if `dialNow` was called during a round.
  #shouldSkipBackoff = false
  // Indexes into `addresses`. The path that failed most recently is tried last.
  #currentPath = 0
  #deadPath: number | undefined
  readonly #pathMonitor: DataPath | undefined
  #round: Promise<void> | undefined
  #backoffTimer: Timer | undefined
  // Cancels the lookup, connect or handshake in progress.
  #cancelStep: (() => void) | undefined
  // Every socket that is still open, including the link's.
  readonly #sockets = new Set<Socket>()

  constructor(options: DialerOptions) {
    this.#options = options
    this.#clock = options.context.clock
    this.#backoff = new Backoff(options.random)
    const { paths, addresses } = options
    this.addresses = addresses
    if (paths === undefined || addresses.length < 2) return
    this.#pathMonitor = new DataPath({
      ...paths,
      clock: this.#clock,
      onDead: (path) => this.#abandonPath(path),
    })
  }

  /** Dials at once, unless linked or stopped. */
  dialNow(): void {
    if (this.#isLinked || this.#isStopped) return
    this.#backoff.reset()
    if (this.#round !== undefined) this.#shouldSkipBackoff = true
    else this.#startRound()
  }

  /** Runs one round although the link is up. If that fails, the link stays. */
  dialBesideLink(): void {
    if (this.#round !== undefined || this.#isStopped) return
    this.#isReplacing = true
    this.#startRound()
  }

  /** The connection that was just accepted is the link. Call again after closing a former one. */
  linkUp(): void {
    this.#isLinked = true
    this.#isReplacing = false
    this.#shouldSkipBackoff = false
    this.#pathMonitor?.stop()
    if (!this.#isStopped) this.#pathMonitor?.watch(this.#currentPath)
  }

  /** Redials after a backoff, which is reset if the link had been stable. */
  linkDown(wasStable: boolean): void {
    this.#isLinked = false
    this.#pathMonitor?.stop()
    if (wasStable) this.#backoff.reset()
    if (this.#round === undefined) this.#scheduleRound()
  }

  /** Resolves once the round has ended and all sockets, the link's too, are closed. Idempotent. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#pathMonitor?.stop()
    this.#backoffTimer?.clear()
    this.#cancelStep?.()
    await this.#round
    const open = [...this.#sockets]
    await Promise.all(open.map((socket) => new Promise((closed) => socket.once('close', closed))))
  }

  #startRound(): void {
    this.#backoffTimer?.clear()
    this.#shouldSkipBackoff = false
    this.#wasRefused = false
    this.#round = this.#dialAll().finally(() => {
      this.#round = undefined
      this.#isReplacing = false
      this.#scheduleRound()
    })
  }

  #scheduleRound(): void {
    if (this.#isLinked || this.#isStopped) return
    if (this.#shouldSkipBackoff) {
      this.#startRound()
      return
    }
    const maxDelay = this.#wasRefused ? maxBackoffAfterRefusalMs : maxBackoffMs
    this.#backoffTimer = this.#clock.setTimer(this.#backoff.next(maxDelay), () =>
      this.#startRound(),
    )
  }

  #abandonPath(path: number): void {
    this.#deadPath = path
    this.#options.owner.pathFailed()
  }

  get #isDone(): boolean {
    return (this.#isLinked && !this.#isReplacing) || this.#isStopped
  }

  // One round. Never rejects: failures are reported to the owner.
  async #dialAll(): Promise<void> {
    const paths = [...this.addresses.entries()]
    const isDead = ([path]: readonly [number, Address]) => Number(path === this.#deadPath)
    for (const [path, address] of paths.sort((one, other) => isDead(one) - isDead(other))) {
      if (this.#isDone) return
      this.#currentPath = path
      for (const host of await this.#resolve(address)) {
        if (this.#isDone) return
        await this.#dial({ host, port: address.port })
      }
    }
  }

  // Tries each secret in turn while the peer refuses them.
  async #dial(target: Address): Promise<void> {
    const { owner, context } = this.#options
    for (
      let remaining = context.preSharedKeys?.keys.length ?? 1;
      remaining > 0 && !this.#isDone;
      remaining--
    ) {
      owner.dialled()
      const socket = await this.#connect(target)
      if (socket === undefined) return owner.failed()
      const isWrongSecret = await this.#handshake(socket, formatAddress(target), remaining > 1)
      if (!isWrongSecret) return
      context.preSharedKeys?.offerNext()
    }
  }

  #resolve(address: Address): Promise<readonly string[]> {
    const { owner, resolver } = this.#options
    return this.#step<readonly string[]>([], (finish) => {
      resolver.resolve(address.host).then(finish, (cause: unknown) => {
        const { message } = unresolvable(address, cause)
        if (!this.#isStopped) owner.unresolved(message, formatAddress(address))
        finish([])
      })
    })
  }

  async #connect(target: Address): Promise<Socket | undefined> {
    const localAddress = this.sources[this.#currentPath] ?? ''
    const isUsable = isIP(localAddress) === isIP(target.host)
    const socket = connect({ ...target, ...(isUsable && { localAddress }) })
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
    const isConnected = await this.#step(false, (finish) => {
      socket.on('error', () => finish(false))
      socket.once('connect', () => finish(!isConnectedToItself(socket)))
    })
    if (isConnected && !this.#isStopped) return socket
    socket.destroy()
    return undefined
  }

  // Runs one step of a round, and resolves to `fallback` on timeout or stop. The system's own
  // timeouts for connects and lookups are far too long.
  #step<Value>(fallback: Value, run: (finish: (value: Value) => void) => void): Promise<Value> {
    return new Promise((resolve) => {
      let isFinished = false
      const finish = (value: Value): void => {
        if (isFinished) return
        isFinished = true
        deadline.clear()
        this.#cancelStep = undefined
        resolve(value)
      }
      const deadline = this.#clock.setTimer(stepTimeoutMs, () => finish(fallback))
      this.#cancelStep = () => finish(fallback)
      run(finish)
    })
  }

  // Resolves to true if the secret was refused. That is reported only for the last secret.
  #handshake(socket: Socket, address: string, hasAnotherSecret: boolean): Promise<boolean> {
    const { context, owner } = this.#options
    return new Promise((resolve) => {
      const handshake = new Handshake(socket, 'dialer', context, (outcome) => {
        this.#cancelStep = undefined
        if (outcome.kind === 'accepted') this.linkUp()
        const isRefused = outcome.kind === 'refused'
        const isWrongSecret = isRefused && outcome.refusal.code === 'ERR_HOTPAIR_PEER_SECRET'
        if (!(isWrongSecret && hasAnotherSecret)) {
          this.#wasRefused ||= isRefused
          owner.handshakeEnded(outcome, address)
        }
        resolve(isWrongSecret)
      })
      this.#cancelStep = () => handshake.cancel()
    })
  }
}

/**
 * Detects a TCP self-connect. A connection to a free local port may by chance get that port as its
 * source, and TCP then connects the socket to itself. That would also keep the peer from listening
 * there.
 */
export function isConnectedToItself(socket: Socket): boolean {
  return socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress
}
