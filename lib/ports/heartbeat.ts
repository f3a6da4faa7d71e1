/** The port to a member's heartbeat thread. Types only. */

import type { CallMark } from '../wire/call-mark.js'

export type { CallMark }

/** A consistent reading of the heartbeat thread's state. */
export interface HeartbeatState {
  readonly suspicion: 'unheard' | 'alive' | 'late' | 'suspect'
  /**
   * The verdict on `peerIncarnation`. `hung` means that its latest heartbeat reports an event loop
   * stall of at least `hangAfterMs`; a later heartbeat with a shorter stall revokes it.
   */
  readonly verdict: 'none' | 'process-gone' | 'unreachable' | 'hung'
  /** When the verdict was reached, on the clock of `monotonicMs`; 0 before any. */
  readonly verdictAtMs: number
  /** The sender of the latest valid heartbeat; 0n before any. */
  readonly peerIncarnation: bigint
  /** The sequence number of this member's newest heartbeat that the peer has received. */
  readonly answeredSeq: bigint
  /** The sequence number of this member's newest heartbeat. */
  readonly ownSeq: bigint
  /** When the latest valid heartbeat arrived, on the same clock as `verdictAtMs`. */
  readonly heardAtMs: number
  /** The encoded `Presence` from that heartbeat. */
  readonly presence: Uint8Array
  /** How often the heartbeat thread has stalled for a window or longer. */
  readonly stallCount: number
  /** How often the gate expired before the heartbeat thread renewed it. */
  readonly gateLapses: number
  /** Packets refused because the sender has this member's own ID. */
  readonly sameMember: number
  /** Packets refused for another reason. */
  readonly refused: number
  /** Smoothed round-trip time; 0 before the first measurement. */
  readonly roundTripMs: number
  readonly linksUp: number
  /**
   * The peer's event loop stall according to its latest heartbeat, in whole milliseconds. Idle time
   * does not count. 0 while the loop runs, and before any heartbeat.
   */
  readonly peerLoopStallMs: number
  /** The peer's running call is taking so much memory that it is the cause if the peer dies now. */
  readonly isPeerGrowing?: boolean | undefined
  /** The peer's event loop is in an announced block. */
  readonly isPeerBusy: boolean
  /** The frame that the peer was processing when its latest heartbeat left, or 0. */
  readonly peerInFrame: number
  /** Takes the place of `peerInFrame` while the peer runs a service's call. */
  readonly peerInCall?: CallMark | undefined
  /** The last epoch from which this member's heartbeat thread stepped down, or 0n. See `disarm`. */
  readonly steppedDownEpoch: bigint
}

/** The delivery marks of one channel (docs/PROTOCOL.md#the-unit-as-a-separate-process). */
export interface ChannelMarks {
  /** The last output that may have arrived: started in this epoch, or inherited in doubt. */
  readonly begun: number
  /** All outputs up to this number were delivered. */
  readonly sent: number
}

/** The delivery marks that the peer's unit sent when its server died. */
export interface PeerMarks {
  readonly incarnation: bigint
  readonly epoch: number
  /** Indexed by channel. No delivery was started on channels beyond the end of the list. */
  readonly channels: readonly ChannelMarks[]
}

/**
 * Where a primary records its deliveries for a unit that outlives it. Each call costs one or two
 * memory stores.
 */
export interface MarksPort {
  /** Starts an epoch with these marks per channel, on becoming primary or changing epoch. */
  beginEpoch(epoch: number, channels: readonly ChannelMarks[]): void
  /** Output `number` of the channel with this index is about to be delivered. */
  begun(channel: number, number: number): void
  /** All outputs of the channel up to `number` were delivered. */
  sent(channel: number, number: number): void
  /** This member is no longer primary. */
  end(): void
}

/**
 * The three times of a heartbeat thread: `heartbeatMs` from 1 to 10,000, `windowMs` from three
 * intervals to 600,000, and `hangAfterMs` from 10 to 600,000.
 */
export interface HeartbeatTiming {
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly hangAfterMs: number
}

export interface HeartbeatPort {
  view(): HeartbeatState
  /** Undefined until the peer's unit has sent marks. */
  peerMarks(): PeerMarks | undefined
  announce(presence: Uint8Array): void
  probe(): void
  setPeerHost(link: number, host: string): void
  /**
   * Changes the timing and, from the first `announce` on, sends a heartbeat at once. The gate and
   * the arming are kept. A silence or stall that is under way becomes a verdict when it reaches the
   * previous limit or has lasted for a lower new limit after this call, whichever is first. Does
   * nothing if the values are the current ones.
   */
  retime(timing: HeartbeatTiming): void
  openGate(): void
  closeGate(): void
  isGateOpen(): boolean
  /**
   * Allows the heartbeat thread to step down from `epoch` when the peer requests it: on a standby
   * at once, on a primary only if its event loop hangs. 0n allows nothing.
   */
  arm(epoch: bigint): void
  /**
   * Revokes `arm`. Returns the epoch from which the thread has stepped down since then, or 0n.
   * After a step-down, the gate cannot be opened until this call has collected it.
   */
  disarm(): bigint
  /**
   * Announces that the event loop will block for at most `ms` (0 to 600,000). Until then heartbeats
   * report it as busy, and a stall counts only from the end. Each call replaces the previous one,
   * and 0 ends the block.
   */
  announceBlock(ms: number): void
  /** Marks the frame being processed, or 0 when it is done. */
  markFrame(frameNo: number): void
  /** Marks a call instead, until the next mark. */
  markCall(mark: CallMark): void
  close(): void
}
