/**
 * Two members in one process and in virtual time, with methods that inject faults.
 *
 * The core, runtime, unit and server are the production code. The network, clocks, heartbeat
 * threads, outbox and snapshot serializer are simulated. A run depends only on `options.random`.
 */

import {
  type Incarnation,
  incarnationOf,
  type MemberId,
  type Millis,
  millis,
  peerOf,
} from '../util/branded.js'
import { SimTime } from './clock.js'
import { type HostHeartbeatOptions, SimHost } from './host.js'
import { SimMember, type SimOptions } from './member.js'
import { SimLink, SimNet } from './network.js'
import type { SimDisk } from './options.js'

/** An incarnation that has ended. */
interface Dead {
  readonly id: MemberId
  readonly incarnation: Incarnation
}

export class SimPair<State> {
  readonly options: SimOptions<State>
  readonly net: SimNet
  readonly hosts: Readonly<Record<MemberId, SimHost>>
  readonly #members = new Map<MemberId, SimMember<State>>()
  /** The live members. */
  members: readonly SimMember<State>[] = []
  /** Dead incarnations whose death a partition hides from the peer. */
  readonly #undetected = new Set<Dead>()
  readonly #word = new BigUint64Array(1)
  readonly #halves = new Uint32Array(this.#word.buffer)
  #link: SimLink | undefined
  #isDialling = false

  constructor(options: SimOptions<State>) {
    this.options = options
    const { clock, random } = options
    this.net = new SimNet({
      clock,
      random,
      delay: options.heartbeatDelay,
      loss: options.heartbeatLoss,
      duplicates: options.heartbeatDuplicates,
      maxLostInRow: options.maxHeartbeatsLostInRow,
    })
    this.hosts = { a: this.#makeHost('a'), b: this.#makeHost('b') }
  }

  timeOf(id: MemberId): SimTime {
    return this.hosts[id].time
  }

  diskOf(id: MemberId): SimDisk | undefined {
    return this.options.disks?.[id]
  }

  /** The live incarnation of `id`. */
  member(id: MemberId): SimMember<State> | undefined {
    return this.#members.get(id)
  }

  /** The primary, if there is exactly one. */
  get primary(): SimMember<State> | undefined {
    const [one, other] = this.members
    if (one?.role !== 'primary') return other?.role === 'primary' ? other : undefined
    return other?.role === 'primary' ? undefined : one
  }

  /** The members are primary and standby in one epoch, and neither has an unconfirmed stall. */
  get isPaired(): boolean {
    const { primary } = this
    const primaryState = primary?.state
    const state = primary && this.member(peerOf(primary.id))?.state
    return (
      primaryState?.role === 'primary' &&
      primaryState.mode === 'paired' &&
      primaryState.distrustsBefore === undefined &&
      state?.role === 'standby' &&
      state.epoch === primaryState.epoch &&
      state.distrustsBefore === undefined
    )
  }

  start(id: MemberId): SimMember<State> {
    const member = new SimMember(this, id, incarnationOf(this.random64()))
    this.#members.set(id, member)
    this.members = [...this.#members.values()]
    member.open()
    return member
  }

  /** SIGKILL of the server. A unit process survives. */
  kill(id: MemberId): void {
    this.#remove(id, (member) => member.die())
  }

  /** Called inside `process`: the server reports a crash, waits a round trip, and dies. */
  crash(id: MemberId, cause?: 'out-of-memory'): void {
    const member = this.member(id)
    if (member === undefined) return
    member.block()
    this.hosts[id].heartbeatOf(member.incarnation)?.reportCrash(cause !== undefined)
    this.options.clock.setTimer(millis(2 * this.options.heartbeatDelay()), () => this.kill(id))
  }

  /** The server of `id` exits after a clean close. */
  end(id: MemberId): void {
    this.#remove(id, (member) => member.leave())
  }

  /** SIGKILL of the unit process, if there is one. */
  killUnit(id: MemberId): void {
    this.hosts[id].unit?.kill()
  }

  /** Breaks the connection between the server and its unit process. Both survive. */
  cutUnit(id: MemberId): void {
    this.hosts[id].unit?.cut()
  }

  /** SIGSTOP of the unit alone, and SIGCONT after `ms`. */
  stallUnit(id: MemberId, ms: number): void {
    const { unit } = this.hosts[id]
    unit?.stop()
    this.options.clock.setTimer(millis(ms), () => unit?.wake())
  }

  /** SIGSTOP, and SIGCONT after `ms`. */
  stall(id: MemberId, ms: number): void {
    const member = this.member(id)
    if (member === undefined) return
    member.stop()
    this.options.clock.setTimer(millis(ms), () => {
      member.wake()
      this.dial()
    })
  }

  /** Blocks the event loop of `id` for `ms`. Its heartbeats continue. */
  block(id: MemberId, ms: number): void {
    const member = this.member(id)
    if (member === undefined) return
    member.block()
    this.options.clock.setTimer(millis(ms), () => {
      member.unblock()
      this.dial()
    })
  }

  /** Delays every callback of `id` by `eachMs`, for the next `ms`. */
  slow(id: MemberId, eachMs: number, ms: number): void {
    const member = this.member(id)
    if (member === undefined) return
    member.slow(eachMs)
    this.options.clock.setTimer(millis(ms), () => member.slow(0))
  }

  /** Breaks the data link. Heartbeats continue. */
  breakLink(): void {
    this.#link?.cut()
  }

  /** Breaks the side connection of a state transfer, if any. The data link survives. */
  breakSide(): void {
    this.#link?.sides.cut()
  }

  /** Blocks all traffic from `from` to its peer until `heal`. */
  cutFrom(from: MemberId): void {
    this.net.cutFrom(from)
    this.#link?.holdBack(from)
  }

  /**
   * During a cut: a firewall resets every connection of `id`, idle ones too, and refuses new ones.
   * The detector cannot tell that from the death of the peer.
   */
  reject(id: MemberId): void {
    this.breakLink()
    this.hosts[id].onRejected()
  }

  heal(from: MemberId): void {
    this.net.heal(from)
    this.#link?.letThrough(from)
    for (const dead of this.#undetected) this.#probeDead(dead)
    this.dial()
  }

  /** Connects the members after a short delay, if both are ready and not partitioned. */
  dial(): void {
    if (this.#isDialling) return
    this.#isDialling = true
    const { clock, random, linkDelay } = this.options
    clock.setTimer(millis(random() * 10 + 2 * linkDelay()), () => {
      this.#isDialling = false
      this.#connect()
    })
  }

  /** `VirtualClock.skip`, unless a fault is going on or an output waits. The clocks must not drift. */
  skipIdleTime(until: number, leadMs: Millis): void {
    const isIdle = ({ isRunning, server }: SimMember<State>) =>
      isRunning && server.counts.pending === 0
    const isStable = this.isPaired || this.members.length < 2
    if (!isStable || !this.net.isConnected || !this.members.every(isIdle)) return
    const ms = this.options.clock.skip(until, leadMs)
    for (const { id, incarnation } of this.members)
      this.hosts[id].heartbeatOf(incarnation)?.onSkipped(ms)
  }

  random64(): bigint {
    const { random } = this.options
    this.#halves[1] = random() * 2 ** 32
    this.#halves[0] = random() * 2 ** 32
    return (this.#word[0] ?? 0n) | 1n
  }

  #makeHost(id: MemberId): SimHost {
    const { clock, heartbeatMs, windowMs, hangAfterMs, drift, wraps, units } = this.options
    const heartbeat: HostHeartbeatOptions = {
      time: new SimTime(clock, drift[id]),
      intervalMs: heartbeatMs,
      windowMs,
      hangAfterMs,
      send: (...packets) => {
        const arrivals = packets.map((packet) => {
          const sent = wraps?.packet?.(packet, id) ?? packet
          return () => {
            this.hosts[peerOf(id)].arrive(sent)
            this.options.onPacket?.(sent, peerOf(id))
          }
        })
        this.net.carry(id, ...arrivals)
      },
    }
    return new SimHost({
      heartbeat: heartbeat,
      unit: units?.[id],
      ended: (incarnation) => this.#ended({ id, incarnation }),
      // Deferred, because the caller is still processing the heartbeat.
      killHung: (incarnation) => clock.nextTurn(() => this.#killHung(id, incarnation)),
    })
  }

  #killHung(id: MemberId, incarnation: Incarnation): void {
    if (this.member(id)?.incarnation !== incarnation) return
    this.kill(id)
    this.options.onKilled?.(id)
  }

  #remove(id: MemberId, end: (member: SimMember<State>) => void): void {
    const member = this.member(id)
    if (member === undefined) return
    this.#members.delete(id)
    this.members = [...this.#members.values()]
    end(member)
    this.#link?.ownerExited(member)
    this.#ended(member)
    this.options.onExit?.(id)
  }

  /** Once neither its server nor its unit is left, connections to an incarnation are refused. */
  #ended(dead: Dead): void {
    const { id, incarnation } = dead
    if (this.member(id)?.incarnation === incarnation) return
    if (this.hosts[id].heartbeatOf(incarnation) !== undefined) return
    const { clock, detectMs, heartbeatDelay } = this.options
    clock.setTimer(millis(heartbeatDelay() + detectMs), () => this.#probeDead(dead))
  }

  /** The peer probes and is refused, which needs a network that works in both directions. */
  #probeDead(dead: Dead): void {
    if (!this.net.isConnected) {
      this.#undetected.add(dead)
      return
    }
    this.#undetected.delete(dead)
    this.hosts[peerOf(dead.id)].onRefused(dead.incarnation)
  }

  #connect(): void {
    const [a, b] = [this.member('a'), this.member('b')]
    if (a === undefined || b === undefined) return
    const areReady = [a, b].every(({ isRunning, isBegun }) => isRunning && isBegun)
    if (!areReady || a.isLinked || b.isLinked) return this.#redial()
    if (!this.net.isConnected) return
    if (this.#link && !this.#link.isOver) return this.#redial()
    if (a.role === 'stopped' || b.role === 'stopped') return
    const { clock, random, linkDelay, pieceMs, highWaterPieces } = this.options
    const options = { clock, random, delay: linkDelay, pieceMs, highWaterPieces }
    this.#link = new SimLink(a, b, options)
  }

  /** Redials if a member has no link or is not running. */
  #redial(): void {
    const ends = this.members.filter(({ isLinked }) => isLinked).length
    if (ends < this.members.length || this.members.some(({ isRunning }) => !isRunning)) this.dial()
  }
}
