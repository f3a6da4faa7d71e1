/**
 * One attempt to connect to a witness: DNS lookup, TCP, TLS and the protocol handshake. Each step is a
 * round trip with its own timeout, so a witness that answers requests in time can also be dialed.
 * If the host name has several addresses, the first that accepts a connection is used.
 * Requests and retries are left to the client.
 */

import { connect, type Socket } from 'node:net'
import type { PairError } from '../../api/errors.js'
import type { Resolver } from '../../peer/address.js'
import { type PacketReceiver, PacketSocket } from '../../peer/packet-socket.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { MemberId, Millis } from '../../util/branded.js'
import type { Address } from '../../util/net.js'
import {
  decodeWitnessResponse,
  encodeWitness,
  maxTailPacketBytes,
  maxWitnessPacketBytes,
  tailProtocol,
  witnessProtocol,
} from '../../wire/witness.js'
import { refusedError, unreachableError } from '../failures.js'
import { carriesPings, type PreSharedKey, secureAsMember } from './tls.js'

interface DialOptions {
  /** Identifies the witness in error messages. */
  readonly name: string
  readonly address: Address
  readonly pair: string
  readonly member: MemberId
  readonly needsTail?: boolean
  /** Undefined for a plain TCP connection. */
  readonly key: PreSharedKey | undefined
  /** For each step. */
  readonly timeout: Millis
  readonly clock: ClockPort
  readonly resolver: Resolver
}

/** The socket's `receiver` must be replaced before the callback that gets it returns. */
export type DialResult = PacketSocket | PairError

const checkAddress = 'check arbiter.witness.address'
const checkPairs = `${checkAddress} and "pairs" in the witness's configuration`

export class Dial implements PacketReceiver {
  /** Known once the attempt has succeeded. */
  carriesPings = false
  readonly #options: DialOptions
  readonly #done: (outcome: DialResult) => void
  #deadline: Timer | undefined
  #raw: Socket | undefined
  #channel: PacketSocket | undefined
  #isSettled = false

  /** `done` is called once, asynchronously, and not after `cancel`. */
  constructor(options: DialOptions, done: (outcome: DialResult) => void) {
    this.#options = options
    this.#done = done
    const { address, resolver } = options
    this.#beginStep()
    resolver.resolve(address.host).then(
      (hosts) => this.#connect(hosts),
      (error: unknown) => this.#fail(error),
    )
  }

  cancel(): void {
    this.#settle(undefined)
  }

  #beginStep(onTimeout = (reason: string) => this.#fail(reason)): void {
    const { clock, timeout } = this.#options
    this.#deadline?.clear()
    this.#deadline = clock.setTimer(timeout, () => onTimeout(`no response within ${timeout} ms`))
  }

  /** Connects to the first of `hosts`, and moves on after a failure or a timeout. */
  #connect(hosts: readonly string[]): void {
    if (this.#isSettled) return
    const { address } = this.#options
    const [host = address.host, ...others] = hosts
    const raw = connect({ host, port: address.port, noDelay: true })
    this.#raw = raw
    raw.setKeepAlive(true, 1_000)
    let isConnected = false
    const onFailure = (error: unknown): void => {
      if (isConnected || others.length === 0) return this.#fail(error)
      // Ignore a late error from an address that has already timed out.
      if (raw !== this.#raw) return
      raw.destroy()
      this.#connect(others)
    }
    this.#beginStep(onFailure)
    raw.on('error', onFailure)
    raw.once('connect', () => {
      isConnected = true
      this.#secure(raw)
    })
  }

  #secure(raw: Socket): void {
    const { key } = this.#options
    if (key === undefined) return this.#sendHandshake(raw)
    this.#beginStep()
    secureAsMember(raw, key, (outcome) => {
      if (this.#isSettled) return
      if (typeof outcome !== 'string') {
        this.carriesPings = carriesPings(outcome)
        this.#sendHandshake(outcome)
      } else if (outcome === 'wrong-secret')
        this.#refuse('wrong secret', 'give the witness and both members the same secret')
      else if (outcome === 'ended') this.#fail('the connection was closed during the TLS handshake')
      else this.#refuse('it does not serve this pair, or is not a witness', checkPairs)
    })
  }

  #sendHandshake(socket: Socket): void {
    const { clock, pair, member, needsTail } = this.#options
    const limit = needsTail ? maxTailPacketBytes : maxWitnessPacketBytes
    this.#beginStep()
    this.#channel = new PacketSocket(socket, limit, clock, this)
    const protocol = needsTail ? tailProtocol : witnessProtocol
    const ask = { type: 'ask', protocol, pair, member } as const
    this.#channel.write(encodeWitness(ask))
  }

  body(body: Uint8Array): void {
    const response = decodeWitnessResponse(body)
    const isOlder = response?.type === 'refuse' && response.code === 'ERR_HOTPAIR_PEER_VERSION'
    if (isOlder && this.#options.needsTail)
      this.#refuse(
        'storage.copies: 2 needs a witness of hotpair 0.6.0',
        'upgrade the witness first',
      )
    else if (response?.type === 'refuse')
      this.#refuse(response.message, 'check its configuration and version')
    else if (response?.type === 'welcome') this.#settle(this.#channel)
    else this.#refuse('the server is not a hotpair witness', checkAddress)
  }

  fault(): void {
    this.#refuse('the server is not a hotpair witness', checkAddress)
  }

  drained(): void {}

  ended(reason: string): void {
    this.#fail(reason)
  }

  #refuse(reason: string, remedy: string): void {
    this.#settle(refusedError(this.#options.name, reason, remedy))
  }

  #fail(cause: unknown): void {
    this.#settle(unreachableError(this.#options.name, cause))
  }

  #settle(outcome: DialResult | undefined): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#deadline?.clear()
    if (!(outcome instanceof PacketSocket)) {
      this.#channel?.destroy()
      this.#raw?.destroy()
    }
    if (outcome !== undefined) this.#done(outcome)
  }
}
