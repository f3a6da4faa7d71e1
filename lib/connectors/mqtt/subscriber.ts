/**
 * The primary's subscription. Both members use one persistent session, so the broker keeps the
 * messages across a takeover and resends those that were not acknowledged. A message is acknowledged
 * only after the pair has accepted it.
 */

import { createHash, randomBytes } from 'node:crypto'
import type { IConnackPacket, IPublishPacket } from 'mqtt'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { messageSourcePrefix, packMessage, packSkipped } from '../../wire/broker-input.js'
import type { Link } from '../connection.js'
import { isOutputOf } from './identity.js'
import { answerTimeoutMs, keepAliveSeconds, MqttLink, type MqttPackage } from './link.js'
import { isShared, type MqttConfig } from './options.js'

/**
 * Messages that are read but not yet acknowledged, which a takeover may repeat. Reading pauses at
 * either limit, because mosquitto 2.0.11 exceeds the Receive Maximum.
 */
export const maxUnacknowledged = 256
const maxUnacknowledgedBytes = 4 * 1_048_576
const neverExpires = 0xffff_ffff
const puback = 0x40
const pubrec = 0x50
const sendRetained = { always: 0, ifNew: 1, never: 2 } as const
const offerAgainMs = millis(10)
const pingMs = millis((keepAliveSeconds * 1_000) / 2)

/** With an error, the `mqtt` package reads the next packet and leaves the acknowledgement to us. */
const acknowledgeLater = new Error('acknowledged later')

type Timer = ReturnType<typeof systemClock.setTimer>

/** What a primary knows of the session from one connection to the next. */
export interface Session {
  readonly clientId: string
  /** Whether the pair is known to have subscribed before. */
  isExpected: boolean
  /** Whether the state lacks the retained messages. It may be younger than the session. */
  needsRetained: boolean
  /** Whether this primary's last connection was subscribed. */
  wasSubscribed: boolean
}

interface Pending {
  /** Undefined at QoS 0. */
  readonly packetId: number | undefined
  readonly ackType: number
  /** Undefined for an output of this pair. */
  readonly input: Parameters<ConnectorHost['receive']>[0] | undefined
  state: 'offered' | 'accepted' | 'rejected'
}

export class Subscriber implements Link {
  readonly ended: Promise<PairError>
  readonly #config: MqttConfig
  readonly #host: ConnectorHost
  readonly #session: Session
  readonly #link: MqttLink
  readonly #pending = new Deque<Pending>()
  /** With a counter, this identifies the messages that have no ID. */
  readonly #runId = randomBytes(9).toString('base64url')
  #count = 0
  #pendingBytes = 0
  /** The pending messages in the state `'offered'`. */
  #unanswered = 0
  #acks: number[] = []
  /** What acknowledges the message that is being read. */
  #ackType = puback
  /** How long the broker has been silent since SUBSCRIBE; undefined once that is answered. */
  #unansweredMs: number | undefined = 0
  /** Reads the next packet; set while reading is paused. */
  #resume: (() => void) | undefined
  /** Set while a pending message is in the state `'rejected'`. */
  #offerTimer: Timer | undefined
  #pingTimer: Timer
  /** Whether a message has arrived since `#pingTimer` was set. */
  #hasRead = false
  #onAnswered: (() => void) | undefined
  #isStopped = false
  #closed: Promise<void> | undefined

  constructor(mqtt: MqttPackage, config: MqttConfig, host: ConnectorHost, session: Session) {
    this.#config = config
    this.#host = host
    this.#session = session
    const { clientId } = session
    const properties = { sessionExpiryInterval: neverExpires, receiveMaximum: maxUnacknowledged }
    this.#link = new MqttLink(mqtt, config, host, { clientId, clean: false, properties })
    this.#link.client.on('packetreceive', (packet) => {
      if (packet.cmd === 'suback') {
        this.#unansweredMs = undefined
        session.needsRetained = false
      }
      if (packet.cmd !== 'publish') return
      // An inherited session may hold QoS 2 messages. The package would confirm those at once, and
      // keep the only copy in memory. This way it only answers the PUBREL that follows our PUBREC.
      this.#ackType = packet.qos === 2 ? pubrec : puback
      if (packet.qos === 2) packet.qos = 1
    })
    this.#link.client.handleMessage = (packet, next) =>
      this.#onMessage(packet, () => next(acknowledgeLater))
    this.#pingTimer = systemClock.setTimer(pingMs, () => this.#keepAlive())
    this.ended = this.#link.ended
    void this.ended.then(() => {
      this.#stop()
      this.#pingTimer.clear()
      this.#onAnswered?.()
    })
  }

  /** Resolves once the broker has granted every topic filter at QoS 1. */
  async ready(): Promise<void> {
    const link = this.#link
    this.#checkSession(await link.accepted)
    const initial = this.#session.needsRetained ? sendRetained.always : sendRetained.ifNew
    const rh = this.#config.retained === 'initial' ? initial : sendRetained.never
    const subscribing = link.client.subscribeAsync([...this.#config.topics], { qos: 1, rh }).then(
      (granted) => granted.find(({ qos }) => qos !== 1)?.topic,
      (error) => `${this.#config.topics.join(', ')} (${reasonOf(error)})`,
    )
    const refused = await Promise.race([subscribing, this.ended])
    this.#session.wasSubscribed = refused === undefined
    this.#session.isExpected ||= this.#session.wasSubscribed
    if (refused === undefined) return
    if (typeof refused !== 'string' || !link.client.connected) throw await this.ended
    // Messages for the granted filters may be pending, and would repeat on every attempt.
    await this.close()
    throw link.refusal(`it does not grant QoS 1 for ${refused}`)
  }

  #checkSession({ sessionPresent, properties }: IConnackPacket): void {
    const { isExpected, wasSubscribed } = this.#session
    if (isExpected && !sessionPresent) {
      const text =
        'the MQTT broker has no session for this pair, so messages published since the last ' +
        'connection are lost; turn on its persistence, and do not let sessions expire'
      this.#host.report(new PairError('ERR_HOTPAIR_INPUTS_LOST', text))
    } else if (wasSubscribed && this.#config.topics.some(isShared)) {
      const text =
        'if the MQTT broker has restarted, messages for $share filters may have been lost since then; ' +
        'use plain filters'
      this.#host.report(new PairError('ERR_HOTPAIR_INPUTS_LOST', text))
    }
    const seconds = properties?.sessionExpiryInterval ?? neverExpires
    if (seconds === neverExpires || wasSubscribed) return
    const text = `the MQTT broker keeps the pair's session for ${seconds} s, so a longer outage loses messages`
    this.#host.report(new PairError('ERR_HOTPAIR_CONNECTOR_SETTINGS', text))
  }

  /** Takes no more messages, and acknowledges those that the pair still accepts. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#stop()
    if (this.#unanswered > 0 && this.#link.client.connected) {
      await new Promise<void>((resolve) => {
        this.#onAnswered = resolve
      })
    }
    this.#flush()
    await this.#link.close()
  }

  /** Later messages are read and discarded. The broker resends them on the next connection. */
  #stop(): void {
    this.#isStopped = true
    this.#offerTimer?.clear()
    this.#resume?.()
    this.#resume = undefined
  }

  /**
   * An answer waits behind the unread messages, so the `mqtt` package would give up on a healthy broker
   * during back-pressure or a backlog.
   */
  #keepAlive(): void {
    const { client } = this.#link
    if ((this.#hasRead || this.#resume) && client.connected && client.stream.writable) {
      client.reschedulePing(true)
      client.sendPing()
    } else if (this.#unansweredMs !== undefined) {
      this.#unansweredMs += pingMs
      if (this.#unansweredMs >= answerTimeoutMs) {
        this.#link.fail(this.#link.errorOf('it does not answer the subscription'))
      }
    }
    this.#hasRead = false
    this.#pingTimer = systemClock.setTimer(pingMs, () => this.#keepAlive())
  }

  #onMessage(packet: IPublishPacket, next: () => void): void {
    this.#hasRead = true
    if (this.#isStopped) return next()
    const packetId = packet.qos > 0 ? packet.messageId : undefined
    const input = this.#inputOf(packet)
    const pending: Pending = { packetId, ackType: this.#ackType, input, state: 'offered' }
    this.#pending.push(pending)
    this.#pendingBytes += pending.input?.data.length ?? 0
    this.#offer(pending)
    if (this.#mustPause && !this.#isStopped) this.#resume = next
    else next()
  }

  get #mustPause(): boolean {
    return (
      this.#offerTimer !== undefined ||
      this.#pending.length >= maxUnacknowledged ||
      this.#pendingBytes >= maxUnacknowledgedBytes
    )
  }

  #inputOf(packet: IPublishPacket): Pending['input'] {
    const { topic, payload, properties } = packet
    const userProperties = properties?.userProperties ?? {}
    // An output that matches a filter would otherwise come back as an input, without end.
    if (isOutputOf(packet, { pair: this.#host.pair, prefix: this.#config.output?.topic }))
      return undefined
    const data = Buffer.isBuffer(payload) ? payload : Buffer.from(payload)
    const packed = this.#pack(packet, data)
    const source = messageSourcePrefix + this.#idOf({ topic, data, userProperties })
    return { data: packed, source, seq: 1 }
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

  #offer(pending: Pending): void {
    pending.state = 'offered'
    this.#unanswered += 1
    const answer = {
      resolve: () => this.#onAnswer(pending, 'accepted'),
      reject: () => this.#onAnswer(pending, 'rejected'),
    }
    if (pending.input === undefined) answer.resolve()
    else this.#host.receive(pending.input, answer)
  }

  #onAnswer(pending: Pending, state: 'accepted' | 'rejected'): void {
    pending.state = state
    this.#unanswered -= 1
    if (state === 'accepted') this.#acknowledge()
    else if (!this.#isStopped) {
      this.#offerTimer ??= systemClock.setTimer(offerAgainMs, () => this.#offerAgain())
    }
    if (this.#unanswered === 0) this.#onAnswered?.()
  }

  /**
   * The member rejects inputs while its queue is full, and while its role changes. Reconnecting
   * instead would make the broker resend the earlier messages, which the queue still holds.
   */
  #offerAgain(): void {
    this.#offerTimer = undefined
    for (const pending of [...this.#pending]) {
      if (this.#offerTimer !== undefined) return
      if (pending.state === 'rejected') this.#offer(pending)
    }
    this.#resumeIfRoom()
  }

  /** MQTT requires acknowledgements in the order of the messages. */
  #acknowledge(): void {
    for (let first = this.#pending.first; first?.state === 'accepted';) {
      const { packetId, ackType, input } = first
      this.#pending.shift()
      first = this.#pending.first
      this.#pendingBytes -= input?.data.length ?? 0
      if (packetId === undefined) continue
      if (this.#acks.length === 0) systemClock.defer(() => this.#flush())
      this.#acks.push(ackType, 2, packetId >> 8, packetId & 0xff)
    }
    this.#resumeIfRoom()
  }

  #resumeIfRoom(): void {
    const resume = this.#resume
    if (resume === undefined || this.#mustPause) return
    this.#resume = undefined
    systemClock.defer(resume)
  }

  #flush(): void {
    const { stream } = this.#link.client
    if (this.#acks.length > 0 && stream.writable) stream.write(Buffer.from(this.#acks))
    this.#acks = []
  }
}
