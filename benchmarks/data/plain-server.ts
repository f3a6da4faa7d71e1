/**
 * The far end of the plain programs: it answers over TCP or TLS, and that is all.
 *
 *   echo      sends back every byte as it comes: the floor
 *   answer    takes messages `u32 length, u32 id, bytes` and answers each with its id
 */

import type { Socket } from 'node:net'
import { createOrders, defaultEntries, updateOrder } from '../support/orders.js'
import { serve } from '../support/serve.js'
import { Messages } from './messages.js'
import { type Endpoint, listen } from './transport.js'

const orders = createOrders(defaultEntries)

function echo(socket: Socket): void {
  socket.on('error', () => {})
  socket.on('data', (chunk: Buffer) => socket.write(chunk))
}

// What an engineer writes who knows that a system call costs more than a message: the answers to
// one chunk leave together.
function answer(socket: Socket): void {
  socket.on('error', () => {})
  const messages = new Messages()
  socket.on('data', (chunk: Buffer) => {
    socket.cork()
    messages.push(chunk, (id) => {
      updateOrder(orders, id)
      const reply = Buffer.allocUnsafe(4)
      reply.writeUInt32LE(id)
      socket.write(reply)
    })
    socket.uncork()
  })
}

serve({
  echo: (endpoint: Endpoint) => listen(endpoint, echo),
  answer: (endpoint: Endpoint) => listen(endpoint, answer),
})
