/**
 * The pair of `hotpair dev`: two simulated members in real time, with the application's real effects.
 * They need no addon, and a breakpoint stops both.
 */

import { randomUUID } from 'node:crypto'
import { PairError, reasonOf } from '../../api/errors.js'
import type { App } from '../../api/options.js'
import type { RowsControl } from '../../api/rows.js'
import type { Link, LinkHandler } from '../../calls/link.js'
import { guardRejections } from '../../globals/stray-rejections.js'
import type { UntimedEvent } from '../../ports/runtime.js'
import { systemClock } from '../../runtime/clock.js'
import { defaultSliceWork } from '../../server/inspect/state-digests.js'
import { appOf } from '../../service/app.js'
import { memberLimitsOf, type ParsedService } from '../../service/definition.js'
import { Gateway, type GatewayOptions } from '../../service/gateway/gateway.js'
import { serviceMemberOf } from '../../service/gateway/simulated-member.js'
import { CallTracer } from '../../service/gateway/tracing.js'
import { bookkeepingOf } from '../../service/replicated/bookkeeping.js'
import type { ServiceState } from '../../service/replicated/handlers.js'
import { SimPair } from '../../sim/pair.js'
import { withTrap } from '../../testing/client-network.js'
import { settingsOf } from '../../testing/simulate-pair.js'
import { type MemberId, millis, peerOf } from '../../util/branded.js'
import { messageSourcePrefix, packMessage } from '../../wire/broker-input.js'
import type { TypedMessage } from '../messages.js'
import type { LogEntry, PairView } from '../page/view.js'
import { PacedClock } from './clock.js'
import { deferredLink } from './deferred-link.js'
import { HandlerTimer } from './handler-timer.js'
import type { DevMember, KeptState } from './kept-state.js'
import type { SavedState } from './state-file.js'
import { callText, outputText, stateText, valuesText } from './texts.js'

export const devPairName = 'dev'
/** Long enough to see that one member is down. */
const restartMs = millis(1_000)
const maxWallErrorMs = 300
const maxStartMs = 30_000
const saveRetryMs = millis(100)
const problemsEveryMs = millis(500)
const waitingText = 'replies, events and effects wait until the state can be saved'
/** The first passes by itself, and `rehearse` reports the others. */
const unlistedProblems = /^(index-pending|rehearsal-)/

export interface PairOwner {
  log(entry: LogEntry): void
  report(error: unknown): void
  onThrown(handler: string, thrown: unknown): void
}

interface PairOptions extends Pick<GatewayOptions, 'credentials' | 'canWatch'> {
  readonly kept: KeptState
  readonly appVersion: string
}

/** One start of a member, with what ends each of its connections. */
interface Site {
  readonly gateway: Gateway
  readonly connections: Set<() => void>
}

/** A killed member settles nothing. */
function untilExit<Result>({ connections }: Site, work: Promise<Result>): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    const reset = () => reject(new PairError('ERR_HOTPAIR_UNREACHABLE', 'the primary has ended'))
    connections.add(reset)
    void work.then(resolve, reject).finally(() => connections.delete(reset))
  })
}

export class DevPair {
  readonly clock: PacedClock
  readonly #options: PairOptions
  readonly #owner: PairOwner
  readonly #pair: SimPair<ServiceState<unknown>>
  readonly #sites = new Map<MemberId, Site>()
  /** What waits for the next save, in order. */
  readonly #held: (() => void)[] = []
  #saveFailure: string | undefined
  /** What the status of a deployed primary would list, by code. */
  #problems: ReadonlyMap<string, string> = new Map()
  readonly #timer = new HandlerTimer((message) => this.#owner.log({ type: 'note', message }))
  /** Until the first primary has restored it. */
  #saved: SavedState | undefined
  #isReload = false
  #startFault: PairError | undefined
  #isServing = false
  #beginServing = (): void => {}
  readonly #serving = new Promise<void>((resolve) => {
    this.#beginServing = resolve
  })
  #shown = { frames: -1, text: '' }

  constructor(options: PairOptions, owner: PairOwner) {
    this.#options = options
    this.#owner = owner
    this.clock = new PacedClock({ onStep: () => this.#onStep(), onError: owner.report })
    const noDelay = () => millis(0)
    this.#pair = new SimPair({
      ...settingsOf({ heartbeatMs: 100, limits: memberLimitsOf(options.kept.service) }),
      ...{ clock: this.clock, random: Math.random, linkDelay: noDelay, heartbeatDelay: noDelay },
      digestEvery: 1,
      digestSliceWork: defaultSliceWork,
      app: (member) => this.#appOf(member),
      appVersion: () => options.appVersion,
      recover: (member) => {
        member.watchCalls(this.#timer)
        return this.#saved && options.kept.restore(member, this.#saved)
      },
      onFault: (member, error) => this.#onFault(member, error),
      onEvent: (member, event) => this.#onEvent(member, event),
      onExit: (id) => this.#onExit(id),
    })
  }

  get primary(): DevMember | undefined {
    const { primary } = this.#pair
    return primary?.server.isPrimary ? primary : undefined
  }

  get view(): PairView {
    const { commands, queries, tables, hooks } = this.#options.kept.service
    const { current, frames = 0, timers } = this.primary?.server.replica ?? {}
    if (current && frames !== this.#shown.frames)
      this.#shown = { frames, text: stateText(current.state) }
    const roleOf = (id: MemberId) => this.#pair.member(id)?.role ?? 'down'
    return {
      roles: { a: roleOf('a'), b: roleOf('b') },
      isPaired: this.#pair.isPaired,
      commands: [...commands.keys()],
      queries: [...queries.keys()],
      state: this.#shown.text,
      problems: [this.#saveFailure ?? [], ...this.#problems.values()].flat(),
      takesMessages: hooks.onMessage !== undefined,
      hasTables: tables !== undefined,
      timers: timers?.list().entries.length ?? 0,
      effects: bookkeepingOf(current?.state)?.effects?.pending.size ?? 0,
    }
  }

  /** Resolves once the members are paired. Rejects if the state cannot be created, restored or copied. */
  async start(saved: SavedState | undefined): Promise<void> {
    const first = saved?.primary ?? 'a'
    this.#isReload = saved?.isComplete ?? false
    this.#saved = saved
    this.#pair.start(first)
    this.#saved = undefined
    this.#pair.start(peerOf(first))
    await this.#until(() => this.#pair.isPaired || this.#startFault !== undefined)
    if (!this.#pair.isPaired)
      throw this.#startFault ?? new PairError('ERR_HOTPAIR_DEV', 'the members have not paired')
    // Two empty members draw lots, but every first run should look the same.
    if (this.#pair.primary?.id !== first) await this.replacePrimary('switchover')
    await this.#until(() => this.#pair.isPaired)
  }

  serve(): void {
    this.#isServing = true
    this.#beginServing()
    this.#onStep()
    this.#watchProblems()
  }

  /** Resolves once nothing more is processed or answered. */
  async pause(): Promise<void> {
    await this.#until(() => this.primary !== undefined)
    this.clock.setPaused(true)
    for (const member of this.#pair.members) member.block()
  }

  resume(): void {
    this.#onStep()
    for (const member of this.#pair.members) member.unblock()
    this.clock.setPaused(false)
  }

  /** Resolves once the standby has taken over. */
  async replacePrimary(how: 'kill' | 'switchover'): Promise<void> {
    await this.#until(() => this.#pair.isPaired, 3 * restartMs)
    const { primary } = this
    if (!primary || !this.#pair.isPaired)
      throw new PairError('ERR_HOTPAIR_DEV', 'no standby is in sync, so the primary stays')
    if (how === 'switchover') primary.switchover(5_000)
    else {
      this.#owner.log({ type: 'role', message: `killed the primary, ${primary.id}` })
      this.#pair.kill(primary.id)
    }
    await this.#until(() => this.primary?.id === peerOf(primary.id), 5_000)
  }

  /** Resolves once `onMessage` has run, and the state is saved. */
  async publish({ topic, base64 }: TypedMessage): Promise<void> {
    if (this.#options.kept.service.hooks.onMessage === undefined)
      throw new PairError('ERR_HOTPAIR_DEV', 'the service has no onMessage')
    const { inputBytes } = this.#pair.options.limits
    const packed = packMessage({ topic, payload: Buffer.from(base64, 'base64') }, inputBytes)
    if (packed === undefined)
      throw new PairError(
        'ERR_HOTPAIR_MESSAGE',
        `the topic is too long, or the message exceeds ${inputBytes} bytes`,
      )
    await this.#until(() => this.primary !== undefined)
    const { primary } = this
    const site = primary && this.#sites.get(primary.id)
    if (!primary || !site) throw new PairError('ERR_HOTPAIR_UNREACHABLE', 'there is no primary')
    await untilExit(site, primary.receive(packed, messageSourcePrefix + randomUUID(), 1))
    await this.#mayActOutside()
  }

  createTracer(member: MemberId): CallTracer {
    return new CallTracer({ pair: devPairName, member }, (trace, values) =>
      this.#owner.log({
        type: 'call',
        message: callText(trace),
        values: valuesText(trace, values),
      }),
    )
  }

  /** That of the primary. An import is answered once it is saved. */
  async rowsControl(): Promise<RowsControl | undefined> {
    await this.#until(() => this.primary !== undefined)
    const site = this.#sites.get(this.primary?.id ?? 'a')
    const control = site?.gateway.rows?.control
    if (site === undefined || control === undefined) return undefined
    return {
      list: (...args) => control.list(...args),
      export: (...args) => untilExit(site, control.export(...args)),
      import: async (...args) => {
        const answer = await untilExit(site, control.import(...args))
        await this.#mayActOutside()
        return answer
      },
    }
  }

  /** Connects `link` to the member `id`, and calls `reset` if that is down or is killed. */
  accept(id: MemberId, link: Link, far: { isLocal: boolean; reset(): void }): LinkHandler {
    const [site, member] = [this.#sites.get(id), this.#pair.member(id)]
    const saving = deferredLink(link, (run) => this.#afterSaving(run))
    const handler = site?.gateway.accept(saving, far)
    const later = (run: () => void) => member?.clock.nextTurn(run)
    if (site) site.connections.add(far.reset)
    else this.clock.nextTurn(far.reset)
    return {
      onMessage(message) {
        const copy = Buffer.from(message)
        later(() => handler?.onMessage(copy))
      },
      onInvalid: () => later(() => handler?.onInvalid()),
      onDrain: () => later(() => handler?.onDrain()),
      onClose(cause) {
        site?.connections.delete(far.reset)
        later(() => handler?.onClose(cause))
      },
    }
  }

  async #until(condition: () => boolean, withinMs = maxStartMs): Promise<void> {
    const end = this.clock.now() + withinMs
    while (!condition() && this.clock.now() < end)
      await new Promise<void>((resolve) => systemClock.setTimer(millis(5), resolve))
  }

  #appOf(member: DevMember): App<ServiceState<unknown>> {
    const { kept, credentials, canWatch } = this.#options
    const { service } = kept
    const { onThrown } = this.#owner
    const gateway = new Gateway(serviceMemberOf(member), {
      ...this.#pair.options.limits,
      ...{ credentials, canWatch, guardRejections, pair: devPairName },
      ...{ clock: member.clock, createId: randomUUID, random: Math.random },
      service: { ...service, onThrown, effects: this.#heldEffects(service) },
      tracer: this.createTracer(member.id),
      maxClients: Number.POSITIVE_INFINITY,
    })
    this.#sites.set(member.id, { gateway, connections: new Set() })
    const app = appOf({ ...service, onThrown, effects: this.#timedEffects(service) }, gateway)
    const trap = { mode: service.tables ? 'off' : 'report', isStrict: true } as const
    const trapped = withTrap(app, member, trap)
    return {
      ...trapped,
      process: (root, frame, ctx) => {
        // With `init`, a member marks only calls.
        if (frame.timer !== undefined) this.#timer.enter({ kind: 'onTimer', name: frame.timer })
        return trapped.process(root, frame, ctx)
      },
      deliver: async (output, context) => {
        await this.#mayActOutside()
        if (service.hooks.deliver) await app.deliver?.(output, context)
        else this.#owner.log({ type: 'output', message: outputText(output) })
      },
    }
  }

  /** Code that fails to start must have had no effect outside. */
  async #mayActOutside(): Promise<void> {
    await this.#serving
    await new Promise<void>((resolve) => this.#afterSaving(resolve))
  }

  /** A crash ends both members, so a change is saved before anyone can see it. */
  #afterSaving(run: () => void): void {
    if (this.#held.push(run) === 1) this.clock.nextTurn(() => this.#releaseHeld())
  }

  #releaseHeld(): void {
    this.#save('saveIfChanged')
    if (this.#isServing && !this.#isSaved)
      this.clock.setTimer(saveRetryMs, () => this.#releaseHeld())
    else for (const run of this.#held.splice(0)) run()
  }

  get #isSaved(): boolean {
    const { primary } = this
    return primary !== undefined && this.#options.kept.isSaved(primary)
  }

  #heldEffects({ effects }: ParsedService<unknown>): ParsedService<unknown>['effects'] {
    return new Map(
      Array.from(effects, ([name, effect]) => [
        name,
        { ...effect, run: (...args) => this.#mayActOutside().then(() => effect.run(...args)) },
      ]),
    )
  }

  #timedEffects({ effects }: ParsedService<unknown>): ParsedService<unknown>['effects'] {
    return new Map(
      Array.from(effects, ([name, { done, ...effect }]) => [
        name,
        { ...effect, done: done && this.#timer.wrap({ kind: 'done', name }, done) },
      ]),
    )
  }

  #onStep(): void {
    const wallErrorMs = systemClock.wall() - this.#pair.timeOf('a').wall()
    if (Math.abs(wallErrorMs) > maxWallErrorMs) {
      for (const { time } of Object.values(this.#pair.hosts)) time.stepWallClock(wallErrorMs)
      // Otherwise `ctx.now` would take hours to make up for a breakpoint.
      for (const { server } of this.#pair.members) server.replica.clock.replayed(0)
    }
    this.#save('saveIfDue')
  }

  #save(how: 'saveIfDue' | 'saveIfChanged'): void {
    const { primary } = this
    try {
      if (primary && this.#isServing) this.#options.kept[how](primary)
      if (this.#isSaved) this.#saveFailure = undefined
    } catch (error) {
      this.#owner.report(error)
      if (!this.#saveFailure) this.#owner.log({ type: 'note', message: waitingText })
      this.#saveFailure = `${waitingText}\n${reasonOf(error)}`
    }
  }

  #watchProblems(): void {
    this.clock.setTimer(problemsEveryMs, () => this.#watchProblems())
    const site = this.primary && this.#sites.get(this.primary.id)
    if (site === undefined) return
    const found = new Map<string, string>()
    for (const [code, message] of Object.entries(site.gateway.problems)) {
      if (message === undefined || unlistedProblems.test(code)) continue
      found.set(code, message)
      if (!this.#problems.has(code)) this.#owner.log({ type: 'note', code, message })
    }
    this.#problems = found
  }

  #onFault({ id }: DevMember, error: PairError): void {
    // `rehearse` has the same, without the advice for a deployed pair.
    if (error.message === this.#sites.get(id)?.gateway.problems['rehearsal-failed']) return
    const isFatal = ['ERR_HOTPAIR_STATE', 'ERR_HOTPAIR_LOAD'].includes(error.code)
    if (isFatal && !this.#isServing) this.#startFault ??= error
    else this.#owner.report(error)
  }

  #onEvent({ id }: DevMember, event: UntimedEvent): void {
    const gateway = this.#sites.get(id)?.gateway
    if (event.type === 'mode') gateway?.onRoleChange()
    if (event.type !== 'role') return
    // The effects that a reload has interrupted must not be suspected of a crash.
    const isPlanned = this.#isReload && event.cause === 'recovered'
    gateway?.onRoleChange(isPlanned ? { ...event, cause: 'switchover' } : event)
    if (this.#isServing && (event.role === 'primary' || event.role === 'standby'))
      this.#owner.log({ type: 'role', message: `${id} is ${event.role}` })
  }

  #onExit(id: MemberId): void {
    const site = this.#sites.get(id)
    this.#sites.delete(id)
    for (const reset of site?.connections ?? []) reset()
    site?.gateway.close()
    this.clock.setTimer(restartMs, () => this.#pair.start(id))
  }
}
