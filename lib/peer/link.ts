/**
 * Implements `PeerLink` on an authenticated connection.
 *
 * It adds the guarantees of a link: exactly one `linkDown` with no packet after it, backpressure at
 * a high-water mark, a hard limit on buffered bytes, and reading the remaining input at a takeover.
 */

import { isPairError, reasonOf } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { Acknowledger, PeerHello, PeerLink, SideRequest } from '../ports/peer.js'
import { type Instant, millis } from '../util/branded.js'
import { type Address, formatAddress } from '../util/net.js'
import { firstLinkType } from '../wire/limits.js'
import type { PacketFault } from '../wire/packet.js'
import type { Connection, PacketReceiver } from './connection.js'

export interface LinkOwner {
  packet(link: Link, body: Uint8Array): void
  drained(link: Link): void
  /** Called once. */
  down(link: Link, reason: string): void
  /** Requests a side connection. Returns a function that cancels the request. */
  openSide(link: Link, request: SideRequest): () => void
  /** The peer violated the protocol. */
  protocolFault(): void
}

/** Limits on the bytes waiting to be written. */
export interface LinkLimits {
  /** Above this, `write` returns false. */
  readonly highWaterBytes: number
  /** Above this, the link is closed. */
  readonly writeLimitBytes: number
}

export class Link implements PeerLink, PacketReceiver {
  readonly address: string
  /** `address` as host and port. */
  readonly remote: Address
  readonly hello: PeerHello
  readonly acknowledger: Acknowledger | undefined
  readonly since: Instant
  readonly #connection: Connection
  readonly #clock: ClockPort
  readonly #limits: LinkLimits
  readonly #owner: LinkOwner
  #isDown = false
  /** The connection has ended, and all its input is read. */
  #hasEnded = false
  /** Further invalid packets among the acknowledged ones are skipped. */
  #isFailing = false
  #needsDrain = false
  #hasOverflowed = false
  #readOut: Promise<void> | undefined
  #readOutDone: (() => void) | undefined
  #readOutTimer: Timer | undefined

  constructor(
    connection: Connection,
    hello: PeerHello,
    context: { readonly clock: ClockPort; readonly limits: LinkLimits; readonly owner: LinkOwner },
  ) {
    this.#connection = connection
    this.hello = hello
    this.address = formatAddress(connection.remote)
    this.acknowledger = connection.acknowledger
    this.remote = connection.remote
    this.#clock = context.clock
    this.#limits = context.limits
    this.#owner = context.owner
    this.since = this.#clock.now()
    connection.receiver = this
  }

  get bufferedBytes(): number {
    return this.#isDown ? 0 : this.#connection.bufferedBytes
  }

  get hasCopiedWrites(): boolean {
    return this.#connection.hasCopiedWrites === true
  }

  get isInsidePacket(): boolean {
    return this.#connection.isInsidePacket
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isDown || this.#hasEnded || this.#hasOverflowed || this.#readOut !== undefined)
      return true
    this.#connection.write(bytes)
    const buffered = this.#connection.bufferedBytes
    if (buffered > this.#limits.writeLimitBytes) this.#overflow(buffered)
    // Return false only if `drained` is certain to follow.
    const isAbove = buffered > this.#limits.highWaterBytes && this.#connection.willDrain
    this.#needsDrain ||= isAbove
    return !isAbove
  }

  readOut(limitMs: number): Promise<void> {
    this.acknowledger?.revoke()
    this.#readOut ??= new Promise((resolve) => {
      if (this.#isDown || this.#hasEnded) {
        resolve()
        return
      }
      this.#readOutDone = resolve
      const onTimeout = (): void => this.#drop('closed for a takeover before all input was read')
      this.#readOutTimer = this.#clock.setTimer(millis(limitMs), onTimeout)
      this.#connection.whenQuiet(() => this.#drop('closed for a takeover'))
    })
    return this.#readOut
  }

  openSide(request: SideRequest): () => void {
    return this.#isDown ? () => {} : this.#owner.openSide(this, request)
  }

  close(reason: string): void {
    this.acknowledger?.revoke()
    if (this.#isDown) return
    this.#connection.finish()
    this.#goDown(reason)
  }

  body(body: Uint8Array): void {
    const type = body[0] ?? 0
    if (type < firstLinkType) {
      this.#fail(`the peer sent an unexpected packet of type ${type}`, true)
      return
    }
    try {
      this.#owner.packet(this, body)
    } catch (error) {
      // Any other error is a local bug, which must not be swallowed.
      const isPeersFault = isPairError(error) && error.code === 'ERR_HOTPAIR_PEER_PROTOCOL'
      this.#fail(reasonOf(error), isPeersFault)
      if (!isPeersFault) throw error
    }
  }

  fault(fault: PacketFault): void {
    const what = fault === 'empty' ? 'an empty packet' : 'a packet over the limit'
    this.#fail(`the peer sent ${what}`, true)
  }

  drained(): void {
    if (!this.#needsDrain) return
    this.#needsDrain = false
    this.#owner.drained(this)
  }

  /** If the peer has died, its verdict is due at about the same time, and the takeover goes first. */
  ended(reason: string): void {
    this.#hasEnded = true
    this.#readOutDone?.()
    this.#connection.whenQuiet(() => this.#goDown(reason))
  }

  #fail(reason: string, isPeersFault: boolean): void {
    // After a local bug, the owner is in no state to take packets.
    if (!isPeersFault) this.#connection.destroy()
    else if (this.#isFailing) return
    else this.#owner.protocolFault()
    this.#isFailing = true
    // The thread acknowledges past reports that it does not read, and those frames must not be lost.
    this.acknowledger?.revoke()
    this.#connection.destroy()
    this.#drop(reason)
  }

  // The close is deferred because `write` must not invoke callbacks.
  #overflow(buffered: number): void {
    this.#hasOverflowed = true
    const { writeLimitBytes } = this.#limits
    const reason = `the write buffer holds ${buffered} bytes, over the limit of ${writeLimitBytes}`
    this.#clock.defer(() => this.#drop(reason))
  }

  #drop(reason: string): void {
    this.acknowledger?.revoke()
    if (this.#isDown || this.#hasEnded) return
    this.#connection.destroy()
    this.#goDown(reason)
  }

  #goDown(reason: string): void {
    if (this.#isDown) return
    this.#isDown = true
    this.#readOutTimer?.clear()
    this.#owner.down(this, reason)
    this.#readOutDone?.()
  }
}
