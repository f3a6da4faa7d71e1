/** The calls that a client has numbered, from the first one that is not answered. */

import { maxPendingCalls } from '../calls/messages.js'
import { Deque } from '../util/deque.js'
import type { PendingCall } from './pending-call.js'

/** Bytes of the calls in a window. */
const maxBytes = 4 * 1_048_576
/** Roughly the memory of a pending call without its arguments. */
const pendingCallBytes = 256

export class CallWindow {
  readonly calls: Deque<PendingCall> = new Deque()
  /** The session in which the numbers count. Undefined until the pair has opened it. */
  session: number | undefined
  /** The number of the first of `calls`. */
  unanswered = 0
  /** How many of `calls` have been sent over the current connection. */
  sentCount = 0
  #bytes = 0

  constructor(session?: number) {
    this.session = session
  }

  get hasUnsent(): boolean {
    return this.sentCount < this.calls.length
  }

  hasRoomFor({ joint }: PendingCall): boolean {
    const count = this.calls.length + (joint === 'first' ? 2 : 1)
    return count <= maxPendingCalls && (this.#bytes < maxBytes || joint === 'second')
  }

  hasSent(call: PendingCall): boolean {
    const index = call.seq - this.unanswered
    return index < this.sentCount && this.calls.at(index) === call
  }

  push(call: PendingCall): void {
    call.seq = this.unanswered + this.calls.length
    this.calls.push(call)
    this.#bytes += sizeOf(call)
  }

  /** Drops the answered calls at the front. */
  advance(): void {
    for (let call = this.calls.first; call?.isAnswered; call = this.calls.first) {
      this.calls.shift()
      this.#bytes -= sizeOf(call)
      this.unanswered += 1
      if (this.sentCount > 0) this.sentCount -= 1
    }
  }

  /** Drops all calls. Their numbers are not used again, so late replies are ignored. */
  clear(): void {
    this.unanswered += this.calls.length
    this.calls.clear()
    this.#bytes = 0
    this.sentCount = 0
  }
}

export function sizeOf({ args }: PendingCall): number {
  return args.length + pendingCallBytes
}
