/**
 * Where a simulated server's heartbeat thread runs: embedded in the server, or in a unit process
 * behind the production `RemoteHeartbeat`. Passes the server's stalls and death on to that thread.
 */

import { NativeError } from '../api/errors.js'
import type { Heartbeat } from '../native/heartbeat.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort, MarksPort } from '../ports/heartbeat.js'
import type { HeartbeatPlaces, HeartbeatStart } from '../unit/remote-heartbeat.js'
import { RemoteHeartbeat, type RemoteHeartbeatOptions } from '../unit/remote-heartbeat.js'
import { type Incarnation, incarnationOf, millis } from '../util/branded.js'
import type { SimHeartbeat } from './heartbeat.js'
import type { SimHost, SimUnit } from './host.js'

/** How long a server waits for an unresponsive unit. */
const joinTimeoutMs = 1_000

/** Callbacks of an embedded thread: there is no unit to notify or to kill the server. */
const withoutUnit = { closed: () => {}, superseded: () => {} }

/** Test replacements for the parts of a member that has a unit process. */
export interface PlacementWraps {
  readonly places?: (places: HeartbeatPlaces) => HeartbeatPlaces
  readonly marks?: (marks: MarksPort) => MarksPort
}

/** What a placement needs from the server's process. */
interface PlacementOptions {
  readonly host: SimHost
  readonly incarnation: Incarnation
  readonly clock: ClockPort
  /** See `SimProcess.act`. */
  readonly act: (run: () => void) => void
  readonly nextTurn: (run: () => void) => void
  /** The heartbeat state may have changed. */
  readonly onChange: () => void
  /** Blocks the event loop for `ms` inside the current call. */
  readonly blockFor: (ms: number) => void
  readonly moved: RemoteHeartbeatOptions['moved']
  readonly stuck: RemoteHeartbeatOptions['stuck']
  readonly wraps: PlacementWraps | undefined
}

export interface SimPlacement {
  readonly heartbeat: HeartbeatPort
  /** Undefined without a unit process, since nothing would read them. */
  readonly marks: MarksPort | undefined
  /** Some process is currently sending this server's heartbeats. */
  readonly isSending: boolean
  /** SIGSTOP and SIGCONT of the server. */
  stop(): void
  wake(): void
  /** The server's event loop stalls or resumes; its other threads keep running. */
  loopStalled(): void
  loopResumed(): void
  /** SIGKILL of the server. */
  die(): void
}

export function placeHeartbeat(options: PlacementOptions): SimPlacement {
  return options.host.options.unit ? new UnitPlacement(options) : new EmbeddedPlacement(options)
}

/** The server sends its own heartbeats. */
class EmbeddedPlacement implements SimPlacement {
  readonly heartbeat: SimHeartbeat
  readonly marks = undefined

  constructor({ host, incarnation, nextTurn, act, onChange }: PlacementOptions) {
    this.heartbeat = host.openHeartbeat({
      self: incarnation,
      firstSeq: 0,
      known: undefined,
      timing: host.timing,
      startsInMs: 0,
      unitPid: 0,
      ring: () => nextTurn(() => act(onChange)),
      ...withoutUnit,
    })
  }

  get isSending(): boolean {
    return this.heartbeat.isSending
  }

  stop(): void {
    this.heartbeat.stop()
  }

  wake(): void {
    this.heartbeat.wake()
  }

  loopStalled(): void {
    this.heartbeat.loopStalled()
  }

  loopResumed(): void {
    this.heartbeat.loopResumed()
  }

  die(): void {
    this.heartbeat.close()
  }
}

/** A unit sends the heartbeats, or the server does while there is no unit. */
class UnitPlacement implements SimPlacement {
  readonly heartbeat: RemoteHeartbeat
  readonly #options: PlacementOptions
  /** The current heartbeat thread or, between two threads, the last one. */
  #current: SimHeartbeat | undefined
  /** Undefined while the server sends its own heartbeats. */
  #unit: SimUnit | undefined
  #isOpening = true
  #isBlocked = false
  #isStopped = false
  /** The time from now until the current blocking call returns. */
  #inCallMs = 0

  constructor(options: PlacementOptions) {
    const { host, clock, moved, stuck, onChange, wraps } = options
    this.#options = options
    const own: HeartbeatPlaces = {
      here: (start) => this.#openHere(start),
      atUnit: (start) => this.#openAtUnit(start),
      startUnit: () => host.startUnit(),
      endUnit: () => host.unit?.kill(),
    }
    const places = wraps?.places?.(own) ?? own
    // A starting server waits for a unit, and is invisible to the peer until then.
    host.ensureUnit()
    const { timing } = host
    const first = places.atUnit({ firstSeq: 0n, knownPeer: 0n, timing })
    this.heartbeat = new RemoteHeartbeat(
      { clock, timing, places, moved, stuck, ring: onChange },
      first,
    )
    this.#isOpening = false
  }

  get marks(): MarksPort {
    const { marks } = this.heartbeat
    return this.#options.wraps?.marks?.(marks) ?? marks
  }

  get isSending(): boolean {
    return this.#current?.isSending === true
  }

  stop(): void {
    this.#isStopped = true
    if (this.#unit === undefined) this.#current?.stop()
    // A stopped server cannot report how long its loop had been idle, so the stall counts from the
    // moment the unit tries to wake it.
    else if (!this.#isBlocked) this.#current?.loopStalled(this.#idleProbeMs)
  }

  wake(): void {
    this.#isStopped = false
    if (this.#unit === undefined) this.#current?.wake()
    else if (!this.#isBlocked) this.#current?.loopResumed()
  }

  loopStalled(): void {
    this.#isBlocked = true
    this.#current?.loopStalled()
  }

  loopResumed(): void {
    this.#isBlocked = false
    if (this.#unit === undefined || !this.#isStopped) this.#current?.loopResumed()
  }

  die(): void {
    const { incarnation } = this.#options
    if (this.#unit === undefined) this.#current?.close()
    else this.#unit.serverDied(incarnation)
  }

  /** How long a loop may be idle before the unit wakes it to check for a hang. */
  get #idleProbeMs(): number {
    return (this.#current ?? this.#options.host).timing.hangAfterMs / 4
  }

  #openHere(start: HeartbeatStart): Heartbeat {
    const { host, incarnation } = this.#options
    const thread = host.openHeartbeat({
      self: incarnation,
      ...startOf(start),
      startsInMs: this.#inCallMs,
      unitPid: 0,
      ring: () => this.#ring(0),
      ...withoutUnit,
    })
    this.#unit = undefined
    return this.#opened(thread)
  }

  #openAtUnit(start: HeartbeatStart): Heartbeat {
    const { host, incarnation } = this.#options
    const { unit, options } = host
    const { joinMs = 0, ipcMs = 0 } = options.unit ?? {}
    if (!unit?.isAlive) throw joinError('no unit is listening')
    if (!unit.isRunning) {
      this.#blockCall(joinTimeoutMs)
      throw joinError('it does not respond')
    }
    if (!this.#isOpening) this.#blockCall(joinMs)
    const startsInMs = this.#inCallMs
    const ring = () => this.#ring(ipcMs)
    const thread = unit.join({ incarnation, ...startOf(start), startsInMs, ring })
    this.#unit = unit
    return this.#opened(thread)
  }

  #opened(thread: SimHeartbeat): Heartbeat {
    this.#current = thread
    if (this.#isBlocked) thread.loopStalled()
    return thread
  }

  /** Makes the current call take `ms`. A thread that it opens starts when it returns. */
  #blockCall(ms: number): void {
    if (ms === 0) return
    const { blockFor, nextTurn } = this.#options
    this.#inCallMs += ms
    blockFor(ms)
    nextTurn(() => {
      this.#inCallMs = 0
    })
  }

  #ring(ms: number): void {
    const { act, host, nextTurn } = this.#options
    const notify = () => act(() => this.heartbeat.onNotified())
    if (ms === 0) return nextTurn(notify)
    host.time.setTimer(millis(ms), notify)
  }
}

function startOf({ firstSeq, knownPeer, timing }: HeartbeatStart) {
  return {
    timing,
    firstSeq: Number(firstSeq),
    known: knownPeer === 0n ? undefined : incarnationOf(knownPeer),
  }
}

function joinError(reason: string): NativeError {
  return new NativeError('ERR_HOTPAIR_UNIT', `the unit cannot be joined: ${reason}`)
}
