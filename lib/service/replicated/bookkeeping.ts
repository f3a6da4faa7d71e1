/**
 * The replicated bookkeeping of a service: sessions with their replies, idempotency keys, and the event
 * log. They are plain data inside the member's state, so snapshots and journals hold them: keep the
 * field names. Both members change them identically, evictions included.
 *
 * Replies and events are encoded text, whose characters count as bytes. A full table is cut by a
 * fraction at once, because removing the first entry of a large Map or array is slow.
 */

import { createHash } from 'node:crypto'
import type { ServiceLimits } from '../../api/service.js'
import { maxPendingCalls, type OpenRequest } from '../../calls/messages.js'
import type { PendingEffects } from './effects/pending.js'
import type { Announced, KeyTable } from './rules.js'

export interface Bookkeeping {
  /** The history in which the sessions and event positions are valid. */
  history: string
  /** By client ID, from the longest idle to the most recently used. */
  readonly sessions: Map<string, Session>
  replyBytes: number
  /** By idempotency key, oldest first. */
  readonly keys: Map<string, KeyEntry>
  keyBytes: number
  /** When expired keys were last looked for, in pair time. From version 2 of the rules. */
  keysCutAt?: number
  readonly events: EventLog
  /** Absent until the first effect, so that other services have the fields of release 0.2.0. */
  effects?: PendingEffects
  /** Absent until a primary announces a version of the effect keys. */
  effectKeys?: KeyTable
  /** Absent until a primary announces a version of the rules. */
  rules?: Announced
  /** Failures in a row, by the name of a timer that was set again after one. */
  failedTimers?: Map<string, number>
}

/** Whose share an entry counts towards. Undefined without a caller, and before version 2 of the rules. */
export type Owner = string | undefined

/** The length of a digest. */
const maxOwnerLength = 44

export function ownerOf(caller: string | undefined, rules: number): Owner {
  if (caller === undefined || rules < 2) return undefined
  if (caller.length < maxOwnerLength) return caller
  return createHash('sha256').update(caller).digest('base64')
}

export interface Session {
  /** Random, so that a client's later session never accepts the calls of an earlier one. */
  readonly id: number
  /** The sequence number of `replies[0]`. All earlier calls have run. */
  first: number
  /** One for each call since `first`; null for a query, or if the reply was evicted. */
  readonly replies: (string | null)[]
  bytes: number
  readonly owner?: Owner
}

export interface KeyEntry {
  /** Of the command's name and arguments. Empty once the key is released. */
  readonly digest: string
  /** In pair time. */
  readonly at: number
  readonly reply: string
  readonly owner?: Owner
}

export interface EventLog {
  /** The position of the first event that is kept. */
  first: number
  readonly topics: string[]
  readonly values: string[]
  bytes: number
}

/** What a cut leaves of a limit. */
export const keptShare: number = 15 / 16

/** Snapshots and digests have a service's bookkeeping under the key `tables`. Its tables are in `rows`. */
export function bookkeepingOf<Value>(root: { readonly tables: Value }): Value
export function bookkeepingOf<Value>(
  root: { readonly tables: Value } | undefined,
): Value | undefined
export function bookkeepingOf<Value>(
  root: { readonly tables: Value } | undefined,
): Value | undefined {
  return root?.tables
}

export function createBookkeeping(): Bookkeeping {
  const events = { first: 0, topics: [], values: [], bytes: 0 }
  return { history: '', sessions: new Map(), replyBytes: 0, keys: new Map(), keyBytes: 0, events }
}

/**
 * A new history may continue from an older state than clients have seen, so its sessions and event
 * positions would mislead them. The keys still describe the state.
 */
export function enterHistory(bookkeeping: Bookkeeping, history: string): void {
  bookkeeping.history = history
  bookkeeping.sessions.clear()
  bookkeeping.replyBytes = 0
  dropEvents(bookkeeping.events, bookkeeping.events.values.length)
}

// Sessions

interface Bounds {
  readonly limits: ServiceLimits
  readonly rules: number
}

export function openSession(
  bookkeeping: Bookkeeping,
  { client, caller, id }: OpenRequest & { readonly id: number },
  bounds: Bounds,
): Session {
  const known = bookkeeping.sessions.get(client)
  if (known !== undefined) return known
  if (bookkeeping.sessions.size >= bounds.limits.sessions) cutSessions(bookkeeping, bounds)
  const owner = ownerOf(caller, bounds.rules)
  const session = { id, first: 0, replies: [], bytes: 0, ...(owner !== undefined && { owner }) }
  bookkeeping.sessions.set(client, session)
  return session
}

/** Evicts the longest idle, but first those that a caller has beyond a quarter of the table. */
function cutSessions(bookkeeping: Bookkeeping, { limits, rules }: Bounds): void {
  const { sessions } = bookkeeping
  const counts = sumByOwner(bookkeeping, () => 1)
  for (const spared of rules >= 2 ? [limits.sessions / 4, 0] : [0]) {
    for (const [client, { owner }] of sessions) {
      if (sessions.size < limits.sessions * keptShare) return
      const count = counts.get(owner) ?? 0
      if (count <= spared) continue
      counts.set(owner, count - 1)
      endSession(bookkeeping, client)
    }
  }
}

function sumByOwner(
  { sessions }: Bookkeeping,
  sizeOf: (session: Session) => number,
): Map<Owner, number> {
  const sums = new Map<Owner, number>()
  for (const each of sessions.values())
    sums.set(each.owner, (sums.get(each.owner) ?? 0) + sizeOf(each))
  return sums
}

export function endSession(bookkeeping: Bookkeeping, client: string): void {
  bookkeeping.replyBytes -= bookkeeping.sessions.get(client)?.bytes ?? 0
  bookkeeping.sessions.delete(client)
}

/** Returns the session if it exists, and makes it the most recently used. */
export function useSession(
  { sessions }: Bookkeeping,
  client: string,
  id: number,
): Session | undefined {
  const session = sessions.get(client)
  if (session?.id !== id) return undefined
  // Emptying a Map would allocate its table anew.
  if (sessions.size === 1) return session
  sessions.delete(client)
  sessions.set(client, session)
  return session
}

/** The sequence number of the next call that will run. */
export function nextSeq({ first, replies }: Session): number {
  return first + replies.length
}

export function addReply(bookkeeping: Bookkeeping, session: Session, reply: string | null): void {
  session.replies.push(reply)
  session.bytes += reply?.length ?? 0
  bookkeeping.replyBytes += reply?.length ?? 0
}

/** Drops the replies before `unanswered`, and those that a client keeping to its window has seen. */
export function confirmReplies(
  bookkeeping: Bookkeeping,
  session: Session,
  unanswered: number,
): void {
  const count = Math.max(unanswered - session.first, session.replies.length - maxPendingCalls)
  if (count <= 0) return
  const { replies } = session
  let bytes = 0
  if (count >= replies.length) while (replies.length > 0) bytes += replies.pop()?.length ?? 0
  else for (const reply of replies.splice(0, count)) bytes += reply?.length ?? 0
  session.first += count
  session.bytes -= bytes
  bookkeeping.replyBytes -= bytes
}

/** Evicts the oldest replies of the largest callers' largest sessions, so that others keep theirs. */
export function limitReplies(bookkeeping: Bookkeeping, maxBytes: number, rules: number): void {
  if (bookkeeping.replyBytes > maxBytes) evictReplies(bookkeeping, maxBytes, rules)
}

function evictReplies(bookkeeping: Bookkeeping, maxBytes: number, rules: number): void {
  const sums = sumByOwner(bookkeeping, ({ bytes }) => (rules >= 2 ? bytes : 0))
  const held = ({ owner }: Session) => sums.get(owner) ?? 0
  const largestFirst = [...bookkeeping.sessions.values()].sort(
    (one, other) => held(other) - held(one) || other.bytes - one.bytes,
  )
  for (const session of largestFirst) {
    for (const [index, reply] of session.replies.entries()) {
      if (bookkeeping.replyBytes <= maxBytes * keptShare) return
      session.replies[index] = null
      session.bytes -= reply?.length ?? 0
      bookkeeping.replyBytes -= reply?.length ?? 0
    }
  }
}

// Events

/** The position after the last event. */
export function endOf({ first, values }: EventLog): number {
  return first + values.length
}

export function addEvent(log: EventLog, topic: string, value: string, limits: ServiceLimits): void {
  log.topics.push(topic)
  log.values.push(value)
  log.bytes += topic.length + value.length
  const { length } = log.values
  if (length <= limits.events && log.bytes <= limits.eventBytes) return
  let count = 0
  for (let { bytes } = log; count < length - 1; count += 1) {
    if (length - count <= limits.events * keptShare && bytes <= limits.eventBytes * keptShare) break
    bytes -= eventBytes(log, count)
  }
  dropEvents(log, count)
}

function dropEvents(log: EventLog, count: number): void {
  for (let index = 0; index < count; index += 1) log.bytes -= eventBytes(log, index)
  log.topics.splice(0, count)
  log.values.splice(0, count)
  log.first += count
}

function eventBytes({ topics, values }: EventLog, index: number): number {
  return (topics[index]?.length ?? 0) + (values[index]?.length ?? 0)
}
