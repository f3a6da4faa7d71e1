/** The clients of a run with `--service`. They call at a steady rate and record every outcome. */

import { setMaxListeners } from 'node:events'
import type { MemberId } from 'hotpair'
import { type Client, connect } from 'hotpair/client'
import type { Random } from '../../../examples/demo/random.js'
import { Records } from '../../service/ledger.js'
import { eventually } from '../../support/timing.js'
import type { Cluster } from './cluster.js'
import type { Operation } from './judge.js'

/**
 * The members that each client knows. A client that knows one member keeps calling a replaced
 * primary, which the others leave, and otherwise calls through the standby.
 */
const knownMembers: readonly (readonly MemberId[])[] = [['a', 'b'], ['b', 'a'], ['a'], ['b']]
/** Per client. Further calls are left out while the pair does not answer. */
const maxPending = 200
const tickMs = 10

interface Caller {
  readonly client: Client
  pending: number
  /** When the latest operation that was answered began. */
  answeredFrom: number
}

export class Load {
  /** The beginning of each new id, so that a violation names its round. */
  round = 0
  /** What a subscriber has received, and why it ended early, if it did. */
  readonly events: string[] = []
  eventsError: string | undefined
  /** With tables: the calls whose final row has another receipt than their answer. */
  readonly altered = new Set<string>()
  readonly #receipts = new Map<string, string>()
  readonly #records = new Records()
  readonly #callers: Caller[] = []
  readonly #random: Random
  readonly #closing = new AbortController()
  #timer: NodeJS.Timeout | undefined
  #lastAnswerAt = 0
  #longestGapMs = 0

  constructor(random: Random) {
    this.#random = random
    setMaxListeners(0, this.#closing.signal)
  }

  get operations(): readonly Operation[] {
    return this.#records.operations
  }

  /** Connects, and makes `rate` calls and queries a second. */
  async start(pair: Cluster, rate: number, signal: AbortSignal): Promise<void> {
    for (const members of knownMembers) {
      const client = await connect({ ...pair.accessTo(members), timeoutMs: Infinity, signal })
      this.#callers.push({ client, pending: 0, answeredFrom: 0 })
    }
    void this.#follow(this.#reader.subscribe('ids'))
    // The subscription has its place once a later call of its client is answered.
    await this.#reader.query('length', undefined, { signal })
    this.#lastAnswerAt = performance.now()
    this.#timer = setInterval(() => {
      for (let due = (rate * tickMs) / 1000; due > this.#random.next(); due--) this.#operate()
    }, tickMs)
  }

  /** Waits until every client has an answer to an operation that begins from now on. */
  async untilAnswered(signal: AbortSignal): Promise<void> {
    const now = performance.now()
    const isAnswered = ({ answeredFrom }: Caller) => answeredFrom > now
    await eventually(() => this.#callers.every(isAnswered), 'each client is answered', { signal })
  }

  /** The longest time without any answer since the last call of this method. */
  takeLongestGapMs(): number {
    const gapMs = Math.round(this.#longestGapMs)
    this.#longestGapMs = 0
    return gapMs
  }

  /** Stops calling, waits for the pending answers and events, and returns the final list. */
  async finish(signal: AbortSignal): Promise<string[]> {
    clearInterval(this.#timer)
    const isIdle = ({ pending }: Caller) => pending === 0
    await eventually(() => this.#callers.every(isIdle), 'no call is pending', { signal })
    let ids: string[] = []
    for (let length = -1; length < ids.length;) {
      length = ids.length
      const page = await this.#reader.query('page', length, { signal })
      ids = ids.concat(page.map((entry) => entry.id ?? entry))
      for (const { id, receipt } of page) {
        if ((this.#receipts.get(id) ?? receipt) !== receipt) this.altered.add(id)
      }
    }
    const hasEvents = () => this.eventsError !== undefined || this.events.at(-1) === ids.at(-1)
    await eventually(hasEvents, 'the subscriber has caught up', { signal })
    return ids
  }

  describe(): string {
    return `pending operations by client: ${this.#callers.map(({ pending }) => pending)}`
  }

  /** Gives up pending operations, for which a client would wait without end. */
  close(): void {
    clearInterval(this.#timer)
    this.#closing.abort()
    for (const { client } of this.#callers) void client.close()
  }

  get #reader(): Client {
    return this.#callers[0].client
  }

  #operate(): void {
    const random = this.#random
    const caller = this.#callers[Math.floor(random.next() * this.#callers.length)]
    if (caller.pending >= maxPending) return
    const id = `round${this.round}-${this.operations.length}`
    const idempotencyKey = random.next() < 0.05 ? id : undefined
    const { client } = caller
    const { signal } = this.#closing
    const ended =
      random.next() < 0.2
        ? this.#records.query({ query: (name) => client.query(name, undefined, { signal }) })
        : this.#records.append(this.#withoutReceipts(client), id, { idempotencyKey, signal })
    const operation = this.operations.at(-1)
    operation.beganAt = performance.now()
    caller.pending++
    void ended.then(() => {
      caller.pending--
      operation.endedAt = performance.now()
      if (operation.value === undefined) return
      caller.answeredFrom = Math.max(caller.answeredFrom, operation.beganAt)
      this.#longestGapMs = Math.max(this.#longestGapMs, operation.endedAt - this.#lastAnswerAt)
      this.#lastAnswerAt = operation.endedAt
    })
  }

  #withoutReceipts(client: Client) {
    const call = async (name: string, id: string, options) => {
      const reply = await client.call(name, id, options)
      if (reply.receipt) this.#receipts.set(id, reply.receipt)
      return reply.position ?? reply
    }
    return { call }
  }

  async #follow(subscription: AsyncIterable<string>): Promise<void> {
    try {
      for await (const id of subscription) this.events.push(id)
    } catch (error) {
      this.eventsError = error.code
    }
  }
}
