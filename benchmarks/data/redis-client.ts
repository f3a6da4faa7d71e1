/**
 * Replicated writes to Redis under the same load as the other subjects: a promise per write, which
 * resolves when a replica has it. The writes of one run of code leave together, followed by one
 * `WAIT 1`. That command blocks its connection, so batches take turns on several. There is no client
 * library and no TLS.
 */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { defaultEntries } from '../support/orders.js'
import { serve } from '../support/serve.js'
import { batched } from './redis-batches.js'
import { type Block, pingPong, pipeline } from './work.js'

const connectionCount = 16
const wait = '*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n'

class Connection {
  readonly socket: Socket
  /** For each batch that is sent and not confirmed, the resolvers of its writes. */
  readonly #batches: (() => void)[][] = []
  #received = ''

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1')
    this.socket.on('data', (text: string) => this.#read(text))
  }

  send(commands: string, resolvers: (() => void)[]): void {
    this.#batches.push(resolvers)
    this.socket.write(commands + wait, 'latin1')
  }

  #read(text: string): void {
    this.#received += text
    for (let batch = this.#batches[0]; batch; batch = this.#batches[0]) {
      const reply = `${'+OK\r\n'.repeat(batch.length)}:1\r\n`
      if (this.#received.length < reply.length) return
      if (!this.#received.startsWith(reply)) throw new Error(`Redis replied ${this.#received}`)
      this.#received = this.#received.slice(reply.length)
      for (const resolve of this.#batches.shift() ?? []) resolve()
    }
  }
}

const connections: Connection[] = []
let writes = 0
let batches = 0

const write = batched<string>((commands, resolvers) => {
  connections[batches++ % connectionCount]?.send(commands.join(''), resolvers)
})

function set({ buffer, byteOffset, length }: Uint8Array): Promise<void> {
  const key = `order:${writes++ % defaultEntries}`
  const value = Buffer.from(buffer, byteOffset, length).toString('latin1')
  return write(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${length}\r\n${value}\r\n`)
}

serve({
  async connect(port: number) {
    while (connections.length < connectionCount) {
      const connection = new Connection(port)
      connections.push(connection)
      await once(connection.socket, 'connect')
    }
  },
  ping: ({ count, bytes }: Block) => pingPong(set, count, bytes),
  stream: (block: Block) => pipeline(set, block.count, block),
})
