/**
 * The near end of the plain programs, under the same loads as the pair.
 *
 *   echo      writes bytes and counts those that come back, without a promise in between: the floor
 *   answer    a promise for each message, resolved by the answer with its id: what a program does
 *             that has to know that its message has arrived; all messages of a run of code leave
 *             together
 */

import type { Socket } from 'node:net'
import { createOrders, defaultEntries, updateOrder } from '../support/orders.js'
import { serve } from '../support/serve.js'
import { message } from './messages.js'
import { dial, type Endpoint } from './transport.js'
import { type Block, pipeline, type Send } from './work.js'

const orders = createOrders(defaultEntries)
let echoes: Socket | undefined
let gathered: Send | undefined

function sender(socket: Socket): Send {
  const waiting = new Map<number, () => void>()
  let lastId = 0
  let rest: Buffer = Buffer.alloc(0)
  socket.on('data', (chunk: Buffer) => {
    const buffer = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let at = 0
    for (; buffer.length - at >= 4; at += 4) {
      const id = buffer.readUInt32LE(at)
      waiting.get(id)?.()
      waiting.delete(id)
    }
    rest = buffer.subarray(at)
  })
  return (data) =>
    new Promise<void>((resolve) => {
      lastId = (lastId + 1) % 2 ** 32
      waiting.set(lastId, resolve)
      updateOrder(orders, lastId)
      // All messages of one run of code leave in one system call.
      if (socket.writableCorked === 0) {
        socket.cork()
        process.nextTick(() => socket.uncork())
      }
      socket.write(message(lastId, data))
    })
}

// One write, its bytes back, the next write: no promise, no framing.
function pingEchoes(socket: Socket, { count, bytes }: Block): Promise<Float64Array> {
  const data = Buffer.alloc(bytes, 'p')
  const took = new Float64Array(count)
  return new Promise((resolve) => {
    let index = 0
    let missing = bytes
    let began = performance.now()
    const onData = (chunk: Buffer) => {
      missing -= chunk.length
      if (missing > 0) return
      const now = performance.now()
      took[index] = (now - began) * 1000
      index++
      if (index === count) {
        socket.off('data', onData)
        return resolve(took)
      }
      missing = bytes
      began = performance.now()
      socket.write(data)
    }
    socket.on('data', onData)
    socket.write(data)
  })
}

function required<Thing>(thing: Thing | undefined): Thing {
  if (thing === undefined) throw new Error('not connected')
  return thing
}

serve({
  echo: async (endpoint: Endpoint) => {
    echoes = await dial(endpoint)
  },
  answer: async (endpoint: Endpoint) => {
    gathered = sender(await dial(endpoint))
  },
  ping: (block: Block) => pingEchoes(required(echoes), block),
  stream: (block: Block) => pipeline(required(gathered), block.count, block),
})
