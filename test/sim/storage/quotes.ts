/**
 * Commands that depend on hidden input, with their client and checker. `quote` stores a price and
 * returns it, and `book` only stores it.
 *
 * A planned handover may change neither. A crash may change an answered price only with a report.
 */

import type { MemberId } from '#lib/util/branded.js'
import type { World } from '../world.js'
import type { Load } from './clients.js'

/** A random value in every call or in few, a file that changes, or a value that differs by host. */
export type HiddenInput = 'random' | 'rare' | 'file' | 'host'

const reportCodes = /_(DIVERGED|RESULTS_DIFFER|STORAGE_LOSS)$/

export function quoteCommands(price: () => number) {
  const quote = (state, id) => {
    state.prices ??= new Map()
    state.prices.set(id, price())
    return state.prices.get(id)
  }
  return { quote, book: (state, id) => void quote(state, id) }
}

export class Quotes implements Load {
  /** No fault is injected, so every change of the primary is a planned one. */
  isPlanned = false
  file = 0
  readonly #world: World
  readonly #random: () => number
  readonly #client
  /** By ID: `{ price, isAnswered, sentAt, rightAt }`. */
  readonly #known = new Map()
  readonly #violations: string[] = []
  /** Changes by a crash, each with the time from which a report counts. */
  readonly #changes = []
  #crash = { at: -1, isColdStart: false }
  #reportedAt = -1
  #count = 0
  #unanswered = 0

  constructor(world: World, random: () => number) {
    this.#world = world
    this.#random = random
    this.#client = world.network.connect(world.clock, 120_000)
    world.on('fault', (_, { code }) => reportCodes.test(code) && this.#onReport())
    world.on('takeover', (_, { uncomparedFrames }) => uncomparedFrames && this.#onReport())
  }

  get isDone(): boolean {
    return this.#unanswered === 0
  }

  priceAt(id: MemberId): number {
    const value = this.#random()
    const prices = { random: value, rare: value < 0.01 ? value : 0, file: this.file }
    return prices[this.#world.settings.hiddenInput] ?? (id === 'a' ? this.file % 2 : 0)
  }

  feed(): void {
    if (this.#world.isFeeding && this.#unanswered < 5) void this.#call()
  }

  #onReport(): void {
    this.#reportedAt = this.#world.clock.now()
  }

  onPromotion(): void {}

  onPrimary(state, cause: string): void {
    const isColdStart = cause === 'recovered' || cause === 'forced'
    if (cause !== 'switchover' && !this.isPlanned) {
      this.#crash = { at: this.#world.clock.now(), isColdStart }
    }
    this.#compare(state)
  }

  /** Call when the members are paired. By then, every change must have been reported. */
  check(_inputs, state): readonly string[] {
    this.#compare(state)
    for (const { text, since } of this.#changes.splice(0)) {
      if (this.#reportedAt < since) this.#violations.push(`${text}, without a report`)
    }
    return this.#violations.splice(0)
  }

  #compare({ prices }): void {
    for (const [id, known] of this.#known) {
      const found = prices?.get(id)
      if (found === known.price) {
        known.rightAt = this.#world.clock.now()
        continue
      }
      this.#known.delete(id)
      const text = `the price of ${id} has changed from ${known.price} to ${found}`
      // A standby that has reported a difference and then crashed need not report it again.
      const since = this.#crash.isColdStart ? known.sentAt : known.rightAt
      if (this.#crash.at < known.rightAt) this.#violations.push(`${text}, without a crash`)
      else if (known.isAnswered) this.#changes.push({ text, since })
    }
  }

  async #call(): Promise<void> {
    const world = this.#world
    const isAnswered = world.settings.seed % 3 !== 0
    const [id, sentAt] = [`item ${++this.#count}`, world.clock.now()]
    this.#unanswered += 1
    try {
      const reply = await this.#client.call(isAnswered ? 'quote' : 'book', id)
      const primary = world.pair.member(world.lastPrimary)
      const price = isAnswered ? reply : primary && world.stateOf(primary)?.prices?.get(id)
      if (price !== undefined) this.#known.set(id, { price, isAnswered, sentAt, rightAt: sentAt })
    } catch (error) {
      if (error.code !== 'ERR_HOTPAIR_EVICTED') this.#violations.push(error.message)
    }
    this.#unanswered -= 1
  }
}
