/** The broker, producer and consumer around each connector's example. */

import { setTimeout as sleep } from 'node:timers/promises'
import { jetstream } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { envelopeOf } from 'hotpair/mqtt'
import { createReceiver } from 'hotpair/receiver'
import { connectAsync } from 'mqtt'
import { expectedOutputs } from '../demo/oracle.js'
import { flights, loadRecords } from '../demo/records.js'
import { startMosquitto, startNats } from './servers.js'

export interface Traffic {
  /** The example's file name without its extension. */
  readonly program: string
  readonly broker: string
  readonly inputs: number
  readonly expected: readonly string[]
  readonly received: readonly string[]
  /** Resolves once the broker keeps the inputs for the pair. */
  ready(): Promise<unknown>
  send(index: number): Promise<unknown>
  close(): Promise<void>
}

function record(received: string[], text: string): void {
  received.push(text)
  console.log(`output ${received.length}: ${text}`)
}

export async function mqttTraffic(): Promise<Traffic> {
  const server = await startMosquitto('sys_interval 1')
  const client = await connectAsync(`mqtt://${server.address}`, { protocolVersion: 5 })
  const received: string[] = []
  // MQTT delivers at least once, so a subscriber removes the duplicates of a failover.
  const receiver = createReceiver()
  let subscriptions = 0
  client.on('message', (topic, payload, packet) => {
    if (topic.startsWith('$SYS')) subscriptions = Number(payload.toString())
    else if (receiver.take(envelopeOf(packet)).type === 'new') record(received, payload.toString())
  })
  await client.subscribeAsync(['alarms/#', '$SYS/broker/subscriptions/count'], { qos: 1 })
  const expected = Array.from({ length: 11 }, (_, index) => {
    const state = index % 2 === 0 ? 'high' : 'normal'
    return `tanks/1 is ${state} at reading ${50 * (index + 1) + 1}`
  })
  return {
    program: 'mqtt-alarms',
    broker: server.address,
    inputs: 600,
    expected,
    received,
    async ready() {
      // A broker keeps messages only from the pair's first subscription on.
      for (let tries = 0; subscriptions < 3 && tries < 1_000; tries += 1) await sleep(20)
    },
    async send(index) {
      const reading = { at: index, level: Math.floor(index / 50) % 2 === 0 ? 40 : 95 }
      await client.publishAsync('tanks/1', JSON.stringify(reading), { qos: 1 })
      await sleep(2)
    },
    close: () => client.endAsync(true).then(() => server.close()),
  }
}

export async function natsTraffic(): Promise<Traffic> {
  const records = loadRecords(flights()).slice(0, 200)
  const [server] = await startNats()
  if (server === undefined) throw new Error('no server was started')
  const connection = await connect({ servers: server.address })
  const client = jetstream(connection)
  const received: string[] = []
  const consume = async () => {
    const consumer = await client.consumers.get('found_outlier').catch(() => undefined)
    if (consumer === undefined) return void setTimeout(consume, 50)
    // The stream has each output once, so a consumer needs no deduplication.
    await consumer.consume({ callback: (message) => record(received, message.string()) })
  }
  return {
    program: 'nats-statistics',
    broker: server.address,
    inputs: records.length,
    expected: expectedOutputs(records),
    received,
    ready: consume,
    send: (index) => client.publish('records.flight', records[index]).then(() => sleep(5)),
    close: () => connection.close().then(() => server.close()),
  }
}
