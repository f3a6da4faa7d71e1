/** Listens on a member's data addresses and passes new connections to admission control. */

import { createServer, type Server, type Socket } from 'node:net'
import { ClosedError, NativeError } from '../api/errors.js'
import { type DataAddress, formatAddress, type Resolver, unresolvable } from './address.js'
import { Admission, type AdmissionOwner } from './admission.js'
import type { HandshakeContext } from './handshake.js'

export interface ListenerOwner extends AdmissionOwner {
  /** A TCP connection was accepted, and is not authenticated yet. */
  accepted(): void
}

export class Listener {
  readonly #admission: Admission
  readonly #owner: ListenerOwner
  readonly #servers: Server[] = []
  #listening: Promise<void> | undefined
  #isClosed = false

  constructor(context: HandshakeContext, owner: ListenerOwner) {
    this.#admission = new Admission(context, owner)
    this.#owner = owner
  }

  /** The bound addresses, with the actual port where 0 was configured. */
  get addresses(): DataAddress[] {
    return this.#servers.flatMap((server) => {
      const address = server.address()
      if (address === null || typeof address === 'string') return []
      return [{ host: address.address, port: address.port }]
    })
  }

  /** Listens on all `addresses`. If it rejects, some may be bound, so call `close`. */
  async open(addresses: readonly DataAddress[], resolver: Resolver): Promise<void> {
    for (const address of addresses) {
      const [host] = await resolveLocal(address, resolver)
      if (this.#isClosed) throw new ClosedError()
      this.#listening = this.#listen({ host: host ?? address.host, port: address.port }, address)
      await this.#listening
    }
  }

  /** Stops listening, drops pending connections and waits for all sockets to close. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#admission.close()
    // A server cannot be closed while its bind is pending. `open` reports a failed bind.
    await this.#listening?.catch(() => {})
    await Promise.all(this.#servers.map((server) => new Promise((done) => server.close(done))))
  }

  #listen({ host, port }: DataAddress, configured: DataAddress): Promise<void> {
    const server = createServer((socket) => this.#accept(socket))
    this.#servers.push(server)
    return new Promise((resolve, reject) => {
      // Errors after listening concern single failed accepts, and are ignored.
      server.on('error', (error) => reject(listenError(error, configured)))
      server.listen({ host, port, exclusive: true }, resolve)
    })
  }

  #accept(socket: Socket): void {
    const address = socket.remoteAddress
    if (this.#isClosed || address === undefined) {
      socket.destroy()
      return
    }
    this.#owner.accepted()
    this.#admission.add(socket, address)
  }
}

async function resolveLocal(address: DataAddress, resolver: Resolver): Promise<readonly string[]> {
  try {
    return await resolver.resolve(address.host)
  } catch (cause) {
    throw unresolvable(address, cause)
  }
}

function listenError(error: NodeJS.ErrnoException, address: DataAddress): NativeError {
  const where = formatAddress(address)
  if (error.code === 'EADDRINUSE') {
    const message = `the data address ${where} is in use by another process`
    return new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', message, { cause: error })
  }
  const message = `cannot listen on the data address ${where}: ${error.message}`
  return new NativeError('ERR_HOTPAIR_ADDRESS', message, { cause: error })
}
