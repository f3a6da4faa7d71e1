/**
 * Mutual authentication by certificates, which identifies the host at the other end.
 *
 * The outer connection is already secured by the pair's secret. Inside it, both ends run a full TLS
 * 1.3 handshake with certificates, carried in packets. The inner session transports no data. Each
 * side derives a proof from the exporters of the inner and outer sessions (channel binding,
 * docs/PROTOCOL.md#data-link-messages). A man in the middle who has the secret can relay the inner handshake, but
 * terminates the outer session, so the proofs do not match.
 *
 *     listener   ClientHello ─►                  ─► certificate, proof
 *     dialer                 ─► server handshake                       ─► proof, accept or side
 *
 * The listener is the TLS client, which saves a round trip. Certificates come last because they
 * cost most: an unauthenticated client cannot make this process create or verify a signature.
 * Sessions are never resumed, because each exchange has its own server and ticket keys.
 */

import { timingSafeEqual } from 'node:crypto'
import { Duplex } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
import type { Credentials } from '../config/credentials.js'
import {
  decodeCertificateData,
  decodeProof,
  encodeCertificateData,
  encodeProof,
  proofBytes,
  type Refusal,
} from '../wire/hello.js'
import { maxHandshakeBytes } from '../wire/limits.js'
import { type ExpectedPeer, verifyCertificate } from './verify-certificate.js'

/** Which end of the TCP connection this member is. */
export type Side = 'dialer' | 'listener'

export interface CertificateExchangeOptions {
  readonly side: Side
  readonly credentials: Credentials
  readonly expected: ExpectedPeer
  /** The enclosing connection, secured by the secret. */
  readonly outer: TLSSocket
  readonly send: (packet: Uint8Array) => void
}

/** Both sides are authenticated, a certificate was rejected, or the peer's data was malformed. */
export type CertificateExchangeOutcome = 'authenticated' | Refusal | 'malformed'

// Part of the wire protocol. RFC 5705 reserves the prefix EXPERIMENTAL for private use.
const exporterLabel = 'EXPERIMENTAL hotpair certificate 1'

// One TLS write may exceed the packet limit, so it is split.
const fragmentBytes = maxHandshakeBytes / 2

const manInTheMiddle: Refusal = {
  code: 'ERR_HOTPAIR_PEER_CERTIFICATE',
  message:
    'both certificates are valid but were presented on different connections: a proxy or ' +
    'attacker that has the secret is between the members; remove it, or change the secret',
}

export class CertificateExchange {
  readonly #options: CertificateExchangeOptions
  readonly #done: (outcome: CertificateExchangeOutcome) => void
  // The inner session's transport: its writes become packets, and received packets are its input.
  readonly #transport: Duplex
  #receivedBytes = 0
  #inner: TLSSocket | undefined
  // May arrive before the inner handshake has completed on this side.
  #peerProof: Buffer | undefined
  #isClosed = false

  /** `done` is called once, asynchronously. */
  constructor(
    options: CertificateExchangeOptions,
    done: (outcome: CertificateExchangeOutcome) => void,
  ) {
    this.#options = options
    this.#done = done
    this.#transport = new Duplex({
      read: () => {},
      write: (bytes: Uint8Array, _, written) => {
        this.#sendFragments(bytes)
        written()
      },
    })
    this.#transport.on('error', () => {})
    if (options.side === 'listener') this.#startClient()
    else this.#startServer()
  }

  /** Handles one packet from the peer. */
  receive(body: Uint8Array): void {
    const fragment = decodeCertificateData(body)
    const proof = decodeProof(body)
    this.#receivedBytes += body.length
    if (this.#receivedBytes > maxHandshakeBytes) this.#end('malformed')
    else if (fragment !== undefined) this.#transport.push(Buffer.from(fragment))
    else if (proof === undefined || this.#peerProof !== undefined) this.#end('malformed')
    else {
      this.#peerProof = Buffer.from(proof)
      this.#verifyProof()
    }
  }

  /** Cancels the exchange without calling `done`. */
  close(): void {
    this.#isClosed = true
    // Destroying the transport also ends the inner TLS socket.
    this.#transport.destroy()
  }

  #sendFragments(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length && !this.#isClosed; at += fragmentBytes) {
      this.#options.send(encodeCertificateData(bytes.subarray(at, at + fragmentBytes)))
    }
  }

  #startClient(): void {
    const socket = connect({
      socket: this.#transport,
      secureContext: this.#options.credentials.context,
      // `verifyCertificate` does the checks, so that both sides apply the same ones.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    })
    socket.on('error', () => this.#end('malformed'))
    socket.once('secureConnect', () => this.#verifyCertificate(socket))
  }

  #startServer(): void {
    const { options } = this.#options.credentials
    const server = createServer({ ...options, requestCert: true, rejectUnauthorized: false })
    server.on('tlsClientError', () => this.#end('malformed'))
    server.once('secureConnection', (socket) => {
      socket.on('error', () => this.#end('malformed'))
      this.#verifyCertificate(socket)
    })
    server.emit('connection', this.#transport)
  }

  #verifyCertificate(socket: TLSSocket): void {
    if (this.#isClosed) return
    const refusal = verifyCertificate(socket, this.#options.expected)
    if (refusal !== undefined) return this.#end(refusal)
    this.#inner = socket
    const { side, send } = this.#options
    if (side === 'listener') send(encodeProof(this.#proofOf(socket, side)))
    this.#verifyProof()
  }

  #verifyProof(): void {
    const socket = this.#inner
    if (this.#isClosed || socket === undefined || this.#peerProof === undefined) return
    const { side, send } = this.#options
    const peerSide = side === 'dialer' ? 'listener' : 'dialer'
    if (!timingSafeEqual(this.#peerProof, this.#proofOf(socket, peerSide)))
      return this.#end(manInTheMiddle)
    if (side === 'dialer') send(encodeProof(this.#proofOf(socket, side)))
    this.#end('authenticated')
  }

  #proofOf(socket: TLSSocket, side: Side): Buffer {
    const { outer } = this.#options
    const outerBinding = outer.exportKeyingMaterial(
      proofBytes,
      `${exporterLabel} around`,
      Buffer.alloc(0),
    )
    return socket.exportKeyingMaterial(proofBytes, `${exporterLabel} ${side}`, outerBinding)
  }

  #end(outcome: CertificateExchangeOutcome): void {
    if (this.#isClosed) return
    this.close()
    this.#done(outcome)
  }
}
