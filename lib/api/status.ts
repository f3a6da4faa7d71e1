/** The parts of `Member.status()` and `Member.beatStatistics()`. Types only. */

/** Whether the standby could take over now. */
export interface Readiness {
  readonly isReady: boolean
  /** A sentence without its subject's role: who could, or what is missing. */
  readonly because: string
}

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

/** How far a load is, for people. */
export interface RegionProgress {
  /** Passes over the region; the first takes all that is to be sent. */
  readonly rounds: number
  /** On the wire. */
  readonly bytes: number
  /** Of the last round that was long enough to tell; 0 before. */
  readonly bytesPerSecond: number
  /** Pages written during the last round for each 1,000 that it sent: at 1,000 it never ends. */
  readonly writtenPermille: number
  /** What the last `finish` took, in nanoseconds; 0 before, and at the receiver. */
  readonly holdNs: number
}

/** What has come of the comparison of two versions, in frames since the mirror has loaded. */
export interface Compared {
  /** On which both have said the same, nothing included. */
  readonly alike: number
  readonly otherwise: number
  /** The first of these. */
  readonly firstOtherwise: number | undefined
}

/** A member beside one of other versions. */
export interface MixedStatus {
  /** Where they differ, the other one's: `appVersion`, `node`, `v8`, `icu`, `tz`. */
  readonly versions: Readonly<Record<string, string>>
  /** On the standby, which processes what its primary has; undefined on that one. */
  readonly compared: Compared | undefined
}

/** What a member knows of its own certificate. */
export interface CertificateStatus {
  readonly path: string
  /** Milliseconds since the epoch, by the wall clock: until when links come up with it. */
  readonly validUntil: number
  /** The files have changed and cannot be used: what they were before is. */
  readonly isFailing: boolean
}

/** Spans of time, counted: how many there were and how they lie. */
export interface Histogram {
  readonly count: number
  /**
   * Half of them, 99 and 99.9 of a hundred are at most this many milliseconds, to an eighth above;
   * 0 without any.
   */
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  /** The longest; of a difference of two looks, the bound of the last bucket that has any. */
  readonly maxMs: number
  /**
   * Buckets that have any, from below: so many were under `belowMs` and not under the one before.
   */
  readonly buckets: readonly { readonly belowMs: number; readonly count: number }[]
}

/** The beats of one path of a link. */
export interface PathStatistics {
  /** Handed to the operating system. */
  readonly sent: number
  readonly heard: number
  /** Missing in the numbers of those that were heard. */
  readonly lost: number
  /** Heard more than half of `heartbeatMs` after they were due. */
  readonly late: number
  /** How far the time between two regular beats in a row was from `heartbeatMs`. */
  readonly jitter: Histogram
}

export interface LinkStatistics {
  readonly udp: PathStatistics
  readonly tcp: PathStatistics
  /** Of beats, probes and answers whose echo came by this link. */
  readonly roundTrip: Histogram
}

/** How the beats of each link fared, in the order of the addresses. */
export interface BeatStatistics {
  /**
   * The beat thread runs before all ordinary threads of its machine, because the system lets it and
   * it needs little.
   */
  readonly isRealtime: boolean
  /**
   * How long nothing had been heard by any path when something was: what `windowMs` is compared
   * with, so the time for which the beat thread itself was late is not in it.
   */
  readonly silence: Histogram
  /** How much later than planned the beat thread woke. */
  readonly lateness: Histogram
  readonly links: readonly LinkStatistics[]
}
