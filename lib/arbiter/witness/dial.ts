/**
 * One try to reach a witness: from its name to a connection that is let in, or to why not, within
 * one time-out. Of several addresses that its name has, the first that accepts a connection is the
 * one. It must not know of questions or of further tries.
 */

import { connect, type Socket } from 'node:net'
import type { PairError } from '../../api/errors.js'
import { type DataAddress, formatAddress, type Resolver } from '../../peer/address.js'
import { type PacketReceiver, PacketSocket } from '../../peer/channel.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type MemberId, type Millis, millis } from '../../util/branded.js'
import {
  decodeAnswer,
  encodeWitness,
  type Reason,
  witnessPacketBytes,
  witnessProtocol,
} from '../../wire/witness.js'
import { refused, unreachable } from '../failures.js'
import type { NamedKey } from './tls.js'
import { secureAsMember } from './tls.js'

/** What is needed to reach the witness of one pair. */
export interface DialOptions {
  /** The witness for people, as in failures. */
  readonly name: string
  readonly address: DataAddress
  readonly pair: string
  readonly member: MemberId
  /** Undefined: without a secret. */
  readonly key: NamedKey | undefined
  /** For the whole try. */
  readonly timeout: Millis
  readonly clock: ClockPort
  readonly resolver: Resolver
}

/** How a try ends. Packets come to `receiver`, which must be set within the call. */
export type Dialled = PacketSocket | PairError

/** A try under way. */
export class Dial implements PacketReceiver {
  readonly #options: DialOptions
  readonly #done: (outcome: Dialled) => void
  readonly #deadline: Timer
  /** Ends when the next address is tried. */
  #turn: Timer | undefined
  #raw: Socket | undefined
  #channel: PacketSocket | undefined
  #isSettled = false

  /** `done` is called once, never within this call, and not after `giveUp`. */
  constructor(options: DialOptions, done: (outcome: Dialled) => void) {
    this.#options = options
    this.#done = done
    const { clock, timeout, address, resolver } = options
    this.#deadline = clock.setTimer(timeout, () => this.#fail(`no answer within ${timeout} ms`))
    resolver.resolve(address.host).then(
      (hosts) => this.#connect(hosts, millis(timeout / Math.max(1, hosts.length))),
      (error: unknown) => this.#fail(error),
    )
  }

  giveUp(): void {
    this.#settle(undefined)
  }

  // The first of `hosts`, and after `share` of the time, or at once where it refuses, the others.
  #connect(hosts: readonly string[], share: Millis): void {
    if (this.#isSettled) return
    const { address, clock } = this.#options
    const [host = address.host, ...others] = hosts
    const raw = connect({ host, port: address.port, noDelay: true })
    this.#raw = raw
    raw.setKeepAlive(true, 1_000)
    let isConnected = false
    const failed = (why?: Error): void => {
      if (isConnected || others.length === 0) return this.#fail(why)
      // One that was too slow may fail, too, later.
      if (raw !== this.#raw) return
      this.#turn?.clear()
      raw.destroy()
      this.#connect(others, share)
    }
    if (others.length > 0) this.#turn = clock.setTimer(share, failed)
    raw.on('error', failed)
    raw.once('connect', () => {
      isConnected = true
      this.#turn?.clear()
      this.#secure(raw)
    })
  }

  #secure(raw: Socket): void {
    const { key } = this.#options
    if (key === undefined) return this.#ask(raw)
    secureAsMember(raw, key, (outcome) => {
      if (this.#isSettled) return
      if (typeof outcome !== 'string') this.#ask(outcome)
      else if (outcome === 'wrong-secret') this.#refuse('the secret is not the one it knows')
      else if (outcome === 'ended') this.#fail('it has closed the connection')
      else this.#refuse('it does not serve this pair, or is no witness')
    })
  }

  #ask(socket: Socket): void {
    const { clock, pair, member } = this.#options
    this.#channel = new PacketSocket(socket, witnessPacketBytes, clock, this)
    const ask = { type: 'ask', protocol: witnessProtocol, pair, member } as const
    this.#channel.write(encodeWitness(ask))
  }

  body(body: Uint8Array): void {
    const answer = decodeAnswer(body)
    if (answer?.type === 'refuse') this.#refuse(answer.message)
    else if (answer?.type === 'welcome') this.#settle(this.#channel)
    else this.#refuse('what answers there is no witness')
  }

  fault(): void {
    this.#refuse('what answers there is no witness')
  }

  drained(): void {}

  ended(reason: Reason['message']): void {
    this.#fail(reason)
  }

  #refuse(why: string): void {
    this.#settle(refused(this.#options.name, why))
  }

  #fail(cause: unknown): void {
    this.#settle(unreachable(this.#options.name, cause))
  }

  #settle(outcome: Dialled | undefined): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#deadline.clear()
    this.#turn?.clear()
    if (!(outcome instanceof PacketSocket)) {
      this.#channel?.destroy()
      this.#raw?.destroy()
    }
    if (outcome !== undefined) this.#done(outcome)
  }
}

/** As people read it. */
export function nameOf(address: DataAddress): string {
  return `witness ${formatAddress(address)}`
}
