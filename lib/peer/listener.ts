/** Listens on a member's data addresses and passes new connections to admission control. */

import { createServer, type Server, type Socket } from 'node:net'
import { ClosedError } from '../api/errors.js'
import { type Address, boundAddress, formatAddress, listen } from '../util/net.js'
import { type Resolver, unresolvable } from './address.js'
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
  get addresses(): Address[] {
    return this.#servers.flatMap((server) => boundAddress(server) ?? [])
  }

  /** Listens on all `addresses`. If it rejects, some may be bound, so call `close`. */
  async open(addresses: readonly Address[], resolver: Resolver): Promise<void> {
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

  #listen(address: Address, configured: Address): Promise<void> {
    const server = createServer((socket) => this.#accept(socket))
    this.#servers.push(server)
    return listen(server, address, `the data address ${formatAddress(configured)}`)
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

async function resolveLocal(address: Address, resolver: Resolver): Promise<readonly string[]> {
  try {
    return await resolver.resolve(address.host)
  } catch (cause) {
    throw unresolvable(address, cause)
  }
}
