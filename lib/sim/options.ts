/**
 * The options of a simulated pair: timing, fault rates, test replacements and callbacks.
 */

import type { PairError } from '../api/errors.js'
import type { Orphans } from '../api/events.js'
import type { App as Application, Limits } from '../api/options.js'
import type { Agreement } from '../api/status.js'
import type { AssemblyWraps } from '../assembly/assembly.js'
import type { RecoveredState } from '../core/state.js'
import type { Files } from '../files/atomic-file.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { JournalPort } from '../ports/journal.js'
import type { MemoryPort } from '../ports/memory.js'
import type { OutboxPort, SnapshotPort } from '../ports/outbox.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions, ServerPort, TakeoverReport } from '../ports/server.js'
import type { StorageDisk, StorageOptions } from '../ports/storage.js'
import type { Server } from '../server/server.js'
import type { MemberId, Millis } from '../util/branded.js'
import type { Drift, VirtualClock } from './clock.js'
import type { SimPacket } from './detector.js'
import type { SimUnitOptions } from './host.js'
import type { PlacementWraps } from './placement.js'
import type { ReferenceRegion } from './region.js'

/** The disk under a member's record. It outlasts the process whose clock is given. */
export interface SimDisk {
  filesOf(clock: ClockPort): Files
}

export interface SimStorage
  extends Pick<StorageOptions, 'sync' | 'compactBytes' | 'segmentBytes' | 'maxQueuedBytes'>,
    Pick<StorageOptions, 'inlineStateBytes' | 'buildSnapshot' | 'archive' | 'copies'> {
  readonly disk: {
    diskOf(clock: ClockPort): StorageDisk
    /** Holds the vote, and the permit of a member that has no disk for its record. */
    readonly permits: SimDisk
  }
  /** Needed if this member has or had two copies. */
  readonly hasVoteFile?: boolean
}

/** What one member may have configured differently. */
export interface SimOverrides extends Partial<Agreement> {
  /** The identity of its arbiter, or `'none'`. */
  readonly arbiter?: string
  /** Its version of Node.js. */
  readonly node?: string
}

/** `Member` is generic only to avoid an import cycle; `member.ts` binds it as `SimOptions`. */
export interface GenericSimOptions<State, Member> {
  readonly clock: VirtualClock
  /** Returns a number in [0, 1). The only source of randomness in a run. */
  readonly random: () => number
  readonly app: (member: Member) => Application<State>
  /** The application version, read whenever `id` starts. Default: `''`. */
  readonly appVersion?: (id: MemberId) => string
  /** Replaces options of `id`, read whenever it starts. */
  readonly overrides?: (id: MemberId) => SimOverrides
  /** The member that runs with `observe: true`. Default: none. */
  readonly observer?: MemberId | undefined
  readonly limits: Limits
  readonly snapshot: SnapshotPort
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
  readonly ackTimeoutMs: number
  readonly deliverTimeoutMs: number
  readonly inFlight: number
  readonly onLoss: 'wait' | 'go'
  /** Frames between state digests. Default: 50. */
  readonly digestEvery?: number
  /** Default: the reference outbox, which needs no addon. */
  readonly openOutbox?: (limitBytes: number) => OutboxPort
  /** Values per slice of a state digest. Default: digests are computed whole. */
  readonly digestSliceWork?: number | undefined
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver: 'retry' | 'switch'
  readonly onResultsDiffer?: (id: MemberId) => 'wait' | 'continue' | undefined
  readonly reunion: 'more-work' | 'halt'
  readonly inDoubt: ServerOptions<State>['inDoubt']
  /** One-way delays of the data link and of heartbeats, drawn for each packet. */
  readonly linkDelay: () => Millis
  readonly heartbeatDelay: () => Millis
  /** See `SimNetOptions`. */
  readonly heartbeatLoss: number
  readonly heartbeatDuplicates: number
  readonly maxHeartbeatsLostInRow: number
  readonly drift: Readonly<Record<MemberId, Drift>>
  /** See `SimLinkOptions`. */
  readonly pieceMs: number
  readonly highWaterPieces: number
  /**
   * Whether `id` supports the native link, read whenever it starts. A link has acknowledging threads
   * if both members do. Default: false, as in 0.3.0.
   */
  readonly hasNativeLink?: (id: MemberId) => boolean
  /** From a member's death until its peer's verdict `process-gone`, excluding network delay. */
  readonly detectMs: number
  /** The members that have a unit process, with its timing. Default: none. */
  readonly units?: Readonly<Partial<Record<MemberId, SimUnitOptions>>>
  /** Where the members store their records. Default: in memory. */
  readonly disks?: Readonly<Record<MemberId, SimDisk>>
  /** The memory of `id`, read whenever it starts. Default: unlimited. */
  readonly memory?: (id: MemberId) => MemoryPort | undefined
  /** The `storage` of `id`, read whenever it starts. Default: none. */
  readonly storage?: (id: MemberId) => SimStorage | undefined
  /** May fill the replica of a starting member that has no storage, and describe it as a disk would. */
  readonly recover?: (member: Member) => RecoveredState | undefined
  /** Returns the connection of `id` to the arbiter with this identity. Default: no arbiter. */
  readonly arbiter?: (id: MemberId, identity: string) => ArbiterPort
  readonly wraps?: GenericSimWraps<State, Member>
  readonly onFault?: (member: Member, error: PairError) => void
  readonly onOrphaned?: (member: Member, orphans: Orphans) => void
  readonly onTakeover?: (member: Member, report: TakeoverReport) => void
  /** The event loop blocks for `ms` inside a call, waiting for a unit. */
  readonly onBlocked?: (member: Member, ms: number) => void
  /** The unit of `id` has killed its hung, superseded server. */
  readonly onKilled?: (id: MemberId) => void
  /** The process of `id` has ended, by whatever cause. */
  readonly onExit?: (id: MemberId) => void
  readonly onEvent?: (member: Member, event: UntimedEvent) => void
  /** A heartbeat has reached the host of `to`. Lets a test record it for replay. */
  readonly onPacket?: (packet: SimPacket, to: MemberId) => void
  /** A packet of the data link is about to reach the server of `to`, which gets what `pass` is given. */
  readonly onData?: (body: Uint8Array, to: MemberId, pass: (body: Uint8Array) => void) => void
}

/**
 * Test replacements for production parts. A wrapper receives the part and returns its substitute,
 * so a test can inject one bug at a time without hooks in production code.
 */
export interface GenericSimWraps<State, Member>
  extends Omit<AssemblyWraps<State>, 'server'>,
    PlacementWraps {
  /** Called while `member` is constructed, so `member.server` is not set yet. */
  readonly server?: (server: Server<State>, member: Member) => ServerPort
  /** The end of the data link that the server of `member` uses. */
  readonly link?: (link: PeerLink, member: MemberId) => PeerLink
  /** The heartbeat thread, as the server sees it. */
  readonly heartbeat?: (heartbeat: HeartbeatPort, member: Member) => HeartbeatPort
  /** Each heartbeat packet as it leaves the host of `from`. */
  readonly packet?: (packet: SimPacket, from: MemberId) => SimPacket
  /** The digest by which the members compare their states. */
  readonly digestOf?: (value: unknown) => bigint
  /** The memory of a shared state. */
  readonly region?: (region: ReferenceRegion) => RegionPort
  /** Opens the journal of each incarnation. */
  readonly journal?: () => JournalPort
  /** One member's arbiter connection. */
  readonly arbiter?: (arbiter: ArbiterPort) => ArbiterPort
}
