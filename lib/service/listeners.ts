/** The listening sockets of a service: one for `hotpair/client`, and one for HTTP. */

import { createServer as createHttpServer, type RequestListener } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { createServer, type Server, type Socket } from 'node:net'
import {
  createServer as createTlsServer,
  type SecureContextOptions,
  Server as TlsServer,
} from 'node:tls'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { type Address, boundAddress, formatAddress, listen } from '../util/net.js'
import type { Access } from './options.js'

const handshakeTimeout = 5_000
/** Connections beyond `maxClients` that may be authenticating or being refused. */
const maxUnaccepted = 1_024
/** HTTP connections beyond two for each viewer, whose page also makes calls. */
const maxCalling = 10_000
/** How long open connections may take to send their last responses. */
const closeGraceMs = millis(200)

export class Listener {
  /** `host:port` with the bound port, once listening. */
  address: string | undefined
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #closed: Promise<unknown> | undefined

  private constructor(server: Server) {
    this.#server = server
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
  }

  static forClients({ tls, maxClients }: Access, accept: (socket: Socket) => void): Listener {
    const options = { keepAlive: true, keepAliveInitialDelay: 10_000 }
    const server = tls
      ? createTlsServer({ ...options, ...tls.initial.options, handshakeTimeout }, accept)
      : createServer(options, accept)
    // Node.js only reports a handshake that has timed out.
    server.on('tlsClientError', (_error, socket: Socket) => socket.destroy())
    server.maxConnections = maxClients + maxUnaccepted
    return new Listener(server)
  }

  static forHttp({ tls, behindTlsProxy, maxViewers }: Access, handler: RequestListener): Listener {
    const server =
      tls && !behindTlsProxy
        ? createHttpsServer({ ...tls.initial.options, handshakeTimeout }, handler)
        : createHttpServer(handler)
    server.maxConnections = 2 * maxViewers + maxCalling
    return new Listener(server)
  }

  /** `key` names the option. Rejects with `ERR_HOTPAIR_ADDRESS` or `ERR_HOTPAIR_ADDRESS_IN_USE`. */
  async listen(key: string, address: Address): Promise<void> {
    await listen(this.#server, address, `the address ${formatAddress(address)} (${key})`)
    const { port } = boundAddress(this.#server) ?? address
    this.address = formatAddress({ host: address.host, port })
  }

  /** `listener` is called before any TLS handshake. */
  onConnection(listener: (socket: Socket) => void): void {
    this.#server.on('connection', listener)
  }

  /** Applies to new connections. */
  setCertificate(options: SecureContextOptions): void {
    if (this.#server instanceof TlsServer) this.#server.setSecureContext(options)
  }

  /** Refuses new connections. */
  stop(): void {
    this.#closed ??= new Promise((resolve) => this.#server.close(resolve))
  }

  async close(): Promise<void> {
    this.stop()
    const timer = systemClock.setTimer(closeGraceMs, () => {
      for (const socket of this.#sockets) socket.destroy()
    })
    await this.#closed
    timer.clear()
  }
}
