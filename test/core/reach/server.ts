/**
 * How one member reacts to a stimulus: the real `step` decides, and a model of the server executes
 * the effects. It makes none of the core's decisions.
 *
 * A reaction depends only on the member, so each is computed once and used in many worlds.
 */

import { isInSync } from '#lib/core/claims.js'
import type { Effect, HistoryStart, Transition } from '#lib/core/effect.js'
import type { CoreInput, TimerName } from '#lib/core/event.js'
import { brokenInvariant } from '#lib/core/invariants.js'
import type { ArbiterRecord, CoreConfig, State } from '#lib/core/state.js'
import { initialState, type step } from '#lib/core/step.js'
import { type EpochCause, withEpoch } from '#lib/server/replica/epoch-history.js'
import {
  findLostFrames,
  findOlderPrimary,
  type HeldFrames,
} from '#lib/server/replica/lost-frames.js'
import {
  epochOf,
  type HistoryId,
  type Incarnation,
  incarnationOf,
  instant,
  millis,
} from '#lib/util/branded.js'
import { type Interned, intern, numberOf } from './intern.js'
import type { Packet, Queue } from './link.js'
import {
  type Arbiter,
  type Heartbeat,
  isMistaken,
  type Member,
  type MemberData,
  memberOf,
  remainsOf,
} from './member.js'

/** A safety property does not hold. */
export class Violation extends Error {}

export type Stimulus =
  | Packet
  | Heartbeat
  | { readonly type: 'core'; readonly input: CoreInput }
  | { readonly type: 'timer'; readonly name: TimerName }
  | { readonly type: 'link-up'; readonly incarnation: Incarnation }
  | { readonly type: 'input'; readonly letter: string }
  | { readonly type: 'start' | 'die' | 'stall' | 'wake' | 'notice-stall' | 'hang' | 'unhang' }
  | { readonly type: 'step-down' | 'link-down' | 'forget-requests' | 'start-anew' | 'adopt' }

/** The first frames of a history. */
export type Log = Interned<{ history: HistoryId | undefined; frames: string }>

export type Swap = Interned<{
  expected: ArbiterRecord | undefined
  next: ArbiterRecord
  arbiter: Arbiter
}>

/** What a reaction does to the rest of the world. */
export type Output =
  | { readonly type: 'send'; readonly packet: Interned<Packet> }
  | { readonly type: 'claim'; readonly swap: Swap }
  | { readonly type: 'begin' | 'promote' | 'commit-alone' | 'commit'; readonly log: Log }
  | { readonly type: 'install'; readonly former: string; readonly next: string }
  | { readonly type: 'withdraw-claim' | 'read-out' | 'reset-link' }

export interface Reaction {
  readonly member: Member
  readonly outputs: readonly Output[]
  /** The inbound queue that it depends on, if it read all of it. */
  readonly readOut: Queue | undefined
}

export interface Setup {
  readonly decide: typeof step
  readonly hasArbiter: boolean
  readonly hasSwitchovers: boolean
  readonly hasStaleSolo: boolean
  readonly hasOldCopies: boolean
  readonly hasRetirements: boolean
  readonly startsUnheard: boolean
  readonly permitKind: CoreConfig['permitKind']
  readonly onLoss: CoreConfig['onLoss']
}

/** Computes and caches reactions. */
export class Reactions {
  readonly #setup: Setup
  /** By member ID and stimulus ID. There are several only if they depend on the inbound queue. */
  readonly #known: Map<number, Reaction[]>[] = []
  readonly #steps = new Map<string, Transition<State>>()

  constructor(setup: Setup) {
    this.#setup = setup
  }

  of(member: Member, stimulus: Interned<Stimulus>, inbound: Queue): Reaction {
    while (this.#known.length <= member.id) this.#known.push(new Map())
    const byStimulus = this.#known[member.id]
    const known = byStimulus?.get(stimulus.id) ?? []
    for (const reaction of known) {
      if (reaction.readOut === undefined || reaction.readOut === inbound) return reaction
    }
    const server = new Server(member, inbound, {
      step: (data, input) => this.#step(data, input),
      setup: this.#setup,
    })
    const reaction = server.react(stimulus)
    byStimulus?.set(stimulus.id, [...known, reaction])
    return reaction
  }

  #step(data: MemberData, input: CoreInput): Transition<State> {
    const key = `${data.incarnation} ${data.draws} ${data.arbiter} ${numberOf(data.state)} ${numberOf(input)}`
    const transition = this.#steps.get(key) ?? decide(this.#setup, data, input)
    this.#steps.set(key, transition)
    return transition
  }
}

/**
 * Calls `step`. Random IDs must be distinct, but a counter would make states differ by the way to
 * them. A step that claims or begins a history is therefore repeated with entropy that is derived
 * from what it writes.
 */
function decide(setup: Setup, data: MemberData, input: CoreInput): Transition<State> {
  const { self, incarnation, state } = data
  const config: CoreConfig = {
    self,
    incarnation,
    settings: 1n,
    startWindow: millis(1),
    window: millis(1),
    ackTimeout: millis(1),
    hasArbiter: setup.hasArbiter || data.arbiter === 'second',
    headStart: millis(0),
    permitKind: setup.permitKind,
    hasStorage: setup.permitKind === 'claim',
    onLoss: setup.onLoss,
    onSuspect: 'retry',
    onStuckDeliver: 'retry',
    reunion: 'more-work',
  }
  const draw = drawOf(data) + 1n
  // A history's first epoch comes from the clock, and so exceeds those that a party has forgotten.
  const wall = setup.hasOldCopies || setup.startsUnheard ? 20 * (Number(incarnation % 10n) - 1) : 0
  const run = (entropy: bigint) =>
    setup.decide(state, { ...input, now: instant(0), wall, entropy }, config)
  const first = run(draw)
  // With storage, only the low 48 bits of a claim's ID are random.
  const shift = config.hasStorage || isFirstStart(state, first) ? 32n : 64n
  const id = first.effects
    .map((effect) => idOf(effect, shift))
    .findLast((each) => each !== undefined)
  const transition = id === undefined ? first : run((id << shift) | (incarnation * 16n))
  const broken = brokenInvariant(state, transition.state, config)
  if (broken) throw new Violation(`${self}: ${broken}`)
  return { state: simplify(transition.state, setup), effects: transition.effects }
}

function isFirstStart({ role }: State, { effects }: Transition<State>): boolean {
  return role === 'starting' && effects.some(({ type }) => type === 'claim')
}

/** Forgets the peer's past claims where they cannot raise the epoch of a hand-over. */
function simplify(state: State, { hasSwitchovers }: Setup): State {
  const { peer, highest } = state
  if (peer === undefined || (hasSwitchovers && peer.claimed > highest)) return state
  return { ...state, peer: { ...peer, claimed: epochOf(0) } }
}

/**
 * The epoch, and in the low byte the number of earlier records of that epoch. No two records that
 * the arbiter stores get the same ID. A member reuses one only after its claim has failed for good.
 */
function idOf(effect: Effect, shift: bigint): bigint | undefined {
  if (effect.type === 'begin-history') return BigInt(effect.epoch) << 8n
  if (effect.type !== 'claim') return undefined
  const { expected, next } = effect
  if (expected?.epoch === next.epoch) return BigInt.asUintN(16, expected.claim >> shift) + 1n
  // A restored record differs from the lost one.
  return (BigInt(next.epoch) << 8n) + (expected ? 0n : 128n * BigInt(next.inSync.length - 1))
}

/** Whether the timer does nothing until it is set again. */
function isIdle(name: TimerName, state: State, { hasRetirements }: Setup): boolean {
  if (name === 'retire') return !hasRetirements || state.role !== 'starting'
  const primary = state.role === 'primary' ? state : undefined
  if (name === 'step-down') return !primary?.hasAsked
  if (name === 'hang') return !primary || state.peer?.hungIn === undefined
  if (name === 'rejoin') return !primary?.dropped
  return name === 'recovery' || (name === 'permit' && !state.permit)
}

function causeOf({ isOverriding, isUncompared }: HistoryStart): EpochCause | undefined {
  return isOverriding ? 'override' : isUncompared && 'uncompared'
}

function drawOf({ incarnation, draws }: MemberData): bigint {
  return incarnation * 16n + draws
}

/** Computes one reaction on a copy of the member. */
class Server {
  #data: MemberData
  readonly #inbound: Queue
  readonly #step: (data: MemberData, input: CoreInput) => Transition<State>
  readonly #setup: Setup
  readonly #outputs: Output[] = []
  #hasReadOut = false
  /** From the `ask-resume` or `hand-over` that is being handled. */
  #resumeFrom = 0
  #askOfFormer = 0

  constructor(
    member: Member,
    inbound: Queue,
    {
      step,
      setup,
    }: { step: (data: MemberData, input: CoreInput) => Transition<State>; setup: Setup },
  ) {
    this.#setup = setup
    this.#data = { ...member.data }
    this.#inbound = inbound
    this.#step = step
  }

  react(stimulus: Stimulus): Reaction {
    this.#handle(stimulus)
    this.#updateLine()
    const data = this.#data
    // Resyncs never follow each other closely enough for a back-off.
    if (data.timers.includes('steady')) this.#handle({ type: 'timer', name: 'steady' })
    if (data.state.peer?.condition !== 'alive') data.lastHeard = undefined
    if (data.state.kept !== undefined) data.isReading = false
    data.timers = data.timers.filter((name) => !isIdle(name, data.state, this.#setup))
    const readOut = this.#hasReadOut ? this.#inbound : undefined
    return { member: memberOf(data), outputs: this.#outputs, readOut }
  }

  #handle(stimulus: Stimulus): void {
    const data = this.#data
    switch (stimulus.type) {
      case 'core':
        return this.#post(stimulus.input)
      case 'timer':
        data.timers = data.timers.filter((name) => name !== stimulus.name)
        return this.#post({ type: 'timer', name: stimulus.name })
      case 'heartbeat': {
        const { incarnation, seq, answered, arbiter } = stimulus
        const presence = { ...stimulus.presence, settings: arbiter === data.arbiter ? 1n : 2n }
        data.heard = seq
        data.lastHeard = stimulus
        return this.#post({ type: 'heard', incarnation, presence, answered })
      }
      case 'adopt':
        data.arbiter = 'second'
        data.lastHeard = undefined
        return this.#post({ type: 'arbiter-changed' })
      case 'start-anew':
        data.arbiter = 'second'
        data.mayBeUnheard = this.#setup.startsUnheard
        return this.#handle({ type: 'start' })
      case 'start':
        data.incarnation = incarnationOf(data.incarnation + 1n)
        data.life = 'up'
        data.state = initialState(drawOf(data))
        this.#post({ type: 'opened', ...(data.inherited && { permit: data.inherited }) })
        data.inherited = undefined
        return
      case 'die':
        this.#data = remainsOf(data)
        return
      case 'stall':
      case 'wake':
        data.life = stimulus.type === 'stall' ? 'stalled' : 'waking'
        data.isGateOpen = false
        return
      case 'notice-stall':
        data.life = 'up'
        data.seq += 1n
        return this.#post({ type: 'stalled', seq: data.seq })
      case 'hang':
      case 'unhang':
        data.isHung = stimulus.type === 'hang'
        return
      case 'step-down':
        data.steppedDown = 'epoch' in data.state ? data.state.epoch : 0
        data.isGateOpen = false
        return
      case 'input':
        data.log += stimulus.letter
        this.#pump()
        return this.#commit()
      case 'link-up':
        data.link = stimulus.incarnation
        return this.#post({ type: 'link-up', incarnation: stimulus.incarnation })
      case 'link-down':
        return this.#linkDown()
      case 'forget-requests':
        data.asked = 0
        return
      default:
        return this.#read(stimulus)
    }
  }

  /** Posts an input to the core. A step-down by the heartbeat thread is handled first. */
  #post(input: CoreInput): void {
    const data = this.#data
    const { steppedDown } = data
    data.steppedDown = 0
    if (steppedDown !== 0) this.#post({ type: 'fenced', epoch: epochOf(steppedDown) })
    const { state, effects } = this.#step(data, input)
    if (state.role === 'starting' && BigInt.asUintN(32, state.draw) !== drawOf(data))
      data.draws += 1n
    data.state = state
    for (const effect of effects) this.#execute(effect)
    if (this.#setup.permitKind === 'claim') this.#updateDisk()
    if (!effects.some(({ type }) => type === 'recover')) return
    const end = { frames: data.log.length, isComplete: true }
    this.#post({
      type: 'recovered',
      stored: data.disk ? { kind: 'recovered', ...data.disk, ...end } : { kind: 'empty' },
    })
  }

  #updateDisk(): void {
    const { state, follow, release } = this.#data
    const { role } = state
    if (role !== 'primary' && role !== 'standby' && role !== 'loading') return
    if (role === 'loading' && follow?.epoch !== state.epoch) return
    // A solo primary is not told, which would only add a claim of the same record.
    if (isInSync(state)) this.#data.state = { ...state, diskEpoch: state.epoch }
    const isSolo = role === 'primary' && (release === 'all' || this.#setup.hasStaleSolo)
    const accepted = (isSolo || role === 'standby') && ({ areAccepted: true } as const)
    this.#data.disk = { history: state.history, epoch: state.epoch, isSolo, ...accepted }
  }

  /** Every frame that a follower has is on the primary's disk. */
  #updateLine(): void {
    const { line, log, release, feed } = this.#data
    if (line === undefined || this.#data.state.role === 'starting') return
    const isFollowing = this.#data.follow !== undefined
    const asPrimary = release === 'all' ? log.length : Math.max(line.committed, feed?.acked ?? 0)
    if (isFollowing || this.#data.primaryEpoch !== undefined)
      this.#data.line = { ...line, committed: isFollowing ? log.length : asPrimary }
  }

  #beginEpoch(epoch: number, cause?: EpochCause): void {
    const { line, log } = this.#data
    if (!this.#setup.hasOldCopies) return
    const epochs = withEpoch({ epochs: line?.epochs ?? [], frames: log.length }, epoch, cause)
    this.#data.line = { committed: 0, ...line, epochs }
  }

  get #held(): HeldFrames | undefined {
    const { line, disk, log, self: member } = this.#data
    const own = { member, frames: log.length, hasArbiter: true, areAccepted: true }
    return line && disk && { ...own, ...line, history: disk.history }
  }

  /** Whether the requester has frames that this primary lacks, and this primary has no others. */
  #isBehind(held: HeldFrames | undefined): boolean {
    const own = this.#held
    const fork = held && own && findOlderPrimary(held, own)
    return fork?.hasCommitted === true && fork.common === own?.frames
  }

  #execute(effect: Effect): void {
    const data = this.#data
    switch (effect.type) {
      case 'announce':
        data.presence = effect.presence
        return
      case 'set-timer':
        data.timers = [...new Set([...data.timers, effect.name])].sort()
        return
      case 'clear-timer':
        data.timers = data.timers.filter((name) => name !== effect.name)
        return
      case 'open-gate':
      case 'close-gate':
        data.isGateOpen = effect.type === 'open-gate'
        return
      case 'read-arbiter':
        data.isReading = true
        return
      case 'claim': {
        const { expected, next } = effect
        return this.#output({
          type: 'claim',
          swap: intern({ expected, next, arbiter: data.arbiter }),
        })
      }
      case 'withdraw-claim':
        return this.#output({ type: 'withdraw-claim' })
      case 'store-record':
      case 'store-permit':
      case 'remove-permit':
      case 'recover':
      case 'settle':
      case 'stop-input':
      case 'stop':
        return
      default:
        if (!effect.type.startsWith('emit-')) this.#changeRole(effect)
    }
  }

  #changeRole(effect: Effect): void {
    const data = this.#data
    switch (effect.type) {
      case 'begin-history':
        if (effect.over === 'nothing') data.log = ''
        // A complete log keeps its history, which `promote` checks.
        if (effect.over !== 'stored' && !isMistaken(data))
          this.#output({ type: 'begin', log: this.#log(0) })
        this.#beginEpoch(effect.epoch, causeOf(effect))
        return this.#promote(effect.epoch, 'all')
      case 'give-way':
        data.disk &&= { ...data.disk, isSolo: false }
        return
      case 'take-over':
      case 'go-solo':
        this.#beginEpoch(effect.epoch, 'failover')
        return this.#promote(effect.epoch, 'all')
      case 'demote':
        return this.#demote()
      case 'count-work':
        return this.#post({
          type: 'weighed',
          alone: data.log.length,
          from: 0,
          whole: data.log.length,
        })
      case 'pause-input':
      case 'resume-input':
        data.isPaused = effect.type === 'pause-input'
        return this.#checkDrained()
      case 'hand-over': {
        const { former, epoch } = effect
        this.#demote()
        data.follow = { epoch, mayAcknowledge: true }
        data.awaited = undefined
        const frames = data.log.length
        return this.#send({ type: 'hand-over', former, epoch, frames, ask: data.asked })
      }
      case 'accept-hand-over': {
        const { epoch, standby: to } = effect
        const frames = data.log.length
        const progress = { sent: frames, acked: frames, isNear: true, barrier: undefined }
        data.feed = { to, ask: this.#askOfFormer, epoch, ...progress }
        this.#promote(epoch, 'acknowledged')
        if (data.link === to) this.#send({ type: 'resume', epoch, frames })
        return
      }
      default:
        return this.#follow(effect)
    }
  }

  #follow(effect: Effect): void {
    const data = this.#data
    switch (effect.type) {
      case 'read-out':
        this.#hasReadOut = true
        for (const packet of this.#inbound.packets) this.#read(packet)
        this.#output({ type: 'read-out' })
        return this.#linkDown()
      case 'request-transfer':
        data.follow = undefined
        data.asked += 1
        data.awaited = data.asked
        return this.#send({ type: 'ask-load', ask: data.asked, held: this.#held })
      case 'abandon-transfer':
        data.follow = undefined
        data.awaited = undefined
        return
      case 'stop-acknowledging':
        data.awaited = undefined
        data.follow &&= { ...data.follow, mayAcknowledge: false }
        return
      case 'request-resume': {
        if (data.state.role !== 'standby') return
        const { epoch, history } = data.state
        return this.#send({ type: 'ask-resume', epoch, history, frames: data.log.length })
      }
      default:
        return this.#stream(effect)
    }
  }

  #stream(effect: Effect): void {
    const data = this.#data
    const { feed } = data
    switch (effect.type) {
      case 'start-transfer':
        return this.#sendLoad(effect.to)
      case 'postpone-transfer':
        if (data.askedBy !== 0) this.#send({ type: 'refuse-load', ask: data.askedBy })
        data.askedBy = 0
        return
      case 'refuse-resume':
        return this.#send({ type: 'refuse-resume' })
      case 'resume-stream':
        return this.#resumeFeed(effect.to)
      case 'drop-stream':
        data.feed = undefined
        if (feed && data.link === feed.to) this.#send({ type: 'refuse-load', ask: feed.ask })
        return
      case 'begin-pairing':
        data.release = 'acknowledged'
        data.feed &&= { ...data.feed, barrier: data.log.length }
        return this.#checkBarrier()
      case 'cancel-pairing':
        data.release = 'all'
        return this.#commit()
      case 'send-in-sync':
        if (feed) this.#send({ type: 'in-sync', epoch: effect.epoch, incarnation: feed.to })
        return
      default:
        throw new Error(`the model lacks the effect ${effect.type}`)
    }
  }

  #read(packet: Packet): void {
    const data = this.#data
    const { link: incarnation, follow, log } = data
    if (incarnation === undefined) return
    switch (packet.type) {
      case 'ask-load':
        data.askedBy = packet.ask
        return this.#post({
          ...{ type: 'load-asked', incarnation },
          ...(this.#isBehind(packet.held) && { isAhead: true }),
        })
      case 'ask-resume': {
        this.#resumeFrom = packet.frames
        const { history, epoch } = packet
        return this.#post({ type: 'resume-asked', incarnation, epoch: epochOf(epoch), history })
      }
      case 'acknowledge':
        return this.#onAcknowledged(packet)
      case 'refuse-load':
        if (packet.ask === data.asked) this.#post({ type: 'load-failed' })
        return
      case 'refuse-resume':
        return this.#post({ type: 'resume-refused', incarnation })
      case 'in-sync':
        if (packet.incarnation !== data.incarnation) return
        return this.#post({ type: 'told-in-sync', incarnation, epoch: epochOf(packet.epoch) })
      case 'load': {
        if (packet.ask !== data.awaited) return
        const { epoch, history, epochs } = packet
        const [held, frames] = [this.#held, packet.log.length]
        data.awaited = undefined
        // A retry would be refused too.
        if (held && findLostFrames(held, { history, epochs, frames })?.needsOperator) return
        if (epochs) data.line = { epochs, committed: frames }
        if (epochs) this.#output({ type: 'install', former: log, next: packet.log })
        data.follow = { epoch, mayAcknowledge: true }
        data.log = packet.log
        this.#post({ type: 'load-installed', epoch: epochOf(epoch), history })
        return this.#acknowledge()
      }
      case 'frame':
        return this.#onFrame(packet)
      case 'hand-over': {
        this.#askOfFormer = packet.ask
        const isExact = follow?.epoch === packet.former && log.length === packet.frames
        const epochs = { former: epochOf(packet.former), epoch: epochOf(packet.epoch) }
        return this.#post({ type: 'handed-over', incarnation, ...epochs, isExact })
      }
      case 'resume':
        return follow?.epoch === packet.epoch && packet.frames === log.length
          ? this.#acknowledge()
          : this.#output({ type: 'reset-link' })
    }
  }

  #onFrame({ epoch, frameNo, letter }: Extract<Packet, { type: 'frame' }>): void {
    const { follow, log } = this.#data
    if (follow === undefined || epoch < follow.epoch) return
    if (epoch > follow.epoch) throw new Violation('a frame of an epoch that was not announced')
    if (frameNo !== log.length + 1) return this.#post({ type: 'out-of-step', reason: 'gap' })
    this.#data.log += letter
    this.#acknowledge()
  }

  #onAcknowledged({ epoch, frames }: { readonly epoch: number; readonly frames: number }): void {
    const { feed } = this.#data
    if (feed?.epoch !== epoch) return
    this.#data.feed = { ...feed, acked: Math.max(feed.acked, frames), isNear: true }
    this.#commit()
    if (!feed.isNear) this.#post({ type: 'near', incarnation: feed.to })
    this.#checkBarrier()
    this.#checkDrained()
  }

  /** Request numbers are valid for one link. */
  #linkDown(): void {
    const { link } = this.#data
    Object.assign(this.#data, { link: undefined, asked: 0, awaited: undefined, askedBy: 0 })
    if (link !== undefined) this.#post({ type: 'link-down', incarnation: link })
  }

  #sendLoad(to: Incarnation): void {
    const data = this.#data
    const { log, primaryEpoch: epoch, state, askedBy: ask } = data
    if (data.link !== to || epoch === undefined || state.role !== 'primary' || ask === 0) return
    data.askedBy = 0
    const frames = log.length
    data.feed = { to, ask, epoch, sent: frames, acked: frames, isNear: false, barrier: undefined }
    this.#send({ type: 'load', ask, epoch, history: state.history, log, epochs: data.line?.epochs })
  }

  #resumeFeed(to: Incarnation): void {
    const { feed, primaryEpoch: epoch, log } = this.#data
    const frames = this.#resumeFrom
    if (feed?.to !== to || epoch === undefined) return
    if (frames < feed.acked || frames > log.length) return this.#send({ type: 'refuse-resume' })
    this.#data.feed = { ...feed, sent: frames }
    this.#send({ type: 'resume', epoch, frames })
    this.#pump()
  }

  #pump(): void {
    const { feed, log, link } = this.#data
    if (feed === undefined || link !== feed.to) return
    const { epoch } = feed
    for (let sent = feed.sent; sent < log.length; sent += 1) {
      this.#send({ type: 'frame', epoch, frameNo: sent + 1, letter: log.charAt(sent) })
    }
    this.#data.feed = { ...feed, sent: log.length }
  }

  #acknowledge(): void {
    const { follow, log } = this.#data
    if (!follow?.mayAcknowledge) return
    this.#send({ type: 'acknowledge', epoch: follow.epoch, frames: log.length })
  }

  /** Deliveries are not modelled, so a primary has drained once all frames are acknowledged. */
  #checkDrained(): void {
    const { isPaused, feed, log } = this.#data
    if (isPaused && feed?.acked === log.length) this.#post({ type: 'drained' })
  }

  #checkBarrier(): void {
    const { feed } = this.#data
    if (feed?.barrier === undefined || feed.acked < feed.barrier) return
    this.#data.feed = { ...feed, barrier: undefined }
    this.#post({ type: 'covered', incarnation: feed.to })
  }

  #promote(epoch: number, release: MemberData['release']): void {
    Object.assign(this.#data, { primaryEpoch: epoch, release, follow: undefined })
    const log = this.#log(this.#data.log.length)
    if (isMistaken(this.#data)) return
    if (release === 'all') this.#output({ type: 'promote', log })
    this.#commit()
  }

  #demote(): void {
    const idle = { primaryEpoch: undefined, feed: undefined, isPaused: false, release: 'all' }
    Object.assign(this.#data, idle)
  }

  /** Accepts the inputs, and releases the outputs, of all frames that need no acknowledgement. */
  #commit(): void {
    const { primaryEpoch, release, log, feed } = this.#data
    if (primaryEpoch === undefined || isMistaken(this.#data)) return
    if (release === 'all') this.#output({ type: 'commit-alone', log: this.#log(log.length) })
    else this.#output({ type: 'commit', log: this.#log(feed?.acked ?? 0) })
  }

  #log(length: number): Log {
    const { state, log } = this.#data
    const history = 'history' in state ? state.history : undefined
    return intern({ history, frames: log.slice(0, length) })
  }

  #send(packet: Packet): void {
    if (this.#data.link !== undefined) this.#output({ type: 'send', packet: intern(packet) })
  }

  #output(output: Output): void {
    this.#outputs.push(output)
  }
}
