/** The packets of the modelled data link, and its queues. */

import type { EpochStart } from '#lib/server/replica/epoch-history.js'
import type { HeldFrames } from '#lib/server/replica/lost-frames.js'
import type { HistoryId, Incarnation } from '#lib/util/branded.js'
import { type Interned, memoize } from './intern.js'

/** A log has one letter per frame. */
export type Packet =
  | { readonly type: 'refuse-resume' }
  | { readonly type: 'refuse-load'; readonly ask: number }
  | { readonly type: 'ask-load'; readonly ask: number; readonly held?: HeldFrames }
  | {
      readonly type: 'ask-resume'
      readonly epoch: number
      readonly history: HistoryId
      readonly frames: number
    }
  | {
      readonly type: 'load'
      readonly ask: number
      readonly epoch: number
      readonly history: HistoryId
      readonly log: string
      readonly epochs?: readonly EpochStart[]
    }
  | {
      readonly type: 'frame'
      readonly epoch: number
      readonly frameNo: number
      readonly letter: string
    }
  | { readonly type: 'acknowledge' | 'resume'; readonly epoch: number; readonly frames: number }
  | { readonly type: 'in-sync'; readonly epoch: number; readonly incarnation: Incarnation }
  | {
      readonly type: 'hand-over'
      readonly former: number
      readonly epoch: number
      readonly frames: number
      readonly ask: number
    }

/** An immutable queue. Equal queues are the same object. */
export class Queue {
  static #count = 0
  static readonly empty: Queue = new Queue([])

  readonly id: number = Queue.#count++
  readonly packets: readonly Interned<Packet>[]
  #rest: Queue | undefined

  private constructor(packets: readonly Interned<Packet>[]) {
    this.packets = packets
  }

  readonly with: (packet: Interned<Packet>) => Queue = memoize(
    (packet) => new Queue([...this.packets, packet]),
  )

  /** The queue without its first packet. */
  get rest(): Queue {
    this.#rest ??= this.packets.slice(1).reduce((queue, next) => queue.with(next), Queue.empty)
    return this.#rest
  }
}
