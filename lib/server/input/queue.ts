/**
 * The primary's input queue, where the data path begins and where `receive()` is answered.
 *
 * An input first waits for the `Sequencer` to number it, and then for its frame to commit. That
 * wait is the back-pressure on senders. The queue is bounded in bytes, and an input either becomes
 * a frame or is rejected as a whole.
 */

import { InputError } from '../../api/errors.js'
import type { Received } from '../../api/member.js'
import { Deque } from '../../util/deque.js'
import { isForwardable, sourceKindOf } from '../../wire/broker-input.js'

/** Counted for each queued input, so that the number of empty inputs is bounded too. */
const inputOverheadBytes = 128

/** Settles the promise of a local input, or replies to the peer for a forwarded one. */
export interface InputResolver {
  resolve(received: Received): void
  reject(error: Error): void
}

export interface Input {
  readonly data: Uint8Array
  /** Undefined if the input has no identity; `seq` then means nothing. */
  readonly source: string | undefined
  readonly seq: number
  readonly answer: InputResolver
  /** The primary has no copy, so a standby forwards it without waiting for its frame. */
  readonly forward?: boolean | undefined
  readonly isForwarded?: boolean
  /** It holds one call of a service, and so is worth sending together with others. */
  readonly isSingleCall?: boolean
}

/** The source under which a member that is not primary may buffer `input`, if it may. */
export function bufferedSourceOf({ source, seq }: Input): string | undefined {
  return source !== undefined && isForwardable(source, seq) ? source : undefined
}

/** Says whether an input may run now. It must say the same for all messages of a broker. */
interface InputGate {
  admits(input: Input): boolean
}

/** An input whose answer waits for `frameNo` to commit. */
interface Uncommitted {
  readonly input: Input
  readonly frameNo: number
  /** The input has no frame of its own, so its bytes count in `#duplicateBytes`. */
  readonly isDuplicate: boolean
  /** Whether `frameNo` is the frame of this input, and so belongs in the answer. */
  readonly isOwnFrame: boolean
  /** Returns the error to reject with, or undefined to queue the input again. */
  readonly recheck?: () => Error | undefined
}

export class InputQueue {
  readonly #maxBytes: number
  readonly #waiting = new Deque<Input>()
  /** Messages and results of effects that cannot run yet. They keep their order, but let calls pass. */
  readonly #postponed = new Deque<Input>()
  readonly #uncommitted = new Deque<Uncommitted>()
  #waitingBytes = 0
  #arrivals = 0
  /** Of those, the bytes of `#postponed`. They may wait for long, and must leave room for calls. */
  #postponedBytes = 0
  /** Duplicates and rejections make no frames, so flow control does not bound them; this does. */
  #duplicateBytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** The inputs that are not numbered yet. */
  get waitingCount(): number {
    return this.#waiting.length + this.#postponed.length
  }

  /** How many inputs have ever been queued. */
  get arrivals(): number {
    return this.#arrivals
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  get hasUncommitted(): boolean {
    return this.#uncommitted.length > 0
  }

  /** Whether every input has been answered. */
  get isEmpty(): boolean {
    return this.waitingCount === 0 && this.#uncommitted.length === 0
  }

  /** Queues an input, or rejects it if the queue is full. */
  push(input: Input): void {
    const size = sizeOf(input)
    const isCall = this.#postponedBytes > 0 && sourceKindOf(input.source ?? '') === 'sender'
    if (this.#waitingBytes - (isCall ? this.#postponedBytes : 0) + size > this.#maxBytes) {
      return input.answer.reject(queueFullError(this.#maxBytes))
    }
    this.#waitingBytes += size
    this.#waiting.push(input)
    this.#arrivals += 1
  }

  /** Removes the next input to be numbered. Pass it to one of the three `await` methods. */
  shift(gate?: InputGate): Input | undefined {
    const line = gate ? this.#dueLine(gate) : this.#waiting
    const input = line?.shift()
    if (input) this.#waitingBytes -= sizeOf(input)
    if (input && line === this.#postponed) this.#postponedBytes -= sizeOf(input)
    return input
  }

  /** Whether `shift` would return an input. */
  hasDue(gate: InputGate): boolean {
    return this.#dueLine(gate) !== undefined
  }

  /** Whether `shift` would return one of the first `arrivals` inputs, or a postponed one. */
  hasDueAmong(arrivals: number, gate: InputGate): boolean {
    const line = this.#dueLine(gate)
    if (line !== this.#waiting) return line !== undefined
    return this.#arrivals - line.length < arrivals
  }

  #dueLine(gate: InputGate): Deque<Input> | undefined {
    const oldest = this.#postponed.first
    if (oldest && gate.admits(oldest)) return this.#postponed
    for (let input = this.#waiting.first; input; input = this.#waiting.first) {
      if (gate.admits(input)) return this.#waiting
      // The later inputs of a sender would find a gap.
      if (input.source !== undefined && sourceKindOf(input.source) === 'sender') break
      this.#postponed.push(input)
      this.#postponedBytes += sizeOf(input)
      this.#waiting.shift()
    }
    return undefined
  }

  /** Answers `input` when its frame `frameNo` commits. */
  awaitCommit(input: Input, frameNo: number): void {
    this.#uncommitted.push({ input, frameNo, isDuplicate: false, isOwnFrame: true })
  }

  /**
   * Answers a duplicate of an input in `frameNo` or an earlier frame. The answer waits for that
   * frame and for all inputs ahead of it in the queue, so it may be late but never early.
   */
  awaitDuplicate(input: Input, frameNo: number, isOwnFrame: boolean): void {
    const size = sizeOf(input)
    if (this.#duplicateBytes + size > this.#maxBytes) {
      return input.answer.reject(queueFullError(this.#maxBytes))
    }
    this.#duplicateBytes += size
    this.#uncommitted.push({ input, frameNo, isDuplicate: true, isOwnFrame })
  }

  /**
   * Rejects `input` when the preceding frame `frameNo` commits, if `recheck` then still returns an
   * error. The wait keeps a primary that was replaced unawares from answering for the pair.
   */
  awaitRejection(input: Input, frameNo: number, recheck: () => Error | undefined): void {
    const size = sizeOf(input)
    if (this.#duplicateBytes + size > this.#maxBytes) {
      return input.answer.reject(queueFullError(this.#maxBytes))
    }
    this.#duplicateBytes += size
    this.#uncommitted.push({ input, frameNo, isDuplicate: true, isOwnFrame: false, recheck })
  }

  /** Answers, in order, the inputs that wait for frames up to `frameNo`. */
  commit(frameNo: number, epoch: number): void {
    for (;;) {
      const first = this.#uncommitted.first
      if (first === undefined || first.frameNo > frameNo) return
      this.#uncommitted.shift()
      if (first.isDuplicate) this.#duplicateBytes -= sizeOf(first.input)
      if (first.recheck !== undefined) {
        const error = first.recheck()
        if (error === undefined) this.push(first.input)
        else first.input.answer.reject(error)
        continue
      }
      first.input.answer.resolve({
        frameNo: first.isOwnFrame ? first.frameNo : undefined,
        epoch,
        duplicate: first.isDuplicate,
      })
    }
  }

  /** Removes the inputs that are not numbered. The caller must answer them. */
  takeWaiting(): readonly Input[] {
    const inputs = [...this.#postponed, ...this.#waiting]
    this.#postponed.clear()
    this.#waiting.clear()
    this.#waitingBytes = 0
    this.#postponedBytes = 0
    return inputs
  }

  /** Removes all unanswered inputs, oldest first. The caller must answer them. */
  drain(): readonly Input[] {
    const inputs = [...this.#uncommitted].map(({ input }) => input)
    this.#uncommitted.clear()
    this.#duplicateBytes = 0
    return inputs.concat(this.takeWaiting())
  }
}

export function queueFullError(maxBytes: number): InputError {
  return new InputError(
    'ERR_HOTPAIR_QUEUE_FULL',
    `the input queue is full (limits.queueBytes is ${maxBytes} bytes); ` +
      'the input was not accepted, so send it again later',
  )
}

function sizeOf({ data }: Input): number {
  return data.length + inputOverheadBytes
}
