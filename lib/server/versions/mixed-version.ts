/**
 * Replication between versions whose outputs may differ, as in the rolling upgrade of an `app`
 * (docs/PROTOCOL.md#mixed-versions). It changes how the follower matches its outputs with the primary's.
 *
 * Two versions may produce different outputs for one frame, so output numbers cannot be matched.
 * The primary reports by frame instead, in `said` messages. The follower counts an output as sent
 * once the primary has sent all of its own outputs for that frame and channel. It also compares the
 * outputs of each frame, to show an operator how the versions differ.
 */

import type { Compared } from '../../api/status.js'
import type { Epoch } from '../../util/branded.js'
import {
  anyFrame,
  type ChannelProgress,
  type FrameDigest,
  type MixedProgressMessage,
  maxNamedChannels,
  type NumbersMessage,
} from '../../wire/mixed-version.js'
import { FrameDigests } from '../output/frame-digests.js'
import type { Ledger } from '../output/ledger.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Timers } from '../replica/timers.js'

const nothingCompared: Compared = { alike: 0, otherwise: 0, firstOtherwise: undefined }

// On the primary

/**
 * Builds the `said` messages that precede a progress message for the frames up to `processed`.
 * There are none if the follower runs the same version.
 */
export function saidMessages(
  ledger: Ledger,
  { epoch, inFlight }: { readonly epoch: Epoch; readonly inFlight: number },
  processed: number,
): readonly MixedProgressMessage[] {
  if (ledger.frameDigests === undefined) return []
  // Outputs that wait for room in the outbox have no digest yet, so these frames are not compared.
  const digests = ledger.isFull ? undefined : ledger.frameDigests
  let from = digests?.from ?? processed
  let frames = digests?.take(processed) ?? []
  const all = channelProgress(ledger, inFlight, processed)
  const before = all.reduce((min, channel) => Math.min(min, channel.before), processed + 1)
  const ahead = ledger.frameDigests.channelsSentFrom(before)
  const named = all.filter(({ name, begun }) => ahead.has(name) || begun !== anyFrame)
  const messages: MixedProgressMessage[] = []
  do {
    const channels = named.splice(0, maxNamedChannels)
    messages.push({ type: 'said', epoch, from, frames, channels, before })
    // Further messages only add channels.
    from = processed
    frames = []
  } while (named.length > 0)
  return messages
}

/** For each channel, the first frame with unsent outputs and the last that may have started any. */
function channelProgress(
  { channels, waiting }: Ledger,
  inFlight: number,
  processed: number,
): readonly ChannelProgress[] {
  // Outputs that wait for room in a full outbox come after those in it.
  const firstWaiting = new Map<string, number>()
  for (const { owner, frameNo } of waiting) {
    if (!firstWaiting.has(owner.name)) firstWaiting.set(owner.name, frameNo)
  }
  return Array.from(channels, ({ name, pending }) => {
    const firstUnsent = pending.frameAt(0) ?? firstWaiting.get(name) ?? processed + 1
    const lastStarted = pending.frameAt(inFlight - 1) ?? anyFrame
    return { name, before: Math.min(firstUnsent, processed + 1), begun: lastStarted }
  })
}

/** Lists each channel's last number, from which the new primary continues after a switchover. */
export function numbersMessages({ channels }: Ledger, epoch: Epoch): readonly NumbersMessage[] {
  const all = channels.listInSeries().map(({ name, sent }) => ({ name, sent }))
  const { series } = channels
  const messages: NumbersMessage[] = []
  do {
    messages.push({ type: 'numbers', epoch, series, channels: all.splice(0, maxNamedChannels) })
  } while (all.length > 0)
  return messages
}

// On the follower

/**
 * Maps a timer frame to the local timer of the same name, because each version numbers its own
 * settings. If that timer is not due, the frame gets setting 0, which matches no timer.
 */
export function toLocalTimerFrame(frame: LoggedFrame, timers: Timers): LoggedFrame {
  const { kind, source, stamp } = frame
  if (kind !== 'timer') return frame
  const { setting: seq = 0, data = frame.data } = timers.due(source, stamp) ?? {}
  return { ...frame, seq, data }
}

/** Applies the `said` messages of one stream to the follower's outputs. */
export class MixedOutputTracker {
  compared: Compared = nothingCompared
  readonly #ledger: Ledger
  /** The frame at which the stream began, if no output was pending then. */
  readonly #idleAt: number | undefined
  #channels: ReadonlyMap<string, ChannelProgress> = new Map()

  /** The stream begins after `frameNo`, the last frame processed. */
  constructor(ledger: Ledger, frameNo: number) {
    this.#ledger = ledger
    const isIdle = ledger.channels.pendingCount === 0 && !ledger.isFull
    this.#idleAt = isIdle ? frameNo : undefined
    ledger.frameDigests = new FrameDigests(frameNo)
  }

  /**
   * Whether the primary may have sent any output in this stream, given the last acknowledged frame.
   * Until it has, both members have the same output numbers.
   */
  peerMayHaveSent(acked: number): boolean {
    return acked !== this.#idleAt
  }

  /** The last frame whose outputs in `channel` the primary may have started to deliver. */
  lastStartedFrame(channel: string): number {
    return this.#channels.get(channel)?.begun ?? anyFrame
  }

  /** All frames up to `processed` must have been processed here. */
  apply({ from, frames, channels, before }: MixedProgressMessage, processed: number): void {
    this.#compare(from, frames, processed)
    this.#channels = new Map(channels.map((channel) => [channel.name, channel]))
    for (const channel of this.#ledger.channels) {
      const end = this.#channels.get(channel.name)?.before ?? before
      const count = channel.pending.countUpTo(end - 1)
      if (count > 0) this.#ledger.suppress(channel, channel.sent + count)
    }
  }

  #compare(from: number, peerFrames: readonly FrameDigest[], processed: number): void {
    const digests = this.#ledger.frameDigests
    if (digests === undefined) return
    // Frames that either member has forgotten are not compared.
    digests.take(from)
    const start = digests.from
    const local = new Map(digests.take(processed).map(({ frameNo, digest }) => [frameNo, digest]))
    const peer = new Map(peerFrames.map(({ frameNo, digest }) => [frameNo, digest]))
    const frameNos = new Set([...local.keys(), ...peer.keys()])
    const differing = [...frameNos].filter((no) => no > start && local.get(no) !== peer.get(no))
    const { alike, otherwise, firstOtherwise } = this.compared
    this.compared = {
      alike: alike + Math.max(0, processed - start) - differing.length,
      otherwise: otherwise + differing.length,
      firstOtherwise: firstOtherwise ?? (differing.length > 0 ? Math.min(...differing) : undefined),
    }
  }
}
