/**
 * Finds the events of one topic in the log without reading those of the others. The index is local,
 * and is built in blocks as subscribers need them.
 */

import type { EventLog } from '../../replicated/bookkeeping.js'
import type { TurnBudget } from '../turn-budget.js'

const blockLength = 4_096
const maxEventsPerBatch = 4_096
/** What one lookup of a topic costs of a turn's budget. */
export const lookupCost = 32

interface Block {
  /** The events before this position are indexed. */
  end: number
  /** Ascending, by topic. */
  readonly positions: Map<string, number[]>
}

export interface Batch {
  readonly values: string[]
  bytes: number
  /** The position at which to continue. */
  next: number
}

export class TopicIndex {
  readonly #log: EventLog
  readonly #budget: TurnBudget
  /** By position divided by `blockLength`. */
  readonly #blocks = new Map<number, Block>()

  constructor(log: EventLog, budget: TurnBudget) {
    this.#log = log
    this.#budget = budget
  }

  /**
   * The log must hold the range. The batch ends early if it is full or the budget is spent, and
   * exceeds `maxBytes` only with a single event.
   */
  read(topic: string, { from, end, maxBytes }: Record<'from' | 'end' | 'maxBytes', number>): Batch {
    const { first, values } = this.#log
    const batch: Batch = { values: [], bytes: 0, next: from }
    while (batch.next < end && !this.#budget.isSpent) {
      const block = this.#block(Math.floor(batch.next / blockLength), end)
      const positions = block.positions.get(topic) ?? []
      const start = positions.findLastIndex((position) => position < batch.next) + 1
      for (const position of positions.slice(start)) {
        const value = values[position - first] ?? ''
        const isFull =
          batch.bytes + value.length > maxBytes || batch.values.length === maxEventsPerBatch
        if (isFull && batch.values.length > 0) return { ...batch, next: position }
        batch.values.push(value)
        batch.bytes += value.length
      }
      batch.next = block.end
    }
    return batch
  }

  /** `end` never decreases. */
  #block(number: number, end: number): Block {
    const { first, topics } = this.#log
    const block = this.#blocks.get(number) ?? this.#addBlock(number)
    const start = Math.max(block.end, first)
    block.end = Math.min(end, (number + 1) * blockLength)
    for (let position = start; position < block.end; position += 1) {
      const topic = topics[position - first] ?? ''
      const known = block.positions.get(topic)
      if (known) known.push(position)
      else block.positions.set(topic, [position])
    }
    this.#budget.spend(lookupCost * (1 + block.end - start))
    return block
  }

  #addBlock(number: number): Block {
    for (const old of this.#blocks.keys()) {
      if ((old + 1) * blockLength <= this.#log.first) this.#blocks.delete(old)
    }
    const block = { end: number * blockLength, positions: new Map() }
    this.#blocks.set(number, block)
    return block
  }
}
