/**
 * The floor of a replicated call in Node.js: bytes go from a client through a relay to an echo and
 * back, in three processes that do nothing else.
 */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { type Block, pingPong } from '../data/work.js'
import { serve } from '../support/serve.js'

const host = '127.0.0.1'
const noDelay = true
let send: (data: Uint8Array) => Promise<void>

serve({
  /** Relays to `next`, or echoes without it. */
  async listen({ port, next }: { port: number; next?: number }) {
    const server = createServer({ noDelay }, (socket) => {
      const far = next === undefined ? socket : connect({ host, port: next, noDelay })
      socket.on('data', (data) => far.write(data)).on('error', () => {})
      if (far !== socket) far.on('data', (data) => socket.write(data)).on('error', () => {})
    })
    await once(server.listen(port, host), 'listening')
  },
  connect(port: number) {
    const socket = connect({ host, port, noDelay }).on('error', () => {})
    let onReply = () => {}
    socket.on('data', () => onReply())
    send = (data) =>
      new Promise((resolve) => {
        onReply = resolve
        socket.write(data)
      })
  },
  ping: ({ count, bytes }: Block) => pingPong(send, count, bytes),
})
