/**
 * A run's progress, in memory that two threads share. The main thread writes it, and the watchdog
 * thread can read it even while the application blocks the main thread.
 */

export interface ProgressSample {
  /** The frame that `process` is working on, or 0. */
  readonly frameNo: number
  /** Increases whenever a frame starts or ends. */
  readonly updates: number
}

export class Progress {
  readonly memory: SharedArrayBuffer
  /** `frameNo`, then `updates`. */
  readonly #numbers: Float64Array

  /** The second thread passes the `memory` of the first. */
  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.memory = memory
    this.#numbers = new Float64Array(memory)
  }

  sample(): ProgressSample {
    const [frameNo = 0, updates = 0] = this.#numbers
    return { frameNo, updates }
  }

  /** Marks the frame being processed, or 0 when it is done. */
  markFrame(frameNo: number): void {
    this.#numbers[0] = frameNo
    this.#numbers[1] = this.sample().updates + 1
  }
}
