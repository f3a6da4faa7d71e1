/** Canaries in the link thread of a standby. */

import type { AckDelegation, Acknowledger } from '#lib/ports/peer.js'
import type { Wraps } from '../world.js'
import { over } from './over.js'

function thread(change: (own: Acknowledger) => Partial<Acknowledger>): Wraps {
  return {
    link: (link) => {
      const own = link.acknowledger
      return own ? over(link, { acknowledger: over(own, change(own)) }) : link
    },
  }
}

export const threadCanaries: Readonly<Record<string, () => Wraps>> = {
  /** The thread acknowledges one more frame. */
  'acknowledgement-after-revoke': () =>
    thread((own) => {
      let last: AckDelegation
      return {
        delegate: (delegation) => {
          last = delegation
          return own.delegate(delegation)
        },
        revoke: () => {
          const acked = own.revoke()
          const progressNo = Math.max(last.progressNo, acked.progressNo)
          const received = acked.frameNo
          own.delegate({ ...last, acked, received, progressNo, maxFrameNo: received + 1 })
          return acked
        },
      }
    }),

  /** The acknowledged packets that the event loop has not taken yet are lost. */
  'revoke-drops-frames': () => {
    let isRevoking = false
    return {
      ...thread((own) => ({
        revoke: () => {
          isRevoking = true
          const acked = own.revoke()
          isRevoking = false
          return acked
        },
      })),
      server: (server) => {
        const onPacket = server.onPacket.bind(server)
        server.onPacket = (link, body) => (isRevoking ? undefined : onPacket(link, body))
        return server
      },
    }
  },
}
