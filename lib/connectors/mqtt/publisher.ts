/**
 * Publishes outputs at QoS 1. Each member has its own connection for this, which shows whether a
 * standby can reach the broker, and which a paused subscription cannot hold up.
 */

import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import { checksum, encodeEnvelope } from '../../receiver/envelope.js'
import { systemClock } from '../../runtime/clock.js'
import { Deque } from '../../util/deque.js'
import type { Link } from '../connection.js'
import { escapeChannel, propertiesOf, skippedProperty } from './identity.js'
import { MqttLink, type MqttPackage } from './link.js'
import type { MqttConfig } from './options.js'
import { TooLargeAcks } from './too-large-acks.js'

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
  readonly #config: MqttConfig
  readonly #host: ConnectorHost
  readonly #link: MqttLink
  readonly #waiting = new Deque<Job>()
  readonly #running = new Set<Job>()
  readonly #tooLargeAcks = new TooLargeAcks()
  /** By `keyOf`: outputs that the broker has refused as too large, until they are retried. */
  readonly #oversized = new Set<string>()
  /** By channel: why the broker has refused its last output. */
  readonly #refusals = new Map<string, PairError>()
  /** By channel: the cause of a rejection in this turn, which the member may not have seen yet. */
  readonly #justRejected = new Map<string, unknown>()
  #maxRunning = 65_535
  #maxBytes = maxPacketBytes

  constructor(mqtt: MqttPackage, config: MqttConfig, host: ConnectorHost, clientId: string) {
    this.#config = config
    this.#host = host
    this.#link = new MqttLink(mqtt, config, host, { clientId, clean: true })
    this.#link.client.stream.prependListener('data', (chunk) => this.#tooLargeAcks.rewrite(chunk))
    this.ended = this.#link.ended
    void this.ended.then((cause) => {
      for (const job of [...this.#running, ...this.#waiting]) job.reject(cause)
      this.#waiting.clear()
      this.clearRefusals()
    })
  }

  /** Rejects if the broker lacks a feature that the options need. */
  async ready(): Promise<void> {
    const link = this.#link
    const { properties = {} } = await link.accepted
    this.#maxRunning = properties.receiveMaximum ?? this.#maxRunning
    this.#maxBytes = properties.maximumPacketSize ?? this.#maxBytes
    const lacksRetain = this.#config.output?.retain && properties.retainAvailable === false
    if (properties.maximumQoS !== 0 && !lacksRetain) return
    await link.close()
    const feature = lacksRetain ? 'retained messages' : 'QoS 1'
    throw link.refusal(`it does not support ${feature}`, 'change its settings')
  }

  /** Only a primary publishes, so any other member would never learn that a refusal has ended. */
  clearRefusals(): void {
    this.#refusals.clear()
    this.#host.setProblem('publishing', undefined)
  }

  close(): Promise<void> {
    return this.#link.close()
  }

  /** Resolves when the broker has acknowledged the output. */
  publish(output: Output, target: Target, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const cause = this.#justRejected.get(output.channel)
      if (cause !== undefined) return reject(cause)
      this.#waiting.push({ output, target, signal, resolve, reject })
      this.#pump()
    })
  }

  #pump(): void {
    while (this.#running.size < this.#maxRunning && this.#link.client.connected) {
      const job = this.#waiting.shift()
      if (job === undefined) return
      if (job.signal.aborted) this.#rejectFrom(job, job.signal.reason)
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
    const message = Buffer.from(buffer, byteOffset, length)
    this.#running.add(job)
    this.#link.client.publish(topic, message, options, (error, ack) => {
      this.#running.delete(job)
      if (!error) {
        this.#setRefusal(output.channel, undefined)
        job.resolve()
      } else if (this.#tooLargeAcks.take(ack?.messageId) && !isSkipped) {
        this.#oversized.add(keyOf(output))
        this.#rejectFrom(job, new PairError('ERR_HOTPAIR_MESSAGE', 'too large for the broker'))
      } else if ('code' in error && typeof error.code === 'number') {
        const refusal = this.#link.refusal(`it refused an output on ${topic} (${reasonOf(error)})`)
        this.#setRefusal(output.channel, refusal)
        this.#rejectFrom(job, refusal)
      } else this.#rejectFrom(job, this.#link.errorOf(error))
      this.#pump()
    })
  }

  /**
   * Also rejects the later outputs of the channel, even if the broker takes them. A subscriber
   * discards those as a gap, so the member must send them again after this one.
   */
  #rejectFrom(first: Job, cause: unknown): void {
    const { channel, number } = first.output
    const isLater = ({ output }: Job) => output.channel === channel && output.number > number
    if (this.#justRejected.size === 0) systemClock.nextTurn(() => this.#justRejected.clear())
    this.#justRejected.set(channel, cause)
    first.reject(cause)
    for (const job of this.#running) if (isLater(job)) job.reject(cause)
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const job of waiting) {
      if (isLater(job)) job.reject(cause)
      else this.#waiting.push(job)
    }
  }

  #setRefusal(channel: string, refusal: PairError | undefined): void {
    if (refusal && this.#host.role() === 'primary') this.#refusals.set(channel, refusal)
    else if (!this.#refusals.delete(channel)) return
    this.#host.setProblem('publishing', this.#refusals.values().next().value)
  }

  #isTooLarge(output: Output, topic: string): boolean {
    const { data, number, channel, pair } = output
    // The names appear in the user properties and in the envelope.
    const nameBytes = Buffer.byteLength(topic + topic + channel + pair + pair)
    const wasRefused = this.#oversized.size > 0 && this.#oversized.delete(keyOf(output))
    if (!wasRefused && data.length + nameBytes + overheadBytes <= this.#maxBytes) return false
    const limit = wasRefused ? 'message size limit' : `packets of ${this.#maxBytes}`
    const text =
      `output ${number} of channel ${JSON.stringify(channel)} has ${data.length} bytes, too many ` +
      `for the broker's ${limit}; an empty message takes its place`
    this.#host.report(new PairError('ERR_HOTPAIR_MESSAGE', text))
    return true
  }
}

function keyOf({ history, number, channel }: Output): string {
  return `${history} ${number} ${channel}`
}
