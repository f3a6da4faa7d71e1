/**
 * Moves an authenticated connection from Node.js to the addon (docs/PROTOCOL.md#the-native-link).
 *
 * A TLS session cannot be taken from Node.js, so the addon runs a second one on the same socket. Its
 * key is exported from the first, and so proves the secret and the certificates too.
 */

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { ClockPort } from '../ports/clock.js'
import type { OpenLink } from '../ports/link.js'
import { encodeUpgrade, type Hello } from '../wire/hello.js'
import { hasNativeLink } from '../wire/settings.js'
import type { PacketReceiver } from './connection.js'
import { NativeConnection } from './native-connection.js'
import { type PacketSocket, takeDescriptor } from './packet-socket.js'

const exporterLabel = 'EXPERIMENTAL hotpair native link 1'
const keyBytes = 32

/** After so many upgrades in a row have failed, the next link stays with Node.js. */
const maxFailures = 3

export interface NativeUpgradeOptions {
  readonly open: OpenLink
  readonly clock: ClockPort
  readonly maxBodyBytes: (peer: Hello) => number
}

/** Shared by all handshakes of one member. */
export class NativeUpgrade {
  readonly #options: NativeUpgradeOptions
  readonly #connections = new Set<NativeConnection>()
  /** The upgrades that this member has requested since the last link. */
  #attempts = 0

  constructor(options: NativeUpgradeOptions) {
    this.#options = options
  }

  /** Only member `b` dials for a link. */
  shouldRequest(peer: Hello): boolean {
    return peer.member === 'a' && hasNativeLink(peer) && this.#attempts < maxFailures
  }

  onLinkUp(): void {
    this.#attempts = 0
  }

  /**
   * Consumes `stream`. The dialer sends the request first, and its peer may answer at once, so Node.js
   * stops reading before that. `done` gets undefined after a failure, unless the socket has closed.
   */
  run(
    stream: PacketSocket,
    { peer, receiver }: { readonly peer: Hello; readonly receiver: PacketReceiver },
    done: (connection: NativeConnection | undefined) => void,
  ): void {
    const { open, clock, maxBodyBytes } = this.#options
    const isListener = peer.member === 'b'
    const socket = stream.release()
    const descriptor = takeDescriptor(socket)
    const connect = (): NativeConnection | undefined => {
      // The descriptor of a destroyed socket may mean another file by now.
      if (descriptor === undefined || socket.destroyed) return undefined
      const key = exportKey(socket)
      const tls = key && { key, isClient: isListener }
      const options = { descriptor, tls, clock, remote: stream.remote }
      try {
        return new NativeConnection(
          open,
          { ...options, maxBodyBytes: maxBodyBytes(peer) },
          receiver,
        )
      } catch {
        // Status shows a link that has stayed with Node.js.
        return undefined
      }
    }
    const finish = (): void => {
      const connection = connect()
      // Unlike `end`, this sends nothing, and the addon's descriptor keeps the connection open.
      socket.destroy()
      if (connection) this.#connections.add(connection)
      void connection?.closed.then(() => this.#connections.delete(connection))
      done(connection)
    }
    if (isListener) return finish()
    this.#attempts += 1
    socket.write(encodeUpgrade(), finish)
  }

  /** Resolves when all sockets are closed. Each connection must be finished or destroyed. */
  async close(): Promise<void> {
    for (const connection of this.#connections) connection.completeTeardown()
    await Promise.all([...this.#connections].map(({ closed }) => closed))
  }
}

function exportKey(socket: Socket): Uint8Array | undefined {
  if (!(socket instanceof TLSSocket)) return undefined
  return socket.exportKeyingMaterial(keyBytes, exporterLabel, Buffer.alloc(0))
}
