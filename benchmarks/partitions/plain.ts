/**
 * The peer: one process without a standby that reads a stream with an ordered consumer and publishes
 * each message to another. It stores no position and sets no header.
 */

import { jetstream } from '@nats-io/jetstream'
import { connect, createInbox, type NatsConnection } from '@nats-io/transport-node'
import { serve } from '../support/serve.js'

export interface Order {
  readonly servers: string
  readonly stream: string
  readonly subject: string
  /** Takes the acknowledgements from one subscription instead of a promise each, as hotpair does. */
  readonly isTuned: boolean
}

/** The same as `inFlight` in a partitions file. */
const window = 1_024

async function forward(connection: NatsConnection, { stream, subject, isTuned }: Order) {
  const client = jetstream(connection)
  const reply = createInbox()
  let pending = 0
  let resume: (() => void) | undefined
  const onAck = () => {
    pending -= 1
    if (pending <= window / 2) resume?.()
  }
  connection.subscribe(reply, { callback: onAck })
  const consumer = await client.consumers.get(stream)
  for await (const { data } of await consumer.consume({ max_messages: window })) {
    pending += 1
    if (isTuned) connection.publish(subject, data, { reply })
    else void client.publish(subject, data).then(onAck)
    if (pending < window) continue
    await new Promise<void>((resolve) => {
      resume = resolve
    })
    resume = undefined
  }
}

serve({
  start: async (order: Order) => void forward(await connect({ servers: order.servers }), order),
})
