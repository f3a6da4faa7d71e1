/** The process of a publisher and its subscribers, through `hotpair/client` or through ioredis. */

import { connect } from 'hotpair/client'
import { Redis } from 'ioredis'
import { value } from '../data/work.js'
import { serve } from '../support/serve.js'
import type { store } from './store.js'

export interface Audience {
  readonly connections: number
  /** Over all connections. */
  readonly subscribers: number
  /** Each subscriber has a topic of its own, and one command publishes to them all. */
  readonly hasOwnTopics?: boolean
}

const topic = 'all'

let publish: () => Promise<unknown>
let subscriberCount = 0
let missing = 0
let onComplete = () => {}

function onEvent(received: unknown): void {
  if (received !== value) throw new Error('an event was altered')
  if (--missing === 0) onComplete()
}

async function read(events: AsyncIterable<unknown>): Promise<void> {
  for await (const event of events) onEvent(event)
}

serve({
  async hotpair({
    endpoints,
    connections,
    subscribers,
    hasOwnTopics,
  }: Audience & { endpoints: readonly string[] }) {
    const open = () => connect<typeof store>({ endpoints })
    for (let connection = 0; connection < connections; connection++) {
      const client = await open()
      for (let index = connection; index < subscribers; index += connections) {
        void read(client.subscribe(hasOwnTopics ? `user/${index}` : topic))
      }
      // The subscriptions have started once a later call is answered.
      await client.call('notify', { count: 0, value })
    }
    const publisher = await open()
    subscriberCount = subscribers
    publish = () =>
      hasOwnTopics
        ? publisher.call('notify', { count: subscribers, value })
        : publisher.call('publish', { topic, value })
  },
  async redis({ port, connections }: Audience & { port: number }) {
    for (let connection = 0; connection < connections; connection++) {
      await new Redis(port, '127.0.0.1')
        .on('message', (_topic, text) => onEvent(text))
        .subscribe(topic)
    }
    const publisher = new Redis(port, '127.0.0.1', { enableAutoPipelining: true })
    subscriberCount = connections
    publish = () => publisher.publish(topic, value)
  },
  /** Each round publishes `burst` times and waits for all deliveries. Returns those per second. */
  async deliver({ rounds, burst }: Record<'rounds' | 'burst', number>) {
    const began = performance.now()
    for (let round = 0; round < rounds; round++) {
      missing = burst * subscriberCount
      const complete = new Promise<void>((resolve) => {
        onComplete = resolve
      })
      await Promise.all([complete, ...Array.from({ length: burst }, publish)])
    }
    return (1_000 * rounds * burst * subscriberCount) / (performance.now() - began)
  },
})
