/**
 * Replays a journal through the same `Replica` that a member uses, and compares each frame's result
 * with the recorded one. It delivers nothing and reads no clock.
 *
 * A position counts frames from 1 over the whole file. Unlike a frame number, it does not restart
 * with a new history.
 */

import type { PairError } from '../api/errors.js'
import type { App } from '../api/options.js'
import type { ChannelNumber } from '../ports/journal.js'
import type { OutboxPort } from '../ports/outbox.js'
import { createReplayMachine } from '../server/machine/create.js'
import { Replica } from '../server/replica/replica.js'
import type { ReplicaLimits } from '../server/replica/snapshot.js'
import type { TimerTable } from '../server/replica/timers.js'
import { toLocalTimerFrame } from '../server/versions/mixed-version.js'
import { epochOf, type HistoryId, instant } from '../util/branded.js'
import { Hash64 } from '../util/hash64.js'
import { crc32c } from '../wire/crc32c.js'
import {
  areSameOutputs,
  type BeginStep,
  type FrameStep,
  type Outcome,
  type RecordedOutput,
  type Step,
} from './steps.js'

/** A snapshot at a journal position, from which another player can resume. */
export interface Checkpoint {
  /** The position of the last frame in the snapshot. */
  readonly at: number
  readonly history: HistoryId
  readonly frameNo: number
  readonly snapshot: Uint8Array
  readonly channels: readonly ChannelNumber[]
}

export interface ReplayedOutput extends RecordedOutput {
  readonly data: Uint8Array
}

interface FrameResult {
  readonly fault: PairError | undefined
  readonly outputs: readonly ReplayedOutput[]
}

interface PlayerOptions<State> {
  readonly app: App<State>
  readonly limits: ReplicaLimits
  readonly steps: Iterator<Step>
  /** Called with the frame number before `process`, and with 0 after it. */
  readonly markFrame: (frameNo: number) => void
  /** The version that wrote the journal, if its states must pass through `app.migrate`. */
  readonly fromVersion?: string | undefined
}

/** The first frame whose result differs from the recorded one. Part of the JSON report. */
export interface JournalMismatch {
  /** The position of the frame. */
  readonly at: number
  readonly in: 'outputs' | 'state'
  /** The last position at which the states were known to be equal. The cause lies after it. */
  readonly since: number
}

/**
 * An outbox that only computes digests. It is plain TypeScript, so that a journal can be replayed
 * on a platform without the addon.
 */
const discardingOutbox: OutboxPort = {
  limitBytes: Number.POSITIVE_INFINITY,
  bytes: 0,
  produce: (records) => ({
    status: 'ok',
    digests: Uint32Array.from(records, ({ data }) => crc32c(data)),
  }),
  peerSent: () => ({ status: 'ok' }),
  sent: () => {},
  divergence: () => undefined,
  pending: () => [],
  reset: () => {},
  clear: () => {},
  close: () => {},
}

export class Player<State> {
  /** The position of the last frame read. */
  position = 0
  /** The first mismatch with the journal. */
  mismatch: JournalMismatch | undefined
  lastResult: FrameResult = { fault: undefined, outputs: [] }
  readonly #replica: Replica<State>
  readonly #steps: Iterator<Step>
  /** False for a shared state, whose digests cannot be checked without the pair's secret. */
  readonly #isPlain: boolean
  readonly #fromVersion: string | undefined
  #isAtEnd = false
  #hash = new Hash64()
  /** False in a segment that has no initial state. Its frames are counted but not processed. */
  #hasState = false
  #lastEqualAt = 0
  /** The position of the first slice of the digest in progress. */
  #passStartedAt = 0

  constructor({ app, limits, steps, markFrame, fromVersion }: PlayerOptions<State>) {
    const events = {
      fault: (fault: PairError) => {
        this.lastResult = { fault, outputs: [] }
      },
      skipped: () => {},
    }
    const loop = { markFrame, announceBlock: () => () => {} }
    this.#replica = new Replica(createReplayMachine(app), discardingOutbox, limits, loop, events)
    this.#steps = steps
    this.#isPlain = app.state === undefined
    this.#fromVersion = fromVersion
  }

  get stateAndTimers(): readonly [state: unknown, timers: TimerTable] {
    return [this.#replica.stateData(), this.#replica.timers.list()]
  }

  /** The digest of state and timers; undefined if there is no state. */
  digest(): bigint | undefined {
    return this.#hasState ? this.#replica.digests.whole() : undefined
  }

  /** Replays up to position `to` or the end. Returns a digest of the faults and outputs. */
  advance(to: number): bigint {
    this.#hash = new Hash64()
    while (this.position < to && !this.#isAtEnd) {
      const next = this.#steps.next()
      if (next.done) this.#isAtEnd = true
      else this.#applyStep(next.value)
    }
    return this.#hash.digest()
  }

  /**
   * Takes a snapshot as for a state transfer. Returns undefined if the state is shared or absent,
   * and throws `ERR_HOTPAIR_STATE` if it cannot be transferred.
   */
  checkpoint(): Checkpoint | undefined {
    if (!this.#hasState || !this.#isPlain) return undefined
    const { history, frameNo, ledger } = this.#replica
    const snapshot = this.#replica.snapshot(epochOf(0), () => [])
    return { at: this.position, history, frameNo, snapshot, channels: ledger.channels.numbers() }
  }

  /** Skips to the checkpoint and restores it. Must be called before `advance`. */
  resume(checkpoint: Checkpoint): void {
    while (this.position < checkpoint.at) {
      const next = this.#steps.next()
      if (next.done) break
      if (next.value.type === 'frame') this.position += 1
    }
    this.#restore(checkpoint.snapshot, checkpoint)
    this.#resetChannels(checkpoint.channels)
  }

  #applyStep(step: Step): void {
    switch (step.type) {
      case 'begin':
        return this.#beginSegment(step)
      case 'rename':
        if (!this.#hasState) return
        if (step.history !== this.#replica.history) this.#replica.switchHistory(step.history)
        return this.#resetChannels(step.channels)
      case 'frame':
        this.position += 1
        if (this.#hasState) this.#replayFrame(step)
    }
  }

  #beginSegment(step: BeginStep): void {
    this.#hasState = false
    if (step.state === 'image') this.#restore(step.snapshot, step, this.#fromVersion)
    if (step.state !== 'init') return
    this.#replica.init(step.history)
    this.#hasState = true
  }

  #restore(snapshot: Uint8Array, from: BeginStep | Checkpoint, fromVersion?: string): void {
    this.#replica.restore(snapshot, from, instant(0), undefined, { version: fromVersion })
    this.#discardOutputs()
    this.#hasState = true
    this.#lastEqualAt = this.position
  }

  /** Continues each channel's numbering after the given number. */
  #resetChannels(channels: readonly ChannelNumber[]): void {
    const entries = channels.map(({ name, number }) => {
      return { name, produced: number, sent: number, firstOfEpoch: 1 }
    })
    this.#replica.ledger.reset(entries)
  }

  #replayFrame({ frame: recorded, isSkipped, outcome }: FrameStep): void {
    const isMigrated = this.#fromVersion !== undefined
    const frame = isMigrated ? toLocalTimerFrame(recorded, this.#replica.timers) : recorded
    this.lastResult = { fault: undefined, outputs: [] }
    if (isSkipped) this.#replica.skip(frame)
    else this.#replica.apply(frame)
    const { fault } = this.lastResult
    const outputs = this.#replica.ledger.flush().map(({ owner, number, bytes, digest, data }) => {
      return { channel: owner.name, number, bytes, digest, data }
    })
    this.lastResult = { fault, outputs }
    this.#discardOutputs()
    this.#hashResult(frame.frameNo)
    if (this.mismatch !== undefined) return
    if (!this.#matchesRecorded(outcome)) this.#recordMismatch('outputs')
    else if (this.#isPlain && !isMigrated) this.#compareState(outcome)
  }

  /** Marks all outputs as sent, because a replay delivers nothing. */
  #discardOutputs(): void {
    const { ledger } = this.#replica
    for (const channel of ledger.channels) ledger.markSent(channel, channel.produced)
  }

  #hashResult(frameNo: number): void {
    const { fault, outputs } = this.lastResult
    this.#hash.word(frameNo)
    this.#hash.text(fault?.code ?? '')
    for (const { channel, number, bytes, digest } of outputs) {
      this.#hash.text(channel)
      for (const word of [number, bytes, digest]) this.#hash.word(word)
    }
  }

  #matchesRecorded({ fault, outputs }: Outcome): boolean {
    const code = this.lastResult.fault?.code ?? ''
    return code === fault && areSameOutputs(outputs, this.lastResult.outputs)
  }

  #compareState({ state, slices = [] }: Outcome): void {
    for (const { slice, digest } of slices) {
      const own = slice && this.#replica.digests.slice(slice)
      if (own !== undefined && own.digest !== digest) return this.#recordMismatch('state')
      if (slice?.index === 0) this.#passStartedAt = this.position
      if (own?.isLast) this.#lastEqualAt = this.#passStartedAt
    }
    if (state === undefined) return
    if (this.#replica.digests.whole() === state) this.#lastEqualAt = this.position
    else this.#recordMismatch('state')
  }

  #recordMismatch(where: JournalMismatch['in']): void {
    this.mismatch = { at: this.position, in: where, since: this.#lastEqualAt }
  }
}
