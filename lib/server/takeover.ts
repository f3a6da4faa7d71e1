/**
 * The takeover at the server: what is held is processed, what the former primary did not report as
 * sent is lined up, and what may have been sent is listed (docs/PROTOCOL.md#7).
 */

import type { Verdict } from '../api/events.js'
import type { InDoubtPolicy } from '../api/options.js'
import type { Suspect } from '../core/effect.js'
import type { ClockPort } from '../ports/clock.js'
import type { PeerMarks } from '../ports/heartbeat.js'
import type { ServerEvents, ServerOptions, TakeoverTimes } from '../ports/server.js'
import { type Epoch, elapsed, type HistoryId } from '../util/branded.js'
import { seriesOf } from './mixed-version.js'
import type { Delivery } from './output/delivery.js'
import type { Ledger } from './output/ledger.js'
import type { Replica } from './replica/replica.js'
import type { Standby } from './standby.js'

export interface TakeoverParts<State> {
  readonly replica: Replica<State>
  readonly delivery: Delivery
  readonly standby: Standby<State>
  /** Rules in that reign from here on. */
  readonly becomePrimary: (epoch: Epoch) => void
}

type Options = Pick<ServerOptions<unknown>, 'inFlight' | 'inDoubt'> & { readonly clock: ClockPort }

export class Takeover<State> {
  readonly lastWords: LastWords = new LastWords()
  readonly #parts: TakeoverParts<State>
  readonly #options: Options
  readonly #events: Pick<ServerEvents, 'takeover'>

  constructor(
    parts: TakeoverParts<State>,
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
    const { replica, delivery, standby } = this.#parts
    const { inFlight, inDoubt: policies } = this.#options
    const acked = standby.epoch === undefined ? replica.frameNo : standby.acked
    // What is held and not processed was accepted: it belongs to the state that goes on.
    standby.finish(skip === undefined ? {} : { skip })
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
    const { replica, delivery, standby, becomePrimary: rule } = this.#parts
    const { clock, inFlight, inDoubt: policies } = this.#options
    const { epoch: former } = standby
    // One that follows nobody ruled itself: all that it has processed may have left.
    const acked = former === undefined ? replica.frameNo : standby.acked
    standby.finish(suspect?.isSkipped ? { skip: suspect.frameNo } : {})
    const drainedAt = clock.now()
    const { ledger } = replica
    const begunIn = (name: string) => Math.min(acked, standby.divergence.begunIn(name))
    const isMixed = former !== undefined && standby.divergence.hasOtherSpoken(acked)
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

/* MERGED in-doubt.ts:
 * What a takeover sends: everything that the former primary did not report as sent, in order by
 * channel, and which of it that one may have begun.
 */

/** Channels of which a unit keeps marks (native/heartbeat/sent_marks.hpp). */
export const maxLanes = 256

/** One output that may have been sent before, and what is done with it. */
export interface InDoubt {
  readonly channel: string
  readonly number: number
  readonly policy: InDoubtPolicy
}

export interface InDoubtOptions {
  readonly inFlight: number
  /** The last frame that this member had acknowledged. */
  readonly acked: number
  /** By channel; `resend` for one that is not named. */
  readonly policies: Readonly<Record<string, InDoubtPolicy>>
  /**
   * By the index of the channel, the last output that the former primary had begun, where that is
   * known.
   */
  readonly begun?: (channel: number) => number | undefined
}

/** What the unit of a primary that died has told of what that one had begun and sent. */
export class LastWords {
  #marks: PeerMarks | undefined

  tell(marks: PeerMarks): void {
    this.#marks = marks
  }

  /**
   * Takes for sent what was told as sent, as if it had been noticed. Returns what is known as
   * begun. Words of another reign than `former`, the one that this member followed, say nothing.
   */
  take(ledger: Ledger, former: Epoch | undefined): (channel: number) => number | undefined {
    const marks = this.#marks
    if (marks === undefined || marks.epoch !== former) return () => undefined
    for (const channel of ledger.channels) {
      const sent = marks.lanes[channel.index]?.sent ?? 0
      // Nothing is sent that this member does not hold: what says so is not believed.
      if (sent > channel.sent && sent <= channel.produced) ledger.sent(channel, sent)
    }
    // The list ends where nothing was begun in that reign, or at its bound.
    return (index) => (index < maxLanes ? (marks.lanes[index]?.begun ?? 0) : undefined)
  }
}

/**
 * Lines up what is pending. In doubt are the first `inFlight` of a channel past the last notice
 * (nothing later was begun), if this member had acknowledged their frames (nothing else was
 * released). What the policy drops counts as sent from here on.
 */
export function queuePending(
  ledger: Ledger,
  delivery: Delivery,
  { inFlight, acked, policies, begun }: InDoubtOptions,
): readonly InDoubt[] {
  const inDoubt: InDoubt[] = []
  for (const channel of ledger.channels) {
    const { name } = channel
    const policy = Object.hasOwn(policies, name) ? (policies[name] ?? 'resend') : 'resend'
    const lastBegun = begun?.(channel.index) ?? Number.POSITIVE_INFINITY
    const lastInDoubt = Math.min(channel.sent + inFlight, lastBegun)
    let doubtful = 0
    for (const item of [...channel.pending]) {
      const isInDoubt = item.number <= lastInDoubt && item.frameNo <= acked
      if (isInDoubt) {
        inDoubt.push({ channel: name, number: item.number, policy })
        doubtful += 1
      }
      item.isRepeat = isInDoubt
      item.state = 'waiting'
      if (isInDoubt && policy === 'drop') ledger.sent(channel, item.number)
      else delivery.enqueue(item)
    }
    if (policy === 'ask' && doubtful > 0) delivery.askFor(channel, doubtful)
  }
  return inDoubt
}
