/**
 * Admission control for incoming connections that have not completed the handshake.
 *
 * At most eight are pending. A ninth evicts the oldest connection of the host that has the most.
 * The peer completes its handshake in about a millisecond, so eviction hits idle connections, and a
 * flooding host evicts its own before those of other hosts.
 *
 * A handshake costs about 0.5 ms of event loop time, so a token bucket limits how fast they start:
 * a burst of a thousand connections must not look like a hang. A connection that waits for a token
 * costs only its socket.
 */

import type { Socket } from 'node:net'
import type { Timer } from '../ports/clock.js'
import { elapsed, type Instant, millis } from '../util/branded.js'
import { Handshake, type HandshakeContext, type HandshakeOutcome } from './handshake.js'

// The peer needs one slot for the link and one for a side connection. The rest is for health probes
// and for members configured with the wrong port.
const maxPending = 8

// 400 handshakes per second take a fifth of the event loop. At twice that rate the application
// would notice a flood; at half of it a slot would be occupied for an international round trip.
const maxBurst = 8
const tokenIntervalMs = millis(2.5)

export interface AdmissionOwner {
  /** `address` is the remote host. `hasReceivedData` is false if the client sent nothing. */
  handshakeEnded(outcome: HandshakeOutcome, address: string, hasReceivedData: boolean): void
  /** A pending connection from the host `address` was closed to make room for a newer one. */
  evicted(address: string): void
}

interface PendingConnection {
  readonly socket: Socket
  readonly address: string
  /** Undefined while the connection waits for a token. */
  handshake: Handshake | undefined
}

/** The pending connections of one listener. */
export class Admission {
  readonly #context: HandshakeContext
  readonly #owner: AdmissionOwner
  // In order of arrival.
  readonly #pending = new Set<PendingConnection>()
  // Handshakes that may start, as of #refilledAt.
  #tokens = maxBurst
  #refilledAt: Instant
  #retryTimer: Timer | undefined

  constructor(context: HandshakeContext, owner: AdmissionOwner) {
    this.#context = context
    this.#owner = owner
    this.#refilledAt = context.clock.now()
  }

  /** Adds a new connection from the host `address`. Nothing may have been read from it yet. */
  add(socket: Socket, address: string): void {
    if (this.#pending.size >= maxPending) this.#evict()
    const connection: PendingConnection = { socket, address, handshake: undefined }
    this.#pending.add(connection)
    socket.on('error', () => {})
    socket.once('close', () => {
      if (connection.handshake === undefined) this.#pending.delete(connection)
    })
    this.#startHandshakes()
  }

  /** Closes all pending connections. */
  close(): void {
    this.#retryTimer?.clear()
    for (const connection of this.#pending) this.#disconnect(connection)
  }

  #startHandshakes(): void {
    this.#refill()
    for (const connection of this.#pending) {
      if (connection.handshake !== undefined) continue
      if (this.#tokens < 1) return this.#scheduleRetry()
      this.#tokens -= 1
      this.#startHandshake(connection)
    }
  }

  #refill(): void {
    const now = this.#context.clock.now()
    const newTokens = elapsed(this.#refilledAt, now) / tokenIntervalMs
    this.#tokens = Math.min(maxBurst, this.#tokens + newTokens)
    this.#refilledAt = now
  }

  #scheduleRetry(): void {
    this.#retryTimer ??= this.#context.clock.setTimer(tokenIntervalMs, () => {
      this.#retryTimer = undefined
      this.#startHandshakes()
    })
  }

  #startHandshake(connection: PendingConnection): void {
    const handshake = new Handshake(connection.socket, 'listener', this.#context, (outcome) => {
      this.#pending.delete(connection)
      this.#owner.handshakeEnded(outcome, connection.address, handshake.hasReceivedData)
    })
    connection.handshake = handshake
  }

  #evict(): void {
    const counts = new Map<string, number>()
    for (const { address } of this.#pending) counts.set(address, (counts.get(address) ?? 0) + 1)
    const maxCount = Math.max(...counts.values())
    for (const connection of this.#pending) {
      if (counts.get(connection.address) !== maxCount) continue
      this.#owner.evicted(connection.address)
      this.#disconnect(connection)
      return
    }
  }

  #disconnect(connection: PendingConnection): void {
    if (connection.handshake !== undefined) return connection.handshake.cancel()
    this.#pending.delete(connection)
    connection.socket.destroy()
  }
}
