/**
 * The results of effects, and the messages, whose handlers the tables have obstructed
 * (docs/PROTOCOL.md#kept-work). They are entries of the store, so they are replicated and stored like
 * rows. Keep the field names.
 *
 * One message is *kept*, and all later ones wait in their brokers. Messages that fail by a `migrate` are
 * *queued* instead, so that other topics go on. The later messages of their topics join the queue.
 */

import type { BrokerMessage } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import { Hash64 } from '../util/hash64.js'
import { keptSpace } from './catalog.js'
import type { Database } from './database.js'
import { afterAll, decodeKey, encodeKey, successorOf } from './keys.js'
import { decodeRow, encodeRow } from './rows.js'

const keptVersion = 1
/** That of the queue's entries, which releases before 0.6.0 leave alone. */
const queueVersion = 2
const bytesKey = encodeKey(0)
const messageKey = encodeKey(1)
/** Followed by the message's place in the queue. */
const queuePrefix = encodeKey(2)
/** Followed by a digest of the topic. The entry counts its queued messages. */
const topicPrefix = encodeKey(3)
const firstResultKey = encodeKey('')
/** No further effect starts beyond the lower of these. */
const maxBytes = 64 * 1_048_576
const maxShare = 0.1

export interface Obstacle {
  readonly code: string
  readonly message: string
}

export interface KeptResult {
  readonly key: string
  readonly reply: string
  /** That of its pending effect, since a later effect may have the same key. */
  readonly at: number
  readonly obstacle: Obstacle
}

export interface KeptMessage {
  readonly message: BrokerMessage
  readonly obstacle: Obstacle
}

/** The methods that change an entry return their changes, and must not run within a handler. */
export class KeptWork {
  /** The first queued message has failed by a `migrate` at this member's last attempt. Not replicated. */
  #isStuck = false
  readonly #database: Database

  constructor(database: Database) {
    this.#database = database
  }

  get isEmpty(): boolean {
    return this.#database.store.count(keptSpace) === 0
  }

  get isFull(): boolean {
    return this.#bytes > this.#maxBytes
  }

  /** Later messages may overtake only a queue that is stuck. Half of the room is left to the results. */
  get holdsAllMessages(): boolean {
    if (this.isEmpty) return false
    if (this.hasMessage || this.isQueueDue) return true
    return 2 * this.#bytes > this.#maxBytes && this.queueLength > 0
  }

  /** The first queued message may be able to run. */
  get isQueueDue(): boolean {
    return !this.#isStuck && this.queueLength > 0
  }

  get queueLength(): number {
    const first = this.isEmpty ? undefined : this.#placeAt('first')
    return first === undefined ? 0 : (this.#placeAt('last') ?? first) - first + 1
  }

  get firstQueued(): KeptMessage | undefined {
    const place = this.#placeAt('first')
    return place === undefined ? undefined : this.#read(queuePrefix + encodeKey(place))
  }

  hasQueued(topic: string): boolean {
    return !this.isEmpty && this.#read(keyOfTopic(topic)) !== undefined
  }

  get hasMessage(): boolean {
    return !this.isEmpty && this.#database.store.get(keptSpace, messageKey) !== undefined
  }

  /** There is at most one, because later messages wait for it. */
  get message(): KeptMessage | undefined {
    return this.#read(messageKey)
  }

  get resultCount(): number {
    return this.#database.store.countRange(keptSpace, { from: firstResultKey, to: afterAll })
  }

  /** The result of the effect that is pending under `key` since `at`. */
  resultOf(key: string, { at }: Pick<KeptResult, 'at'>): KeptResult | undefined {
    const result = this.isEmpty ? undefined : this.#read<KeptResult>(encodeKey(key))
    return result?.at === at ? result : undefined
  }

  /** The next results in the order of their keys. */
  resultsAfter(key: string | undefined, limit: number): readonly KeptResult[] {
    const from = key === undefined ? firstResultKey : successorOf(encodeKey(key))
    const found = this.#database.store.scan(keptSpace, {
      from,
      to: afterAll,
      reverse: false,
      limit,
    })
    return found.filter((_, at) => at % 2 === 1).map((value) => Object(decodeRow(value)))
  }

  setResult(key: string, result: KeptResult | undefined): ByteString {
    return result || !this.isEmpty ? this.#write(encodeKey(key), result) : ''
  }

  setMessage(message: KeptMessage | undefined): ByteString {
    return this.#write(messageKey, message)
  }

  enqueue(entry: KeptMessage): ByteString {
    const last = this.#placeAt('last')
    if (last === undefined) this.#isStuck = true
    const key = queuePrefix + encodeKey((last ?? 0) + 1)
    return this.#write(key, entry, queueVersion) + this.#count(entry.message, 1)
  }

  /** Removes the first queued message, unless an `obstacle` has stopped it again. */
  onQueueTried(obstacle: Obstacle | undefined): ByteString {
    const { message } = this.firstQueued ?? {}
    if (message === undefined) return ''
    this.#isStuck = obstacle?.code === 'ERR_HOTPAIR_MIGRATE'
    const key = queuePrefix + encodeKey(this.#placeAt('first'))
    const changes = this.#write(key, obstacle && { message, obstacle }, queueVersion)
    return obstacle ? changes : changes + this.#count(message, -1)
  }

  #count({ topic }: BrokerMessage, change: number): ByteString {
    const key = keyOfTopic(topic)
    const count = (this.#read<number>(key) ?? 0) + change
    return this.#write(key, count > 0 ? count : undefined, queueVersion)
  }

  #placeAt(end: 'first' | 'last'): number | undefined {
    const range = { from: queuePrefix, to: topicPrefix, reverse: end === 'last', limit: 1 }
    const [key] = this.#database.store.scan(keptSpace, range)
    return key === undefined ? undefined : Number(decodeKey(key.slice(queuePrefix.length)))
  }

  get #maxBytes(): number {
    return Math.min(maxBytes, maxShare * this.#database.limits.tableBytes)
  }

  get #bytes(): number {
    return this.isEmpty ? 0 : (this.#read<number>(bytesKey) ?? 0)
  }

  #read<Entry>(key: ByteString): Entry | undefined {
    const value = this.#database.store.get(keptSpace, key)
    // Each key has one type of entry.
    return value === undefined ? undefined : (decodeRow(value) as Entry)
  }

  #write(key: ByteString, entry: unknown, version = keptVersion): ByteString {
    const database = this.#database
    const before = database.store.get(keptSpace, key)
    const after = entry === undefined ? undefined : encodeRow(entry, version)
    if (before === after) return ''
    const bytes = this.#bytes + (after?.length ?? 0) - (before?.length ?? 0)
    const total = bytes > 0 ? encodeRow(bytes, keptVersion) : undefined
    database.begin('maintenance')
    database.write([
      { space: keptSpace, key, before, after },
      {
        space: keptSpace,
        key: bytesKey,
        before: database.store.get(keptSpace, bytesKey),
        after: total,
      },
    ])
    return database.end(true)
  }
}

/** A topic may be longer than a key. Two topics with one digest merely wait for each other. */
function keyOfTopic(topic: string): ByteString {
  const hash = new Hash64()
  hash.text(topic)
  return topicPrefix + encodeKey(hash.digest())
}
