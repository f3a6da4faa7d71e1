/**
 * Publishes outputs at QoS 1. Each member has its own connection for this, which shows whether a
 * standby can reach the broker, and which a paused subscription cannot hold up.
 */

import type { ConnectorHost } from '../api/connector.js'
import { PairError, reasonOf } from '../api/errors.js'
import type { Output } from '../api/options.js'
import type { Link } from '../connectors/connection.js'
import { checksum, encodeEnvelope } from '../receiver/envelope.js'
import { Deque } from '../util/deque.js'
import { escapeChannel, propertiesOf, skippedProperty } from './identity.js'
import { MqttLink, type MqttPackage } from './link.js'
import type { MqttConfig } from './options.js'

/** The limit of the protocol. */
const maxPacketBytes = 268_435_455
/** An upper bound for the fixed parts of a packet, its user properties and an envelope. */
const overheadBytes = 400
const noData = new Uint8Array(0)

type Target = NonNullable<MqttConfig['output']>

interface Job {
  readonly output: Output
  readonly target: Target
  readonly signal: AbortSignal
  resolve(): void
  reject(error: unknown): void
}

export class Publisher implements Link {
  readonly ended: Promise<PairError>
  readonly #host: ConnectorHost
  readonly #link: MqttLink
  readonly #waiting = new Deque<Job>()
  readonly #running = new Set<Job>()
  #maxRunning = 65_535
  #maxBytes = maxPacketBytes

  constructor(mqtt: MqttPackage, config: MqttConfig, host: ConnectorHost, clientId: string) {
    this.#host = host
    this.#link = new MqttLink(mqtt, config, { clientId, clean: true })
    this.ended = this.#link.ended
    void this.ended.then((cause) => {
      for (const job of [...this.#running, ...this.#waiting]) job.reject(cause)
      this.#waiting.clear()
      host.setProblem('publishing', undefined)
    })
  }

  async connected(): Promise<this> {
    const { properties } = await this.#link.accepted
    this.#maxRunning = properties?.receiveMaximum ?? this.#maxRunning
    this.#maxBytes = properties?.maximumPacketSize ?? this.#maxBytes
    return this
  }

  close(): Promise<void> {
    return this.#link.close()
  }

  /** Resolves when the broker has acknowledged the output. */
  publish(output: Output, target: Target, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ output, target, signal, resolve, reject })
      this.#pump()
    })
  }

  #pump(): void {
    while (this.#running.size < this.#maxRunning && this.#link.client.connected) {
      const job = this.#waiting.shift()
      if (job === undefined) return
      if (job.signal.aborted) job.reject(job.signal.reason)
      else this.#send(job)
    }
  }

  #send(job: Job): void {
    const { target } = job
    const topic = `${target.topic}/${escapeChannel(job.output.channel)}`
    const userProperties = propertiesOf(job.output)
    const isSkipped = this.#isTooLarge(job.output, topic)
    const output = isSkipped
      ? { ...job.output, data: noData, digest: checksum(noData) }
      : job.output
    if (isSkipped) userProperties[skippedProperty] = 'too-large'
    const { buffer, byteOffset, length } = target.envelope ? encodeEnvelope(output) : output.data
    // An empty retained message would delete the previous one.
    const retain = target.retain && !isSkipped
    const options = { qos: 1, retain, properties: { userProperties } } as const
    this.#running.add(job)
    this.#link.client.publish(topic, Buffer.from(buffer, byteOffset, length), options, (error) => {
      this.#running.delete(job)
      const isRefused = error && 'code' in error && typeof error.code === 'number'
      const refusal = isRefused
        ? this.#link.refusal(`it refused an output on ${topic} (${reasonOf(error)})`)
        : undefined
      if (refusal || !error) this.#host.setProblem('publishing', refusal)
      if (error) job.reject(refusal ?? this.#link.errorOf(error))
      else job.resolve()
      this.#pump()
    })
  }

  #isTooLarge({ data, number, channel, pair }: Output, topic: string): boolean {
    // The names appear in the user properties and in the envelope.
    const nameBytes = Buffer.byteLength(topic + topic + channel + pair + pair)
    if (data.length + nameBytes + overheadBytes <= this.#maxBytes) return false
    const text =
      `output ${number} of channel ${JSON.stringify(channel)} has ${data.length} bytes, too many ` +
      `for the broker's packets of ${this.#maxBytes}; an empty message takes its place`
    this.#host.report(new PairError('ERR_HOTPAIR_MESSAGE', text))
    return true
  }
}
