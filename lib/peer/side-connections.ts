/**
 * Side connections beside the link: one at a time is wished for, by both ends, and opened by the
 * member that dials.
 *
 * The other end may be the quicker one: who is proved to be the peer of the link and comes before
 * he is wished for waits for a moment, one at most. Whoever is not wished for then, for another
 * load or of another incarnation, is closed. When both are met, the sender of the load stops
 * reading and says `ready`; by then nothing is under way that this layer would have to read.
 */

import { connect, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Timer } from '../ports/clock.js'
import type { SideRequest } from '../ports/peer.js'
import type { SideHandlers, SideStream } from '../ports/region.js'
import { type Incarnation, millis } from '../util/branded.js'
import { encodeReady, isReady } from '../wire/hello.js'
import type { PacketSocket } from './channel.js'
import { Handshake, type HandshakeContext } from './handshake.js'
import type { Link } from './link.js'

/**
 * Longest until a wish is fulfilled. A greeting is through in a second; the other end may be in the
 * middle of something that blocks it, and each failed load costs a wait before the next.
 */
const wishMs = millis(5_000)

/** How long one who was not wished for is kept: a round trip, and a loaded machine. */
const earlyMs = millis(2_000)

export interface SideConnectionsOwner {
  opened(): void
  /** Somebody came who is not wished for. */
  refused(): void
}

interface Wish extends SideRequest {
  readonly incarnation: Incarnation
  readonly deadline: Timer
}

interface Early {
  readonly channel: PacketSocket
  readonly incarnation: Incarnation
  readonly ask: number
  readonly deadline: Timer
  /** It has said so already. */
  isReady: boolean
}

export class SideConnections {
  readonly #context: HandshakeContext
  readonly #isDialler: boolean
  readonly #owner: SideConnectionsOwner
  /** All that are not yet closed. */
  readonly #sockets = new Set<Socket>()
  #wish: Wish | undefined
  #early: Early | undefined
  /** Ends what is under way for the wish. */
  #giveUp: () => void = () => {}
  #isClosed = false

  constructor(context: HandshakeContext, isDialler: boolean, owner: SideConnectionsOwner) {
    this.#context = context
    this.#isDialler = isDialler
    this.#owner = owner
  }

  /** `PeerLink.openSide`. */
  wish(link: Link, wish: SideRequest): () => void {
    this.#drop()
    const { clock } = this.#context
    const late = 'the side connection of the load did not come up in time'
    const deadline = clock.setTimer(wishMs, () => this.#fail(mine, late))
    const { incarnation } = link.hello
    const mine: Wish = {
      ask: wish.ask,
      end: wish.end,
      opened: (side) => wish.opened(side),
      failed: (reason) => wish.failed(reason),
      incarnation,
      deadline,
    }
    this.#wish = mine
    // Nothing is told within this call.
    clock.defer(() => {
      if (this.#wish !== mine) return
      if (this.#isDialler) this.#dial(link, mine)
      else this.#meetEarly(mine)
    })
    return () => {
      if (this.#wish === mine) this.#drop()
    }
  }

  /** Somebody who is proved to be of the pair has come for the load `ask`. */
  arrived(channel: PacketSocket, incarnation: Incarnation, ask: number): void {
    const wish = this.#wish
    if (this.#isClosed || this.#isDialler) return this.#refuse(channel)
    if (wish !== undefined && isFor(wish, incarnation, ask)) return this.#meet(wish, channel)
    if (this.#early !== undefined) this.#refuseEarly()
    const deadline = this.#context.clock.setTimer(earlyMs, () => this.#refuseEarly())
    const early: Early = { channel, incarnation, ask, deadline, isReady: false }
    this.#early = early
    channel.receiver = {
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
    this.#drop()
  }

  close(): void {
    this.#isClosed = true
    this.#drop()
    this.#early?.deadline.clear()
    this.#early?.channel.destroy()
    this.#early = undefined
    for (const socket of this.#sockets) socket.destroy()
  }

  #meetEarly(wish: Wish): void {
    const early = this.#early
    if (early === undefined) return
    if (!isFor(wish, early.incarnation, early.ask)) return this.#refuseEarly()
    this.#early = undefined
    early.deadline.clear()
    if (early.isReady && wish.end === 'receiver') this.#open(wish, early.channel)
    else this.#meet(wish, early.channel)
  }

  #dial(link: Link, wish: Wish): void {
    const { host, port } = link.remote
    const socket = connect({ host, port })
    this.#keep(socket)
    this.#giveUp = () => socket.destroy()
    const away = 'the side connection of the load was not taken'
    socket.once('close', () => this.#fail(wish, away))
    // What is wrong shows when it closes.
    socket.on('error', () => {})
    socket.once('connect', () => {
      if (this.#wish !== wish) return
      const context: HandshakeContext = { ...this.#context, ask: wish.ask }
      const greeting = new Handshake(socket, 'dialer', context, (outcome) => {
        if (outcome.kind !== 'welcome') return this.#fail(wish, away)
        if (this.#wish === wish && outcome.hello.incarnation === wish.incarnation) {
          return this.#meet(wish, outcome.channel)
        }
        outcome.channel.destroy()
        this.#fail(wish, 'another process answered where the link leads')
      })
      this.#giveUp = () => greeting.giveUp()
    })
  }

  /** Both ends want it: who sends says that he is ready, who receives waits for that. */
  #meet(wish: Wish, channel: PacketSocket): void {
    this.#giveUp = () => channel.destroy()
    if (wish.end === 'sender') return this.#open(wish, channel)
    const ended = (): void => this.#fail(wish, 'the side connection of the load broke off')
    channel.receiver = {
      body: (body) => {
        if (isReady(body)) this.#open(wish, channel)
        else ended()
      },
      fault: ended,
      drained: () => {},
      ended,
    }
  }

  #open(wish: Wish, channel: PacketSocket): void {
    if (this.#wish !== wish) return channel.destroy()
    const socket = channel.release()
    this.#keep(socket)
    const side = new SideSocket(socket)
    if (wish.end === 'sender') side.write(encodeReady())
    this.#wish = undefined
    // It is the wisher's from here on, whatever becomes of the next wish.
    this.#giveUp = () => {}
    wish.deadline.clear()
    this.#owner.opened()
    wish.opened(side)
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  #fail(wish: Wish, reason: string): void {
    if (this.#wish !== wish) return
    this.#drop()
    wish.failed(reason)
  }

  /** The wish is over, and nothing of it is left. */
  #drop(): void {
    const wish = this.#wish
    if (wish === undefined) return
    this.#wish = undefined
    wish.deadline.clear()
    const giveUp = this.#giveUp
    this.#giveUp = () => {}
    giveUp()
  }

  #refuseEarly(): void {
    const early = this.#early
    if (early === undefined) return
    this.#early = undefined
    early.deadline.clear()
    this.#refuse(early.channel)
  }

  #refuse(channel: PacketSocket): void {
    this.#owner.refused()
    channel.destroy()
  }
}

function isFor(wish: Wish, incarnation: Incarnation, ask: number): boolean {
  return wish.incarnation === incarnation && wish.ask === ask
}

/* MERGED side-socket.ts:
 * A socket that was proved to be the other member's, given away as the stream of one load.
 *
 * Of a plain TCP connection the descriptor can be had, so that a native thread moves the bytes:
 * this process then stops reading, before the other side is told that it may send. The platform has
 * no public way to either; where its inner one is not as expected, and through TLS, the bytes pass
 * through here.
 */

/** Bytes that may wait to be written: what a line of 10 Gbit/s takes in some milliseconds. */
const highWaterBytes = 4_194_304

export class SideSocket implements SideStream {
  readonly descriptor: number | undefined
  readonly #socket: Socket
  #isHeldBack = false

  /** Requires: `socket` is paused. */
  constructor(socket: Socket) {
    this.#socket = socket
    this.descriptor = socket instanceof TLSSocket ? undefined : takeDescriptor(socket)
  }

  open(handlers: SideHandlers): void {
    const socket = this.#socket
    let reason = 'the other side closed the connection'
    socket.on('data', (bytes: Buffer) => handlers.data(bytes))
    socket.on('drain', () => {
      if (!this.#isHeldBack) return
      this.#isHeldBack = false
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
    this.#isHeldBack ||= isAbove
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

/** Has the platform read no more from `socket`; its descriptor, or undefined if it will not. */
function takeDescriptor(socket: Socket): number | undefined {
  const handle: unknown = Reflect.get(socket, '_handle')
  if (typeof handle !== 'object' || handle === null) return undefined
  const descriptor: unknown = Reflect.get(handle, 'fd')
  const readStop: unknown = Reflect.get(handle, 'readStop')
  if (typeof descriptor !== 'number' || descriptor < 0) return undefined
  if (typeof readStop !== 'function' || Reflect.apply(readStop, handle, []) !== 0) return undefined
  // It would begin again by itself where it does not believe that it reads.
  Reflect.set(handle, 'reading', true)
  return descriptor
}
