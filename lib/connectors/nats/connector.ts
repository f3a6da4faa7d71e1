/** One member's NATS connector: a connection, the reader of the input, and a writer per channel. */

import type { Connector, ConnectorHost, OpenConnector } from '../../api/connector.js'
import { ClosedError, PairError } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import { Connection } from '../connection.js'
import { loadNats, NatsLink } from './link.js'
import type { NatsConfig } from './options.js'
import { openStream } from './position.js'
import { Reader } from './reader.js'
import { Writer } from './writer.js'

export function natsConnector(config: NatsConfig): Connector {
  return {
    broker: 'nats',
    hasInput: config.input !== undefined,
    hasOutput: config.output !== undefined,
    takesBatches: true,
    create: (host) => new NatsConnector(config, host),
  }
}

class NatsConnector implements OpenConnector {
  readonly #config: NatsConfig
  readonly #host: ConnectorHost
  readonly #reader: Reader | undefined
  readonly #writers = new Map<string, Writer>()
  #connection: Connection<NatsLink> | undefined
  /** Many deliveries share a signal. */
  #watchedSignal: AbortSignal | undefined

  constructor(config: NatsConfig, host: ConnectorHost) {
    this.#config = config
    this.#host = host
    this.#reader = config.input && new Reader(host, config, config.input)
  }

  async open(): Promise<void> {
    const host = this.#host
    const packages = await loadNats()
    let server: string | undefined
    this.#connection = new Connection({
      dial: async () => {
        const link = await NatsLink.dial(packages, this.#config, host, server)
        server = link.server
        return link
      },
      onChange: () => {
        this.onRole()
        for (const writer of this.#writers.values()) writer.setLink(this.#connection?.link)
      },
      setProblem: (error) => host.setProblem('connection', error),
    })
    await this.#connection.open()
    await this.#checkStreams()
  }

  /**
   * Creates the input stream, so that producers can start before the pair has a primary. Only a
   * changed partition count stops the member; the reader reports any other failure.
   */
  async #checkStreams(): Promise<void> {
    const { input, partition } = this.#config
    const link = this.#connection?.link
    if (link === undefined || input === undefined) return
    try {
      if (partition) await link.findStream(partition.firstStream)
      await openStream(link, input)
    } catch (error) {
      if (error instanceof PairError && error.code === 'ERR_HOTPAIR_PARTITIONS') throw error
    }
  }

  onRole(): void {
    this.#reader?.update(this.#connection?.link)
    // A closing primary has no role, but still publishes. Its deliveries are aborted in the end.
    if (this.#host.role() === 'standby') this.#resetWriters(new ClosedError('no longer primary'))
  }

  deliver(outputs: readonly Output[], { signal }: { readonly signal: AbortSignal }): Promise<void> {
    if (signal !== this.#watchedSignal) {
      this.#watchedSignal = signal
      signal.addEventListener('abort', () => {
        // After a mere timeout the member delivers the same outputs again, so they stay queued.
        if (signal.reason?.code === 'ERR_HOTPAIR_DEMOTED') this.#resetWriters(signal.reason)
      })
    }
    return this.#writerOf(outputs[0]?.channel ?? '').write(outputs)
  }

  async close(): Promise<void> {
    this.#reader?.update(undefined)
    this.#resetWriters(new ClosedError())
    await this.#connection?.close()
  }

  #writerOf(channel: string): Writer {
    const known = this.#writers.get(channel)
    if (known !== undefined) return known
    const writer = new Writer(this.#host, this.#config, channel)
    writer.setLink(this.#connection?.link)
    this.#writers.set(channel, writer)
    return writer
  }

  #resetWriters(reason: unknown): void {
    for (const writer of this.#writers.values()) writer.reset(reason)
  }
}
