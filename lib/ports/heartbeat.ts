/**
 * The port to the beat thread of one pair: what it shows, and what can be asked of it. Types only.
 */

/** One consistent look at the beat board. */
export interface HeartbeatState {
  readonly suspicion: 'unheard' | 'alive' | 'late' | 'suspect'
  /**
   * Speaks of `peerIncarnation`. `hung`: its newest beat says that its event loop has not come
   * round for `hangAfterMs`; a later beat that says less takes it back.
   */
  readonly verdict: 'none' | 'process-gone' | 'unreachable' | 'hung'
  /** Monotonic milliseconds, the clock of `performance.now()`'s origin aside; 0 before any. */
  readonly verdictAtMs: number
  /** The incarnation last heard freshly; 0n before. */
  readonly peerIncarnation: bigint
  /** Newest own beat that the other has heard. */
  readonly answeredSeq: bigint
  /** Newest own beat sent. */
  readonly ownSeq: bigint
  /** Monotonic milliseconds of the newest fresh beat. */
  readonly heardAtMs: number
  /** Now, on the same clock. */
  readonly presence: Uint8Array
  /** Times that the beat thread stood still for a window or longer. */
  readonly stallCount: number
  /** Times that the gate had expired when the beat thread came to renew it. */
  readonly gateLapses: number
  /** Packets refused because their sender bears this member's own name. */
  readonly sameMember: number
  /** Packets refused for another reason. */
  readonly refused: number
  /** Smoothed round trip in milliseconds; 0 before the first. */
  readonly roundTripMs: number
  readonly linksUp: number
  /**
   * Whole milliseconds for which the other's event loop has not come round, its wait for events
   * not counted, as its newest beat says; 0 when it runs, and before any beat.
   */
  readonly peerLoopStallMs: number
  /** The newest beat says that its loop stands in a block that it has announced. */
  readonly isPeerBusy: boolean
  /** The frame in which its `process` stood when the newest beat left; 0 for none. */
  readonly peerInFrame: number
  /** The epoch that this member's beat thread gave up last; 0n before. Taken by `disarm`. */
  readonly renouncedNatively: bigint
}

/** Of one channel. */
export interface LaneMarks {
  /** The last output that may have arrived: begun in this reign, or in doubt since another. */
  readonly begun: number
  /** Up to which each one was sent. */
  readonly sent: number
}

/** What the other member's unit has told of what it had sent when its server died. */
export interface PeerMarks {
  readonly incarnation: bigint
  readonly epoch: number
  /** By the index of the channel. Of those beyond the list nothing was begun. */
  readonly lanes: readonly LaneMarks[]
}

/**
 * Where a primary writes down what it begins and has sent, for a unit that outlives it. Cheap: a
 * store or two each.
 */
export interface MarksPort {
  /** A reign begins, with these marks by channel, or goes on under another epoch. */
  beginEpoch(epoch: number, lanes: readonly LaneMarks[]): void
  /** The output `number` of the channel with this index is about to be delivered. */
  begun(channel: number, number: number): void
  /** All of it up to `number` is sent. */
  sent(channel: number, number: number): void
  /** This member rules no more. */
  end(): void
}

export interface HeartbeatPort {
  view(): HeartbeatState
  /** Undefined while nothing was told. */
  peerMarks(): PeerMarks | undefined
  announce(presence: Uint8Array): void
  probe(): void
  setPeerHost(link: number, host: string): void
  openGate(): void
  closeGate(): void
  isGateOpen(): boolean
  /**
   * From now on the beat thread may give up `epoch` when the other asks for it: as a standby at
   * once, as a primary when its own event loop is found hung. 0n for none.
   */
  arm(epoch: bigint): void
  /**
   * Takes that right back. Returns the epoch that the beat thread has given up since `arm`, 0n for
   * none; until that was taken here the gate stays shut, whatever is asked of it.
   */
  disarm(): bigint
  /**
   * The event loop is about to stand still for at most `ms`, 0 to 600,000: until then beats say
   * busy, and the age of the vouch counts from the end of it. 0 ends it now. The last call counts.
   */
  announceBlock(ms: number): void
  /** The frame that is being processed from now on; 0 when it is done. */
  markFrame(frameNo: number): void
  close(): void
}
