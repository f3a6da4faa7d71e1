/**
 * Side connections carry the pages of a shared state transfer next to the link
 * (docs/PROTOCOL.md#shared-state-transfer). Both members request one, one at a time, and the dialer opens it.
 *
 * The connection may arrive before the local request, so one authenticated early connection is kept
 * for a short time. It is closed if no request follows, or if the request number or incarnation
 * differs. Once connection and request are matched, the sender stops reading packets and sends
 * `ready`. No packet is in flight after that, so the raw socket can be handed over.
 */

import { connect, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Timer } from '../ports/clock.js'
import type { SideRequest } from '../ports/peer.js'
import type { SideHandlers, SideStream } from '../ports/region.js'
import { type Incarnation, millis } from '../util/branded.js'
import { encodeReady, isReady } from '../wire/hello.js'
import { Handshake, type HandshakeContext } from './handshake.js'
import type { Link } from './link.js'
import { PacketSocket, takeDescriptor } from './packet-socket.js'

/**
 * Well above the handshake timeout, because the peer's event loop may be blocked, and a failed
 * transfer costs a backoff.
 */
const requestTimeoutMs = millis(5_000)

/** How long an early connection is kept: a round trip plus slack for a busy machine. */
const unclaimedTimeoutMs = millis(2_000)

/** Write buffer of an open side connection: a few milliseconds at 10 Gbit/s. */
const highWaterBytes = 4_194_304

export interface SideConnectionsOwner {
  opened(): void
  /** An authenticated connection was closed because it matched no request. */
  refused(): void
}

interface PendingRequest extends SideRequest {
  readonly incarnation: Incarnation
  readonly deadline: Timer
}

interface EarlyConnection {
  readonly connection: PacketSocket
  readonly incarnation: Incarnation
  readonly requestNo: number
  readonly deadline: Timer
  /** The peer has already sent `ready`. */
  isReady: boolean
}

export class SideConnections {
  readonly #context: HandshakeContext
  readonly #isDialer: boolean
  readonly #owner: SideConnectionsOwner
  /** Open sockets, which `close` destroys. */
  readonly #sockets = new Set<Socket>()
  #request: PendingRequest | undefined
  #early: EarlyConnection | undefined
  /** Aborts the connect, handshake or wait for `ready` of the current request. */
  #cancelAttempt: () => void = () => {}
  #isClosed = false

  constructor(context: HandshakeContext, isDialer: boolean, owner: SideConnectionsOwner) {
    this.#context = context
    this.#isDialer = isDialer
    this.#owner = owner
  }

  /** Implements `PeerLink.openSide`. */
  open(link: Link, request: SideRequest): () => void {
    this.#cancelRequest()
    const { clock } = this.#context
    const timedOut = 'the side connection for the state transfer timed out'
    const deadline = clock.setTimer(requestTimeoutMs, () => this.#fail(pending, timedOut))
    const { incarnation } = link.hello
    const pending: PendingRequest = {
      requestNo: request.requestNo,
      end: request.end,
      opened: (side) => request.opened(side),
      failed: (reason) => request.failed(reason),
      incarnation,
      deadline,
    }
    this.#request = pending
    // Deferred because `openSide` must not invoke callbacks.
    clock.defer(() => {
      if (this.#request !== pending) return
      if (this.#isDialer) this.#dial(link, pending)
      else this.#claimEarly(pending)
    })
    return () => {
      if (this.#request === pending) this.#cancelRequest()
    }
  }

  /** Handles an incoming side connection that has completed the handshake. */
  arrived(connection: PacketSocket, incarnation: Incarnation, requestNo: number): void {
    const request = this.#request
    if (this.#isClosed || this.#isDialer) return this.#refuse(connection)
    if (request !== undefined && matches(request, incarnation, requestNo))
      return this.#exchangeReady(request, connection)
    if (this.#early !== undefined) this.#refuseEarly()
    const deadline = this.#context.clock.setTimer(unclaimedTimeoutMs, () => this.#refuseEarly())
    const early: EarlyConnection = { connection, incarnation, requestNo, deadline, isReady: false }
    this.#early = early
    connection.receiver = {
      body: (body) => {
        early.isReady = isReady(body)
      },
      fault: () => {},
      drained: () => {},
      ended: () => {
        if (this.#early === early) this.#refuseEarly()
      },
    }
  }

  linkDown(): void {
    this.#cancelRequest()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRequest()
    this.#early?.deadline.clear()
    this.#early?.connection.destroy()
    this.#early = undefined
    for (const socket of this.#sockets) socket.destroy()
  }

  #claimEarly(request: PendingRequest): void {
    const early = this.#early
    if (early === undefined) return
    if (!matches(request, early.incarnation, early.requestNo)) return this.#refuseEarly()
    this.#early = undefined
    early.deadline.clear()
    if (early.isReady && request.end === 'receiver') this.#openStream(request, early.connection)
    else this.#exchangeReady(request, early.connection)
  }

  #dial(link: Link, request: PendingRequest): void {
    const { host, port } = link.remote
    const socket = connect({ host, port })
    this.#track(socket)
    this.#cancelAttempt = () => socket.destroy()
    const notAccepted = 'the peer did not accept the side connection for the state transfer'
    socket.once('close', () => this.#fail(request, notAccepted))
    // The close handler reports the failure.
    socket.on('error', () => {})
    socket.once('connect', () => {
      if (this.#request !== request) return
      const context: HandshakeContext = { ...this.#context, requestNo: request.requestNo }
      const handshake = new Handshake(socket, 'dialer', context, (outcome) => {
        if (outcome.kind !== 'accepted') return this.#fail(request, notAccepted)
        const { connection, hello } = outcome
        const isWanted = this.#request === request && hello.incarnation === request.incarnation
        if (isWanted && connection instanceof PacketSocket)
          return this.#exchangeReady(request, connection)
        connection.destroy()
        this.#fail(request, 'the side connection reached a different process than the data link')
      })
      this.#cancelAttempt = () => handshake.cancel()
    })
  }

  /** The sender opens at once, which sends `ready`. The receiver waits for that packet. */
  #exchangeReady(request: PendingRequest, connection: PacketSocket): void {
    this.#cancelAttempt = () => connection.destroy()
    if (request.end === 'sender') return this.#openStream(request, connection)
    const ended = (): void =>
      this.#fail(request, 'the side connection for the state transfer was interrupted')
    connection.receiver = {
      body: (body) => {
        if (isReady(body)) this.#openStream(request, connection)
        else ended()
      },
      fault: ended,
      drained: () => {},
      ended,
    }
  }

  #openStream(request: PendingRequest, connection: PacketSocket): void {
    if (this.#request !== request) return connection.destroy()
    const socket = connection.release()
    this.#track(socket)
    const side = new SideSocket(socket)
    if (request.end === 'sender') side.write(encodeReady())
    this.#request = undefined
    // The requester owns the socket now, so cancelling a later request must not close it.
    this.#cancelAttempt = () => {}
    request.deadline.clear()
    this.#owner.opened()
    request.opened(side)
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  #fail(request: PendingRequest, reason: string): void {
    if (this.#request !== request) return
    this.#cancelRequest()
    request.failed(reason)
  }

  /** Ends the current request, if any, without calling its callbacks. */
  #cancelRequest(): void {
    const request = this.#request
    if (request === undefined) return
    this.#request = undefined
    request.deadline.clear()
    const cancelAttempt = this.#cancelAttempt
    this.#cancelAttempt = () => {}
    cancelAttempt()
  }

  #refuseEarly(): void {
    const early = this.#early
    if (early === undefined) return
    this.#early = undefined
    early.deadline.clear()
    this.#refuse(early.connection)
  }

  #refuse(connection: PacketSocket): void {
    this.#owner.refused()
    connection.destroy()
  }
}

function matches(request: PendingRequest, incarnation: Incarnation, requestNo: number): boolean {
  return request.incarnation === incarnation && request.requestNo === requestNo
}

/**
 * An authenticated socket as the byte stream of one state transfer.
 *
 * For plain TCP it exposes the file descriptor, so that a native thread can move the bytes. Node.js
 * must then stop reading before the peer is allowed to send. Neither has a public API, so if the
 * internals are not as expected, or with TLS, the bytes pass through JavaScript instead.
 */
class SideSocket implements SideStream {
  readonly descriptor: number | undefined
  readonly #socket: Socket
  #needsDrain = false

  /** `socket` must be paused. */
  constructor(socket: Socket) {
    this.#socket = socket
    this.descriptor = socket instanceof TLSSocket ? undefined : takeDescriptor(socket)
  }

  open(handlers: SideHandlers): void {
    const socket = this.#socket
    let reason = 'the remote end closed the connection'
    socket.on('data', (bytes: Buffer) => handlers.data(bytes))
    socket.on('drain', () => {
      if (!this.#needsDrain) return
      this.#needsDrain = false
      handlers.drained()
    })
    socket.on('error', (error: Error) => {
      reason = error.message
    })
    const ended = (): void => {
      if (socket.listenerCount('data') === 0) return
      socket.removeAllListeners('data')
      handlers.ended(reason)
      socket.destroy()
    }
    socket.once('end', ended)
    socket.once('close', ended)
    socket.resume()
  }

  write(bytes: Uint8Array): boolean {
    this.#socket.write(bytes)
    const isAbove = this.#socket.writableLength > highWaterBytes && this.#socket.writableNeedDrain
    this.#needsDrain ||= isAbove
    return !isAbove
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  close(): void {
    this.#socket.removeAllListeners('data')
    this.#socket.destroy()
  }
}
