/** A link on which everything leaves later. */

import type { Link } from '../../calls/link.js'

/** `defer` must run its arguments in order. */
export function deferredLink(link: Link, defer: (run: () => void) => void): Link {
  return {
    send(message) {
      const copy = Buffer.from(message)
      defer(() => link.send(copy))
    },
    close: () => defer(() => link.close()),
    setPaused: (isPaused) => link.setPaused(isPaused),
    setLimit: (maxBytes) => link.setLimit(maxBytes),
    remoteAddress: link.remoteAddress,
    get isCongested() {
      return link.isCongested
    },
    get unsentBytes() {
      return link.unsentBytes ?? 0
    },
    get receivedBytes() {
      return link.receivedBytes
    },
  }
}
