/**
 * The options of `openMember` and the application's contract. Types only: lib/config validates the
 * options and holds their defaults and bounds.
 */

import type { MemberId } from '../util/branded.js'
import type { Connector } from './connector.js'
import type { Output } from './output.js'
import type { SharedState } from './shared-state.js'

export type { Output }

/**
 * The options of `openMember`. Members that differ in an option marked "must match" do not pair,
 * and emit `refused`.
 */
export interface MemberOptions<State> {
  /** The name of the service, 1 to 64 characters. Must match. */
  readonly pair: string
  /** Which member this is. */
  readonly member: MemberId
  /**
   * The heartbeat addresses of both members as `host:port`: one per link, 1 to 4 links, and the
   * same number for each member. Replication uses port + 1.
   */
  readonly members: {
    readonly a: string | readonly string[]
    readonly b: string | readonly string[]
  }
  /**
   * The shared secret, at least 16 characters. Required unless all addresses are loopback. To
   * rotate it, give two: the first is used and either is accepted (docs/SECURITY.md).
   */
  readonly secret?: string | readonly [string, string] | undefined
  /**
   * Certificates that authenticate each member's host on the data link, in addition to `secret`.
   * Set it on both members or neither (docs/SECURITY.md). Default: none.
   */
  readonly certificate?: CertificateOption | undefined
  /**
   * The third party that prevents split brain: a witness or etcd (docs/ARBITERS.md). With `'none'`,
   * a network partition can make both members primary. Must match.
   */
  readonly arbiter: ArbiterOption
  /**
   * The application's version, up to 200 characters. Different versions pair only if one of them
   * has `app.migrate`. Default `''`.
   */
  readonly appVersion?: string
  /** The replicated application. */
  readonly app: App<State>
  /**
   * Takes inputs from a broker and publishes outputs there: the result of `nats()` or `mqtt()`
   * (docs/BROKERS.md). If it has an `output`, `app.deliver` is not called. Default: none.
   */
  readonly connector?: Connector | undefined
  /** The heartbeat interval. Default 100, from 1 to 10,000. Must match. */
  readonly heartbeatMs?: number
  /**
   * The silence after which the peer counts as unreachable. Default 5 × `heartbeatMs`, from
   * 3 × `heartbeatMs` to 120,000. Must match.
   */
  readonly windowMs?: number
  /**
   * How long a starting member waits for its peer before it becomes primary alone. Default
   * 2 × `windowMs`, from `windowMs` to 600,000.
   */
  readonly startWindowMs?: number
  /**
   * How long the primary waits for an acknowledgement before it asks the standby to step down.
   * Default `max(500, windowMs)`, from 10 to 600,000.
   */
  readonly ackTimeoutMs?: number
  /**
   * What to do when no in-sync member is left: `'wait'` for an operator, or `'go'` on under a new
   * history with whatever state this member has (docs/RECOVERY.md). Default `'wait'`.
   */
  readonly onLoss?: 'wait' | 'go'
  /**
   * Replicate, but emit `observed` instead of ever becoming primary (docs/OPERATING.md). Default
   * `false`.
   */
  readonly observe?: boolean
  /**
   * The event loop stall that counts as a hang; idle time is not a stall. Default
   * `max(500, windowMs)`, from `max(10, windowMs)` to 600,000. Must match.
   */
  readonly hangAfterMs?: number
  /**
   * What a takeover does with the frame in which the former primary hung or crashed. Default
   * `'retry'`. Must match.
   *
   * - `'retry'`: process it, but without a service's query that was the cause.
   * - `'skip'`: leave it out and emit `skipped`.
   * - `'halt'`: stop before it with `ERR_HOTPAIR_SUSPECT` and wait for an operator.
   */
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  /**
   * The timeout of `app.deliver`, which may fire up to 25 % late. Default 10,000, from 10 to
   * 3,600,000.
   */
  readonly deliverTimeoutMs?: number
  /**
   * What to do when a channel makes no progress for `deliverTimeoutMs`. Default `'retry'`.
   *
   * - `'retry'`: keep trying.
   * - `'switch'`: hand over to the standby, whose route to the receiver may work. The new primary
   *   does not do the same until a delivery on that channel has succeeded.
   */
  readonly onStuckDeliver?: 'retry' | 'switch'
  /**
   * What a standby does if another `version` of a service answers differently. With `'wait'`, the
   * default, it leaves sync and waits for a handover. With `'continue'` on a member that has `migrate`,
   * it can still take over, with a state that may contradict the answers that clients were given.
   */
  readonly onResultsDiffer?: 'wait' | 'continue'
  /**
   * How to resolve a split brain (`arbiter: 'none'` only) in which both members accepted inputs. A
   * member that accepted none always yields (docs/RECOVERY.md). Default `'more-work'`. Must match.
   *
   * - `'more-work'`: the member with more inputs stays primary, and its peer resynchronizes.
   * - `'halt'`: both stop and wait for an operator.
   */
  readonly reunion?: 'more-work' | 'halt'
  /**
   * Per channel, what a takeover does with outputs that the former primary may have sent. Channels
   * that are not listed use `'resend'`.
   */
  readonly inDoubt?: Readonly<Record<string, InDoubtPolicy>>
  /**
   * The timeout of `app.wasReceived`, after which the output is resent. Default 500, from 1 to
   * 3,600,000.
   */
  readonly askReceiverTimeoutMs?: number
  /**
   * The maximum of unconfirmed outputs per channel, and so of outputs in doubt after a takeover.
   * Default 64, from 1 to 4,096. Must match.
   */
  readonly inFlight?: number
  /** Calls `app.deliverBatch` in place of `app.deliver`. Default `false`. */
  readonly batchOutputs?: boolean
  /**
   * Frames between comparisons of the members' state digests, which use at most 5 % of the event
   * loop's time. Default 1,000, up to 1,000,000,000; 0 disables them.
   */
  readonly digestEvery?: number
  /**
   * The interval of the background check that the state could still be transferred
   * (docs/MONITORING.md#problems). Default 5,000, up to 3,600,000; 0 disables it.
   */
  readonly stateCheckMs?: number
  /**
   * The memory that this process and its compaction process may use together. hotpair plans and
   * warns by it, but does not enforce it (docs/MEMORY.md). From 64 MiB; a cgroup's limit applies too.
   */
  readonly memoryLimitBytes?: number
  /**
   * Also runs `restore` on a copy of the live state, to report lost data before a transfer or restart
   * loses it. `restore` must then have no side effects. Default `false`.
   */
  readonly checkRestore?: boolean
  /**
   * Makes a service's changed code refuse a state of the same version that lacks what its `init()`
   * has gained (`ERR_HOTPAIR_MIGRATE`). The check may call `init()`. Default `true`.
   */
  readonly checkShape?: boolean
  /**
   * How long `close()` on a primary waits for a peer that is joining, blocked or briefly unreachable
   * to take the state. Default 20,000, from 0 to 3,600,000.
   */
  readonly closeTimeoutMs?: number
  /**
   * For development: detects calls to clocks, randomness and timers in `process`, by replacing
   * those global functions while the member is open. Default `'off'`, or `'report'` for a strict
   * service.
   *
   * - `'report'`: emit `ERR_HOTPAIR_NONDETERMINISM` as a `fault`, once per call site.
   * - `'throw'`: throw it from every such call.
   */
  readonly trap?: 'off' | 'report' | 'throw'
  /**
   * A private local directory that persists the record across restarts. A restarted member then
   * waits for a peer that may hold the state instead of starting empty (docs/RECOVERY.md). It is
   * created if its parent exists. Default: none; the record is kept in memory.
   */
  readonly folder?: string
  /** Records frames and their results for `hotpair replay` (docs/REPLAY.md). Default: none. */
  readonly journal?: JournalOption
  /**
   * Keeps the state on this member's disk, so that it survives a stop of both members
   * (docs/STORAGE.md). Default: none.
   */
  readonly storage?: StorageOption
  /**
   * Where the heartbeat sender and failure detector run. Default `'embedded'`.
   *
   * - `'embedded'`: on a thread of this process.
   * - `'process'`: in a separate process, which detects this one's death even during a core dump,
   *   and knows exactly which outputs are in doubt.
   */
  readonly unit?: 'embedded' | 'process'
  /**
   * The socket of the unit process, an absolute path of at most 107 bytes. A unit is started if
   * none listens there. Needs `unit: 'process'`. Default: a path per user, pair and member.
   */
  readonly unitSocket?: string
  /**
   * What happens to a hung process after its peer has taken over. Default `'fence'`.
   *
   * - `'fence'`: it may not send, and resynchronizes when its event loop resumes.
   * - `'kill'`: the unit kills it so that a service manager restarts it, unless it holds the last
   *   copy of the state. Needs `unit: 'process'`.
   */
  readonly onHang?: 'fence' | 'kill'
  /**
   * Runs a sleeping task that shares this process's memory, so that Linux closes the sockets at
   * once when the process dies (docs/TIMING.md). Default `true`.
   */
  readonly keeper?: boolean
  /**
   * Lets the addon carry the data link if the peer does too. That is faster, and a standby's garbage
   * collection does not delay the primary. Default `true`.
   */
  readonly nativeLink?: boolean
  /**
   * Keeps the takeover code compiled by running it on a simulated pair (docs/API.md#warm-up).
   * Default `true`.
   */
  readonly warmup?: boolean
  /** Buffer and table sizes. */
  readonly limits?: Partial<Limits>
  /**
   * How long opening waits for each name that it listens on to resolve to an address of this host,
   * before it fails with `ERR_HOTPAIR_ADDRESS`. 0 to 3,600,000; default 0, and 60,000 in `hotpair run`.
   */
  readonly addressWaitMs?: number
  /** Called with a line for the log when such a wait begins. */
  readonly onAddressWait?: (message: string) => void
  /** Cancels opening, or closes the member if it aborts later. */
  readonly signal?: AbortSignal
}

/** The options of a member whose connector publishes the outputs, so that `deliver` is optional. */
export interface ConnectedOptions<State> extends Omit<MemberOptions<State>, 'app'> {
  readonly connector: Connector
  readonly app: ConnectedApp<State>
}

/** The options of a member that delivers in batches, so that `deliver` is optional. */
export interface BatchOptions<State> extends Omit<MemberOptions<State>, 'app'> {
  readonly batchOutputs: true
  readonly app: ConnectedApp<State> & { readonly deliverBatch: DeliverBatch }
}

/**
 * Like `deliver`, for up to `inFlight` outputs of one channel, in order. Resolve once the receiver has
 * confirmed all of them. After a failure, all are delivered again.
 */
export type DeliverBatch = (
  outputs: readonly Output[],
  context: { readonly signal: AbortSignal },
) => Promise<void> | void

/** An application that may lack `deliver`. */
export type ConnectedApp<State> = (
  | Omit<PlainApp<State>, 'deliver'>
  | Omit<SharedApp<State>, 'deliver'>
) &
  Partial<Pick<AppHooks<State>, 'deliver'>>

/** The replicated application. */
export type App<State> = PlainApp<State> | SharedApp<State>

/** An application whose state is a plain JavaScript value (docs/DETERMINISM.md). */
export interface PlainApp<State> extends AppHooks<State> {
  readonly state?: undefined
  /** Returns the initial state of a new history. Called on one member only. */
  init(): State
  /**
   * Converts the state of the application version `fromVersion` to this version, which allows a
   * rolling upgrade (docs/WITHOUT-TABLES.md). It may modify and return its argument. If it throws, the
   * member emits `ERR_HOTPAIR_MIGRATE` and does not install the state. If that version has
   * `snapshot`, the argument is its result, and `restore` is not called.
   */
  migrate?(state: unknown, fromVersion: string): State
  /**
   * Returns the state as plain data, which allows class instances in the state. The members
   * transfer and compare that data, so it must be complete and deterministic. It may share objects
   * with the state, and must not modify it. Ignored without `restore`.
   */
  snapshot?(state: State): unknown
  /** Rebuilds the state from a copy of what `snapshot` returned. Ignored without `snapshot`. */
  restore?(data: unknown): State
}

/** An application whose state is in shared memory (docs/API.md#shared-state). */
export interface SharedApp<State> extends AppHooks<State> {
  /** The result of `sharedState()`. */
  readonly state: SharedState<State>
  /** Fills in the initial state of a new history, which is all zeros. Called on one member only. */
  init?(state: State): void
}

/** The functions that both kinds of application have. */
export interface AppHooks<State> {
  /**
   * Makes `Date`, `Math.random` and `crypto.randomUUID` return the values of `ctx` during `process`,
   * for libraries that call them (docs/DETERMINISM.md). Default `false`.
   */
  readonly replicateGlobals?: boolean
  /**
   * Applies one frame by changing `state` in place, on both members. It must be synchronous and
   * deterministic: use `ctx` instead of clocks, randomness, timers and I/O. If it throws, the
   * frame's outputs are dropped and its state changes remain (`ERR_HOTPAIR_PROCESS_THREW`).
   */
  process(state: State, frame: Frame, ctx: ProcessContext): void
  /**
   * Sends an output, on the primary only. Resolve once the receiver has confirmed it; a failed
   * delivery is retried (`ERR_HOTPAIR_DELIVER`).
   *
   * Stop and reject when `signal` aborts, which happens after `deliverTimeoutMs` and when the
   * member may no longer send. Deliveries share signals, so remove your listeners afterwards.
   */
  deliver(output: Output, context: { readonly signal: AbortSignal }): Promise<void> | void
  /**
   * Returns whether the receiver already has an output in doubt. Required if `inDoubt` has an
   * `'ask'` channel, whose outputs are all queried at once after a takeover. `signal` aborts after
   * `askReceiverTimeoutMs`, and outputs without an answer are then resent.
   */
  wasReceived?(
    output: Output,
    context: { readonly signal: AbortSignal },
  ): Promise<boolean> | boolean
  /**
   * Opens connections before a takeover needs them. Called once, when the member first joins a
   * primary or becomes one. `signal` aborts when the member stops. A failure is emitted as
   * `ERR_HOTPAIR_DELIVER`.
   */
  prepare?(context: { readonly signal: AbortSignal }): Promise<void> | void
}

/** An input or expired timer, as `process` receives it. */
export interface Frame {
  /** Assigned by the primary, without gaps within a history. */
  readonly frameNo: number
  /** Pair time in Unix milliseconds. It is the same on both members and never decreases. */
  readonly now: number
  /** The `source` passed to `receive`, if any. */
  readonly source: string | undefined
  /** The `seq` passed to `receive`, if any. */
  readonly seq: number | undefined
  /** The name of the expired timer; undefined for an input. */
  readonly timer: string | undefined
  /** The input's or timer's data. You may modify it during the call; copy what you keep. */
  readonly data: Uint8Array
  /** The MQTT topic or NATS subject, if the input came from a connector. */
  readonly topic?: string
  /** With `topic`: whether this is a retained MQTT message, published before the subscription. */
  readonly isRetained?: boolean
  /** With `topic`: the headers of a NATS message, if it has any. */
  readonly headers?: MessageHeaders
}

/** Names are case-sensitive. A header that occurs more than once has an array of its values. */
export type MessageHeaders = Readonly<Record<string, string | readonly string[]>>

/** Deterministic replacements for the clock, randomness, timers and I/O. Valid during the call. */
export interface ProcessContext {
  readonly frameNo: number
  /** The frame's pair time in Unix milliseconds. */
  readonly now: number
  /** A number from 0 up to but excluding 1, the same on both members. */
  random(): number
  /** A version 4 UUID, the same on both members. */
  uuid(): string
  /**
   * Queues an output, which the primary delivers once the frame is replicated. The default channel
   * is `'default'`.
   *
   * @throws PairError `ERR_HOTPAIR_OUTPUT` for invalid data or an invalid channel name.
   */
  send(data: Uint8Array, options?: { readonly channel?: string }): void
  /**
   * Schedules a frame with `timer` set to `name` after `delayMs` of pair time, replacing a pending
   * timer of that name. Timers are replicated and survive a failover. The name has 1 to 64
   * characters, the delay is 0 ms to ten years, and `data` has up to 4,096 bytes (default: empty).
   *
   * @throws PairError `ERR_HOTPAIR_TIMER` for an invalid argument, or above `limits.timers`.
   */
  setTimer(name: string, delayMs: number, data?: Uint8Array): void
  /** Cancels the timer if it is set, even if its frame is already queued. */
  clearTimer(name: string): void
}

/**
 * What a takeover does with an output that the former primary may have sent. The `takeover` event
 * lists these outputs under every policy.
 *
 * - `resend`: send it again under the same number, with `isRepeat` set.
 * - `ask`: resend it unless `app.wasReceived` returns true.
 * - `drop`: do not resend it, so it may be lost.
 */
export type InDoubtPolicy = 'resend' | 'ask' | 'drop'

/** Buffer and table sizes. Limits marked "must match" have to be the same on both members. */
export interface Limits {
  /** The largest input. Default 1 MiB, from 1 byte to 64 MiB. Must match. */
  readonly inputBytes: number
  /**
   * Inputs queued on the primary or buffered on the standby; further ones are rejected. Default the
   * larger of 64 MiB and 2 × `inputBytes`, from 4 KiB to 4 GiB, and at least `inputBytes` + 192.
   */
  readonly queueBytes: number
  /**
   * Frames that the standby has not acknowledged or processed. Intake pauses at half, and a state
   * transfer restarts at the limit. Default 64 MiB, from 64 KiB to 4 GiB.
   */
  readonly unacknowledgedBytes: number
  /**
   * Frames that the standby has received but not processed, which lengthen a takeover. It slows the
   * primary at half and resynchronizes above the limit. Default 100,000 (one second at 10 µs per
   * frame), from 1,024 to 10,000,000.
   */
  readonly lagFrames: number
  /**
   * Outputs not yet confirmed as delivered. Intake pauses at half, and the standby resynchronizes
   * at double. Default 64 MiB, from 2 MiB to 4 GiB. Must match.
   */
  readonly outboxBytes: number
  /**
   * Unreplicated frames and outputs that a solo primary retains for an orphan report. Older ones
   * are only counted. Default 16 MiB, from 0 to 4 GiB.
   */
  readonly orphanBytes: number
  /** The largest snapshot in a state transfer. Default 1 GiB, from 4 KiB to 4 GiB. */
  readonly stateBytes: number
  /**
   * Active sources. Above the limit, the longest-idle one moves to a compact archive, which still
   * detects gaps and duplicates. Also the number of MQTT message IDs that are remembered. Default
   * 10,000, from 1 to 1,000,000. Must match.
   */
  readonly sources: number
  /**
   * Channels per history. The outputs of a frame that exceeds it are dropped, with a `fault`.
   * Default 256, from 1 to 65,535. Must match.
   */
  readonly channels: number
  /** Pending timers; `setTimer` throws above it. Default 10,000, 1 to 1,000,000. Must match. */
  readonly timers: number
}

/** The option `arbiter` (docs/ARBITERS.md). */
export type ArbiterOption =
  'none' | { readonly witness: WitnessArbiter } | { readonly etcd: EtcdArbiter }

/** The built-in arbiter, `hotpair witness`, running on a third host. */
export interface WitnessArbiter {
  /** `host:port`. Unless it is loopback, the pair needs a `secret`. */
  readonly address: string
  /** The timeout of each request and each step of connecting. Default 1,000, from 50 to 60,000. */
  readonly timeoutMs?: number
}

/** An etcd cluster, version 3.4 or later, with its gRPC gateway enabled. */
export interface EtcdArbiter {
  /** 1 to 9 URLs such as `https://etcd-1:2379`. If one fails, the next is tried. */
  readonly endpoints: string | readonly string[]
  /** Precedes the pair name in the record's key. Default `/hotpair/`, 1 to 200 characters. */
  readonly prefix?: string
  /** Set together with `password`. */
  readonly user?: string
  readonly password?: string
  /** For `https://` endpoints. */
  readonly tls?: EtcdTls
  /** The timeout of each request and each step of connecting. Default 1,000, from 50 to 60,000. */
  readonly timeoutMs?: number
}

/** Paths of PEM files for the connection to etcd. */
export interface EtcdTls {
  /** The authorities trusted to sign etcd's certificate. Default: those of Node.js. */
  readonly ca?: string
  /** The client certificate. Set together with `key`. */
  readonly cert?: string
  readonly key?: string
}

/** The option `certificate` (docs/SECURITY.md). The PEM files are reloaded when they change. */
export interface CertificateOption {
  /** The path of this member's certificate, followed by any intermediates; up to 8,192 bytes. */
  readonly cert: string
  /** The path of its unencrypted private key. */
  readonly key: string
  /** The path of the only authorities trusted to sign the peer's certificate; up to 8,192 bytes. */
  readonly ca: string
  /**
   * The path of one revocation list per authority. An expired list rejects every peer. Default:
   * revocation is not checked.
   */
  readonly crl?: string
  /**
   * 1 to 8 names per member, one of which must equal a `subjectAltName` of its certificate.
   * Default: the hosts in `members`.
   */
  readonly names?: {
    readonly a: string | readonly string[]
    readonly b: string | readonly string[]
  }
  /**
   * `false` admits a peer that has the secret but no certificate, to enable certificates in a
   * running pair. Default `true`.
   */
  readonly isRequired?: boolean
}

/** The option `storage` (docs/STORAGE.md). */
export interface StorageOption {
  /** A local directory for this member alone. It is created if its parent exists. */
  readonly folder: string
  /**
   * When inputs reach the disk. Default `'interval'`.
   *
   * - `'interval'`: within 100 ms. Nothing waits for that, so a crash of both members can lose them.
   * - `'always'`: before they are accepted.
   */
  readonly sync?: 'interval' | 'always'
  /**
   * On how many disks a call must be before it is answered. Default 1. With 2, the witness stores the
   * log's tail while the standby is away, and any two of the three hosts continue (docs/TWO-COPIES.md).
   * That needs tables and a witness, and makes `sync` `'always'`.
   */
  readonly copies?: 1 | 2
  /**
   * The path or file URL of a module that exports the application or service, and opens no member.
   * A child process then builds snapshots from the log, so that the member never pauses for one.
   * Default `false`, but the module of `hotpair run` there.
   */
  readonly module?: string | URL | false
  /**
   * The size of the log at which a snapshot replaces it, unless the snapshot is large. Default
   * 64 MiB, from 64 KiB to 1 TiB.
   */
  readonly compactBytes?: number
  /** A continuous copy elsewhere, from which any moment can be restored (docs/ARCHIVE.md). */
  readonly archive?: {
    /** `s3://bucket/prefix`, which needs `@aws-sdk/client-s3`, or `file:///folder`. Both members use the same. */
    readonly url: string | URL
    /** How far back a restore can go. Default 30, from 1 to 36,500. */
    readonly keepDays?: number
  }
}

/** The option `journal` (docs/REPLAY.md). */
export interface JournalOption {
  /** A private local directory. It is created if its parent exists. */
  readonly folder: string
  /**
   * The size at which a new file is started. Each file begins with a snapshot, which must fit in
   * half of it. Default 256 MiB, from 64 KiB to 1 TiB.
   */
  readonly maxBytes?: number
  /** How many of this member's newest files are kept. Default 8, from 1 to 10,000. */
  readonly files?: number
}
