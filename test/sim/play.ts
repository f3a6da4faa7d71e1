/**
 * A small simulated pair for one application, with one source that sends the same inputs to both
 * members. The test injects the faults.
 */

import type { Orphans } from '#lib/api/events.js'
import type { App, Limits } from '#lib/api/options.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import { VirtualClock } from '#lib/sim/clock.js'
import type { SimMember, SimOptions, SimWraps } from '#lib/sim/member.js'
import { SimPair } from '#lib/sim/pair.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import type { SimArbiter } from './arbiter.js'
import { generator } from './world.js'

export const windowMs = 100

export const limits: Limits = {
  inputBytes: 8_192,
  queueBytes: 65_536,
  unacknowledgedBytes: 65_536,
  lagFrames: 100_000,
  orphanBytes: 1_048_576,
  outboxBytes: 2_097_152,
  stateBytes: 8_388_608,
  sources: 4,
  channels: 8,
  timers: 1_000,
}

export interface PlayOptions<State> {
  readonly seed: number
  readonly app: (member: SimMember<State>) => App<State>
  /** How far the wall clock of each member is ahead, in milliseconds. */
  readonly ahead?: Readonly<Record<MemberId, number>>
  readonly digestEvery?: number
  readonly digestSliceWork?: number
  readonly inFlight?: number
  readonly onLoss?: 'wait' | 'go'
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  readonly observer?: MemberId | undefined
  readonly units?: SimOptions<State>['units']
  readonly disks?: SimOptions<State>['disks']
  readonly arbiter?: (clock: VirtualClock) => SimArbiter
  readonly wraps?: SimWraps<State>
  /** What the link takes for a piece of what is written, in milliseconds. */
  readonly pieceMs?: number
  readonly reunion?: 'more-work' | 'halt'
  readonly orphanBytes?: number
  readonly onOrphaned?: (member: SimMember<State>, orphans: Orphans) => void
  readonly onEvent?: (member: SimMember<State>, event: UntimedEvent) => void
}

export class Play<State> {
  readonly clock = new VirtualClock()
  readonly random: () => number
  readonly pair: SimPair<State>
  /** As `member code message`. */
  readonly faults: string[] = []
  readonly accepted: Set<number> = new Set()
  #given = 0

  constructor(options: PlayOptions<State>) {
    const { seed, app, ahead = { a: 0, b: 0 }, digestEvery = 20, inFlight = 64 } = options
    this.random = generator(seed)
    const {
      reunion = 'more-work',
      orphanBytes = limits.orphanBytes,
      onOrphaned = () => {},
      onEvent = () => {},
    } = options
    const around = (ms: number) => () => millis(ms * (0.5 + this.random()))
    const arbiter = options.arbiter?.(this.clock)
    this.pair = new SimPair<State>({
      clock: this.clock,
      random: this.random,
      app,
      digestEvery,
      digestSliceWork: options.digestSliceWork,
      limits: { ...limits, orphanBytes },
      snapshot: referenceSnapshot,
      heartbeatMs: 20,
      windowMs,
      ackTimeoutMs: windowMs,
      hangAfterMs: 500,
      deliverTimeoutMs: 10_000,
      inFlight,
      onLoss: options.onLoss ?? 'wait',
      onSuspect: options.onSuspect ?? 'retry',
      onStuckDeliver: 'retry',
      reunion,
      onOrphaned,
      onEvent,
      inDoubt: {},
      drift: {
        a: { rate: 1.0001, wallOffsetMs: ahead.a },
        b: { rate: 0.9999, wallOffsetMs: ahead.b },
      },
      linkDelay: around(0.2),
      heartbeatDelay: around(0.2),
      heartbeatLoss: 0,
      heartbeatDuplicates: 0,
      maxHeartbeatsLostInRow: 0,
      pieceMs: options.pieceMs ?? 0.01,
      highWaterPieces: 10,
      ...(options.wraps && { wraps: options.wraps }),
      ...(options.units && { units: options.units }),
      ...(options.disks && { disks: options.disks }),
      ...(arbiter && { arbiter: (id) => arbiter.client(id) }),
      observer: options.observer,
      detectMs: 0.5,
      onFault: (member, error) => this.faults.push(`${member.id} ${error.code} ${error.message}`),
    })
  }

  /** Starts what is not there, and waits until the pair is whole. */
  async whole(): Promise<void> {
    const until = this.clock.now() + 5_000
    while (!this.pair.isPaired && this.clock.now() < until) {
      for (const id of ['a', 'b'] as const) if (!this.pair.member(id)) this.pair.start(id)
      await this.run(5)
    }
  }

  async run(ms: number): Promise<void> {
    await this.clock.run(this.clock.now() + ms)
  }

  /** Gives both members the next input, which reads `<number>:<text>`. */
  feed(text: string | number = ''): number {
    this.#given += 1
    return this.#give(this.#given, text)
  }

  /** Gives what was given from `seq` on once more; returns how many that are. */
  again(seq: number): number {
    for (let each = seq; each <= this.#given; each += 1) this.#give(each, '')
    return this.#given - seq + 1
  }

  #give(seq: number, text: string | number): number {
    for (const { server } of this.pair.members) {
      const answer = { resolve: () => this.accepted.add(seq), reject: () => {} }
      server.receive({ data: Buffer.from(`${seq}:${text}`), source: 's', seq, answer })
    }
    return seq
  }

  /** The state of `member`, or of the primary. */
  state(member: SimMember<State> | undefined = this.pair.primary): State | undefined {
    return member?.server.current?.state
  }
}
