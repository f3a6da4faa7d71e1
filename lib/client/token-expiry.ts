/** Decides when a client that was connected gives its calls and subscriptions up over a refused token. */

import type { PairError } from '../api/errors.js'
import { throttledText, uncertainText } from '../calls/access.js'

/** Outlasts the renewal of a token, or a short failure that `authenticate` turns into refusals. */
const graceMs = 5_000

/** Such a refusal says nothing about the token, and passes. */
export function isThrottled({ message }: PairError): boolean {
  return message.endsWith(throttledText)
}

export class TokenExpiry {
  #refusedSince: number | undefined

  /** Takes `Endpoints.refusal` after each attempt to connect, and returns it once it is lasting. */
  check(refusal: PairError | undefined, now: number): PairError | undefined {
    const mayPass = refusal && (isThrottled(refusal) || refusal.message.endsWith(uncertainText))
    if (refusal?.code !== 'ERR_HOTPAIR_UNAUTHORIZED' || mayPass) {
      this.#refusedSince = undefined
      return undefined
    }
    this.#refusedSince ??= now
    return now - this.#refusedSince >= graceMs ? refusal : undefined
  }
}
