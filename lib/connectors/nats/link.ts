/** One connection to NATS, and the JetStream requests that the reader and the writers make. */

import { Socket } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type { JetStreamManager, StoredMsg, StreamInfo } from '@nats-io/jetstream'
import type { NatsConnection } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import type { Link } from '../connection.js'
import { loadPackages } from '../options.js'
import { apiCodeOf, apiCodes, errorOf, isDenial } from './errors.js'
import type { NatsConfig } from './options.js'
import { orderByAnswer } from './probe.js'
import { checkSettings, settingsOf, warningsAbout } from './stream-settings.js'

export interface NatsPackages {
  readonly core: typeof import('@nats-io/transport-node')
  readonly jetstream: typeof import('@nats-io/jetstream')
}

/** A request that meets a leader election gets no answer, so this adds to the election's pause. */
export const requestTimeoutMs = 1_500
const connectTimeoutMs = 2_000
/** Two unanswered pings end the connection. */
const pingIntervalMs = 2_000
/** Longer than an election. A server without JetStream for so long may be cut off from its cluster. */
const maxOutageMs = 10_000
/** How long closing waits for the last writes to leave. The client package would wait for ever. */
const lingerMs = millis(500)

export function loadNats(): Promise<NatsPackages> {
  return loadPackages('@nats-io/jetstream @nats-io/transport-node', async () => ({
    core: await import('@nats-io/transport-node'),
    jetstream: await import('@nats-io/jetstream'),
  }))
}

export class NatsLink implements Link {
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
  readonly packages: NatsPackages
  readonly ended: Promise<PairError>
  /** The subject prefix of the JetStream API. */
  readonly api: string
  /** The entry of `servers` that has answered first. */
  readonly server: string | undefined
  readonly #config: NatsConfig
  readonly #report: ConnectorHost['report']
  readonly #socket: Socket | undefined
  readonly #warnings = new Set<string>()
  /** The server reports a forbidden subject apart from the request, which then only times out. */
  #denial: Error | undefined
  /** Any other error that the server has sent, which usually precedes the end of the connection. */
  #complaint: Error | undefined
  /** Since when every request for a stream has failed. */
  #failingSince: number | undefined

  /** The `former` server is used only if no other one answers. */
  static async dial(
    packages: NatsPackages,
    config: NatsConfig,
    { pair, member, report }: ConnectorHost,
    former?: string,
  ): Promise<NatsLink> {
    const { user, requiresTls, inboxPrefix } = config
    const [password, token, credentials] = [config.password, config.token, config.credentials].map(
      (read) => read?.(report),
    )
    const tls = config.tls?.(report)
    const { core, jetstream } = packages
    const pem = Object.entries(tls ?? {}).map(([key, value]) => [key, String(value)])
    const secure = { ...Object.fromEntries(pem), ...identityCheck(config) }
    try {
      const probe = (list: readonly string[]) => orderByAnswer(list, connectTimeoutMs, secure)
      const others = config.servers.filter((server) => server !== former)
      const { servers, isTlsFirst } = await probe(others).catch((error) =>
        former ? probe([former]) : Promise.reject(error),
      )
      const connection = await core.connect({
        servers,
        inboxPrefix,
        noRandomize: true,
        name: `hotpair ${pair} ${member}`,
        reconnect: false,
        timeout: connectTimeoutMs,
        pingInterval: pingIntervalMs,
        ...(user !== undefined && { user, pass: password ?? '' }),
        ...(token !== undefined && { token }),
        ...(credentials && { authenticator: core.credsAuthenticator(Buffer.from(credentials)) }),
        ...((tls || requiresTls || isTlsFirst) && {
          tls: { ...secure, handshakeFirst: isTlsFirst },
        }),
      })
      const options = { checkAPI: false, timeout: requestTimeoutMs, apiPrefix: apiOf(config) }
      const manager = await jetstream.jetstreamManager(connection, options)
      return new NatsLink({ packages, config, connection, manager, report, server: servers[0] })
    } catch (error) {
      throw errorOf(config, error, 'connecting')
    }
  }

  private constructor(parts: {
    readonly packages: NatsPackages
    readonly config: NatsConfig
    readonly connection: NatsConnection
    readonly manager: JetStreamManager
    readonly server: string | undefined
    readonly report: ConnectorHost['report']
  }) {
    const { config, connection } = parts
    this.packages = parts.packages
    this.#config = config
    this.#report = parts.report
    this.#socket = socketOf(connection)
    if (this.#socket) keepErrorListener(this.#socket)
    this.server = parts.server
    this.api = apiOf(config)
    this.connection = connection
    this.manager = parts.manager
    this.ended = connection
      .closed()
      .then((cause) =>
        errorOf(config, cause ?? this.#complaint ?? 'the server closed it', 'the connection'),
      )
    void this.#watchErrors()
  }

  /** The largest message, with its headers. */
  get maxBytes(): number {
    return this.connection.info?.max_payload ?? 1_048_576
  }

  createInbox(): string {
    return this.packages.core.createInbox(this.#config.inboxPrefix)
  }

  async close(): Promise<void> {
    const timer = systemClock.setTimer(lingerMs, () => this.#socket?.destroy())
    await this.connection.close()
    timer.clear()
  }

  /** Explains a failure of `action`. */
  errorOf(cause: unknown, action: string): PairError {
    if (cause instanceof PairError) return cause
    const denial = this.#denial
    this.#denial = undefined
    return errorOf(this.#config, denial ?? cause, action)
  }

  /** Returns undefined if the stream does not exist. */
  async findStream(name: string): Promise<StreamInfo | undefined> {
    const info = await this.#requestInfo(name).catch((error) => {
      this.#leaveIfCutOff(error)
      throw error
    })
    this.#failingSince = undefined
    if (info === undefined) return undefined
    checkSettings(info.config, this.#config)
    for (const text of warningsAbout(info.config, this.#config)) {
      this.#warn(new PairError('ERR_HOTPAIR_CONNECTOR_SETTINGS', text))
    }
    return info
  }

  async createStream(name: string, subjects: readonly string[]): Promise<StreamInfo> {
    const { replicas, domain } = this.#config
    const settings = { ...settingsOf(this.#config), name, subjects: [...subjects] }
    const add = (count: number) => this.manager.streams.add({ ...settings, num_replicas: count })
    if (replicas !== undefined) return add(replicas)
    // A single leaf node names a cluster too, and another domain has servers of its own.
    const mayBeClustered = this.connection.info?.cluster || domain
    return (mayBeClustered && (await unless(apiCodes.notClustered, add(3)))) || add(1)
  }

  /** The message at `seq` or, if that was removed, the next one. */
  async messageFrom(stream: string, seq: number): Promise<StoredMsg | undefined> {
    const query = { seq, next_by_subj: '>' }
    return (
      (await unless(apiCodes.noMessage, this.manager.streams.getMessage(stream, query))) ??
      undefined
    )
  }

  async messageAt(stream: string, seq: number): Promise<StoredMsg | undefined> {
    return (
      (await unless(apiCodes.noMessage, this.manager.streams.getMessage(stream, { seq }))) ??
      undefined
    )
  }

  async #requestInfo(name: string): Promise<StreamInfo | undefined> {
    const info = await unless(apiCodes.noStream, this.manager.streams.info(name))
    // Without a leader, a replica answers from a copy that may be outdated.
    if (info?.cluster?.replicas?.length && !info.cluster.leader) {
      throw new Error(`stream ${name} has no leader`)
    }
    return info
  }

  #leaveIfCutOff(cause: unknown): void {
    if (this.#config.servers.length === 1 || isDenial(cause)) return
    const now = systemClock.now()
    this.#failingSince ??= now
    if (now - this.#failingSince < maxOutageMs) return
    this.#complaint = new Error(`${this.server} has no working JetStream`)
    void this.close()
  }

  async #watchErrors(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (status.type === 'staleConnection') {
        this.#complaint ??= this.#denial ?? new Error('the server does not answer')
        this.#socket?.destroy()
      }
      if (status.type !== 'error') continue
      if (isDenial(status.error)) this.#denial = status.error
      else this.#complaint = status.error
      this.#warn(errorOf(this.#config, status.error, 'an operation'))
    }
  }

  /** Reports each cause once per connection. Subjects in quotes have random parts. */
  #warn(error: PairError): void {
    const cause = error.message.replace(/".*"/, '')
    if (this.#warnings.has(cause)) return
    this.#warnings.add(cause)
    this.#report(error)
  }
}

/** The client package does not export its socket, so a later version may hide it. */
export function socketOf(connection: NatsConnection): Socket | undefined {
  const socket: unknown = Reflect.get(connection, 'protocol')?.transport?.socket
  return socket instanceof Socket ? socket : undefined
}

/** The package removes all listeners when it closes. A late write error would then end the process. */
function keepErrorListener(socket: Socket): void {
  const removeAll = socket.removeAllListeners.bind(socket)
  socket.removeAllListeners = (...names: [name?: string | symbol]) =>
    removeAll(...names).on('error', () => {})
}

function apiOf({ domain }: NatsConfig): string {
  return domain === undefined ? '$JS.API' : `$JS.${domain}.API`
}

/** For an IP address, the client package would check the certificate for the name localhost. */
function identityCheck({ servers }: NatsConfig): object {
  const hosts = servers.map((server) => new URL(`nats://${server}`).hostname.replace(/[[\]]/g, ''))
  return {
    checkServerIdentity(_name: string, certificate: PeerCertificate): Error | undefined {
      const errors = hosts.map((host) => checkServerIdentity(host, certificate))
      return errors.includes(undefined) ? undefined : errors[0]
    },
  }
}

async function unless<Result>(code: number, request: Promise<Result>): Promise<Result | undefined> {
  try {
    return await request
  } catch (error) {
    if (apiCodeOf(error) === code) return undefined
    throw error
  }
}
