/**
 * Authenticates a new connection as a member of the pair, within 16 KiB and one second per step.
 *
 * The steps are TLS (with a secret), the hello exchange and the certificate exchange (with
 * certificates). The dialer sends first, and the listener answers only a hello with the right pair
 * name, so an unauthenticated client learns only that the port is open. Any other incompatibility
 * is sent back as a refusal, so that both members report the same message.
 *
 *     dialer    hello ─────────►           ─► (certificates) ─► accept, side, or refusal
 *     listener           ─► hello, or refusal                                ─► accepted
 *
 * If both offer a native link, the dialer ends with `upgrade`, and the listener with `accept`.
 */

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import {
  checkCompatibility,
  decodeHello,
  decodeRefusal,
  decodeSide,
  encodeAccept,
  encodeHello,
  encodeRefusal,
  encodeSide,
  type Hello,
  isAccept,
  isUpgrade,
  type Refusal,
} from '../wire/hello.js'
import { maxHandshakeBytes } from '../wire/limits.js'
import { needsCertificates } from '../wire/settings.js'
import { CertificateExchange, type Side } from './certificate-exchange.js'
import type { Certificates } from './certificates.js'
import type { PacketReceiver } from './connection.js'
import type { NativeConnection } from './native-connection.js'
import type { NativeUpgrade } from './native-upgrade.js'
import { PacketSocket } from './packet-socket.js'
import { type PreSharedKeys, type Secured, secureAsDialer, secureAsListener } from './tls.js'

// A step is one or two round trips. Only the first is open to a client without the secret, so this
// also bounds how long that occupies an admission slot.
const timeoutMs = millis(1_000)

/** Shared by all handshakes of one member. */
export interface HandshakeContext {
  readonly localHello: Hello
  readonly preSharedKeys: PreSharedKeys | undefined
  /** Announced in `localHello`, and exchanged inside the TLS connection. */
  readonly certificates: Certificates | undefined
  readonly clock: ClockPort
  /** Set if `localHello` offers a native link. */
  readonly upgrade?: NativeUpgrade | undefined
  /** Dialer only: the state transfer request of a side connection. Undefined for the link. */
  readonly requestNo?: number
}

type AbortCause = 'closed' | 'malformed' | 'timeout' | 'cancelled'

export type HandshakeOutcome =
  /** The remote end is the peer. The callback must set `connection.receiver` before it returns. */
  | {
      readonly kind: 'accepted'
      /** Only the link can be native. */
      readonly connection: PacketSocket | NativeConnection
      readonly hello: Hello
      /** The state transfer request of a side connection. Undefined for the link. */
      readonly requestNo: number | undefined
      /** Index of the local secret that authenticated the peer; 0 without secrets. */
      readonly secretIndex: number
    }
  /** The remote end uses this protocol or its kind of key, but is incompatible. */
  | { readonly kind: 'refused'; readonly refusal: Refusal }
  /** The remote end does not use this protocol, or the handshake did not complete. */
  | { readonly kind: 'aborted'; readonly cause: AbortCause }

const wrongSecret: Refusal = {
  code: 'ERR_HOTPAIR_PEER_SECRET',
  message: 'the members have different secrets or pair names; configure the same on both',
}

/** The handshake of one connection. It ends in exactly one outcome and never retries. */
export class Handshake implements PacketReceiver {
  readonly #raw: Socket
  readonly #side: Side
  readonly #context: HandshakeContext
  readonly #done: (outcome: HandshakeOutcome) => void
  #deadline: Timer | undefined
  #connection: PacketSocket | NativeConnection | undefined
  // Set once the peer's hello has passed the compatibility check.
  #peerHello: Hello | undefined
  #hasSent = false
  #secured: Secured | undefined
  #certificateExchange: CertificateExchange | undefined
  // Once set, the only packet left is `accept`, `upgrade` or `side`.
  #isAuthenticated = false
  #isReleased = false
  #isSettled = false

  /** `raw` must be connected and unread. `done` is called once, asynchronously. */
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
    this.#beginStep()
    raw.setNoDelay(true)
    // A crashed host sends no FIN. With keepalive the kernel notices in about ten seconds.
    raw.setKeepAlive(true, 1_000)
    // The packet socket or TLS reports errors. An unhandled one here would end the process.
    raw.on('error', () => {})
    if (context.preSharedKeys === undefined) this.#startHello(raw)
    else this.#secure(context.preSharedKeys)
  }

  get hasReceivedData(): boolean {
    return this.#raw.bytesRead > 0
  }

  /** Aborts the handshake. Unless it has already ended, `done` is called synchronously. */
  cancel(): void {
    this.#abort('cancelled')
  }

  #beginStep(): void {
    this.#deadline?.clear()
    this.#deadline = this.#context.clock.setTimer(timeoutMs, () => this.#abort('timeout'))
  }

  #secure(preSharedKeys: PreSharedKeys): void {
    const secureAs = this.#side === 'dialer' ? secureAsDialer : secureAsListener
    secureAs(this.#raw, preSharedKeys, (outcome) => {
      if (this.#isSettled) return
      if (typeof outcome !== 'string') this.#onSecured(outcome)
      else if (outcome === 'wrong-secret') this.#settle({ kind: 'refused', refusal: wrongSecret })
      else this.#abort(outcome === 'ended' ? 'closed' : 'malformed')
    })
  }

  #onSecured(secured: Secured): void {
    this.#secured = secured
    this.#beginStep()
    this.#startHello(secured.socket)
  }

  #startHello(socket: Socket): void {
    this.#connection = new PacketSocket(socket, maxHandshakeBytes, this.#context.clock, this)
    if (this.#side === 'dialer') this.#send(encodeHello(this.#context.localHello))
  }

  body(body: Uint8Array): void {
    const refusal = this.#hasSent ? decodeRefusal(body) : undefined
    if (refusal !== undefined) this.#settle({ kind: 'refused', refusal })
    else if (this.#peerHello === undefined) this.#onHello(decodeHello(body))
    else if (!this.#isAuthenticated) this.#certificateExchange?.receive(body)
    else if (isAccept(body)) this.#accept(this.#peerHello, undefined)
    else if (this.#side === 'dialer') this.#abort('malformed')
    else if (isUpgrade(body) && this.#peerHello.member === 'b') this.#upgrade(this.#peerHello)
    else this.#onSide(this.#peerHello, decodeSide(body))
  }

  #onHello(hello: Hello | undefined): void {
    if (hello === undefined) {
      this.#abort('malformed')
      return
    }
    const refusal = checkCompatibility(this.#context.localHello, hello)
    if (refusal !== undefined) {
      this.#refuse(refusal)
      return
    }
    this.#peerHello = hello
    this.#beginStep()
    if (this.#side === 'listener') this.#send(encodeHello(this.#context.localHello))
    const { certificates } = this.#context
    const outer = this.#secured?.socket
    if (!needsCertificates(this.#context.localHello, hello)) this.#onAuthenticated(hello)
    // Certificates identify hosts. Only the secret proves membership of the pair.
    else if (certificates === undefined || outer === undefined) this.#abort('malformed')
    else this.#exchangeCertificates(hello, certificates, outer)
  }

  #exchangeCertificates(hello: Hello, certificates: Certificates, outer: TLSSocket): void {
    const { current: credentials, expected } = certificates
    const send = (packet: Uint8Array): void => this.#send(packet)
    const options = { side: this.#side, credentials, expected, outer, send }
    this.#certificateExchange = new CertificateExchange(options, (outcome) => {
      if (outcome === 'authenticated') this.#onAuthenticated(hello)
      else if (outcome === 'malformed') this.#abort('malformed')
      else this.#refuse(outcome)
    })
  }

  // The dialer now states the purpose of the connection, and the listener waits for that.
  #onAuthenticated(hello: Hello): void {
    this.#isAuthenticated = true
    this.#beginStep()
    if (this.#side === 'listener') return
    const { requestNo, upgrade } = this.#context
    if (requestNo === undefined && upgrade?.shouldRequest(hello)) return this.#upgrade(hello)
    this.#send(requestNo === undefined ? encodeAccept() : encodeSide(requestNo))
    this.#accept(hello, requestNo)
  }

  #upgrade(peer: Hello): void {
    const { upgrade } = this.#context
    const stream = this.#connection
    if (upgrade === undefined || !(stream instanceof PacketSocket)) return this.#abort('malformed')
    this.#certificateExchange?.close()
    upgrade.run(stream, { peer, receiver: this }, (connection) => {
      if (connection === undefined) return this.#abort('closed')
      this.#connection = connection
      if (this.#side === 'dialer') return
      this.#send(encodeAccept())
      this.#accept(peer, undefined)
    })
  }

  #onSide(hello: Hello, requestNo: number | undefined): void {
    if (requestNo === undefined) this.#abort('malformed')
    else this.#accept(hello, requestNo)
  }

  fault(): void {
    this.#abort('malformed')
  }

  drained(): void {}

  ended(): void {
    this.#abort('closed')
  }

  #refuse(refusal: Refusal): void {
    // A member of another pair gets no reply.
    if (refusal.code !== 'ERR_HOTPAIR_PEER_PAIR') {
      this.#send(encodeRefusal(refusal))
      this.#release()?.finish()
    }
    this.#settle({ kind: 'refused', refusal })
  }

  #accept(hello: Hello, requestNo: number | undefined): void {
    const connection = this.#release()
    if (connection === undefined) return
    this.#settle({
      kind: 'accepted',
      connection,
      hello,
      requestNo,
      secretIndex: this.#secured?.secretIndex ?? 0,
    })
  }

  #send(packet: Uint8Array): void {
    this.#hasSent = true
    this.#connection?.write(packet)
  }

  // Takes the connection out of the handshake, so that `#settle` leaves it open.
  #release(): PacketSocket | NativeConnection | undefined {
    const connection = this.#connection
    this.#connection = undefined
    this.#isReleased = connection !== undefined
    return connection
  }

  #abort(cause: AbortCause): void {
    this.#settle({ kind: 'aborted', cause })
  }

  #settle(outcome: HandshakeOutcome): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#deadline?.clear()
    this.#certificateExchange?.close()
    if (!this.#isReleased) {
      this.#connection?.destroy()
      this.#raw.destroy()
    }
    this.#done(outcome)
  }
}
