/**
 * The other member as its own operator side tells: asked when somebody wants to see both, and not
 * more often than a person can look.
 *
 * One that hangs takes its time: whoever looks is then told so, and is not kept waiting, for that
 * is the moment at which the rest matters most.
 */

import { reasonOf } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, type Millis, millis } from '../../util/branded.js'
import { type OperatorClient, OperatorError } from '../client.js'
import type { Entry } from '../event-log.js'
import type { HostStatus } from '../host-stats.js'
import type { MemberStatus, UnreachableStatus } from '../status.js'

/** An answer that is younger is given again. */
const freshMs = 200
/** So long somebody waits who wants to see both. A member that is well answers within 10 ms. */
const patienceMs: Millis = millis(250)

export class PeerStatus {
  readonly #client: OperatorClient | undefined
  readonly #clock: ClockPort
  #askedAt: Instant | undefined
  #isAsked = false
  #answer: Promise<MemberStatus | UnreachableStatus>

  /** Without a client nobody knows where the other one is. */
  constructor(client: OperatorClient | undefined, clock: ClockPort) {
    this.#client = client
    this.#clock = clock
    this.#answer = Promise.resolve({ unseen: unknownPlace })
  }

  get client(): OperatorClient | undefined {
    return this.#client
  }

  /** Never rejects. */
  async status(): Promise<MemberStatus | UnreachableStatus> {
    const client = this.#client
    if (client === undefined) return this.#answer
    const now = this.#clock.now()
    const isFresh = this.#askedAt !== undefined && now - this.#askedAt < freshMs
    if (!isFresh && !this.#isAsked) {
      this.#askedAt = now
      this.#isAsked = true
      this.#answer = client
        .memberStatus()
        .catch((error) => ({ unseen: reasonOf(error) }))
        .finally(() => {
          this.#isAsked = false
        })
    }
    let timer: Timer | undefined
    const late = new Promise<UnreachableStatus>((resolve) => {
      const unseen = `${client.url.host} has not answered within ${patienceMs} ms`
      timer = this.#clock.setTimer(patienceMs, () => resolve({ unseen }))
    })
    return Promise.race([this.#answer, late]).finally(() => timer?.clear())
  }

  /** What the other one has told after entry `after`. Rejects with a code and a sentence. */
  async events(after: number): Promise<readonly Entry[]> {
    return this.#known.events(after)
  }

  /** What the other one measures in so much time. Rejects likewise. */
  async host(forMs: Millis, ended: AbortSignal): Promise<HostStatus> {
    return this.#known.host(forMs, { signal: ended })
  }

  get #known(): OperatorClient {
    if (this.#client !== undefined) return this.#client
    throw new OperatorError('ERR_HOTPAIR_OPERATOR', unknownPlace)
  }
}

const unknownPlace = "its address is not known here: set 'peer'"
