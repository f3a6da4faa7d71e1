/** Orders that wait for a payment effect, their provider, and the checks of both. */

import type { World } from '../world.js'
import type { Load } from './clients.js'

const ahead = 6

/** What an `atomic` release adds. Every fifth order fails after it has changed everything. */
export const checkout = (state, id, ctx) => {
  state.orders ??= new Map()
  state.orders.set(id, { owner: ctx.caller, settled: 0 })
  // A given key shows a member or a replay that uses another version of the keys.
  const started = ctx.start('charge', id, { key: id % 2 === 0 ? `order ${id}` : undefined })
  if (id % 5 === 0) throw new Error('refused')
  return started
}

export const charge = {
  run() {},
  retry: { attempts: Number.POSITIVE_INFINITY, delayMs: 10, maxDelayMs: 100 },
  timeoutMs: 300,
  concurrency: 4,
  done({ orders }, id, { value }) {
    Object.assign(orders.get(id), { receipt: value }).settled += 1
    return value
  },
}

export class Orders implements Load {
  readonly #world: World
  readonly #random: () => number
  readonly #client
  /** The keys under which the provider has seen each order. */
  readonly #keys = new Map<number, Set<string>>()
  readonly #answers = new Map<number, string>()
  readonly #found: string[] = []
  #count = 0
  /** The orders up to this one may have been lost with a failed disk. */
  #excused = 0
  /** Those up to this one may have run `done` again after a reported loss. */
  #interrupted = 0

  constructor(world: World, random: () => number) {
    this.#world = world
    this.#random = random
    this.#client = world.network.connect(world.clock, 120_000, { caller: 'buyer' })
  }

  get isDone(): boolean {
    const pending = this.#world.pair.primary?.server.current?.state.tables.effects?.pending
    return this.#answers.size === this.#count && !pending?.size
  }

  /** Charges, and then answers, fails or times out. Each attempt gives another receipt. */
  async provide(id, { key, sleep }) {
    this.#keys.set(id, (this.#keys.get(id) ?? new Set()).add(key))
    const ms = this.#random() ** 4 * 400
    if (ms > charge.timeoutMs) this.#world.alarms.onFailure('slow effect')
    await sleep(ms)
    if (this.#random() >= 0.2) return `${key} ${this.#random()}`
    this.#world.alarms.onFailure('effect')
    throw new Error('the provider is busy')
  }

  feed(): void {
    const hasRoom = this.#count - this.#answers.size < ahead
    if (this.#world.isFeeding && hasRoom && this.#random() < 0.5) void this.#order(++this.#count)
  }

  onPromotion(_inputs, isNewHistory: boolean): void {
    if (!isNewHistory) return
    this.#interrupted = this.#count
    if (this.#world.judge.excuses.hasDiskFailed) this.#excused = this.#count
  }

  check(_inputs, { orders }): readonly string[] {
    const found = [...this.#found]
    for (const [id, answer] of this.#answers) {
      const [order, keys] = [orders?.get(id), [...(this.#keys.get(id) ?? [])]]
      const expect = (holds, text) => holds || found.push(`order ${id} ${text}`)
      if (id % 5 === 0)
        expect(!order && !keys[0] && answer === 'refused', 'failed and left a trace')
      if (order)
        expect(order.settled === 1 && order.owner === 'buyer', `is ${JSON.stringify(order)}`)
      if (id % 5 === 0 || id <= this.#excused) continue
      expect(keys.length === 1, `has ${keys.length} keys`)
      expect(order?.receipt?.startsWith(keys[0]), 'was charged and is not settled')
      expect(
        id <= this.#interrupted ? answer.startsWith(keys[0]) : answer === order?.receipt,
        `was answered with ${answer}`,
      )
    }
    return found
  }

  async #order(id: number): Promise<void> {
    try {
      this.#answers.set(id, await this.#client.call('checkout', id, { idempotencyKey: `${id}` }))
    } catch ({ outcome, message }) {
      if (outcome === 'executed') return void this.#answers.set(id, message)
      const mayFail = this.#world.settings.isTight || this.#interrupted > 0
      if (!mayFail) this.#found.push(`order ${id} failed: ${message}`)
      await this.#order(id)
    }
  }
}
