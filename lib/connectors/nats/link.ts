/** One connection to NATS, and the JetStream requests that the reader and the writers make. */

import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type { JetStreamManager, StoredMsg, StreamInfo } from '@nats-io/jetstream'
import type { NatsConnection } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { Link } from '../connection.js'
import { isCertificateError, loadPackages } from '../options.js'
import type { NatsConfig } from './options.js'
import { orderByAnswer } from './probe.js'

export interface NatsPackages {
  readonly core: typeof import('@nats-io/transport-node')
  readonly jetstream: typeof import('@nats-io/jetstream')
}

/** A request that meets a leader election gets no answer, so this adds to the election's pause. */
export const requestTimeoutMs = 1_500
const connectTimeoutMs = 2_000
/** Two unanswered pings end the connection. */
const pingIntervalMs = 2_000

/** Error codes of the JetStream API. */
export const apiCodes = { noMessage: 10_037, noStream: 10_059, wrongLastSequence: 10_071 } as const
/** The cluster has no leader or too few servers at the moment. */
const temporaryCodes: readonly unknown[] = [10_004, 10_005, 10_008, 10_009, 10_118]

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
  readonly #config: NatsConfig
  /** The server reports a forbidden subject apart from the request, which then only times out. */
  #denial: Error | undefined

  static async dial(
    packages: NatsPackages,
    config: NatsConfig,
    { pair, member, report }: ConnectorHost,
  ): Promise<NatsLink> {
    const { user, requiresTls } = config
    const [password, token, credentials] = [config.password, config.token, config.credentials].map(
      (read) => read?.(report),
    )
    const tls = config.tls?.(report)
    const { core, jetstream } = packages
    const pem = Object.entries(tls ?? {}).map(([key, value]) => [key, String(value)])
    try {
      const connection = await core.connect({
        servers: await orderByAnswer(config.servers, connectTimeoutMs),
        noRandomize: true,
        name: `hotpair ${pair} ${member}`,
        reconnect: false,
        timeout: connectTimeoutMs,
        pingInterval: pingIntervalMs,
        ...(user !== undefined && { user, pass: password ?? '' }),
        ...(token !== undefined && { token }),
        ...(credentials && { authenticator: core.credsAuthenticator(Buffer.from(credentials)) }),
        ...((tls || requiresTls) && {
          tls: { ...Object.fromEntries(pem), ...identityCheck(config) },
        }),
      })
      const options = { checkAPI: false, timeout: requestTimeoutMs }
      const manager = await jetstream.jetstreamManager(connection, options)
      return new NatsLink({ packages, config, connection, manager })
    } catch (error) {
      throw errorOf(config, error, 'connecting')
    }
  }

  private constructor(parts: {
    readonly packages: NatsPackages
    readonly config: NatsConfig
    readonly connection: NatsConnection
    readonly manager: JetStreamManager
  }) {
    const { config, connection } = parts
    this.packages = parts.packages
    this.#config = config
    this.connection = connection
    this.manager = parts.manager
    this.ended = connection
      .closed()
      .then((cause) => errorOf(config, cause ?? 'the server closed it', 'the connection'))
    void this.#watchDenials()
  }

  /** The largest message, with its headers. */
  get maxBytes(): number {
    return this.connection.info?.max_payload ?? 1_048_576
  }

  close(): Promise<void> {
    return this.connection.close()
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
    const info = await unless(apiCodes.noStream, this.manager.streams.info(name))
    if (info === undefined) return undefined
    // Without a leader, a replica answers from a copy that may be outdated.
    if (info.cluster?.replicas?.length && !info.cluster.leader) {
      throw new Error(`stream ${name} has no leader`)
    }
    const { retention, description = '', max_msgs_per_subject: perSubject } = info.config
    const count = /^hotpair partition \d+ of (\d+)$/.exec(description)?.[1]
    const expected = this.#config.partition?.count
    if (count !== undefined && expected !== undefined && Number(count) !== expected) {
      const text = `stream ${name} was created for ${count} partitions, not ${expected}; the count cannot change, so restore it or use a new name`
      throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
    }
    if (retention === 'limits' && !(perSubject > 0)) return info
    const text = `stream ${name} must have limits retention and no limit per subject, which would leave gaps`
    throw new PairError('ERR_HOTPAIR_STREAM', text)
  }

  createStream(name: string, subjects: readonly string[]): Promise<StreamInfo> {
    const { replicas = this.connection.info?.cluster ? 3 : 1, maxAgeMs, partition } = this.#config
    return this.manager.streams.add({
      name,
      description: partition
        ? `hotpair partition ${partition.index} of ${partition.count}`
        : 'hotpair',
      subjects: [...subjects],
      num_replicas: replicas,
      max_age: maxAgeMs * 1e6,
    })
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

  async #watchDenials(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (status.type === 'error' && isDenial(status.error)) this.#denial = status.error
    }
  }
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

function apiCodeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined
}

async function unless<Result>(code: number, request: Promise<Result>): Promise<Result | undefined> {
  try {
    return await request
  } catch (error) {
    if (apiCodeOf(error) === code) return undefined
    throw error
  }
}

function isDenial(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return /Authoriz|Authentic|Permission/.test(error.name) || isDenial(error.cause)
}

function errorOf({ servers }: NatsConfig, cause: unknown, action: string): PairError {
  const code = apiCodeOf(cause)
  const reason = reasonOf(cause) || String(code)
  const text = `NATS at ${servers[0]}${servers.length > 1 ? ' and others' : ''}: ${action} failed: ${reason}`
  if (isDenial(cause) || isCertificateError(cause) || /does not support 'tls'/.test(reason)) {
    const remedy = isDenial(cause) ? 'check the credentials and permissions' : 'check nats.tls'
    return new PairError('ERR_HOTPAIR_BROKER_REFUSED', `${text}; ${remedy}`, { cause })
  }
  const isLasting = typeof code === 'number' && !temporaryCodes.includes(code)
  return new PairError(isLasting ? 'ERR_HOTPAIR_STREAM' : 'ERR_HOTPAIR_BROKER_UNREACHABLE', text, {
    cause,
  })
}
