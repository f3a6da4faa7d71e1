/**
 * The primary's subscription. Both members use one persistent session, so the broker keeps the
 * messages across a takeover and resends those that were not acknowledged. A message is acknowledged
 * only after the pair has accepted it.
 */

import { createHash, randomBytes } from 'node:crypto'
import type { IPublishPacket } from 'mqtt'
import type { ConnectorHost } from '../api/connector.js'
import { PairError, reasonOf } from '../api/errors.js'
import type { Link } from '../connectors/connection.js'
import { systemClock } from '../runtime/clock.js'
import { messageSourcePrefix, packMessage, packSkipped } from '../server/replica/broker-input.js'
import { Deque } from '../util/deque.js'
import { propertyNames } from './identity.js'
import { MqttLink, type MqttPackage } from './link.js'
import type { MqttConfig } from './options.js'

/** Messages that are not yet acknowledged. This also bounds the duplicates of one takeover. */
export const maxUnacknowledged = 256
const maxUnacknowledgedBytes = 4 * 1_048_576
const neverExpires = 0xffff_ffff

/** With an error, the `mqtt` package reads the next packet and leaves the acknowledgement to us. */
const acknowledgeLater = new Error('acknowledged later')

interface Pending {
  /** Undefined at QoS 0. */
  readonly packetId: number | undefined
  readonly bytes: number
  isAccepted: boolean
}

export class Subscriber implements Link {
  readonly ended: Promise<PairError>
  readonly #config: MqttConfig
  readonly #host: ConnectorHost
  readonly #link: MqttLink
  readonly #pending = new Deque<Pending>()
  /** With a counter, this identifies the messages that have no ID. */
  readonly #runId = randomBytes(9).toString('base64url')
  #count = 0
  #pendingBytes = 0
  #acks: number[] = []
  /** Reads the next packet; set while too many are pending. */
  #resume: (() => void) | undefined
  #onDrained: (() => void) | undefined
  #isStopped = false
  #isBroken = false

  constructor(mqtt: MqttPackage, config: MqttConfig, host: ConnectorHost, clientId: string) {
    this.#config = config
    this.#host = host
    const properties = { sessionExpiryInterval: neverExpires, receiveMaximum: maxUnacknowledged }
    this.#link = new MqttLink(mqtt, config, { clientId, clean: false, properties })
    this.#link.client.handleMessage = (packet, next) =>
      this.#onMessage(packet, () => next(acknowledgeLater))
    this.ended = this.#link.ended
  }

  /** Resolves once the broker has granted every topic filter at QoS 1. */
  async subscribe(): Promise<this> {
    const link = this.#link
    const hadMessages = this.#host.hasMessages()
    const { sessionPresent } = await link.accepted
    if (hadMessages && !sessionPresent) {
      const text =
        'the MQTT broker has no session for this pair, so messages published since the last ' +
        'connection are lost; turn on its persistence, and do not let sessions expire'
      this.#host.report(new PairError('ERR_HOTPAIR_INPUTS_LOST', text))
    }
    // With retain handling 1, the broker sends retained messages only for a new subscription.
    const rh = this.#config.retained === 'initial' ? 1 : 2
    const subscribing = link.client.subscribeAsync([...this.#config.topics], { qos: 1, rh }).then(
      (granted) => granted.find(({ qos }) => qos !== 1)?.topic,
      (error) => `${this.#config.topics.join(', ')} (${reasonOf(error)})`,
    )
    const refused = await Promise.race([subscribing, this.ended])
    if (refused === undefined) return this
    if (typeof refused === 'string' && link.client.connected) {
      link.fail(link.refusal(`it does not grant QoS 1 for ${refused}`))
    }
    throw await this.ended
  }

  /** Takes no more messages, and acknowledges those that the pair still accepts. */
  async close(): Promise<void> {
    this.#isStopped = true
    this.#resume?.()
    this.#resume = undefined
    if (this.#pending.length > 0 && !this.#isBroken) {
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
        void this.ended.then(() => resolve())
      })
    }
    this.#flush()
    await this.#link.close()
  }

  #onMessage(packet: IPublishPacket, next: () => void): void {
    if (this.#isStopped) return next()
    const { topic, payload, qos, messageId, properties } = packet
    const data = Buffer.isBuffer(payload) ? payload : Buffer.from(payload)
    const packetId = qos > 0 ? messageId : undefined
    const pending = { packetId, bytes: data.length, isAccepted: false }
    this.#pending.push(pending)
    this.#pendingBytes += data.length
    const answer = {
      resolve: () => this.#onAccepted(pending),
      reject: (error: Error) => this.#onRejected(error),
    }
    const userProperties = properties?.userProperties ?? {}
    // An output that matches a filter would otherwise come back as an input, without end.
    if (userProperties[propertyNames.pair] === this.#host.pair) answer.resolve()
    else {
      const source = messageSourcePrefix + this.#idOf({ topic, data, userProperties })
      this.#host.receive({ data: this.#pack(packet, data), source, seq: 1 }, answer)
    }
    if (this.#isFull && !this.#isStopped) this.#resume = next
    else next()
  }

  get #isFull(): boolean {
    return this.#pending.length > maxUnacknowledged || this.#pendingBytes > maxUnacknowledgedBytes
  }

  #pack({ topic, retain }: IPublishPacket, payload: Buffer): Uint8Array {
    const { inputBytes } = this.#host
    return (
      packMessage({ topic, payload, isRetained: retain }, inputBytes) ??
      packSkipped(
        `a message of ${payload.length} bytes exceeds limits.inputBytes = ${inputBytes} ` +
          `and was skipped; its topic is ${JSON.stringify(topic)}`,
      )
    )
  }

  #idOf(message: Parameters<NonNullable<MqttConfig['messageId']>>[0]): string {
    try {
      const id: unknown = this.#config.messageId?.(message)
      if ((typeof id === 'string' && id !== '') || Number.isFinite(id)) {
        return createHash('sha256')
          .update(`${message.topic}\0${id}`)
          .digest('base64url')
          .slice(0, 22)
      }
      // An unhandled rejection would end the process.
      if (id instanceof Promise) id.catch(() => {})
      if (id !== undefined) throw new TypeError('it must return a string, a number or undefined')
    } catch (cause) {
      const text =
        `messageId failed for a message on ${JSON.stringify(message.topic)}, ` +
        `which is processed without an ID: ${reasonOf(cause)}`
      this.#host.report(new PairError('ERR_HOTPAIR_MESSAGE', text, { cause }))
    }
    this.#count += 1
    return `${this.#runId}.${this.#count}`
  }

  /** MQTT requires acknowledgements in the order of the messages. */
  #onAccepted(accepted: Pending): void {
    accepted.isAccepted = true
    for (let first = this.#pending.first; first?.isAccepted; first = this.#pending.first) {
      this.#pending.shift()
      this.#pendingBytes -= first.bytes
      if (first.packetId === undefined) continue
      if (this.#acks.length === 0) systemClock.defer(() => this.#flush())
      // A PUBACK packet.
      this.#acks.push(0x40, 2, first.packetId >> 8, first.packetId & 0xff)
    }
    if (this.#pending.length === 0) this.#onDrained?.()
    const resume = this.#resume
    if (resume === undefined || this.#isFull) return
    this.#resume = undefined
    systemClock.defer(resume)
  }

  /** The broker resends this message and all later ones on the next connection. */
  #onRejected(error: Error): void {
    if (this.#isBroken) return
    this.#isStopped = true
    this.#isBroken = true
    this.#onDrained?.()
    if (this.#host.role() !== 'primary') return
    this.#flush()
    this.#link.fail(this.#link.errorOf(`reconnecting after a rejected input (${error.message})`))
  }

  #flush(): void {
    const { stream } = this.#link.client
    if (this.#acks.length > 0 && stream.writable) stream.write(Buffer.from(this.#acks))
    this.#acks = []
  }
}
