/**
 * Applies the steps of a scenario to a pair, and tracks which guarantees still hold.
 *
 * With `arbiter: 'none'`, a partition of nearly a window between live members disables S1 to S4
 * (docs/PROTOCOL.md#split-brain). A step marked `if spare` is skipped if it would remove the last
 * complete copy of the state, which no pair survives.
 */

import type { UntimedEvent } from '#lib/ports/runtime.js'
import { type Incarnation, type MemberId, millis, peerOf } from '#lib/util/branded.js'
import { hasAsked } from '../check/roles.js'
import { ids, type World } from '../world.js'
import { channelName } from './app.js'
import type { Action, Step, Who } from './script.js'
import { printStep } from './step-line.js'

/** How long a closing member waits for its receivers and its peer. */
const closingMs = 20

/** From the death of a unit until its server has joined a new one, which listens in time or not. */
const unitBackMs = 1_700
const lateUnitBackMs = 4_500
const inTimeMs = 400
/** Steps of a disk, each with half of it to spare, after which a record is kept for certain. */
const saves = 30
/** What a service manager takes to start a server again that was killed. */
const restartMs = 50
type Fault = Exclude<Action, { do: 'await' | 'seek' | 'expect' | 'heal' | 'rest' }>

export class StepRunner {
  /** When the last of them is over. */
  faultsEndAt = 0
  readonly #world: World
  /** Up to then a `deliver` that never settles may be waited for. */
  stuckUntil = 0
  /** Who stood still last. */
  #victim: MemberId | undefined
  readonly #downUntil = new Map<MemberId, number>()
  /** Whom a member last knew to hold the state with it, and since when. */
  readonly #known = new Map<MemberId, { incarnation: Incarnation; at: number }>()
  /** The last period in which cuts may have dropped every heartbeat of a member. */
  readonly #silences = new Map<MemberId, { from: number; to: number }>()
  /** From then on a record may not have been kept. */
  #hasDiskFailed = false
  /** Until this time a server is blocked in a call, and sends no heartbeats. */
  readonly #heldUntil: Record<MemberId, number> = { a: 0, b: 0 }
  /** Members whose server sends its own heartbeats and will join a new unit. */
  readonly #rejoining = new Set<MemberId>()

  constructor(world: World) {
    this.#world = world
    world.on('event', ({ id }, event) => this.#onEvent(id, event))
    world.on('blocked', ({ id }, ms) => this.#onBlocked(id, ms))
    world.on('killed', (id) => this.#onKilled(id))
  }

  do(step: Step & Fault): void {
    const who = 'who' in step ? this.find(step.who) : undefined
    const isLeftOut =
      ('who' in step && who === undefined) ||
      (who && step.do.startsWith('unit-') && !this.#hasUnit(who)) ||
      ('ifSpare' in step && step.ifSpare && !(who && this.#isSpare(who)))
    if (isLeftOut) return
    this.#world.note(`> ${printStep(step)}${who ? ` (${who})` : ''}`)
    if (step.do !== 'feed' && step.do !== 'start' && step.do !== 'wall') {
      this.#world.injectedFaults += 1
      this.#world.availability.onFault(step, who)
    }
    if ('forMs' in step && step.forMs !== undefined) this.#lasts(step.forMs)
    if (who && (step.do === 'stop' || step.do === 'block')) this.#victim = who
    const losesUnit = step.do === 'unit-kill' || step.do === 'unit-cut' || step.do === 'both-kill'
    if (losesUnit) this.#lasts(this.#unitBackMs)
    this.#inject(step, who ?? 'a')
  }

  /** Who that is at this moment. */
  find(who: Who): MemberId | undefined {
    if (who === 'a' || who === 'b') return who
    if (who === 'victim') return this.#victim
    if (who === 'other') return this.#victim && peerOf(this.#victim)
    const primary = this.#world.pair.primary?.id
    if (primary === undefined) return undefined
    return who === 'primary' ? primary : peerOf(primary)
  }

  /** One that is still closing starts when it has ended, and not before its ports are free. */
  startIfDown(id: MemberId): void {
    const { pair } = this.#world
    if (pair.member(id)) {
      if (this.#downUntil.has(id)) this.#comeBack(id, closingMs)
      return
    }
    const { portFreeInMs } = pair.hosts[id]
    if (portFreeInMs > 0) return this.#comeBack(id, portFreeInMs + 1)
    this.#downUntil.delete(id)
    this.#rejoining.delete(id)
    if (this.#heldUntil[peerOf(id)] > this.#now) this.#startsUnheard()
    this.#world.start(id)
  }

  /** The server of `id` stands still because it joins a unit that takes its time. */
  #onBlocked(id: MemberId, ms: number): void {
    this.#world.note(`${id} waits for its unit for ${ms.toFixed(1)} ms`)
    if (ms <= this.#harmlessCutMs) return
    this.#heldUntil[id] = this.#now + ms
    if (this.#world.pair.member(peerOf(id))?.role === 'starting') this.#startsUnheard()
    this.#lasts(ms)
    this.#world.roles.onUnsteady(ms)
  }

  /** It cannot hear its peer, which is alive but silent. That equals a partition at startup. */
  #startsUnheard(): void {
    this.#world.findings.allowSplitBrain()
  }

  /** Its unit has killed the server of `id`, which hung; its service manager starts it again. */
  #onKilled(id: MemberId): void {
    this.#world.note(`${id} is hung and superseded, and its unit kills it`)
    this.#world.roles.disturbed()
    this.#comeBack(id, restartMs)
  }

  #onEvent(id: MemberId, event: UntimedEvent): void {
    if (event.type === 'unit' && event.place === 'embedded') {
      this.#rejoining.add(id)
      this.#lasts(this.#unitBackMs)
    } else if (event.type === 'unit') this.#rejoining.delete(id)
    const isPaired = event.type === 'mode' && event.mode === 'paired'
    const isInSync = isPaired || (event.type === 'role' && event.role === 'standby')
    const other = this.#world.pair.member(peerOf(id))
    if (isInSync && other) this.#known.set(id, { incarnation: other.incarnation, at: this.#now })
  }

  /** Both members, unless `from` names one. */
  #findAll(from: Who | 'both'): readonly MemberId[] {
    const one = from === 'both' ? undefined : this.find(from)
    return one === undefined ? ids : [one]
  }

  get #now(): number {
    return this.#world.clock.now()
  }

  #lasts(ms: number): void {
    this.faultsEndAt = Math.max(this.faultsEndAt, this.#now + ms)
  }

  #inject(action: Fault, who: MemberId): void {
    const { pair, workload, sink, clock, roles } = this.#world
    switch (action.do) {
      case 'feed':
        return workload.feeder.allow(action.count)
      case 'start':
        return this.startIfDown(who)
      case 'deaf':
        return workload.feeder.deafen(who, action.forMs)
      case 'receiver': {
        const channel = channelName(action.channel)
        sink[action.how].add(channel)
        if (action.how === 'stuck') this.stuckUntil = this.#now + action.forMs + this.#timeoutMs
        clock.setTimer(millis(action.forMs), () => sink[action.how].delete(channel))
        return
      }
      case 'arbiter-forgets':
        return this.#world.loseRecord()
      case 'wall':
        return pair.timeOf(who).stepWallClock(action.byMs)
      case 'unit-kill':
      case 'unit-cut': {
        const isUnnoticed = roles.isSteady && this.#isUnitSpare(who)
        roles.disturbed(isUnnoticed ? 0 : roles.findsMs)
        return action.do === 'unit-cut' ? pair.cutUnit(who) : pair.killUnit(who)
      }
      default:
        roles.onFault(action, who)
        return this.#harmMember(action, who)
    }
  }

  #harmMember(action: Fault, who: MemberId): void {
    const { pair } = this.#world
    switch (action.do) {
      case 'kill':
        pair.kill(who)
        return this.#comeBack(who, action.forMs)
      case 'both-kill':
        pair.killUnit(who)
        pair.kill(who)
        return this.#comeBack(who, action.forMs)
      case 'unit-stop':
        return pair.stallUnit(who, action.forMs)
      case 'close':
        pair.member(who)?.close()
        return this.#comeBack(who, action.forMs)
      case 'stop':
        return pair.stall(who, action.forMs)
      case 'block':
        return pair.block(who, action.forMs)
      case 'slow':
        return pair.slow(who, action.eachMs, action.forMs)
      case 'break':
        return pair.breakLink()
      case 'switchover':
        return pair.member(who)?.switchover(action.withinMs)
      case 'powercut':
        return this.#powerCut(action.forMs)
      case 'arbiter-gone':
      case 'arbiter-late':
        return this.#disturbArbiter(action)
      case 'disk-down':
        return this.#breakDisk(action)
      case 'reject':
        return this.#reject(action.from, action.forMs)
      default:
        return this.#cut(action.from, action.forMs)
    }
  }

  #powerCut(forMs: number): void {
    for (const id of ids) {
      this.#world.cutPower(id)
      this.#comeBack(id, forMs)
    }
  }

  #reject(from: Who | 'both', forMs: number): void {
    // The verdict comes at once, so no such cut is too short to cause a split brain.
    this.#cut('both', forMs, 0)
    for (const id of this.#findAll(from)) this.#world.pair.reject(id)
  }

  #cut(from: Who | 'both', forMs: number, harmlessMs = this.#harmlessCutMs): void {
    const { pair, clock, findings, settings } = this.#world
    const ways = this.#findAll(from)
    const isShort = Math.max(...ways.map((way) => this.#extendSilence(way, forMs))) <= harmlessMs
    const isHarmless = settings.hasArbiter || isShort || this.#isOneHeldBack()
    if (!isHarmless) findings.allowSplitBrain()
    for (const way of ways) pair.cutFrom(way)
    clock.setTimer(millis(forMs), () => {
      for (const way of ways) pair.heal(way)
    })
    // Kernels give up on a connection through which nothing has gone for long.
    if (forMs > 2 * settings.windowMs) clock.setTimer(millis(forMs / 2), () => pair.breakLink())
  }

  /** Returns the length of the silence. Cuts count as one unless a heartbeat must pass between them. */
  #extendSilence(way: MemberId, forMs: number): number {
    const { heartbeatMs, heartbeatDelayMs, maxHeartbeatsLostInRow } = this.#world.settings
    const gapMs = (1 + maxHeartbeatsLostInRow) * heartbeatMs + 1.5 * heartbeatDelayMs
    const last = this.#silences.get(way)
    const from = last && this.#now < last.to + gapMs ? last.from : this.#now
    this.#silences.set(way, { from, to: this.#now + forMs })
    return this.#now - from + forMs
  }

  /** Only one member holds the state, and its peer knows that it may. */
  #isOneHeldBack(): boolean {
    const { pair } = this.#world
    const { primary } = pair
    const isSafe = this.#world.settings.hasFolder && !this.#hasDiskFailed
    if (!isSafe || primary === undefined || primary.mode === 'paired') return false
    const id = peerOf(primary.id)
    const known = this.#known.get(id)
    const isKept = known !== undefined && this.#now > known.at + saves * this.#world.settings.diskMs
    const isNamed = known?.incarnation === primary.incarnation
    return isKept && isNamed && pair.member(id)?.server.current === undefined
  }

  #breakDisk({ from, forMs }: Extract<Fault, { do: 'disk-down' }>): void {
    const { pair, clock } = this.#world
    this.#hasDiskFailed = true
    for (const id of this.#findAll(from)) {
      const disk = pair.diskOf(id)
      if (disk === undefined) continue
      disk.isFailing = true
      clock.setTimer(millis(forMs), () => {
        disk.isFailing = false
      })
    }
  }

  #disturbArbiter({ do: how, from, forMs }: Extract<Fault, { from: unknown }>): void {
    const { arbiter, clock } = this.#world
    const ways = this.#findAll(from)
    const isGone = how === 'arbiter-gone'
    const set = (isOn: boolean) => {
      for (const way of ways) {
        if (isGone) arbiter?.cut(way, isOn)
        else arbiter?.hold(way, isOn ? forMs : 0)
      }
    }
    set(true)
    clock.setTimer(millis(forMs), () => set(false))
  }

  /** The longest silence that cannot fill a window, even with lost heartbeats around it. */
  get #harmlessCutMs(): number {
    const { windowMs, heartbeatMs, heartbeatDelayMs, maxHeartbeatsLostInRow } = this.#world.settings
    return windowMs - (2 + maxHeartbeatsLostInRow) * heartbeatMs - 1.5 * heartbeatDelayMs
  }

  /** Whether `id` may be removed: its peer is in sync, or it holds no state that counts. */
  #isSpare(id: MemberId): boolean {
    const { pair } = this.#world
    const other = pair.member(peerOf(id))
    const own = pair.member(id)
    if (other === undefined || own === undefined || !other.isSendingHeartbeats || !own.isRunning)
      return false
    // A closing peer may still be primary, but cannot confirm this member after a stall.
    if (this.#downUntil.has(other.id)) return false
    const { state } = other
    // One that stood still a moment ago finds out with its next look, and trusts itself no more.
    const { heartbeatMs, joinMs } = this.#world.settings
    // It may stall before it hears that its peer is leaving.
    if (this.#rejoining.has(other.id) && joinMs > this.#harmlessCutMs) return false
    if (hasAsked(own.state) || this.#now < this.#world.roles.unsteadyUntil + heartbeatMs)
      return false
    if (state.role === 'primary') {
      // One that is paired and stood still may have been left behind: alone it is fenced.
      const isSure = state.mode !== 'paired' || state.distrustsBefore === undefined
      return own.role !== 'primary' && isSure
    }
    return pair.isPaired
  }

  /** A member that is down, or about to be, starts again after `ms`. */
  #comeBack(id: MemberId, ms: number | undefined): void {
    if (ms === undefined) {
      this.#downUntil.set(id, Number.POSITIVE_INFINITY)
      return
    }
    const due = this.#now + ms
    this.#downUntil.set(id, due)
    const look = () => {
      if (this.#downUntil.get(id) !== due) return
      const isThere = this.#world.pair.member(id) !== undefined
      if (isThere) this.#world.clock.setTimer(millis(closingMs), look)
      else this.startIfDown(id)
    }
    this.#world.clock.setTimer(millis(ms), look)
  }

  get #unitBackMs(): number {
    const { unitStartMs, joinMs } = this.#world.settings
    return (unitStartMs < inTimeMs ? unitBackMs : lateUnitBackMs) + joinMs
  }

  /**
   * A new server whose unit fails cannot hear its peer, so it may start a second history, as in a
   * partition.
   */
  #hasUnit(id: MemberId): boolean {
    const { pair } = this.#world
    return pair.hosts[id].unit?.isAlive === true && pair.member(id)?.role !== 'starting'
  }

  /** When this unit dies the server takes its place before anybody can notice. */
  #isUnitSpare(id: MemberId): boolean {
    const { ipcMs, portsMs } = this.#world.settings
    const server = this.#world.pair.member(id)
    // The ports are tried again after a pause that doubles.
    const silentMs = ipcMs + 2 * portsMs + 4
    return server?.isRunning === true && !server.hasBacklog && silentMs < this.#harmlessCutMs
  }

  /** A `deliver` that does not settle has failed by then: some looks a timeout, and retries. */
  get #timeoutMs(): number {
    return 1.3 * this.#world.settings.deliverTimeoutMs
  }
}
