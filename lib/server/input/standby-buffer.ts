/**
 * The input stage of a member that is not primary: it buffers copies of inputs that the primary
 * should have received too (docs/PROTOCOL.md#inputs).
 *
 * A copy is answered when its frame arrives, forwarded if that takes longer than a window, and
 * accepted as new if this member becomes primary. The buffer is bounded in bytes.
 *
 * A source's numbers need not be consecutive here, because the primary may have accepted the
 * missing ones. Only the primary can detect a gap.
 */

import { InputError, isErrorCode } from '../../api/errors.js'
import type { Received } from '../../api/member.js'
import type { Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { type Input, type InputResolver, queueFullError } from './queue.js'

/** Counted for each buffered copy. It exceeds the overhead in the primary's `InputQueue`. */
export const bufferedInputOverheadBytes = 192

interface BufferedInput extends Input {
  readonly source: string
  readonly answer: SharedResolver
  /** When it was received or last forwarded. */
  since: Instant
  /** Its position in the order of arrival across all sources. */
  readonly order: number
}

export class StandbyBuffer {
  readonly #maxBytes: number
  /** Each queue is sorted by `seq` and not empty. */
  readonly #bySource = new Map<string, Deque<BufferedInput>>()
  #bytes = 0
  #nextOrder = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Buffers `input`, or rejects it if the buffer is full. Copies of one input share an answer. */
  add(input: Input, source: string, now: Instant): void {
    const queue = this.#bySource.get(source) ?? new Deque<BufferedInput>()
    const index = lowerBound(queue, input.seq)
    const found = queue.at(index)
    const original = found?.seq === input.seq ? found : undefined
    const size = bufferedInputOverheadBytes + (original ? 0 : input.data.length)
    if (this.#bytes + size > this.#maxBytes) {
      return input.answer.reject(queueFullError(this.#maxBytes))
    }
    this.#bytes += size
    if (original) return original.answer.add(input.answer)
    const answer = new SharedResolver(input.answer)
    // No spread here: Node.js 20 takes microseconds to add fields after one.
    const { data, seq, forward } = input
    queue.insert(index, { data, seq, source, answer, forward, since: now, order: this.#nextOrder })
    this.#nextOrder += 1
    this.#bySource.set(source, queue)
  }

  /**
   * Answers the inputs of `source` up to `seq`, which the primary has accepted as `frameNo`. The
   * earlier ones, and all if the frame is unknown, are answered as duplicates.
   */
  resolve(source: string, seq: number, frameNo: number | undefined, epoch: number): void {
    const queue = this.#bySource.get(source)
    if (queue === undefined) return
    while (queue.first !== undefined && queue.first.seq <= seq) {
      const input = this.#shift(source, queue)
      const isSame = input?.seq === seq && frameNo !== undefined
      input?.answer.resolve({ frameNo: isSame ? frameNo : undefined, epoch, duplicate: !isSame })
    }
  }

  /** Passes on the primary's refusal, unless an earlier input of `source` may fill the gap. */
  reject(source: string, seq: number, error: Error): void {
    const queue = this.#bySource.get(source)
    if (queue?.first?.seq === seq) this.#shift(source, queue)?.answer.reject(error)
  }

  has(source: string, seq: number): boolean {
    const queue = this.#bySource.get(source)
    return queue !== undefined && queue.at(lowerBound(queue, seq))?.seq === seq
  }

  /** The sources that have buffered inputs. */
  sources(): readonly string[] {
    return [...this.#bySource.keys()]
  }

  /**
   * Returns about `maxBytes` of the inputs that were received or last forwarded by `cutoff`, in
   * each source's order. They stay buffered and count as forwarded at `now`.
   */
  overdue(cutoff: Instant, now: Instant, maxBytes: number): readonly Input[] {
    const inputs: Input[] = []
    let bytes = 0
    for (const queue of this.#bySource.values()) {
      const count = inputs.length
      for (const input of queue) {
        if (bytes >= maxBytes) return inputs
        // An input that was forwarded behind an overdue one met a gap. If it waited for a window of
        // its own, so would all that follow it.
        const hasMetGap = input.forward === true && inputs.length > count
        if (input.since > cutoff && !hasMetGap) continue
        input.since = now
        bytes += input.data.length + bufferedInputOverheadBytes
        inputs.push(input)
      }
    }
    return inputs
  }

  /** Removes all inputs. Sources interleave as they arrived, and each is in order of `seq`. */
  drain(): readonly Input[] {
    const arrivals = [...this.#bySource.values()].flatMap((queue) => [...queue])
    arrivals.sort((one, other) => one.order - other.order)
    const inputs: Input[] = []
    for (const { source } of arrivals) {
      const next = this.#bySource.get(source)?.shift()
      if (next) inputs.push(next)
    }
    this.#bySource.clear()
    this.#bytes = 0
    return inputs
  }

  #shift(source: string, queue: Deque<BufferedInput>): BufferedInput | undefined {
    const input = queue.shift()
    if (input) this.#bytes -= input.data.length + input.answer.count * bufferedInputOverheadBytes
    if (queue.length === 0) this.#bySource.delete(source)
    return input
  }
}

/** Gives all copies of one input the same answer. */
class SharedResolver implements InputResolver {
  readonly #resolvers: InputResolver[]

  constructor(first: InputResolver) {
    this.#resolvers = [first]
  }

  get count(): number {
    return this.#resolvers.length
  }

  add(resolver: InputResolver): void {
    this.#resolvers.push(resolver)
  }

  resolve(received: Received): void {
    for (const resolver of this.#resolvers) resolver.resolve(received)
  }

  reject(error: Error): void {
    for (const resolver of this.#resolvers) resolver.reject(error)
  }
}

/**
 * The index at which `seq` is or belongs. A switchover can insert thousands of inputs ahead of
 * newer ones, for which a linear search would block the event loop for half a second.
 */
function lowerBound(queue: Deque<BufferedInput>, seq: number): number {
  let [low, high] = [0, queue.length]
  if ((queue.last?.seq ?? 0) < seq) return high
  while (low < high) {
    const middle = (low + high) >> 1
    if ((queue.at(middle)?.seq ?? seq) < seq) low = middle + 1
    else high = middle
  }
  return low
}

/** The error for a forwarded input that the primary refused. `expected` is 0 if it saw no gap. */
export function forwardRefusedError(code: string, expected: number): InputError {
  const knownCode = isErrorCode(code) ? code : 'ERR_HOTPAIR_INPUT'
  if (expected === 0) return new InputError(knownCode, 'the primary refused the input')
  const text =
    `the primary expects seq ${expected} next; the input was not accepted, ` +
    'so send the missing ones first'
  return new InputError(knownCode, text, expected)
}
