/**
 * The errors of hotpair: few classes by what the caller can do, stable codes by what happened.
 *
 * Codes are the API; messages are sentences with values and units and may change. Each code stands
 * once, here, with what it means and what to do; `docs/API.md` has the same table and a test
 * compares them. An expected outcome (a duplicate input, a refused peer) is a value or an event,
 * never an error.
 */

/** Every code with its meaning. */
export const errorCodes = {
  ERR_HOTPAIR_CONFIG: 'an option is wrong, missing or contradicts another; nothing was opened',
  ERR_HOTPAIR_NATIVE:
    'the addon is missing, of another version, or an operating system call in it failed',
  ERR_HOTPAIR_ADDRESS: 'an address cannot be resolved or used on this host',
  ERR_HOTPAIR_ADDRESS_IN_USE: 'another process holds a port or the socket of this member',
  ERR_HOTPAIR_NO_MEMORY:
    'a buffer cannot be allocated, or the heap has no room for a transfer to a 0.1.0 member',
  ERR_HOTPAIR_SHARED_MEMORY:
    'shared memory of the announced size cannot be made, or what another process handed over is none of ours; nothing was mapped',
  ERR_HOTPAIR_FOLDER:
    'the folder of the record cannot be used, or what lies in it is damaged, newer or of another member; while the member is open: the record cannot be kept, and the pair goes on',
  ERR_HOTPAIR_JOURNAL:
    'the journal cannot be begun, and nothing was opened; while the member is open: it has ended, and the pair goes on; in a replay: it cannot be read, or the application fails',
  ERR_HOTPAIR_UNIT:
    'the unit of this member, a process of its own, is not there, cannot be joined, or stood still and was killed',
  ERR_HOTPAIR_CLOSED: 'the member is closed or closing; the input was not taken here',
  ERR_HOTPAIR_NOT_PRIMARY:
    'only the primary takes an input without (source, seq); the input was not taken',
  ERR_HOTPAIR_INPUT_GAP:
    'the source skipped a number; the input was not taken, send the expected one first',
  ERR_HOTPAIR_INPUT_TOO_LARGE: 'the input is larger than `limits.inputBytes`; it was not taken',
  ERR_HOTPAIR_INPUT:
    'the input is no Uint8Array, or its source or seq is out of bounds; it was not taken',
  ERR_HOTPAIR_SEQ_REUSED:
    'a source sent different data under a sequence number that was already accepted; the input was dropped as a duplicate',
  ERR_HOTPAIR_SOURCES_FORGOTTEN:
    'the oldest sources were forgotten; a late copy of one of their inputs would be processed again',
  ERR_HOTPAIR_QUEUE_FULL:
    'the bound on waiting inputs is reached; the input was not taken, send it again later',
  ERR_HOTPAIR_DEMOTED:
    'the member lost its role before the input was held by both; it may still have been taken: send it again with the same (source, seq)',
  ERR_HOTPAIR_ABORTED: 'the wait was ended by its signal',
  ERR_HOTPAIR_PROCESS_THREW:
    '`process` threw; the outputs of the frame are dropped, changes made before stay, alike on both members',
  ERR_HOTPAIR_PROCESS_ASYNC:
    '`process` returned a promise; it must be synchronous; the outputs of the frame are dropped',
  ERR_HOTPAIR_SUSPECT:
    'the former primary hung or crashed inside a frame; as `onSuspect` has it, this member stopped before it',
  ERR_HOTPAIR_NONDETERMINISM:
    '`process` called what differs between the members: a clock, chance, a timer or I/O; node_modules/hotpair/docs/DETERMINISM.md says what to use instead',
  ERR_HOTPAIR_SEND_OUTSIDE:
    '`send` was called outside of its `process` call; the output was not taken',
  ERR_HOTPAIR_OUTPUT:
    'the output is no Uint8Array, too large, or its channel name is out of bounds',
  ERR_HOTPAIR_TIMER:
    'a timer was set with a name, delay or data out of bounds, outside of its `process` call, or above `limits.timers`; nothing was changed',
  ERR_HOTPAIR_OUTBOX_FULL: 'the outbox has reached `limits.outboxBytes`',
  ERR_HOTPAIR_STATE: 'the state cannot be cloned or restored; the former state is kept',
  ERR_HOTPAIR_STATE_LOST: 'the pair started with empty state although an earlier history is known',
  ERR_HOTPAIR_LAST_COPY: 'the member was closed while it held the only current copy of the state',
  ERR_HOTPAIR_CLOCK: '`ctx.now` is far from the wall clock of the primary',
  ERR_HOTPAIR_LOAD:
    'a load broke off or was corrupt; the former state is kept and the load is asked for again',
  ERR_HOTPAIR_MIGRATE:
    'a state that another version of the application has made cannot be used here; the former state is kept',
  ERR_HOTPAIR_DIVERGED:
    'the members produced different bytes under one output number, or different states; the standby loads again',
  ERR_HOTPAIR_RESYNC:
    'a standby has lost step for at least the third time in a row; it waits before it loads again',
  ERR_HOTPAIR_DELIVER: '`deliver` failed; it is tried again',
  ERR_HOTPAIR_REUNION:
    "both members ruled apart and have worked; as `reunion: 'halt'` has it, nobody rules until an operator decides",
  ERR_HOTPAIR_ORPHANS:
    'the report of what only the former state of this member had cannot be written; the event `orphaned` counts it',
  ERR_HOTPAIR_FORCE:
    'only a member that waits can be forced, and not beside one that lives and rules, or may; nothing was begun',
  ERR_HOTPAIR_SWITCHOVER_STATE:
    'a switchover needs a primary whose standby is in sync and linked; nothing was begun',
  ERR_HOTPAIR_SWITCHOVER_TIMEOUT:
    'the switchover was not drained by its deadline and was rolled back; this member rules on',
  ERR_HOTPAIR_SWITCHOVER_FAILED:
    'the standby was lost or gave the hand-over up; this member rules on, or again',
  ERR_HOTPAIR_SWITCHOVER_UNKNOWN:
    'the rule was handed over, and this member cannot tell whether the other one took it',
  ERR_HOTPAIR_ENVELOPE:
    'the envelope of an output is malformed or was damaged on its way; do not confirm it',
  ERR_HOTPAIR_POSITIONS:
    'the receiver remembers as many channels as its `maxPositions` allows; the output of a further one was not taken: do not confirm it, and raise the bound',
  ERR_HOTPAIR_PEER_SECRET: 'the other side could not prove the secret of the pair',
  ERR_HOTPAIR_PEER_CERTIFICATE:
    'the certificate of one member was not accepted by the other one; the sentence says which and why',
  ERR_HOTPAIR_CERTIFICATE:
    'what proves this member ends soon, has ended, or was changed and cannot be used; a data link that is up stays',
  ERR_HOTPAIR_STRANGERS:
    'what proves nothing of the pair came to the ports of this member and was turned away; told at most once a minute',
  ERR_HOTPAIR_PEER_PAIR: 'the other side belongs to another pair',
  ERR_HOTPAIR_PEER_MEMBER: 'the other side has the same member name as this one',
  ERR_HOTPAIR_PEER_VERSION: 'the other side speaks a protocol version that this one does not',
  ERR_HOTPAIR_PEER_SETTINGS: 'the members are configured differently where they must agree',
  ERR_HOTPAIR_PEER_PROTOCOL: 'the other side sent what the protocol does not allow',
  ERR_HOTPAIR_ARBITER_UNREACHABLE: 'the arbiter did not answer; what was asked of it was not done',
  ERR_HOTPAIR_ARBITER_UNKNOWN:
    'the answer of the arbiter to a change of the record was lost; it may have been made, or may still be',
  ERR_HOTPAIR_ARBITER_REFUSED:
    'the arbiter does not serve this member: wrong secret, pair, user or version',
  ERR_HOTPAIR_ARBITER_UNWRITABLE:
    'the arbiter answers reads but cannot write; a failover would wait for it',
  ERR_HOTPAIR_ARBITER_RECORD:
    'what the arbiter keeps for the pair cannot be read, belongs to another one, or is less than it kept before; nothing was changed',
  ERR_HOTPAIR_NOTIFY:
    'the program that is run at changes of role could not be started, failed, or was ended at its deadline; the pair goes on',
  ERR_HOTPAIR_OPERATOR:
    "the operator's side of a member did not answer, or refused for a reason that has no code of its own",
  ERR_HOTPAIR_INVARIANT: 'a rule of the pair was found broken; this member has stopped speaking',
} as const

/** A stable code. */
export type ErrorCode = keyof typeof errorCodes

/** An error of hotpair. `code` is stable; `cause` is what lay beneath, where something did. */
export class PairError extends Error {
  readonly code: ErrorCode

  constructor(code: ErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.name = new.target.name
    this.code = code
  }
}

/** The options are wrong: mend them. `key` names the option. */
export class ConfigError extends PairError {
  readonly key: string

  constructor(key: string, message: string) {
    super('ERR_HOTPAIR_CONFIG', message)
    this.key = key
  }
}

/** An input was refused or is uncertain: look at `code`, send again where it says so. */
export class InputError extends PairError {
  /** The number that the source must send next, where the code is `ERR_HOTPAIR_INPUT_GAP`. */
  readonly expectedSeq: number | undefined

  constructor(code: ErrorCode, message: string, expectedSeq?: number) {
    super(code, message)
    this.expectedSeq = expectedSeq
  }
}

/** The addon or the operating system refused. */
export class NativeError extends PairError {}

/** The other member, or a stranger in its place, was refused. */
export class PeerError extends PairError {}

/** The member is closed. */
export class ClosedError extends PairError {
  constructor(message = 'the member is closed') {
    super('ERR_HOTPAIR_CLOSED', message)
  }
}

/** Whether `value` is an error of hotpair, of this copy of the package or another. */
export function isPairError(value: unknown): value is PairError {
  return (
    value instanceof Error &&
    'code' in value &&
    typeof value.code === 'string' &&
    Object.hasOwn(errorCodes, value.code)
  )
}

/**
 * What was thrown, in words. Never throws, though an object without a prototype has no text and a
 * message may be a getter that throws: what `process` throws comes to both members, and would end
 * both.
 */
export function reasonOf(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message : thrown)
  } catch {
    return 'something that has no text'
  }
}

/** `thrown` as an error of hotpair; of `code`, and with it as its cause, where it is none. */
export function asPairError(thrown: unknown, code: ErrorCode): PairError {
  if (thrown instanceof PairError) return thrown
  return new PairError(code, reasonOf(thrown), { cause: thrown })
}
