import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import t from 'tap'
import { PacketSocket } from '#lib/peer/packet-socket.js'
import { systemClock } from '#lib/runtime/clock.js'

t.test(
  'a link reads all packets after its first into one buffer, and notices the end',
  async (t) => {
    const server = createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1')
    t.teardown(() => server.close())
    await once(server, 'listening')
    const socket = connect(server.address().port, '127.0.0.1')
    const [types, buffers] = [[], []]
    await new Promise((ended) => {
      const body = (bytes) => {
        buffers.push(bytes.buffer)
        if (types.push(bytes[0]) === 4) socket.end()
        else socket.write(Uint8Array.of(1, 0, 0, 0, types.length))
      }
      new PacketSocket(socket, 1, systemClock, { body, ended }).reuseReadBuffer()
      socket.write(Uint8Array.of(1, 0, 0, 0, 0))
    })
    t.same(types, [0, 1, 2, 3])
    t.equal(new Set(buffers.slice(1)).size, 1)
  },
)
