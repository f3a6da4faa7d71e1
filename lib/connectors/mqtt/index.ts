/** `hotpair/mqtt`: inputs from and outputs to an MQTT 5 broker (docs/BROKERS.md#mqtt). */

import type { Connector, ConnectorHost, OpenConnector } from '../../api/connector.js'
import { ClosedError, PairError } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { Connection, type Link } from '../connection.js'
import { loadPackages } from '../options.js'
import { Fence } from './fence.js'
import { MqttLink, type MqttPackage } from './link.js'
import { isShared, type MqttConfig, type MqttOptions, parseMqttOptions } from './options.js'
import { Publisher } from './publisher.js'
import { type Session, Subscriber } from './subscriber.js'

export { envelopeOf, type PublishPacket } from './identity.js'
export type { MqttMessage, MqttOptions, MqttOutput } from './options.js'

/**
 * Returns the option `connector` for an MQTT broker. It needs the package `mqtt`.
 *
 * @throws ConfigError if an option is invalid.
 */
export function mqtt(options: MqttOptions): Connector {
  const config = parseMqttOptions(options)
  return {
    broker: 'mqtt',
    hasInput: config.topics.length > 0,
    hasOutput: config.output !== undefined,
    create: (host) => new MqttConnector(config, host),
  }
}

class MqttConnector implements OpenConnector {
  readonly #config: MqttConfig
  readonly #host: ConnectorHost
  readonly #clientId: string
  /** By channel: why its last output has failed. */
  readonly #failures = new Map<string, PairError>()
  #fence: Fence | undefined
  #package: MqttPackage | undefined
  #publishing: Connection<Publisher> | undefined
  /** Set while this member is primary. */
  #subscription: Connection<Subscriber> | undefined
  #unsubscribed: Promise<unknown> | undefined
  #session: Session | undefined

  constructor(config: MqttConfig, host: ConnectorHost) {
    this.#config = config
    this.#host = host
    this.#clientId = config.clientId ?? `hotpair-${host.pair}`
  }

  async open(): Promise<void> {
    const host = this.#host
    const loaded = await loadPackages('mqtt', () => import('mqtt'))
    const connectAs = (member: MemberId) =>
      new MqttLink(loaded, this.#config, host, {
        clientId: `${this.#clientId}.${member}`,
        clean: true,
      })
    this.#fence = new Fence(host, () => connectAs(peerOf(host.member)))
    const owner = { host, fence: this.#fence, setFailure: this.#setFailure.bind(this) }
    this.#package = loaded
    this.#publishing = new Connection({
      dial: (signal) =>
        untilReady(new Publisher(connectAs(host.member), this.#config, owner), signal),
      onChange: () => {},
      setProblem: (error) => host.setProblem('connection', error),
    })
    await this.#publishing.open()
    if (!this.#config.topics.some(isShared)) return
    const text =
      'mqtt.topics has a $share filter, which gets no retained messages and which mosquitto forgets ' +
      'when it restarts; use the plain filter, as the members already share one session'
    host.report(new PairError('ERR_HOTPAIR_CONNECTOR_SETTINGS', text))
  }

  onRole(): void {
    const [host, loaded] = [this.#host, this.#package]
    if (host.role() !== 'primary' || loaded === undefined) {
      // Only a primary publishes, so any other member would never learn that a failure has ended.
      this.#failures.clear()
      host.setProblem('publishing', undefined)
      return this.#unsubscribe()
    }
    if (this.#subscription || this.#config.topics.length === 0) return
    const session = {
      clientId: this.#clientId,
      isExpected: this.#session?.isExpected || host.hasMessages(),
      needsRetained: !host.hasMessages(),
      wasSubscribed: false,
    }
    this.#session = session
    this.#subscription = new Connection({
      dial: (signal) => untilReady(new Subscriber(loaded, this.#config, host, session), signal),
      onChange: () => {},
      setProblem: (error) => host.setProblem('subscription', error),
    })
    this.#subscription.start()
  }

  /**
   * Throws at once while the broker is away, so that the member retries the outputs in order. It takes
   * one output, because the broker would pass a repeated batch on to the subscribers again.
   */
  deliver(
    [output]: readonly Output[],
    { signal }: { readonly signal: AbortSignal },
  ): Promise<void> {
    if (output) this.#fence?.note(output)
    const { link, failure = new ClosedError() } = this.#publishing ?? {}
    if (link === undefined || this.#config.output === undefined) throw failure
    return output ? link.publish(output, this.#config.output, signal) : Promise.resolve()
  }

  async close(): Promise<void> {
    this.#package = undefined
    this.#fence?.cancel()
    this.#unsubscribe()
    await Promise.all([this.#unsubscribed, this.#publishing?.close()])
  }

  #setFailure(channel: string, failure: PairError | undefined): void {
    if (failure && this.#host.role() === 'primary') this.#failures.set(channel, failure)
    else if (!this.#failures.delete(channel)) return
    this.#host.setProblem('publishing', this.#failures.values().next().value)
  }

  #unsubscribe(): void {
    if (this.#subscription === undefined) return
    const closed = this.#subscription.close()
    this.#unsubscribed = Promise.all([this.#unsubscribed, closed]).then(() => {})
    this.#subscription = undefined
  }
}

/** Closes `link` if `signal` aborts before it is ready. */
async function untilReady<Open extends Link & { ready(): Promise<void> }>(
  link: Open,
  signal: AbortSignal,
): Promise<Open> {
  const close = () => void link.close()
  signal.addEventListener('abort', close)
  try {
    await link.ready()
    return link
  } finally {
    signal.removeEventListener('abort', close)
  }
}
