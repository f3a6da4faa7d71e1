/**
 * In which frame a run is, in memory that two of its threads share: the one that runs the program
 * writes it, and `lookout.ts` reads it when that one does not come back.
 */

/** What is seen of a run from outside. */
export interface Glimpse {
  /** The frame from which `process` has not come back; 0: it is in none. */
  readonly frameNo: number
  /** Grows whenever a frame begins or ends. */
  readonly marks: number
}

export class Progress {
  readonly memory: SharedArrayBuffer
  /** `frameNo`, then `marks`. */
  readonly #numbers: Float64Array

  /** `memory`: that of the other thread. */
  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.memory = memory
    this.#numbers = new Float64Array(memory)
  }

  get glimpse(): Glimpse {
    const [frameNo = 0, marks = 0] = this.#numbers
    return { frameNo, marks }
  }

  /** `process` begins with a frame; 0: it has ended. */
  mark(frameNo: number): void {
    this.#numbers[0] = frameNo
    this.#numbers[1] = this.glimpse.marks + 1
  }
}
