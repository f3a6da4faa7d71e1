/**
 * Publishes the outputs of one channel exactly once. Each names the sequence number that it must
 * follow, so the broker rejects a repeat, also from a former primary. After any failure, the writer
 * asks `OutputStream` where it stands. It sends no `Nats-Msg-Id`: servers up to 2.10 acknowledge a
 * retry under a rejected ID without storing it.
 */

import type { Msg, Subscription } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { attempt } from '../../util/attempt.js'
import { millis } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import { Retry } from '../connection.js'
import { replyError, wrongSequenceCodes } from './errors.js'
import { type NatsLink, requestTimeoutMs } from './link.js'
import type { NatsConfig } from './options.js'
import { OutputStream, outputHeader } from './output-stream.js'

/** An upper bound for the headers of a message. */
const headerBytes = 320
const checkEveryMs = millis(requestTimeoutMs / 3)
/** Counted in checks and not in time, so that a stall of this process is no timeout. */
const maxSilentChecks = 3
/** One rejection is normal after a failover, when the former primary's last outputs arrive late. */
const maxQuietRejections = 2
const noData = new Uint8Array(0)

class Job {
  readonly output: Output
  isTooLarge = false
  resolve: (() => void) | undefined
  reject: ((error: unknown) => void) | undefined

  constructor(output: Output) {
    this.output = output
  }

  /** Only the newest promise settles. Retries during a long outage would otherwise pile up. */
  done(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.resolve = resolve
      this.reject = reject
    })
  }
}

/** Publishing since the position was last found. Every queued job has been sent in it. */
interface Pipeline {
  readonly link: NatsLink
  readonly inbox: string
  readonly subscription: Subscription
  /** An output's sequence number minus its number. */
  readonly offset: number
  silentChecks: number
}

interface Ack {
  readonly stream?: string
  readonly seq?: number
  readonly error?: { readonly err_code?: number; readonly description?: string }
}

export class Writer {
  readonly #host: ConnectorHost
  readonly #stream: OutputStream
  readonly #jobs = new Deque<Job>()
  readonly #retry = new Retry()
  #link: NatsLink | undefined
  #pipeline: Pipeline | undefined
  #locating: AbortController | undefined
  #timer: Timer | undefined
  /** The newest output that was queued since the last `reset`. */
  #last: Output | undefined
  /** The number of the oldest one. */
  #firstNumber = 0
  /** For a wrong sequence number, since an output was last stored. */
  #rejections = 0

  constructor(host: ConnectorHost, config: NatsConfig, channel: string) {
    this.#host = host
    this.#stream = new OutputStream(host, config, channel)
  }

  /** Resolves when the stream has all `outputs`. They stay queued for as long as that takes. */
  write(outputs: readonly Output[]): Promise<void> {
    let last: Job | undefined
    for (const output of outputs) last = this.#enqueue(output)
    // Jobs complete in order.
    return last?.done() ?? Promise.resolve()
  }

  /** Returns undefined if the stream has `output` already. */
  #enqueue(output: Output): Job | undefined {
    const last = this.#last
    const continues = last?.history === output.history && output.number >= this.#firstNumber
    if (continues && output.number <= last.number) {
      // The member retries a delivery that has timed out.
      const index = output.number - (this.#jobs.first?.output.number ?? Number.POSITIVE_INFINITY)
      return this.#jobs.at(index)
    }
    if (last !== undefined && !(continues && output.number === last.number + 1)) {
      this.reset(new PairError('ERR_HOTPAIR_DEMOTED', 'the outputs were renumbered'))
    }
    const job = new Job(output)
    if (this.#last === undefined) this.#firstNumber = output.number
    this.#last = output
    this.#jobs.push(job)
    if (this.#pipeline) this.#send(this.#pipeline, job)
    else this.#locateSoon(false)
    return job
  }

  setLink(link: NatsLink | undefined): void {
    if (link === this.#link) return
    // This lasts through a reconnect, in case the output itself ends each connection.
    if (this.#link && this.#jobs.length > 0) this.#report(this.#link, 'the connection has ended')
    this.#link = link
    this.#stop()
    this.#locateSoon(false)
  }

  /** Rejects the queued outputs, because this member may no longer send them. */
  reset(reason: unknown): void {
    this.#stop()
    for (const job of this.#jobs) job.reject?.(reason)
    this.#jobs.clear()
    this.#last = undefined
    this.#host.setProblem(this.#stream.name, undefined)
  }

  #stop(): void {
    this.#locating?.abort()
    this.#locating = undefined
    this.#pipeline?.subscription.unsubscribe()
    this.#pipeline = undefined
    this.#timer?.clear()
    this.#timer = undefined
  }

  #locateSoon(isRetry: boolean): void {
    const link = this.#link
    if (this.#locating || link === undefined || this.#jobs.length === 0) return
    this.#locating = new AbortController()
    void this.#locate(link, this.#locating.signal, isRetry)
  }

  async #locate(link: NatsLink, signal: AbortSignal, isRetry: boolean): Promise<void> {
    // Without a wait, the first round would see only the first output of a batch.
    await (isRetry ? this.#retry.wait(signal) : undefined)
    while (!signal.aborted) {
      const [head, ...rest] = Array.from(this.#jobs, ({ output }) => output)
      if (head === undefined) return this.#stop()
      try {
        const { storedCount, lastSeq } = await this.#stream.locate(link, [head, ...rest])
        if (signal.aborted) return
        // After a freeze, the stream's end may be a successor's, which these outputs must not follow.
        if (!this.#host.maySend()) {
          await this.#retry.wait(signal)
          continue
        }
        for (let count = 0; count < storedCount; count += 1) this.#complete()
        if (lastSeq !== undefined) return this.#begin(link, lastSeq + 1 - head.number - storedCount)
      } catch (error) {
        if (signal.aborted) return
        this.#report(link, error)
        await this.#retry.wait(signal)
      }
    }
  }

  #begin(link: NatsLink, offset: number): void {
    const inbox = link.createInbox()
    const subscription = link.connection.subscribe(inbox, {
      callback: (error, message) => {
        if (this.#pipeline !== pipeline) return
        if (error) this.#fail(pipeline, error)
        else this.#onAck(pipeline, message)
      },
    })
    const pipeline: Pipeline = { link, inbox, subscription, offset, silentChecks: 0 }
    this.#locating = undefined
    this.#pipeline = pipeline
    for (const job of this.#jobs) this.#send(pipeline, job)
  }

  #send(pipeline: Pipeline, job: Job): void {
    const { link, inbox, offset } = pipeline
    const { output } = job
    if (link.connection.isClosed()) return
    if (output.data.length + headerBytes > Math.min(link.maxBytes, this.#stream.maxBytes))
      this.#skip(job)
    const headers = link.packages.core.headers()
    headers.append('Nats-Expected-Last-Sequence', String(offset + output.number - 1))
    headers.append(outputHeader, this.#stream.headerOf(output))
    if (job.isTooLarge) headers.append('Hotpair-Skipped', 'too-large')
    const data = job.isTooLarge ? noData : output.data
    link.connection.publish(this.#stream.subject, data, { reply: inbox, headers })
    if (this.#timer === undefined) this.#scheduleCheck(pipeline)
  }

  #skip(job: Job): void {
    if (job.isTooLarge) return
    job.isTooLarge = true
    const { number, data } = job.output
    const text =
      `output ${number} has ${data.length} bytes, too many for stream ${this.#stream.name}; ` +
      'an empty message takes its place'
    this.#host.report(new PairError('ERR_HOTPAIR_MESSAGE', text))
  }

  #onAck(pipeline: Pipeline, message: Msg): void {
    const job = this.#jobs.first
    if (job === undefined) return
    const { stream, seq, error } = parseAck(message)
    if (!error && stream === this.#stream.name && seq === pipeline.offset + job.output.number) {
      pipeline.silentChecks = 0
      this.#stream.onAcknowledged(job.output, seq)
      return this.#complete()
    }
    const answer = stream
      ? `stream ${stream} has stored it as message ${seq}`
      : 'no stream has acknowledged the output'
    const { err_code: code, description = answer } = error ?? {}
    const isExpected = wrongSequenceCodes.includes(code) && this.#rejections++ < maxQuietRejections
    this.#fail(pipeline, isExpected ? undefined : replyError(description, code))
  }

  #complete(): void {
    this.#jobs.shift()?.resolve?.()
    this.#retry.reset()
    this.#rejections = 0
    this.#host.setProblem(this.#stream.name, undefined)
  }

  #fail(pipeline: Pipeline, cause: unknown): void {
    this.#stop()
    if (cause !== undefined) this.#report(pipeline.link, cause)
    this.#locateSoon(true)
  }

  #report(link: NatsLink, cause: unknown): void {
    const { name } = this.#stream
    this.#host.setProblem(name, link.errorOf(cause, `writing ${name}`))
  }

  #scheduleCheck(pipeline: Pipeline): void {
    this.#timer = systemClock.setTimer(checkEveryMs, () => {
      this.#timer = undefined
      if (this.#jobs.length === 0) return
      pipeline.silentChecks += 1
      if (pipeline.silentChecks <= maxSilentChecks) this.#scheduleCheck(pipeline)
      else this.#fail(pipeline, new Error('timeout'))
    })
  }
}

/** Without any stream for the subject, the answer is empty. */
function parseAck(message: Msg): Ack {
  return attempt(() => Object(JSON.parse(message.string()))) ?? {}
}
