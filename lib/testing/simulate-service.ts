/**
 * A service on a simulated pair. The clients and gateways are the production code, connected by links
 * in virtual time that fail with the members' processes.
 */

import type { Caller, CallOptions, Service } from '../api/service.js'
import { type Dial, LocalLink } from '../calls/link.js'
import { type Client, checkTimeout, defaultTimeoutMs, ServiceClient } from '../client/client.js'
import { parseLimits } from '../config/index.js'
import { appOf } from '../service/app.js'
import {
  type AnyService,
  type Commands,
  type ParsedService,
  parseService,
  type Queries,
} from '../service/definition.js'
import { Gateway } from '../service/gateway.js'
import type { ServiceState } from '../service/handlers.js'
import type { ServiceMember } from '../service/submissions.js'
import type { VirtualClock } from '../sim/clock.js'
import type { SimMember } from '../sim/member.js'
import { type MemberId, millis } from '../util/branded.js'
import {
  type MemberHooks,
  PairSimulation,
  type SimulatedApp,
  type SimulatedPairOptions,
  seededRandom,
} from './simulate-pair.js'

/** Options of {@link simulateService}. */
export type SimulatedServiceOptions = Omit<SimulatedPairOptions<unknown>, 'app'>

type Shape<CommandMap, QueryMap> = { readonly commands: CommandMap; readonly queries: QueryMap }

/**
 * Starts both members of `service` in virtual time, and resolves once they are paired.
 *
 * @throws ConfigError `ERR_HOTPAIR_CONFIG` if the service or an option is invalid.
 */
export async function simulateService<
  State,
  CommandMap extends Commands<State>,
  QueryMap extends Queries<State> = Record<never, never>,
>(
  service: Service<State, CommandMap, QueryMap>,
  options: SimulatedServiceOptions = {},
): Promise<SimulatedService<State, CommandMap, QueryMap>> {
  const pair = new SimulatedService(service, options)
  pair.start('a')
  pair.start('b')
  await pair.until(() => pair.isPaired)
  return pair
}

/** A simulated pair with the fault injection of `SimulatedPair`, and clients in place of `feed`. */
export class SimulatedService<
  State,
  CommandMap extends Commands<State>,
  QueryMap extends Queries<State>,
> extends PairSimulation<ServiceState<State>> {
  /** Runs a command from a built-in client, and advances time until it is answered. */
  readonly call: Caller<Shape<CommandMap, QueryMap>>['call']
  /** The same for a query. */
  readonly query: Caller<Shape<CommandMap, QueryMap>>['query']
  readonly #network: ClientNetwork<State>

  /** Creates a pair with both members down. {@link simulateService} also starts them. */
  constructor(
    service: Service<State, CommandMap, QueryMap>,
    options: SimulatedServiceOptions = {},
  ) {
    const parsed = parseService<State>(service)
    const network = new ClientNetwork(parsed, options)
    super({ ...options, app: appOf(parsed) }, network)
    this.#network = network
    let own: ServiceClient | undefined
    const ownClient = () => {
      own ??= network.connect(this.clock, defaultTimeoutMs)
      return own
    }
    const untyped = {
      call: (name: string, args?: unknown, callOptions?: CallOptions) =>
        this.run(ownClient().call(name, args, callOptions)),
      query: (name: string, args?: unknown, callOptions?: CallOptions) =>
        this.run(ownClient().query(name, args, callOptions)),
    }
    // The types are those of `service`.
    const typed = untyped as unknown as Caller<Shape<CommandMap, QueryMap>>
    this.call = typed.call
    this.query = typed.query
  }

  /** The live state of `id`, or undefined if it has none. Do not modify it. */
  state(id: MemberId): State | undefined {
    return this.wholeState(id)?.state
  }

  /** Returns a new client. Its calls make progress only while time passes, as in {@link run}. */
  connect({
    timeoutMs,
  }: {
    readonly timeoutMs?: number
  } = {}): Client<Shape<CommandMap, QueryMap>> {
    return this.#network.connect(this.clock, checkTimeout(timeoutMs ?? defaultTimeoutMs)).typed()
  }

  /**
   * Advances time until `promise` settles, and returns its result.
   *
   * @throws AssertionError if that takes longer than `withinMs` (default 60,000).
   */
  async run<Result>(promise: Promise<Result>, withinMs = 60_000): Promise<Result> {
    let isSettled = false
    const onSettled = () => {
      isSettled = true
    }
    promise.then(onSettled, onSettled)
    await this.until(() => isSettled, withinMs)
    return await promise
  }

  /** Sets the version that `id` runs from its next start, to test an upgrade (docs/UPGRADING.md). */
  install<Next>(
    id: MemberId,
    version: { readonly service: AnyService<Next>; readonly appVersion: string },
  ): void {
    // `migrate` converts between the states of the two versions.
    const service = parseService(version.service) as unknown as ParsedService<State>
    this.#network.services[id] = service
    this.programs[id] = { app: appOf(service), appVersion: version.appVersion }
  }

  /** Breaks the clients' connections to `id`, or to both members. Messages in transit are lost. */
  disconnectClients(id?: MemberId): void {
    for (const each of id === undefined ? (['a', 'b'] as const) : [id])
      this.#network.disconnect(each)
  }
}

/** One start of a member, as its clients see it. */
interface Site<State> {
  readonly member: SimMember<ServiceState<State>>
  readonly gateway: Gateway
  /** Each function breaks one connection. */
  readonly connections: Set<() => void>
}

class ClientNetwork<State> implements MemberHooks<ServiceState<State>> {
  /** The service that each member runs at its next start. */
  readonly services: Record<MemberId, ParsedService<State>>
  readonly #options: SimulatedServiceOptions
  readonly #random: () => number
  readonly #sites = new Map<MemberId, Site<State>>()
  #lastId = 0

  constructor(service: ParsedService<State>, options: SimulatedServiceOptions) {
    this.services = { a: service, b: service }
    this.#options = options
    this.#random = seededRandom((options.seed ?? 1) + 1)
  }

  appOf(member: SimMember<ServiceState<State>>): SimulatedApp<ServiceState<State>> {
    const service = this.services[member.id]
    const gateway = new Gateway(serviceMemberOf(member), {
      ...parseLimits(this.#options.limits),
      clock: member.clock,
      createId: this.#createId,
      limits: service.limits,
      token: undefined,
      maxClients: Number.POSITIVE_INFINITY,
    })
    this.#sites.set(member.id, { member, gateway, connections: new Set() })
    return appOf(service, gateway)
  }

  onEvent({ id }: SimMember<ServiceState<State>>, { type }: { readonly type: string }): void {
    if (type === 'role' || type === 'mode') this.#sites.get(id)?.gateway.onRoleChange()
  }

  onClosing(id: MemberId): void {
    this.#sites.get(id)?.gateway.beginClose()
  }

  onExit(id: MemberId): void {
    this.disconnect(id)
    this.#sites.delete(id)
  }

  disconnect(id: MemberId): void {
    for (const reset of [...(this.#sites.get(id)?.connections ?? [])]) reset()
  }

  connect(clock: VirtualClock, timeoutMs: number): ServiceClient {
    const endpoints = (['a', 'b'] as const).map((id) => ({
      name: id,
      dial: this.#dialer(clock, id),
    }))
    const settings = { clock, random: this.#random, createId: this.#createId, token: '', timeoutMs }
    return new ServiceClient({ ...settings, endpoints })
  }

  readonly #createId = (): string => `id-${++this.#lastId}`

  #dialer(clock: VirtualClock, id: MemberId): Dial {
    return (handler) => {
      const site = this.#sites.get(id)
      const toMember = this.#wire(clock)
      const toClient = this.#wire(clock)
      let isReset = false
      const near = new LocalLink((arrive) =>
        toMember(() => site?.member.act(() => isReset || arrive())),
      )
      const far = new LocalLink((arrive) => toClient(() => isReset || arrive()), near)
      const reset = () => {
        isReset = true
        site?.connections.delete(reset)
        toClient(() => near.handler?.onClose(new Error('the connection was reset')))
        site?.member.act(() => far.handler?.onClose(undefined))
      }
      near.handler = handler
      far.handler = site?.gateway.accept(far)
      if (site === undefined) reset()
      else site.connections.add(reset)
      return near
    }
  }

  /** One direction of a connection: it delays messages at random, and keeps their order. */
  #wire(clock: VirtualClock): (arrive: () => unknown) => void {
    const { latencyMs = 0.2 } = this.#options
    const inTransit: (() => unknown)[] = []
    return (arrive) => {
      inTransit.push(arrive)
      clock.setTimer(millis(latencyMs * (0.5 + this.#random())), () => inTransit.shift()?.())
    }
  }
}

function serviceMemberOf<State>(member: SimMember<ServiceState<State>>): ServiceMember {
  return {
    get role() {
      // As `Member.role`, which shows a new primary only once it accepts inputs.
      return member.role === 'primary' && !member.server.isPrimary ? 'standby' : member.role
    },
    get epoch() {
      return 'epoch' in member.state ? member.state.epoch : 0
    },
    get history() {
      return 'history' in member.state ? member.state.history : undefined
    },
    get current() {
      return member.server.current
    },
    receive: (data, { source, seq }) => member.receive(data, source, seq, true),
    report: (error) => member.fault(error),
  }
}
