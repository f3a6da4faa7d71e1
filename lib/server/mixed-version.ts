/**
 * The outputs of a mixed pair, whose members run two versions of the application: what a primary
 * tells its mirror of them, and what the mirror makes of that (docs/PROTOCOL.md#24).
 *
 * The mirror cannot go by numbers. It takes an output of its own for sent when the primary has
 * sent all that it says on the same frame in that channel; and it compares, frame by frame, for
 * whoever wants to know what the other version would say.
 */

import { PairError } from '../api/errors.js'
import type { Compared } from '../api/status.js'
import type { PeerHello, PeerLink } from '../ports/peer.js'
import { type Epoch, type HistoryId, historyId } from '../util/branded.js'
import { Hash64 } from '../util/hash64.js'
import {
  anyFrame,
  type ChannelSaid,
  type FrameWords,
  maxNamedChannels,
  type NumbersMessage,
  type SaidMessage,
} from '../wire/mixed-version.js'
import { canMigrate, isObserver, versionKeys } from '../wire/settings.js'
import { FrameDigests } from './output/frame-digests.js'
import type { Ledger } from './output/ledger.js'
import type { LoggedFrame } from './replica/frame-log.js'
import type { Timers } from './replica/timers.js'

const nothingCompared: Compared = { alike: 0, otherwise: 0, firstOtherwise: undefined }

type Versions = Readonly<Record<string, string>>

/** What the members run: this one, and whoever was met last on the data link. */
export class VersionComparison {
  readonly #own: Versions
  #met: PeerHello | undefined

  /** `own`: what this member says of itself; what it does not say is not compared. */
  constructor(own: Versions) {
    this.#own = own
  }

  meet({ hello }: PeerLink): void {
    this.#met = hello
  }

  /** Where the versions of the other member differ: its own. Undefined: nowhere. */
  get differences(): Versions | undefined {
    const { settings = {} } = this.#met ?? {}
    const differing = versionKeys.flatMap((key) => {
      const [own, other] = [this.#own[key], settings[key]]
      return own === undefined || other === undefined || own === other ? [] : [[key, other]]
    })
    return differing.length === 0 ? undefined : Object.fromEntries(differing)
  }

  /** The other member never rules. */
  get isObserved(): boolean {
    return this.#met !== undefined && isObserver(this.#met)
  }

  /** The version of its application, where that is not the own one. */
  get otherApp(): string | undefined {
    return this.differences?.['appVersion']
  }

  /** Why the other member cannot load from this one; undefined: it can. */
  get obstacle(): PairError | undefined {
    const isFine = this.otherApp === undefined || this.#met === undefined || canMigrate(this.#met)
    if (isFine) return undefined
    const [own, other] = [this.#own['appVersion'], this.otherApp].map((it) => JSON.stringify(it))
    const text = `the other member runs version ${other} without app.migrate: it cannot load the state of version ${own}`
    return new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

/**
 * What `ledger` has to say to a mirror of another version before it reports `done`. `inFlight`: how
 * much of a channel may be under way.
 */
export function sayingOf(
  ledger: Ledger,
  { epoch, inFlight }: { readonly epoch: Epoch; readonly inFlight: number },
  done: number,
): readonly SaidMessage[] {
  if (ledger.words === undefined) return []
  // What waits for room has no digest yet: these frames are left out of the comparison.
  const words = ledger.isFull ? undefined : ledger.words
  const first = { from: words?.from ?? done, frames: words?.take(done) ?? [] }
  const all = progressIn(ledger, inFlight, done)
  const before = all.reduce((least, channel) => Math.min(least, channel.before), done + 1)
  const ahead = ledger.words.answeredFrom(before)
  const named = all.filter(({ name, begun }) => ahead.has(name) || begun !== anyFrame)
  const said: SaidMessage[] = []
  do {
    const what = said.length === 0 ? first : { from: done, frames: [] }
    const channels = named.splice(0, maxNamedChannels)
    said.push({ type: 'said', epoch, ...what, channels, before })
  } while (named.length > 0)
  return said
}

/** How far each channel is, of frames up to `done`. */
function progressIn(
  { channels, waiting }: Ledger,
  inFlight: number,
  done: number,
): readonly ChannelSaid[] {
  const unsent = new Map<string, number>()
  // The outbox may be full: what waits for room comes behind what has found some.
  for (const { owner, frameNo } of waiting) {
    if (!unsent.has(owner.name)) unsent.set(owner.name, frameNo)
  }
  return Array.from(channels, ({ name, pending }) => {
    const next = pending.first?.frameNo ?? unsent.get(name) ?? done + 1
    const begun = pending.at(inFlight - 1)?.frameNo ?? anyFrame
    return { name, before: Math.min(next, done + 1), begun }
  })
}

/** The numbers of all channels, for the heir of another version that goes on from them. */
export function numbersOf({ channels }: Ledger, epoch: Epoch): readonly NumbersMessage[] {
  const all = channels.list().map(({ name, sent }) => ({ name, sent }))
  const { series } = channels
  const messages: NumbersMessage[] = []
  do {
    messages.push({ type: 'numbers', epoch, series, channels: all.splice(0, maxNamedChannels) })
  } while (all.length > 0)
  return messages
}

/** In what the numbers of a reign count that takes over from another version. */
export function seriesOf(history: HistoryId, epoch: Epoch): HistoryId {
  const halves = [0, 1].map((half) => {
    const hash = new Hash64()
    hash.text(history)
    hash.double(epoch)
    hash.word(half)
    return hash.digest().toString(16).padStart(16, '0')
  })
  return historyId(halves.join(''))
}

/**
 * A timer's frame, as a mirror has to process it. Settings are counted by each version, so the own
 * one of that name is meant, if it is due as well; none is of number 0.
 */
export function ownTimer(frame: LoggedFrame, timers: Timers): LoggedFrame {
  const { kind, source, stamp } = frame
  if (kind !== 'timer') return frame
  const { setting: seq = 0, data = frame.data } = timers.due(source, stamp) ?? {}
  return { ...frame, seq, data }
}

/** The mirror's part. */
export class Hearing {
  readonly #ledger: Ledger
  readonly #settledAt: number | undefined
  #channels: ReadonlyMap<string, ChannelSaid> = new Map()
  compared: Compared = nothingCompared

  /** From the last frame on that is processed, behind which both have said nothing yet. */
  constructor(ledger: Ledger, frameNo: number) {
    this.#ledger = ledger
    const isSettled = ledger.channels.pendingCount === 0 && !ledger.isFull
    this.#settledAt = isSettled ? frameNo : undefined
    ledger.words = new FrameDigests(frameNo)
  }

  /**
   * Whether the primary may have sent anything in its own words, if frames up to `acked` are
   * acknowledged. Until then the numbers of both are the same.
   */
  hasSpoken(acked: number): boolean {
    return acked !== this.#settledAt
  }

  /** The last frame of which the primary may have begun something in `channel`. */
  begunIn(channel: string): number {
    return this.#channels.get(channel)?.begun ?? anyFrame
  }

  /** Requires: all frames up to `done` are processed. */
  hear({ from, frames, channels, before }: SaidMessage, done: number): void {
    this.#compare(from, frames, done)
    this.#channels = new Map(channels.map((channel) => [channel.name, channel]))
    for (const channel of this.#ledger.channels) {
      const end = this.#channels.get(channel.name)?.before ?? before
      let count = 0
      while ((channel.pending.at(count)?.frameNo ?? end) < end) count += 1
      if (count > 0) this.#ledger.suppress(channel, channel.sent + count)
    }
  }

  #compare(from: number, theirs: readonly FrameWords[], done: number): void {
    const { words } = this.#ledger
    if (words === undefined) return
    // What one of the two does not know any more is not compared.
    words.take(from)
    const begun = words.from
    const own = new Map(words.take(done).map(({ frameNo, digest }) => [frameNo, digest]))
    const other = new Map(theirs.map(({ frameNo, digest }) => [frameNo, digest]))
    const numbers = new Set([...own.keys(), ...other.keys()])
    const apart = [...numbers].filter((no) => no > begun && own.get(no) !== other.get(no))
    const { alike, otherwise, firstOtherwise } = this.compared
    this.compared = {
      alike: alike + Math.max(0, done - begun) - apart.length,
      otherwise: otherwise + apart.length,
      firstOtherwise: firstOtherwise ?? (apart.length > 0 ? Math.min(...apart) : undefined),
    }
  }
}
