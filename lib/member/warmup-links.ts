/** The warm-up of the end of a data link, which comes in the middle of a takeover. */

import { Socket } from 'node:net'
import { loadBinding } from '../native/load.js'
import type { Connection } from '../peer/connection.js'
import { Link } from '../peer/link.js'
import { NativeConnection } from '../peer/native-connection.js'
import { PacketSocket } from '../peer/packet-socket.js'
import type { OpenLink } from '../ports/link.js'
import type { PeerHello } from '../ports/peer.js'
import { systemClock as clock } from '../runtime/clock.js'
import { incarnationOf } from '../util/branded.js'

const ignore = () => {}
const receiver = { body: ignore, fault: ignore, drained: ignore, ended: ignore }
const hello: PeerHello = {
  protocol: 1,
  pair: 'warm-up',
  member: 'a',
  incarnation: incarnationOf(1n),
  settings: {},
}
const limits = { highWaterBytes: 1_024, writeLimitBytes: 1_024 }
const readOutMs = 100

/** A dead process closes its connection, or resets it if data was unread. A lost host does neither. */
export async function loseLinks(open: OpenLink | undefined): Promise<void> {
  for (const end of ['closed', 'reset', 'silent'] as const) {
    const [near = -1, far = -1] = loadBinding().socketPair()
    const peer = new Socket({ fd: far, readable: false })
    try {
      const connection = open ? nativeConnection(open, near) : streamConnection(near)
      await new Promise((down) => {
        const owner = {
          packet: ignore,
          drained: ignore,
          down,
          openSide: () => ignore,
          protocolFault: ignore,
        }
        const link = new Link(connection, hello, { clock, limits, owner })
        if (end === 'reset') link.write(Buffer.alloc(1))
        if (end !== 'silent') peer.destroy()
        link.acknowledger?.revoke()
        void link.readOut(readOutMs)
      })
      connection.completeTeardown()
    } finally {
      peer.destroy()
    }
  }
}

function nativeConnection(open: OpenLink, descriptor: number): Connection {
  const remote = { host: 'unknown', port: 0 }
  try {
    return new NativeConnection(
      open,
      { descriptor, tls: undefined, clock, remote, maxBodyBytes: 1 },
      receiver,
    )
  } finally {
    loadBinding().closeSocket(descriptor)
  }
}

function streamConnection(fd: number): Connection {
  const connection = new PacketSocket(new Socket({ fd }), 1, clock, receiver)
  connection.deferTeardown()
  return connection
}
