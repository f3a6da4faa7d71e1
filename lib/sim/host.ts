/**
 * The machine of a simulated member: its clocks, the heartbeat port, which one process holds at a
 * time, and its unit process, if it has one. A host outlives the processes that run on it.
 */

import { NativeError } from '../api/errors.js'
import type { HeartbeatTiming } from '../ports/heartbeat.js'
import { type Incarnation, millis } from '../util/branded.js'
import type { SimTime } from './clock.js'
import type { SimPacket } from './detector.js'
import { SimHeartbeat, type SimHeartbeatOptions } from './heartbeat.js'

/** The timing of a unit process, in virtual milliseconds. */
export interface SimUnitOptions {
  /** From the server's death until its unit notices. */
  readonly deathMs: number
  /** From a change in the unit until the server is notified. */
  readonly ipcMs: number
  /** How long the server blocks when it rejoins a unit. */
  readonly joinMs: number
  /** From a unit's start until it listens. */
  readonly startMs: number
  /** How long the ports of a killed unit stay bound. */
  readonly portsMs: number
  /** How long a unit outlives its server. */
  readonly lingerMs: number
  /** `onHang: 'kill'`. */
  readonly killsHung: boolean
}

/** The heartbeat options shared by all processes of a host. */
export interface HostHeartbeatOptions extends Pick<SimHeartbeatOptions, 'time' | 'send'> {
  /** The times with which each incarnation starts. */
  readonly intervalMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
}

interface SimHostOptions {
  readonly heartbeat: HostHeartbeatOptions
  /** Undefined if the unit is embedded. */
  readonly unit: SimUnitOptions | undefined
  /** The unit no longer serves `incarnation`, so its ports refuse connections. */
  readonly ended: (incarnation: Incarnation) => void
  /** The unit kills its hung server, which the peer has replaced as primary. */
  readonly killHung: (incarnation: Incarnation) => void
}

interface JoinRequest {
  readonly incarnation: Incarnation
  readonly firstSeq: number
  readonly known: Incarnation | undefined
  readonly timing: HeartbeatTiming
  /** How long joining takes. No heartbeat is sent until then. */
  readonly startsInMs: number
  readonly ring: () => void
}

/** A server that has joined a unit. */
interface Session {
  readonly heartbeat: SimHeartbeat
  readonly incarnation: Incarnation
  isGone: boolean
}

export class SimHost {
  readonly options: SimHostOptions
  unit: SimUnit | undefined
  /** The thread that holds the heartbeat port. */
  #holder: SimHeartbeat | undefined
  #freeAt = 0
  /** The highest sequence numbers heard by the local incarnation `by`, in any process. */
  #heard: { readonly by: Incarnation | undefined; readonly highestSeq: Map<Incarnation, number> } =
    {
      by: undefined,
      highestSeq: new Map(),
    }
  #lastPid = 0

  constructor(options: SimHostOptions) {
    this.options = options
  }

  get time(): SimTime {
    return this.options.heartbeat.time
  }

  /** The timing with which each incarnation starts. */
  get timing(): HeartbeatTiming {
    const { intervalMs, windowMs, hangAfterMs } = this.options.heartbeat
    return { heartbeatMs: intervalMs, windowMs, hangAfterMs }
  }

  /** The thread that holds the port, if it serves `incarnation`. It may be suspended. */
  heartbeatOf(incarnation: Incarnation): SimHeartbeat | undefined {
    return this.#holder?.self === incarnation ? this.#holder : undefined
  }

  /** How long the port of a killed process remains bound. */
  get portFreeInMs(): number {
    return Math.max(0, this.#freeAt - this.time.now())
  }

  /**
   * Binds the heartbeat port and starts a thread on it.
   *
   * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` while another process holds the port.
   */
  openHeartbeat(
    options: Omit<SimHeartbeatOptions, keyof HostHeartbeatOptions | 'highestSeq'>,
  ): SimHeartbeat {
    if (this.#holder !== undefined || this.time.now() < this.#freeAt) {
      throw new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', 'the heartbeat port is in use')
    }
    if (this.#heard.by !== options.self) this.#heard = { by: options.self, highestSeq: new Map() }
    const heartbeat: SimHeartbeat = new SimHeartbeat({
      time: this.time,
      send: this.options.heartbeat.send,
      ...options,
      highestSeq: this.#heard.highestSeq,
      closed: () => {
        this.release(heartbeat, 0)
        options.closed()
      },
    })
    this.#holder = heartbeat
    return heartbeat
  }

  /** Takes the port from `heartbeat`. It can be bound again after `ms`. */
  release(heartbeat: SimHeartbeat, ms: number): void {
    if (this.#holder !== heartbeat) return
    this.#holder = undefined
    this.#freeAt = this.time.now() + ms
  }

  arrive(packet: SimPacket): void {
    this.#holder?.arrive(packet)
  }

  /** All connections to the peer's `incarnation` are refused. */
  onRefused(incarnation: Incarnation): void {
    this.#holder?.onRefused(incarnation)
  }

  /** A firewall refuses all connections to the peer. */
  onRejected(): void {
    this.#holder?.onRejected()
  }

  /** Starts a unit unless one is running. A stopped unit is replaced. */
  ensureUnit(): void {
    if (this.unit?.isRunning) return
    // The caller waits for the old unit to exit, so its ports are free at once.
    this.unit?.kill(0)
    this.#addUnit()
  }

  /** Starts a unit after `startMs`, unless one exists by then. */
  startUnit(): void {
    const { unit } = this.options
    this.time.setTimer(millis(unit?.startMs ?? 0), () => {
      if (!this.unit?.isAlive) this.#addUnit()
    })
  }

  #addUnit(): void {
    this.#lastPid += 1
    this.unit = new SimUnit(this, this.#lastPid)
  }
}

/**
 * A unit process (`native/unit/unit_host.hpp`): it sends the heartbeats of the server that has
 * joined it. When the server dies, it closes the gate, sends the delivery marks and keeps reporting
 * the death until another server joins or `lingerMs` has passed.
 */
export class SimUnit {
  readonly pid: number
  readonly #host: SimHost
  #session: Session | undefined
  /** A server whose death this unit has not noticed yet. */
  #dying: Incarnation | undefined
  #stops = 0
  isAlive = true

  constructor(host: SimHost, pid: number) {
    this.#host = host
    this.pid = pid
  }

  get isRunning(): boolean {
    return this.isAlive && this.#stops === 0
  }

  /** True if this unit sends that server's heartbeats and would notice its death. */
  serves(incarnation: Incarnation): boolean {
    return this.isRunning && this.#session?.incarnation === incarnation && !this.#session.isGone
  }

  /**
   * Attaches a server, replacing a dead one.
   *
   * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` while another live server is attached.
   */
  join({ incarnation, firstSeq, known, timing, startsInMs, ring }: JoinRequest): SimHeartbeat {
    // A restarted server never joins before the unit has noticed its predecessor's death.
    if (this.#dying !== undefined) this.#noticeDeath(this.#dying)
    if (this.#session && !this.#session.isGone) {
      throw new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', 'another server has joined the unit')
    }
    this.#endSession()
    const heartbeat = this.#host.openHeartbeat({
      self: incarnation,
      firstSeq,
      known,
      timing,
      startsInMs,
      unitPid: this.pid,
      ring,
      closed: () => this.#serverClosed(incarnation),
      superseded: () => {
        if (this.#options.killsHung && this.serves(incarnation)) {
          this.#host.options.killHung(incarnation)
        }
      },
    })
    this.#session = { heartbeat, incarnation, isGone: false }
    return heartbeat
  }

  /** The unit notices the death after `deathMs`. */
  serverDied(incarnation: Incarnation): void {
    this.#dying = incarnation
    this.#later(this.#options.deathMs, () => this.#noticeDeath(incarnation))
  }

  /** SIGKILL. The server notices after `ipcMs`, and the ports are free after `portsMs`. */
  kill(portsMs: number = this.#options.portsMs): void {
    const session = this.#session
    if (!this.isAlive) return
    this.isAlive = false
    this.#session = undefined
    if (session === undefined) return
    const { heartbeat } = session
    heartbeat.end()
    this.#host.release(heartbeat, portsMs)
    this.#later(this.#options.ipcMs, () => heartbeat.lose())
    this.#host.options.ended(session.incarnation)
  }

  /**
   * Breaks the connection to the server while both live. The unit falls silent and releases the
   * ports, because the server now sends its own heartbeats.
   */
  cut(): void {
    const session = this.#session
    if (!this.isRunning || session === undefined || session.isGone) return
    this.#session = undefined
    session.heartbeat.end()
    this.#host.release(session.heartbeat, 0)
    this.#later(this.#options.ipcMs, () => session.heartbeat.lose())
  }

  /** SIGSTOP. */
  stop(): void {
    this.#stops += 1
    if (this.#stops === 1) this.#session?.heartbeat.stop()
  }

  /** Undoes one `stop`. */
  wake(): void {
    this.#stops = Math.max(0, this.#stops - 1)
    if (this.isRunning) this.#session?.heartbeat.wake()
  }

  get #options(): SimUnitOptions {
    const { unit } = this.#host.options
    if (unit === undefined) throw new Error('this host has no unit process configured')
    return unit
  }

  #noticeDeath(incarnation: Incarnation): void {
    const session = this.#session
    this.#dying = undefined
    if (session?.incarnation !== incarnation || session.isGone) return
    session.isGone = true
    session.heartbeat.serverGone()
    this.#later(this.#options.lingerMs, () => {
      if (this.#session === session) this.kill()
    })
  }

  /** The server has closed cleanly, and the unit exits with it. */
  #serverClosed(incarnation: Incarnation): void {
    if (this.#session?.incarnation !== incarnation) return
    this.#session = undefined
    this.isAlive = false
    this.#host.options.ended(incarnation)
  }

  #endSession(): void {
    const session = this.#session
    this.#session = undefined
    session?.heartbeat.close()
  }

  #later(ms: number, run: () => void): void {
    this.#host.time.setTimer(millis(ms), run)
  }
}
