/**
 * What the primary has reported of its outputs: it waits until the frames before it are processed.
 */

import { Deque } from '../util/deque.js'
import type { ProgressMessage, SentNotice } from '../wire/message.js'
import type { SaidMessage } from '../wire/mixed.js'

/** Of the frames up to `done`. */
export interface Report {
  readonly done: number
  readonly sent: readonly SentNotice[]
  /** From a primary of another version only, for whose mirror notices mean nothing. */
  readonly said: SaidMessage | undefined
}

export class Reports {
  readonly #queue = new Deque<Report>()
  #said: SaidMessage | undefined

  get length(): number {
    return this.#queue.length
  }

  /** Belongs to the next progress; one that follows another has further channels. */
  say(said: SaidMessage): void {
    const { channels = [], ...first } = this.#said ?? {}
    this.#said = { ...said, ...first, channels: [...channels, ...said.channels] }
  }

  /** The progress to which that belongs will not come. */
  detach(): void {
    this.#said = undefined
  }

  push({ done, sent }: ProgressMessage): void {
    const said = this.#said
    this.#said = undefined
    if (sent.length > 0 || said !== undefined) this.#queue.push({ done, sent, said })
  }

  /**
   * Gives `take` each of them whose frames are among the first `processed`, until it finds one
   * wrong.
   */
  apply<Wrong>(processed: number, take: (report: Report) => Wrong | undefined): Wrong | undefined {
    while (this.#queue.first !== undefined && this.#queue.first.done <= processed) {
      const next = this.#queue.shift()
      const wrong = next && take(next)
      if (wrong) return wrong
    }
    return undefined
  }

  /** Takes all that wait. */
  drain(): Report[] {
    const reports = [...this.#queue]
    this.clear()
    return reports
  }

  clear(): void {
    this.#queue.clear()
    this.#said = undefined
  }
}
