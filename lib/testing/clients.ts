/**
 * Well-behaved clients of a simulated pair: senders that offer each input to both members until it
 * is accepted, and receivers that record and check every output.
 *
 * They share no code with the library, so their records are an independent check on it.
 */

import type { Output } from '../api/options.js'
import type { MemberId } from '../util/branded.js'

/** The most inputs of one sender that may await a reply from one member. */
const maxUnanswered = 256

/** A live member, as a sender sees it. */
interface InputTarget {
  /** Unique to this incarnation. */
  readonly name: string
  receive(data: Uint8Array, source: string, seq: number): Promise<unknown>
}

/** One source. It numbers its inputs from 1 and resends each until a member accepts it. */
export class Sender {
  readonly #source: string
  readonly #inputs: Uint8Array[] = []
  readonly #accepted = new Set<number>()
  /** Per incarnation: the next input to send, and how many await a reply. */
  readonly #progress = new Map<string, { next: number; unanswered: number }>()
  #firstUnaccepted = 1

  constructor(source: string) {
    this.#source = source
  }

  /** Queues an input and returns its sequence number. */
  add(data: Uint8Array): number {
    return this.#inputs.push(data)
  }

  get isDone(): boolean {
    return this.#accepted.size === this.#inputs.length
  }

  get unacceptedCount(): number {
    return this.#inputs.length - this.#accepted.size
  }

  isAccepted(seq: number): boolean {
    return this.#accepted.has(seq)
  }

  /** Sends `member` the inputs that it has not had yet, in order. */
  sendTo(member: InputTarget): void {
    const progress = this.#progress.get(member.name) ?? {
      next: this.#firstUnaccepted,
      unanswered: 0,
    }
    this.#progress.set(member.name, progress)
    while (progress.next <= this.#inputs.length && progress.unanswered < maxUnanswered) {
      const seq = progress.next
      const data = this.#inputs[seq - 1]
      if (data === undefined) return
      progress.next += 1
      progress.unanswered += 1
      member.receive(data, this.#source, seq).then(
        () => {
          progress.unanswered -= 1
          this.#accept(seq)
        },
        () => {
          progress.unanswered -= 1
          // Rewind, because a member accepts a source's inputs only without gaps.
          if (!this.#accepted.has(seq)) progress.next = Math.min(progress.next, seq)
        },
      )
    }
  }

  #accept(seq: number): void {
    this.#accepted.add(seq)
    while (this.#accepted.has(this.#firstUnaccepted)) this.#firstUnaccepted += 1
  }
}

/** An output that has reached its receiver, with the member that sent it. */
export interface Delivered extends Output {
  readonly member: MemberId
}

/** The receivers of all channels. */
export class Receivers {
  /** Every output in order of arrival, including repeats. */
  readonly delivered: Delivered[] = []
  /** Descriptions of the delivery guarantees that the pair has violated. */
  readonly violations: string[] = []
  readonly #refusing = new Set<string>()
  readonly #streams = new Map<string, Delivered[]>()

  /** Makes deliveries on `channel` fail until `accept`. */
  refuse(channel: string): void {
    this.#refusing.add(channel)
  }

  accept(channel: string): void {
    this.#refusing.delete(channel)
  }

  /** The outputs received on `channel`, without repeats. */
  stream(channel: string): readonly Delivered[] {
    return this.#streams.get(channel) ?? []
  }

  has({ channel, history, number }: Output): boolean {
    return this.stream(channel).some(
      (received) => received.history === history && received.number === number,
    )
  }

  /** Records and checks an output. Returns false if its channel is refusing. */
  take(output: Output, member: MemberId): boolean {
    if (this.#refusing.has(output.channel)) return false
    const received = { ...output, data: Uint8Array.from(output.data), member }
    this.delivered.push(received)
    const stream = this.#streams.get(output.channel) ?? []
    this.#streams.set(output.channel, stream)
    const last = stream.findLast(({ history }) => history === received.history)
    const number = last?.number ?? 0
    if (received.number <= number) this.#compare(stream, received)
    else if (received.number > number + 1)
      this.#violate(received, `arrived directly after output ${number}`)
    if (received.number > number) stream.push(received)
    return true
  }

  #compare(stream: readonly Delivered[], received: Delivered): void {
    const known = stream.find(({ history, number }) => {
      return history === received.history && number === received.number
    })
    if (known === undefined) return
    if (Buffer.compare(known.data, received.data) !== 0) {
      this.#violate(received, `differs from the copy that ${known.member} sent`)
    } else if (!received.isRepeat) {
      this.#violate(received, 'arrived again without being marked as a repeat')
    }
  }

  #violate({ channel, number, member }: Delivered, what: string): void {
    this.violations.push(`output ${number} of '${channel}', sent by ${member}, ${what}`)
  }
}
