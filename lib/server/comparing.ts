/**
 * Whether this member's state and outputs are those of the primary: what a mirror finds out, and
 * says in sentences when they are not. Between two versions of the application they need not be:
 * then `Hearing` makes of the reports what can be made of them.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { OutOfStep } from '../core/event.js'
import type { ClockPort } from '../ports/clock.js'
import type { ServerEvents } from '../ports/server.js'
import type { LoggedFrame } from '../sync/frame-log.js'
import type { Report } from '../sync/reports.js'
import { type Epoch, elapsed } from '../util/branded.js'
import { type Compared, type Editions, Hearing, ownTimer } from './mixed.js'
import type { Replica } from './replica.js'

/** What others may know of it. */
export type Findings = Pick<
  Comparing<unknown>,
  'equalAt' | 'failure' | 'isMixed' | 'hasOtherSpoken' | 'begunIn' | 'compared'
>

export class Comparing<State> {
  /** Why the last digest could not be taken here. */
  failure: string | undefined
  readonly #replica: Replica<State>
  readonly #clock: ClockPort
  readonly #editions: Editions
  readonly #events: Pick<ServerEvents, 'fault'>
  #equalAt = 0
  #hearing: Hearing | undefined

  constructor(
    replica: Replica<State>,
    { clock, editions }: { readonly clock: ClockPort; readonly editions: Editions },
    events: Pick<ServerEvents, 'fault'>,
  ) {
    this.#replica = replica
    this.#clock = clock
    this.#editions = editions
    this.#events = events
  }

  /** The last frame after which both states were found equal: by a load, or by digests. */
  get equalAt(): number {
    return this.#equalAt
  }

  /** Whether the primary that is followed, or was last, runs another version. */
  get isMixed(): boolean {
    return this.#hearing !== undefined
  }

  /** The last frame of which a primary of another version may have begun anything in `channel`. */
  begunIn(channel: string): number {
    return this.#hearing?.begunIn(channel) ?? 0
  }

  /** Whether another version may have sent anything, if frames up to `acked` are acknowledged. */
  hasOtherSpoken(acked: number): boolean {
    return this.#hearing?.hasSpoken(acked) ?? false
  }

  /** What the two versions have said; undefined: they are one. */
  get compared(): Compared | undefined {
    return this.#hearing?.compared
  }

  /** The primary is followed from the last processed frame on. */
  begin(): void {
    const { ledger, frameNo } = this.#replica
    ledger.words = undefined
    this.#hearing = this.#editions.differences && new Hearing(ledger, frameNo)
  }

  /** The next frame of the primary, as this member has to process it. */
  own(frame: LoggedFrame): LoggedFrame {
    return this.isMixed ? ownTimer(frame, this.#replica.timers) : frame
  }

  /** As of the last frame both are equal. */
  found(epoch: Epoch): void {
    this.failure = undefined
    this.#equalAt = this.#replica.frameNo
    this.#replica.markEqual(epoch)
  }

  /** The primary's state after `frameNo`, processed last, had this digest. */
  state(frameNo: number, digest: bigint, epoch: Epoch): OutOfStep | undefined {
    if (this.isMixed) return undefined
    const begun = this.#clock.now()
    let own: bigint
    try {
      own = this.#replica.digest()
    } catch (error) {
      this.failure = reasonOf(error)
      return undefined
    }
    this.#replica.digestMs = elapsed(begun, this.#clock.now())
    if (own === digest) {
      this.found(epoch)
      return undefined
    }
    const error = new PairError(
      'ERR_HOTPAIR_DIVERGED',
      `the states of the members differ after frame ${frameNo}, they were equal after ${this.#equalAt}; this one loads again. Look for a clock, randomness or I/O in process().`,
    )
    this.#events.fault(error, frameNo)
    return 'state'
  }

  /** What the primary has sent. Requires: all frames before the report are processed. */
  reported({ done, sent, said }: Report): OutOfStep | undefined {
    if (this.#hearing === undefined) this.#replica.ledger.peerSent(sent)
    else if (said !== undefined) this.#hearing.hear(said, done)
    return this.outputs()
  }

  /** Keeps what was processed; takes those off `reports` that speak of no later frame. */
  settle(reports: Report[]): void {
    const { ledger, frameNo } = this.#replica
    ledger.store()
    const next = reports.findIndex(({ done }) => done > frameNo)
    const due = reports.splice(0, next < 0 ? reports.length : next)
    for (const report of due) this.reported(report)
  }

  /** Whether an output differs from the one that the primary has sent under its number. */
  outputs(): OutOfStep | undefined {
    const found = this.#replica.ledger.divergence
    if (found === undefined) return undefined
    const { channel, number, frameNo } = found
    const where = frameNo === undefined ? 'not produced here' : `of frame ${frameNo}`
    const error = new PairError(
      'ERR_HOTPAIR_DIVERGED',
      `output ${number} of channel ${JSON.stringify(channel)}, ${where}, differs between the members; this one loads again. Look for a clock, randomness or I/O in process().`,
    )
    this.#events.fault(error, frameNo ?? this.#replica.frameNo, channel)
    return 'divergence'
  }
}
