/** A service on a simulated pair, with clients in virtual time. */

import type { LiveClient } from '../api/live.js'
import type {
  AlsoInferring,
  AnyDeclarations,
  CallerOption,
  CallOptions,
  CommandContext,
  CommandState,
  Declarations,
  EitherService,
  FullCaller,
  QueryContext,
  QueryState,
  ShapeOf,
} from '../api/service.js'
import { maxNameLength } from '../calls/messages.js'
import { ServiceClient } from '../client/client.js'
import { checkTimeout, defaultTimeoutMs } from '../client/options.js'
import { checkFunction, checkOneOf, checkString } from '../config/check.js'
import { appOf } from '../service/app.js'
import {
  type AnyService,
  type Commands,
  type ParsedService,
  parseService,
  type Queries,
} from '../service/definition.js'
import type { CanWatch } from '../service/gateway/access-hooks.js'
import { bookkeepingOf } from '../service/replicated/bookkeeping.js'
import type { ServiceState } from '../service/replicated/handlers.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { ClientNetwork } from './client-network.js'
import { checkStubs, type EffectStubs } from './effect-stubs.js'
import { PairSimulation, type SimulatedPairOptions } from './simulate-pair.js'

/** Options of {@link simulateService}. */
export type SimulatedServiceOptions = Omit<SimulatedPairOptions<unknown>, 'app'> & {
  /** Takes the place of each effect's `run`, which is never called. Required for every effect. */
  readonly effects?: EffectStubs
  /** As in `openService`, for the clients of `connect`. */
  readonly expose?: readonly string[]
  /** As for `openService`; it applies to the clients of `connect()`. Default: none. */
  readonly canWatch?: CanWatch
  /** As in `openService`. Reports appear in `faults`. Default: `'report'` if strict, else `'off'`. */
  readonly trap?: 'off' | 'report' | 'throw'
}

/**
 * Starts both members of `service` in virtual time, and resolves once they are paired.
 *
 * @example
 * import { simulateService } from 'hotpair/testing'
 * import { seats } from './seats.js'
 *
 * const pair = await simulateService(seats)
 * await pair.call('book', '4A')
 * if (pair.primary) pair.kill(pair.primary)
 * console.log(await pair.query('count')) // 1
 *
 * @throws ConfigError `ERR_HOTPAIR_CONFIG` if the service or an option is invalid.
 */
export async function simulateService<
  State,
  CommandMap extends Commands<CommandState<State, Tables>, CommandContext>,
  QueryMap extends Queries<QueryState<State, Tables>, QueryContext> = Record<never, never>,
  Of extends AnyDeclarations = Declarations,
  Tables = unknown,
>(
  service: EitherService<State, Tables, CommandMap, QueryMap, Of>,
  options: SimulatedServiceOptions = {},
): Promise<SimulatedService<State, CommandMap, QueryMap, Of, Tables>> {
  const pair = new SimulatedService<State, CommandMap, QueryMap, Of, Tables>(service, options)
  pair.start('a')
  pair.start('b')
  await pair.until(() => pair.isPaired)
  return pair
}

/** Tables need no replicated globals, but a repeatable simulation does. */
function parseSimulated<State>(service: AnyService<State>): ParsedService<State> {
  const parsed = parseService(service)
  return parsed.tables ? { ...parsed, replicatesGlobals: service.replicateGlobals ?? true } : parsed
}

/** A simulated pair with the fault injection of `SimulatedPair`, and clients in place of `feed`. */
export class SimulatedService<
  State,
  CommandMap extends Commands<CommandState<State, Tables>>,
  QueryMap extends Queries<QueryState<State, Tables>>,
  Of extends AnyDeclarations = Declarations,
  Tables = unknown,
> extends PairSimulation<ServiceState<State>> {
  /** Runs a command as `server.call` does, and advances time until it is answered. */
  readonly call: FullCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption>['call']
  /** The same for a query. */
  readonly query: FullCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption>['query']
  readonly isError: FullCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption>['isError']
  readonly #stubs: EffectStubs | undefined
  readonly #network: ClientNetwork<State>

  /** Creates a pair with both members down. {@link simulateService} also starts them. */
  constructor(
    service: EitherService<State, Tables, CommandMap, QueryMap, Of>,
    options: SimulatedServiceOptions = {},
  ) {
    // `parseService` tells the two kinds apart.
    const parsed = parseSimulated(service as AnyService<State>)
    checkStubs(parsed.effects, options.effects)
    if (options.canWatch !== undefined) checkFunction('canWatch', options.canWatch)
    checkOneOf('trap', options.trap ?? 'off', ['off', 'report', 'throw'])
    const network = new ClientNetwork(parsed, options)
    super({ appVersion: service.version ?? '', ...options, app: appOf(parsed) }, network)
    this.#network = network
    this.#stubs = options.effects
    let own: ServiceClient | undefined
    const ownClient = () => {
      own ??= network.connect(this.clock, defaultTimeoutMs, { isTrusted: true })
      return own
    }
    const untyped = {
      isError: ServiceClient.prototype.isError,
      call: (name: string, args?: unknown, callOptions?: CallOptions) =>
        this.run(ownClient().call(name, args, callOptions)),
      query: (name: string, args?: unknown, callOptions?: CallOptions) =>
        this.run(ownClient().query(name, args, callOptions)),
    }
    // The types are those of `service`.
    const typed = untyped as unknown as FullCaller<ShapeOf<CommandMap, QueryMap, Of>, CallerOption>
    this.call = typed.call
    this.query = typed.query
    this.isError = typed.isError
  }

  /** The live state of `id`, or undefined if it has none. Do not modify it. */
  state(id: MemberId): QueryState<State, Tables> | undefined
  state(id: MemberId): unknown {
    return this.wholeState(id)?.state
  }

  /** Returns a new client. Its calls make progress only while time passes, as in {@link run}. */
  connect({
    timeoutMs,
    caller,
  }: {
    /** What `authenticate` would return for this client. */
    readonly caller?: string
    readonly timeoutMs?: number
  } = {}): LiveClient<ShapeOf<CommandMap, QueryMap, Of>> {
    if (caller !== undefined) checkString('caller', caller, 1, maxNameLength)
    return this.#network
      .connect(this.clock, checkTimeout(timeoutMs ?? defaultTimeoutMs), { caller })
      .typed()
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
  install<Next, NextTables = unknown>(
    id: MemberId,
    version: {
      readonly service: EitherService<
        Next,
        NextTables,
        Commands<CommandState<Next, NextTables>, CommandContext>,
        Queries<QueryState<Next, NextTables>, QueryContext>,
        AnyDeclarations
      > &
        AlsoInferring<NextTables, AnyService<Next>>
      readonly appVersion?: string
      /** Default: the pair's option. */
      readonly onResultsDiffer?: 'wait' | 'continue'
    },
  ): void {
    // `migrate` converts between the states of the two versions.
    const service = parseSimulated(version.service as unknown as AnyService<State>)
    checkStubs(service.effects, this.#stubs)
    this.#network.services[id] = service
    const { appVersion = service.hooks.version ?? '', onResultsDiffer } = version
    this.programs[id] = { app: appOf(service), appVersion, onResultsDiffer }
  }

  /**
   * Unlike a real one, it is not held by a [rehearsal](docs/TABLES.md#the-rehearsal) of changed tables.
   * If that has yet to begin, as right after the members have paired, its failures count as accepted.
   */
  override switchover(deadlineMs?: number): void {
    if (this.primary) this.#network.skipRehearsal(peerOf(this.primary))
    super.switchover(deadlineMs)
  }

  /** Also waits until no effect is pending. */
  override async assertWhole(withinMs?: number): Promise<void> {
    const pendingAt = (id: MemberId) =>
      bookkeepingOf(this.wholeState(id))?.effects?.pending.size ?? 0
    await this.until(() => pendingAt('a') + pendingAt('b') === 0, withinMs)
    await super.assertWhole(withinMs)
  }

  /** Breaks the clients' connections to `id`, or to both members. Messages in transit are lost. */
  disconnectClients(id?: MemberId): void {
    for (const each of id === undefined ? (['a', 'b'] as const) : [id])
      this.#network.disconnect(each)
  }
}
