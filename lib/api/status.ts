/** The parts of `Member.status()` and `Member.beatStatistics()`. Types only. */

/** Whether the standby could take over now. */
export interface Readiness {
  readonly isReady: boolean
  /** The reason, for people: which member is in sync, or what is missing. The text may change. */
  readonly because: string
  /** Whether it could if there were no `problems`. Absent for a member before 0.4.0. */
  readonly isInSync?: boolean
  /**
   * Calls wait for the peer, the arbiter or the primary's event loop, for longer than a failover takes.
   * Absent likewise.
   */
  readonly isBlocked?: boolean
}

/** A member's frame, input and output counters. */
export interface ServerCounts {
  /** The last frame processed. */
  readonly frameNo: number
  /** All frames since `init()`, including those of earlier histories and those in `lag`. */
  readonly whole: number
  /** The last frame that both members have, or that a solo primary has accepted. */
  readonly committed: number
  /** Frames that the standby has not acknowledged. */
  readonly unacknowledged: number
  /** How long the primary has been waiting for an acknowledgement; 0 if none is due. */
  readonly unacknowledgedMs: number
  /** Frames that this member has received but not processed. */
  readonly lag: number
  /** The pair time between the first and the last frame in `lag`. */
  readonly lagMs: number
  /** The last frame at which the members' states were compared, by a digest or a state transfer. */
  readonly comparedAt: number
  /** Inputs queued on the primary that have no frame number yet. */
  readonly waiting: number
  /** The size of the inputs in `waiting`. */
  readonly waitingBytes: number
  /** The size of the frames in `unacknowledged`. */
  readonly unacknowledgedBytes: number
  /** The size of the inputs that are buffered because this member is not the primary. */
  readonly heldBytes: number
  /** Bytes used in the outbox. */
  readonly outboxBytes: number
  /** Outputs that are queued for delivery or being delivered. */
  readonly pending: number
  /** Deliveries started but not confirmed. They would be in doubt if this member died now. */
  readonly begun: number
  /** Outputs that neither member is known to have delivered. */
  readonly unsent: number
  /** Outputs that this member produced and its peer delivered, since this member was opened. */
  readonly suppressed: number
  /** Deliveries of outputs that may have been sent before, since this member was opened. */
  readonly repeated: number
}

/** The use of what ends a member, or fails its calls, at a limit (docs/MEMORY.md). */
export interface ResourceStatus {
  /** The JavaScript heap after the last full garbage collection, of `--max-old-space-size`. */
  readonly heapBytes: Usage
  /** Memory without the page cache, of the cgroup's limit, `memoryLimitBytes` or the host's memory. */
  readonly memoryBytes: Usage
  /** Of `limits.timers`. */
  readonly timers: Usage
  /** The longest unannounced stall of the event loop in the last ten minutes, of `hangAfterMs`. */
  readonly stallMs: Usage
}

/** How much of a bounded resource is in use. */
export interface Usage {
  readonly used: number
  readonly limit: number
}

/** The memory region of a shared state (docs/API.md#shared-state). */
export interface SharedStatus {
  /** The size of the state. The staging area needs as much again, and so does a shadow copy. */
  readonly bytes: number
  /** How changed pages are found: by the kernel, or by comparison with a shadow copy. */
  readonly way: 'write-protection' | 'shadow'
  /** Why write protection is unavailable. */
  readonly refusal: string | undefined
  /** The state transfer in progress, out of this member or into it. */
  readonly load: ({ readonly direction: 'out' | 'in' } & RegionProgress) | undefined
}

/** The progress of a shared state transfer. */
export interface RegionProgress {
  /** Passes over the region. Those after the first send the pages that changed in the meantime. */
  readonly rounds: number
  /** Bytes transferred. */
  readonly bytes: number
  /** The rate of the last round that was long enough to measure; 0 until then. */
  readonly bytesPerSecond: number
  /** Pages changed per 1,000 sent in the last round. At 1,000 the transfer does not converge. */
  readonly writtenPermille: number
  /** How long the final copy paused the primary, in ns; 0 before it and on the receiver. */
  readonly holdNs: number
}

/** How the results of two versions compare, in frames since the state transfer. */
export interface Compared {
  /** Frames for which both versions produced the same results, or none. */
  readonly alike: number
  /** Frames for which their results differed. */
  readonly otherwise: number
  /** The first frame that differed. */
  readonly firstOtherwise: number | undefined
}

/** A pair whose members run different versions (docs/WITHOUT-TABLES.md). */
export interface MixedStatus {
  /**
   * The peer's value of each version that differs: `appVersion`, `node`, `v8`, `icu`, `tz`, `trap`,
   * or `code`, the fingerprint of a service.
   */
  readonly versions: Readonly<Record<string, string>>
  /** The standby's comparison; undefined on the primary, and with tables. */
  readonly compared: Compared | undefined
  /**
   * The results of the member that is not primary have differed. It is not in sync, but a switchover
   * or a clean stop of the primary can copy the state to it.
   */
  readonly awaitsHandover: boolean
  /** This member's commands that the peer lacks. */
  readonly missingCommands: readonly string[]
}

/** The options for which members use a common value while theirs differ (docs/UPGRADING.md). */
export interface Agreement {
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
  readonly inFlight: number
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly reunion: 'more-work' | 'halt'
  /** This and the following are keys of `limits`. */
  readonly inputBytes: number
  readonly outboxBytes: number
  readonly sources: number
  readonly channels: number
  readonly timers: number
}

/** This member's own certificate. */
export interface CertificateStatus {
  readonly path: string
  /** The earliest expiry in the chain and the revocation lists, in Unix milliseconds. */
  readonly validUntil: number
  /** The files changed and cannot be used, so the previous ones remain in use. */
  readonly isFailing: boolean
}

/** A distribution of durations. Percentiles are up to one eighth too high, and 0 if it is empty. */
export interface Histogram {
  readonly count: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  /** The maximum. With `beatStatistics(since)`, the upper bound of the highest non-empty bucket. */
  readonly maxMs: number
  /** The non-empty buckets in ascending order. The counts are not cumulative. */
  readonly buckets: readonly { readonly belowMs: number; readonly count: number }[]
}

/** The heartbeats on one path, UDP or TCP, of a link. */
export interface PathStatistics {
  /** Passed to the operating system. */
  readonly sent: number
  /** Received. */
  readonly heard: number
  /** Missing from the received sequence numbers. */
  readonly lost: number
  /** Received more than half of `heartbeatMs` after they were due. */
  readonly late: number
  /** How far the interval between consecutive regular heartbeats deviated from `heartbeatMs`. */
  readonly jitter: Histogram
}

/** The heartbeats on one link. */
export interface LinkStatistics {
  readonly udp: PathStatistics
  readonly tcp: PathStatistics
  /** Measured from the heartbeats, probes and replies whose echo arrived on this link. */
  readonly roundTrip: Histogram
}

/** Heartbeat statistics; docs/TIMING.md derives settings from them. */
export interface BeatStatistics {
  /** Whether the heartbeat thread runs at real-time priority. */
  readonly isRealtime: boolean
  /** Gaps between heartbeats across all paths, which `windowMs` limits. Excludes `lateness`. */
  readonly silence: Histogram
  /** How much later than planned this member's heartbeat thread woke. */
  readonly lateness: Histogram
  /** One entry per link, in the order of the addresses in `members`. */
  readonly links: readonly LinkStatistics[]
}

/** The task that lets Linux close this process's sockets at once when it dies. */
export interface KeeperStatus {
  /** `unavailable`: the peer learns of a crash only after the process's memory is freed. */
  readonly state: 'running' | 'off' | 'unavailable'
  /** Set while it is running. */
  readonly pid: number | undefined
  /** Why it is unavailable. */
  readonly reason: string | undefined
}

/** The state of the option `storage` (docs/STORAGE.md). */
export interface StorageStatus {
  readonly folder: string
  readonly sync: 'interval' | 'always'
  /**
   * - `empty`: the member has no state yet.
   * - `recovering`: it is reading its disk.
   * - `unusable`: it cannot recover, and `problems` says why.
   * - `failing`: the disk is full, stalled or broken.
   */
  readonly state: 'empty' | 'recovering' | 'unusable' | 'ok' | 'failing'
  /** The last frame of this history that is on the disk. */
  readonly durableFrameNo: number
  /** What this member has and its disk does not. */
  readonly unwrittenFrames: number
  readonly unwrittenBytes: number
  /** The size of the snapshot and the logs. */
  readonly diskBytes: number
  /** Compactions since this member was opened. */
  readonly compactions: number
  /** What the recovery cut off the log, because a crash had interrupted that write. */
  readonly tornBytes: number
  /**
   * Set while a member waits at its start: the end of the log, if `force()` would continue from there.
   * `frames` exceeds `counts.whole` if the replay has stopped earlier.
   */
  readonly logEnd?: { readonly epoch: number; readonly frames: number }
  /** Set while `recovering`. */
  readonly recovery: RecoveryProgress | undefined
  /** Set if this member began a new history because frames after `frameNo` may have been lost. */
  readonly loss:
    | { readonly at: number; readonly formerHistory: string; readonly frameNo: number }
    | undefined
  /** Set with `storage.copies: 2`. */
  readonly secondCopy?: {
    /**
     * Where a primary's calls get their second copy. With `'none'` it answers none, and with `'waived'` an
     * operator has chosen one copy. Undefined in other roles.
     */
    readonly at: 'standby' | 'witness' | 'none' | 'waived' | undefined
    /** The size of the log tail at the witness and its quota, as last heard. */
    readonly tailBytes: number
    readonly quotaBytes: number
  }
  /** Set with `storage.archive`. */
  readonly archive?: Archive
}

/** What a member knows of the archive (docs/ARCHIVE.md). */
export type ArchiveStatus = NonNullable<StorageStatus['archive']>

/** A private alias, so that a user's declaration file spells it out whichever entry point it uses. */
type Archive = {
  readonly url: string
  /**
   * - `standby`: the member is not primary, and has nothing left to archive.
   * - `behind`: `lagMs` exceeds 30 s.
   * - `failing`: `problems` says why.
   */
  readonly state: 'ok' | 'standby' | 'behind' | 'failing'
  /**
   * The age of the oldest frame that this member has committed and the archive lacks, or 0. While it is
   * unknown whether the pair's calls are archived, at least the age of that problem.
   */
  readonly lagMs: number
  /** On the primary: the first and last moment that can be restored, in Unix milliseconds. */
  readonly oldestAt: number | undefined
  readonly newestAt: number | undefined
  /** On the primary: the number of gaps between them. */
  readonly gaps: number | undefined
}

/** How far a member has read its snapshot and logs. */
export interface RecoveryProgress {
  readonly bytes: number
  readonly totalBytes: number
  /** The frames replayed so far. */
  readonly frames: number
}
