/**
 * Clients of a strict service that each reach only one member, so they also query a standby and a
 * replaced primary. A query reads the last call in one of a few slots, which most calls do not change.
 */

import { ids, type World } from '../world.js'
import type { Load } from './clients.js'

export const slotCount = 4
const maxUnanswered = 3

export class Readers implements Load {
  answeredCount = 0
  readonly #world: World
  readonly #random: () => number
  readonly #readers
  /** The highest position in the ledger that any answer in this history has shown. */
  #seen = { position: 0 }

  constructor(world: World, random: () => number) {
    this.#world = world
    this.#random = random
    this.#readers = ids.map((id) => ({
      id,
      client: world.network.connect(world.clock, Number.POSITIVE_INFINITY, { members: [id] }),
      unanswered: 0,
    }))
  }

  get isDone(): boolean {
    return this.#readers.every(({ unanswered }) => unanswered === 0)
  }

  feed(): void {
    for (const reader of this.#readers) {
      if (this.#world.isFeeding && reader.unanswered < maxUnanswered) void this.#read(reader)
    }
  }

  /** A read right after an answer is the most likely to miss it. */
  onAppended(position: number): void {
    this.#seen.position = Math.max(this.#seen.position, position)
    if (this.#random() < 0.3) this.feed()
  }

  onPromotion(_inputs, isNewHistory: boolean): void {
    if (isNewHistory) this.#seen = { position: 0 }
  }

  check(): readonly string[] {
    return this.answeredCount > 0 ? [] : ['no read was answered']
  }

  async #read(reader): Promise<void> {
    const { judge } = this.#world
    const [seen, before] = [this.#seen, this.#seen.position]
    reader.unanswered += 1
    try {
      const slot = Math.floor(this.#random() * slotCount)
      const { position = 0, id } = (await reader.client.query('slot', slot)) ?? {}
      this.answeredCount += 1
      // The judge checks the loss that has ended a history.
      if (seen !== this.#seen) return
      if (position + slotCount <= before) {
        judge.report('S2', `a read at ${reader.id} is stale: ${position} after ${before}`)
      }
      seen.position = Math.max(seen.position, position)
      // What a query has shown must last as long as an answered call.
      if (id !== undefined) judge.accepted(id)
    } catch (error) {
      judge.report('S6', `a read at ${reader.id} failed: ${error.message}`)
    } finally {
      reader.unanswered -= 1
    }
  }
}
