/**
 * What one simulated pair is like: times, sizes and shares, where its parts differ from the shipped
 * ones, and whom it tells. Types only.
 */

import type { PairError } from '../api/errors.js'
import type { Orphans } from '../api/events.js'
import type { App as Application, Limits } from '../api/options.js'
import type { AssemblyWraps } from '../assembly/assembly.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { JournalPort } from '../ports/journal.js'
import type { SnapshotPort } from '../ports/outbox.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ServerOptions, ServerPort, TakeoverReport } from '../ports/server.js'
import type { MemberId, Millis } from '../util/branded.js'
import type { Drift, VirtualClock } from './clock.js'
import type { SimBeat } from './detector.js'
import type { SimDisk } from './disk.js'
import type { SeatWraps, SimUnitOptions } from './host.js'
import type { ReferenceRegion } from './region.js'

/** The options of a simulated pair. `member.ts` binds `Member`, as `SimOptions`. */
export interface GenericSimOptions<State, Member> {
  readonly clock: VirtualClock
  /** 0 ≤ number < 1; the only randomness of a run. */
  readonly random: () => number
  readonly app: (member: Member) => Application<State>
  /** Of that application, when `id` is started. Default: `''` for both. */
  readonly appVersion?: (id: MemberId) => string
  /** Who only observes. Default: nobody. */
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
  /** Frames from one digest of the state to the next. Default 50: many in a short run. */
  readonly digestEvery?: number
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver: 'retry' | 'switch'
  readonly reunion: 'more-work' | 'halt'
  readonly inDoubt: ServerOptions<State>['inDoubt']
  /** One way on the data connection, and for a beat: drawn anew each time. */
  readonly linkDelay: () => Millis
  readonly beatDelay: () => Millis
  /** See `SimNetOptions`. */
  readonly beatLoss: number
  readonly beatDuplicates: number
  readonly mostBeatsLostInRow: number
  /** How the clocks of the two hosts run. */
  readonly drift: Readonly<Record<MemberId, Drift>>
  /** See `SimLinkOptions`. */
  readonly pieceMs: number
  readonly highWaterPieces: number
  /** From a death, seen from the other side, to the verdict `process-gone`. */
  readonly detectMs: number
  /** Members whose unit is a process of its own, and what that is like. Default: none. */
  readonly units?: Readonly<Partial<Record<MemberId, SimUnitOptions>>>
  /** Where the members keep their records. Default: in memory. */
  readonly disks?: Readonly<Record<MemberId, SimDisk>>
  /** The arbiter, as the member `id` reaches it. Default: none. */
  readonly arbiter?: (id: MemberId) => ArbiterPort
  /** Something else in the place of shipped parts. */
  readonly wraps?: GenericSimWraps<Member>
  readonly onFault?: (member: Member, error: PairError) => void
  readonly onOrphaned?: (member: Member, orphans: Orphans) => void
  readonly onTakeover?: (member: Member, report: TakeoverReport) => void
  /** The event loop stands for `ms` inside a call: it joins a unit that takes its time. */
  readonly onHold?: (member: Member, ms: number) => void
  /** The unit of `id` has killed its server, which hung while the other member ruled. */
  readonly onKilled?: (id: MemberId) => void
  readonly onEvent?: (member: Member, event: UntimedEvent) => void
  /** A beat has come to the host of `to`: whoever is on the network has it too. */
  readonly onBeat?: (beat: SimBeat, to: MemberId) => void
}

/* MERGED sim-wraps.ts:
 * What a simulation may put in the place of shipped parts: each wrap is given the part and returns
 * what stands in for it.
 *
 * So a test breaks one rule at a time without a line of it in shipped code. Types only.
 */

export interface GenericSimWraps<Member> extends Omit<AssemblyWraps, 'server'>, SeatWraps {
  /** What the runtime has the server do. */
  readonly server?: (server: ServerPort, member: Member) => ServerPort
  /** One end of the data connection, as the server of `member` has it. */
  readonly link?: (link: PeerLink, member: MemberId) => PeerLink
  /** What the rules see of the beats. */
  readonly beats?: (beats: HeartbeatPort, member: Member) => HeartbeatPort
  /** One beat, as it leaves the host of `from`. */
  readonly beat?: (beat: SimBeat, from: MemberId) => SimBeat
  /** What the states of both members are compared by. */
  readonly digestOf?: (value: unknown) => bigint
  /** Where a shared state lies. */
  readonly region?: (region: ReferenceRegion) => RegionPort
  /** Where each start of a member writes down what it processes. */
  readonly journal?: () => JournalPort
  /** The arbiter, as one member reaches it. */
  readonly arbiter?: (arbiter: ArbiterPort) => ArbiterPort
}
