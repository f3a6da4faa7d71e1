/** A `Delivery` in virtual time, with the test as its receiver. */

import type { PairError } from '#lib/api/errors.js'
import type { App, Output } from '#lib/api/options.js'
import { createOutputItem } from '#lib/server/output/channel-queue.js'
import { type Channel, Channels } from '#lib/server/output/channels.js'
import { Delivery } from '#lib/server/output/delivery.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { historyId } from '#lib/util/branded.js'

export const history = historyId('0123456789abcdef0123456789abcdef')

interface Call {
  readonly output: Output
  readonly signal: AbortSignal
  readonly at: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** A delivery whose receiver is the test: each call waits in `calls` until it is answered. */
export class Bench {
  readonly clock = new VirtualClock()
  readonly channels = new Channels(8)
  readonly calls: Call[] = []
  readonly sent: string[] = []
  readonly faults: PairError[] = []
  readonly stuck: boolean[] = []
  isGateOpen = true
  /** How often outputs were read back from the outbox. */
  reads = 0
  /** Replaces the receiver. */
  deliver: App<never>['deliver'] | undefined
  /** The receiver's answer to a query. By default it has received nothing. */
  wasReceived: (output: Output) => Promise<boolean> | boolean = () => false
  readonly delivery: Delivery

  constructor(inFlight = 4) {
    this.delivery = new Delivery({
      pair: 'p',
      deliver: (output, context) => (this.deliver ?? this.#wait)(output, context),
      clock: this.clock,
      inFlight,
      timeoutMs: 1_000,
      wasReceived: (output) => this.wasReceived(output),
      askTimeoutMs: 500,
      isGateOpen: () => this.isGateOpen,
      read: (channel, first) => {
        this.reads += 1
        return Array.from({ length: Math.min(3, channel.produced - first + 1) }, (_, at) => {
          const frameNo = channel.pending.frameAt(first + at - channel.sent - 1) ?? 0
          return itemOf(channel, first + at, frameNo)
        })
      },
      onSent: (channel, items) => {
        this.sent.push(...items.map(({ number }) => `${channel.name} ${number}`))
        this.channels.markSent(channel, channel.sent + items.length)
      },
      onFault: (error) => this.faults.push(error),
      onStuck: (hasDelivered) => this.stuck.push(hasDelivered),
    })
    this.delivery.beginEpoch(history, 101)
  }

  readonly #wait: App<never>['deliver'] = (output, { signal }) =>
    new Promise((resolve, reject) => {
      this.calls.push({ output, signal, at: this.clock.now(), resolve, reject })
    })

  /** Frames `from` to `to` produce one output each on `name`, here or on the former primary. */
  produce(name: string, from: number, to: number, isInDoubt = false): void {
    const channel = this.channels.open(name)
    if (channel === undefined) throw new Error('no channel')
    for (let frameNo = from; frameNo <= to; frameNo += 1) {
      const item = itemOf(channel, channel.produced + 1, frameNo)
      this.channels.produce(channel, item)
      if (!isInDoubt) this.delivery.enqueue(item)
    }
    if (isInDoubt) this.delivery.inherit(channel, channel.pending.length)
  }

  get begun(): string[] {
    return this.calls.map(({ output }) => `${output.channel} ${output.number}`)
  }
}

function itemOf(channel: Channel, number: number, frameNo: number) {
  const data = Uint8Array.of(frameNo)
  return createOutputItem(channel, { number, frameNo, digest: 1_000 + frameNo, data })
}
