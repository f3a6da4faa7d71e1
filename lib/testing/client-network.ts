/**
 * Connects the clients of a simulated service to its members. The clients and gateways are the
 * production code, and the links between them run in virtual time and fail with the members' processes.
 */

import type { PlainApp } from '../api/options.js'
import type { RowsControl } from '../api/rows.js'
import { type Dial, LocalLink } from '../calls/link.js'
import { ServiceClient } from '../client/client.js'
import { parseLimits } from '../config/index.js'
import { setTrap } from '../globals/determinism-guard.js'
import { appOf } from '../service/app.js'
import { memberLimitsOf, type ParsedService } from '../service/definition.js'
import { AccessHooks, type CanWatch } from '../service/gateway/access-hooks.js'
import { parseExpose } from '../service/gateway/callers.js'
import { Gateway } from '../service/gateway/gateway.js'
import { serviceMemberOf } from '../service/gateway/simulated-member.js'
import { bookkeepingOf } from '../service/replicated/bookkeeping.js'
import type { ServiceState } from '../service/replicated/handlers.js'
import { heapTableHost, type TableHost } from '../service/table-app/program.js'
import type { VirtualClock } from '../sim/clock.js'
import type { SimMember } from '../sim/member.js'
import { type MemberId, millis } from '../util/branded.js'
import { type EffectStubs, withStubs } from './effect-stubs.js'
import {
  type MemberHooks,
  type SimulatedApp,
  type SimulatedPairOptions,
  seededRandom,
} from './simulate-pair.js'

type NetworkOptions = Pick<SimulatedPairOptions<unknown>, 'seed' | 'limits' | 'latencyMs'> & {
  readonly effects?: EffectStubs
  readonly canWatch?: CanWatch
  readonly expose?: readonly string[]
  readonly trap?: 'off' | 'report' | 'throw'
  /** Default: 0, because no code is slow in virtual time. */
  readonly redirectMs?: number
}

/** One start of a member, as its clients see it. */
interface Site<State> {
  readonly member: SimMember<ServiceState<State>>
  readonly gateway: Gateway
  /** Each function breaks one connection. */
  readonly connections: Set<() => void>
}

export class ClientNetwork<State> implements MemberHooks<ServiceState<State>> {
  /** The service that each member runs at its next start. */
  readonly services: Record<MemberId, ParsedService<State>>
  readonly #options: NetworkOptions
  readonly #random: () => number
  readonly #sites = new Map<MemberId, Site<State>>()
  #lastId = 0

  constructor(service: ParsedService<State>, options: NetworkOptions) {
    this.services = { a: service, b: service }
    this.#options = options
    this.#random = seededRandom((options.seed ?? 1) + 1)
  }

  get dueAt(): number {
    const times = Array.from(this.#sites.values(), ({ member, gateway }) =>
      bookkeepingOf(member.server.current?.state)?.effects?.pending.size
        ? 0
        : (gateway.rows?.dueAt ?? Infinity),
    )
    return Math.min(...times)
  }

  limitsOf(id: MemberId): { readonly timers: number; readonly channels: number } {
    const { timers, channels } = memberLimitsOf(this.services[id], this.#options.limits)
    return { timers, channels }
  }

  appOf(
    member: SimMember<ServiceState<State>>,
    host: TableHost = heapTableHost,
  ): SimulatedApp<ServiceState<State>> {
    const service = this.services[member.id]
    const { canWatch } = this.#options
    const hooks = new AccessHooks({
      ...service,
      member: serviceMemberOf(member),
      clock: member.clock,
    })
    const gateway = new Gateway(serviceMemberOf(member), {
      ...parseLimits(this.#options.limits),
      clock: member.clock,
      createId: this.#createId,
      random: this.#random,
      service: { ...service, effects: withStubs(service.effects, this.#options.effects, member) },
      // A simulated client's token is its caller.
      credentials: { tokens: [''], authenticate: (token) => token },
      exposed: parseExpose(this.#options.expose, service),
      canWatch: canWatch && hooks.guardCanWatch(canWatch),
      maxClients: Number.POSITIVE_INFINITY,
      redirectMs: this.#options.redirectMs ?? 0,
    })
    this.#sites.set(member.id, { member, gateway, connections: new Set() })
    const app = appOf(service, gateway, { host })
    const { trap: mode = service.trap } = this.#options
    return withTrap(app, member, { mode, isStrict: service.isStrict })
  }

  onEvent(
    { id }: SimMember<ServiceState<State>>,
    event: Parameters<Required<MemberHooks<State>>['onEvent']>[1],
  ): void {
    if (event.type !== 'role' && event.type !== 'mode') return
    this.#sites.get(id)?.gateway.onRoleChange(event.type === 'role' ? event : undefined)
  }

  /** A simulated switchover is never refused, so one that does not wait for the rehearsal overrides it. */
  skipRehearsal(id: MemberId): void {
    this.#sites.get(id)?.gateway.rehearsal.skip()
  }

  /** As `hotpair rehearsal --accept`. Returns whether there was a failure to accept. */
  acceptRehearsal(id: MemberId): boolean {
    return this.#sites.get(id)?.gateway.rehearsal.accept() === true
  }

  /** As the operator server reaches them. */
  rowsOf(id: MemberId): RowsControl | undefined {
    return this.#sites.get(id)?.gateway.rows?.control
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

  connect(
    clock: VirtualClock,
    timeoutMs: number,
    {
      caller = '',
      isTrusted = false,
      members = ['a', 'b'],
    }: {
      readonly caller?: string | undefined
      readonly isTrusted?: boolean
      readonly members?: readonly MemberId[]
    } = {},
  ): ServiceClient {
    const endpoints = members.map((id) => ({
      name: id,
      dial: this.#dialer(clock, id, isTrusted),
    }))
    const settings = {
      clock,
      random: this.#random,
      createId: this.#createId,
      token: caller,
      timeoutMs,
    }
    return new ServiceClient({ ...settings, endpoints, isTrusted })
  }

  readonly #createId = (): string => `id-${++this.#lastId}`

  #dialer(clock: VirtualClock, id: MemberId, isLocal: boolean): Dial {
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
      far.handler = site?.gateway.accept(far, { isLocal })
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

export function withTrap<State>(
  app: PlainApp<ServiceState<State>>,
  member: SimMember<ServiceState<State>>,
  { mode, isStrict }: { readonly mode: 'off' | 'report' | 'throw'; readonly isStrict: boolean },
): PlainApp<ServiceState<State>> {
  if (mode === 'off') return app
  // A simulation has no end, so the trap stays set. Outside a frame it only forwards calls.
  const trap = setTrap({
    mode,
    isStrict,
    report: serviceMemberOf(member).report,
  })
  return {
    ...app,
    process(root, frame, ctx) {
      trap.markFrame(frame.frameNo)
      try {
        return app.process(root, frame, ctx)
      } finally {
        trap.markFrame(0)
      }
    },
  }
}
