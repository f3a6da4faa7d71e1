/**
 * The second proof, where members have certificates: which host is at the other end.
 *
 * The secret has opened the connection; inside of it both ends do a whole TLS 1.3 handshake with
 * certificates, as packets. Nothing is sent through what this opens. It yields one value, which
 * only its two ends know, and from that and a value of the connection around it each side computes
 * its proof. So whoever has the secret and sits between two members can hand the handshake on, and
 * is found out: the connection ends at him, and the handshake does not.
 *
 *     listener   client's hello ─►         ─► certificate, proof
 *     dialer              ─► server's part              ─► proof, and what follows
 *
 * The side that was dialled is the client, which saves a way back and forth. Certificates come last
 * because they cost most: a stranger never has this process sign anything, or read what he has
 * signed. Sessions are not resumed: each handshake has a server of its own, whose tickets nobody
 * else reads.
 */

import { timingSafeEqual } from 'node:crypto'
import { Duplex } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
import type { Credentials } from '../config/credentials.js'
import {
  decodeProof,
  decodeShown,
  encodeProof,
  encodeShown,
  type Misfit,
  proofBytes,
} from '../wire/hello.js'
import { handshakeBytes } from '../wire/limits.js'
import { type Expected, misfitOfCertificate } from './verify-certificate.js'

/** Which end of the connection this is. */
export type Side = 'dialer' | 'listener'

export interface CertificateExchangeOptions {
  readonly side: Side
  readonly credentials: Credentials
  readonly expected: Expected
  /** The connection around it, secured by the secret. */
  readonly around: TLSSocket
  readonly say: (packet: Uint8Array) => void
}

/** How it ends: both sides are proved, a certificate does not fit, or no sense was made. */
export type CertificateExchangeOutcome = 'proved' | Misfit | 'garbage'

// Names that begin so are free for private use (RFC 5705).
const use = 'EXPERIMENTAL hotpair certificate 1'

// What TLS writes at once may be longer than a packet.
const partBytes = handshakeBytes / 2

const inTheMiddle: Misfit = {
  code: 'ERR_HOTPAIR_PEER_CERTIFICATE',
  message:
    'both certificates hold, and were shown on two connections: somebody who has the secret of the pair sits between the members',
}

/** One handshake by certificates. */
export class CertificateExchange {
  readonly #options: CertificateExchangeOptions
  readonly #done: (outcome: CertificateExchangeOutcome) => void
  // What the handshake writes becomes packets, and packets are what it reads.
  readonly #wire: Duplex
  #heardBytes = 0
  #inner: TLSSocket | undefined
  // The proof of the other side may come before the last of its handshake.
  #proof: Buffer | undefined
  #isOver = false

  /** `done` is called once, never within this call. */
  constructor(
    options: CertificateExchangeOptions,
    done: (outcome: CertificateExchangeOutcome) => void,
  ) {
    this.#options = options
    this.#done = done
    this.#wire = new Duplex({
      read: () => {},
      write: (bytes: Uint8Array, _, written) => {
        this.#say(bytes)
        written()
      },
    })
    this.#wire.on('error', () => {})
    if (options.side === 'listener') this.#begin()
    else this.#answer()
  }

  /** One packet of the other side. */
  take(body: Uint8Array): void {
    const shown = decodeShown(body)
    const proof = decodeProof(body)
    this.#heardBytes += body.length
    if (this.#heardBytes > handshakeBytes) this.#end('garbage')
    else if (shown !== undefined) this.#wire.push(Buffer.from(shown))
    else if (proof === undefined || this.#proof !== undefined) this.#end('garbage')
    else {
      this.#proof = Buffer.from(proof)
      this.#compare()
    }
  }

  /** Ends it from outside; `done` is not called any more. */
  close(): void {
    this.#isOver = true
    // The handshake ends with what it reads.
    this.#wire.destroy()
  }

  #say(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length && !this.#isOver; at += partBytes) {
      this.#options.say(encodeShown(bytes.subarray(at, at + partBytes)))
    }
  }

  #begin(): void {
    const socket = connect({
      socket: this.#wire,
      secureContext: this.#options.credentials.context,
      // What is shown is judged by `misfitOfCertificate`, alike on both sides.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    })
    socket.on('error', () => this.#end('garbage'))
    socket.once('secureConnect', () => this.#shown(socket))
  }

  #answer(): void {
    const { options } = this.#options.credentials
    const server = createServer({ ...options, requestCert: true, rejectUnauthorized: false })
    server.on('tlsClientError', () => this.#end('garbage'))
    server.once('secureConnection', (socket) => {
      socket.on('error', () => this.#end('garbage'))
      this.#shown(socket)
    })
    server.emit('connection', this.#wire)
  }

  // The other side has shown what it has.
  #shown(socket: TLSSocket): void {
    if (this.#isOver) return
    const misfit = misfitOfCertificate(socket, this.#options.expected)
    if (misfit !== undefined) return this.#end(misfit)
    this.#inner = socket
    const { side, say } = this.#options
    if (side === 'listener') say(encodeProof(this.#proofOf(socket, side)))
    this.#compare()
  }

  #compare(): void {
    const socket = this.#inner
    if (this.#isOver || socket === undefined || this.#proof === undefined) return
    const { side, say } = this.#options
    const other = side === 'dialer' ? 'listener' : 'dialer'
    if (!timingSafeEqual(this.#proof, this.#proofOf(socket, other))) return this.#end(inTheMiddle)
    if (side === 'dialer') say(encodeProof(this.#proofOf(socket, side)))
    this.#end('proved')
  }

  #proofOf(socket: TLSSocket, side: Side): Buffer {
    const { around } = this.#options
    const connection = around.exportKeyingMaterial(proofBytes, `${use} around`, Buffer.alloc(0))
    return socket.exportKeyingMaterial(proofBytes, `${use} ${side}`, connection)
  }

  #end(outcome: CertificateExchangeOutcome): void {
    if (this.#isOver) return
    this.close()
    this.#done(outcome)
  }
}
