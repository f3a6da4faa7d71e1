/**
 * Makes a member the solo primary, by a takeover (docs/PROTOCOL.md#takeover) or by starting a history.
 *
 * It completes the data path where the standby left off: it processes the backlog of frames, queues
 * every output that the former primary did not report as sent, and accepts the buffered inputs.
 * Outputs that the former primary may have sent are *in doubt* and follow their channel's policy.
 */

import type { Verdict } from '../api/events.js'
import type { InDoubtPolicy } from '../api/options.js'
import type { HistoryStart, Suspect } from '../core/effect.js'
import type { PeerMarks } from '../ports/heartbeat.js'
import type { TakeoverTimes } from '../ports/server.js'
import { type Epoch, elapsed, type HistoryId } from '../util/branded.js'
import { renumber, type ServerContext } from './context.js'
import { deriveSeries } from './output/channels.js'
import type { Delivery } from './output/delivery.js'
import type { Ledger } from './output/ledger.js'
import { hasOutputsAfter, SeriesChange, seriesAfter } from './output/series-change.js'
import { numberInSeries } from './output/series-spans.js'
import type { Primary } from './primary.js'
import type { EpochCause } from './replica/epoch-history.js'
import type { Standby } from './standby.js'
import type { MixedOutputTracker } from './versions/mixed-version.js'

/** Channels for which a unit keeps delivery marks (native/heartbeat/sent_marks.hpp). */
export const maxMarkedChannels = 256

/** The last output that the former primary started in a channel, or undefined if unknown. */
type LastStarted = (channelIndex: number) => number | undefined

interface InDoubtOptions {
  readonly inFlight: number
  /** The last frame that this member acknowledged. */
  readonly acked: number
  /** By channel name. Default: `'resend'`. */
  readonly policies: Readonly<Record<string, InDoubtPolicy>>
  readonly lastStarted: LastStarted
}

interface InDoubtOutput {
  readonly channel: string
  readonly number: number
  readonly policy: InDoubtPolicy
}

export class Takeover<State> {
  /** The delivery marks that the peer's unit sent after its server died. */
  readonly peerMarks: PeerDeliveryMarks = new PeerDeliveryMarks()
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  readonly #standby: Standby<State>

  constructor(context: ServerContext<State>, primary: Primary<State>, standby: Standby<State>) {
    this.#context = context
    this.#primary = primary
    this.#standby = standby
  }

  /** The limit under which the former primary has sent. */
  get #inFlight(): number {
    return this.#context.replica.limits.inFlight ?? this.#context.options.inFlight
  }

  takeOver(
    epoch: Epoch,
    verdict: Verdict | 'renounced',
    { decidedAt, recordedAt }: TakeoverTimes,
    suspect: Suspect | undefined,
    mayFork?: true,
  ): void {
    const { replica, options, events } = this.#context
    const { clock } = options
    const formerEpoch = this.#standby.epoch
    const acked = this.#lastReleasedFrame()
    this.#standby.finish(suspect?.isSkipped ? { skip: suspect.frameNo } : {})
    const drainedAt = clock.now()

    const { ledger } = replica
    const { mixedOutputs } = this.#standby.verification
    const mustRenumber = formerEpoch !== undefined && mixedOutputs?.peerMayHaveSent(acked) === true
    const inDoubt = queuePending(ledger, this.#primary.delivery, {
      // `inFlight` counted the other version's outputs, so it does not bound those of this one.
      inFlight: mustRenumber ? Number.POSITIVE_INFINITY : this.#inFlight,
      acked,
      policies: options.inDoubt,
      lastStarted: mustRenumber
        ? this.#beginSeries(epoch, mixedOutputs, acked)
        : this.peerMarks.apply(ledger, formerEpoch),
    })
    const reconciledAt = clock.now()

    const uncomparedFrames = this.#standby.verification.onPromotion()
    this.#becomePrimary(epoch, 'failover', mayFork && !mustRenumber)
    const doneAt = clock.now()
    events.takeover({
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
      ...(uncomparedFrames > 0 && { uncomparedFrames }),
    })
  }

  /** A primary continues without its standby. */
  goSolo(epoch: Epoch, mayFork?: true): void {
    const { replicated } = this.#primary
    this.#primary.beginEpoch(epoch, 'solo', 'failover')
    if (mayFork) this.#changeSeriesNow(epoch, replicated)
    this.#primary.commit()
  }

  /** Starts a history from the application's `init()` or from the existing state. */
  beginHistory(start: HistoryStart): void {
    const { history, epoch, over, skip, wasLastPrimary = false } = start
    const { replica, durability } = this.#context
    const isSameHistory = over === 'stored' && history === replica.history
    const isUncompared = start.isUncompared ?? (isSameHistory && this.#isStillUncompared)
    const released = isSameHistory ? this.#lastFrameNotWithheld : undefined
    const hasNewSeries = released !== undefined && this.#renumberWithheld(released, epoch)
    durability.setWithholding(false)
    if (over === 'nothing') replica.init(history)
    else if (over === 'state') this.#carryStateInto(history, this.#inFlight, { skip })
    else {
      const hasAllDeliveries = durability.resume(!isSameHistory)
      // Deliveries reach the log late, so after a crash any pending output may have been sent.
      const isExact = wasLastPrimary && hasAllDeliveries && released === undefined
      const inFlight = isExact ? this.#inFlight : Number.POSITIVE_INFINITY
      this.#carryStateInto(history, inFlight, { released })
    }
    this.#standby.verification.onPromotion()
    this.#primary.applyLimits()
    // Only a snapshot keeps the epoch's cause, which the peer needs however late it returns.
    if (isUncompared) durability.mark('altered')
    if (isUncompared && isSameHistory && !hasNewSeries)
      this.#primary.seriesChange = this.#changeSeries(epoch, replica.frameNo)
    const isChosen = over === 'state' || start.isOverriding
    this.#becomePrimary(epoch, isChosen ? 'override' : isUncompared ? 'uncompared' : undefined)
  }

  /** The former process started without comparing the disks, and has neither paired nor changed the series. */
  get #isStillUncompared(): boolean {
    const { replica, durability } = this.#context
    const { epochHistory, epoch, ledger } = replica
    if (durability.isWithholding) return true
    if (!durability.isSoloOnDisk || !epochHistory.epochs.at(-1)?.isUncompared) return false
    return ledger.channels.series !== deriveSeries(replica.history, epoch)
  }

  /** Undefined unless this member was awaiting a new series when it was last primary. */
  get #lastFrameNotWithheld(): number | undefined {
    const { replica, durability } = this.#context
    const start = replica.epochHistory.epochs.findLast(({ isUncompared }) => isUncompared)
    return durability.isWithholding && start ? start.at - replica.formerFrames : undefined
  }

  /** Outputs after `frameNo` cannot wait again, because the new epoch will hide where they begin. */
  #renumberWithheld(frameNo: number, epoch: Epoch): boolean {
    const { ledger, history } = this.#context.replica
    ledger.store()
    if (!hasOutputsAfter(ledger, frameNo)) return false
    renumber(this.#context, { ...seriesAfter(ledger, frameNo), id: deriveSeries(history, epoch) })
    return true
  }

  /** The peer may have sent any pending output, and numbered other outputs after `frameNo`. */
  #changeSeriesNow(epoch: Epoch, frameNo: number): void {
    const primary = this.#primary
    primary.flushOutputs()
    for (const channel of this.#context.replica.ledger.channels) primary.delivery.doubtAll(channel)
    primary.seriesChange?.close()
    primary.seriesChange = this.#changeSeries(epoch, frameNo)
    primary.seriesChange.settle(true)
  }

  #changeSeries(epoch: Epoch, frameNo: number): SeriesChange {
    const { replica, durability, options } = this.#context
    const { ledger } = replica
    const { delivery } = this.#primary
    const id = deriveSeries(replica.history, epoch)
    return new SeriesChange({
      ...{ clock: options.clock, ledger, frameNo, durability },
      patienceMs: options.windowMs,
      renumber: (start) => {
        const change = () => renumber(this.#context, { ...start, id })
        if (start.kind === 'series') return this.#primary.renumberOutputs(change)
        this.#primary.flushOutputs()
        change()
        delivery.beginEpoch(id, replica.epoch)
      },
      changed: () => this.#primary.schedule(),
    })
  }

  /**
   * Outputs in doubt stay in doubt, up to `inFlight` per channel. In a new history they get its
   * numbers, marked as repeats. No output of a frame after `released` has been sent.
   */
  #carryStateInto(
    history: HistoryId,
    inFlight: number,
    { skip, released }: { skip?: number | undefined; released?: number | undefined },
  ): void {
    const { replica, options } = this.#context
    const acked = released ?? this.#lastReleasedFrame()
    // The inputs in the backlog were accepted, so they belong to the state that is carried over.
    this.#standby.finish(skip === undefined ? {} : { skip })
    const { ledger } = replica
    ledger.store()
    const counts = countInDoubt(ledger, inFlight, acked)
    if (history !== replica.history)
      renumber(this.#context, { kind: 'history', id: history, channels: [] })
    queuePending(ledger, this.#primary.delivery, {
      inFlight,
      acked: replica.frameNo,
      policies: options.inDoubt,
      lastStarted: (index) => {
        const { name = '', sent = 0 } = ledger.channels.at(index) ?? {}
        return sent + (counts.get(name) ?? 0)
      },
    })
  }

  /**
   * Renumbers the pending outputs from 1 in a new series, because the numbers sent by a different
   * version do not match those of this one (docs/PROTOCOL.md#mixed-versions). An output is in doubt if the
   * former primary may have started its own outputs of the same frame and channel.
   */
  #beginSeries(epoch: Epoch, mixedOutputs: MixedOutputTracker, acked: number): LastStarted {
    const { replica } = this.#context
    const id = deriveSeries(replica.history, epoch)
    renumber(this.#context, { kind: 'series', id, channels: [] })
    const { channels } = replica.ledger
    return (index) => {
      const channel = channels.at(index)
      if (channel === undefined) return 0
      const lastFrame = Math.min(acked, mixedOutputs.lastStartedFrame(channel.name))
      return channel.pending.countUpTo(lastFrame)
    }
  }

  /**
   * The last frame whose outputs may have been sent. A member that follows no epoch was primary
   * itself, so that is every frame it has processed.
   */
  #lastReleasedFrame(): number {
    this.#standby.recallAcknowledgements()
    return this.#standby.epoch === undefined ? this.#context.replica.frameNo : this.#standby.acked
  }

  #becomePrimary(epoch: Epoch, cause: EpochCause | undefined, mayFork = false): void {
    this.#primary.beginEpoch(epoch, 'solo', cause)
    this.#primary.flushOutputs()
    if (mayFork) this.#changeSeriesNow(epoch, this.#context.replica.frameNo)
    for (const input of this.#standby.takeBufferedInputs()) this.#primary.receive(input)
    this.#primary.commit()
  }
}

/** Narrows the outputs in doubt by the delivery marks of a dead primary (docs/PROTOCOL.md#the-unit-as-a-separate-process). */
export class PeerDeliveryMarks {
  #marks: PeerMarks | undefined

  set(marks: PeerMarks): void {
    this.#marks = marks
  }

  /**
   * Treats outputs marked as sent as if their notices had arrived. Marks count only if they are
   * from `followedEpoch`.
   */
  apply(ledger: Ledger, followedEpoch: Epoch | undefined): LastStarted {
    const marks = this.#marks
    if (marks === undefined || marks.epoch !== followedEpoch) return () => undefined
    for (const channel of ledger.channels) {
      const sent = marks.channels[channel.index]?.sent ?? 0
      // A paired primary sends nothing that this member lacks, so a higher mark is wrong.
      if (sent > channel.sent && sent <= channel.produced) ledger.markSent(channel, sent)
    }
    // The list omits trailing channels in which nothing was started, and those beyond its limit.
    return (index) => (index < maxMarkedChannels ? (marks.channels[index]?.begun ?? 0) : undefined)
  }
}

/**
 * Queues all pending outputs for delivery and returns those in doubt. An output is in doubt if it
 * is at most `inFlight` past its channel's last notice and its frame was acknowledged: the former
 * primary cannot have started any other. Outputs that the policy drops count as sent.
 */
export function queuePending(
  ledger: Ledger,
  delivery: Delivery,
  { inFlight, acked, policies, lastStarted }: InDoubtOptions,
): readonly InDoubtOutput[] {
  const inDoubt: InDoubtOutput[] = []
  for (const channel of ledger.channels) {
    const { name } = channel
    const policy = Object.hasOwn(policies, name) ? (policies[name] ?? 'resend') : 'resend'
    const started = lastStarted(channel.index) ?? Number.POSITIVE_INFINITY
    const { sent, pending } = channel
    const count = Math.max(0, Math.min(inFlight, started - sent, pending.countUpTo(acked)))
    for (let number = sent + 1; number <= sent + count; number += 1) {
      inDoubt.push({ channel: name, number: numberInSeries(channel, number), policy })
    }
    if (policy === 'drop' && count > 0) ledger.markSent(channel, sent + count)
    delivery.inherit(channel, policy === 'drop' ? 0 : count)
    if (policy === 'ask' && count > 0) delivery.queryBeforeSending(channel, count)
  }
  return inDoubt
}

/** Counts the outputs in doubt by channel name, as `queuePending` defines them. */
function countInDoubt(ledger: Ledger, inFlight: number, acked: number): Map<string, number> {
  return new Map(
    Array.from(ledger.channels, ({ name, pending }) => {
      return [name, Math.min(inFlight, pending.countUpTo(acked))]
    }),
  )
}
