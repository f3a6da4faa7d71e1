/**
 * Error classes and codes. The class says what the caller can do, and the code what happened.
 *
 * Codes are stable; messages may change. An expected outcome, such as a duplicate input or a
 * refused peer, is a value or an event and not an error.
 *
 * After changing `errorCodes`, build and run `node scripts/error-reference.js` to update
 * docs/ERRORS.md.
 */

/** Every error code with a description. The keys are stable; the descriptions may change. */
export const errorCodes = {
  ERR_HOTPAIR_CONFIG: 'an option is missing, invalid or conflicting; nothing was opened',
  ERR_HOTPAIR_NATIVE: 'the addon cannot be loaded, this is not Node.js, or a system call failed',
  ERR_HOTPAIR_ADDRESS: 'an address cannot be resolved or used on this host',
  ERR_HOTPAIR_ADDRESS_IN_USE: "this member's port or socket is taken",
  ERR_HOTPAIR_NO_MEMORY: 'allocation failed, or there is too little memory for a state transfer',
  ERR_HOTPAIR_SHARED_MEMORY: 'shared memory cannot be allocated or mapped',
  ERR_HOTPAIR_FOLDER:
    'the folder is unusable, or its record is damaged, too new or foreign; a running pair goes on',
  ERR_HOTPAIR_JOURNAL:
    'the journal cannot be opened, written or replayed; a running member continues without it',
  ERR_HOTPAIR_STORAGE:
    'the storage folder cannot be opened, written or compacted; a running member keeps trying',
  ERR_HOTPAIR_STORAGE_IN_USE: 'another process is using the storage folder; nothing was changed',
  ERR_HOTPAIR_STORAGE_FOREIGN:
    "the stored state is another pair's or member's, or unrelated to the primary's",
  ERR_HOTPAIR_STORAGE_FORMAT: 'a later release wrote the stored state; nothing was changed',
  ERR_HOTPAIR_STORAGE_DAMAGED:
    "a stored file is missing or corrupt; the member waits for its peer's state",
  ERR_HOTPAIR_STORAGE_VERSION:
    'another application version wrote the stored log, which is not replayed',
  ERR_HOTPAIR_STORAGE_LOSS:
    'the pair continues from disk under a new history; the last inputs may be lost',
  ERR_HOTPAIR_STORAGE_NEWER:
    'the member has accepted frames that its primary lacks; both states are kept for an operator',
  ERR_HOTPAIR_STORAGE_SET_ASIDE:
    'the member was away too long to compare its frames; it joins and keeps its former files',
  ERR_HOTPAIR_STORAGE_WAITING:
    'the stored state may be outdated; the member waits for its peer or `force()`',
  ERR_HOTPAIR_NOT_A_BACKUP: 'the file to restore is missing or not a backup; nothing was changed',
  ERR_HOTPAIR_BACKUP_NOT_CURRENT: 'the member may be out of sync; no backup was written',
  ERR_HOTPAIR_ARCHIVE:
    'the archive cannot be read or written, or is behind; calls are not affected',
  ERR_HOTPAIR_ARCHIVE_MOMENT: 'the archive lacks that moment, or has it in several timelines',
  ERR_HOTPAIR_UNIT: 'the unit process is missing or incompatible, or it hung and was killed',
  ERR_HOTPAIR_CLOSED: 'the member is closed or closing, and accepts no inputs',
  ERR_HOTPAIR_NOT_PRIMARY: 'only the primary accepts inputs without `source` and `seq`',
  ERR_HOTPAIR_INPUT_GAP: 'the source skipped a `seq`; send the missing input first',
  ERR_HOTPAIR_INPUT_TOO_LARGE: 'the input is larger than `limits.inputBytes` and was rejected',
  ERR_HOTPAIR_INPUT: 'the input has invalid data, `source` or `seq`',
  ERR_HOTPAIR_SEQ_REUSED: 'different data under an accepted `seq` was dropped as a duplicate',
  ERR_HOTPAIR_SOURCES_FORGOTTEN:
    'the oldest sources are no longer deduplicated; a late duplicate would be processed again',
  ERR_HOTPAIR_SECOND_COPY: "the witness cannot store the log's tail, or give it to this member",
  ERR_HOTPAIR_QUEUE_FULL: 'the input queue is full and the input was rejected; retry later',
  ERR_HOTPAIR_DEMOTED:
    'the member lost its role; the input may have been accepted, so resend it with the same ID',
  ERR_HOTPAIR_ABORTED: 'the signal of a call aborted, or another caller cancelled this switchover',
  ERR_HOTPAIR_PROCESS_THREW:
    "`process` threw; both members drop the frame's outputs and keep its state changes",
  ERR_HOTPAIR_PROCESS_ASYNC:
    "`process` returned a promise but must be synchronous; the frame's outputs are dropped",
  ERR_HOTPAIR_SUSPECT:
    'a call or frame has blocked or crashed a member; fix the named handler, or raise `hangAfterMs`',
  ERR_HOTPAIR_NONDETERMINISM: 'a handler or `process` used a clock, randomness, a timer or I/O',
  ERR_HOTPAIR_SEND_OUTSIDE: '`send` was called outside its `process` call; the output was dropped',
  ERR_HOTPAIR_OUTPUT:
    'an output has invalid or oversized data or an invalid channel, or exceeds `limits.channels`',
  ERR_HOTPAIR_TIMER:
    'a timer has invalid arguments, was set outside `process`, or exceeds `limits.timers`',
  /** @deprecated Never raised: a full outbox pauses intake or resynchronizes the standby. */
  ERR_HOTPAIR_OUTBOX_FULL: 'deprecated and never raised',
  ERR_HOTPAIR_STATE:
    'the state or a row would hold something that cannot be copied, a query has tried to write, or `init()` has failed',
  ERR_HOTPAIR_STATE_LOST: 'the pair started with empty state although an earlier history is known',
  ERR_HOTPAIR_LAST_COPY: 'the only current copy of the state was closed',
  ERR_HOTPAIR_CLOCK: "`ctx.now` is far from the primary's wall clock",
  ERR_HOTPAIR_LOAD: 'a state transfer failed and is retried; the previous state is kept',
  ERR_HOTPAIR_MIGRATE:
    'a `migrate` has failed, or the state or the rows of other code cannot be used; what is stored is kept',
  ERR_HOTPAIR_RESULTS_DIFFER:
    'changed code differs from the primary, or a replay from the stored log; nothing was lost',
  ERR_HOTPAIR_DIVERGED:
    'outputs, replies or states differ under equal code; the standby resynchronizes',
  ERR_HOTPAIR_RESYNC: 'the standby lost sync at least three times in a row, and backs off',
  ERR_HOTPAIR_DEV:
    'under `hotpair dev`, the application has crashed, or an action is not possible now',
  ERR_HOTPAIR_DELIVER: '`deliver` failed and is retried, or `prepare` failed',
  ERR_HOTPAIR_PRIMARY_TASK: 'a `whilePrimary` task failed and is restarted',
  ERR_HOTPAIR_REUNION:
    'both members accepted inputs during a split brain and halted; force one of them',
  ERR_HOTPAIR_ORPHANS:
    'the report of discarded frames cannot be written; `orphaned` still counts them',
  ERR_HOTPAIR_FORCE: 'the member is not waiting, or its peer is or may become primary',
  ERR_HOTPAIR_SWITCHOVER_STATE:
    'a switchover needs a connected peer that is in sync or awaits the handover',
  ERR_HOTPAIR_SWITCHOVER_TIMEOUT: 'the switchover missed its deadline; this member remains primary',
  ERR_HOTPAIR_SWITCHOVER_FAILED:
    'the standby was lost or declined the handover; this member is primary',
  ERR_HOTPAIR_SWITCHOVER_UNKNOWN:
    'this member handed over and cannot tell whether its peer became primary',
  ERR_HOTPAIR_ENVELOPE: "an output's envelope is malformed or corrupt; do not confirm it",
  ERR_HOTPAIR_POSITIONS:
    'the receiver has reached `maxPositions`; do not confirm the output, and raise the limit',
  ERR_HOTPAIR_PEER_SECRET: "the peer does not have the pair's secret",
  ERR_HOTPAIR_PEER_CERTIFICATE: "one member rejected its peer's certificate",
  ERR_HOTPAIR_CERTIFICATE:
    "this member's certificate is expiring, expired or unusable; an open data link stays up",
  ERR_HOTPAIR_STRANGERS: 'unauthenticated traffic was rejected; reported at most once a minute',
  ERR_HOTPAIR_PEER_PAIR: 'the peer belongs to a different pair',
  ERR_HOTPAIR_PEER_MEMBER: 'both members have the same name',
  ERR_HOTPAIR_PEER_VERSION: 'the peer uses an incompatible protocol version',
  ERR_HOTPAIR_SETTING_OVERRIDDEN:
    "the members pair, but this one uses the peer's value for a setting",
  ERR_HOTPAIR_PEER_SETTINGS: 'the members differ in a setting that must match',
  ERR_HOTPAIR_PEER_PROTOCOL: 'the peer violated the protocol',
  ERR_HOTPAIR_ARBITER_UNREACHABLE: 'the arbiter did not answer; nothing changed',
  ERR_HOTPAIR_ARBITER_UNKNOWN:
    "the arbiter's reply was lost; the record may have changed, or still may",
  ERR_HOTPAIR_ARBITER_REFUSED:
    'the arbiter refused this member: wrong secret, pair, user or version',
  ERR_HOTPAIR_ARBITER_UNWRITABLE:
    'the arbiter answers reads but cannot write, which would block a failover',
  ERR_HOTPAIR_ARBITER_RECORD:
    "the arbiter's record is unreadable, foreign or older than before; nothing changed",
  ERR_HOTPAIR_NOTIFY: 'the notify program did not start, failed or timed out; the pair continues',
  ERR_HOTPAIR_OPERATOR: 'an operator request was unanswered or refused',
  ERR_HOTPAIR_UNKNOWN_COMMAND:
    'the service has no command or query of that name, or does not expose it',
  ERR_HOTPAIR_ARGUMENTS:
    'the arguments cannot be encoded, are malformed or nested too deeply, or fail their schema',
  ERR_HOTPAIR_HANDLER:
    'the command or query threw; with tables, `strict` or `atomic`, it has changed nothing',
  ERR_HOTPAIR_RESULT:
    'the command, query or effect ran, but its result cannot be encoded or is too large',
  ERR_HOTPAIR_UNKNOWN_EFFECT:
    'the code has no effect of that name; a pending one is kept until it has',
  ERR_HOTPAIR_EFFECTS_FULL:
    'the pending effects have reached `limits.effects` or `limits.effectBytes`',
  ERR_HOTPAIR_EFFECT_PARKED:
    'an effect has crashed or hung its process, and waits for `hotpair effects` to retry or cancel it',
  ERR_HOTPAIR_EFFECT_CANCELLED:
    'an operator has cancelled the effect; this is the `code` of the error that its `done` gets',
  ERR_HOTPAIR_EFFECT: "an effect's `run` failed; it is retried, or its `done` gets the error",
  ERR_HOTPAIR_KEY_REUSED:
    'the idempotency key belongs to a call with another name or arguments, or to a pending effect',
  ERR_HOTPAIR_TABLE_KEY: 'a key, a range or the value of an indexed field is invalid or too long',
  ERR_HOTPAIR_DUPLICATE: 'another row has the same values in a unique index',
  ERR_HOTPAIR_NO_ROW: '`update` has found no row with its key',
  ERR_HOTPAIR_ROW_INVALID: "the row does not fit its table's `row` schema",
  ERR_HOTPAIR_LONG_QUERY: 'a long query or an export has exceeded its time or memory',
  ERR_HOTPAIR_IMPORT: 'a line of an imported file cannot be read',
  ERR_HOTPAIR_ROW_TOO_LARGE: 'the row exceeds `limits.rowBytes`',
  ERR_HOTPAIR_TRANSACTION_TOO_LARGE:
    "the handler's changes and results exceed `limits.transactionBytes`",
  ERR_HOTPAIR_TABLES_FULL: 'the tables have reached `limits.tableBytes`; deletions still work',
  ERR_HOTPAIR_TABLE_VERSION: 'the table has a later version than this code declares',
  ERR_HOTPAIR_INDEX_PENDING:
    'an index is still being built; a call that needs it waits, and runs again',
  ERR_HOTPAIR_KEYS_FULL: 'the table of idempotency keys is full of unexpired keys',
  ERR_HOTPAIR_EVICTED:
    "the pair no longer has the call's session or reply, and will not run it again",
  ERR_HOTPAIR_TIMEOUT: 'the call, or an attempt of an effect, did not end within `timeoutMs`',
  ERR_HOTPAIR_OVERLOADED:
    'the call waited behind others for `maxQueueMs` and was refused; try again later',
  ERR_HOTPAIR_EVENTS_LOST: 'the subscriber fell too far behind, or the pair began a new history',
  ERR_HOTPAIR_LIVE_UNSUPPORTED:
    'a live query needs `strict` or tables, and members of release 0.4.0 or later',
  ERR_HOTPAIR_UNREACHABLE: 'no endpoint of the service answered',
  ERR_HOTPAIR_UNAUTHORIZED:
    "the client's token or the member's certificate was rejected, or a topic or origin is not allowed",
  ERR_HOTPAIR_TRY_AGAIN:
    '`authenticate`, `canWatch` or `caller` was too slow or could not decide; clients try again',
  ERR_HOTPAIR_OPEN_TOPICS:
    'a warning that clients can read undeclared topics; set `strict`, `canWatch` or `expose`',
  ERR_HOTPAIR_TOO_MANY_CLIENTS:
    'the member has reached `maxClients` or `maxViewers`, or a client has 1,024 watches or live queries',
  ERR_HOTPAIR_WRONG_PAIR: "one of a client's endpoints belongs to another pair, and is not used",
  ERR_HOTPAIR_CLIENT_PROTOCOL: 'a client or service sent a malformed or oversized message',
  ERR_HOTPAIR_HTTP_REQUEST: 'the HTTP request has a wrong path, method, header or body',
  ERR_HOTPAIR_MISSING_PACKAGE: 'a connector needs a package that is not installed',
  ERR_HOTPAIR_BROKER_UNREACHABLE: 'the broker does not answer; the connector resumes by itself',
  ERR_HOTPAIR_BROKER_REFUSED:
    'the broker refused the credentials or an operation, or its certificate is not trusted',
  ERR_HOTPAIR_CONNECTOR_SETTINGS:
    'a credentials file or a setting of a stream needs attention; the connector goes on',
  ERR_HOTPAIR_STREAM: 'a NATS stream is missing, full or has unsuitable settings',
  ERR_HOTPAIR_INPUTS_LOST:
    'the broker lost unread messages because its stream or session was reset',
  ERR_HOTPAIR_OUTPUT_CONFLICT:
    'an output stream has a second writer or has lost outputs; the channel waits',
  ERR_HOTPAIR_OUTPUTS_REPEATED: 'outputs cannot be matched with their stream, and may repeat',
  ERR_HOTPAIR_MESSAGE:
    'a message or output is too large, in the wrong partition or has an unusable ID or header; later ones go on',
  ERR_HOTPAIR_PARTITIONS:
    'the partition count or placement differs from that of the streams, the storage or another host',
  ERR_HOTPAIR_INVARIANT: 'an internal check failed; this member has stopped sending',
  ERR_HOTPAIR_INVARIANT_WARNING: 'an internal check failed; this member keeps running',
} as const

/** A stable error code; `errorCodes` describes each. */
export type ErrorCode = keyof typeof errorCodes

/** The base class of hotpair's errors. `cause` is the underlying error, if there is one. */
export class PairError extends Error {
  /** Stable across releases, unlike `message`. */
  readonly code: ErrorCode

  constructor(code: ErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.name = new.target.name
    this.code = code
  }
}

/** An option or argument is invalid (`ERR_HOTPAIR_CONFIG`). */
export class ConfigError extends PairError {
  /** The option to correct, such as `limits.queueBytes`. */
  readonly key: string

  constructor(key: string, message: string) {
    super('ERR_HOTPAIR_CONFIG', message)
    this.key = key
  }
}

/** An input was rejected or, with `ERR_HOTPAIR_DEMOTED`, may or may not have been accepted. */
export class InputError extends PairError {
  /** With `ERR_HOTPAIR_INPUT_GAP`, the sequence number that the source must send next. */
  readonly expectedSeq: number | undefined

  constructor(code: ErrorCode, message: string, expectedSeq?: number) {
    super(code, message)
    this.expectedSeq = expectedSeq
  }
}

/**
 * Whether a failed call has run.
 *
 * - `not-executed`: it has not run and never will, so it is safe to make it again. With an
 *   `idempotencyKey`, this includes earlier attempts.
 * - `unknown`: it has run at most once, or still may. Repeat it only with its `idempotencyKey`.
 * - `executed`: it ran once, and the error is that run's own.
 */
export type CallOutcome = 'not-executed' | 'unknown' | 'executed'

const outcomeSuffixes = {
  'not-executed': ' (not executed)',
  unknown: ' (outcome unknown)',
  executed: '',
}

/** A command or query failed. With `ERR_HOTPAIR_HANDLER`, `cause` is a copy of what it threw. */
export class CallError extends PairError {
  readonly outcome: CallOutcome
  /** What the schema of a `validated` handler found wrong with the arguments. */
  readonly issues: readonly { readonly message: string; readonly path: string }[] | undefined
  /** The name and the data of an error from `ctx.error`. `isError` gives them their types. */
  declare readonly declared?: string
  declare readonly data?: unknown

  constructor(
    code: ErrorCode,
    outcome: CallOutcome,
    message: string,
    options?: { readonly cause?: unknown; readonly issues?: CallError['issues'] },
  ) {
    super(code, message + outcomeSuffixes[outcome], options)
    this.outcome = outcome
    this.issues = options?.issues
  }
}

/** The addon or the operating system failed, for example because a port is in use. */
export class NativeError extends PairError {}

/** @deprecated Never thrown. A rejected peer is reported by the `refused` event. */
export class PeerError extends PairError {}

/** The member is closed or closing (`ERR_HOTPAIR_CLOSED`). */
export class ClosedError extends PairError {
  constructor(message = 'the member is closed') {
    super('ERR_HOTPAIR_CLOSED', message)
  }
}

/** Like `instanceof PairError`, but also true for errors from another copy of the package. */
export function isPairError(value: unknown): value is PairError {
  return (
    value instanceof Error &&
    'code' in value &&
    typeof value.code === 'string' &&
    Object.hasOwn(errorCodes, value.code)
  )
}

/** Under Jest, the errors of Node.js belong to another realm, as does a clone. */
function isError(value: unknown): value is Error {
  if (value instanceof Error) return true
  return (
    typeof value === 'object' &&
    value instanceof (globalThis.structuredClone?.(new Error()).constructor ?? Error)
  )
}

/**
 * The message of any thrown value. Never throws, even for an object without a prototype or a
 * throwing getter: `process` throws the same value on both members, so that would crash both.
 */
export function reasonOf(thrown: unknown): string {
  try {
    return String(isError(thrown) ? thrown.message : thrown)
  } catch {
    return 'a value that cannot be converted to a string'
  }
}

/** Returns a `PairError` unchanged, and wraps anything else in one with `code`. */
export function asPairError(thrown: unknown, code: ErrorCode): PairError {
  if (thrown instanceof PairError) return thrown
  return new PairError(code, reasonOf(thrown), { cause: thrown })
}

export function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorCodes, code)
}
