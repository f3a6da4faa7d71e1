/**
 * S9: while an up-to-date member and one other party are healthy and connected, every call is
 * answered within a bound (docs/PROTOCOL.md#availability-bound). A solo primary needs no other party.
 *
 * A window is a period in which no fault begins or ends. The bound counts from the call or from the
 * start of the window, whichever is later.
 */

import type { UntimedEvent } from '#lib/ports/runtime.js'
import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, millis, peerOf } from '#lib/util/branded.js'
import type { Settings } from '../settings.js'
import type { Action } from '../swarm/script.js'
import type { World } from '../world.js'
import {
  delays,
  type Exit,
  exceptionNames,
  exceptions,
  type Period,
} from './availability-exceptions.js'
import { Health } from './health.js'

/** The longest pause before a client redials. */
const redialMs = 500
/** The longest pause before a request to the arbiter, or a write, is repeated. */
const retryMs = 1_000
/** A write counts as failed after 1 s, and the primary steps down after another. */
const diskVerdictMs = 2_000

const never = { from: Number.NEGATIVE_INFINITY, to: Number.NEGATIVE_INFINITY }

/** Detection or the start window, a dropped joiner, the round trips and writes, and a redial. */
export function boundOf(settings: Settings): number {
  const { windowMs, hangAfterMs, ackTimeoutMs, heartbeatMs, kind, diskMs } = settings
  const { linkDelayMs, heartbeatDelayMs, arbiterMs } = settings
  const timeoutsMs = 2 * windowMs + hangAfterMs + 2 * ackTimeoutMs + 4 * heartbeatMs
  const tripsMs = 20 * Math.max(linkDelayMs, heartbeatDelayMs, arbiterMs)
  const diskSteps = settings.sync ? 100 : 20
  return timeoutsMs + tripsMs + diskSteps * diskMs + (kind === 'service' ? redialMs : 0)
}

/** Until a healthy pair has restored a lost record: two polls, a heartbeat's echo and a claim. */
export function restoreMsOf(settings: Settings): number {
  const { arbiterTimeoutMs, windowMs, heartbeatDelayMs, arbiterMs } = settings
  return arbiterTimeoutMs + windowMs + 10 * Math.max(heartbeatDelayMs, arbiterMs)
}

export class AvailabilityCheck {
  /** `windows` counts those with a fault that outlasted a call's deadline, and needed no exception. */
  readonly counts = Object.fromEntries(['windows', ...exceptionNames].map((name) => [name, 0]))
  readonly health: Health
  /** The arbiter's last loss of its record came with another fault. */
  wasRestoreDisturbed = false
  readonly #world: World
  /** When each unanswered call was first sent, oldest first. */
  readonly #calls = new Map<unknown, number>()
  /** The processes that were last primary or in sync. With storage, their disks outlive them. */
  readonly #upToDate = new Map<MemberId, SimMember<unknown>>()
  /** How the last such process of each member has ended. */
  readonly #exits = new Map<MemberId, Exit>()
  /** When the last standby has learned that it is in sync. */
  #pairedAt = Number.POSITIVE_INFINITY
  #soloAt = 0
  #solo: SimMember<unknown> | undefined
  #epoch = 0
  #restoreDueAt = 0
  #faults = ''
  /** When a primary last had a disk fault. */
  #primaryDiskAt = Number.NEGATIVE_INFINITY
  /** The bound counts from here. Some faults move it beyond the start of the window. */
  #from = 0
  #firstCallAt = Number.POSITIVE_INFINITY
  /** The one of `delays` that has held up the oldest call. */
  #delay: string | undefined
  /** What this window is counted as. */
  #result: string | undefined
  /** The last fault of each member's disk, and of its way to the arbiter. */
  readonly #last = { a: { disk: never, arbiter: never }, b: { disk: never, arbiter: never } }

  constructor(world: World) {
    this.#world = world
    this.health = new Health(world)
  }

  /** The time by which a call that is sent now must be answered. */
  get deadline(): number {
    return Math.max(this.#from, this.#now) + this.#boundMs
  }

  /** Called by a driver that announces every fault. Without that, nothing is checked. */
  start(): void {
    const { clock, settings } = this.#world
    const poll = () => {
      this.#poll()
      clock.setQuietTimer(millis(settings.heartbeatMs), poll)
    }
    this.#world.on('event', (member, event) => this.#onEvent(member, event))
    poll()
  }

  onCall(key: unknown): void {
    if (!this.#calls.has(key)) this.#calls.set(key, this.#now)
    this.#firstCallAt = Math.min(this.#firstCallAt, this.#now)
  }

  onAnswer(key: unknown): void {
    this.#calls.delete(key)
  }

  onFault(action: Action, who?: MemberId): void {
    this.health.onFault(action, who)
    this.#beginWindow(action.withinMs)
  }

  onForce(): void {
    this.#beginWindow()
  }

  onExit(id: MemberId): void {
    const member = this.#upToDate.get(id)
    if (member === undefined || this.#exits.has(id)) return
    this.#exits.set(id, {
      member,
      at: this.#now,
      pairedAt: this.#pairedAt,
      soloAt: this.#soloAt,
      ...this.#last[id],
    })
  }

  onRecordLost(): void {
    this.#restoreDueAt = this.#now + restoreMsOf(this.#world.largest) - 1
    this.wasRestoreDisturbed = this.health.faults !== ''
  }

  onDiskLost(id: MemberId): void {
    this.health.lostDisks.add(id)
  }

  get #boundMs(): number {
    const ms = boundOf(this.#world.largest)
    return this.#now - this.#primaryDiskAt < ms ? ms + diskVerdictMs : ms
  }

  /** A restarted member gives such a peer five start windows to show its disk. */
  get #isStartingBesideFaultyPeer(): boolean {
    const { health } = this
    if (this.#world.pair.members.length < 2) return false
    return [...this.#upToDate.values()].some(
      ({ id, isAlive }) => !isAlive && health.isHealthy(id) && !health.isHealthy(peerOf(id)),
    )
  }

  get #now(): number {
    return this.#world.clock.now()
  }

  #onEvent(member: SimMember<unknown>, { type, role, mode, epoch }: UntimedEvent): void {
    const isInSync = type === 'mode' || (type === 'role' && role === 'standby')
    // A crash can end an epoch before it is on the disk, and the peer may continue in a lower one.
    const isSuccessor = mode === 'solo' && this.#solo?.isAlive === false
    if (!isInSync || (epoch < this.#epoch && !isSuccessor)) return
    if (role === 'standby' || (mode === 'paired' && this.#solo))
      this.#pairedAt = role === 'standby' ? this.#now : Number.POSITIVE_INFINITY
    // Nobody had to serve until now.
    if (![...this.#upToDate.values()].some((each) => this.#isAble(each))) this.#beginWindow()
    this.#epoch = epoch
    this.#solo = mode === 'solo' ? member : undefined
    if (this.#solo) {
      this.#soloAt = this.#now
      this.#upToDate.delete(peerOf(member.id))
      this.#exits.clear()
    }
    this.health.lostDisks.delete(member.id)
    this.#exits.delete(member.id)
    this.#upToDate.set(member.id, member)
  }

  #beginWindow(delayMs = 0): void {
    this.#from = Math.max(this.#from, this.#now + delayMs)
    this.#firstCallAt = this.#calls.size > 0 ? this.#now : Number.POSITIVE_INFINITY
    this.#result = undefined
    this.wasRestoreDisturbed ||= this.#now < this.#restoreDueAt
  }

  #noteFaults(): void {
    const health = this.health
    const { faults } = health
    const { primary } = this.#world.pair
    if (primary && health.hasDiskFault(primary.id)) this.#primaryDiskAt = this.#now
    if (faults === this.#faults) return
    this.#faults = faults
    const { arbiterTimeoutMs, windowMs } = this.#world.largest
    this.#beginWindow(this.#isStartingBesideFaultyPeer ? 10 * windowMs : 0)
    for (const [id, last] of Object.entries(this.#last)) {
      const [disk, arbiter] = [health.hasDiskFault(id), health.hasArbiterFault(id)]
      last.disk = this.#follow(last.disk, disk, disk ? 0 : retryMs)
      const delayMs = arbiter ? 1.5 * arbiterTimeoutMs + 4 * windowMs : arbiterTimeoutMs + retryMs
      last.arbiter = this.#follow(last.arbiter, arbiter, delayMs)
    }
  }

  /** If the fault has begun or ended, the members get `delayMs` to notice. */
  #follow(last: Period, isFaulty: boolean, delayMs: number): Period {
    if (isFaulty === last.to > this.#now) return last
    this.#beginWindow(delayMs)
    return isFaulty ? { from: this.#now, to: Number.POSITIVE_INFINITY } : { ...last, to: this.#now }
  }

  #poll(): void {
    this.#noteFaults()
    const dueIfSentBy = this.#now - this.#boundMs
    const [oldestAt] = this.#calls.values()
    if (Math.max(this.#from, oldestAt) < (dueIfSentBy + this.#now) / 2)
      this.#delay ??= Object.keys(delays).find((name) => delays[name](this.#world))
    else this.#delay = undefined
    if (Math.max(this.#from, this.#firstCallAt) > dueIfSentBy) return
    const isLate = oldestAt <= dueIfSentBy
    if (!isLate && (this.#result !== undefined || this.#faults === '')) return
    const able = [...this.#upToDate.values()].filter((holder) => this.#isAble(holder))
    if (able.length === 0) return
    if (isLate) this.#onLate(able, oldestAt)
    else this.#countAs('windows')
  }

  #isAble(holder: SimMember<unknown>): boolean {
    const [health, { id, isAlive }] = [this.health, holder]
    const hasState = isAlive || this.#world.settings.sync !== undefined
    if (!hasState || !health.isHealthy(id) || !health.areClientsConnected) return false
    // FAILURE-MODEL.md: "Short or announced stalls and an addon's nested event loop cause no failover. Nor do
    // many slow frames"
    if (health.isPrimaryBusy) return false
    if (health.areBothHealthy || (isAlive && holder === this.#solo)) return true
    // Without an arbiter, not even the last step of a join may block the primary.
    const isBeingJoined = isAlive && this.#upToDate.size === 1 && this.#world.pair.net.isConnected
    return health.arbiterOf(id)?.serves(id) ?? isBeingJoined
  }

  #onLate(able: readonly SimMember<unknown>[], sentAt: number): void {
    const [world, health] = [this.#world, this.health]
    const names = able.map((holder) => {
      const outage = {
        world,
        health,
        holder,
        wasSolo: holder === this.#solo,
        epoch: this.#epoch,
        exits: this.#exits,
        wasRestoreDisturbed: this.wasRestoreDisturbed,
      }
      return this.#delay ?? Object.keys(exceptions).find((name) => exceptions[name](outage))
    })
    const unexcused = able[names.indexOf(undefined)]
    this.#from = this.#now
    if (unexcused === undefined) return this.#countAs(names[0])
    const call = `a call sent at ${sentAt.toFixed(1)} ms is unanswered`
    const reason = `${unexcused.id} is up to date (faulty: ${this.#faults || 'nothing'})`
    world.findings.report('S9', `${call}, although ${reason}: ${world.describe()}`)
  }

  #countAs(result: string): void {
    if (this.#result !== undefined) this.counts[this.#result] -= 1
    this.counts[result] += 1
    this.#result = result
  }
}
