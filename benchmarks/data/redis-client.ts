/**
 * The fastest way to make replicated writes to Redis from Node.js: several connections, each of
 * which pipelines a prepared batch of `SET` commands followed by one `WAIT 1`. There is no client
 * library, no promise per write and no TLS.
 */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { defaultEntries } from '../support/orders.js'
import { serve } from '../support/serve.js'
import type { Block } from './work.js'

const connections = 16
const sockets: Socket[] = []

function command(...words: string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
}

function sendBatches(socket: Socket, batch: Buffer, reply: string, count: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let received = ''
    let done = 0
    const onData = (text: string) => {
      received += text
      if (received.length < reply.length) return
      if (received !== reply) return reject(new Error(`Redis replied ${received.slice(-80)}`))
      received = ''
      done++
      if (done < count) return void socket.write(batch)
      socket.off('data', onData)
      resolve()
    }
    socket.on('data', onData).write(batch)
  })
}

serve({
  async connect(port: number) {
    while (sockets.length < connections) {
      const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1')
      sockets.push(socket)
      await once(socket, 'connect')
    }
  },
  /** Resolves with the writes per second. */
  async stream({ count, bytes, depth }: Block) {
    const size = Math.ceil(depth / connections)
    const rounds = Math.ceil(count / size / connections)
    const value = 'p'.repeat(bytes)
    const reply = `${'+OK\r\n'.repeat(size)}:1\r\n`
    const batchOf = (first: number) => {
      const keys = Array.from({ length: size }, (_, at) => `order:${(first + at) % defaultEntries}`)
      const writes = keys.map((key) => command('SET', key, value))
      return Buffer.from(writes.join('') + command('WAIT', '1', '0'))
    }
    const began = performance.now()
    await Promise.all(
      sockets.map((each, at) => sendBatches(each, batchOf(at * size), reply, rounds)),
    )
    return (rounds * size * connections * 1_000) / (performance.now() - began)
  },
})
