/**
 * From a fresh connection to a proven member of the pair, or to a refusal; each within a second and
 * 16 KiB.
 *
 * First TLS where there is a secret, then the hello, then certificates where the members have them.
 * The side that dialled speaks first; the side that was dialled answers only to the right name of
 * the pair, so a stranger learns nothing but that a port is open. Whoever fits nearly is told why
 * not, so that both sides report the same sentence.
 *
 *     dialer    hello ─────────►           ─► (certificates) ─► accept, side, or refusal
 *     listener           ─► hello, or refusal                                ─► welcome
 *
 * It must not know of links, retries or events: it ends in one outcome.
 */

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import {
  decodeHello,
  decodeRefusal,
  decodeSide,
  encodeAccept,
  encodeHello,
  encodeRefusal,
  encodeSide,
  type Hello,
  isAccept,
  type Misfit,
  misfitOf,
} from '../wire/hello.js'
import { handshakeBytes } from '../wire/limits.js'
import type { PacketFault } from '../wire/packet.js'
import { mustShow } from '../wire/settings.js'
import { CertificateExchange, type Side } from './certificate-exchange.js'
import type { Certificates } from './certificates.js'
import { type PacketReceiver, PacketSocket } from './channel.js'
import { type Secured, type Security, secureAsDialer, secureAsListener } from './tls.js'

// A handshake takes four one-way trips and about a millisecond of work: a second is ample across a
// continent, and a silent connector holds its place no longer.
const deadlineMs = millis(1_000)

/** What every greeting of one member needs. */
export interface HandshakeContext {
  readonly own: Hello
  readonly security: Security | undefined
  /** `own` says so. They are shown inside of what the secret has opened. */
  readonly certificates: Certificates | undefined
  readonly clock: ClockPort
  /** Of who dials: the load that the connection is for; undefined: it is to be the link. */
  readonly ask?: number
}

/** How a greeting ends. */
export type HandshakeOutcome =
  /**
   * The other side belongs to us. Its packets come to `channel.receiver`, which must be set within
   * the call.
   */
  | {
      readonly kind: 'welcome'
      readonly channel: PacketSocket
      readonly hello: Hello
      /** The load that the connection is for; undefined: it is to be the link. */
      readonly ask: number | undefined
      /** By which of the own secrets it has proved itself, from 0; of no meaning without one. */
      readonly secret: number
    }
  /** It spoke our protocol, or tried our kind of key, and does not fit. */
  | { readonly kind: 'refused'; readonly misfit: Misfit }
  /** It did not speak our protocol, or broke off. */
  | { readonly kind: 'broken'; readonly how: 'closed' | 'garbage' | 'too-slow' | 'given-up' }

const secretMisfit: Misfit = {
  code: 'ERR_HOTPAIR_PEER_SECRET',
  message: 'the secrets of the two sides differ, or the names of their pairs',
}

/** One connection that is not yet let in. */
export class Handshake implements PacketReceiver {
  readonly #raw: Socket
  readonly #side: Side
  readonly #context: HandshakeContext
  readonly #done: (outcome: HandshakeOutcome) => void
  readonly #deadline: Timer
  #channel: PacketSocket | undefined
  // What the other side has said, once it was found to fit.
  #hello: Hello | undefined
  #hasSpoken = false
  #secured: Secured | undefined
  #certification: CertificateExchange | undefined
  // All that must be proved is: what the connection is for may be said.
  #isProved = false
  #isReleased = false
  #isSettled = false

  /**
   * `raw` is connected and nobody has read from it. `done` is called once, never within this call.
   */
  constructor(
    raw: Socket,
    side: Side,
    context: HandshakeContext,
    done: (outcome: HandshakeOutcome) => void,
  ) {
    this.#raw = raw
    this.#side = side
    this.#context = context
    this.#done = done
    this.#deadline = context.clock.setTimer(deadlineMs, () => this.#break('too-slow'))
    raw.setNoDelay(true)
    // A member that vanished with its host sends no end: the kernel then finds out, in some ten
    // seconds.
    raw.setKeepAlive(true, 1_000)
    // What is wrong is told by the channel or by TLS; without a listener an error would end the
    // process.
    raw.on('error', () => {})
    if (context.security === undefined) this.#speak(raw)
    else this.#secure(context.security)
  }

  /** Whether the other side has sent anything at all. */
  get hasHeard(): boolean {
    return this.#raw.bytesRead > 0
  }

  /** Ends it from outside. */
  giveUp(): void {
    this.#break('given-up')
  }

  #secure(security: Security): void {
    const secureAs = this.#side === 'dialer' ? secureAsDialer : secureAsListener
    secureAs(this.#raw, security, (outcome) => {
      if (this.#isSettled) return
      if (typeof outcome !== 'string') this.#speakSecurely(outcome)
      else if (outcome === 'wrong-secret') this.#settle({ kind: 'refused', misfit: secretMisfit })
      else this.#break(outcome === 'ended' ? 'closed' : 'garbage')
    })
  }

  #speakSecurely(secured: Secured): void {
    this.#secured = secured
    this.#speak(secured.socket)
  }

  #speak(socket: Socket): void {
    this.#channel = new PacketSocket(socket, handshakeBytes, this.#context.clock, this)
    if (this.#side === 'dialer') this.#say(encodeHello(this.#context.own))
  }

  body(body: Uint8Array): void {
    const misfit = this.#hasSpoken ? decodeRefusal(body) : undefined
    if (misfit !== undefined) this.#settle({ kind: 'refused', misfit })
    else if (this.#hello === undefined) this.#onHello(decodeHello(body))
    else if (!this.#isProved) this.#certification?.take(body)
    else if (isAccept(body)) this.#welcome(this.#hello, undefined)
    else this.#onSide(this.#hello, decodeSide(body))
  }

  #onHello(hello: Hello | undefined): void {
    if (hello === undefined) {
      this.#break('garbage')
      return
    }
    const misfit = misfitOf(this.#context.own, hello)
    if (misfit !== undefined) {
      this.#refuse(misfit)
      return
    }
    this.#hello = hello
    if (this.#side === 'listener') this.#say(encodeHello(this.#context.own))
    const { certificates } = this.#context
    const around = this.#secured?.socket
    if (!mustShow(this.#context.own, hello)) this.#proved(hello)
    // Certificates prove hosts. That they are of this pair only the secret does.
    else if (certificates === undefined || around === undefined) this.#break('garbage')
    else this.#certify(hello, certificates, around)
  }

  #certify(hello: Hello, certificates: Certificates, around: TLSSocket): void {
    const { current: credentials, expected } = certificates
    const say = (packet: Uint8Array): void => this.#say(packet)
    const options = { side: this.#side, credentials, expected, around, say }
    this.#certification = new CertificateExchange(options, (outcome) => {
      if (outcome === 'proved') this.#proved(hello)
      else if (outcome === 'garbage') this.#break('garbage')
      else this.#refuse(outcome)
    })
  }

  // Whoever dials says what for; the other side waits for that.
  #proved(hello: Hello): void {
    this.#isProved = true
    if (this.#side === 'listener') return
    const { ask } = this.#context
    this.#say(ask === undefined ? encodeAccept() : encodeSide(ask))
    this.#welcome(hello, ask)
  }

  #onSide(hello: Hello, ask: number | undefined): void {
    if (ask === undefined) this.#break('garbage')
    else this.#welcome(hello, ask)
  }

  fault(_: PacketFault): void {
    this.#break('garbage')
  }

  drained(): void {}

  ended(): void {
    this.#break('closed')
  }

  #refuse(misfit: Misfit): void {
    // One of another pair learns nothing.
    if (misfit.code !== 'ERR_HOTPAIR_PEER_PAIR') {
      this.#say(encodeRefusal(misfit))
      this.#release()?.finish()
    }
    this.#settle({ kind: 'refused', misfit })
  }

  #welcome(hello: Hello, ask: number | undefined): void {
    const channel = this.#release()
    if (channel === undefined) return
    this.#settle({ kind: 'welcome', channel, hello, ask, secret: this.#secured?.secret ?? 0 })
  }

  #say(packet: Uint8Array): void {
    this.#hasSpoken = true
    this.#channel?.write(packet)
  }

  // The connection outlives this greeting.
  #release(): PacketSocket | undefined {
    const channel = this.#channel
    this.#channel = undefined
    this.#isReleased = channel !== undefined
    return channel
  }

  #break(how: 'closed' | 'garbage' | 'too-slow' | 'given-up'): void {
    this.#settle({ kind: 'broken', how })
  }

  #settle(outcome: HandshakeOutcome): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#deadline.clear()
    this.#certification?.close()
    if (!this.#isReleased) {
      this.#channel?.destroy()
      this.#raw.destroy()
    }
    this.#done(outcome)
  }
}
