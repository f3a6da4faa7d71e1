/**
 * The machine of one simulated member: its clocks, the port of its beats, which one process has at
 * a time, and its unit, if that is a process of its own.
 *
 * It outlives the processes that run on it. Nothing here decides anything.
 */

import { NativeError } from '../api/errors.js'
import type { Heartbeat } from '../native/heartbeat.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort, MarksPort } from '../ports/heartbeat.js'
import type { HeartbeatHosts, HeartbeatStart } from '../unit/remote-heartbeat.js'
import { RemoteHeartbeat, type RemoteHeartbeatOptions } from '../unit/remote-heartbeat.js'
import { type Incarnation, incarnationOf, millis } from '../util/branded.js'
import type { SimTime } from './clock.js'
import type { SimBeat, SimHeartbeatOptions } from './detector.js'
import { SimHeartbeat } from './heartbeat.js'

/** What a unit that is a process of its own is like. Milliseconds of virtual time. */
export interface SimUnitOptions {
  /** From the death of a server until its unit knows it. */
  readonly deathMs: number
  /** From a change until the other process is rung. */
  readonly ipcMs: number
  /** How long a server stands still when it joins its unit again. */
  readonly joinMs: number
  /** From its start until a unit listens. */
  readonly startMs: number
  /** How long the ports of a unit that was killed stay taken. */
  readonly portsMs: number
  /** How long a unit stays whose server is dead. */
  readonly lingerMs: number
  /** `onHang: 'kill'`. */
  readonly killsHung: boolean
}

/** What the beats of every process of a host have in common. */
export type HostBeats = Pick<
  SimHeartbeatOptions,
  'time' | 'intervalMs' | 'windowMs' | 'hangAfterMs' | 'send'
>

export interface SimHostOptions {
  readonly beats: HostBeats
  /** Undefined: units are embedded. */
  readonly unit: SimUnitOptions | undefined
  /** Nothing of that incarnation is left in a unit: its ports refuse from now on. */
  readonly ended: (incarnation: Incarnation) => void
  /** The unit kills its server, which hangs while the other member rules. */
  readonly killHung: (incarnation: Incarnation) => void
}

export class SimHost {
  readonly options: SimHostOptions
  unit: SimUnit | undefined
  /** Who has the port of the beats. */
  #holder: SimHeartbeat | undefined
  #freeAt = 0
  /** What the places of one start of the member have heard. */
  #heard: { readonly by: Incarnation | undefined; readonly newest: Map<Incarnation, number> } = {
    by: undefined,
    newest: new Map(),
  }
  #lastPid = 0

  constructor(options: SimHostOptions) {
    this.options = options
  }

  get time(): SimTime {
    return this.options.beats.time
  }

  /** Whoever has the port sends beats for `incarnation`, or stands still. */
  beatsFor(incarnation: Incarnation): SimHeartbeat | undefined {
    return this.#holder?.self === incarnation ? this.#holder : undefined
  }

  /** How long the port stays taken that a killed process had. */
  get tornDownInMs(): number {
    return Math.max(0, this.#freeAt - this.time.now())
  }

  /**
   * Opens the port in some process.
   *
   * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` while another one holds it.
   */
  openBeats(options: Omit<SimHeartbeatOptions, keyof HostBeats | 'newest'>): SimHeartbeat {
    if (this.#holder !== undefined || this.time.now() < this.#freeAt) {
      throw new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', 'the port of the beats is taken')
    }
    if (this.#heard.by !== options.self) this.#heard = { by: options.self, newest: new Map() }
    const beats: SimHeartbeat = new SimHeartbeat({
      ...this.options.beats,
      ...options,
      newest: this.#heard.newest,
      closed: () => {
        this.release(beats, 0)
        options.closed()
      },
    })
    this.#holder = beats
    return beats
  }

  /** The process in which `beats` were sent has no port any more; it is free after `ms`. */
  release(beats: SimHeartbeat, ms: number): void {
    if (this.#holder !== beats) return
    this.#holder = undefined
    this.#freeAt = this.time.now() + ms
  }

  arrive(beat: SimBeat): void {
    this.#holder?.arrive(beat)
  }

  /** Every path to `incarnation` of the other member is refused. */
  findGone(incarnation: Incarnation): void {
    this.#holder?.findGone(incarnation)
  }

  /** A firewall refuses every path to the peer. */
  findRejected(): void {
    this.#holder?.findRejected()
  }

  /** A unit listens: the one that is there, or a new one, also in the place of one that stands. */
  ensureUnit(): void {
    if (this.unit?.isRunning) return
    // Whoever ends it waits until it is gone.
    this.unit?.kill(0)
    this.#addUnit()
  }

  /** Starts a unit, which listens a little later, unless one is there by then. */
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

/* MERGED sim-unit.ts:
 * The unit of a simulated member as a process of its own: it sends the beats of the server that has
 * joined it, and outlives it.
 *
 * When the server dies it shuts the gate, tells the other member what had been begun and sent, and
 * beats on with the word that the server is gone, until another one joins or nobody has for long.
 * Like `native/unit/unit_host.hpp`; the beats themselves are those of `SimBeats`.
 */

/** A server at its unit. */
interface Session {
  readonly beats: SimHeartbeat
  readonly incarnation: Incarnation
  isGone: boolean
}

/** What a server hands over when it joins. */
export interface Joining {
  readonly incarnation: Incarnation
  readonly firstSeq: number
  readonly known: Incarnation | undefined
  /** How long the join takes; nobody beats before it is over. */
  readonly startsInMs: number
  readonly ring: () => void
}

export class SimUnit {
  readonly pid: number
  readonly #host: SimHost
  #session: Session | undefined
  /** A server that is dead, which this process may not know yet. */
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

  /** It sends the beats of that server, and will see it die. */
  serves(incarnation: Incarnation): boolean {
    return this.isRunning && this.#session?.incarnation === incarnation && !this.#session.isGone
  }

  /**
   * The server `incarnation` comes. The place of a dead one is free for it.
   *
   * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` while another server is there.
   */
  join({ incarnation, firstSeq, known, startsInMs, ring }: Joining): SimHeartbeat {
    // Whoever starts again is not quicker than the news of the former one's death.
    if (this.#dying !== undefined) this.#gone(this.#dying)
    if (this.#session && !this.#session.isGone) {
      throw new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', 'the unit has a server of this member')
    }
    this.#endSession()
    const beats = this.#host.openBeats({
      self: incarnation,
      firstSeq,
      known,
      startsInMs,
      unitPid: this.pid,
      ring,
      closed: () => this.#bye(incarnation),
      superseded: () => {
        if (this.#options.killsHung && this.serves(incarnation)) {
          this.#host.options.killHung(incarnation)
        }
      },
    })
    this.#session = { beats, incarnation, isGone: false }
    return beats
  }

  /** The server `incarnation` has died; this process learns it a little later. */
  serverDied(incarnation: Incarnation): void {
    this.#dying = incarnation
    this.#later(this.#options.deathMs, () => this.#gone(incarnation))
  }

  /** kill -9. Its server learns it a little later; its ports come free when all is torn down. */
  kill(portsMs: number = this.#options.portsMs): void {
    const session = this.#session
    if (!this.isAlive) return
    this.isAlive = false
    this.#session = undefined
    if (session === undefined) return
    const { beats } = session
    beats.end()
    this.#host.release(beats, portsMs)
    this.#later(this.#options.ipcMs, () => beats.lose())
    this.#host.options.ended(session.incarnation)
  }

  /**
   * The connection to its server breaks, and both live: it says nothing more for it and lets go of
   * the ports, for the server beats itself from now on.
   */
  cut(): void {
    const session = this.#session
    if (!this.isRunning || session === undefined || session.isGone) return
    this.#session = undefined
    session.beats.end()
    this.#host.release(session.beats, 0)
    this.#later(this.#options.ipcMs, () => session.beats.lose())
  }

  /** SIGSTOP. */
  stop(): void {
    this.#stops += 1
    if (this.#stops === 1) this.#session?.beats.stop()
  }

  /** SIGCONT of one stop. */
  wake(): void {
    this.#stops = Math.max(0, this.#stops - 1)
    if (this.isRunning) this.#session?.beats.wake()
  }

  get #options(): SimUnitOptions {
    const { unit } = this.#host.options
    if (unit === undefined) throw new Error('a host without units has none')
    return unit
  }

  #gone(incarnation: Incarnation): void {
    const session = this.#session
    this.#dying = undefined
    if (session?.incarnation !== incarnation || session.isGone) return
    session.isGone = true
    session.beats.serverGone()
    this.#later(this.#options.lingerMs, () => {
      if (this.#session === session) this.kill()
    })
  }

  /** Its server has closed in order: it ends with it, or the next one joins. */
  #bye(incarnation: Incarnation): void {
    if (this.#session?.incarnation !== incarnation) return
    this.#session = undefined
    this.isAlive = false
    this.#host.options.ended(incarnation)
  }

  #endSession(): void {
    const session = this.#session
    this.#session = undefined
    session?.beats.close()
  }

  #later(ms: number, run: () => void): void {
    this.#host.time.setTimer(millis(ms), run)
  }
}

/* MERGED sim-seat.ts:
 * Where the beats of one simulated server are sent from: its own process, or a unit, by the shipped
 * `UnitBeats` over simulated places. What happens to the server's process is told here.
 */

/** Replacements for the parts of a member whose unit is a separate process. */
export interface SeatWraps {
  readonly places?: (places: HeartbeatHosts) => HeartbeatHosts
  readonly marks?: (marks: MarksPort) => MarksPort
}

/** What a seat needs of the process of its server. */
export interface SeatOptions {
  readonly host: SimHost
  readonly incarnation: Incarnation
  readonly clock: ClockPort
  /** Later, and only while the process runs. */
  readonly act: (run: () => void) => void
  readonly nextTurn: (run: () => void) => void
  /** There may be something new to see. */
  readonly look: () => void
  /** The event loop stands for `ms` inside the call that is being made. */
  readonly hold: (ms: number) => void
  readonly moved: RemoteHeartbeatOptions['moved']
  readonly stuck: RemoteHeartbeatOptions['stuck']
  readonly wraps: SeatWraps | undefined
}

export interface SimSeat {
  readonly beats: HeartbeatPort
  /** Undefined where no unit would read them. */
  readonly marks: MarksPort | undefined
  /** Somebody sends its beats at this moment. */
  readonly isBeating: boolean
  /** The process stands still, or goes on. */
  stop(): void
  wake(): void
  /** The event loop stands still, or goes on; the process does. */
  loopStands(): void
  loopRuns(): void
  /** The process is killed. */
  die(): void
}

export function takeSeat(options: SeatOptions): SimSeat {
  return options.host.options.unit ? new UnitSeat(options) : new EmbeddedSeat(options)
}

/** Beats from the server's own process. */
class EmbeddedSeat implements SimSeat {
  readonly beats: SimHeartbeat
  readonly marks = undefined

  constructor({ host, incarnation, nextTurn, act, look }: SeatOptions) {
    this.beats = host.openBeats({
      self: incarnation,
      firstSeq: 0,
      known: undefined,
      startsInMs: 0,
      unitPid: 0,
      ring: () => nextTurn(() => act(look)),
      ...alone,
    })
  }

  get isBeating(): boolean {
    return this.beats.isBeating
  }

  stop(): void {
    this.beats.stop()
  }

  wake(): void {
    this.beats.wake()
  }

  loopStands(): void {
    this.beats.loopStands()
  }

  loopRuns(): void {
    this.beats.loopRuns()
  }

  die(): void {
    this.beats.close()
  }
}

/** No unit has to know, and none is there to kill anybody. */
const alone = { closed: () => {}, superseded: () => {} }

/** How long a server waits for the answer of a unit that does not speak. */
const unitPatienceMs = 1_000

/** Beats from a unit, or from the server's own process while there is none. */
class UnitSeat implements SimSeat {
  readonly beats: RemoteHeartbeat
  readonly #options: SeatOptions
  /** Of the present place; of the last one, while there is none. */
  #at: SimHeartbeat | undefined
  /** Undefined while the beats come from this process. */
  #unit: SimUnit | undefined
  #isOpening = true
  #isStanding = false
  #isStopped = false
  /** The call that is being made ends so long after now. */
  #inCallMs = 0

  constructor(options: SeatOptions) {
    const { host, clock, moved, stuck, look, wraps } = options
    this.#options = options
    const own: HeartbeatHosts = {
      here: (start) => this.#openHere(start),
      atUnit: (start) => this.#openAtUnit(start),
      startUnit: () => host.startUnit(),
      endUnit: () => host.unit?.kill(),
    }
    const places = wraps?.places?.(own) ?? own
    // A server that starts waits until a unit is there, and is nobody before.
    host.ensureUnit()
    const first = places.atUnit({ firstSeq: 0n, known: 0n })
    const heartbeatMs = host.options.beats.intervalMs
    const told = { moved, stuck, ring: look }
    this.beats = new RemoteHeartbeat({ clock, heartbeatMs, places, ...told }, first)
    this.#isOpening = false
  }

  get marks(): MarksPort {
    const { marks } = this.beats
    return this.#options.wraps?.marks?.(marks) ?? marks
  }

  get isBeating(): boolean {
    return this.#at?.isBeating === true
  }

  stop(): void {
    this.#isStopped = true
    if (this.#unit === undefined) this.#at?.stop()
    // Nobody in this process says any more how long the loop had waited for events: it counts from
    // the question that it is asked.
    else if (!this.#isStanding) this.#at?.loopStands(this.#questionMs)
  }

  wake(): void {
    this.#isStopped = false
    if (this.#unit === undefined) this.#at?.wake()
    else if (!this.#isStanding) this.#at?.loopRuns()
  }

  loopStands(): void {
    this.#isStanding = true
    this.#at?.loopStands()
  }

  loopRuns(): void {
    this.#isStanding = false
    if (this.#unit === undefined || !this.#isStopped) this.#at?.loopRuns()
  }

  die(): void {
    const { incarnation } = this.#options
    if (this.#unit === undefined) this.#at?.close()
    else this.#unit.serverDied(incarnation)
  }

  /** After that, a loop that does not turn is asked. */
  get #questionMs(): number {
    return this.#options.host.options.beats.hangAfterMs / 4
  }

  #openHere(start: HeartbeatStart): Heartbeat {
    const { host, incarnation } = this.#options
    const at = host.openBeats({
      self: incarnation,
      ...startOf(start),
      startsInMs: this.#inCallMs,
      unitPid: 0,
      ring: () => this.#ring(0),
      ...alone,
    })
    this.#unit = undefined
    return this.#opened(at)
  }

  #openAtUnit(start: HeartbeatStart): Heartbeat {
    const { host, incarnation } = this.#options
    const { unit, options } = host
    const { joinMs = 0, ipcMs = 0 } = options.unit ?? {}
    if (!unit?.isAlive) throw notThere('nobody listens')
    if (!unit.isRunning) {
      this.#stand(unitPatienceMs)
      throw notThere('it does not answer')
    }
    if (!this.#isOpening) this.#stand(joinMs)
    const startsInMs = this.#inCallMs
    const ring = () => this.#ring(ipcMs)
    const at = unit.join({ incarnation, ...startOf(start), startsInMs, ring })
    this.#unit = unit
    return this.#opened(at)
  }

  #opened(at: SimHeartbeat): Heartbeat {
    this.#at = at
    if (this.#isStanding) at.loopStands()
    return at
  }

  /** The call that is being made takes `ms`; what it opens begins when it returns. */
  #stand(ms: number): void {
    if (ms === 0) return
    const { hold, nextTurn } = this.#options
    this.#inCallMs += ms
    hold(ms)
    nextTurn(() => {
      this.#inCallMs = 0
    })
  }

  #ring(ms: number): void {
    const { act, host, nextTurn } = this.#options
    const rung = () => act(() => this.beats.rung())
    if (ms === 0) return nextTurn(rung)
    host.time.setTimer(millis(ms), rung)
  }
}

function startOf({ firstSeq, known }: HeartbeatStart) {
  return {
    firstSeq: Number(firstSeq),
    known: known === 0n ? undefined : incarnationOf(known),
  }
}

function notThere(why: string): NativeError {
  return new NativeError('ERR_HOTPAIR_UNIT', `the unit cannot be joined: ${why}`)
}
