/**
 * The contract with the addon: every export, once.
 *
 * C++ measures, stores, copies and sends beats; it decides nothing about roles. TypeScript shapes
 * and checks arguments before it calls; C++ checks again only what would corrupt memory. `abi` is
 * compiled into the addon, so that a stale binary is refused by `load.ts` with a sentence and not
 * found out later. Offsets and limits come from `facts`: TypeScript never types an offset.
 *
 * Nobody but `lib/native/` imports this file; the rest of the library sees the typed wrappers.
 */

/**
 * The number that the addon must carry in `abi`; raised with each incompatible change of this file.
 */
export const bindingAbi = 10

/**
 * The frame-diff outbox of one member. Batches, never single outputs, cross the boundary. A
 * batch is taken whole or not at all; every method throws a TypeError on a foreign receiver and
 * `ERR_HOTPAIR_CLOSED` after `close()`.
 */
export interface OutboxHandle {
  /** Bytes of the blocks in use, bookkeeping included; never above the limit given at open. */
  readonly bytes: number
  /** Outputs produced here and not known as sent. */
  readonly pendingCount: number
  /**
   * Adds `count` outputs from `batch` (layout: `facts.outbox`) in order, and writes the CRC-32C
   * of each into `digests`. Each is reconciled at once with what the peer has reported sent.
   * Returns `facts.outbox.ok`; `.full`, `.malformed` or `.gap` (nothing of the batch was taken);
   * or `.diverged` (all of it was taken, and an output of it differs from what the peer has
   * sent).
   */
  produce(batch: Uint8Array, count: number, digests: Uint32Array): number
  /**
   * The peer reports `count` outputs as sent (channel, number, length, CRC-32C each), without
   * gaps per channel; those known as sent are passed over. Returns as `produce`.
   */
  peerSent(batch: Uint8Array, count: number): number
  /**
   * This member has sent all up to `number` on `channel`: forget them. Throws a RangeError when
   * they were not all produced.
   */
  sent(channel: number, number: number): void
  /** The first difference found since its channel was reset, or undefined. */
  divergence(): { channel: number; number: number } | undefined
  /**
   * Copies pending outputs of `channel` from `from` on, in order, into `into` (records as in
   * `produce`), as many as fit. Returns the bytes written; 0 when there are none, or -n when the
   * next one needs n bytes.
   */
  pending(channel: number, from: number, into: Uint8Array): number
  /**
   * Begins `channel` after a load at `produced` outputs produced and `sent` outputs sent,
   * `produced <= sent` (pending ones of the load are produced afterwards); forgets what it held,
   * a divergence too. Outputs in between are taken without comparison, because their notices
   * were not seen.
   */
  reset(channel: number, produced: number, sent: number): void
  /** Forgets everything. */
  clear(): void
  /** Gives the memory back. Idempotent. */
  close(): void
}

/** Cuts one image into chunks that carry offset, length and CRC-32C. */
export interface ChunkWriterHandle {
  /** Writes the next chunk (header and bytes) into `into`; returns its length, 0 at the end. */
  next(into: Uint8Array): number
  close(): void
}

/**
 * Takes the chunks of one image into staging; nothing is seen of it until all are there and right.
 */
export interface ChunkReaderHandle {
  /**
   * Checks and stages one chunk. Returns `facts.snapshot.ok`, `.complete`, `.corrupt`, `.overlap`
   * or `.outside`.
   */
  put(chunk: Uint8Array): number
  /** The whole image, once, after `.complete`; the staging is handed over and not copied. */
  take(): Uint8Array
  close(): void
}

export interface Facts {
  readonly presenceBytes: number
  readonly counterBytes: number
  readonly beatBytes: number
  /** Links that one pair may have. */
  readonly mostLinks: number
  readonly board: BoardFacts
  readonly beatStatistics: BeatStatisticsFacts
  readonly presence: PresenceFacts
  readonly sentMarks: SentMarksFacts
  readonly suspicion: {
    readonly unheard: number
    readonly alive: number
    readonly late: number
    readonly suspect: number
  }
  readonly verdict: {
    readonly none: number
    readonly processGone: number
    readonly unreachable: number
    readonly hung: number
  }
  /**
   * Outbox record: u16 channel, u16 zero, u32 length, u64 number, bytes, padded to 8. Sent record:
   * u16 channel, u16 zero, u32 length, u64 number, u32 CRC-32C, u32 zero.
   */
  readonly outbox: {
    /** The unit in which memory is taken; the least limit that `openOutbox` accepts. */
    readonly blockBytes: number
    readonly recordHeaderBytes: number
    /** Offsets of the fields of both records; the digest only of a sent one. */
    readonly channelAt: number
    readonly lengthAt: number
    readonly numberAt: number
    readonly digestAt: number
    readonly sentRecordBytes: number
    readonly ok: number
    readonly full: number
    readonly malformed: number
    readonly gap: number
    readonly diverged: number
  }
  readonly snapshot: {
    /** u64 offset, u32 length, u32 CRC-32C (over offset, length and bytes). */
    readonly chunkHeaderBytes: number
    readonly ok: number
    readonly complete: number
    readonly corrupt: number
    readonly overlap: number
    readonly outside: number
  }
  readonly region: RegionFacts
  /** Error codes that the addon can put on an error, each also in `lib/errors.ts`. */
  readonly errorCodes: readonly string[]
}

export interface Binding {
  readonly abi: number
  readonly facts: Facts
  crc32c(data: Uint8Array): number
  /** SipHash-2-4 of `data` under a 16-byte `key`. */
  siphash(key: Uint8Array, data: Uint8Array): bigint
  /** Now on CLOCK_MONOTONIC in ns: the clock of `heardAt` and `verdictAt`. */
  monotonicNanos(): bigint
  /**
   * Adds a pair to the environment's beat thread, starting it with the first. `ring` is called
   * on the JavaScript thread, without arguments, some time after anything on the board but
   * counters and times has changed; `gateLapses` and the first `sameMember` ring too. What it
   * throws is an uncaught exception. The handle does not keep the process alive, and must be
   * closed. Throws an Error with `code` `ERR_HOTPAIR_ADDRESS_IN_USE`, `ERR_HOTPAIR_ADDRESS` or
   * `ERR_HOTPAIR_NATIVE`.
   *
   * With `options.unit` the pair is added to the beat thread of that process; it is waited for up
   * to a second. Throws besides `ERR_HOTPAIR_SHARED_MEMORY` and `ERR_HOTPAIR_UNIT`.
   */
  openHeartbeat(options: HeartbeatOptions, ring: () => void): HeartbeatHandle
  /**
   * Makes this process the unit that listens at `path`, absolute and at most 107 bytes long, for
   * one server at a time, and tells `manager` how it fares. `ring` is called after its report has
   * changed. Throws an Error with `code` `ERR_HOTPAIR_ADDRESS_IN_USE`, `ERR_HOTPAIR_ADDRESS` or
   * `ERR_HOTPAIR_NATIVE`.
   */
  openUnit(path: string, manager: ServiceManager, ring: () => void): UnitHandle
  /**
   * Allocates and touches a region and all that its loads need. `ring` is called some time after
   * the phase of its load has changed; what it throws is an uncaught exception. The handle does
   * not keep the process alive, and must be closed. Throws `ERR_HOTPAIR_SHARED_MEMORY` with the
   * sum of what is needed, or `ERR_HOTPAIR_NATIVE`.
   */
  openRegion(options: RegionOptions, ring: () => void): RegionHandle
  /**
   * The descriptors of two stream sockets that are connected with each other; both are the
   * caller's. Throws `ERR_HOTPAIR_NATIVE`.
   */
  socketPair(): number[]
  /**
   * Reserves `limitBytes`, from `facts.outbox.blockBytes` to 2^43. Throws
   * `ERR_HOTPAIR_NO_MEMORY`.
   */
  openOutbox(limitBytes: number): OutboxHandle
  /**
   * `image` must not change until the writer is closed. Chunks carry at most `chunkBytes` of it.
   */
  openChunkWriter(image: Uint8Array, chunkBytes: number): ChunkWriterHandle
  /** Allocates staging for `imageBytes`. Throws `ERR_HOTPAIR_NO_MEMORY`. */
  openChunkReader(imageBytes: number): ChunkReaderHandle
}

/* MERGED binding-heartbeat.ts:
 * The heartbeat's part of the contract with the addon; see binding.ts.
 */

/**
 * One address pair of one link. Hosts are numeric IPv4 or IPv6 addresses; names are resolved
 * before.
 */
export interface HeartbeatLink {
  readonly selfHost: string
  readonly selfPort: number
  readonly peerHost: string
  readonly peerPort: number
  /** The peer's data port: it is probed by a fresh connect, nothing is sent to it. */
  readonly peerDataPort: number
}

/** What one pair of one member hands to the beat thread. */
export interface HeartbeatOptions {
  /** 64-bit digest of the pair's name: beats of another pair are dropped and counted. */
  readonly pair: bigint
  /** 0 for member `a`, 1 for member `b`. */
  readonly self: 0 | 1
  /** Random, never 0: one start of a server. */
  readonly incarnation: bigint
  /** No packet that this incarnation has sent before has a higher number. */
  readonly firstSeq: bigint
  /**
   * The other's incarnation, if it was heard where these beats were sent from before: its silence
   * counts from now on. 0n or undefined: none.
   */
  readonly known?: bigint
  /**
   * 32 bytes: the SipHash key of beats from a to b, then that of beats from b to a. 64 bytes: two
   * of those; beats are sent by the first and heard by both.
   */
  readonly keys: Uint8Array
  /** With two sets of keys, sends with the set that the peer uses. Default false. */
  readonly followsPeerKeys?: boolean
  /** Microseconds between two beats, 1,000 to 10,000,000. */
  readonly intervalMicros: number
  /** Microseconds of silence until the verdict `unreachable`, at least three intervals. */
  readonly windowMicros: number
  /**
   * Whole milliseconds for which the event loop may fail to come round, its wait for events not
   * counted, until it counts as hung, 10 to 600,000; alike on both members.
   */
  readonly hangAfterMs: number
  /** Whether this member opens the beat connections (`b` does, `a` listens). */
  readonly dials: boolean
  /** A unit kills its server when it hangs, has given its reign up, and the other one rules. */
  readonly killsHung: boolean
  /** Report a crash or `process.exit()` inside a frame to the peer. Installs signal handlers. */
  readonly reportsCrashes?: boolean
  readonly links: readonly HeartbeatLink[]
  /** The path of a unit's socket: that process sends the beats. */
  readonly unit?: string
}

/** One pair on the beat thread. Every method throws a TypeError on a foreign receiver. */
export interface HeartbeatHandle {
  /** The beat board, layout by `facts.board`; detached (length 0) by `close()`. */
  readonly board: ArrayBuffer
  /** Where this member writes what it has begun and sent, layout by `facts.sentMarks`. */
  readonly marks: ArrayBuffer
  /** The process that sends the beats, where it is not this one; else 0. */
  unitPid(): number
  /** The unit that sent the beats has ended, or the connection to it; false where there is none. */
  isLost(): boolean
  /** The server before this one hung, and the unit has killed it. */
  hasKilledFormer(): boolean
  /**
   * What the other member had begun and sent when its server died, as its unit has told: its
   * incarnation, the epoch, then `begun` and `sent` of each lane. Empty while nothing was told.
   */
  peerMarks(): BigUint64Array
  /**
   * Replaces what each beat says of this member (`facts.presenceBytes` bytes) and beats at once.
   * Before the first call nothing is sent: a beat without a presence would say something untrue.
   */
  announce(presence: Uint8Array): void
  /** Replaces the `facts.counterBytes` bytes that each beat carries for show. */
  setCounters(counters: Uint8Array): void
  /** Evidence from elsewhere that the peer may be gone: probe every path now. */
  probe(): void
  /** The peer's name of link `index` was resolved anew. */
  setPeerHost(index: number, host: string): void
  /**
   * Lets the gate stand open, renewed by the beat thread for as long as that thread runs on time.
   */
  openGate(): void
  /** Shuts the gate; it stays shut until `openGate()`. */
  closeGate(): void
  /**
   * A function that says whether `valid until` still lies ahead on the boot-time clock at its call;
   * false after `close()`. It is bound to this pair, and a call of it costs a third of a method's.
   */
  gateQuestion(): () => boolean
  /** The beat thread may renounce `epoch`, up to 2^53 - 1, from now on; 0n for none. */
  arm(epoch: bigint): void
  /**
   * Takes the right back; returns what was renounced since `arm`, 0n for nothing. Until then the
   * gate stays shut by it.
   */
  disarm(): bigint
  /** The event loop may stand still for `millis`, 0 to 600,000, from now on. */
  announceBlock(millis: number): void
  /** Until `close`, a fatal signal that this process causes itself runs `reportCrash`. */
  watchCrashes(): void
  /** Reports the marked frame, if any, as crashed and waits briefly for the peer's answer. */
  reportCrash(): void
  /** Ends this pair's beats, closes its sockets, detaches the board. Idempotent. */
  close(): void
}

/** Byte offsets into the beat board. u32 and u64 fields are little-endian and naturally aligned. */
export interface BoardFacts {
  readonly bytes: number
  /** u32, seqlock of all that follows up to `end`: odd while the beat thread writes. */
  readonly sequence: number
  /** u32, see `facts.suspicion`. */
  readonly suspicion: number
  /** u32, see `facts.verdict`; speaks of `peerIncarnation`. */
  readonly verdict: number
  /** u64, CLOCK_MONOTONIC ns at which the verdict was reached. */
  readonly verdictAt: number
  /** u64, incarnation last heard freshly (it echoed ours); 0 before. */
  readonly peerIncarnation: number
  /** u64, an incarnation known to be gone because a newer one was heard; 0 if none. */
  readonly goneIncarnation: number
  /** u64, newest own beat that the peer has heard. */
  readonly answeredSeq: number
  /** u64, newest own beat sent. */
  readonly ownSeq: number
  /** u64, CLOCK_MONOTONIC ns of the newest fresh beat. */
  readonly heardAt: number
  /** `presenceBytes` bytes, as the peer announced them. */
  readonly peerPresence: number
  /** `counterBytes` bytes, as the peer set them. */
  readonly peerCounters: number
  /** u32, ms for which the peer's event loop has not come round, its wait not counted. */
  readonly peerVouchAge: number
  /** u32, 1 while the peer's event loop stands in a block that it announced. */
  readonly peerBusy: number
  /** u64, the frame that the peer processed when its newest beat left; 0 for none. */
  readonly peerInFrame: number
  /** u64, the epoch that this beat thread gave up last; 0 before. */
  readonly renouncedNatively: number
  /** u32, times that the beat thread itself stood still for a window or longer. */
  readonly stallCount: number
  /** u64, first own beat sent after the last such stall. */
  readonly stallSeq: number
  /** u64, times that the gate had expired when the beat thread woke. */
  readonly gateLapses: number
  /**
   * u64 counters of refused packets: wrong MAC, malformed, replayed or old, of another pair, own
   * name.
   */
  readonly badMac: number
  readonly malformed: number
  readonly replayed: number
  readonly otherPair: number
  readonly sameMember: number
  /** u64, connections closed because they had proved nothing when their time or place was over. */
  readonly unproved: number
  /**
   * Where the last of what is counted above came from, own name apart: u32, 4 or 6 and 0 for none;
   * u32; 16 bytes in network order, of IPv4 the first four.
   */
  readonly strangerFamily: number
  readonly strangerPort: number
  readonly strangerHost: number
  /** u64, which of the own keys the newest fresh beat bears: 1 or 2; 0 before. */
  readonly peerKey: number
  /** u64, smoothed round trip in ns over all links; 0 before the first. */
  readonly roundTrip: number
  /** u32, links whose beat connection is up. */
  readonly linksUp: number
  /** Where the part under the seqlock ends. */
  readonly end: number
  /**
   * u32 each beyond `end`, written by this member's event loop: the frame that it processes, 0 for
   * none.
   */
  readonly frameLow: number
  readonly frameHigh: number
  /** Where the statistics of the links begin, one behind the other. */
  readonly statistics: number
}

/**
 * Offsets within the statistics of one link: of its paths, then of the numbers of a path and of a
 * histogram. All numbers are u64 that only grow.
 */
export interface BeatStatisticsFacts {
  /** From `board.statistics` on, as the next two: a histogram each. */
  readonly silence: number
  readonly lateness: number
  /** 1 while the beat thread has real-time priority. */
  readonly realtime: number
  readonly linkBytes: number
  readonly udp: number
  readonly tcp: number
  /** A histogram. */
  readonly roundTrip: number
  readonly sent: number
  readonly heard: number
  readonly lost: number
  readonly late: number
  /** A histogram. */
  readonly jitter: number
  /** ns. */
  readonly longest: number
  /** `bucketCount` counts: of whole microseconds up to `linear`, then `perDoubling` a doubling. */
  readonly buckets: number
  readonly bucketCount: number
  readonly linear: number
  readonly perDoubling: number
}

/**
 * Offsets of the marks of what was begun and sent. All are numbers of JavaScript (f64), so that one
 * store writes one.
 */
export interface SentMarksFacts {
  /** The reign of which they speak; 0 for none. */
  readonly epoch: number
  /** Lanes that mean something. */
  readonly lanes: number
  /** Where the first lane begins; they lie one behind the other, one a channel, by its index. */
  readonly lane: number
  readonly laneBytes: number
  /** Within a lane: the last output whose `deliver` was called, and up to which each is sent. */
  readonly begun: number
  readonly sent: number
  readonly mostLanes: number
}

/** The fields of a presence that the beat thread itself reads and writes. */
export interface PresenceFacts {
  /** u8 */
  readonly role: number
  /** Value of the role of a member that rules. */
  readonly primary: number
  /** u64 each. */
  readonly epoch: number
  readonly renounced: number
  readonly askRenounce: number
}

/* MERGED binding-region.ts:
 * The part of the contract with the addon that is about regions of shared memory and their loads;
 * see binding.ts.
 */

/** What a region is made of. */
export interface RegionOptions {
  /** 1 to 2^46; rounded up to whole units of 64 KiB. */
  readonly bytes: number
  /** 16 bytes: of the digests, alike on both members and unknown to outsiders. */
  readonly key: Uint8Array
  /** Compare with a shadow, though the system may have a better way. */
  readonly isShadow: boolean
}

/** How far the load under way is, or the last one was. */
export interface RegionFigures {
  readonly rounds: number
  /** On the wire. */
  readonly bytes: number
  /** Of the last round of 1 MiB or more; 0 before, and for one that is received. */
  readonly bytesPerSecond: number
  /** Pages of 4 KiB, each time that one went. */
  readonly pages: number
  /** Pages written during the last long round for each 1,000 that it sent. */
  readonly writtenPermille: number
  /** What `finish()` took last. */
  readonly holdNs: number
}

/**
 * A region, its staging, and at most one load in either direction. Every method throws a TypeError
 * on a foreign receiver; those that say so nothing else throw `ERR_HOTPAIR_CLOSED` after `close()`.
 */
export interface RegionHandle {
  /** The region, the same object until `close()` detaches it. */
  readonly buffer: ArrayBuffer
  /** Written pages are found by write protection; else by a shadow. False after `close()`. */
  readonly isWriteProtected: boolean
  /** Why they are not. */
  readonly refusal: string | undefined
  /** Of the bytes as they stand. */
  digest(): bigint
  /**
   * From now on digests are by this key of 16 bytes, alike on both members. Ends the load under
   * way.
   */
  rekey(key: Uint8Array): void
  /** The other member holds the same at this moment, which both call `number`, up to 2^53 - 1. */
  mark(number: number): void
  /** The newest mark; undefined: none, or what was written since is not known. */
  marked(): number | undefined
  /**
   * Sends the region as load `load` over a stream socket, of which a duplicate is taken: its owner
   * must neither read nor write it until the load is over. Ends the load before. Throws
   * `ERR_HOTPAIR_NATIVE` or `ERR_HOTPAIR_NO_MEMORY`.
   */
  send(load: number, descriptor: number): void
  /**
   * Receives it into the staging. `wanted`: one of `facts.region.want…`; `mark`: of
   * `wantChanged`, 0 else. As `send`.
   */
  receive(load: number, descriptor: number, wanted: number, mark: number): void
  /** One of the phases of `facts.region`; `idle` after `close()`. */
  phase(): number
  /** `facts.region.taken`, `.notYet` or `.tooMuch`; `.notYet` after `close()`. */
  finish(): number
  /**
   * Puts what was received in place. Throws a RangeError when nothing was received, and
   * `ERR_HOTPAIR_SHARED_MEMORY` when the system refuses; the region is as it was then.
   */
  install(): void
  /** What both ends agreed on, in the phase `done`. */
  loadDigest(): bigint
  /** Why the load failed, in the phase `failed`; an Error with a `code`. */
  failure(): Error | undefined
  /** Ends the load under way, if there is one. Does not wait. */
  cancel(): void
  progress(): RegionFigures
  /** Ends the load under way, detaches the buffer, gives the memory back. Idempotent. */
  close(): void
}

export interface RegionFacts {
  /** Phases: no load is under way, or it was cancelled. */
  readonly idle: number
  readonly working: number
  /** `finish()` may be called. */
  readonly nearly: number
  /** Sent and confirmed, or received and ready for `install()`. */
  readonly done: number
  readonly failed: number
  /** What `finish()` says: the load is of this moment. */
  readonly taken: number
  /** It is not `nearly`: the bell rings when it is. */
  readonly notYet: number
  /** More was written than a hold may take; as `notYet`. */
  readonly tooMuch: number
  /** What a receiver wants: everything. */
  readonly wantAll: number
  /** What the staging does not hold of a load that broke off. */
  readonly wantRest: number
  /** What differs from the region in use and the staging, by digests. */
  readonly wantDifference: number
  /**
   * What either member has changed since the mark; where it is not known here, `wantDifference`.
   */
  readonly wantChanged: number
}

/* MERGED binding-unit.ts:
 * The unit's part of the contract with the addon; see binding.ts.
 */

/** What a unit has seen. */
export interface UnitReport {
  /** 0: no server is there; 1: it beats for one; 2: its server is dead, as its beats say. */
  readonly phase: 0 | 1 | 2
  /** What the last server says it is; 0 before the first. */
  readonly serverPid: number
  readonly incarnation: bigint
  /** Servers that were taken, and that died here; of these, that hung and were killed. */
  readonly taken: number
  readonly died: number
  readonly killed: number
  /** Servers that live, but whose connection broke: they beat by themselves. */
  readonly parted: number
  /** Connections that were refused. */
  readonly refused: number
  /** The signal by which the dead server has crashed, as its own handler has told; else 0. */
  readonly crashSignal: number
}

/** Who has started the unit as a service and waits to hear of it; see sd_notify(3). */
export interface ServiceManager {
  /** Path of its socket, or an abstract name after '@'; empty: there is nobody. */
  readonly notifySocket: string
  /** The longest silence that it bears, up to a year; 0: any. */
  readonly watchdogMicros: number
}

export interface UnitHandle {
  /** Throws `ERR_HOTPAIR_CLOSED` after `close()`. */
  report(): UnitReport
  /** Ends the beats of a server that is there, and removes the socket. Idempotent. */
  close(): void
}
