/** A service on a simulated pair, with clients in virtual time. */

import type { Caller, CallOptions, Service } from '../api/service.js'
import {
  type Client,
  checkTimeout,
  defaultTimeoutMs,
  type ServiceClient,
} from '../client/client.js'
import { appOf } from '../service/app.js'
import {
  type AnyService,
  type Commands,
  type ParsedService,
  parseService,
  type Queries,
} from '../service/definition.js'
import type { ServiceState } from '../service/handlers.js'
import type { MemberId } from '../util/branded.js'
import { ClientNetwork } from './client-network.js'
import { PairSimulation, type SimulatedPairOptions } from './simulate-pair.js'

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
    super({ appVersion: service.version ?? '', ...options, app: appOf(parsed) }, network)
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
    version: { readonly service: AnyService<Next>; readonly appVersion?: string },
  ): void {
    // `migrate` converts between the states of the two versions.
    const service = parseService(version.service) as unknown as ParsedService<State>
    this.#network.services[id] = service
    const { appVersion = service.hooks.version ?? '' } = version
    this.programs[id] = { app: appOf(service), appVersion }
  }

  /** Breaks the clients' connections to `id`, or to both members. Messages in transit are lost. */
  disconnectClients(id?: MemberId): void {
    for (const each of id === undefined ? (['a', 'b'] as const) : [id])
      this.#network.disconnect(each)
  }
}
