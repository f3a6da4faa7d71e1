/**
 * Wires the core, the server and the unit of one member together. Production (`member/host.ts`) and
 * the simulator (`sim/member.ts`) both call it, and supply only the clock, network and storage.
 */

import { asPairError, type PairError } from '../api/errors.js'
import type { Orphans } from '../api/events.js'
import type { CallbackOwner, Following, HandlerRun, NamedCall } from '../api/program.js'
import { pairingRecord, positionSwap, recordedEpoch } from '../core/claims.js'
import type { CoreInput, VoteFile } from '../core/event.js'
import { isFormerRecord } from '../core/former-folders.js'
import { noArbiter } from '../core/roles/new-witness.js'
import type { CoreConfig, State as CoreState, StoredState } from '../core/state.js'
import { step } from '../core/step.js'
import type { PermitStore } from '../files/permit-store.js'
import type { RecordStore } from '../files/record-store.js'
import type { VoteStore } from '../files/vote-store.js'
import type { TailRequest } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort, HeartbeatState } from '../ports/heartbeat.js'
import type { PeerLink } from '../ports/peer.js'
import type { RuntimePorts, StorePort } from '../ports/runtime.js'
import type { LoopPort, ServerOptions, ServerPort, TakeoverReport } from '../ports/server.js'
import { ArbiterClaims, type ArbiterClaimsOptions } from '../runtime/arbiter-claims.js'
import { hideFormerRecords } from '../runtime/former-records.js'
import { Runtime } from '../runtime/runtime.js'
import { Server } from '../server/server.js'
import type { VoteFileLink } from '../storage/logged-folders.js'
import { Storage } from '../storage/storage.js'
import { AnnouncedBlocks } from '../unit/announced-blocks.js'
import { Unit } from '../unit/unit.js'
import { epochOf, millis } from '../util/branded.js'
import type { LoggedFolders } from '../util/folder-epochs.js'
import { type CallMark, frameOf } from '../wire/call-mark.js'
import { supports } from '../wire/capabilities.js'
import { coreInputsFromServer } from './core-inputs.js'
import { Handover } from './handover.js'
import { HangExemption } from './hang-exemption.js'
import { InvariantWatch } from './invariant-watch.js'
import { LoopMarks } from './loop-marks.js'
import { headStartHeartbeats, Negotiation } from './negotiation.js'
import { OutdatedWatch } from './outdated-watch.js'

/** How long a stopped member keeps its sockets open so that its last heartbeat can leave. */
const lingerMs = millis(20)
/** How many times as long it waits at most for the removal of its permit. */
const maxLingers = 50

/** The settings of the core, with plain numbers for durations. */
export interface CoreSettings
  extends Omit<CoreConfig, 'startWindow' | 'window' | 'headStart' | 'ackTimeout'> {
  readonly startWindowMs: number
  readonly windowMs: number
  readonly heartbeatMs: number
}

/** What the assembled member reports to the process around it. */
interface AssemblyOwner extends Pick<RuntimePorts, 'emit' | 'trace' | 'entropy'> {
  fault(error: PairError, frameNo?: number, channel?: string): void
  takeover(report: TakeoverReport): void
  orphaned(orphans: Orphans): void
  /** A heartbeat arrived from the peer: a good moment to dial it. */
  peerHeard(): void
  /** The data link is up, or down for `reason`. Called before the core learns of it. */
  linkChanged?(link: PeerLink, reason: string | undefined): void
  /** The core has stopped, its last heartbeat has left, and its storage is closed. */
  ended(): void
  /** Closes the present arbiter, and attaches the one that `identity` names unless that is none. */
  changeArbiter(identity: string): void
  /** False once a simulated process is dead. Default: always true. */
  isAlive?(): boolean
}

/** Replacements for single parts, with which tests inject one known bug at a time. */
export interface AssemblyWraps<State> {
  readonly step?: (original: typeof step) => typeof step
  readonly server?: (server: Server<State>) => ServerPort
  readonly store?: (store: StorePort) => StorePort
  readonly isGateOpen?: (isGateOpen: () => boolean) => () => boolean
}

export interface AssemblyOptions<State> {
  readonly core: CoreSettings
  readonly server: Omit<
    ServerOptions<State>,
    'isGateOpen' | 'loop' | 'sharesArbiter' | 'onPeriodicCheck' | 'askWitness'
  >
  readonly wraps?: AssemblyWraps<State> | undefined
}

/** Create it, attach the parts that open asynchronously, then call `begin`. */
export class Assembly<State> implements LoopPort {
  readonly server: Server<State>
  readonly runtime: Runtime
  readonly marks: LoopMarks = new LoopMarks()
  readonly handover: Handover<State>
  readonly negotiation: Negotiation<State>
  /** Persists the member's record. Without it the record ends with the process. */
  store: RecordStore | undefined
  permits: PermitStore | undefined
  votes: VoteStore | undefined
  /** From the end of a recovery until its report. */
  #loggedFolders: LoggedFolders | undefined
  /** The determinism guard, which is active only while a frame is processed. */
  guard: Pick<LoopPort, 'markFrame'> | undefined
  readonly #owner: AssemblyOwner
  readonly #clock: ClockPort
  readonly #heartbeatMs: number
  readonly #blocks: AnnouncedBlocks
  #heartbeat: HeartbeatPort | undefined
  #unit: Unit | undefined
  #claims: ArbiterClaims | undefined
  #isBegun = false
  #hasFailed = false

  constructor({ core, server, wraps = {} }: AssemblyOptions<State>, owner: AssemblyOwner) {
    this.#owner = owner
    this.#clock = server.clock
    this.#heartbeatMs = core.heartbeatMs
    this.#blocks = new AnnouncedBlocks(server.clock, (ms) => this.#heartbeat?.announceBlock(ms))
    this.marks.exemption = new HangExemption({
      clock: server.clock,
      setBlock: (maxMs) => {
        this.#blocks.set(this.marks, maxMs)
        this.marks.watchdog?.exempt?.(maxMs)
      },
      hangAfterMs: () => this.server.agreement.hangAfterMs,
    })
    const { storage } = server
    const isGateOpen = () => this.#unit?.isGateOpen() ?? false
    const invariants = new InvariantWatch(server.clock, {
      brokenInvariant: () => this.brokenInvariant(),
      fault: owner.fault,
    })
    const voteFile: VoteFileLink = {
      unsaved: () => this.votes?.unsaved,
      onRecovered: (logged) => {
        this.#loggedFolders = logged
      },
    }
    this.server = new Server(
      {
        ...server,
        loop: this,
        isGateOpen: wraps.isGateOpen?.(isGateOpen) ?? isGateOpen,
        sharesArbiter: () => this.negotiation.sharesArbiter,
        onPeriodicCheck: () => {
          invariants.check()
          outdated.check()
        },
        askWitness: (request) => this.#claims?.tail(this.#withRecordedEpoch(request)),
      },
      {
        ...coreInputsFromServer(core.incarnation, this.post),
        recovered: (stored) => this.#onRecovered(stored),
        diskChanged: () => {
          if (this.votes) this.votes.mayBeReplaced = true
          this.post({ type: 'disk-changed' })
        },
        fault: owner.fault,
        takeover: owner.takeover,
        orphaned: owner.orphaned,
        skipped: (frame) => owner.emit({ type: 'skipped', ...frame }),
      },
      storage && ((storageOwner) => new Storage(storage, storageOwner, voteFile)),
    )
    const config = {
      ...coreConfigOf(core, server.ackTimeoutMs),
      ...(storage && { hasStorage: true }),
      ...(storage?.copies === 2 && { hasTwoCopies: true }),
    }
    this.runtime = new Runtime(config, this.#ports(wraps), wraps.step?.(step) ?? step)
    const parts = { clock: server.clock, runtime: this.runtime, server: this.server }
    this.handover = new Handover({
      ...parts,
      emit: owner.emit,
      peerLoopStallMs: () => this.#unit?.peerLoopStallMs ?? 0,
      isPeerStandby: (epoch) => this.#unit?.isPeerStandby(epoch) === true,
    })
    const outdated = new OutdatedWatch({ ...parts, handover: this.handover })
    this.negotiation = new Negotiation({
      ...parts,
      settings: server.settings,
      configured: server.configured,
      unit: () => this.#unit,
      changeArbiter: (identity) => {
        this.#claims?.close()
        this.#claims = undefined
        owner.changeArbiter(identity)
      },
    })
  }

  /** Undefined until `attachHeartbeat`. */
  get unit(): Unit | undefined {
    return this.#unit
  }

  get isBegun(): boolean {
    return this.#isBegun
  }

  /** Queues an input for the core. */
  readonly post = (input: CoreInput): void => {
    if (this.#owner.isAlive?.() !== false) this.runtime.post(input)
  }

  attachHeartbeat(heartbeat: HeartbeatPort): void {
    this.#heartbeat = heartbeat
    this.marks.heartbeat = heartbeat
    this.#unit = new Unit(heartbeat, {
      clock: this.#clock,
      heartbeatMs: this.#heartbeatMs,
      post: this.post,
      emit: this.#owner.emit,
      peerHeard: this.#owner.peerHeard,
      peerHung: (view, hasCrashed) => this.#onPeerHung(view, hasCrashed),
      peerResumed: () => this.server.suspects.onPeerResumed(),
      peerAnswers: (isAnswering) => this.server.longQueries.setPeerAnswering(isAnswering),
      peerLate: (isLate) => {
        if (isLate && this.runtime.state.role === 'standby') this.#claims?.headStart.onPeerLate()
        else this.#claims?.headStart.reset()
      },
      peerMarks: (marks) => this.server.takeover.peerMarks.set(marks),
    })
    this.#unit.setFixedSettings(this.negotiation.fixedSettings)
  }

  /**
   * Describes the first invariant of the data path that does not hold. They hold between any two
   * callbacks of the event loop, and the simulator checks them there. Every member also samples them.
   */
  brokenInvariant(): string | undefined {
    return this.server.brokenInvariant() ?? this.handover.brokenInvariant()
  }

  /** The caller closes the returned claims. */
  attachArbiter(options: Omit<ArbiterClaimsOptions, 'clock'>): ArbiterClaims {
    const swap = () =>
      positionSwap(this.runtime.state, this.server.storedPosition, this.runtime.config)
    const own = { clock: this.#clock, positionSwap: this.server.storage && swap }
    const arbiter = this.runtime.config.hasTwoCopies
      ? hideFormerRecords(options.arbiter, (record) => isFormerRecord(this.runtime.state, record))
      : options.arbiter
    this.#claims = new ArbiterClaims({ ...options, ...own, arbiter })
    if (this.#isBegun) this.#claims.open()
    return this.#claims
  }

  #withRecordedEpoch(request: TailRequest): TailRequest {
    if (request.type === 'read') return request
    const epoch = recordedEpoch(this.runtime.state, request.epoch, this.runtime.config)
    return epoch === request.epoch ? request : { ...request, epoch }
  }

  /** Starts the core from the stored record, if there is one. */
  begin(): void {
    this.#isBegun = true
    this.#claims?.open()
    this.store?.reportDamage()
    this.permits?.reportDamage()
    const remembered = this.store?.remembered
    const isAlways = this.server.storage?.status.sync === 'always'
    if (this.permits && !this.runtime.config.hasTwoCopies)
      this.runtime.reconfigure({ permitKind: isAlways ? 'claim' : 'consent' })
    const permit = this.permits?.inherited
    const inherited = { ...(remembered && { remembered }), ...(permit && { permit }) }
    this.post({ type: 'opened', ...inherited, ...this.#takeVoteFile() })
    this.#unit?.poll()
  }

  #takeVoteFile(): VoteFile {
    const { inherited: vote, folders, history, damage } = this.votes ?? {}
    if (damage) this.#owner.fault(damage)
    const formerWitness = this.runtime.config.hasTwoCopies && this.#formerWitness()
    return {
      ...(vote && { vote }),
      ...(formerWitness && { formerWitness }),
      ...(folders && { folders }),
      ...(history && { sharedHistory: history }),
    }
  }

  /** A log on a volume that was mounted after the start counts only together with its own vote file. */
  #onRecovered(stored: StoredState): void {
    const [{ votes }, logged] = [this, this.#loggedFolders]
    const isDue = votes?.mayBeReplaced && stored.kind !== 'empty'
    if (votes) votes.mayBeReplaced = false
    this.#loggedFolders = undefined
    const report = () => {
      const hasChanged = (logged && votes?.adopt(logged)) || isDue
      const voteFile = hasChanged && { voteFile: this.#takeVoteFile() }
      const loggedFolders = logged && { loggedFolders: logged.folders }
      this.post({ type: 'recovered', stored, ...voteFile, ...loggedFolders })
    }
    if (isDue) void votes.reload().then(() => this.#clock.defer(report))
    else report()
  }

  /** See the effect `bypass-folders`. */
  #bypassVoteFile(): boolean {
    const { votes, server } = this
    if (votes?.isOutdated && server.storage?.status.state !== 'failing') return false
    votes?.bypass()
    return true
  }

  #formerWitness(): string | undefined {
    const { votes, negotiation } = this
    if (!votes || votes.witness === negotiation.arbiter) return undefined
    return votes.witness ?? noArbiter
  }

  /** With one copy, the core does not follow changes of the witness. A later process may have two again. */
  #forgetFormerWitness({ role, twoCopies }: CoreState): void {
    if (twoCopies || role === 'starting' || role === 'stopped') return
    if ((this.#formerWitness() ?? noArbiter) !== noArbiter) this.votes?.storeWitness(noArbiter)
  }

  /** The heartbeat thread has something to report. */
  onHeartbeatChange(): void {
    if (this.#isBegun) this.#unit?.poll()
  }

  linkUp(link: PeerLink): void {
    this.marks.doesPeerReadCalls = supports(link.hello, 'callMarks')
    this.server.linkUp(link)
    this.negotiation.onLinkUp(link.hello)
    this.#owner.linkChanged?.(link, undefined)
    this.post({ type: 'link-up', incarnation: link.hello.incarnation })
  }

  linkDown(link: PeerLink, reason: string): void {
    this.server.linkDown()
    this.#unit?.probe()
    this.#owner.linkChanged?.(link, reason)
    this.post({ type: 'link-down', incarnation: link.hello.incarnation })
  }

  markFrame(frameNo: number): void {
    this.marks.markFrame(frameNo)
    this.guard?.markFrame(frameNo)
  }

  markCall(call: NamedCall, index: number): void {
    this.marks.markCall(call, index)
  }

  runRead(call: NamedCall, run: () => void): number | undefined {
    return this.marks.runRead(call, run) ? undefined : this.server.agreement.hangAfterMs
  }

  markRead(call: NamedCall | undefined): number {
    this.marks.markRead(call)
    return this.server.agreement.hangAfterMs
  }

  followCallbacks(owner: CallbackOwner): Following | undefined {
    return this.marks.watchdog?.followCallbacks?.(owner)
  }

  isHeapHigh(): boolean {
    return this.marks.watchdog?.isHeapHigh?.() ?? false
  }

  isPeerStalled(): boolean {
    return this.#unit?.isPeerStalled ?? false
  }

  runHandler<Result>(handler: HandlerRun, mark: CallMark, run: () => Result): Result {
    return this.marks.runHandler(handler, mark, run)
  }

  runExempt<Result>(work: () => Result): Result {
    return this.marks.runExempt(work)
  }

  now(): number {
    return this.#clock.now()
  }

  /** Without exempt work, which is a stall that the user should learn of. */
  get announcedMs(): number {
    return this.#blocks.totalMs - (this.marks.exemption?.totalMs ?? 0)
  }

  announceBlock(maxMs: number): () => void {
    return this.#blocks.announce(maxMs)
  }

  #onPeerHung(
    { peerInFrame, peerInCall: mark, peerIncarnation }: HeartbeatState,
    hasCrashed: boolean,
  ): number {
    const { state } = this.runtime
    const frameNo = mark ? this.#frameOf(mark) : peerInFrame
    const isFollowed = 'primary' in state && state.primary === peerIncarnation
    // A standby runs a handler only in a rehearsal, which must not pause this primary.
    const isStandby = state.role === 'primary' && state.peer?.presence.role === 'standby'
    const isRehearsal = isStandby && this.server.suspects.isHandler(mark)
    this.server.suspects.onPeerHung(
      isFollowed ? frameNo : 0,
      isRehearsal ? undefined : mark,
      hasCrashed,
    )
    return frameNo
  }

  /** A handler on tables has no frame yet, so the first one that this member lacks stands for it. */
  #frameOf(mark: CallMark): number {
    const { current, standby, suspects } = this.server
    const processed = current?.frameNo ?? 0
    if (!suspects.isHandler(mark)) return frameOf(mark, processed)
    standby.recallAcknowledgements()
    return ([...standby.backlog].at(-1)?.frameNo ?? processed) + 1
  }

  /** The peer can continue without the arbiter only after a heartbeat without the permit. */
  #linger(left: number, then: () => void): void {
    const { permit } = this.runtime.state
    const isLast = left === 1 || permit?.kind !== 'claim' || !permit.isRevoked
    this.#clock.setTimer(lingerMs, () => {
      if (!isLast) this.#linger(left - 1, then)
      else if (this.handover.awaitsTakeover) this.#linger(1, then)
      else then()
    })
  }

  #ports(wraps: AssemblyWraps<State>): RuntimePorts {
    const { emit, trace, entropy, fault, ended } = this.#owner
    const store: StorePort = {
      save: (record) => this.store?.save(record),
      note: (...args) => this.store?.note(...args),
    }
    return {
      clock: this.#clock,
      emit: (event) => emit(event.type === 'switchover' ? this.handover.onOutcome(event) : event),
      trace: (...transition) => {
        trace(...transition)
        this.handover.onStep(transition[0], transition[1], transition[2])
        this.negotiation.check()
        this.#forgetFormerWitness(transition[2])
        const expected = pairingRecord(transition[0], transition[2], this.runtime.config)
        if (expected) this.#claims?.expect(expected)
      },
      entropy,
      store: wraps.store?.(store) ?? store,
      permits: {
        store: (permit) => this.permits?.store(permit),
        remove: (onRemoved) => this.permits?.remove(onRemoved),
      },
      votes: {
        store: (...args) => this.votes?.store(...args),
        storeFolders: (folders, onStored) =>
          this.votes ? this.votes.storeFolders(folders, onStored) : onStored(folders),
        tryBypass: () => this.#bypassVoteFile(),
        storeHistory: (history) => this.votes?.storeHistory(history),
        storeWitness: (isCurrent) =>
          this.votes?.storeWitness(isCurrent ? this.negotiation.arbiter : noArbiter),
      },
      server: wraps.server?.(this.server) ?? this.server,
      unit: {
        announce: (presence) => this.#unit?.announce(presence),
        openGate: () => this.#unit?.openGate(),
        closeGate: () => this.#unit?.closeGate(),
        arm: (epoch) => this.#unit?.arm(epoch),
        disarm: () => this.#unit?.disarm() ?? epochOf(0),
        watch: (isAwaiting) => this.#unit?.watch(isAwaiting),
      },
      arbiter: {
        read: () => this.#claims?.read(),
        claim: (...args) => this.#claims?.claim(...args),
        withdraw: (endsDelay) => this.#claims?.withdraw(endsDelay),
        close: () => this.#claims?.close(),
      },
      stopped: () => {
        this.server.close()
        this.votes?.close()
        this.#linger(maxLingers, () => {
          if (this.server.storage === undefined) return ended()
          void this.server.closeStorage(!this.#hasFailed).then(() => this.#clock.defer(ended))
        })
      },
      failed: (cause) => {
        this.#hasFailed = true
        fault(asPairError(cause, 'ERR_HOTPAIR_INVARIANT'))
      },
    }
  }
}

function coreConfigOf(
  { startWindowMs, windowMs, heartbeatMs, ...rest }: CoreSettings,
  ackTimeoutMs: number,
): CoreConfig {
  return {
    ...rest,
    startWindow: millis(startWindowMs),
    window: millis(windowMs),
    ackTimeout: millis(ackTimeoutMs),
    headStart: millis(headStartHeartbeats * heartbeatMs),
  }
}
