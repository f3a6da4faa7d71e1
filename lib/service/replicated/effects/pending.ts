/**
 * The pending effects, and the calls that wait for them. Snapshots hold them, so keep
 * the field names. Unlike sessions, they outlast a change of the history.
 */

import { bytesOf, Holdings } from './room.js'

export interface PendingEffects {
  /** By key, oldest first. */
  readonly pending: Map<string, PendingEffect>
  /** How many are pending, by name. */
  readonly counts: Map<string, number>
  bytes: number
  /** By ticket. Each belongs to one pending effect. */
  readonly waiting: Map<string, WaitingCall>
  /** By ticket, oldest first. An answer stays until all its callers have released it. */
  readonly answers: Map<string, StoredAnswer>
  answerBytes: number
}

export interface PendingEffect {
  readonly name: string
  readonly args: string
  readonly caller: string | undefined
  /** In pair time. */
  readonly at: number
  /** Set if a call waits for the result of `done`. */
  ticket: string | undefined
  /** Where in the log it was started. Set if the key depends on what the handler has passed. */
  readonly id?: string
  /** It was started although the table was full. */
  readonly isInReserve?: true
  note?: CrashNote | undefined
}

/** What a primary leaves for the next about an effect that may end its process. */
export interface CrashNote {
  readonly state: 'idle' | 'running' | 'parked'
  /** How many primaries in a row have failed during its attempts. */
  readonly crashes: number
  /** The attempt that is running, or that the last of them has interrupted. */
  readonly attempt: number
  /** When the writer became primary, in Unix milliseconds. */
  readonly since: number
  /** The writer would have replaced this note by then, so it has lived no longer. 0.4.0 omits it. */
  readonly until?: number
  /** Why it is parked. */
  readonly reason?: string
}

/** A `result` with this key, which no effect has, carries a note. Release 0.3.0 ignores it. */
export const noteKey = ''

export interface WaitingCall {
  /** The command, and when it ran in pair time. */
  readonly name: string
  readonly at: number
  /** The idempotency key, or empty. */
  readonly key: string
  /** The calls that were given the ticket and have not released it. */
  callers: number
}

export interface StoredAnswer extends WaitingCall {
  readonly reply: string
}

interface Holder {
  effects?: PendingEffects
}

/** Counted for each answer, so that the number of small ones is bounded too. */
const answerOverheadBytes = 512

function effectsOf(holder: Holder): PendingEffects {
  holder.effects ??= {
    pending: new Map(),
    counts: new Map(),
    bytes: 0,
    waiting: new Map(),
    answers: new Map(),
    answerBytes: 0,
  }
  return holder.effects
}

/** Only of tables that have been full, so that other starts pay nothing for them. */
const holdings = new WeakMap<PendingEffects, Holdings>()

export function holdingsOf({ effects }: Holder): Holdings {
  if (effects === undefined) return new Holdings([])
  const known = holdings.get(effects) ?? new Holdings(effects.pending.values())
  holdings.set(effects, known)
  return known
}

/** `json` has the effect's key and its note, or null. */
export function setNote({ effects }: Holder, json: string): void {
  const [key, note]: [string, CrashNote | null] = JSON.parse(json)
  const effect = effects?.pending.get(key)
  if (effect) effect.note = note ?? undefined
}

export function addEffect(holder: Holder, key: string, effect: PendingEffect): void {
  const effects = effectsOf(holder)
  effects.pending.set(key, effect)
  effects.counts.set(effect.name, (effects.counts.get(effect.name) ?? 0) + 1)
  effects.bytes += bytesOf(effect)
  holdings.get(effects)?.count(effect, 1)
}

/**
 * The key of the pending effect that a result belongs to. A replay in which a handler passes other
 * arguments derives another key, but must not run the effect again for that.
 */
export function pendingKeyOf(
  { effects }: Holder,
  { key, id }: { readonly key: string; readonly id?: string },
): string {
  if (id === undefined || effects?.pending.has(key)) return key
  for (const [other, effect] of effects?.pending ?? []) if (effect.id === id) return other
  return key
}

export function removeEffect({ effects }: Holder, key: string): PendingEffect | undefined {
  const effect = effects?.pending.get(key)
  if (effects === undefined || effect === undefined) return undefined
  const count = (effects.counts.get(effect.name) ?? 0) - 1
  if (count > 0) effects.counts.set(effect.name, count)
  else effects.counts.delete(effect.name)
  effects.pending.delete(key)
  effects.bytes -= bytesOf(effect)
  holdings.get(effects)?.count(effect, -1)
  if (effects.pending.size === 0) holdings.delete(effects)
  return effect
}

/** Every member does this for a result that leaves its effect pending, so that their orders agree. */
export function requeueEffect(holder: Holder, key: string, effect: PendingEffect): void {
  removeEffect(holder, key)
  addEffect(holder, key, effect)
}

export function addWaitingCall(holder: Holder, ticket: string, call: WaitingCall): void {
  effectsOf(holder).waiting.set(ticket, call)
}

export function joinWaitingCall({ effects }: Holder, ticket: string): void {
  const call = effects?.waiting.get(ticket)
  if (call) call.callers += 1
}

/** Ends the wait. Beyond `maxBytes` it evicts the oldest answers, whose callers are probably gone. */
export function addAnswer(
  holder: Holder,
  { ticket, reply }: Readonly<Record<'ticket' | 'reply', string>>,
  maxBytes: number,
): WaitingCall | undefined {
  const effects = effectsOf(holder)
  const call = effects.waiting.get(ticket)
  effects.waiting.delete(ticket)
  if (call === undefined || call.callers <= 0) return call
  effects.answerBytes += reply.length + answerOverheadBytes
  // A fraction at once, because finding the first entry of a large Map is slow after deletions.
  for (const oldest of effects.answerBytes > maxBytes ? effects.answers.keys() : []) {
    if (effects.answerBytes <= maxBytes - maxBytes / 16) break
    removeAnswer(effects, oldest)
  }
  effects.answers.set(ticket, { ...call, reply })
  return call
}

/** One caller has its answer, or has given up. */
export function releaseAnswer({ effects }: Holder, ticket: string): void {
  const call = effects?.answers.get(ticket) ?? effects?.waiting.get(ticket)
  if (effects === undefined || call === undefined) return
  call.callers = Math.max(0, call.callers - 1)
  if (call.callers === 0) removeAnswer(effects, ticket)
}

function removeAnswer(effects: PendingEffects, ticket: string): void {
  const answer = effects.answers.get(ticket)
  if (answer) effects.answerBytes -= answer.reply.length + answerOverheadBytes
  effects.answers.delete(ticket)
}
