/**
 * The takeover at the server: what is held is processed, what the former primary did not report as
 * sent is lined up, and what may have been sent is listed (docs/PROTOCOL.md#7).
 */

import type { Verdict } from '../api/events.js'
import type { Suspect } from '../core/effect.js'
import type { ClockPort } from '../ports/clock.js'
import type { ServerEvents, ServerOptions, TakeoverTimes } from '../ports/server.js'
import { type Epoch, elapsed, type HistoryId } from '../util/branded.js'
import type { Delivery } from './delivery.js'
import type { Following } from './following.js'
import { LastWords, queuePending } from './in-doubt.js'
import type { Ledger } from './ledger.js'
import { seriesOf } from './mixed.js'
import type { Replica } from './replica.js'

export interface SuccessionParts<State> {
  readonly replica: Replica<State>
  readonly delivery: Delivery
  readonly following: Following<State>
  /** Rules in that reign from here on. */
  readonly rule: (epoch: Epoch) => void
}

type Options = Pick<ServerOptions<unknown>, 'inFlight' | 'inDoubt'> & { readonly clock: ClockPort }

export class Succession<State> {
  readonly lastWords: LastWords = new LastWords()
  readonly #parts: SuccessionParts<State>
  readonly #options: Options
  readonly #events: Pick<ServerEvents, 'takeover'>

  constructor(
    parts: SuccessionParts<State>,
    options: Options,
    events: Pick<ServerEvents, 'takeover'>,
  ) {
    this.#parts = parts
    this.#options = options
    this.#events = events
  }

  /**
   * A new history over the state that is there. What had been begun in the former one is in doubt
   * here too: it has another number now, and is marked as a repeat.
   */
  beginAnew(history: HistoryId, skip: number | undefined): void {
    const { replica, delivery, following } = this.#parts
    const { inFlight, inDoubt: policies } = this.#options
    const acked = following.epoch === undefined ? replica.frameNo : following.acked
    // What is held and not processed was accepted: it belongs to the state that goes on.
    following.finish(skip === undefined ? {} : { skip })
    const { ledger } = replica
    ledger.store()
    const counts = begunOf(ledger, inFlight, acked)
    replica.rename(history)
    ledger.store()
    const begun = (index: number) => counts.get(ledger.channels.at(index)?.name ?? '') ?? 0
    queuePending(ledger, delivery, { inFlight, acked: replica.frameNo, policies, begun })
  }

  takeOver(
    epoch: Epoch,
    verdict: Verdict | 'renounced',
    { decidedAt, recordedAt }: TakeoverTimes,
    suspect: Suspect | undefined,
  ): void {
    const { replica, delivery, following, rule } = this.#parts
    const { clock, inFlight, inDoubt: policies } = this.#options
    const { epoch: former } = following
    // One that follows nobody ruled itself: all that it has processed may have left.
    const acked = former === undefined ? replica.frameNo : following.acked
    following.finish(suspect?.isSkipped ? { skip: suspect.frameNo } : {})
    const drainedAt = clock.now()
    const { ledger } = replica
    const begunIn = (name: string) => Math.min(acked, following.comparing.begunIn(name))
    const isMixed = former !== undefined && following.comparing.hasOtherSpoken(acked)
    const begun = isMixed ? beginAnew(replica, epoch, begunIn) : this.lastWords.take(ledger, former)
    const most = isMixed ? Number.POSITIVE_INFINITY : inFlight
    const inDoubt = queuePending(ledger, delivery, { inFlight: most, acked, policies, begun })
    const reconciledAt = clock.now()
    rule(epoch)
    const doneAt = clock.now()
    this.#events.takeover({
      epoch,
      verdict,
      frameNo: replica.frameNo,
      inDoubt,
      tookMs: elapsed(decidedAt, doneAt),
      phases: {
        fenceMs: elapsed(decidedAt, recordedAt),
        drainMs: elapsed(recordedAt, drainedAt),
        reconcileMs: elapsed(drainedAt, reconciledAt),
        openMs: elapsed(reconciledAt, doneAt),
      },
      suspect: suspect?.frameNo,
    })
  }
}

/**
 * By channel, how many of what is pending may have been begun: the first `inFlight`, if their
 * frames were acknowledged.
 */
function begunOf(ledger: Ledger, inFlight: number, acked: number): ReadonlyMap<string, number> {
  return new Map(
    Array.from(ledger.channels, ({ name, pending }) => {
      const released = [...pending].slice(0, inFlight).filter(({ frameNo }) => frameNo <= acked)
      return [name, released.length]
    }),
  )
}

/**
 * Another version has ruled: its numbers say nothing here, so this one counts anew. `begunIn`: the
 * last frame of which that one may have begun anything in a channel. Returns up to which of them,
 * by channel, it is not known whether it has said the same in its own words.
 */
function beginAnew<State>(
  replica: Replica<State>,
  epoch: Epoch,
  begunIn: (channel: string) => number,
): (channel: number) => number {
  replica.renumber(seriesOf(replica.history, epoch))
  replica.ledger.store()
  const { channels } = replica.ledger
  return (index) => {
    const channel = channels.at(index)
    if (channel === undefined) return 0
    const last = begunIn(channel.name)
    return [...channel.pending].filter(({ frameNo }) => frameNo <= last).length
  }
}
