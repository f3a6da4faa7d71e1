/**
 * The messages between a client and a member (docs/PROTOCOL.md#client-protocol). Each is a MessagePack
 * array that starts with its type. `open`, `calls`, `end`, `barrier` and `result` become frames, so
 * journals hold them too: never renumber a type or a kind. Readers ignore further fields.
 */

import { CallError, type CallOutcome, type ErrorCode, isErrorCode } from '../api/errors.js'
import { maxCallsPerFrame } from '../api/program.js'
import { checkString, invalidValue } from '../config/check.js'
import type { Codec } from './codec.js'
import { FieldReader } from './field-reader.js'
import { type ShedReason, shedReasons } from './queueing.js'
import { malformed } from './structure.js'

export const clientProtocol = 1

/** How often a member sends `status`, by which a client knows that the connection works. */
export const statusIntervalMs = 500

/** The most calls that a client has sent and not seen answered. */
export const maxPendingCalls = 1_024
/** A message becomes one frame. */
export const maxCallsPerMessage: number = maxCallsPerFrame
/** The largest message in which a client sends several calls. */
export const maxSharedMessageBytes = 131_072
/** The longest name of a command, query or topic, and the longest idempotency key. */
export const maxNameLength = 256
/** The longest token. A `hello` with it stays within 4 KiB. */
export const maxTokenLength = 4_000
/** A flag in `hello`: the client understands a pending reply. */
export const waitsFeature = 1
/** A flag in `status`: the member takes queries in `readSession`. */
export const readsFeature = 1
/** A flag in `hello` and `status`: the sender knows `QueueRequest` and `ERR_HOTPAIR_OVERLOADED`. */
export const shedsFeature = 2
/** A flag in `status`: the member takes `LiveRequest`. */
export const liveFeature = 4
/** A flag in `hello`: the client, a member's own, parks the calls that the response `blocked` names. */
export const parksFeature = 8
/**
 * No service has this command. It takes the number of a call that may have run, whose kept reply then
 * comes back instead of the refusal. `cancel` would not do: its reply is also that of `undefined`.
 */
export const placeholderName = '(hotpair: waiting for an index)'
/** A member holds the arguments for as long as the live query lasts. */
export const maxLiveArgsBytes = 8_192
/**
 * Queries in this session bypass the log (docs/PROTOCOL.md#reads). It needs no `open`, and has its
 * own numbers. No opened session has this ID, so a member that cannot take them answers `evicted`.
 */
export const readSession: number = 2 ** 48
/** No session has this ID either. The answer `evicted` shows that a member reaches the pair. */
export const probeSession: number = readSession + 1
/** The most that a `calls` message adds to the arguments of a single call. */
export const callOverheadBytes = 2_048

/** For one UTF-16 code unit. */
export const maxUtf8Bytes = 3

export const requestTypes = {
  hello: 0,
  open: 1,
  calls: 2,
  end: 3,
  barrier: 4,
  poll: 5,
  unsubscribe: 6,
  wait: 7,
  result: 8,
  timeout: 9,
  withdraw: 10,
  shed: 11,
  leave: 12,
  live: 13,
  liveNext: 14,
} as const

export const responseTypes = {
  status: 0,
  refused: 1,
  opened: 2,
  replies: 3,
  evicted: 4,
  events: 5,
  eventsLost: 6,
  answer: 7,
  liveResult: 8,
  blocked: 9,
} as const

/**
 * `position` returns the end of the event log, where a subscription starts. `cancel` takes the place
 * of a call that nobody waits for any more, because sequence numbers have no gaps. With a ticket
 * as its argument, it says that one caller needs that answer no longer. With a key, it releases that.
 */
export const callKinds = { command: 0, query: 1, position: 2, cancel: 3 } as const

/** How useful a member is to a client. A standby forwards calls to the primary. */
export const ranks = { unavailable: 0, standby: 1, primary: 2 } as const

export interface EncodedCall {
  readonly kind: number
  readonly name: string
  readonly args: string
  /** Empty without an idempotency key. */
  readonly key: string
  /** Only a member may set it. */
  readonly caller?: string | undefined
}

export interface CallsRequest {
  readonly type: 'calls'
  readonly client: string
  readonly session: number
  /** The client has the replies to all calls before this one. */
  readonly unanswered: number
  /** The sequence number of the first call. */
  readonly first: number
  readonly calls: readonly EncodedCall[]
}

export interface OpenRequest {
  readonly type: 'open'
  readonly client: string
  /** Only a member may set it. */
  readonly caller?: string
}

export type LoggedRequest =
  | CallsRequest
  | OpenRequest
  | { readonly type: 'end'; readonly client: string; readonly session: number }
  | { readonly type: 'barrier'; readonly announcement?: Announcement }
  | ResultRequest

/** The versions for the rest of `epoch`. Only the primary's own announcement counts. */
export interface Announcement {
  readonly rules: number
  /** That of the effect keys. */
  readonly keys: number
  readonly epoch: number
  /** The history in which `init()` made the state. It keeps the keys of two pairs apart. */
  readonly origin: string
  /** The service's option of this name. */
  readonly compatibility?: string
}

/** What the effect with `key` has returned or thrown. Only the primary submits it. */
export interface ResultRequest {
  readonly type: 'result'
  readonly key: string
  readonly reply: string
  /** That of the pending effect, if it has one. */
  readonly id?: string
}

/** Asks for the events of `topic` from the position `from` on, as soon as there are any. */
export interface PollRequest {
  readonly type: 'poll'
  readonly id: number
  readonly topic: string
  readonly history: string
  readonly from: number
  /** Unless it is 0, the member may answer several times, and repeats this number each time. */
  readonly pollNo: number
}

/** Starts a live query and asks for its result. `liveNext` asks for another, and `unsubscribe` ends it. */
export interface LiveRequest extends Pick<EncodedCall, 'name' | 'args' | 'caller'> {
  readonly type: 'live'
  readonly id: number
}

/** What a client says about its waiting calls. None of it is answered. */
export type QueueRequest =
  /** How long it waits for each of the calls that follow; 0 is without limit. */
  | { readonly type: 'timeout'; readonly ms: number }
  | {
      readonly type: 'withdraw'
      readonly session: number
      readonly seq: number
      readonly reason: ShedReason
    }
  /** It has sent all its unanswered calls to another member. */
  | { readonly type: 'leave' }
  /** How many calls it has shed without sending them, and how many were aborted after `maxPromptWaitMs`. */
  | ({ readonly type: 'shed' } & Readonly<Record<ShedReason | 'abandoned', number>>)

export type Request =
  | QueueRequest
  | LoggedRequest
  | PollRequest
  | LiveRequest
  | { readonly type: 'liveNext'; readonly id: number }
  | {
      readonly type: 'hello'
      readonly protocol: number
      readonly token: string
      readonly pair: string
      readonly features: number
    }
  | { readonly type: 'wait'; readonly ticket: string }
  | { readonly type: 'unsubscribe'; readonly id: number }

export type Response =
  | {
      readonly type: 'status'
      readonly rank: number
      readonly epoch: number
      readonly maxBytes: number
      /** Empty from release 0.2.0. */
      readonly pair: string
      /** 0 is no limit. */
      readonly maxQueueMs: number
      readonly features: number
    }
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly message: string }
  | { readonly type: 'opened'; readonly client: string; readonly session: number }
  | {
      readonly type: 'replies'
      readonly session: number
      readonly first: number
      /** Whether the calls were fast and their replies small, so that they may share a frame. */
      readonly isCheap: boolean
      readonly replies: readonly string[]
      /** How long the calls waited behind others at the member. */
      readonly waitedMs: number
    }
  | { readonly type: 'evicted'; readonly session: number; readonly first: number }
  /** The call needs an index, or its frame `isFull`. A query's reply follows, but after a command the session stands still. */
  | {
      readonly type: 'blocked'
      readonly session: number
      readonly seq: number
      readonly isFull: boolean
    }
  | {
      readonly type: 'events'
      readonly id: number
      readonly from: number
      readonly next: number
      readonly values: readonly string[]
      readonly pollNo: number
      /** The poll stays open, from `next`. */
      readonly goesOn: boolean
    }
  | {
      readonly type: 'eventsLost'
      readonly id: number
      readonly message: string
      readonly code: ErrorCode
    }
  | { readonly type: 'liveResult'; readonly id: number; readonly reply: string }
  | { readonly type: 'answer'; readonly ticket: string; readonly reply: string }

/** Saves an allocation and a pass over the text for all but the largest messages. */
const scratch = Buffer.allocUnsafeSlow(131_072)

/**
 * Two fields for a list of encoded values: their lengths in UTF-16, and all of them in UTF-8. The
 * bytes are valid until the next call.
 */
export function packTexts(texts: readonly string[]): [number[], Uint8Array] {
  const all = texts.join('')
  const fits = maxUtf8Bytes * all.length <= scratch.length
  const bytes = fits ? scratch.subarray(0, scratch.write(all)) : Buffer.from(all)
  return [texts.map(({ length }) => length), bytes]
}

/** The fields of a `calls` message. The bytes in them are valid until the next `packTexts`. */
export function fieldsOfCalls(request: Omit<CallsRequest, 'type'>): readonly unknown[] {
  const { client, session, unanswered, first, calls } = request
  const heads: unknown[] = []
  for (const { kind, name, key } of calls) heads.push(kind, name, key)
  const args = packTexts(calls.map((call) => call.args))
  const fields = [requestTypes.calls, client, session, unanswered, first, heads, ...args]
  const callers = textOfCallers(calls)
  return callers === undefined ? fields : [...fields, callers]
}

/** Nothing, or the JSON of the one caller or of a list. Unlike UTF-8, that keeps any string. */
export function textOfCallers(calls: readonly EncodedCall[]): string | undefined {
  const first = calls[0]?.caller
  for (const call of calls) {
    if (call.caller !== first) return JSON.stringify(calls.map(({ caller }) => caller))
  }
  return first === undefined ? undefined : JSON.stringify(first)
}

/** The most that `caller` adds to a `calls` message. */
export function callerBytes(caller: string | undefined): number {
  return caller === undefined ? 0 : Buffer.byteLength(JSON.stringify(caller)) + 8
}

/** Throws if `bytes` is no request. The arguments of calls are not decoded. */
export function readRequest(codec: Codec, bytes: Uint8Array): Request {
  const fields = new FieldReader(codec.messages, bytes)
  const type = fields.count()
  const request = type === requestTypes.calls ? readCalls(fields) : readOtherRequest(type, fields)
  fields.end()
  return request
}

function readOtherRequest(type: number, fields: FieldReader): Request {
  switch (type) {
    case requestTypes.hello: {
      const [protocol, token] = [fields.count(), fields.text(maxTokenLength)]
      const pair = fields.isDone ? '' : fields.text(64)
      return { type: 'hello', protocol, token, pair, features: fields.countOrZero() }
    }
    case requestTypes.open:
      return {
        type: 'open',
        client: fields.text(64),
        ...(!fields.isDone && { caller: fields.text(maxNameLength) }),
      }
    case requestTypes.end:
      return { type: 'end', client: fields.text(64), session: fields.count() }
    case requestTypes.barrier: {
      if (fields.isDone) return { type: 'barrier' }
      const [keys, epoch, origin] = [fields.count(), fields.count(), fields.text(64)]
      const rules = fields.isDone ? 1 : fields.count()
      const option = !fields.isDone && { compatibility: fields.text(64) }
      return { type: 'barrier', announcement: { keys, epoch, origin, rules, ...option } }
    }
    case requestTypes.poll: {
      const [id, topic] = [fields.count(), fields.text(maxNameLength)]
      const [history, from] = [fields.text(maxNameLength), fields.count()]
      return { type: 'poll', id, topic, history, from, pollNo: fields.countOrZero() }
    }
    case requestTypes.live:
      return readLive(fields)
    case requestTypes.liveNext:
      return { type: 'liveNext', id: fields.count() }
    case requestTypes.wait:
      return { type: 'wait', ticket: fields.text(64) }
    case requestTypes.result: {
      const [key, reply] = [fields.text(maxNameLength), fields.packed().join('')]
      return { type: 'result', key, reply, ...(!fields.isDone && { id: fields.text(64) }) }
    }
    case requestTypes.timeout:
      return { type: 'timeout', ms: fields.count() }
    case requestTypes.withdraw: {
      const [session, seq] = [fields.count(), fields.count()]
      return { type: 'withdraw', session, seq, reason: shedReasons[fields.count()] ?? 'dropped' }
    }
    case requestTypes.leave:
      return { type: 'leave' }
    case requestTypes.shed: {
      const [refused, dropped] = [fields.count(), fields.count()]
      return { type: 'shed', refused, dropped, abandoned: fields.countOrZero() }
    }
    case requestTypes.unsubscribe:
      return { type: 'unsubscribe', id: fields.count() }
    default:
      throw malformed()
  }
}

function readLive(fields: FieldReader): LiveRequest {
  const [id, name] = [fields.count(), fields.text(maxNameLength)]
  const [args, caller] = fields.packed()
  if (args === undefined || args.length > maxLiveArgsBytes) throw malformed()
  return { type: 'live', id, name, args, caller: caller && String(JSON.parse(caller)) }
}

type Mutable<Value> = { -readonly [Key in keyof Value]: Value[Key] }

// A request is built from copies of these. After one burst, V8 would allocate the objects of a literal
// in the old generation, where they keep the arguments alive until the next full collection.
const blankCall: EncodedCall = { kind: 0, name: '', key: '', args: '' }
const blankRequest: CallsRequest = {
  type: 'calls',
  client: '',
  session: 0,
  unanswered: 0,
  first: 0,
  calls: [],
}

function readCalls(fields: FieldReader): CallsRequest {
  const client = fields.name(64)
  const session = fields.count()
  const unanswered = fields.count()
  const first = fields.count()
  const count = fields.list() / 3
  if (unanswered > first || count > maxCallsPerMessage || !Number.isInteger(count))
    throw malformed()
  const calls: Mutable<EncodedCall>[] = blankRequest.calls.slice()
  while (calls.length < count) {
    const call = { ...blankCall }
    call.kind = fields.count()
    if (call.kind > callKinds.cancel) throw malformed()
    call.name = fields.name(maxNameLength)
    call.key = fields.text(maxNameLength)
    calls.push(call)
  }
  const allArgs = fields.packed()
  if (allArgs.length !== count) throw malformed()
  const callers: unknown = fields.isDone ? undefined : JSON.parse(fields.name(2 ** 26))
  let at = 0
  for (const call of calls) {
    const caller: unknown = Array.isArray(callers) ? callers[at] : callers
    if (typeof caller === 'string') call.caller = caller
    call.args = allArgs[at++] ?? ''
  }
  return { ...blankRequest, client, session, unanswered, first, calls }
}

/** Throws if `bytes` is no response. Replies and events are not decoded. */
export function readResponse(codec: Codec, bytes: Uint8Array): Response {
  const fields = new FieldReader(codec.messages, bytes)
  const type = fields.count()
  const response =
    type === responseTypes.replies ? readReplies(fields) : readOtherResponse(type, fields)
  fields.end()
  return response
}

function readReplies(fields: FieldReader): Response {
  const session = fields.count()
  const first = fields.count()
  const isCheap = fields.count() === 1
  const replies = fields.packed()
  return { type: 'replies', session, first, isCheap, replies, waitedMs: fields.countOrZero() }
}

function readOtherResponse(type: number, fields: FieldReader): Response {
  switch (type) {
    case responseTypes.status: {
      const [rank, epoch, maxBytes] = [fields.count(), fields.count(), fields.count()]
      const pair = fields.isDone ? '' : fields.text(maxNameLength)
      const [features, maxQueueMs] = [fields.countOrZero(), fields.countOrZero()]
      return { type: 'status', rank, epoch, maxBytes, pair, features, maxQueueMs }
    }
    case responseTypes.refused:
      return {
        type: 'refused',
        code: knownCode(fields.text(maxNameLength)),
        message: fields.text(1_000),
      }
    case responseTypes.opened:
      return { type: 'opened', client: fields.text(64), session: fields.count() }
    case responseTypes.evicted:
      return { type: 'evicted', session: fields.count(), first: fields.count() }
    case responseTypes.blocked:
      return {
        type: 'blocked',
        session: fields.count(),
        seq: fields.count(),
        isFull: fields.count() === 1,
      }
    case responseTypes.events: {
      const [id, from, next] = [fields.count(), fields.count(), fields.count()]
      const values = fields.packed()
      const pollNo = fields.countOrZero()
      return { type: 'events', id, from, next, values, pollNo, goesOn: fields.countOrZero() === 1 }
    }
    case responseTypes.eventsLost: {
      const [id, message] = [fields.count(), fields.text(1_000)]
      const code = fields.isDone ? 'ERR_HOTPAIR_EVENTS_LOST' : knownCode(fields.text(maxNameLength))
      return { type: 'eventsLost', id, message, code }
    }
    case responseTypes.liveResult:
      return { type: 'liveResult', id: fields.count(), reply: fields.packed().join('') }
    case responseTypes.answer:
      return { type: 'answer', ticket: fields.text(64), reply: fields.packed().join('') }
    default:
      throw malformed()
  }
}

/** A reply is an encoded result, or this mark and an encoded `Failure`. */
const failureMark = '!'

/** The reply to a query whose frame has too many other results. The client makes it again. */
export const retryReply = '?'

/** The reply to a command that waits for an effect is this mark and the *ticket* of its answer. */
const pendingMark = '@'

export function pendingReply(ticket: string): string {
  return pendingMark + ticket
}

export function isPending(reply: string): boolean {
  return reply.startsWith(pendingMark)
}

/** The ticket of an effect is hexadecimal. */
export const longTicketPrefix = 'query '

export function ticketOf(reply: string): string {
  return reply.slice(pendingMark.length)
}

export interface Failure {
  readonly code: ErrorCode
  readonly outcome: CallOutcome
  readonly message: string
  /** The name, message and primitive properties of what the handler threw. */
  readonly thrown?: Readonly<Record<string, unknown>>
  readonly issues?: CallError['issues']
  /** From `ctx.error`, with the data encoded. */
  readonly declared?: { readonly name: string; readonly data: string }
}

export function failureReply(codec: Codec, failure: Failure): string {
  return failureMark + codec.encode(failure)
}

export function isFailure(reply: string): boolean {
  return reply.startsWith(failureMark)
}

/** Throws if `reply` is malformed. */
export function readFailure(codec: Codec, reply: string): CallError {
  const failure: Partial<Failure> = Object(codec.decode(reply.slice(1)))
  const { code, outcome, message, thrown, issues, declared } = failure
  if (typeof code !== 'string' || typeof message !== 'string') throw malformed()
  const known = outcome === 'executed' || outcome === 'not-executed' ? outcome : 'unknown'
  const cause = thrown && Object.assign(new Error(message), thrown)
  const error = new CallError(knownCode(code), known, message, { ...(cause && { cause }), issues })
  return Object.assign(
    error,
    declared && { declared: declared.name, data: codec.decode(declared.data) },
  )
}

/** A newer member may send a code that this client does not know. */
function knownCode(code: string): ErrorCode {
  return isErrorCode(code) ? code : 'ERR_HOTPAIR_CLIENT_PROTOCOL'
}

/** Validates the idempotency key of a call or an effect. Throws ConfigError. */
export function checkKey(option: string, value: unknown): string {
  const key = checkString(option, value, 1, maxNameLength)
  // UTF-8 would turn different keys with lone surrogates into the same one.
  if (!/\p{Surrogate}/u.test(key)) return key
  throw invalidValue(option, 'must be well-formed text', key)
}
