/**
 * Reads the input stream on both members, each with its own consumer that starts after the
 * replicated position. Nothing is acknowledged to the broker, so a takeover needs nothing from it.
 *
 * Whatever goes wrong, the remedy is the same: drop the consumer and start again from the position.
 */

import { randomBytes } from 'node:crypto'
import type { Msg } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { Retry } from '../connection.js'
import type { NatsLink } from './link.js'
import type { NatsConfig, NatsInput } from './options.js'
import { currentSource, findStart, packStored, type Start } from './position.js'

/** One request. The next is made once no more than this is waiting for the pair. */
const batchMessages = 512
const batchBytes = 2 * 1_048_576
/** Room for the subjects of a message that has the largest payload. */
const subjectBytes = 65_536
const heartbeatMs = millis(1_000)
/** Counted in checks and not in time, so that a stall of this process drops no consumer. */
const maxSilentChecks = 3
const requestLifeMs = 30_000
/** A standby whose consumer is this far behind the position starts a new one. */
const maxBehind = 16 * batchMessages
const nanosPerMs = 1e6

export class Reader {
  readonly #host: ConnectorHost
  readonly #config: NatsConfig
  readonly #input: NatsInput
  #run:
    | { readonly link: NatsLink; readonly role: string; readonly abort: AbortController }
    | undefined
  #isConsuming = false

  constructor(host: ConnectorHost, config: NatsConfig, input: NatsInput) {
    this.#host = host
    this.#config = config
    this.#input = input
  }

  /** Starts or stops reading, after a change of the connection or the role. */
  update(link: NatsLink | undefined): void {
    const role = this.#host.role()
    const run = this.#run
    if (role && run?.link === link && (run?.role === role || this.#isConsuming)) return
    run?.abort.abort()
    this.#run = undefined
    this.#isConsuming = false
    if (link === undefined || role === undefined) return this.#host.setProblem('input', undefined)
    this.#run = { link, role, abort: new AbortController() }
    void this.#keepReading(link, this.#run.abort.signal)
  }

  async #keepReading(link: NatsLink, signal: AbortSignal): Promise<void> {
    const retry = new Retry()
    let formerSeq: number | undefined
    while (!signal.aborted) {
      try {
        const start = await this.#read(link, signal)
        // A consumer that a full queue has ended makes progress only afterwards.
        if (start === undefined || start.seq !== formerSeq) retry.reset()
        formerSeq = start?.seq
      } catch (error) {
        if (signal.aborted) return
        this.#host.setProblem('input', link.errorOf(error, `reading ${this.#input.stream}`))
      }
      await retry.wait(signal)
    }
  }

  /** Runs one consumer. Resolves with where it started, or undefined if there was none. */
  async #read(link: NatsLink, signal: AbortSignal): Promise<Start | undefined> {
    const [host, { stream }] = [this.#host, this.#input]
    const start = await findStart(link, host, this.#config, this.#input)
    if (signal.aborted) return undefined
    if (start === undefined) {
      host.setProblem('input', undefined)
      await this.#untilSourceBegins(signal)
      return undefined
    }
    const { AckPolicy, DeliverPolicy } = link.packages.jetstream
    const { name } = await link.manager.consumers.add(stream, {
      name: `hotpair-${host.member}-${randomBytes(8).toString('hex')}`,
      ack_policy: AckPolicy.None,
      deliver_policy: DeliverPolicy.StartSequence,
      opt_start_seq: start.seq,
      inactive_threshold: requestLifeMs * nanosPerMs,
      mem_storage: true,
      num_replicas: 1,
    })
    try {
      if (signal.aborted) return undefined
      this.#isConsuming = true
      const subject = `$JS.API.CONSUMER.MSG.NEXT.${stream}.${name}`
      await new Consumer({ link, host, config: this.#config, subject, start }).run(signal)
      return start
    } finally {
      if (!signal.aborted) this.#isConsuming = false
      // If this fails, the broker removes the consumer once it is inactive.
      if (!link.connection.isClosed())
        link.connection.publish(`$JS.API.CONSUMER.DELETE.${stream}.${name}`)
    }
  }

  async #untilSourceBegins(signal: AbortSignal): Promise<void> {
    const nameOf = () => currentSource(this.#host, this.#input.stream)?.name
    const [former, retry] = [nameOf(), new Retry()]
    // A standby that waits for long still checks the stream from time to time.
    for (let round = 0; round < 16 && !signal.aborted && nameOf() === former; round += 1) {
      await retry.wait(signal)
    }
  }
}

interface ConsumerParts {
  readonly link: NatsLink
  readonly host: ConnectorHost
  readonly config: NatsConfig
  /** Where pull requests go. */
  readonly subject: string
  readonly start: Start
}

/**
 * Pulls from one consumer. The client package's own loop cannot be paused by bytes and count
 * together, and costs several promises per message.
 */
class Consumer {
  readonly #parts: ConsumerParts
  readonly #inbox: string
  #nextSeq: number
  #requestNo = 0
  /** Messages that the open request may still bring; 0 if there is none. */
  #requested = 0
  #pendingCount = 0
  #pendingBytes = 0
  #silentChecks = 0
  #isHeard = false
  #timer: Timer | undefined
  #end: ((error?: unknown) => void) | undefined

  constructor(parts: ConsumerParts) {
    this.#parts = parts
    this.#inbox = parts.link.packages.core.createInbox()
    this.#nextSeq = parts.start.seq
  }

  /** Resolves when the consumer is no longer usable. */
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

  #pull(): void {
    const { link, subject } = this.#parts
    if (this.#requested > 0 || this.#end === undefined || link.connection.isClosed()) return
    if (this.#pendingCount > batchMessages || this.#pendingBytes > batchBytes) return
    this.#requested = batchMessages
    this.#requestNo += 1
    this.#silentChecks = 0
    const request = {
      batch: batchMessages,
      max_bytes: Math.max(batchBytes, link.maxBytes + subjectBytes),
      expires: requestLifeMs * nanosPerMs,
      idle_heartbeat: heartbeatMs * nanosPerMs,
    }
    const reply = `${this.#inbox}.${this.#requestNo}`
    link.connection.publish(subject, JSON.stringify(request), { reply })
  }

  #onMessage(message: Msg): void {
    if (this.#end === undefined) return
    const { host, config, start } = this.#parts
    const { reply } = message
    this.#silentChecks = 0
    if (!reply) return this.#onStatus(message)
    // $JS.ACK.[domain.account.]stream.consumer.delivered.seq.consumerSeq.timestamp.pending[.token]
    const tokens = reply.split('.')
    const at = tokens.length === 9 ? 5 : 7
    const seq = Number(tokens[at])
    // `findStart` tells a lost delivery from a hole in the stream.
    if (seq !== this.#nextSeq) return this.#end()
    this.#onHeard()
    this.#nextSeq += 1
    this.#requested -= 1
    if (seq > (host.position(start.source) ?? 0)) {
      const tag = Number(tokens[at + 2]?.slice(-9))
      const stored = { topic: message.subject, payload: message.data, tag }
      this.#submit(packStored(host, config, stored, seq), seq)
    }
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
    if (code === 100) {
      this.#onHeard()
      const delivered = Number(headers?.get('Nats-Last-Consumer'))
      // A purge moves the consumer on without a delivery.
      const passed = Number(headers?.get('Nats-Last-Stream'))
      if (delivered > this.#nextSeq - this.#parts.start.seq || passed >= this.#nextSeq)
        this.#end?.()
    } else if (code === 408 || /Exceeds MaxBytes|Batch Completed/.test(description)) {
      this.#requested = 0
      this.#pull()
    } else this.#end?.()
  }

  #onHeard(): void {
    if (!this.#isHeard) this.#parts.host.setProblem('input', undefined)
    this.#isHeard = true
  }

  #scheduleCheck(): void {
    this.#timer = systemClock.setTimer(heartbeatMs, () => {
      const { host, start, config } = this.#parts
      this.#scheduleCheck()
      if (this.#requested > 0) this.#silentChecks += 1
      if (this.#silentChecks >= maxSilentChecks) {
        return this.#end?.(this.#isHeard ? undefined : new Error('its consumer does not answer'))
      }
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
