/**
 * Reads the input stream on both members, each with its own consumer that starts after the
 * replicated position. Nothing is acknowledged to the broker, so a takeover needs nothing from it.
 *
 * Whatever goes wrong, the remedy is the same: drop the consumer and start again from the position.
 */

import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import { Retry } from '../connection.js'
import { Consumer } from './consumer.js'
import type { NatsLink } from './link.js'
import { placementOf } from './message.js'
import type { NatsConfig, NatsInput } from './options.js'
import { currentSource, findStart, type Start } from './position.js'

export class Reader {
  readonly #host: ConnectorHost
  readonly #config: NatsConfig
  readonly #input: NatsInput
  #run:
    | { readonly link: NatsLink; readonly role: string; readonly abort: AbortController }
    | undefined
  #isConsuming = false
  /** The consumers whose messages may still be waiting for the pair. */
  #consumers: Consumer[] = []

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
    const host = this.#host
    await this.#checkWaiting(link)
    const start = await findStart(link, host, this.#config, this.#input)
    if (signal.aborted) return undefined
    if (start === undefined) {
      host.setProblem('input', undefined)
      await this.#untilSourceBegins(signal)
      return undefined
    }
    const consumer = await Consumer.create({ link, host, config: this.#config, start })
    this.#consumers.push(consumer)
    try {
      if (signal.aborted) return undefined
      this.#isConsuming = true
      await consumer.run(signal)
      return start
    } finally {
      if (!signal.aborted) this.#isConsuming = false
      consumer.delete()
    }
  }

  /**
   * The position does not cover messages that wait in the member's queue. If the stream has lost
   * those, new ones under the same numbers would be dropped as their duplicates.
   */
  async #checkWaiting(link: NatsLink): Promise<void> {
    const { stream } = this.#input
    this.#consumers = this.#consumers.filter(({ lastWaiting }) => lastWaiting)
    for (const { lastWaiting } of this.#consumers) {
      if (lastWaiting === undefined) continue
      const { seq, time } = lastWaiting
      const last = (await link.findStream(stream))?.state.last_seq ?? 0
      const stored = last < seq ? undefined : await link.messageAt(stream, seq)
      if (last >= seq && (stored === undefined || placementOf(stored).time === time)) continue
      const text = `input stream ${stream} has lost message ${seq}, which the pair has read and must process before it can continue`
      throw new PairError('ERR_HOTPAIR_STREAM', text)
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
