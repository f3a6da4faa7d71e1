/**
 * A queue of consecutive frames. The primary keeps frames in one until they are acknowledged, and
 * the standby until it may process them. The owner enforces the size limit.
 */

import { Deque } from '../../util/deque.js'
import { frameOverheadBytes } from '../../wire/limits.js'
import type { LoggedFrame } from '../../wire/message.js'

export type { LoggedFrame }

export class FrameLog {
  readonly #frames = new Deque<LoggedFrame>()
  #bytes = 0

  get length(): number {
    return this.#frames.length
  }

  /** Total size, including a fixed overhead per frame. */
  get bytes(): number {
    return this.#bytes
  }

  /** Pair time between the first and the last frame. */
  get spanMs(): number {
    return (this.#frames.last?.stamp ?? 0) - (this.#frames.first?.stamp ?? 0)
  }

  get first(): LoggedFrame | undefined {
    return this.#frames.first
  }

  push(frame: LoggedFrame): void {
    this.#bytes += sizeOf(frame)
    this.#frames.push(frame)
  }

  shift(): LoggedFrame | undefined {
    const frame = this.#frames.shift()
    if (frame) this.#bytes -= sizeOf(frame)
    return frame
  }

  [Symbol.iterator](): Iterator<LoggedFrame> {
    return this.#frames[Symbol.iterator]()
  }

  at(frameNo: number): LoggedFrame | undefined {
    const { first } = this.#frames
    return first === undefined ? undefined : this.#frames.at(frameNo - first.frameNo)
  }

  /** Removes the frames up to and including `frameNo`. */
  trim(frameNo: number): void {
    while (this.#frames.first !== undefined && this.#frames.first.frameNo <= frameNo) this.shift()
  }

  clear(): void {
    this.#frames.clear()
    this.#bytes = 0
  }
}

function sizeOf(frame: LoggedFrame): number {
  return frame.data.length + (frame.outcome?.length ?? 0) + frame.source.length + frameOverheadBytes
}
