/** One MQTT 5 connection. The `mqtt` package never reconnects it: `Connection` makes a new one. */

import { Socket } from 'node:net'
import type { IClientOptions, IConnackPacket, MqttClient } from 'mqtt'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { type Millis, millis } from '../../util/branded.js'
import type { Link } from '../connection.js'
import { isCertificateError } from '../options.js'
import type { MqttConfig } from './options.js'

export type MqttPackage = Pick<typeof import('mqtt'), 'connect' | 'ReasonCodes'>

const connectTimeoutMs = 3_000
/** A silent broker counts as gone after one and a half times this. */
export const keepAliveSeconds = 5
/** How long closing waits for the last acknowledgements to leave. */
const lingerMs = millis(1_000)
const sessionTakenOver = 0x8e
/**
 * Reason codes that need an operator: a wrong client ID, password or authentication method, no
 * authorization, and a ban. 5 comes from an MQTT 3 broker.
 */
const refusals: readonly unknown[] = [5, 0x85, 0x86, 0x87, 0x8a, 0x8c]
/** An unsupported protocol version, in the codes of MQTT 3 and of MQTT 5. */
const wrongVersion: readonly unknown[] = [1, 0x84]
/** How long a broker that answers pings may leave a request unanswered. */
export const answerTimeoutMs: Millis = millis(10_000)

export class MqttLink implements Link {
  readonly client: MqttClient
  readonly ended: Promise<PairError>
  /** Resolves with the broker's answer, or rejects with the value of `ended`. */
  readonly accepted: Promise<IConnackPacket>
  readonly #name: string
  #cause: PairError | undefined

  constructor(mqtt: MqttPackage, config: MqttConfig, host: ConnectorHost, session: IClientOptions) {
    const { url, user, password, tls } = config
    this.#name = `the MQTT broker ${url.host}`
    const client = mqtt.connect(url.href, {
      ...session,
      ...tls?.(host.report),
      ...(user !== undefined && { username: user }),
      ...(password !== undefined && { password: password(host.report) }),
      protocolVersion: 5,
      reconnectPeriod: 0,
      resubscribe: false,
      connectTimeout: connectTimeoutMs,
      keepalive: keepAliveSeconds,
    })
    this.client = client
    if (client.stream instanceof Socket) client.stream.setNoDelay(true)
    client.on('error', (error) => this.fail(this.errorOf(error)))
    client.on('disconnect', ({ reasonCode = 0, properties }) => {
      const names: Readonly<Record<number, string>> = mqtt.ReasonCodes
      const reason = JSON.stringify(properties?.reasonString ?? names[reasonCode] ?? 'unknown')
      const cause =
        reasonCode === sessionTakenOver
          ? `another client has connected as ${session.clientId}`
          : `it sent reason code ${reasonCode}, ${reason}`
      this.fail(this.errorOf(Object.assign(new Error(cause), { code: reasonCode })))
    })
    // Some MQTT 3 brokers answer an unknown version in this way.
    let closing = 'it closed the connection unanswered; check that the port speaks MQTT 5'
    client.once('connect', () => {
      closing = 'it closed the connection'
    })
    this.ended = new Promise((resolve) => {
      // The package reports some errors only after it has closed the connection.
      const settle = () => resolve(this.#cause ?? this.errorOf(closing))
      client.once('close', () => systemClock.nextTurn(settle))
    })
    this.accepted = new Promise((resolve, reject) => {
      client.once('connect', resolve)
      void this.ended.then(reject)
    })
  }

  errorOf(cause: unknown): PairError {
    const code: unknown = cause instanceof Error && 'code' in cause ? cause.code : undefined
    if (wrongVersion.includes(code)) {
      return this.refusal('it speaks only MQTT 3.1.1 or older', 'hotpair needs MQTT 5')
    }
    const isRefused = refusals.includes(code) || isCertificateError(cause)
    const reason = reasonOf(cause) || String(code)
    return isRefused
      ? this.refusal(reason)
      : new PairError('ERR_HOTPAIR_BROKER_UNREACHABLE', `${this.#name} is unavailable: ${reason}`)
  }

  refusal(reason: string, remedy = 'check the credentials and permissions'): PairError {
    const text = `${this.#name} cannot be used: ${reason}; ${remedy}`
    return new PairError('ERR_HOTPAIR_BROKER_REFUSED', text)
  }

  /** Drops the connection. The first cause becomes the value of `ended`. */
  fail(cause: PairError): void {
    this.#cause ??= cause
    this.client.stream.destroy()
  }

  async close(): Promise<void> {
    // A CONNECT that is not yet sent must not take the session from the other member.
    if (!this.client.connected) this.client.stream.destroy()
    const timer = systemClock.setTimer(lingerMs, () => this.client.stream.destroy())
    // `client.end` would wait for unacknowledged outputs. This is DISCONNECT, which keeps the session.
    if (this.client.stream.writable) this.client.stream.end(Uint8Array.of(0xe0, 0))
    await this.ended
    timer.clear()
  }
}
