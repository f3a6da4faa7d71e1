/**
 * The results of effects, and the message, whose handlers the tables have obstructed
 * (docs/PROTOCOL.md#kept-work). They are entries of the store, so they are replicated and stored like
 * rows. Keep the field names.
 */

import type { BrokerMessage } from '../api/service.js'
import type { ByteString } from '../ports/rows.js'
import { keptSpace } from './catalog.js'
import type { Database } from './database.js'
import { afterAll, encodeKey, successorOf } from './keys.js'
import { decodeRow, encodeRow } from './rows.js'

const keptVersion = 1
const bytesKey = encodeKey(0)
const messageKey = encodeKey(1)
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
  readonly #database: Database

  constructor(database: Database) {
    this.#database = database
  }

  get isEmpty(): boolean {
    return this.#database.store.count(keptSpace) === 0
  }

  get isFull(): boolean {
    return this.#bytes > Math.min(maxBytes, maxShare * this.#database.limits.tableBytes)
  }

  get hasMessage(): boolean {
    return !this.isEmpty && this.#database.store.get(keptSpace, messageKey) !== undefined
  }

  /** There is at most one, because later messages wait for it. */
  get message(): KeptMessage | undefined {
    return this.#read(messageKey)
  }

  get resultCount(): number {
    return this.isEmpty ? 0 : this.#database.store.count(keptSpace) - 1 - Number(this.hasMessage)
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

  get #bytes(): number {
    return this.isEmpty ? 0 : (this.#read<number>(bytesKey) ?? 0)
  }

  #read<Entry>(key: ByteString): Entry | undefined {
    const value = this.#database.store.get(keptSpace, key)
    // Each key has one type of entry.
    return value === undefined ? undefined : (decodeRow(value) as Entry)
  }

  #write(key: ByteString, entry: object | undefined): ByteString {
    const database = this.#database
    const before = database.store.get(keptSpace, key)
    const after = entry && encodeRow(entry, keptVersion)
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
