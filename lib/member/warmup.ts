/**
 * JIT warm-up: runs takeovers and a switchover on a simulated pair in this process, so that their
 * code is already compiled when a real takeover needs it.
 *
 * V8 compiles a function at its first call and discards the code after some garbage collections
 * without a call. A takeover runs once, so compiling would be more than half of the time from a failure
 * to the first output (docs/BENCHMARKS.md). The simulation runs the production core, runtime and
 * server with a simulated network, clock and application, and shares no state with the real member.
 */

import { Socket } from 'node:net'
import { loadBinding } from '../native/load.js'
import { openOutbox } from '../native/outbox.js'
import { PacketSocket } from '../peer/packet-socket.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { OutboxPort } from '../ports/outbox.js'
import { systemClock } from '../runtime/clock.js'
import { VirtualClock } from '../sim/clock.js'
import type { SimUnitOptions } from '../sim/host.js'
import type { SimOptions } from '../sim/member.js'
import { SimPair } from '../sim/pair.js'
import { referenceSnapshot } from '../sim/snapshot.js'
import { elapsed, type Instant, millis, peerOf } from '../util/branded.js'

/** The time between runs, short enough that V8 keeps the compiled code. */
const intervalMs = 30_000
/** The simulation yields to the event loop after this long, at the end of a step. */
const sliceMs = 0.25
/** Virtual time per step. */
const stepMs = 0.5
/** Virtual time after which a run gives up waiting for a role change. */
const timeoutMs = 2_000
const framesPerPhase = 8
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

export class Warmup {
  readonly #clock: ClockPort
  readonly #isWanted: () => boolean
  readonly #hasUnit: boolean
  #timer: Timer | undefined
  #running: Promise<void> = Promise.resolve()
  #isClosed = false
  /** Completed runs. */
  count = 0

  /** `isWanted` is checked before every run but the first: a primary does not need the warm-up. */
  constructor(clock: ClockPort, isWanted: () => boolean, hasUnit = false) {
    this.#clock = clock
    this.#hasUnit = hasUnit
    this.#isWanted = isWanted
  }

  /** Runs the simulation in the background, now and periodically until `close`. */
  start(): void {
    this.#running = this.#runOnce().then(() => this.#scheduleNext())
  }

  /** Resolves when the current run has stopped. */
  close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.clear()
    return this.#running
  }

  #scheduleNext(): void {
    if (this.#isClosed) return
    this.#timer = this.#clock.setTimer(millis(intervalMs), () => {
      if (this.#isWanted()) this.start()
      else this.#scheduleNext()
    })
  }

  async #runOnce(): Promise<void> {
    const simulation = new Simulation(this.#clock, () => this.#isClosed, this.#hasUnit)
    // Without memory for its outboxes a run fails, which only makes a takeover slower.
    if (await simulation.run().catch(() => false)) this.count += 1
    simulation.close()
    if (!this.#isClosed) await loseConnections().catch(() => {})
  }
}

/**
 * Node.js reports the end of the data link just before the takeover starts. This runs that code
 * too, for both ways in which a dead peer's connection ends: with and without unread data.
 */
async function loseConnections(): Promise<void> {
  for (const unreadBytes of [0, 1]) {
    const [near = -1, far = -1] = loadBinding().socketPair()
    const socket = new Socket({ fd: near })
    const ignore = () => {}
    const receiver = { body: ignore, fault: ignore, drained: ignore, ended: ignore }
    const connection = new PacketSocket(socket, 1, systemClock, receiver)
    connection.deferTeardown()
    connection.write(new Uint8Array(unreadBytes))
    new Socket({ fd: far }).destroy()
    await new Promise((resolve) => socket.once('close', resolve))
  }
}

/** One run: a takeover, a switchover and another takeover. */
class Simulation {
  readonly #clock: ClockPort
  readonly #isCancelled: () => boolean
  readonly #virtualClock = new VirtualClock()
  readonly #pair: SimPair<{ frames: number }>
  readonly #outboxes: OutboxPort[] = []
  #sliceStart: Instant
  #seq = 0

  constructor(clock: ClockPort, isCancelled: () => boolean, hasUnit: boolean) {
    this.#clock = clock
    this.#isCancelled = isCancelled
    this.#sliceStart = clock.now()
    this.#pair = new SimPair({
      ...simulationOptions(this.#virtualClock),
      units: hasUnit ? { a: simulatedUnit, b: simulatedUnit } : {},
      openOutbox: (limitBytes) => {
        const outbox = openOutbox(limitBytes)
        this.#outboxes.push(outbox)
        return outbox
      },
    })
  }

  close(): void {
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
      for (let i = 0; i < framesPerPhase; i += 1) this.#sendInput()
      await this.#advance(stepMs)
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
    this.#seq += 1
    const data = Uint8Array.of(this.#seq)
    for (const member of this.#pair.members) {
      member.receive(data, 'warm-up', this.#seq).catch(() => {})
    }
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

function simulationOptions(clock: VirtualClock): SimOptions<{ frames: number }> {
  let seed = 1
  return {
    clock,
    // The Park-Miller generator with a fixed seed, so that every run is the same.
    random: () => {
      seed = (seed * 48_271) % 2_147_483_647
      return seed / 2_147_483_647
    },
    app: () => ({
      init: () => ({ frames: 0 }),
      process(state, { data }, ctx) {
        state.frames += 1
        ctx.send(data)
      },
      deliver: () => Promise.resolve(),
    }),
    limits: {
      inputBytes: 1_024,
      queueBytes: MiB,
      unacknowledgedBytes: MiB,
      lagFrames: 1_024,
      outboxBytes: 2 * MiB,
      orphanBytes: 0,
      stateBytes: MiB,
      sources: 4,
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
    detectMs: 0.5,
  }
}
