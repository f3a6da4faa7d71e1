/**
 * Reads the input stream on both members, each with its own consumer that starts after the
 * replicated position. Nothing is acknowledged to the broker, so a takeover needs nothing from it.
 *
 * Whatever goes wrong, the remedy is the same: drop the consumer and start again from the position.
 */

import type { ConnectorHost } from '../../api/connector.js'
import { Retry } from '../connection.js'
import { Consumer } from './consumer.js'
import type { NatsLink } from './link.js'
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
    const start = await findStart(link, host, this.#config, this.#input)
    if (signal.aborted) return undefined
    if (start === undefined) {
      host.setProblem('input', undefined)
      await this.#untilSourceBegins(signal)
      return undefined
    }
    const consumer = await Consumer.create({ link, host, config: this.#config, start })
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

  async #untilSourceBegins(signal: AbortSignal): Promise<void> {
    const nameOf = () => currentSource(this.#host, this.#input.stream)?.name
    const [former, retry] = [nameOf(), new Retry()]
    // A standby that waits for long still checks the stream from time to time.
    for (let round = 0; round < 16 && !signal.aborted && nameOf() === former; round += 1) {
      await retry.wait(signal)
    }
  }
}
