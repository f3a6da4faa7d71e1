/**
 * The server of one member: it does what the rules decide, and reports what they need to know.
 *
 * Two duties exclude each other, ruling (with `feeding` as its end of the link) and following, over
 * one replica. This class joins them and hands packets to the right one. It decides nothing about
 * roles: every method of the ports is the effect of that name.
 */

import { ClosedError, InputError, PairError } from '../api/errors.js'
import type { SkippedFrame } from '../api/events.js'
import type { Causes } from '../api/problems.js'
import type { MixedStatus, RegionProgress, ServerCounts, SharedStatus } from '../api/status.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { ServerEvents, ServerOptions, ServerPort } from '../ports/server.js'
import { type Epoch, type Incarnation, millis } from '../util/branded.js'
import { packetLimit } from '../wire/limits.js'
import type { Message } from '../wire/message.js'
import { readMessage } from '../wire/read-message.js'
import { type Input, InputQueue } from './input/queue.js'
import { VersionComparison } from './mixed-version.js'
import type { Delivery } from './output/delivery.js'
import { Primary } from './primary.js'
import { Replica } from './replica/replica.js'
import { SoloLog } from './replica/solo-log.js'
import { createStateStore } from './replica/state-store.js'
import { Replicator } from './replicator.js'
import { Standby } from './standby.js'
import { Switchover } from './switchover.js'
import { Takeover } from './takeover.js'

/** Hosts with any time synchronization are far closer than this. */
const maxClockOffsetMs = 5_000

export class Server<State> implements ServerPort {
  readonly replicator: Replicator<State>
  readonly standby: Standby<State>
  readonly switchover: Switchover<State>
  readonly takeover: Takeover<State>
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #clock: ClockPort
  readonly #replica: Replica<State>
  readonly #queue: InputQueue
  readonly #delivery: Delivery
  readonly #primary: Primary<State>
  #link: PeerLink | undefined
  /** What the peer has reported over the present link. */
  peerCauses: Causes = {}
  /** What this member has reported over it, as JSON. */
  #sharedCauses = '{}'
  #isClosed = false
  #isOver = false
  readonly #waits: TimeoutMonitor
  readonly #soloLog: SoloLog
  readonly #versions: VersionComparison

  constructor(options: ServerOptions<State>, events: ServerEvents) {
    const { limits, clock, app, outbox, loop } = options
    this.#options = options
    this.#events = events
    this.#clock = clock
    const holding = createStateStore(app, options.region, options.digestOf)
    this.#replica = new Replica(app, outbox, limits, loop, events, holding, options.journal)
    this.#queue = new InputQueue(limits.queueBytes)
    const alone = new SoloLog(limits.orphanBytes)
    this.#soloLog = alone
    const { snapshot, region, windowMs, inFlight } = options
    const packetBytes = packetLimit(limits.inputBytes)
    this.#primary = new Primary(this.#replica, this.#queue, {
      ...options,
      ...limits,
      soloLog: alone,
      delivery: {
        pair: options.pair,
        deliver: (output, context) => app.deliver(output, context),
        clock,
        inFlight,
        timeoutMs: options.deliverTimeoutMs,
        wasReceived: (...asked) => (app.wasReceived ? app.wasReceived(...asked) : false),
        askTimeoutMs: options.askReceiverTimeoutMs,
        isGateOpen: options.isGateOpen,
        marks: options.marks,
        onFault: (error, channel, frameNo) => events.fault(error, frameNo, channel),
        onStuck: (hasDelivered) => events.stuck(hasDelivered),
      },
      onOverflow: () => this.replicator.overflow(),
    })
    this.#delivery = this.#primary.delivery
    const parts = { replica: this.#replica, primary: this.#primary, delivery: this.#delivery }
    this.#versions = new VersionComparison(options.settings ?? {})
    const own = { soloLog: alone, clock, versions: this.#versions }
    const link = { ...own, inFlight, snapshot, region, packetBytes }
    this.replicator = new Replicator(parts, link, events)
    this.standby = new Standby(this.#replica, { ...limits, ...link, windowMs }, events)
    const { replicator, standby } = this
    this.switchover = new Switchover({ ...parts, replicator, standby }, limits.channels, events)
    const takeoverParts = {
      ...parts,
      standby,
      becomePrimary: (epoch: Epoch) => this.#becomePrimary(epoch),
    }
    this.takeover = new Takeover(takeoverParts, options, events)
    this.#waits = new TimeoutMonitor({
      ...options,
      forwardOverdue: () => this.standby.forwardOverdue(),
      waitingSince: () => this.#primary.outbound?.waitingSince,
      ackTimeout: () => events.ackTimeout(),
    })
  }

  /** The state and its frame, once there is one. */
  get held(): { readonly state: State; readonly frameNo: number } | undefined {
    const { held } = this.#replica
    // Of a region that was given back nothing is left to read.
    if (this.#isOver && this.#options.region) return undefined
    return held && { state: held.state, frameNo: this.#replica.frameNo }
  }

  /** Of a shared state; undefined: it is a plain one. */
  get shared(): SharedStatus | undefined {
    const { region } = this.#options
    return region && sharedStatus(region, this.replicator.progress, this.standby.progress)
  }

  /** The newest frames of this history that a takeover has left out. */
  get skipped(): readonly SkippedFrame[] {
    return this.#replica.skipped
  }

  /** The other member never rules. */
  get isObserved(): boolean {
    return this.#versions.isObserved
  }

  get isActive(): boolean {
    return this.#primary.isActive
  }

  /** While the other member runs other versions. */
  get mixed(): MixedStatus | undefined {
    const versions = this.#versions.differences
    const compared = this.#primary.isActive ? undefined : this.standby.divergence.compared
    return versions && { versions, compared }
  }

  /** The problems that replication has found. */
  get causes(): Causes {
    const { isActive, outbound, digests: digesting } = this.#primary
    const transfer = (isActive ? this.replicator : this.standby).transferFailure
    const digest = isActive ? outbound && digesting.failure : this.standby.divergence.failure
    const offset = isActive
      ? this.#replica.clock.offsetFrom(this.#clock.now(), this.#clock.wall())
      : 0
    const distance = `${Math.round(Math.abs(offset) / 1_000)} s ${offset > 0 ? 'ahead of' : 'behind'}`
    return {
      'transfer-failing': transfer && `the state transfer failed: ${transfer}`,
      'comparison-stopped': digest && `state comparison has stopped: ${digest}`,
      'clock-offset':
        Math.abs(offset) > maxClockOffsetMs ? `ctx.now is ${distance} the wall clock` : undefined,
    }
  }

  /** Sends all problems of this member to the peer, if they have changed. */
  shareProblems(causes: Causes): void {
    const json = JSON.stringify(causes)
    if (json === this.#sharedCauses || (this.#link?.hello.protocol ?? 0) < 2) return
    this.#sharedCauses = json
    this.replicator.send({ type: 'problems', causes })
  }

  stateMeasured(estimatedBytes: number): void {
    this.#primary.digests.stateBytes = estimatedBytes
  }

  get counts(): ServerCounts {
    return countsOf({
      replica: this.#replica,
      queue: this.#queue,
      delivery: this.#delivery,
      primary: this.#primary,
      standby: this.standby,
      now: this.#clock.now(),
      isOver: this.#isOver,
    })
  }

  /** One input of the application: see `Member.receive`. */
  receive(input: Input): void {
    if (this.#isClosed) return input.answer.reject(new ClosedError())
    if (this.#primary.isActive) return this.#primary.take(input)
    if (input.source !== undefined) return this.standby.take(input, input.source)
    const text =
      'this member does not rule: give the input a (source, seq), or give it to the primary'
    input.answer.reject(new InputError('ERR_HOTPAIR_NOT_PRIMARY', text))
  }

  stopIntake(): void {
    this.#isClosed = true
    this.#primary.holdTimers()
    refuse(this.standby.drainHeld(), new ClosedError())
  }

  begin(...[{ history, epoch, over, skip }]: Parameters<ServerPort['begin']>): void {
    if (over === 'nothing') this.#replica.init(history)
    else this.takeover.beginAnew(history, skip)
    this.#becomePrimary(epoch)
  }

  goSolo(epoch: Epoch): void {
    this.#primary.beginEpoch(epoch)
    this.#primary.commit()
  }

  openGate(): void {
    this.#delivery.open()
    this.#primary.commit()
    this.#primary.schedule()
  }

  closeGate(): void {
    this.#delivery.shut()
  }

  /** Inputs with an identity are held again, others are refused. */
  demote(): void {
    const error = new InputError(
      'ERR_HOTPAIR_DEMOTED',
      'this member lost its role before the input was held by both; it may still have been taken: send it again with the same (source, seq)',
    )
    this.replicator.endPages()
    for (const input of this.#primary.end()) {
      if (input.source === undefined || this.#isClosed) input.answer.reject(error)
      else this.standby.holdAgain(input, input.source)
    }
  }

  /** Reports what this member holds, which has just stopped ruling beside another one. */
  weigh(): void {
    const { inputs: alone, from } = this.#soloLog
    this.#events.weighed({ alone, from, whole: this.#replica.epochHistory.frames })
  }

  /** Resolves when all that was taken in has left and the standby knows it, or after `limitMs`. */
  settle(limitMs: number): Promise<void> {
    return this.#primary.drain.settle(this.#clock, millis(limitMs))
  }

  /** Reads out what the lost primary had sent; then the link is down. */
  async readOut(limitMs: number): Promise<void> {
    await this.#link?.readOut(limitMs)
  }

  takeOver(...asked: Parameters<ServerPort['takeOver']>): void {
    this.takeover.takeOver(...asked)
  }

  /** Whoever is forced to go on from here leaves that frame out, and processes those behind it. */
  halt(frameNo: number): void {
    this.standby.finish({ before: frameNo })
    const text = `the former primary hung or crashed inside frame ${frameNo}; as onSuspect 'halt' has it, this member has stopped before that frame and waits for an operator, who may force it to go on without that one`
    this.#events.fault(new PairError('ERR_HOTPAIR_SUSPECT', text), frameNo)
  }

  linkUp(link: PeerLink): void {
    this.#link = link
    this.#versions.meet(link)
    this.replicator.attach(link)
    this.standby.attach(link)
  }

  linkDown(): void {
    this.#link = undefined
    this.peerCauses = {}
    this.#sharedCauses = '{}'
    this.standby.detach()
    this.replicator.detach()
  }

  drained(): void {
    this.replicator.drained()
  }

  /** Throws ERR_HOTPAIR_PEER_PROTOCOL for what the protocol does not allow. */
  packet(link: PeerLink, body: Uint8Array): void {
    if (link !== this.#link) return
    const message = readMessage(body)
    if (message !== undefined && this.#onMessage(message, link.hello.incarnation)) return
    const what = message === undefined ? `a packet of type ${body[0]}` : `a message ${message.type}`
    throw new PairError('ERR_HOTPAIR_PEER_PROTOCOL', `${what} does not fit here`)
  }

  close(): void {
    this.stopIntake()
    this.#waits.end()
    refuse(this.#primary.end(), new ClosedError())
    this.replicator.endPages()
    this.standby.close()
    this.#isOver = true
    this.#options.outbox.close()
  }

  /** Gives the region back, which takes up to a second: when the last word has left. */
  release(): void {
    this.#options.region?.close()
  }

  #onMessage(message: Message, from: Incarnation): boolean {
    const events = this.#events
    switch (message.type) {
      case 'acknowledge':
        return this.#primary.onAcknowledge(message)
      case 'refuse-resume':
        events.resumeRefused(from)
        return true
      case 'refuse-load':
        if (this.isActive) this.replicator.rejected(message.ask, message.reason)
        else if (this.standby.isNewest(message.ask)) events.loadFailed()
        return true
      case 'problems':
        this.peerCauses = message.causes
        return true
      case 'in-sync':
        events.inSyncReceived(message.incarnation, from, message.epoch)
        return true
      case 'numbers':
        this.switchover.numbered(message)
        return true
      case 'hand-over':
        this.switchover.handedOver(message, from)
        return true
      default:
        return this.replicator.onMessage(message, from) ?? this.standby.onMessage(message)
    }
  }

  #becomePrimary(epoch: Epoch): void {
    this.#primary.beginEpoch(epoch)
    this.#primary.keep()
    for (const input of this.standby.drainHeld()) this.#primary.take(input)
    this.#primary.commit()
  }
}

function refuse(inputs: readonly Input[], error: Error): void {
  for (const { answer } of inputs) answer.reject(error)
}

/* MERGED waits.ts:
 * Looks after what waits, four times in the shorter of two times: inputs that are held too long are
 * forwarded, and a mirror that is silent for too long is reported.
 */

export interface TimeoutMonitorOptions {
  readonly clock: ClockPort
  readonly windowMs: number
  readonly ackTimeoutMs: number
  readonly forwardOverdue: () => void
  /** Since when the mirror has acknowledged nothing though something waits. */
  readonly waitingSince: () => number | undefined
  readonly ackTimeout: () => void
}

export class TimeoutMonitor {
  readonly #options: TimeoutMonitorOptions
  #timer: Timer | undefined

  constructor(options: TimeoutMonitorOptions) {
    this.#options = options
    this.#watch()
  }

  end(): void {
    this.#timer?.clear()
  }

  #watch(): void {
    const { clock, windowMs, ackTimeoutMs } = this.#options
    const period = Math.min(windowMs, ackTimeoutMs) / 4
    const due = clock.now() + period
    this.#timer = clock.setTimer(millis(period), () => {
      this.#options.forwardOverdue()
      const now = clock.now()
      const waiting = this.#options.waitingSince()
      const isOverdue = waiting !== undefined && now - waiting > ackTimeoutMs
      // Who slept has acknowledgements lying in its buffers: they are read before anybody is
      // blamed.
      if (isOverdue && now - due < period) this.#options.ackTimeout()
      this.#watch()
    })
  }
}

/* MERGED counts.ts:
 * What a server counts, for people.
 */

export interface Counted<State> {
  readonly replica: Replica<State>
  readonly queue: InputQueue
  readonly delivery: Delivery
  readonly primary: Primary<State>
  readonly standby: Standby<State>
  /** On the clock of `waitingSince`. */
  readonly now: number
  /** The outbox is closed, and must not be asked. */
  readonly isOver: boolean
}

export function countsOf<State>(parts: Counted<State>): ServerCounts {
  const { replica, queue, delivery, primary, standby, now, isOver } = parts
  const { outbound, isActive } = primary
  const { ledger } = replica
  return {
    frameNo: replica.frameNo,
    whole: replica.epochHistory.frames + standby.waiting.length,
    committed: isActive ? primary.committed : standby.acked,
    unacknowledged: outbound?.unacknowledgedCount ?? 0,
    unacknowledgedMs: now - (outbound?.waitingSince ?? now),
    lag: standby.waiting.length,
    lagMs: standby.waiting.spanMs,
    comparedAt: isActive ? primary.comparedAt : standby.divergence.equalAt,
    waiting: queue.waitingCount,
    waitingBytes: queue.waitingBytes,
    unacknowledgedBytes: outbound?.unacknowledgedBytes ?? 0,
    heldBytes: standby.heldBytes,
    outboxBytes: isOver ? 0 : ledger.bytes,
    pending: delivery.count('pending'),
    begun: delivery.count('begun'),
    unsent: ledger.channels.pendingCount,
    suppressed: ledger.suppressedCount,
    repeated: delivery.repeatCount,
  }
}

/* MERGED shared-status.ts:
 * What a server says about its shared state, for people. Types and one function.
 */

export function sharedStatus(
  region: RegionPort,
  out: RegionProgress | undefined,
  into: RegionProgress | undefined,
): SharedStatus {
  const { way, refusal } = region
  const coming = into && ({ direction: 'in', ...into } as const)
  const load = out ? ({ direction: 'out', ...out } as const) : coming
  return { bytes: region.buffer.byteLength, way, refusal, load }
}
