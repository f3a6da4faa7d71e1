/** `openService`: a member, its gateway, its listeners, and a client for this process's own calls. */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { effectControl } from '../api/effects.js'
import { ConfigError, PairError } from '../api/errors.js'
import type { ServiceCaller } from '../api/live.js'
import type { Member } from '../api/member.js'
import type { ProblemMessages } from '../api/problems.js'
import { rehearsalControl } from '../api/rehearsal.js'
import { rowsControl } from '../api/rows.js'
import type {
  AnyDeclarations,
  CallerOption,
  CommandContext,
  CommandState,
  Declarations,
  EitherService,
  FullCaller,
  QueryContext,
  QueryState,
  Service,
  ShapeOf,
} from '../api/service.js'
import type { ServiceStatus } from '../api/service-status.js'
import { type Dial, type Link, type LinkHandler, LocalLink } from '../calls/link.js'
import { SocketLink } from '../calls/socket-link.js'
import { ServiceClient } from '../client/client.js'
import { defaultTimeoutMs } from '../client/options.js'
import { invalidValue, rejectUnknownKeys } from '../config/check.js'
import { optionKeys, parseMemberOptions } from '../config/index.js'
import { guardRejections } from '../globals/stray-rejections.js'
import { describeAccess } from '../member/client-access.js'
import { PairMember } from '../member/member.js'
import { type AddressWait, waitForOwnAddress } from '../member/own-address.js'
import { CertificateWatcher } from '../peer/certificate-watcher.js'
import { outsideRequests } from '../runtime/async-context.js'
import { systemClock } from '../runtime/clock.js'
import { comparesBeforeAck } from '../server/verification/policy.js'
import type { Address } from '../util/net.js'
import { appOf } from './app.js'
import { certificateProblems, type ServiceCertificate } from './certificate.js'
import {
  type AnyService,
  type Commands,
  memberLimitsOf,
  type ParsedService,
  parseService,
  type Queries,
} from './definition.js'
import { fingerprintOf } from './fingerprint.js'
import { AccessHooks } from './gateway/access-hooks.js'
import { parseExpose } from './gateway/callers.js'
import { describeOpenTopics } from './gateway/events/topic-access.js'
import { Gateway } from './gateway/gateway.js'
import { Relay } from './gateway/relay.js'
import { TokenThrottle } from './gateway/token-throttle.js'
import { CallTracer } from './gateway/tracing.js'
import { TurnBudget } from './gateway/turn-budget.js'
import { Bodies } from './http/bodies.js'
import { createHttpHandler, type HttpHandler, type HttpTarget } from './http/handler.js'
import type { HttpOptions } from './http/options.js'
import { Viewers } from './http/viewers.js'
import { WebCalls } from './http/web-calls.js'
import { Listener } from './listeners.js'
import { type Access, accessKeys, parseAccess, type ServiceOptions } from './options.js'
import type { ServiceState } from './replicated/handlers.js'
import type { Observer } from './replicated/machine.js'
import { systemTableHost } from './table-app/host.js'

/** One member of a service. Its own calls work on the primary and on the standby. */
export interface ServiceServer<
  State,
  CommandMap extends object,
  QueryMap extends object,
  Of extends AnyDeclarations = Declarations,
> extends FullCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption> {
  readonly member: Member<State>
  /** The option `listen`, with the port that was bound. */
  readonly address: string | undefined
  /** The option `http`, with the port that was bound. */
  readonly httpAddress: string | undefined
  /**
   * Returns a request handler for `node:http`, Express, Fastify or Hono (docs/WEB.md).
   *
   * @throws ConfigError if an option is invalid.
   */
  httpHandler(options?: HttpOptions): HttpHandler
  /** Sends the clients to the peer, closes the member, and then the connections. Idempotent. */
  close(): Promise<void>
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** What `openService` returns: a `ServiceServer` with live queries. */
export interface LiveServer<
  State,
  CommandMap extends object,
  QueryMap extends object,
  Of extends AnyDeclarations = Declarations,
> extends ServiceServer<State, CommandMap, QueryMap, Of>,
    ServiceCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption> {}

/**
 * Opens one member of a service. Resolves once its ports are open; calls wait until the pair has a
 * primary. If it rejects, nothing is left open.
 *
 * @example
 * import { openService } from 'hotpair/service'
 * import { seats } from './seats.js'
 *
 * const server = await openService(seats, {
 *   pair: 'booking',
 *   member: 'a', // 'b' on the other host
 *   members: { a: '10.0.0.1:7400', b: '10.0.0.2:7400' },
 *   secret: String(process.env['PAIR_SECRET']),
 *   arbiter: { witness: { address: '10.0.0.3:7500' } },
 *   storage: { folder: '/var/lib/booking/data', copies: 2 },
 *   listen: '127.0.0.1:7500',
 * })
 * await server.call('book', '1A')
 *
 * @throws What `openMember` throws, also for `listen` and `http`.
 */
export async function openService<
  State,
  CommandMap extends Commands<CommandState<State, Tables>, CommandContext>,
  QueryMap extends Queries<QueryState<State, Tables>, QueryContext> = Record<never, never>,
  Of extends AnyDeclarations = Declarations,
  Tables = unknown,
>(
  service: EitherService<State, Tables, CommandMap, QueryMap, Of>,
  options: ServiceOptions,
): Promise<LiveServer<QueryState<State, Tables>, CommandMap, QueryMap, Of>> {
  // `parseService` tells the two kinds apart.
  const hooks = service as Service<QueryState<State, Tables>, CommandMap, QueryMap, Of>
  return await openServiceHost(hooks, options)
}

/** `openService` for `hotpair run`, which also uses the member's internal methods. */
export async function openServiceHost<
  State,
  CommandMap extends Commands<never>,
  QueryMap extends Queries<State>,
  Of extends AnyDeclarations,
>(
  service: Service<State, CommandMap, QueryMap, Of>,
  options: ServiceOptions,
  membersOnHost = 1,
): Promise<
  LiveServer<State, CommandMap, QueryMap, Of> & {
    member: PairMember<ServiceState<State>, State>
  }
> {
  // With tables, `State` is what a query gets, and commands get more.
  const parsed = parseService(service as unknown as AnyService<State>)
  const host = new ServiceHost(parsed, options, membersOnHost)
  await host.open()
  const client = host.client.typed<ShapeOf<CommandMap, QueryMap, Of>>()
  // The types are those of `service`.
  const { call, query } = host.calls as unknown as typeof client
  // The member's own client also takes a `caller`.
  const watch = host.client.watch.bind(host.client) as unknown as typeof client.watch
  return {
    member: host.member,
    address: host.clientListener?.address,
    httpAddress: host.httpListener?.address,
    call,
    query,
    isError: client.isError,
    subscribe: client.subscribe.bind(client),
    watch,
    live: client.live.bind(client),
    httpHandler: (httpOptions) => host.httpHandler(httpOptions),
    close: () => host.close(),
    [Symbol.asyncDispose]: () => host.close(),
  }
}

const createId = () => randomBytes(12).toString('base64url')

function parseOptions<State>(
  service: ParsedService<State>,
  options: ServiceOptions,
  { observer, membersOnHost }: { readonly observer: Observer; readonly membersOnHost: number },
) {
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  const memberKeys = [...optionKeys].filter((key) => key !== 'app')
  rejectUnknownKeys(options, new Set([...accessKeys, ...memberKeys]), '')
  const { listen, http, token, tls, maxClients, maxQueueMs, authenticate, expose, ...rest } =
    options
  const { canWatch, origins, behindTlsProxy, maxViewers, lenientArguments, ...memberOptions } = rest
  const app = appOf(service, observer, {
    code: fingerprintOf(service.hooks, true),
    host: systemTableHost(options.memoryLimitBytes, membersOnHost),
  })
  const { appVersion = service.hooks.version ?? '', trap = service.trap } = memberOptions
  const limits = memberLimitsOf(service, options.limits)
  const config = parseMemberOptions({ ...memberOptions, limits, appVersion, trap, app })
  if (config.connector?.hasInput && service.hooks.onMessage === undefined) {
    throw new ConfigError('onMessage', 'a service needs onMessage to take inputs from a broker')
  }
  return { config, access: parseAccess(options, config), exposed: parseExpose(expose, service) }
}

function guardsOf({ tokens, authenticate, canWatch }: Access, hooks: AccessHooks) {
  return {
    hooks,
    canWatch: canWatch && hooks.guardCanWatch(canWatch),
    credentials: {
      tokens,
      authenticate: authenticate && hooks.guardAuthenticate(outsideRequests(authenticate)),
      throttle: new TokenThrottle(systemClock),
      mayBeOutage: (token: string) => hooks.mayBeOutage(token),
    },
  }
}

class ServiceHost<State> {
  readonly member: PairMember<ServiceState<State>, State>
  readonly client: ServiceClient
  /** Those of `client`, with tracing. */
  readonly calls: Pick<ServiceClient, 'call' | 'query'>
  readonly clientListener: Listener | undefined
  readonly httpListener: Listener | undefined
  readonly #access: Access
  readonly #wait: AddressWait
  readonly #httpTarget: HttpTarget
  readonly #gateway: Gateway
  readonly #relay: Relay
  readonly #certificate: CertificateWatcher<ServiceCertificate> | undefined
  /** The connection of `client`, and whether it leads to the peer. */
  #own: { link: Link; handler: LinkHandler; isRelayed: boolean } | undefined
  #closed: Promise<void> | undefined
  #hasWarned = false

  constructor(service: ParsedService<State>, options: ServiceOptions, membersOnHost: number) {
    const observer = this.#createObserver()
    const { config, access, exposed } = parseOptions(service, options, { observer, membersOnHost })
    const { inputBytes, queueBytes } = config.limits
    this.#access = access
    this.#wait = config
    this.member = new PairMember(
      {
        ...config,
        clients: describeAccess(access, config.pair),
        serviceProblems: () => this.#problems,
        serviceStatus: () => this.#status,
        loadSimulation: async () => (await import('./warmup.js')).simulateLike(service),
      },
      ({ state }) => state,
      () => this.#beginClose(),
    )
    const common = { clock: systemClock, createId, random: Math.random }
    const limits = { inputBytes, queueBytes, maxClients: access.maxClients }
    const hooks = new AccessHooks({ ...common, member: this.member, isStrict: service.isStrict })
    const rules = { service, exposed, ...guardsOf(access, hooks) }
    const tracer = new CallTracer(config)
    this.#gateway = new Gateway(this.member, {
      ...common,
      ...limits,
      maxQueueMs: access.maxQueueMs,
      ...rules,
      tracer,
      guardRejections,
      isStrict: service.isStrict,
      killsHung: options.onHang === 'kill',
      pair: config.pair,
    })
    this.#relay = new Relay({
      clock: systemClock,
      send: (message) => this.member.server.peer.send(message),
      accept: (link) => this.#gateway.accept(link, { isLocal: true }),
    })
    this.member.server.relayListener = this.#relay
    this.client = new ServiceClient({
      ...common,
      isTrusted: true,
      isReliable: true,
      skipsFrames: () => !service.tables && this.member.server.agreement.onSuspect !== 'retry',
      token: '',
      timeoutMs: defaultTimeoutMs,
      endpoints: [{ name: `member ${config.member}`, dial: this.#dial }],
    })
    this.calls = tracer.wrap(this.client)
    const budget = new TurnBudget(systemClock)
    const { backlog, statistics } = this.#gateway
    const { origins, behindTlsProxy, maxViewers, tls } = access
    this.#httpTarget = {
      ...{ ...rules, origins, behindTlsProxy, budget, backlog, statistics },
      lenientArguments: access.lenientArguments,
      client: this.calls,
      releaseKey: (key, caller) => this.client.releaseKey(key, caller),
      member: this.member,
      greeting: { pair: config.pair, keyRetentionMs: service.limits.keyRetentionMs },
      viewers: new Viewers({ client: this.client, backlog, budget, maxViewers }),
      webCalls: new WebCalls(),
      longQueries: this.#gateway.rows?.longQueries,
      load: this.#gateway.load,
      bodies: new Bodies(inputBytes),
    }
    const onFault = this.member.report.bind(this.member)
    this.#certificate = tls && new CertificateWatcher(tls, { clock: systemClock, onFault })
    this.clientListener = access.listen && Listener.forClients(access, (each) => this.#accept(each))
    this.httpListener = access.http && Listener.forHttp(access, createHttpHandler(this.#httpTarget))
  }

  /** The gateway is made after the app that reports to it. */
  #createObserver(): Observer {
    return {
      claim: (frame) => this.#gateway.claim(frame),
      monitorFrame: (root, frameNo) => this.#gateway.monitorFrame(root, frameNo),
      onChange: () => this.#gateway.onChange(),
      onMaintenance: () => this.#gateway.onMaintenance(),
      afterStep: () => this.#gateway.afterStep(),
      tailRoom: () => this.#gateway.tailRoom(),
      onEvents: () => this.#gateway.onEvents(),
      onStarted: (...args) => this.#gateway.onStarted(...args),
      onDone: (ticket, faults) => this.#gateway.onDone(ticket, faults),
    }
  }

  get #status(): ServiceStatus {
    const { viewers, bodies } = this.#httpTarget
    const certificate = this.#certificate?.status
    const acceptsClients = Boolean(this.clientListener || this.httpListener)
    return {
      ...this.#gateway.status,
      acceptsClients,
      viewers: viewers.usage,
      bodyBytes: bodies.usage,
      certificate,
    }
  }

  get #problems(): ProblemMessages {
    const { listen, http, behindTlsProxy } = this.#access
    const certificate = listen || (http && !behindTlsProxy) ? this.#certificate : undefined
    return {
      ...this.#gateway.problems,
      ...this.#httpTarget.viewers.problems,
      ...(certificate && certificateProblems(certificate, systemClock.wall())),
    }
  }

  /** The member opens last, so that the caller's listeners miss none of its events. */
  async open(): Promise<void> {
    const { listen, http } = this.#access
    Object.defineProperty(this.member, effectControl, { value: this.#gateway.effectControl })
    const { rehearsal, rows } = this.#gateway
    Object.defineProperty(this.member, rowsControl, { value: rows?.control })
    Object.defineProperty(this.member, rehearsalControl, { value: rehearsal })
    rehearsal.onChange = () => this.member.shareProblems()
    const certificate = this.#certificate
    certificate?.open(() => {
      for (const each of [this.clientListener, this.httpListener])
        each?.setCertificate(certificate.current.options)
    })
    for (const each of [this.clientListener, this.httpListener])
      each?.onConnection((socket) => this.#gateway.load.onSocket(socket))
    this.member.on('mode', () => this.#gateway.onRoleChange())
    this.member.onFault = () => this.#reroute()
    this.member.on('link', () => this.#reroute())
    this.member.on('role', ({ role, cause, verdict }) => {
      this.#gateway.onRoleChange({ cause, verdict })
      this.#reroute()
      if (role === 'stopped') void this.close()
    })
    try {
      await this.member.open(async () => {
        const local = (address: Address) => waitForOwnAddress(address, this.#wait, systemClock)
        if (listen) await this.clientListener?.listen('listen', await local(listen))
        if (http) await this.httpListener?.listen('http', await local(http))
      })
    } catch (error) {
      await this.#closeConnections()
      throw error
    }
    this.#warnOfOpenTopics((['listen', 'http'] as const).filter((key) => this.#access[key]))
  }

  httpHandler(options?: HttpOptions): HttpHandler {
    const handler = createHttpHandler(this.#httpTarget, options)
    if (!options?.caller && !options?.canWatch && !options?.expose)
      this.#warnOfOpenTopics(['httpHandler()'])
    return handler
  }

  /** Not a fault, because a released program may treat each fault as fatal. */
  #warnOfOpenTopics(listeners: readonly string[]): void {
    const { authenticate, tokens } = this.#access
    const hasOnlyNamedCallers = authenticate !== undefined && tokens.length === 0
    const open = listeners.filter((key) => key === 'listen' || !hasOnlyNamedCallers)
    const text = describeOpenTopics(open, this.#httpTarget)
    if (text === undefined || this.#hasWarned) return
    this.#hasWarned = true
    const warning = new PairError('ERR_HOTPAIR_OPEN_TOPICS', text)
    process.emitWarning(Object.assign(warning, { name: 'HotpairWarning' }))
  }

  close(): Promise<void> {
    this.#closed ??= this.member.close().then(() => this.#closeConnections())
    return this.#closed
  }

  #beginClose(): void {
    this.#gateway.beginClose()
    this.#httpTarget.viewers.close()
    this.clientListener?.stop()
    this.httpListener?.stop()
  }

  async #closeConnections(): Promise<void> {
    // The last answers of the local link arrive first.
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve))
    this.#certificate?.close()
    this.#httpTarget.viewers.close()
    this.#httpTarget.hooks.close()
    this.client.destroy()
    this.#gateway.close()
    await Promise.all([this.clientListener?.close(), this.httpListener?.close()])
  }

  #accept(socket: Socket): void {
    const link = SocketLink.accept(socket)
    link.handler = this.#gateway.accept(link)
  }

  /**
   * A member with other code may be loading for as long as its results differ, and one that has
   * diverged holds its answers until it is in sync.
   */
  get #needsRelay(): boolean {
    const { role, server } = this.member
    if ((role !== 'standby' && role !== 'loading') || server.peerHello === undefined) return false
    return (
      server.hasDiverged || (role === 'loading' && comparesBeforeAck(server.versions.policy.mode))
    )
  }

  /** Ends the own client's connection if it leads to the wrong member. The client dials again. */
  #reroute(): void {
    systemClock.defer(() => {
      const own = this.#own
      if (own === undefined || own.isRelayed === this.#needsRelay) return
      this.#own = undefined
      own.link.close()
      own.handler.onClose(undefined)
    })
  }

  readonly #dial: Dial = (handler) => {
    const isRelayed = this.#needsRelay
    const link = isRelayed ? this.#relay.dial(handler) : this.#dialLocally(handler)
    this.#own = { link, handler, isRelayed }
    return link
  }

  #dialLocally(handler: LinkHandler): Link {
    return LocalLink.direct(handler, (far) => this.#gateway.accept(far, { isLocal: true }))
  }
}
