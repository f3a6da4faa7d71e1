/** Finds out by a handshake which process of the peer listens at an address. */

import { connect } from 'node:net'
import { type Incarnation, millis } from '../util/branded.js'
import type { Address } from '../util/net.js'
import { Handshake, type HandshakeContext } from './handshake.js'

/** Allows for one lost SYN, which the kernel resends after 1 s. */
const connectTimeoutMs = millis(2_000)

/** Resolves with undefined if nobody authenticates there, or if `signal` aborts. Never rejects. */
export function identify(
  address: Address,
  context: HandshakeContext,
  signal: AbortSignal,
): Promise<Incarnation | undefined> {
  return new Promise((resolve) => {
    const socket = connect(address)
    const deadline = context.clock.setTimer(connectTimeoutMs, () => socket.destroy())
    let handshake: Handshake | undefined
    signal.addEventListener('abort', () => {
      handshake?.cancel()
      socket.destroy()
    })
    // The close handler reports the failure.
    socket.on('error', () => {})
    socket.once('close', () => {
      deadline.clear()
      if (handshake === undefined) resolve(undefined)
    })
    socket.once('connect', () => {
      deadline.clear()
      handshake = new Handshake(socket, 'dialer', context, (outcome) => {
        if (outcome.kind !== 'accepted') return resolve(undefined)
        outcome.connection.finish()
        resolve(outcome.hello.incarnation)
      })
    })
  })
}
