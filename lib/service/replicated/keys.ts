/**
 * The table of idempotency keys (docs/SERVICES.md#idempotency-keys).
 *
 * From version 2 of the rules, callers share it, and a key can be released. A released key loses its reply
 * but keeps its place as a tombstone, so a delayed copy of its request is refused for as long as it would
 * have been recognized. That also holds after a rollback: release 0.3.0 finds a digest that no call has.
 */

import type { ServiceLimits } from '../../api/service.js'
import { isPending } from '../../calls/messages.js'
import { type Bookkeeping, type KeyEntry, keptShare, type Owner } from './bookkeeping.js'
import { isWithinShare } from './shares.js'

/** What a tombstone counts towards `limits.keyBytes`, which alone bounds their number. */
const tombstoneBytes = 256
/** Finding the oldest key is slow after deletions, so a table with room is cut only this often. */
const maxCutIntervalMs = 1_000
/** A table at its limit refuses calls only now and then. */
const refusalMemoryMs = 10_000

interface Held {
  keys: number
  bytes: number
}

/** Derived from the entries, because release 0.3.0 would not keep it current. */
class Holdings {
  /** Nobody counts with more than the limit, which replies that arrive late can exceed by far. */
  readonly total: Held = { keys: 0, bytes: 0 }
  readonly byOwner = new Map<Owner, Held>()
  readonly maxBytes: number
  /** In pair time. Only for the status. */
  refusedAt = Number.NEGATIVE_INFINITY

  constructor({ keys }: Bookkeeping, maxBytes: number) {
    this.maxBytes = maxBytes
    for (const [key, entry] of keys) this.count(key, entry, 1)
  }

  count(key: string, entry: KeyEntry, sign: 1 | -1): void {
    const own = this.byOwner.get(entry.owner) ?? { keys: 0, bytes: 0 }
    const before = own.bytes
    const keys = isReleased(entry) ? 0 : sign
    own.keys += keys
    own.bytes += sign * (isReleased(entry) ? tombstoneBytes : key.length + entry.reply.length)
    this.total.keys += keys
    this.total.bytes += Math.min(own.bytes, this.maxBytes) - Math.min(before, this.maxBytes)
    if (own.bytes === 0) this.byOwner.delete(entry.owner)
    else if (before === 0) this.byOwner.set(entry.owner, own)
  }
}

const holdings = new WeakMap<Bookkeeping['keys'], Holdings>()

function holdingsOf(bookkeeping: Bookkeeping, { keyBytes }: ServiceLimits): Holdings {
  const known = holdings.get(bookkeeping.keys)
  if (known?.maxBytes === keyBytes) return known
  const counted = new Holdings(bookkeeping, keyBytes)
  holdings.set(bookkeeping.keys, counted)
  return counted
}

function count(
  bookkeeping: Bookkeeping,
  [key, entry]: readonly [string, KeyEntry],
  sign: 1 | -1,
): void {
  bookkeeping.keyBytes += sign * (key.length + entry.reply.length)
  holdings.get(bookkeeping.keys)?.count(key, entry, sign)
}

export function isReleased({ digest }: KeyEntry): boolean {
  return digest === ''
}

/** An entry without an owner has no such property, as in release 0.3.0. */
export function addKey(
  bookkeeping: Bookkeeping,
  key: string,
  { digest, at, reply, owner }: KeyEntry,
): void {
  const entry = owner === undefined ? { digest, at, reply } : { digest, at, reply, owner }
  bookkeeping.keys.set(key, entry)
  count(bookkeeping, [key, entry], 1)
}

/** Replaces a pending reply. The key's retention begins anew. */
export function settleKey(
  bookkeeping: Bookkeeping,
  key: string,
  final: Omit<KeyEntry, 'digest'>,
): void {
  const entry = bookkeeping.keys.get(key)
  if (entry === undefined) return
  bookkeeping.keys.delete(key)
  count(bookkeeping, [key, entry], -1)
  addKey(bookkeeping, key, { ...final, digest: entry.digest })
}

/** The client has the key's reply, and will not ask again. */
export function releaseKey(bookkeeping: Bookkeeping, key: string): void {
  const entry = bookkeeping.keys.get(key)
  if (entry === undefined || isPending(entry.reply)) return
  count(bookkeeping, [key, entry], -1)
  addKey(bookkeeping, key, { ...entry, digest: '', reply: '' })
}

interface Moment {
  /** In pair time. */
  readonly now: number
  readonly limits: ServiceLimits
}

/** Forgets old keys if the table is full. Returns false if that leaves no room for `owner`. */
export function makeRoomForKey(
  bookkeeping: Bookkeeping,
  request: Moment & { readonly rules: number; readonly owner: Owner },
): boolean {
  const { now, limits, rules, owner } = request
  if (isBelow(bookkeeping, limits, 1)) return true
  const fits = () => rules >= 2 && hasShare(bookkeeping, limits, owner)
  const intervalMs = Math.min(maxCutIntervalMs, limits.keyRetentionMs / 16)
  if (Math.abs(now - (bookkeeping.keysCutAt ?? 0)) < intervalMs && fits()) return true
  if (rules >= 2) bookkeeping.keysCutAt = now
  forgetExpired(bookkeeping, request)
  if (isBelow(bookkeeping, limits, 1) || fits()) return true
  holdingsOf(bookkeeping, limits).refusedAt = now
  return false
}

function isBelow({ keys, keyBytes }: Bookkeeping, limits: ServiceLimits, share: number): boolean {
  return keys.size < limits.keys * share && keyBytes < limits.keyBytes * share
}

function hasShare(bookkeeping: Bookkeeping, limits: ServiceLimits, owner: Owner): boolean {
  const { total, byOwner } = holdingsOf(bookkeeping, limits)
  const { keys = 0, bytes = 0 } = byOwner.get(owner) ?? {}
  return (
    isWithinShare({ limit: limits.keys, total: total.keys, own: keys }) &&
    isWithinShare({ limit: limits.keyBytes, total: total.bytes, own: bytes })
  )
}

function forgetExpired(bookkeeping: Bookkeeping, { now, limits }: Moment): void {
  for (const item of bookkeeping.keys) {
    const [key, { at, reply }] = item
    if (isBelow(bookkeeping, limits, keptShare) || now - at < limits.keyRetentionMs) break
    // A retry would start the effect again.
    if (isPending(reply)) continue
    bookkeeping.keys.delete(key)
    count(bookkeeping, item, -1)
  }
}

/** What counts towards `limits.keys` and `limits.keyBytes`. */
export function usageOfKeys(bookkeeping: Bookkeeping, limits: ServiceLimits): Readonly<Held> {
  const { keys, bytes } = holdingsOf(bookkeeping, limits).total
  return { keys, bytes: Math.max(bytes, bookkeeping.keyBytes) }
}

/** Whether a new key has just been refused, or the table is full of keys that it must keep. */
export function refusesKeys(bookkeeping: Bookkeeping, { now, limits }: Moment): boolean {
  if (isBelow(bookkeeping, limits, keptShare)) return false
  const { total, refusedAt } = holdingsOf(bookkeeping, limits)
  if (Math.abs(now - refusedAt) < Math.min(refusalMemoryMs, limits.keyRetentionMs)) return true
  if (
    isBelow(bookkeeping, limits, 1) ||
    (total.keys < limits.keys && total.bytes < limits.keyBytes)
  )
    return false
  for (const { at, reply } of bookkeeping.keys.values())
    if (!isPending(reply)) return now - at < limits.keyRetentionMs
  return true
}
