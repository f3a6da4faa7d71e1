/** Queries the peer's operator server, so that a client that reaches one member can see both. */

import { reasonOf } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, type Millis, millis } from '../../util/branded.js'
import { type OperatorClient, OperatorError } from '../client.js'
import type { Entry } from '../event-log.js'
import type { HostStatus } from '../host-stats.js'
import type { MemberStatus, UnreachableStatus } from '../status.js'

export const noPeerAddress = "its address is not known; set the operator option 'peer'"

const cacheMs = 200
/** A healthy peer responds within 10 ms. A hung one must not delay this member's own status. */
const statusTimeoutMs: Millis = millis(250)

export class PeerProxy {
  readonly #client: OperatorClient | undefined
  readonly #clock: ClockPort
  #requestedAt: Instant | undefined
  #isPending = false
  #status: Promise<MemberStatus | UnreachableStatus> = Promise.resolve({ unseen: noPeerAddress })

  /** `client` is undefined if the option `peer` is not set. */
  constructor(client: OperatorClient | undefined, clock: ClockPort) {
    this.#client = client
    this.#clock = clock
  }

  get origin(): string | undefined {
    return this.#client?.url.origin
  }

  /** Never rejects. Concurrent callers share one request. */
  async status(): Promise<MemberStatus | UnreachableStatus> {
    const client = this.#client
    if (client === undefined) return this.#status
    const now = this.#clock.now()
    const isFresh = this.#requestedAt !== undefined && now - this.#requestedAt < cacheMs
    if (!isFresh && !this.#isPending) {
      this.#requestedAt = now
      this.#isPending = true
      this.#status = client
        .memberStatus()
        .catch((error) => ({ unseen: reasonOf(error) }))
        .finally(() => {
          this.#isPending = false
        })
    }
    let timer: Timer | undefined
    const timeout = new Promise<UnreachableStatus>((resolve) => {
      const unseen = `${client.url.host} has not answered within ${statusTimeoutMs} ms`
      timer = this.#clock.setTimer(statusTimeoutMs, () => resolve({ unseen }))
    })
    return Promise.race([this.#status, timeout]).finally(() => timer?.clear())
  }

  /** @throws OperatorError */
  async events(after: number): Promise<readonly Entry[]> {
    return this.#requireClient().events(after)
  }

  /** @throws OperatorError */
  async host(forMs: Millis, signal: AbortSignal): Promise<HostStatus> {
    return this.#requireClient().host(forMs, { signal })
  }

  #requireClient(): OperatorClient {
    if (this.#client !== undefined) return this.#client
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', `cannot query the peer: ${noPeerAddress}`)
  }
}
