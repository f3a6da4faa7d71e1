/**
 * The `ctx` of the handlers in one frame, and what the running one has done. Its events, outputs and
 * effects count only if it succeeds. With `atomic`, so do its changes to the state and the timers.
 * Each `HandlerRunner` extends this class.
 */

import { PairError } from '../../../api/errors.js'
import type { Frame } from '../../../api/options.js'
import type { CommandContext, StartedEffect } from '../../../api/service.js'
import type { Codec } from '../../../calls/codec.js'
import { maxNameLength } from '../../../calls/messages.js'
import { tolerate } from '../../../globals/late-errors.js'
import type { FrameContext } from '../../../server/replica/application.js'
import type { ParsedService } from '../../definition.js'
import { cloneValue } from '../atomic/clone.js'
import { type AccessMonitor, rawOf } from '../atomic/draft.js'
import type { Transaction } from '../atomic/transaction.js'
import { addEvent, bookkeepingOf } from '../bookkeeping.js'
import { encodeForClient } from '../classes/values.js'
import { Causes, type Origin } from '../effects/causes.js'
import { EffectStarts, parseStartOptions, type Starts } from '../effects/starts.js'
import { addFailure, forgetFailures, keptTimerAdvice, type TimerSetting } from '../failed-timers.js'
import type { ServiceState } from '../handlers.js'
import type { Action } from '../outcome.js'
import { checkSize, declaredError, Replies, type ReplyScope, whyUnsendable } from '../replies.js'
import { followsRelease03, handlerRulesAt, keyTableAt, rulesAt } from '../rules.js'
import { StartError } from '../thrown.js'
import type { ReplyingCall } from './runner.js'

export interface ScopeParts<State> {
  readonly service: ParsedService<State>
  readonly codec: Codec
  readonly instanceCodec: Codec
  readonly root: ServiceState<State>
  readonly input: Frame
  readonly frame: FrameContext
  readonly monitor: AccessMonitor | undefined
  readonly faults: PairError[]
}

export abstract class HandlerScope<State> implements ReplyScope {
  readonly replies: Replies<State>
  /** See `Ending`. */
  protected isTimerKept = false
  protected readonly parts: ScopeParts<State>
  readonly #causes: Causes | undefined
  #context: CommandContext | undefined
  #starts: EffectStarts | undefined
  /** Undefined while no handler runs. */
  #origin: Origin | undefined
  /** Set while a handler has a view of the state, which values must be read through. */
  protected transaction: Transaction | undefined
  #events: (readonly [topic: string, value: string])[] | undefined
  /** The outputs of the frame's earlier handlers. */
  #outputCount = 0
  protected hasSucceeded = false
  /** What `onTimer` has last done to the timer that has fired. */
  protected ownTimer: TimerSetting | 'cleared' | undefined
  /** With tables, the other timers that it has set or cleared. */
  #changedTimers: Set<string> | undefined
  /** Set while a handler is recorded. */
  protected actions: Action[] | undefined

  constructor(parts: ScopeParts<State>) {
    const table = keyTableAt(bookkeepingOf(parts.root), parts.frame)
    this.parts = parts
    this.replies = new Replies(parts, this, parts.faults)
    this.#causes = table && new Causes(table, parts.input, parts.frame)
  }

  get isAtomic(): boolean {
    return this.parts.service.isAtomic
  }

  get library(): ((run: () => void) => unknown) | undefined {
    const { service, root } = this.parts
    const { atomic } = service.hooks
    return typeof atomic === 'function' ? atomic.bind(service.hooks, root.state) : undefined
  }

  get isCommand(): boolean {
    return this.#origin === 'command'
  }

  /** Undefined unless a handler of this frame has called `ctx.start`. */
  get starts(): Starts | undefined {
    return this.#starts
  }

  protected begin(origin: Origin): void {
    const { frame } = this.parts
    this.#origin = origin
    this.#outputCount = frame.outputs.length
    this.hasSucceeded = false
    if (this.isAtomic) frame.beginAtomic()
  }

  /** Runs a command or `done` once, and returns its reply. */
  protected reply(call: ReplyingCall<State>, state: State, args: unknown = call.args): string {
    const { name, handler, owner, isNeeded } = call
    if (handler === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', `${name} has no handler`)
    const context = this.commandContext(call.caller)
    return this.replies.run(name, handler, { owner, state, args, context, isNeeded })
  }

  protected get rules(): number {
    const { service, root, frame } = this.parts
    return handlerRulesAt(bookkeepingOf(root), frame, service)
  }

  /** Forgets what the handler has done with its `ctx`. */
  protected restart(): void {
    const { frame } = this.parts
    frame.truncateOutputs(this.#outputCount)
    frame.endAtomic(false)
    this.#causes?.end(false)
    this.#starts?.end(false)
    this.#events = undefined
    this.ownTimer = undefined
    this.#changedTimers = undefined
    frame.beginAtomic()
  }

  succeed(_reply = ''): void {
    this.hasSucceeded = true
  }

  /** Does nothing without a `begin`. */
  end(): void {
    if (this.#origin === undefined) return
    const { service, root, input, frame } = this.parts
    if (!this.hasSucceeded) {
      this.transaction?.rollBack()
      frame.truncateOutputs(this.#outputCount)
    } else if (this.#events) {
      for (const [topic, value] of this.#events) {
        addEvent(bookkeepingOf(root).events, topic, value, service.limits)
        frame.results?.add('event', topic, value)
      }
    }
    if (this.isAtomic) frame.endAtomic(this.hasSucceeded)
    this.#causes?.end(this.hasSucceeded || !this.isAtomic)
    this.#starts?.end(this.hasSucceeded)
    if (this.hasSucceeded && this.#changedTimers)
      for (const name of this.#changedTimers) forgetFailures(bookkeepingOf(root), name)
    if (input.timer !== undefined) this.#endTimer(input.timer)
    this.#origin = undefined
    this.transaction = undefined
    this.#events = undefined
    this.actions = undefined
    this.#changedTimers = undefined
  }

  ticketFor(result: unknown): string | undefined {
    const ticket = this.#starts?.ticketFor(result)
    if (ticket !== undefined) this.actions?.push(['await', Object(result).key])
    return ticket
  }

  encode(value: unknown): string {
    return checkSize(encodeForClient(this.parts, value, this.transaction), this.parts.service)
  }

  protected commandContext(caller: string | undefined): CommandContext {
    if (this.#context === undefined || this.#context.caller !== caller)
      this.#context = this.#createContext(caller)
    return this.#context
  }

  #createContext(caller: string | undefined): CommandContext {
    const { frame } = this.parts
    const { hooks, toleratesLateUse, classes } = this.parts.service
    return {
      now: frame.now,
      caller,
      random: () => frame.random(),
      uuid: () => frame.uuid(),
      publish: (topic, value) => this.#publish(topic, value),
      send: (data, options) => {
        if (toleratesLateUse) this.#running('send')
        // This must not depend on the connector, which a replay does not have.
        if (!hooks.deliver && !hooks.deliverBatch && !hooks.onMessage) {
          throw new PairError('ERR_HOTPAIR_OUTPUT', 'the service has no deliver')
        }
        this.send(rawOf(data), options)
      },
      setTimer: (name, delayMs, value) => {
        if (toleratesLateUse) this.#running('setTimer')
        if (!hooks.onTimer) throw new PairError('ERR_HOTPAIR_TIMER', 'the service has no onTimer')
        this.setTimer(name, delayMs, this.#encodeWithInstances(value))
      },
      clearTimer: (name) => {
        if (toleratesLateUse) this.#running('clearTimer')
        this.clearTimer(name)
      },
      start: (name, value, options) => this.#start(name, { value, options }, caller),
      clone: (value) =>
        this.transaction ? this.transaction.clone(value) : cloneValue(value, classes),
      error: (code: string, data?: unknown, message?: string) =>
        declaredError(this.parts.service, this, [code, data, message]),
    }
  }

  protected send(data: Uint8Array, options: { readonly channel?: string } | undefined): void {
    const { frame } = this.parts
    frame.send(data, options)
    frame.checkLastChannel()
    this.actions?.push([
      'send',
      frame.outputs.at(-1)?.channel ?? '',
      Buffer.from(data).toString('base64'),
    ])
  }

  protected setTimer(name: string, delayMs: number, value: string): void {
    const data = Buffer.from(value)
    this.parts.frame.setTimer(name, delayMs, data)
    this.#onTimerChange(name, { delayMs, data })
    this.#causes?.onTimerSet(name, this.#origin ?? 'command')
    this.actions?.push(['setTimer', name, value, Number(delayMs)])
  }

  protected clearTimer(name: string): void {
    this.parts.frame.clearTimer(name)
    this.#onTimerChange(name, 'cleared')
    this.#causes?.onTimerCleared(name)
    this.actions?.push(['clearTimer', name])
  }

  #onTimerChange(name: string, change: TimerSetting | 'cleared'): void {
    const { root, input, frame } = this.parts
    if (name === input.timer) this.ownTimer = change
    else if (root.rows) this.#changedTimers = (this.#changedTimers ?? new Set()).add(name)
    else if (rulesAt(bookkeepingOf(root), frame) >= 2) forgetFailures(bookkeepingOf(root), name)
  }

  #endTimer(name: string): void {
    const { service, root, input, frame } = this.parts
    if (followsRelease03(bookkeepingOf(root), frame)) return
    const count = forgetFailures(bookkeepingOf(root), name)
    if (this.hasSucceeded || !this.isAtomic) return
    const retried = service.isStrict ? input.data : undefined
    const next = addFailure(bookkeepingOf(root), { name, count, own: this.ownTimer, retried })
    if (next === undefined) return
    frame.setTimer(name, next.delayMs, next.data)
    if (!service.isStrict) frame.advice = keptTimerAdvice
    if (this.ownTimer && !this.isTimerKept) this.#causes?.onTimerSet(name, 'hook')
    else this.#causes?.onTimerRetried(name)
    this.#causes?.end(true)
  }

  #encodeWithInstances(value: unknown): string {
    const transaction = this.transaction
    return this.parts.instanceCodec.encode(
      transaction ? transaction.peek(value) : value,
      transaction,
    )
  }

  #start<Name extends string>(
    name: Name,
    { value, options }: { readonly value: unknown; readonly options: unknown },
    caller: string | undefined,
  ): StartedEffect<Name> {
    this.#running('start')
    if (!this.parts.service.effects.has(name)) {
      const shown = JSON.stringify(String(name).slice(0, maxNameLength))
      throw new StartError('ERR_HOTPAIR_UNKNOWN_EFFECT', `the service has no effect ${shown}`)
    }
    let args: string
    try {
      args = checkSize(this.#encodeWithInstances(value), this.parts.service)
    } catch (cause) {
      const text = `the arguments of effect ${JSON.stringify(name)} cannot be stored: ${whyUnsendable(cause, this.parts.service)}`
      throw new StartError('ERR_HOTPAIR_ARGUMENTS', text)
    }
    return this.addStart({ name, args, caller }, this.#keyOf(options))
  }

  /** 0.3.0 has ignored a third argument, such as the key that `Map.forEach` passes. */
  #keyOf(options: unknown): string | undefined {
    const { root, frame } = this.parts
    if (options === undefined) return undefined
    // Sessions hold the message, so that of version 2 must stay.
    if (this.rules === 2 || 'key' in Object(options)) return parseStartOptions(options)
    if (followsRelease03(bookkeepingOf(root), frame)) return undefined
    return parseStartOptions(options, "; compatibility: '0.3' ignores this argument")
  }

  protected addStart<Name extends string>(
    start: { readonly name: Name; readonly args: string; readonly caller: string | undefined },
    key: string | undefined,
  ): StartedEffect<Name> {
    const { service, root, input, frame } = this.parts
    this.#starts ??= new EffectStarts({
      bookkeeping: bookkeepingOf(root),
      limits: service.limits,
      input,
      frame,
      causes: this.#causes,
    })
    const started = this.#starts.add(start, this.#running('start'), key)
    this.actions?.push(['start', start.name, start.args, key ?? null])
    return started
  }

  #publish(topic: string, value: unknown): void {
    this.#running('publish')
    if (typeof topic !== 'string' || topic.length < 1 || topic.length > maxNameLength) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `a topic must have 1 to ${maxNameLength} characters`,
      )
    }
    try {
      this.addEvent(topic, this.encode(value))
    } catch (cause) {
      const text = `the event cannot be published: ${whyUnsendable(cause, this.parts.service)}`
      throw new PairError('ERR_HOTPAIR_OUTPUT', text, { cause })
    }
  }

  protected addEvent(topic: string, value: string): void {
    this.#events ??= []
    this.#events.push([topic, value])
    this.actions?.push(['publish', topic, value])
  }

  #running(method: string): Origin {
    if (this.#origin !== undefined) return this.#origin
    const text = `${method}() was called after its command had returned, and did nothing`
    const error = new PairError('ERR_HOTPAIR_SEND_OUTSIDE', text)
    throw this.parts.service.toleratesLateUse ? tolerate(error) : error
  }
}
