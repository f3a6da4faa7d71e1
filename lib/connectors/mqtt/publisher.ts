/**
 * Publishes outputs at QoS 1. Each member has its own connection for this, which shows whether a
 * standby can reach the broker, and which a paused subscription cannot hold up.
 */

import type { IConnackPacket } from 'mqtt'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import { checksum, encodeEnvelope } from '../../receiver/envelope.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import type { Link } from '../connection.js'
import type { Fence } from './fence.js'
import { escapeChannel, propertiesOf, skippedProperty } from './identity.js'
import { answerTimeoutMs, type MqttLink } from './link.js'
import { isShared, type MqttConfig } from './options.js'
import { TooLargeAcks } from './too-large-acks.js'

/** The limit of the protocol. */
const maxPacketBytes = 268_435_455
/** An upper bound for the fixed parts of a packet, its user properties and an envelope. */
const overheadBytes = 400
const checkGateMs = millis(10)
const noData = new Uint8Array(0)

type Target = NonNullable<MqttConfig['output']>

type Timer = ReturnType<typeof systemClock.setTimer>

/** What outlives a connection. */
interface Owner {
  readonly host: ConnectorHost
  readonly fence: Fence
  /** Sets why the last output of `channel` has failed, or clears that. */
  setFailure(channel: string, failure: PairError | undefined): void
}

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
  readonly #owner: Owner
  readonly #link: MqttLink
  readonly #waiting = new Deque<Job>()
  readonly #running = new Set<Job>()
  readonly #tooLargeAcks = new TooLargeAcks()
  /** By `keyOf`: outputs that the broker has refused as too large, until they are retried. */
  readonly #oversized = new Set<string>()
  /** By channel: the cause of a rejection in this turn, which the member may not have seen yet. */
  readonly #justRejected = new Map<string, unknown>()
  #maxRunning = 65_535
  #maxBytes = maxPacketBytes
  /** Set while outputs wait for the gate or the fence. */
  #gateTimer: Timer | undefined
  #answerTimer: Timer | undefined

  constructor(link: MqttLink, config: MqttConfig, owner: Owner) {
    this.#config = config
    this.#host = owner.host
    this.#owner = owner
    this.#link = link
    this.#link.client.stream.prependListener('data', (chunk) => this.#tooLargeAcks.rewrite(chunk))
    this.ended = this.#link.ended
    void this.ended.then((cause) => {
      this.#gateTimer?.clear()
      this.#answerTimer?.clear()
      // Some brokers refuse an output by disconnecting, so a new connection proves nothing.
      for (const { output } of this.#running) owner.setFailure(output.channel, cause)
      for (const job of [...this.#running, ...this.#waiting]) job.reject(cause)
      this.#waiting.clear()
    })
  }

  /** Rejects if the broker lacks a feature that the options need. */
  async ready(): Promise<void> {
    const link = this.#link
    const { properties = {} } = await link.accepted
    this.#maxRunning = properties.receiveMaximum ?? this.#maxRunning
    this.#maxBytes = properties.maximumPacketSize ?? this.#maxBytes
    const feature = missingFeature(this.#config, properties)
    if (feature === undefined) return
    await link.close()
    throw link.refusal(`it does not support ${feature}`, 'change its settings')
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
      const job = this.#waiting.first
      if (job === undefined || !(job.signal.aborted || this.#maySend())) return
      this.#waiting.shift()
      if (job.signal.aborted) this.#rejectFrom(job, job.signal.reason)
      else this.#send(job)
    }
  }

  /** If it returns false, `#pump` is called again later. */
  #maySend(): boolean {
    const { fence } = this.#owner
    if (this.#host.maySend()) {
      if (!fence.isNeeded) return true
      fence.attempt(this.#link, () => this.#pump())
    }
    this.#gateTimer ??= systemClock.setTimer(checkGateMs, () => {
      this.#gateTimer = undefined
      this.#pump()
    })
    return false
  }

  /** MQTT allows a message to be sent again only on a new connection. */
  #expectAnswer(): void {
    if (this.#answerTimer) return
    const [oldest] = this.#running
    if (oldest === undefined) return
    this.#answerTimer = systemClock.setTimer(answerTimeoutMs, () => {
      this.#answerTimer = undefined
      if (!this.#running.has(oldest)) return this.#expectAnswer()
      this.#link.fail(this.#link.errorOf('it does not acknowledge an output'))
    })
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
    this.#expectAnswer()
    this.#link.client.publish(topic, message, options, (error, ack) => {
      this.#running.delete(job)
      if (!error) {
        this.#owner.setFailure(output.channel, undefined)
        job.resolve()
      } else if (this.#tooLargeAcks.take(ack?.messageId) && !isSkipped) {
        this.#oversized.add(keyOf(output))
        this.#rejectFrom(job, new PairError('ERR_HOTPAIR_MESSAGE', 'too large for the broker'))
      } else if ('code' in error && typeof error.code === 'number') {
        const refusal = this.#link.refusal(`it refused an output on ${topic} (${reasonOf(error)})`)
        this.#owner.setFailure(output.channel, refusal)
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

function missingFeature(
  { topics, output }: MqttConfig,
  offered: NonNullable<IConnackPacket['properties']>,
): string | undefined {
  if (offered.maximumQoS === 0) return 'QoS 1'
  if (offered.retainAvailable === false && output?.retain) return 'retained messages'
  if (offered.sharedSubscriptionAvailable === false && topics.some(isShared))
    return '$share filters'
  const hasWildcard = topics.some((filter) => /[+#]/.test(filter))
  return offered.wildcardSubscriptionAvailable === false && hasWildcard ? 'wildcards' : undefined
}

function keyOf({ history, number, channel }: Output): string {
  return `${history} ${number} ${channel}`
}
