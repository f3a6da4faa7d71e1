/**
 * Pulls from one consumer of the input stream. The client package's own loop cannot be paused by bytes
 * and count together, and costs several promises per message.
 */

import { randomBytes } from 'node:crypto'
import type { ConsumerInfo } from '@nats-io/jetstream'
import type { Msg } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { replyError } from './errors.js'
import type { NatsLink } from './link.js'
import { packDelivered, placementIn } from './message.js'
import type { NatsConfig } from './options.js'
import { currentSource, type Start } from './position.js'

/** One request. The next is made once no more than this is waiting for the pair. */
const batchMessages = 512
const batchBytes = 2 * 1_048_576
/** Room for the subjects of a message that has the largest payload. */
const subjectBytes = 65_536
const heartbeatMs = millis(1_000)
/** Counted in checks and not in time, so that a stall of this process drops no consumer. */
const maxSilentChecks = 3
/** After so many heartbeats without a message, the consumer is compared with its stream. */
const heartbeatsPerAudit = 4
/** Twice what a server can store as one message. */
const maxRequestBytes = 128 * 1_048_576
const requestLifeMs = 30_000
/** A standby whose consumer is this far behind the position starts a new one. */
const maxBehind = 16 * batchMessages
const nanosPerMs = 1e6

interface ConsumerParts {
  readonly link: NatsLink
  readonly host: ConnectorHost
  readonly config: NatsConfig
  readonly start: Start
}

export class Consumer {
  readonly #parts: ConsumerParts
  readonly #inbox: string
  readonly #info: ConsumerInfo
  readonly #batch: number
  #requestBytes: number
  #nextSeq: number
  /** When the broker stored the message before `#nextSeq`. */
  #previousTime: number | undefined
  #requestNo = 0
  /** Messages that the open request may still bring; 0 if there is none. */
  #requested = 0
  #pendingCount = 0
  #pendingBytes = 0
  #silentChecks = 0
  #idleHeartbeats = 0
  /** The message that the stream had at the last audit, but that had not arrived. */
  #overdueSeq: number | undefined
  /** It has delivered a message, or has shown that it works while there was none. */
  #hasWorked = false
  #timer: Timer | undefined
  #end: ((error?: unknown) => void) | undefined

  static async create(parts: ConsumerParts): Promise<Consumer> {
    const { link, host, start } = parts
    const { name, consumer_limits: limits } = start.info.config
    const { AckPolicy, DeliverPolicy } = link.packages.jetstream
    const life = requestLifeMs * nanosPerMs
    const info = await link.manager.consumers.add(name, {
      name: `hotpair-${host.member}-${randomBytes(8).toString('hex')}`,
      ack_policy: AckPolicy.None,
      deliver_policy: DeliverPolicy.StartSequence,
      opt_start_seq: start.seq,
      inactive_threshold: Math.min(life, limits?.inactive_threshold || life),
      mem_storage: true,
      num_replicas: 1,
    })
    return new Consumer(parts, info)
  }

  private constructor(parts: ConsumerParts, info: ConsumerInfo) {
    this.#parts = parts
    this.#info = info
    this.#inbox = parts.link.createInbox()
    this.#nextSeq = parts.start.seq
    this.#previousTime = parts.start.previousTime
    // The server fills in its `max_request_batch`.
    this.#batch = Math.min(batchMessages, info.config.max_batch || batchMessages)
    this.#requestBytes = Math.max(batchBytes, parts.link.maxBytes + subjectBytes)
  }

  /** If this fails, the broker removes the consumer once it is inactive. */
  delete(): void {
    const { connection } = this.#parts.link
    if (!connection.isClosed()) connection.publish(this.#subjectOf('DELETE'))
  }

  /** Resolves when the consumer is no longer usable, or rejects if an operator should know why. */
  run(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const subscription = this.#parts.link.connection.subscribe(`${this.#inbox}.*`, {
        callback: (error, message) => (error ? this.#end?.(error) : this.#onMessage(message)),
      })
      const abort = () => this.#end?.()
      signal.addEventListener('abort', abort)
      this.#end = (error) => {
        this.#end = undefined
        this.#timer?.clear()
        signal.removeEventListener('abort', abort)
        subscription.unsubscribe()
        if (error === undefined) resolve()
        else reject(error)
      }
      this.#scheduleCheck()
      this.#pull()
    })
  }

  #subjectOf(operation: 'DELETE' | 'MSG.NEXT'): string {
    return `${this.#parts.link.api}.CONSUMER.${operation}.${this.#info.stream_name}.${this.#info.name}`
  }

  #pull(): void {
    const { link } = this.#parts
    if (this.#requested > 0 || this.#end === undefined || link.connection.isClosed()) return
    if (this.#pendingCount > batchMessages || this.#pendingBytes > batchBytes) return
    this.#requested = this.#batch
    this.#requestNo += 1
    this.#silentChecks = 0
    const request = {
      batch: this.#batch,
      max_bytes: this.#requestBytes,
      expires: requestLifeMs * nanosPerMs,
      idle_heartbeat: heartbeatMs * nanosPerMs,
    }
    const reply = `${this.#inbox}.${this.#requestNo}`
    link.connection.publish(this.#subjectOf('MSG.NEXT'), JSON.stringify(request), { reply })
  }

  #onMessage(message: Msg): void {
    if (this.#end === undefined) return
    const { host, start } = this.#parts
    const { reply } = message
    this.#silentChecks = 0
    if (!reply) return this.#onStatus(message)
    const placement = placementIn(reply)
    const { seq } = placement
    // `findStart` tells a lost delivery from a hole in the stream.
    if (seq !== this.#nextSeq)
      return this.#restart(`its consumer has passed over message ${this.#nextSeq}`)
    this.#onWorking()
    this.#idleHeartbeats = 0
    this.#nextSeq += 1
    this.#requested -= 1
    if (seq > (host.position(start.source) ?? 0)) {
      this.#submit(packDelivered(this.#parts, message, placement, this.#previousTime), seq)
    }
    this.#previousTime = placement.time
    this.#pull()
  }

  #submit(data: Uint8Array, seq: number): void {
    const { host, start } = this.#parts
    const bytes = data.length
    this.#pendingCount += 1
    this.#pendingBytes += bytes
    const resolve = () => {
      this.#pendingCount -= 1
      this.#pendingBytes -= bytes
      this.#pull()
    }
    host.receive({ data, source: start.source, seq }, { resolve, reject: this.#onRejected })
  }

  readonly #onRejected = (): void => this.#end?.()

  #onStatus({ subject, headers }: Msg): void {
    if (subject !== `${this.#inbox}.${this.#requestNo}` || this.#requested === 0) return
    const { code, description = '' } = headers ?? {}
    if (code === 100) return this.#onHeartbeat(headers)
    const isFull = /Exceeds MaxBytes/.test(description) && this.#requestBytes < maxRequestBytes
    if (code === 408 || isFull || /Batch Completed/.test(description)) {
      // The message was stored under a higher `max_payload` than this server's.
      if (isFull && this.#requested === this.#batch) this.#requestBytes *= 2
      this.#requested = 0
      return this.#pull()
    }
    const text = `a pull got the status ${code} ${description}`.trim()
    const isRoutine =
      code === 503 || /Consumer Deleted|Leadership Change|Shutdown/.test(description)
    if (isRoutine) this.#restart(text)
    else this.#end?.(replyError(text, code))
  }

  #onHeartbeat(headers: Msg['headers']): void {
    const delivered = Number(headers?.get('Nats-Last-Consumer'))
    // A purge moves the consumer on without a delivery.
    const passed = Number(headers?.get('Nats-Last-Stream'))
    if (delivered > this.#nextSeq - this.#parts.start.seq || passed >= this.#nextSeq) {
      return this.#restart(`message ${this.#nextSeq} was sent but has not arrived`)
    }
    if (this.#info.num_pending === 0) this.#onWorking()
    this.#idleHeartbeats += 1
    if (this.#idleHeartbeats % heartbeatsPerAudit === 0)
      this.#audit().catch((error) => this.#end?.(error))
  }

  /** Heartbeats go on while a consumer is paused or stuck, or its stream has lost its leader or its end. */
  async #audit(): Promise<void> {
    const { link, host, start } = this.#parts
    const seq = this.#nextSeq
    const position = host.position(start.source) ?? 0
    const time = host.brokerTime(start.source)
    // The pair has accepted another message under the last number that this consumer has seen.
    if (position === seq - 1 && time !== undefined && time !== this.#previousTime)
      return this.#end?.()
    const last = (await link.findStream(this.#info.stream_name))?.state.last_seq ?? 0
    if (last < Math.max(position, seq - 1)) return this.#end?.()
    if (last < this.#nextSeq) return
    if (this.#overdueSeq === seq) throw new Error(`its consumer does not deliver message ${seq}`)
    this.#overdueSeq = seq
  }

  /** A new consumer usually helps, so `cause` is reported only if this one has never worked. */
  #restart(cause: string): void {
    this.#end?.(this.#hasWorked ? undefined : new Error(cause))
  }

  #onWorking(): void {
    if (!this.#hasWorked) this.#parts.host.setProblem('input', undefined)
    this.#hasWorked = true
  }

  #scheduleCheck(): void {
    this.#timer = systemClock.setTimer(heartbeatMs, () => {
      const { host, start, config } = this.#parts
      this.#scheduleCheck()
      if (this.#requested > 0) this.#silentChecks += 1
      if (this.#silentChecks >= maxSilentChecks)
        return this.#restart('its consumer does not answer')
      const position = host.position(start.source)
      const ahead = this.#nextSeq - 1 - (position ?? start.seq - 1)
      // The state was replaced by an older one, or the primary has begun another source.
      const isRolledBack = ahead > 0 && this.#pendingCount === 0
      const current = currentSource(host, config.input?.stream ?? '')?.name
      const isSuperseded =
        position === undefined ? host.role() !== 'primary' : current !== start.source
      if (isRolledBack || isSuperseded || -ahead > maxBehind) this.#end?.()
    })
  }
}
