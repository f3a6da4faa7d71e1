/**
 * Goes through a journal with an application: the same frames, by the code that a member runs.
 *
 * It stands behind some frame of the journal, counted from 1 over the whole file, and goes on as
 * far as it is told. What comes of each frame is compared with what the journal says came of it.
 * Nothing is delivered, and no clock is read.
 */

import type { PairError } from '../api/errors.js'
import type { App } from '../api/options.js'
import type { ChannelNumber } from '../ports/journal.js'
import type { OutboxPort } from '../ports/outbox.js'
import { ownTimer } from '../server/mixed-version.js'
import { Replica, type ReplicaLimits } from '../server/replica/replica.js'
import { createStateStore, type StateMemory } from '../server/replica/state-store.js'
import type { TimerTable } from '../server/replica/timers.js'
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

/** A state at a place of the journal, as a member that loads is given it. */
export interface Load {
  /** Frames before it. */
  readonly at: number
  readonly history: HistoryId
  readonly frameNo: number
  readonly image: Uint8Array
  readonly channels: readonly ChannelNumber[]
}

export interface MadeOutput extends RecordedOutput {
  readonly data: Uint8Array
}

/** What came of a frame here. */
export interface Made {
  readonly fault: PairError | undefined
  readonly outputs: readonly MadeOutput[]
}

export interface PlayerOptions<State> {
  readonly app: App<State>
  readonly limits: ReplicaLimits
  readonly steps: Iterator<Step>
  /** `process` begins with a frame; 0: it has ended. */
  readonly markFrame: (frameNo: number) => void
  /** Of the application that has made the states of the journal, if `migrate` is to take them. */
  readonly fromVersion?: string | undefined
}

/** The first frame after which the journal says otherwise than was found here. */
export interface Departure {
  /** Its place. */
  readonly at: number
  readonly in: 'outputs' | 'state'
  /** The last place up to which the states were equal; the frame that did it lies behind it. */
  readonly since: number
}

export class Player<State> {
  /** Frames gone through. */
  at = 0
  /** No frame is left. */
  isOver = false
  departure: Departure | undefined
  /** What came of the last frame. */
  made: Made = { fault: undefined, outputs: [] }
  readonly #replica: Replica<State>
  readonly #steps: Iterator<Step>
  /** Digests of a shared state are made with the secret of the pair. */
  readonly #isPlain: boolean
  readonly #fromVersion: string | undefined
  #hash = new Hash64()
  /** There is a state for the next frame. */
  #isPlaying = false
  #comparedAt = 0

  constructor({ app, limits, steps, markFrame, fromVersion }: PlayerOptions<State>) {
    const events = {
      fault: (fault: PairError) => {
        this.made = { fault, outputs: [] }
      },
      skipped: () => {},
    }
    const loop = { markFrame, announceBlock: () => () => {} }
    const holding = createStateStore(app, app.state && memoryFor(app.state.bytes))
    this.#replica = new Replica(app, sink, limits, loop, events, holding)
    this.#steps = steps
    this.#isPlain = app.state === undefined
    this.#fromVersion = fromVersion
  }

  /** The state, and the timers that are set. */
  get held(): readonly [state: State | undefined, timers: TimerTable] {
    return [this.#replica.held?.state, this.#replica.timers.list()]
  }

  /** Of state and timers; undefined: there is no state. */
  digest(): bigint | undefined {
    return this.#isPlaying ? this.#replica.digest() : undefined
  }

  /** Goes on behind frame `to`, or to the end. Returns a digest of all that came of it. */
  advance(to: number): bigint {
    this.#hash = new Hash64()
    while (this.at < to && !this.isOver) {
      const next = this.#steps.next()
      if (next.done) this.isOver = true
      else this.#take(next.value)
    }
    return this.#hash.digest()
  }

  /**
   * What a member would be given that loads here. Throws ERR_HOTPAIR_STATE for a state that no load
   * takes; undefined: it is a shared one, or there is none.
   */
  load(): Load | undefined {
    if (!this.#isPlaying || !this.#isPlain) return undefined
    const { history, frameNo, ledger } = this.#replica
    const image = this.#replica.snapshot(epochOf(0), () => [])
    return { at: this.at, history, frameNo, image, channels: ledger.channels.numbers() }
  }

  /** Goes on from there, as a member that has loaded. Requires: no frame was gone through. */
  begin(load: Load): void {
    while (this.at < load.at) {
      const next = this.#steps.next()
      if (next.done) break
      if (next.value.type === 'frame') this.at += 1
    }
    this.#restore(load)
    this.#goOnBehind(load.channels)
  }

  #take(step: Step): void {
    switch (step.type) {
      case 'begin':
        return this.#begin(step)
      case 'rename':
        if (!this.#isPlaying) return
        if (step.history !== this.#replica.history) this.#replica.rename(step.history)
        return this.#goOnBehind(step.channels)
      case 'frame':
        this.at += 1
        if (this.#isPlaying) this.#play(step)
    }
  }

  #begin(step: BeginStep): void {
    this.#isPlaying = false
    if (step.state === 'image') this.#restore(step, this.#fromVersion)
    if (step.state !== 'init') return
    this.#replica.init(step.history)
    this.#isPlaying = true
  }

  #restore(from: Pick<Load, 'history' | 'frameNo' | 'image'>, fromVersion?: string): void {
    this.#replica.restore(from.image, from, instant(0), undefined, fromVersion)
    this.#forget()
    this.#isPlaying = true
    this.#comparedAt = this.at
  }

  /** Each channel has given away its numbers up to these. */
  #goOnBehind(channels: readonly ChannelNumber[]): void {
    const entries = channels.map(({ name, number }) => {
      return { name, produced: number, sent: number, firstOfEpoch: 1 }
    })
    this.#replica.ledger.reset(entries)
  }

  #play({ frame: recorded, isSkipped, outcome }: FrameStep): void {
    const isMigrated = this.#fromVersion !== undefined
    const frame = isMigrated ? ownTimer(recorded, this.#replica.timers) : recorded
    this.made = { fault: undefined, outputs: [] }
    if (isSkipped) this.#replica.skip(frame)
    else this.#replica.apply(frame)
    const { fault } = this.made
    const outputs = this.#replica.ledger.flush().map(({ owner, number, bytes, digest, data }) => {
      return { channel: owner.name, number, bytes, digest, data }
    })
    this.made = { fault, outputs }
    this.#forget()
    this.#note(frame.frameNo)
    if (this.departure !== undefined) return
    if (!this.#isAsRecorded(outcome)) this.#depart('outputs')
    else if (outcome.state !== undefined && this.#isPlain && !isMigrated)
      this.#compare(outcome.state)
  }

  /** Nothing here is ever delivered. */
  #forget(): void {
    const { ledger } = this.#replica
    for (const channel of ledger.channels) ledger.sent(channel, channel.produced)
  }

  #note(frameNo: number): void {
    const { fault, outputs } = this.made
    this.#hash.word(frameNo)
    this.#hash.text(fault?.code ?? '')
    for (const { channel, number, bytes, digest } of outputs) {
      this.#hash.text(channel)
      for (const word of [number, bytes, digest]) this.#hash.word(word)
    }
  }

  #isAsRecorded({ fault, outputs }: Outcome): boolean {
    const made = this.made.fault?.code ?? ''
    return made === fault && areSameOutputs(outputs, this.made.outputs)
  }

  #compare(recorded: bigint): void {
    if (this.#replica.digest() === recorded) this.#comparedAt = this.at
    else this.#depart('state')
  }

  #depart(where: Departure['in']): void {
    this.departure = { at: this.at, in: where, since: this.#comparedAt }
  }
}

/* MERGED sink.ts:
 * What a replayed replica has in place of memory of its own: an outbox that keeps nothing, and the
 * bytes of a shared state.
 *
 * In plain TypeScript, so that a journal can be replayed where the addon has no binary.
 */

/** Takes every output, says its digest, and forgets it. */
export const sink: OutboxPort = {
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

/** Memory of `bytes` for a shared state, all zeros. */
export function memoryFor(bytes: number): StateMemory {
  const buffer = new ArrayBuffer(bytes)
  return {
    buffer,
    digest() {
      const hash = new Hash64()
      hash.bytes(new Uint8Array(buffer))
      return hash.digest()
    },
    mark: () => {},
  }
}
