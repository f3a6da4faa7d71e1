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
import type { ClockPort, Timer } from '../ports/clock.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort, RegionProgress } from '../ports/region.js'
import type { ServerEvents, ServerOptions, ServerPort } from '../ports/server.js'
import { type Epoch, type Incarnation, millis } from '../util/branded.js'
import { packetLimit } from '../wire/limits.js'
import type { Message } from '../wire/message.js'
import { readMessage } from '../wire/read-message.js'
import { type Input, Intake } from './input/queue.js'
import { Editions, type MixedStatus } from './mixed-version.js'
import { Delivery } from './output/delivery.js'
import { Ruling } from './primary.js'
import { Replica } from './replica/replica.js'
import { Alone } from './replica/solo-log.js'
import { holdingOf } from './replica/state-store.js'
import { Feeding } from './replicator.js'
import { Following } from './standby.js'
import { Handing } from './switchover.js'
import { Succession } from './takeover.js'

/** Hosts with any time synchronization are far closer than this. */
const maxClockOffsetMs = 5_000

export class Server<State> implements ServerPort {
  readonly feeding: Feeding<State>
  readonly following: Following<State>
  readonly handing: Handing<State>
  readonly succession: Succession<State>
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #clock: ClockPort
  readonly #replica: Replica<State>
  readonly #intake: Intake
  readonly #delivery: Delivery
  readonly #ruling: Ruling<State>
  #link: PeerLink | undefined
  /** What the peer has reported over the present link. */
  peerCauses: Causes = {}
  /** What this member has reported over it, as JSON. */
  #sharedCauses = '{}'
  #isClosed = false
  #isOver = false
  readonly #waits: Waits
  readonly #alone: Alone
  readonly #editions: Editions

  constructor(options: ServerOptions<State>, events: ServerEvents) {
    const { limits, clock, app, outbox, loop } = options
    this.#options = options
    this.#events = events
    this.#clock = clock
    const holding = holdingOf(app, options.region, options.digestOf)
    this.#replica = new Replica(app, outbox, limits, loop, events, holding, options.journal)
    this.#intake = new Intake(limits.queueBytes)
    const alone = new Alone(limits.orphanBytes)
    this.#alone = alone
    this.#delivery = new Delivery({
      pair: options.pair,
      deliver: (output, context) => app.deliver(output, context),
      clock,
      inFlight: options.inFlight,
      timeoutMs: options.deliverTimeoutMs,
      wasReceived: (...asked) => (app.wasReceived ? app.wasReceived(...asked) : false),
      askTimeoutMs: options.askReceiverTimeoutMs,
      isGateOpen: options.isGateOpen,
      marks: options.marks,
      reload: (item) => this.#replica.ledger.reload(item),
      onSent: (channel, item) => this.#ruling.sent(channel, item),
      onFault: (error, channel, frameNo) => events.fault(error, frameNo, channel),
      onStuck: (hasDelivered) => events.stuck(hasDelivered),
    })
    const { snapshot, region, windowMs, inFlight } = options
    const packetBytes = packetLimit(limits.inputBytes)
    this.#ruling = new Ruling(this.#replica, this.#intake, this.#delivery, {
      ...options,
      ...limits,
      alone,
      onOverflow: () => this.feeding.overflow(),
    })
    const parts = { replica: this.#replica, ruling: this.#ruling, delivery: this.#delivery }
    this.#editions = new Editions(options.settings ?? {})
    const own = { alone, clock, editions: this.#editions }
    const link = { ...own, inFlight, snapshot, region, packetBytes }
    this.feeding = new Feeding(parts, link, events)
    this.following = new Following(this.#replica, { ...limits, ...link, windowMs }, events)
    const { feeding, following } = this
    this.handing = new Handing({ ...parts, feeding, following }, limits.channels, events)
    const heirs = { ...parts, following, rule: (epoch: Epoch) => this.#rule(epoch) }
    this.succession = new Succession(heirs, options, events)
    this.#waits = new Waits({
      ...options,
      forwardOverdue: () => this.following.forwardOverdue(),
      waitingSince: () => this.#ruling.feed?.waitingSince,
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
    return region && sharedStatus(region, this.feeding.progress, this.following.progress)
  }

  /** The newest frames of this history that a takeover has left out. */
  get skipped(): readonly SkippedFrame[] {
    return this.#replica.skipped
  }

  /** The other member never rules. */
  get isObserved(): boolean {
    return this.#editions.isObserved
  }

  get isRuling(): boolean {
    return this.#ruling.isRuling
  }

  /** While the other member runs other versions. */
  get mixed(): MixedStatus | undefined {
    const versions = this.#editions.differences
    const compared = this.#ruling.isRuling ? undefined : this.following.comparing.compared
    return versions && { versions, compared }
  }

  /** The problems that replication has found. */
  get causes(): Causes {
    const { isRuling, feed, digesting } = this.#ruling
    const transfer = (isRuling ? this.feeding : this.following).transferFailure
    const digest = isRuling ? feed && digesting.failure : this.following.comparing.failure
    const offset = isRuling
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
    this.feeding.send({ type: 'problems', causes })
  }

  stateMeasured(estimatedBytes: number): void {
    this.#ruling.digesting.stateBytes = estimatedBytes
  }

  get counts(): ServerCounts {
    return countsOf({
      replica: this.#replica,
      intake: this.#intake,
      delivery: this.#delivery,
      ruling: this.#ruling,
      following: this.following,
      now: this.#clock.now(),
      isOver: this.#isOver,
    })
  }

  /** One input of the application: see `Member.receive`. */
  receive(input: Input): void {
    if (this.#isClosed) return input.answer.reject(new ClosedError())
    if (this.#ruling.isRuling) return this.#ruling.take(input)
    if (input.source !== undefined) return this.following.take(input, input.source)
    const text =
      'this member does not rule: give the input a (source, seq), or give it to the primary'
    input.answer.reject(new InputError('ERR_HOTPAIR_NOT_PRIMARY', text))
  }

  stopIntake(): void {
    this.#isClosed = true
    this.#ruling.holdTimers()
    refuse(this.following.drainHeld(), new ClosedError())
  }

  begin(...[{ history, epoch, over, skip }]: Parameters<ServerPort['begin']>): void {
    if (over === 'nothing') this.#replica.init(history)
    else this.succession.beginAnew(history, skip)
    this.#rule(epoch)
  }

  goSolo(epoch: Epoch): void {
    this.#ruling.reign(epoch)
    this.#ruling.commit()
  }

  openGate(): void {
    this.#delivery.open()
    this.#ruling.commit()
    this.#ruling.schedule()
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
    this.feeding.endPages()
    for (const input of this.#ruling.end()) {
      if (input.source === undefined || this.#isClosed) input.answer.reject(error)
      else this.following.holdAgain(input, input.source)
    }
  }

  /** Reports what this member holds, which has just stopped ruling beside another one. */
  weigh(): void {
    const { inputs: alone, from } = this.#alone
    this.#events.weighed({ alone, from, whole: this.#replica.line.frames })
  }

  /** Resolves when all that was taken in has left and the standby knows it, or after `limitMs`. */
  settle(limitMs: number): Promise<void> {
    return this.#ruling.settling.settle(this.#clock, millis(limitMs))
  }

  /** Reads out what the lost primary had sent; then the link is down. */
  async readOut(limitMs: number): Promise<void> {
    await this.#link?.readOut(limitMs)
  }

  takeOver(...asked: Parameters<ServerPort['takeOver']>): void {
    this.succession.takeOver(...asked)
  }

  /** Whoever is forced to go on from here leaves that frame out, and processes those behind it. */
  halt(frameNo: number): void {
    this.following.finish({ before: frameNo })
    const text = `the former primary hung or crashed inside frame ${frameNo}; as onSuspect 'halt' has it, this member has stopped before that frame and waits for an operator, who may force it to go on without that one`
    this.#events.fault(new PairError('ERR_HOTPAIR_SUSPECT', text), frameNo)
  }

  linkUp(link: PeerLink): void {
    this.#link = link
    this.#editions.meet(link)
    this.feeding.attach(link)
    this.following.attach(link)
  }

  linkDown(): void {
    this.#link = undefined
    this.peerCauses = {}
    this.#sharedCauses = '{}'
    this.following.detach()
    this.feeding.detach()
  }

  drained(): void {
    this.feeding.drained()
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
    refuse(this.#ruling.end(), new ClosedError())
    this.feeding.endPages()
    this.following.close()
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
      case 'refuse-resume':
        events.resumeRefused(from)
        return true
      case 'refuse-load':
        if (this.isRuling) this.feeding.rejected(message.ask, message.reason)
        else if (this.following.isNewest(message.ask)) events.loadFailed()
        return true
      case 'problems':
        this.peerCauses = message.causes
        return true
      case 'in-sync':
        events.toldInSync(message.incarnation, from, message.epoch)
        return true
      case 'numbers':
        this.handing.numbered(message)
        return true
      case 'hand-over':
        this.handing.handedOver(message, from)
        return true
      default:
        return this.feeding.onMessage(message, from) ?? this.following.onMessage(message)
    }
  }

  #rule(epoch: Epoch): void {
    this.#ruling.reign(epoch)
    this.#ruling.keep()
    for (const input of this.following.drainHeld()) this.#ruling.take(input)
    this.#ruling.commit()
  }
}

function refuse(inputs: readonly Input[], error: Error): void {
  for (const { answer } of inputs) answer.reject(error)
}

/* MERGED waits.ts:
 * Looks after what waits, four times in the shorter of two times: inputs that are held too long are
 * forwarded, and a mirror that is silent for too long is reported.
 */

export interface WaitsOptions {
  readonly clock: ClockPort
  readonly windowMs: number
  readonly ackTimeoutMs: number
  readonly forwardOverdue: () => void
  /** Since when the mirror has acknowledged nothing though something waits. */
  readonly waitingSince: () => number | undefined
  readonly ackTimeout: () => void
}

export class Waits {
  readonly #options: WaitsOptions
  #timer: Timer | undefined

  constructor(options: WaitsOptions) {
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

/** Numbers of one server, for people. */
export interface ServerCounts {
  /** Last frame processed. */
  readonly frameNo: number
  /** All that it holds since `init()`: frames of former histories too, and those of the lag. */
  readonly whole: number
  /** Last frame that both hold, or that a primary alone has accepted. */
  readonly committed: number
  /** Frames that the mirror has not acknowledged. */
  readonly unacknowledged: number
  /** Milliseconds since the mirror has last acknowledged anything, while something waits for it. */
  readonly unacknowledgedMs: number
  /** Frames held here and not processed. */
  readonly lag: number
  /** Pair time from the first to the last of them, in milliseconds. */
  readonly lagMs: number
  /** Last frame after which the states of both were compared, by a load or by digests. */
  readonly comparedAt: number
  /** Inputs waiting to be numbered. */
  readonly waiting: number
  /** Bytes of them. */
  readonly waitingBytes: number
  /** Bytes of frames that the mirror has not acknowledged. */
  readonly unacknowledgedBytes: number
  /** Bytes of inputs held because this member does not rule. */
  readonly heldBytes: number
  readonly outboxBytes: number
  /** Outputs in line for delivery or on their way. */
  readonly pending: number
  /** Of these begun and not confirmed: they would be in doubt if this member died now. */
  readonly begun: number
  /** Outputs produced and not known as sent, by either member. */
  readonly unsent: number
  /** Outputs produced here that the other member has sent, since this member was opened. */
  readonly suppressed: number
  /** Outputs begun again that may have been sent before, since this member was opened. */
  readonly repeated: number
}

export interface Counted<State> {
  readonly replica: Replica<State>
  readonly intake: Intake
  readonly delivery: Delivery
  readonly ruling: Ruling<State>
  readonly following: Following<State>
  /** On the clock of `waitingSince`. */
  readonly now: number
  /** The outbox is closed, and must not be asked. */
  readonly isOver: boolean
}

export function countsOf<State>(parts: Counted<State>): ServerCounts {
  const { replica, intake, delivery, ruling, following, now, isOver } = parts
  const { feed, isRuling } = ruling
  const { ledger } = replica
  return {
    frameNo: replica.frameNo,
    whole: replica.line.frames + following.waiting.length,
    committed: isRuling ? ruling.committed : following.acked,
    unacknowledged: feed?.unacknowledgedCount ?? 0,
    unacknowledgedMs: now - (feed?.waitingSince ?? now),
    lag: following.waiting.length,
    lagMs: following.waiting.spanMs,
    comparedAt: isRuling ? ruling.comparedAt : following.comparing.equalAt,
    waiting: intake.waitingCount,
    waitingBytes: intake.waitingBytes,
    unacknowledgedBytes: feed?.unacknowledgedBytes ?? 0,
    heldBytes: following.heldBytes,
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

/** The region of a shared state, at one moment. */
export interface SharedStatus {
  /** Of the state; its staging is as large, and where pages are compared a shadow too. */
  readonly bytes: number
  /** How pages that were written are found: by the system, or by comparison with a shadow. */
  readonly way: 'write-protection' | 'shadow'
  /** Why it is not write protection. */
  readonly refusal: string | undefined
  /** The load under way, out of this member or into it. */
  readonly load: ({ readonly direction: 'out' | 'in' } & RegionProgress) | undefined
}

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
