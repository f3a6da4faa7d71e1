/**
 * A TCP proxy in front of an arbiter that can delay, drop or cut traffic in each direction.
 */

import { connect, createServer, type Server, type Socket } from 'node:net'
import type { Test } from 'tap'

/** What a proxy does with the bytes in one direction. */
export type Forwarding = 'pass' | 'drop' | 'cut'

/** Its behaviour may be changed at any time. */
export class TcpProxy {
  /** From the client to the arbiter, and back. `cut` ends the connection at the next bytes. */
  forth: Forwarding = 'pass'
  back: Forwarding = 'pass'
  /** Milliseconds that bytes are held up in each direction. */
  delayMs = 0
  /** Called when bytes were dropped or a connection was cut. */
  onLoss: () => void = () => {}
  /** Called before the first bytes of each response are passed to the client. */
  onRoundTrip: () => void = () => {}
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  private constructor(server: Server) {
    this.#server = server
  }

  static async open(t: Test, target: number): Promise<TcpProxy> {
    const server = createServer()
    const proxy = new TcpProxy(server)
    server.on('connection', (client) => proxy.#join(client, connect(target, '127.0.0.1')))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    t.teardown(() => proxy.close())
    return proxy
  }

  get port(): number {
    const address = this.#server.address()
    return typeof address === 'object' && address ? address.port : 0
  }

  /** Ends every connection that there is. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.cut()
    this.#server.close()
  }

  #join(client: Socket, arbiter: Socket): void {
    const end = () => {
      client.destroy()
      arbiter.destroy()
    }
    for (const socket of [client, arbiter]) {
      this.#sockets.add(socket)
      socket.setNoDelay(true)
      socket.on('error', () => {})
      socket.on('close', () => {
        this.#sockets.delete(socket)
        end()
      })
    }
    const pass = (to: Socket, bytes: Buffer, how: () => Forwarding) => {
      const go = () => {
        if (how() === 'pass') {
          if (!to.destroyed) to.write(bytes)
          return
        }
        if (how() === 'cut') end()
        this.onLoss()
      }
      if (this.delayMs === 0) go()
      else setTimeout(go, this.delayMs)
    }
    let isAwaited = false
    client.on('data', (bytes) => {
      isAwaited = true
      pass(arbiter, bytes, () => this.forth)
    })
    arbiter.on('data', (bytes) => {
      if (isAwaited) this.onRoundTrip()
      isAwaited = false
      pass(client, bytes, () => this.back)
    })
  }
}
