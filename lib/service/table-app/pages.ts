/**
 * The snapshot of a service with tables, as a series of pages (docs/PROTOCOL.md#table-formats). Taking it
 * copies only references, and each page is encoded when it is read.
 *
 *     u8 0 │ checksum │ the bookkeeping, with its lists empty     (once, first)
 *     u8 1 │ checksum │ a slice of one of those lists
 *     u8 2 │ records of the store, which its digest covers
 */

import { createHash } from 'node:crypto'
import { deserialize, serialize } from 'node:v8'
import { PairError } from '../../api/errors.js'
import type { StatePages } from '../../api/program.js'
import type { RowSnapshot, RowStore } from '../../ports/rows.js'
import { inThisRealm } from '../../util/realm.js'
import type { Bookkeeping } from '../replicated/bookkeeping.js'

const kinds = { head: 0, slice: 1, records: 2 } as const
const checksumBytes = 8
const sliceItems = 256
const sliceBytes = 49_152

type List = Map<string, unknown> | unknown[]

/** A map's keys are empty for an array. */
interface Items {
  readonly keys: readonly string[]
  readonly values: readonly unknown[]
}

/** Pages name a list by its place here, so only append. */
function listsOf({ sessions, keys, events, effects }: Bookkeeping): readonly (List | undefined)[] {
  const { pending, waiting, answers } = effects ?? {}
  return [sessions, keys, events.topics, events.values, pending, waiting, answers]
}

function withEmptyLists(bookkeeping: Bookkeeping): Bookkeeping {
  const { events, effects } = bookkeeping
  const emptyEffects = { pending: new Map(), waiting: new Map(), answers: new Map() }
  return {
    ...{ ...bookkeeping, sessions: new Map(), keys: new Map() },
    events: { ...events, topics: [], values: [] },
    ...(effects && { effects: { ...effects, ...emptyEffects } }),
  }
}

/** Later frames change sessions and effects in place, but replace the entry of a key. */
function itemsOf(list: List | undefined, { sessions, keys }: Bookkeeping): Items {
  if (!(list instanceof Map)) return { keys: [], values: list?.slice() ?? [] }
  const names = [...list.keys()]
  if (list === keys) return { keys: names, values: [...list.values()] }
  const values =
    list === sessions
      ? Array.from(sessions.values(), (each) => ({ ...each, replies: each.replies.slice() }))
      : Array.from(list.values(), (each) => ({ ...Object(each) }))
  return { keys: names, values }
}

export function capturePages(bookkeeping: Bookkeeping, store: RowStore): StatePages {
  const head = pageOf(kinds.head, withEmptyLists(bookkeeping))
  const lists = listsOf(bookkeeping).map((list) => itemsOf(list, bookkeeping))
  const { replyBytes, keyBytes, events } = bookkeeping
  const bytes = store.bytes + replyBytes + keyBytes + events.bytes
  const open = (rows: RowSnapshot): StatePages => {
    const slices = bookkeepingPages(head, lists)
    return {
      bytes,
      read: (into) => slices.next().value ?? readRecords(rows, into),
      clone: () => open(rows.clone()),
      close: () => rows.close(),
    }
  }
  return open(store.snapshot())
}

function* bookkeepingPages(
  head: Uint8Array,
  lists: readonly Items[],
): Generator<Uint8Array, undefined> {
  yield head
  for (const [place, { keys, values }] of lists.entries()) {
    for (let from = 0, to = 0; from < values.length; from = to) {
      const end = Math.min(values.length, from + sliceItems)
      for (let bytes = 0; to < end && bytes < sliceBytes; to += 1) bytes += sizeOf(values[to])
      yield pageOf(kinds.slice, [place, keys.slice(from, to), values.slice(from, to)])
    }
  }
}

function sizeOf(item: unknown): number {
  if (typeof item === 'string') return item.length
  const { bytes = 0, reply = '', args = '' } = Object(item)
  return bytes + reply.length + args.length
}

function readRecords(rows: RowSnapshot, into: Uint8Array): Uint8Array | undefined {
  const length = rows.read(into.subarray(1))
  if (length < 0) return readRecords(rows, new Uint8Array(1 - length))
  into[0] = kinds.records
  return length === 0 ? undefined : into.subarray(0, 1 + length)
}

function pageOf(kind: number, value: unknown): Uint8Array {
  const body = serialize(value)
  return Buffer.concat([Uint8Array.of(kind), checksumOf(body), body])
}

function checksumOf(body: Uint8Array): Buffer {
  return createHash('sha256').update(body).digest().subarray(0, checksumBytes)
}

/** Builds the bookkeeping, and fills an empty store. */
export class PageLoader {
  readonly #store: RowStore
  #bookkeeping: Bookkeeping | undefined

  constructor(store: RowStore) {
    this.#store = store
  }

  get bookkeeping(): Bookkeeping {
    if (this.#bookkeeping) return this.#bookkeeping
    throw damagedPage()
  }

  push(page: Uint8Array): void {
    const [kind] = page
    if (kind === kinds.records && this.#store.load(page.subarray(1))) return
    const body = page.subarray(1 + checksumBytes)
    const isIntact = checksumOf(body).equals(page.subarray(1, 1 + checksumBytes))
    if (!isIntact || kind !== (this.#bookkeeping ? kinds.slice : kinds.head)) throw damagedPage()
    if (kind === kinds.head) this.#bookkeeping = inThisRealm(deserialize(body))
    else this.#addSlice(inThisRealm(deserialize(body)))
  }

  #addSlice([place, keys, values]: [number, Items['keys'], Items['values']]): void {
    const list = listsOf(this.bookkeeping)[place]
    if (list === undefined) throw damagedPage()
    if (Array.isArray(list)) list.push(...values)
    else for (const [at, key] of keys.entries()) list.set(key, values[at])
  }
}

function damagedPage(): PairError {
  return new PairError(
    'ERR_HOTPAIR_LOAD',
    'snapshot rejected: a page of the tables is damaged or missing',
  )
}
