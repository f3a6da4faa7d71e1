/** The simulated pair of the warm-up. It is loaded on demand, together with `lib/sim`. */

import type { PlainApp } from '../api/options.js'
import { openOutbox } from '../native/outbox.js'
import type { ArbiterNotice, ArbiterPort, ArbiterRecord } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import type { OutboxPort } from '../ports/outbox.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { VirtualClock } from '../sim/clock.js'
import type { SimUnitOptions } from '../sim/host.js'
import type { SimMember, SimOptions } from '../sim/member.js'
import { SimPair } from '../sim/pair.js'
import { referenceSnapshot } from '../sim/snapshot.js'
import { elapsed, type Instant, type MemberId, millis, peerOf } from '../util/branded.js'

/** The simulation yields to the event loop after this long, at the end of a step. */
const sliceMs = 0.25
/** Virtual time per step. */
const stepMs = 0.5
/** Virtual time after which a run gives up waiting for a role change. */
const timeoutMs = 2_000
const MiB = 1_048_576
const simulatedUnit: SimUnitOptions = {
  deathMs: 0.05,
  ipcMs: 0.05,
  joinMs: 0,
  startMs: 0.5,
  portsMs: 0,
  lingerMs: timeoutMs,
  killsHung: false,
}

/** What the simulated members run, and their inputs. */
export interface WarmupWorkload<State> {
  readonly burstsPerPhase: number
  appOf(member: SimMember<State>): PlainApp<State>
  onEvent?(member: SimMember<State>, event: UntimedEvent): void
  onExit?(id: MemberId): void
  /** Sends one or more inputs. */
  send(members: readonly SimMember<State>[]): void
  close?(): void
}

/** The real member's side of a run. */
export interface SimulationHost {
  readonly clock: Pick<ClockPort, 'now' | 'nextTurn'>
  readonly isCancelled: () => boolean
  readonly hasUnit?: boolean
  readonly hasArbiter?: boolean
}

export type CreateSimulation = (host: SimulationHost) => Pick<Simulation<never>, 'run' | 'close'>

export const simulateApp: CreateSimulation = (host) => new Simulation(host, plainWorkload)

function plainWorkload(): WarmupWorkload<{ frames: number }> {
  let seq = 0
  return {
    burstsPerPhase: 8,
    appOf: () => ({
      init: () => ({ frames: 0 }),
      process(state, { data }, ctx) {
        state.frames += 1
        ctx.send(data)
      },
      deliver: () => Promise.resolve(),
    }),
    send(members) {
      seq += 1
      const data = Uint8Array.of(seq)
      for (const member of members) member.receive(data, 'warm-up', seq).catch(() => {})
    },
  }
}

/** One run: a takeover, a switchover and another takeover. */
export class Simulation<State> {
  readonly #clock: Pick<ClockPort, 'now' | 'nextTurn'>
  readonly #isCancelled: () => boolean
  readonly #virtualClock = new VirtualClock()
  readonly #pair: SimPair<State>
  readonly #workload: WarmupWorkload<State>
  readonly #outboxes: OutboxPort[] = []
  #sliceStart: Instant

  constructor(
    { clock, isCancelled, hasUnit, hasArbiter }: SimulationHost,
    createWorkload: (clock: ClockPort) => WarmupWorkload<State>,
  ) {
    this.#clock = clock
    this.#isCancelled = isCancelled
    this.#sliceStart = clock.now()
    const workload = createWorkload(this.#virtualClock)
    this.#workload = workload
    this.#pair = new SimPair<State>({
      ...simulationOptions<State>(this.#virtualClock),
      app: (member) => workload.appOf(member),
      onEvent: (member, event) => workload.onEvent?.(member, event),
      onExit: (id) => workload.onExit?.(id),
      units: hasUnit ? { a: simulatedUnit, b: simulatedUnit } : {},
      ...(hasArbiter && { arbiter: arbiterOn(this.#virtualClock) }),
      openOutbox: (limitBytes) => {
        const outbox = openOutbox(limitBytes)
        this.#outboxes.push(outbox)
        return outbox
      },
    })
  }

  close(): void {
    this.#workload.close?.()
    for (const outbox of this.#outboxes) outbox.close()
  }

  /** Resolves with false if the run was cancelled or timed out. */
  async run(): Promise<boolean> {
    this.#pair.start('a')
    this.#pair.start('b')
    for (const phase of [
      () => this.#takeover(),
      () => this.#switchover(),
      () => this.#takeover(),
    ]) {
      if (!(await this.#until(() => this.#pair.isPaired))) return false
      for (let burst = 0; burst < this.#workload.burstsPerPhase; burst += 1) {
        this.#sendInput()
        await this.#advance(stepMs)
      }
      if (!(await phase())) return false
    }
    return true
  }

  /** Kills the primary with frames in flight, then restarts it. */
  async #takeover(): Promise<boolean> {
    const { primary } = this.#pair
    if (primary === undefined) return false
    this.#sendInput()
    this.#pair.kill(primary.id)
    this.#sendInput()
    const successor = peerOf(primary.id)
    if (!(await this.#until(() => this.#pair.member(successor)?.role === 'primary'))) return false
    this.#sendInput()
    await this.#advance(stepMs)
    this.#pair.start(primary.id)
    return true
  }

  async #switchover(): Promise<boolean> {
    const { primary } = this.#pair
    if (primary === undefined) return false
    primary.switchover(timeoutMs)
    return this.#until(() => this.#pair.member(peerOf(primary.id))?.role === 'primary')
  }

  #sendInput(): void {
    this.#workload.send(this.#pair.members)
  }

  async #until(condition: () => boolean): Promise<boolean> {
    const deadline = this.#virtualClock.now() + timeoutMs
    while (!condition()) {
      if (this.#isCancelled() || this.#virtualClock.now() > deadline) return false
      await this.#advance(stepMs)
    }
    return true
  }

  /** Advances virtual time, and yields to the event loop if the slice is used up. */
  async #advance(ms: number): Promise<void> {
    await this.#virtualClock.run(this.#virtualClock.now() + ms)
    if (elapsed(this.#sliceStart, this.#clock.now()) < sliceMs) return
    await new Promise<void>((resolve) => this.#clock.nextTurn(resolve))
    this.#sliceStart = this.#clock.now()
  }
}

/** A witness that never fails. Each call of the result connects a member to it. */
function arbiterOn(clock: VirtualClock): () => ArbiterPort {
  const listeners = new Set<(notice: ArbiterNotice) => void>()
  const later = () => new Promise<void>((resolve) => clock.setTimer(millis(0.05), resolve))
  let record: ArbiterRecord | undefined
  const port: ArbiterPort = {
    name: 'warm-up',
    read: () => later().then(() => record),
    async swap(expected, next) {
      await later()
      if (expected?.claim !== record?.claim) return { isSwapped: false, found: record }
      record = next
      for (const listener of listeners) listener({ kind: 'record', record })
      return { isSwapped: true }
    },
    watch(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    close: async () => {},
  }
  return () => port
}

function simulationOptions<State>(clock: VirtualClock): Omit<SimOptions<State>, 'app'> {
  let seed = 1
  return {
    clock,
    // The Park-Miller generator with a fixed seed, so that every run is the same.
    random: () => {
      seed = (seed * 48_271) % 2_147_483_647
      return seed / 2_147_483_647
    },
    limits: {
      inputBytes: 4_096,
      queueBytes: MiB,
      unacknowledgedBytes: MiB,
      lagFrames: 1_024,
      outboxBytes: 2 * MiB,
      orphanBytes: 0,
      stateBytes: MiB,
      sources: 16,
      channels: 4,
      timers: 4,
    },
    snapshot: referenceSnapshot,
    heartbeatMs: 20,
    windowMs: 60,
    hangAfterMs: 150,
    ackTimeoutMs: 100,
    deliverTimeoutMs: 1_000,
    inFlight: 4,
    onLoss: 'wait',
    onSuspect: 'retry',
    onStuckDeliver: 'retry',
    reunion: 'more-work',
    inDoubt: {},
    linkDelay: () => millis(0.05),
    heartbeatDelay: () => millis(0.05),
    heartbeatLoss: 0,
    heartbeatDuplicates: 0,
    maxHeartbeatsLostInRow: 0,
    drift: { a: { rate: 1, wallOffsetMs: 0 }, b: { rate: 1, wallOffsetMs: 0 } },
    pieceMs: 0,
    highWaterPieces: 64,
    hasNativeLink: () => true,
    detectMs: 0.5,
  }
}
