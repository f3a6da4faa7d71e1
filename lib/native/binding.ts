/**
 * The contract with the C++ addon: every export, in one place.
 *
 * The addon measures, stores, copies and sends heartbeats, but never decides roles. TypeScript
 * validates arguments, and C++ checks again only what could corrupt memory. Offsets, limits and
 * status codes come from `facts`, so they are defined only in C++. The rest of the library calls
 * the wrappers in this folder. test/agree/exports.test.ts compares this file with the built addon.
 *
 * Member names are fixed by the addon, which uses these terms:
 *
 * - beat: heartbeat
 * - board: the memory in which the heartbeat thread publishes its state
 * - lane: the delivery marks of one channel
 * - load: state transfer
 * - renounce: step down from an epoch
 * - stranger: an unauthenticated sender
 * - vouch age: event loop stall time
 */

import type { RegionProgress } from '../api/status.js'
import type { LinkHandle } from '../ports/link.js'

export type FileCall = readonly [
  operation: number,
  descriptor: number,
  number: number,
  path: string,
  target: string,
  parts: readonly Uint8Array[],
]

export type FileFacts = readonly [
  descriptor: number,
  device: bigint,
  inode: bigint,
  size: number,
  birthNs: bigint,
]

/** The required `Binding.abi`. Raise it, here and in C++, with every incompatible change. */
export const bindingAbi = 22

/**
 * The addon's exports. Methods of the handles that it returns throw a TypeError if `this` is not
 * such a handle.
 *
 * A `notify` callback runs on the JavaScript thread, some time after the change that caused it. An
 * exception from it is uncaught. Handles with such a callback do not keep the process alive, and
 * must be closed.
 */
export interface Binding {
  /** The version of this contract that the addon was compiled for. */
  readonly abi: number
  readonly facts: Facts
  crc32c(data: Uint8Array): number
  /** SipHash-2-4 of `data` under a 16-byte `key`. */
  siphash(key: Uint8Array, data: Uint8Array): bigint
  /** CLOCK_MONOTONIC in ns, the clock of `heardAt` and `verdictAt`. */
  monotonicNanos(): bigint
  /**
   * Adds a pair to this Node.js environment's heartbeat thread, which starts with the first pair.
   * `notify` follows every change on the board except to counters and times, and also follows
   * `gateLapses` and the first `sameMember`. Throws `ERR_HOTPAIR_ADDRESS_IN_USE`,
   * `ERR_HOTPAIR_ADDRESS` or `ERR_HOTPAIR_NATIVE`.
   *
   * With `options.unit`, uses the heartbeat thread of that process and waits up to a second for its
   * reply. It may then also throw `ERR_HOTPAIR_SHARED_MEMORY` or `ERR_HOTPAIR_UNIT`.
   */
  openHeartbeat(options: HeartbeatOptions, notify: () => void): HeartbeatHandle
  /**
   * Makes this process a unit that serves one server at a time and reports its health to `manager`.
   * The socket `path` must be absolute and at most 107 bytes long. `notify` follows changes of the
   * report. Throws `ERR_HOTPAIR_ADDRESS_IN_USE`, `ERR_HOTPAIR_ADDRESS` or `ERR_HOTPAIR_NATIVE`.
   */
  openUnit(path: string, manager: ServiceManager, notify: () => void): UnitHandle
  /**
   * Allocates and touches a region and the memory for its transfers. `notify` follows changes of
   * the transfer phase. Throws `ERR_HOTPAIR_SHARED_MEMORY`, stating the total size required, or
   * `ERR_HOTPAIR_NATIVE`.
   */
  openRegion(options: RegionOptions, notify: () => void): RegionHandle
  /** See `LinkRequest`. An empty `key` means no TLS. */
  openLink(
    descriptor: number,
    maxBodyBytes: number,
    streamTypes: Uint8Array,
    key: Uint8Array,
    isClient: boolean,
    onReady: () => void,
    renewalBytes: number,
  ): LinkHandle
  /** Whether this process has an OpenSSL that `openLink` can use. */
  hasTls(): boolean
  /** Starts an address-space keeper. Throws `ERR_HOTPAIR_NATIVE` or `ERR_HOTPAIR_NO_MEMORY`. */
  openKeeper(): KeeperHandle
  /**
   * Starts a thread that watches `words`, which are in shared memory and laid out as
   * `facts.callWords` (native/vigil/call_watchdog.hpp). Throws `ERR_HOTPAIR_NATIVE`.
   */
  openWatchdog(words: Uint32Array, labels: string[], note: string, prefix: string): WatchdogHandle
  /** Takes an exclusive flock(2) without waiting. Returns 0, or else errno. */
  tryLock(descriptor: number): number
  /**
   * Reaps the calling thread's zombies that `child_process` does not wait for. Returns false if it
   * stopped at one that it does wait for, which may hide others.
   */
  reapOrphans(): boolean
  /** Calls _exit(2) with a code from 0 to 255. */
  exitNow(code: number): never
  /**
   * From now on, SIGTERM and SIGINT call no listener. They are ignored for `ignoreMs`, at most 60,000,
   * and then end the process. Process 1 exits with 128 plus their number.
   */
  exitOnSignal(ignoreMs: number): void
  /**
   * Makes one call of native/disk/file_call.hpp on `thread`, which is below `facts.diskThreads` and
   * idle. The process stays alive until `done`, whose result is a number, names, or `FileFacts`.
   * `parts` must not change until then. Throws `ERR_HOTPAIR_NATIVE` if the thread cannot start.
   */
  callFile(thread: number, call: FileCall, done: (errno: number, result: unknown) => void): void
  /** Two connected stream sockets, both owned by the caller. Throws `ERR_HOTPAIR_NATIVE`. */
  socketPair(): number[]
  /**
   * Closes an end of `socketPair`. `fs` would warn of that in a worker thread, and a `Socket` would make
   * the descriptor's duplicates non-blocking.
   */
  closeSocket(descriptor: number): void
  /** Reserves `limitBytes`: `facts.outbox.blockBytes` to 2^43. Throws `ERR_HOTPAIR_NO_MEMORY`. */
  openOutbox(limitBytes: number): OutboxHandle
  /** Chunks carry at most `chunkBytes`. `snapshot` must not change until the writer is closed. */
  openChunkWriter(snapshot: Uint8Array, chunkBytes: number): ChunkWriterHandle
  /** Allocates the staging buffer. Throws `ERR_HOTPAIR_NO_MEMORY`. */
  openChunkReader(snapshotBytes: number): ChunkReaderHandle
  openRowStore(): RowStoreHandle
}

/**
 * See `RowStore` in ports/rows.ts. The methods of this handle and of its snapshots ignore `this`.
 * Writes return the new `RowStore.bytes`, or undefined for refused input. They end the process if
 * the system refuses memory.
 */
export interface RowStoreHandle {
  get(space: number, key: string): string | undefined
  set(space: number, key: string, value: string | undefined): number
  count(space: number): number
  countRange(space: number, from: string, to: string): number
  /** Returns records. */
  scan(space: number, from: string, to: string, reverse: boolean, limit: number): string
  apply(changes: Uint8Array): number | undefined
  load(page: Uint8Array): number | undefined
  digest(): bigint
  memoryBytes(): number
  snapshot(): RowSnapshotHandle
  fork(): RowStoreHandle
  close(): void
}

export interface RowSnapshotHandle {
  read(into: Uint8Array): number
  clone(): RowSnapshotHandle
  discard(): boolean
  close(): void
}

/** See native/vigil/keeper.hpp. */
export interface KeeperHandle {
  /** 0 once the keeper was killed or closed. */
  readonly pid: number
  /** Ends and reaps the keeper. Idempotent. */
  close(): void
}

/** Constants that C++ defines: sizes, limits, byte offsets and status codes. */
export interface Facts {
  readonly callWords: CallWordFacts
  readonly diskThreads: number
  readonly presenceBytes: number
  readonly counterBytes: number
  /** The size of a heartbeat packet. */
  readonly beatBytes: number
  /** The maximum number of links per pair. */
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
   * Output record: u16 channel, u16 zero, u32 length, u64 number, data padded to 8 bytes.
   * Sent record:   u16 channel, u16 zero, u32 length, u64 number, u32 CRC-32C, u32 zero.
   */
  readonly outbox: {
    /** The allocation unit, and the minimum limit that `openOutbox` accepts. */
    readonly blockBytes: number
    readonly recordHeaderBytes: number
    /** Field offsets in both kinds of record. Only a sent record has a digest. */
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
    /** u64 offset, u32 length, u32 CRC-32C of offset, length and data. */
    readonly chunkHeaderBytes: number
    readonly ok: number
    readonly complete: number
    readonly corrupt: number
    readonly overlap: number
    readonly outside: number
  }
  readonly region: RegionFacts
  /** The codes that the addon's errors can carry. Each is also in `lib/api/errors.ts`. */
  readonly errorCodes: readonly string[]
}

/** The endpoints of one link. Hosts are numeric IPv4 or IPv6 addresses, never names. */
export interface HeartbeatLink {
  readonly selfHost: string
  readonly selfPort: number
  readonly peerHost: string
  readonly peerPort: number
  /** Used only for probes, which connect and send nothing. */
  readonly peerDataPort: number
}

export interface HeartbeatOptions {
  /** A 64-bit digest of the pair name. Heartbeats of other pairs are dropped and counted. */
  readonly pair: bigint
  /** 0 for member `a`, 1 for member `b`. */
  readonly self: 0 | 1
  /** The random ID of this start of the server; never 0. */
  readonly incarnation: bigint
  /** At least the highest sequence number that this incarnation has already sent. */
  readonly firstSeq: bigint
  /**
   * The peer's incarnation, if the previous sender of this member's heartbeats had heard it. Its
   * silence then counts from now. 0n or undefined if unknown.
   */
  readonly known?: bigint
  /**
   * One or two key sets of 32 bytes: the SipHash key from a to b, then that from b to a. Heartbeats
   * are sent with the first set and accepted with either.
   */
  readonly keys: Uint8Array
  /** With two key sets, sends with the set that the peer uses. Default false. */
  readonly followsPeerKeys?: boolean
  /** The heartbeat interval, 1,000 to 10,000,000. */
  readonly intervalMicros: number
  /** The silence that leads to the verdict `unreachable`; at least three intervals. */
  readonly windowMicros: number
  /**
   * The event loop stall that counts as a hang, excluding idle time. An integer from 10 to 600,000,
   * equal on both members.
   */
  readonly hangAfterMs: number
  /** Whether this member opens the heartbeat connections: `b` dials, `a` listens. */
  readonly dials: boolean
  /** Lets a unit kill its hung server once that has stepped down and the peer is primary. */
  readonly killsHung: boolean
  /** Report a crash or `process.exit()` inside a frame to the peer. Installs signal handlers. */
  readonly reportsCrashes?: boolean
  /** Report those between frames too. */
  readonly reportsAllCrashes?: boolean
  readonly links: readonly HeartbeatLink[]
  /** The socket path of a unit process, which then sends the heartbeats. */
  readonly unit?: string
}

/** One pair on the heartbeat thread. */
export interface HeartbeatHandle {
  /** Laid out by `facts.board`. `close()` detaches it, so its length becomes 0. */
  readonly board: ArrayBuffer
  /** This member's delivery marks, laid out by `facts.sentMarks`. */
  readonly marks: ArrayBuffer
  /** The unit process that sends the heartbeats, or 0 if this process sends them. */
  unitPid(): number
  /** Whether the unit process, or the connection to it, has ended. False without one. */
  isLost(): boolean
  /** Whether the unit killed the previous server because it hung. */
  hasKilledFormer(): boolean
  /**
   * The delivery marks that the peer's unit sent when its server died: incarnation, epoch, then
   * `begun` and `sent` per channel. Empty until they arrive.
   */
  peerMarks(): BigUint64Array
  /**
   * Replaces the presence (`facts.presenceBytes` bytes) that heartbeats carry, and sends one at
   * once. Nothing is sent before the first call, because there is no valid presence yet.
   */
  announce(presence: Uint8Array): void
  /** Replaces the `facts.counterBytes` bytes that heartbeats carry for status displays. */
  setCounters(counters: Uint8Array): void
  /** Probes every path now, because other evidence suggests that the peer is gone. */
  probe(): void
  /** Updates the peer's address on link `index` after a DNS lookup. */
  setPeerHost(index: number, host: string): void
  /** False if the unit process is from 0.2.0 or earlier, and after `close()`. */
  canRetime(): boolean
  /** See `HeartbeatPort.retime`. Throws `ERR_HOTPAIR_UNIT` if the unit cannot retime. */
  retime(timing: TimingOptions): void
  /** Opens the gate. The heartbeat thread renews it for as long as that thread runs on time. */
  openGate(): void
  /** Closes the gate until the next `openGate()`. */
  closeGate(): void
  /**
   * Returns a function that checks the gate's deadline against the boot-time clock; it returns
   * false after `close()`. It is bound to this pair and costs a third of a method call.
   */
  gateQuestion(): () => boolean
  /** Allows the heartbeat thread to step down from `epoch`, at most 2^53 - 1. 0n allows nothing. */
  arm(epoch: bigint): void
  /**
   * Revokes `arm`. Returns the epoch from which the thread has stepped down since then, or 0n.
   * After a step-down the gate stays closed until this call.
   */
  disarm(): bigint
  /** Announces that the event loop may block for the next `millis`, 0 to 600,000. */
  announceBlock(millis: number): void
  /** Until `close`, a fatal signal that this process causes itself runs `reportCrash`. */
  watchCrashes(isAlways: 0 | 1): void
  /** In a marked frame or with `isAlways`, reports a crash and waits briefly for the answer. */
  reportCrash(): void
  /** Stops this pair's heartbeats, closes its sockets and detaches the board. Idempotent. */
  close(): void
}

export type TimingOptions = Pick<
  HeartbeatOptions,
  'intervalMicros' | 'windowMicros' | 'hangAfterMs'
>

/** Byte offsets into the board. u32 and u64 fields are little-endian and naturally aligned. */
export interface BoardFacts {
  readonly bytes: number
  /** u32, the seqlock for all fields up to `end`: odd while the heartbeat thread writes. */
  readonly sequence: number
  /** u32, one of `facts.suspicion`. */
  readonly suspicion: number
  /** u32, one of `facts.verdict`. Applies to `peerIncarnation`. */
  readonly verdict: number
  /** u64, when the verdict was reached, in CLOCK_MONOTONIC ns. */
  readonly verdictAt: number
  /** u64, the sender of the latest valid heartbeat (one that echoed our incarnation), or 0. */
  readonly peerIncarnation: number
  /** u64, a peer incarnation that a newer one has replaced, or 0. */
  readonly goneIncarnation: number
  /** u64, the sequence number of our newest heartbeat that the peer has received. */
  readonly answeredSeq: number
  /** u64, the sequence number of our newest heartbeat. */
  readonly ownSeq: number
  /** u64, when the latest valid heartbeat arrived, in CLOCK_MONOTONIC ns. */
  readonly heardAt: number
  /** `presenceBytes` bytes, as the peer announced them. */
  readonly peerPresence: number
  /** `counterBytes` bytes, as the peer set them. */
  readonly peerCounters: number
  /** u32, the peer's event loop stall in ms, excluding idle time. */
  readonly peerVouchAge: number
  /** u32, 1 while the peer's event loop is in an announced block. */
  readonly peerBusy: number
  /** u64, the frame that the peer was processing when its latest heartbeat left, or 0. */
  readonly peerInFrame: number
  /** u64, the last epoch from which this heartbeat thread stepped down, or 0. */
  readonly renouncedNatively: number
  /** u32, how often the heartbeat thread itself stalled for a window or longer. */
  readonly stallCount: number
  /** u64, the sequence number of our first heartbeat after the last such stall. */
  readonly stallSeq: number
  /** u64, how often the gate had expired when the heartbeat thread woke. */
  readonly gateLapses: number
  /** u64 each, counts of rejected packets. `replayed` includes outdated ones. */
  readonly badMac: number
  readonly malformed: number
  readonly replayed: number
  readonly otherPair: number
  /** u64, packets rejected because the sender has this member's own ID. */
  readonly sameMember: number
  /** u64, connections that timed out or were evicted before they authenticated. */
  readonly unproved: number
  /** u32, the IP version (4 or 6) of the last rejected sender, except `sameMember`; 0 if none. */
  readonly strangerFamily: number
  /** u32, its port. */
  readonly strangerPort: number
  /** 16 bytes, its address in network order. IPv4 uses the first four. */
  readonly strangerHost: number
  /** u64, which of our key sets authenticated the latest valid heartbeat: 1 or 2; 0 before any. */
  readonly peerKey: number
  /** u64, the smoothed round-trip time over all links in ns; 0 before the first measurement. */
  readonly roundTrip: number
  /** u32, the number of links whose heartbeat connection is up. */
  readonly linksUp: number
  /** The end of the fields that the seqlock protects. */
  readonly end: number
  /** u32 each, written by this member's event loop: the frame being processed, or 0. */
  readonly frameLow: number
  readonly frameHigh: number
  /** The start of the statistics, laid out by `facts.beatStatistics`. */
  readonly statistics: number
}

/** The layout of the heartbeat statistics. All values are u64, and counters only grow. */
export interface BeatStatisticsFacts {
  /** Histograms, as offsets from `board.statistics`. */
  readonly silence: number
  readonly lateness: number
  /** Also from `board.statistics`: 1 while the heartbeat thread has real-time priority. */
  readonly realtime: number
  /** The size of one link. Links lie consecutively from `board.statistics`. */
  readonly linkBytes: number
  /** Offsets within a link: two paths and a histogram. */
  readonly udp: number
  readonly tcp: number
  readonly roundTrip: number
  /** Offsets within a path: four counters and a histogram. */
  readonly sent: number
  readonly heard: number
  readonly lost: number
  readonly late: number
  readonly jitter: number
  /** Offsets within a histogram: the maximum in ns, and `bucketCount` counts. */
  readonly longest: number
  readonly buckets: number
  readonly bucketCount: number
  /** The first `linear` buckets are 1 µs wide. After them, each doubling has `perDoubling`. */
  readonly linear: number
  readonly perDoubling: number
}

/** Byte offsets of the delivery marks. Values are f64, so JavaScript writes each in one store. */
export interface SentMarksFacts {
  /** The epoch to which the marks belong; 0 if they are not valid. */
  readonly epoch: number
  /** The number of valid lanes. */
  readonly lanes: number
  /** The first lane. Lanes are consecutive and indexed by channel. */
  readonly lane: number
  readonly laneBytes: number
  /** Within a lane: the last output for which `deliver` was called. */
  readonly begun: number
  /** Within a lane: all outputs up to this number were delivered. */
  readonly sent: number
  /** The maximum number of lanes. */
  readonly mostLanes: number
}

/** Byte offsets of the presence fields that the heartbeat thread itself reads and writes. */
export interface PresenceFacts {
  /** u8. */
  readonly role: number
  /** Not an offset: the value of `role` for a primary. */
  readonly primary: number
  /** u64, the current epoch. */
  readonly epoch: number
  /** u64, the epoch from which this member has stepped down. */
  readonly renounced: number
  /** u64, the epoch from which the peer is asked to step down. */
  readonly askRenounce: number
}

/** The systemd-style service manager that started the unit; see sd_notify(3). */
export interface ServiceManager {
  /** The path of its socket, or '@' and an abstract name. Empty if there is no manager. */
  readonly notifySocket: string
  /** Its watchdog timeout, at most a year. 0 disables the watchdog. */
  readonly watchdogMicros: number
}

export interface UnitReport {
  /** 0: no server; 1: sending heartbeats for a server; 2: reporting that its server is dead. */
  readonly phase: 0 | 1 | 2
  /** The process ID and incarnation that the latest server stated; 0 before the first. */
  readonly serverPid: number
  readonly incarnation: bigint
  /** Servers that have attached. */
  readonly taken: number
  /** Servers that died while attached. */
  readonly died: number
  /** Those of `died` that the unit killed because they hung. */
  readonly killed: number
  /** Live servers whose connection broke. They send their own heartbeats. */
  readonly parted: number
  /** Connections that were refused. */
  readonly refused: number
  /** The signal that the dead server's crash handler reported, or 0. */
  readonly crashSignal: number
}

export interface UnitHandle {
  /** Throws `ERR_HOTPAIR_CLOSED` after `close()`. */
  report(): UnitReport
  /** Stops the attached server's heartbeats, if any, and removes the socket. Idempotent. */
  close(): void
}

/**
 * The outbox of one member. Outputs cross the boundary in batches, and a batch is added entirely or
 * not at all. Methods throw `ERR_HOTPAIR_CLOSED` after `close()`.
 */
export interface OutboxHandle {
  /** The size of the blocks in use, including bookkeeping. Never above the limit. */
  readonly bytes: number
  /** The number of outputs produced here and not known to be sent. */
  readonly pendingCount: number
  /**
   * Adds `count` output records in order, writes the CRC-32C of each to `digests`, and compares
   * them with what the peer has reported as sent. Returns a status from `facts.outbox`: `ok`;
   * `full`, `malformed` or `gap` (nothing was added); or `diverged` (all were added, but one
   * differs from the peer's).
   */
  produce(batch: Uint8Array, count: number, digests: Uint32Array): number
  /**
   * Adds `count` sent records from the peer, without gaps per channel. Outputs already known to be
   * sent are ignored. Returns a status as `produce` does.
   */
  peerSent(batch: Uint8Array, count: number): number
  /**
   * Discards the outputs of `channel` up to `number`, which this member has sent. Throws a
   * RangeError unless all of them were produced.
   */
  sent(channel: number, number: number): void
  /** The first output that differed, until its channel is reset. */
  divergence(): { channel: number; number: number } | undefined
  /**
   * Copies as many pending output records as fit, in order, starting at number `from`. Returns the
   * bytes written, 0 if none are pending, or -n if the first one needs n bytes.
   */
  pending(channel: number, from: number, into: Uint8Array): number
  /**
   * Empties `channel`, clears its divergence and sets its counters after a state transfer. Requires
   * `produced <= sent`; the snapshot's pending outputs are produced afterwards. Outputs between the
   * two numbers are accepted without comparison, because their notices were never received.
   */
  reset(channel: number, produced: number, sent: number): void
  /** Empties all channels. */
  clear(): void
  /** Frees the memory. Idempotent. */
  close(): void
}

/** Splits a snapshot into chunks that carry offset, length and CRC-32C. */
export interface ChunkWriterHandle {
  /** Writes the next chunk with its header. Returns its length, or 0 at the end. */
  next(into: Uint8Array): number
  close(): void
}

/** Reassembles a snapshot, which stays hidden until every chunk has arrived intact. */
export interface ChunkReaderHandle {
  /** Verifies and stages one chunk. Returns a status from `facts.snapshot`. */
  put(chunk: Uint8Array): number
  /** Hands over the staging buffer without a copy. Call it once, after `complete`. */
  take(): Uint8Array
  close(): void
}

export interface RegionOptions {
  /** 1 to 2^46, rounded up to a multiple of 64 KiB. */
  readonly bytes: number
  /** The secret 16-byte key of the digests, equal on both members. */
  readonly key: Uint8Array
  /** Finds modified pages with a shadow copy, even if write protection is available. */
  readonly isShadow: boolean
}

/**
 * A region of shared state with its staging area. At most one transfer runs at a time, in either
 * direction. Unless stated otherwise, methods throw `ERR_HOTPAIR_CLOSED` after `close()`.
 */
export interface RegionHandle {
  /** The live region. Always the same object; `close()` detaches it. */
  readonly buffer: ArrayBuffer
  /** Whether write protection finds modified pages, not a shadow copy. False after `close()`. */
  readonly isWriteProtected: boolean
  /** Why write protection is not used. */
  readonly refusal: string | undefined
  /** Hashes the current bytes. */
  digest(): bigint
  /** Replaces the 16-byte digest key, which both members must share. Cancels any transfer. */
  rekey(key: Uint8Array): void
  /** Marks a moment at which both regions are equal. Both call it `number`, at most 2^53 - 1. */
  mark(number: number): void
  /** The latest mark; undefined if there is none or the changes since are unknown. */
  marked(): number | undefined
  /**
   * Cancels any transfer and sends the region for transfer number `request`. The descriptor of the
   * stream socket is duplicated, and its owner must not read or write until the transfer ends.
   * Throws `ERR_HOTPAIR_NATIVE` or `ERR_HOTPAIR_NO_MEMORY`.
   */
  send(request: number, descriptor: number): void
  /**
   * Like `send`, but receives into the staging area. `wanted` is one of `facts.region.want…`.
   * `mark` is 0 except with `wantChanged`.
   */
  receive(request: number, descriptor: number, wanted: number, mark: number): void
  /** A phase from `facts.region`; `idle` after `close()`. */
  phase(): number
  /** Copies the last pages. Returns `taken`, `notYet` or `tooMuch`; `notYet` after `close()`. */
  finish(): number
  /**
   * Replaces the live region with the received one. Throws a RangeError if nothing was received, or
   * `ERR_HOTPAIR_SHARED_MEMORY` if the system refuses. The region is then unchanged.
   */
  install(): void
  /** In the phase `done`, the digest on which both ends agreed. */
  loadDigest(): bigint
  /** In the phase `failed`, the cause: an Error with a `code`. */
  failure(): Error | undefined
  /** Cancels any transfer without waiting for it. */
  cancel(): void
  progress(): TransferProgress
  /** Cancels any transfer, detaches the buffer and frees the memory. Idempotent. */
  close(): void
}

/** The progress of a region's current or latest transfer. */
interface TransferProgress extends RegionProgress {
  /** Pages of 4 KiB transferred, counting repeats. */
  readonly pages: number
}

export interface RegionFacts {
  /** Phase: no transfer is running, or it was cancelled. */
  readonly idle: number
  readonly working: number
  /** Phase: few pages remain, so `finish()` may be called. */
  readonly nearly: number
  /** Phase: sent and confirmed, or received and ready for `install()`. */
  readonly done: number
  readonly failed: number
  /** From `finish()`: the snapshot is of this moment. */
  readonly taken: number
  /** From `finish()`: the phase is not `nearly`. A notification follows when it is. */
  readonly notYet: number
  /** From `finish()`: too many pages were modified for one pause. Continue as for `notYet`. */
  readonly tooMuch: number
  /** The receiver requests all pages. */
  readonly wantAll: number
  /** It requests the pages that an interrupted transfer did not stage. */
  readonly wantRest: number
  /** It requests the pages whose digests match neither its live region nor its staging area. */
  readonly wantDifference: number
  /** It requests the pages that either member modified since the mark; else `wantDifference`. */
  readonly wantChanged: number
}

/** Indexes into the words of a watchdog, and their count. */
export interface CallWordFacts {
  readonly ticket: number
  readonly label: number
  readonly high: number
  readonly low: number
  readonly hangAfterMs: number
  readonly exemptMs: number
  readonly count: number
}

export interface WatchdogHandle {
  /** Calls `read`. Returns false if it was interrupted, which runs no `catch` or `finally`. */
  run(read: () => void): boolean
  /** Inside `read`, defers an interrupt until `resume`. Returns false if one is on its way already. */
  defer(): boolean
  resume(): void
  /** Ends the thread. Idempotent. */
  close(): void
}
